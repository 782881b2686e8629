// SPDX-License-Identifier: Apache-2.0
// The fields with which a user starts a schedule: its parameters, and the workers of a job that runs on each of them.
// The dialog of the team and the page /start share them. A job is { parameters, workers }; both may be absent.

import { h } from './dom.js';
import { T } from './strings.js';

const S = T.runForm;

/**
 * What the user has entered. values has only the parameters that the user has touched, and typed the names of those
 * whose text was typed. seen has the defaults when the form was first drawn, or when a change last stopped a start.
 * No worker is chosen at first, so that a hasty click restarts nothing.
 */
export const emptyForm = () => ({
	values: new Map(),
	typed: new Set(),
	workers: new Set(),
	seen: null,
	was: new Map(),
});

const shownValue = (form, parameter) => form.values.get(parameter.name) ?? parameter.default ?? '';
/** Spaces around typed text are invisible, and usually come from pasting. */
const valueOf = (form, parameter) =>
	form.typed.has(parameter.name) ? shownValue(form, parameter).trim() : shownValue(form, parameter);
const isRequired = parameter => parameter.default == null;
const chosenWorkers = (form, job) => job.workers?.map(worker => worker.name).filter(name => form.workers.has(name));
const defaultsOf = job => new Map(job.parameters?.map(each => [each.name, each.default]));

export const lacksWorkers = (form, job) => chosenWorkers(form, job)?.length === 0;

export const isComplete = (form, job) =>
	!lacksWorkers(form, job) && !job.parameters?.some(each => isRequired(each) && !valueOf(form, each));

/** A new form with the values of an earlier run. One that equals its default stays untouched. */
export function filledForm(job, values) {
	const form = emptyForm();
	for (const { name, default: preset } of job.parameters ?? [])
		if (Object.hasOwn(values, name) && values[name] !== preset) form.values.set(name, values[name]);
	return form;
}

/** The names of the parameters that are new, gone, or untouched with another default, since the user has seen them. */
function changedNames(form, job) {
	const [seen, present] = [(form.seen ??= defaultsOf(job)), defaultsOf(job)];
	const hasChanged = name =>
		!present.has(name) ||
		(!form.values.has(name) && (!seen.has(name) || seen.get(name) !== present.get(name)));
	return [...new Set([...seen.keys(), ...present.keys()])].filter(hasChanged);
}

/** Returns the error that stops a start because the job has changed, or nothing. It does so once for each change. */
export function takeChanges(form, job) {
	const names = changedNames(form, job);
	names.forEach(name => form.was.set(name, form.seen.get(name)));
	form.seen = defaultsOf(job);
	return names.length > 0 && { message: S.changed(names) };
}

/** Removes the outer spaces from the fields too, so that they show what is sent. */
export function trimForm(form) {
	form.typed.forEach(name => form.values.set(name, form.values.get(name).trim()));
}

/**
 * The members of a request for the form. Untouched values are left out, so that a retry can get a later default, and
 * the server refuses the run unless it has expected_values. Only the server can check a value against its pattern.
 */
export function formRequest(form, job) {
	const valuesOf = parameters => Object.fromEntries(parameters.map(each => [each.name, valueOf(form, each)]));
	const touched = (job.parameters ?? []).filter(({ name }) => form.values.has(name));
	return {
		env: touched.length > 0 ? valuesOf(touched) : undefined,
		expected_values: valuesOf(job.parameters ?? []),
		workers: chosenWorkers(form, job),
	};
}

/** A value that is no longer among the choices stays visible, so that it is refused instead of replaced. */
function control(parameter, value, attributes) {
	if (!parameter.choices)
		return h('input', {
			...attributes,
			'.value': value,
			autocomplete: 'off',
			autocapitalize: 'off',
			spellcheck: 'false',
		});
	const hasEmpty = !parameter.default || parameter.choices.includes('') || value === '';
	const option = (choice, text = choice) => h('option', { key: choice, value: choice }, text);
	return h(
		'select',
		{ ...attributes, '.value': value },
		hasEmpty && option('', isRequired(parameter) ? S.choose : S.noValue),
		[...new Set([...parameter.choices, value])].filter(Boolean).map(choice => option(choice)),
	);
}

/** The notice for an untouched parameter whose default is not the one that the user has first seen. */
function changeNotice(form, { name, default: preset }) {
	const isSeen = form.seen.has(name) && form.seen.get(name) === preset;
	if (form.values.has(name) || (isSeen && !form.was.has(name))) return null;
	return h('p.amber', S.defaultChanged((isSeen ? form.was : form.seen).get(name), preset));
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
			form.typed[parameter.choices ? 'delete' : 'add'](name);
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
		h('div.field', control(parameter, shownValue(form, parameter), attributes)),
		h(
			'div.help',
			{ id: id + '-help' },
			changeNotice(form, parameter),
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
export function formFields(form, job, onChange, error, isLocked) {
	form.seen ??= defaultsOf(job);
	return h(
		'fieldset.parameters',
		{ disabled: isLocked && '' },
		job.parameters?.map(parameter => parameterField(form, parameter, onChange, error)),
		job.workers && workerFields(form, job.workers, onChange),
	);
}
