// SPDX-License-Identifier: Apache-2.0
// The fields with which a user starts a schedule: its parameters, and the workers of a job that runs on each of them.
// The dialog of the team and the page /start share them. A job is { parameters, workers }; both may be absent.

import { h } from './dom.js';
import { T } from './strings.js';

const S = T.runForm;

/** What the user has entered. No worker is chosen at first, so that a hasty click restarts nothing. */
export const emptyForm = () => ({ values: new Map(), workers: new Set() });

const valueOf = (form, parameter) => form.values.get(parameter.name) ?? parameter.default ?? '';
const isRequired = parameter => parameter.default == null;
const chosenWorkers = (form, job) => job.workers?.map(worker => worker.name).filter(name => form.workers.has(name));

export const lacksWorkers = (form, job) => chosenWorkers(form, job)?.length === 0;

export const isComplete = (form, job) =>
	!lacksWorkers(form, job) && !job.parameters?.some(each => isRequired(each) && !valueOf(form, each));

/** The members "env" and "workers" of a request. Only the server can check a value against its pattern. */
export function formRequest(form, job) {
	const changed = (job.parameters ?? []).filter(each => valueOf(form, each) !== (each.default ?? ''));
	const env = Object.fromEntries(changed.map(each => [each.name, valueOf(form, each)]));
	return { env: changed.length > 0 ? env : undefined, workers: chosenWorkers(form, job) };
}

function control(parameter, value, attributes) {
	if (!parameter.choices)
		return h('input', {
			...attributes,
			'.value': value,
			autocomplete: 'off',
			autocapitalize: 'off',
			spellcheck: 'false',
		});
	const option = (choice, text) => h('option', { value: choice, selected: choice === value && '' }, text);
	return h(
		'select',
		attributes,
		!parameter.default && option('', isRequired(parameter) ? S.choose : S.noValue),
		parameter.choices.filter(Boolean).map(choice => option(choice, choice)),
	);
}

function parameterField(form, parameter, onChange, error) {
	const { name, description, pattern } = parameter;
	const id = 'parameter-' + name;
	const refusal = error?.field === name && error.message;
	const attributes = {
		id,
		required: isRequired(parameter) && '',
		'aria-describedby': id + '-help',
		'aria-invalid': refusal && 'true',
		oninput({ target }) {
			form.values.set(name, target.value);
			onChange();
		},
	};
	return h(
		'div.parameter',
		{ key: name },
		h(
			'label',
			{ for: id },
			h('b', name),
			isRequired(parameter) && h('span.second', S.required),
			parameter.default === '' && h('span.second', S.optional),
		),
		h('div.field', control(parameter, valueOf(form, parameter), attributes)),
		h(
			'div.help',
			{ id: id + '-help' },
			description && h('p.second', description),
			pattern && pattern !== '.*' && !refusal && h('p.second', S.pattern, h('code', pattern)),
			refusal && h('p.red', { role: 'alert' }, refusal),
		),
	);
}

/** A chosen worker that has become unavailable stays chosen, so that it is refused instead of silently left out. */
function workerFields(form, workers, onChange) {
	const available = workers.filter(worker => worker.available);
	const box = (covered, isDisabled) =>
		h('input', {
			type: 'checkbox',
			checked: covered.length > 0 && covered.every(({ name }) => form.workers.has(name)),
			disabled: isDisabled && '',
			onchange({ target }) {
				covered.forEach(({ name }) =>
					target.checked ? form.workers.add(name) : form.workers.delete(name),
				);
				onChange();
			},
		});
	const choice = worker =>
		h(
			'label',
			{ key: worker.name, title: worker.detail },
			box([worker], !worker.available && !form.workers.has(worker.name)),
			h('span', worker.name, !worker.available && h('span.amber', ` (${worker.reason})`)),
		);
	return h(
		'fieldset.parameter',
		h(
			'legend',
			h('b', S.workers),
			h('span.second', S.chosen(chosenWorkers(form, { workers }).length, workers.length)),
		),
		workers.length === 0
			? h('p.amber', S.noWorkers)
			: h(
					'label.all',
					box(available, available.length === 0),
					S.selectAll(available.length < workers.length),
				),
		h('div.choices', workers.map(choice)),
	);
}

/** Whether formFields() shows this error beside a field. */
export const showsError = (job, error) => Boolean(job?.parameters?.some(({ name }) => name === error?.field));

/** Calls onChange after each change to form. error is the server's refusal, if there is one. */
export const formFields = (form, job, onChange, error) =>
	h(
		'div.parameters',
		job.parameters?.map(parameter => parameterField(form, parameter, onChange, error)),
		job.workers && workerFields(form, job.workers, onChange),
	);
