// SPDX-License-Identifier: Apache-2.0
// The dialog that shows what an action will do, and asks for its parameters.

import { h } from './dom.js';
import { perform, reportFailure } from './outcomes.js';
import { page, param } from './page.js';
import { buildRequests, changesTasks, loadPreview, targets } from './preview.js';
import { T } from './strings.js';

const MAX_ROWS = 50; // shown for each queue
const S = T.actions;

const lines = text => text.split('\n').filter(Boolean);

function parseVariable(line) {
	const match = /^([A-Za-z_]\w*)=(.*)$/.exec(line);
	if (!match) throw new Error(S.invalidVariable(line));
	return match.slice(1);
}

/** By member of the request: the element that asks for it, and the parser of its text, which may throw. */
const FIELDS = {
	reason: { draw: attributes => h('input', { ...attributes, maxlength: 256 }), parse: String },
	mode: {
		draw: attributes =>
			h(
				'select',
				attributes,
				Object.entries(S.drainModes).map(([value, text]) => h('option', { value }, text)),
			),
		parse: String,
	},
	args: { draw: attributes => h('textarea', attributes), parse: lines },
	env: {
		draw: attributes => h('textarea', attributes),
		parse: text => Object.fromEntries(lines(text).map(parseVariable)),
	},
	scheduled_time: {
		draw: attributes => h('input', { ...attributes, type: 'datetime-local' }),
		parse: text => new Date(text + (param('utc') ? 'Z' : '')).toISOString(),
	},
};

const METHOD_FIELDS = {
	'task.cancel': ['reason'],
	'task.hold': ['reason'],
	'queue.pause': ['reason'],
	'schedule.pause': ['reason'],
	'schedule.run': ['args', 'env', 'scheduled_time'],
	'worker.drain': ['mode', 'reason'],
};

let question; // while the dialog is open: { action, subject, preview, queues (the chosen ones), inputError }

const queuesOf = rows => [...new Set(rows.map(row => row.queue))].sort();
const chosenRows = ({ preview, queues }) => targets(preview).filter(row => queues.includes(row.queue));

/** Whether the action concerns only the task that the user pointed at, and neither stops nor hides it. */
function isHarmless({ action: { method, request }, preview: { rows } }) {
	const isOneTask = request.ids?.length === 1 && rows.length === 1 && !rows[0].isJob && !rows[0].isSkipped;
	return isOneTask && ['task.retry', 'task.hold', 'task.release'].includes(method);
}

function titleOf(asked) {
	const { method, request } = asked.action;
	const rows = asked.preview?.rows && changesTasks(method) ? chosenRows(asked) : [];
	if (rows.length > 0) return S.title(method, rows.length === 1 ? rows[0].name : S.count(rows));
	return S.title(method, asked.subject ?? S.subject(request));
}

function close() {
	question = null;
	document.querySelector('dialog.confirm')?.close(); // returns the focus to the button
	page.redraw();
}

function carryOut(parameters) {
	const { action, preview, queues } = question;
	const title = titleOf(question);
	close();
	perform(
		title,
		action.method,
		buildRequests(action, preview, queues).map(request => ({ ...request, ...parameters })),
	);
}

/** Starts an action { method, request }. subject is the name of its object, if the request has only an ID. */
export async function beginAction(action, subject) {
	// Events patch the replies in place, and must not change what the user has been asked.
	const asked = (question = { action: structuredClone(action), subject, queues: [] });
	if (action.method === 'worker.resume' || action.method === 'schedule.resume') return carryOut();
	page.redraw();
	asked.preview = await loadPreview(asked.action);
	if (question !== asked) return;
	if (asked.preview.error) {
		close();
		return reportFailure(titleOf(asked), asked.preview.error);
	}
	const queues = queuesOf(targets(asked.preview));
	if (queues.length === 1) asked.queues = queues;
	if (isHarmless(asked)) carryOut();
	else page.redraw();
}

function onConfirm() {
	const fields = [...document.querySelectorAll('.confirm [name]')];
	if (!fields.every(field => field.reportValidity())) return;
	const parameters = {};
	try {
		for (const { name, value } of fields) parameters[name] = value ? FIELDS[name].parse(value) : undefined;
	} catch (error) {
		question.inputError = error.message;
		return page.redraw();
	}
	carryOut(parameters);
}

function queueSection(queue, isChoice) {
	const rows = question.preview.rows.filter(row => row.queue === queue);
	const onchange = ({ target }) => {
		question.queues = question.queues.filter(other => other !== queue).concat(target.checked ? queue : []);
		page.redraw();
	};
	const heading = h('b', S.inQueue(rows, queue));
	return h(
		'section',
		isChoice ? h('label', h('input', { type: 'checkbox', value: queue, onchange }), heading) : heading,
		rows
			.slice(0, MAX_ROWS)
			.map(row =>
				h('div.spread', h('span', { title: row.id }, row.name), h('span.second', row.effect)),
			),
		rows.length > MAX_ROWS && h('p.second', T.more(rows.length - MAX_ROWS)),
	);
}

function describePreview({ action: { method }, preview }) {
	const choices = changesTasks(method) ? queuesOf(targets(preview)) : [];
	return [
		preview.note && h('p', preview.note),
		changesTasks(method) && choices.length === 0 && h('p', S.nothing),
		choices.length > 1 && h('p', S.chooseQueues),
		preview.rows.length > 0 &&
			h(
				'div.preview',
				{ tabindex: 0 },
				queuesOf(preview.rows).map(queue =>
					queueSection(queue, choices.length > 1 && choices.includes(queue)),
				),
			),
	];
}

export function confirmDialog() {
	if (!question) return null;
	const asked = question;
	const { method, request } = asked.action;
	const title = titleOf(asked);
	const isReady = asked.preview && (!changesTasks(method) || asked.queues.length > 0);
	return h(
		'dialog.confirm',
		{ 'aria-label': title, onclose: () => question === asked && close() },
		h('h2.cut', h('b', title + '?')),
		h('p.second', S.effects[method]),
		asked.preview ? describePreview(asked) : h('p', S.checking),
		METHOD_FIELDS[method]?.map(name =>
			h('label.field', S.fields()[name], FIELDS[name].draw({ name, value: request[name] })),
		),
		asked.inputError && h('p.red', { role: 'alert' }, asked.inputError),
		h(
			'div.inline',
			h('button.link', { onclick: close }, S.back),
			h('button.verb.cut', { disabled: !isReady, onclick: onConfirm }, title),
		),
	);
}
