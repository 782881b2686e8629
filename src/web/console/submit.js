// SPDX-License-Identifier: Apache-2.0
// The dialog that submits a command. It is open while the address has the parameter "submit". Its fields never come
// from the address, so a link cannot propose a command to its reader.

import { actionQueues, mayCall } from './actions.js';
import { HIDDEN, h } from './dom.js';
import { MINUTE } from './format.js';
import { isInDoubt } from './outcomes.js';
import { amend, go, page, param, pathId, routeOf, taskAddress } from './page.js';
import { callPromptly } from './preview.js';
import { T } from './strings.js';
import { command } from './widgets.js';

const KEY_WORDS = 4; // random words of 32 bits in an idempotency key
const REPLY_TIMEOUT = MINUTE; // a browser can wait much longer on a dead connection
const NUMBER = /^\d+(\.\d{1,3})?$/; // zkq counts slots and resources in thousandths
const SIZE = /^(\d+)(?:\.(\d{1,3}))?([KMGT])(?:i?B|i)?$/;
const NAME_LENGTH = 32; // characters of a default name; in UTF-8 they fit the 128 bytes of a name
const S = T.submit;

function parseNumber(text) {
	if (!NUMBER.test(text)) throw new Error(S.invalidNumber(text));
	return Number(text);
}

/** Returns the bytes of a size such as 1.5G, rounded down as the command line does. */
function parseSize(text) {
	const match = SIZE.exec(text.replace(/[kmgtb]/g, letter => letter.toUpperCase()));
	if (!match) throw new Error(S.invalidSize(text));
	const [, whole, fraction = '', unit] = match;
	const unitBytes = 1024n ** BigInt('KMGT'.indexOf(unit) + 1);
	return Number((BigInt(whole + fraction.padEnd(3, '0')) * unitBytes) / 1000n);
}

const splitList = text => text.split(/[\s,]+/).filter(Boolean);

function parseResources(text) {
	const amounts = new Map();
	for (const word of splitList(text)) {
		const [, name, amount = '1'] = /^([^=]*)(?:=(.*))?$/.exec(word);
		if (name === 'mem') throw new Error(S.memoryAsResource);
		if (amounts.has(name)) throw new Error(S.repeatedResource(name));
		amounts.set(name, parseNumber(amount));
	}
	return Object.fromEntries(amounts);
}

/**
 * By member of the task: the option of zkq submit, and the parser of the text, which may throw. The text of a list
 * becomes one option for each of its words. The server parses the time limit, and checks all ranges.
 */
const FIELDS = {
	name: { option: 'name', parse: String },
	time_limit: { option: 'time-limit', parse: String },
	cpus: { option: 'cpus', parse: parseNumber },
	mem: { option: 'mem', parse: parseSize },
	resources: { option: 'res', parse: parseResources, isList: true },
};

/** The beginning of a command, without comments and leading variables. The server would call each task "sh". */
function defaultName(shell) {
	const line = shell.split('\n').find(each => /^\s*[^#\s]/.test(each)) ?? '';
	const words = line.replace(/^\s*(\w+=("[^"]*"|'[^']*'|\S)*\s*)*/, '').replace(/\s+/g, ' ');
	return [...words.replace(HIDDEN, '')].slice(0, NAME_LENGTH).join('').trim();
}

/** Returns { task, argv } for the texts of the form, where argv is the equivalent command, or else { problem }. */
export function describeTask(texts) {
	// A quoted word cannot end in a line feed; see quote() in format.js.
	const task = { shell: texts.shell.replace(/\n+$/, '') };
	const argv = ['zkq', 'submit', '--queue=' + texts.queue];
	for (const [name, { option, parse, isList }] of Object.entries(FIELDS)) {
		const text = texts[name]?.trim() || (name === 'name' && defaultName(task.shell));
		if (!text) continue;
		try {
			task[name] = parse(text);
		} catch (error) {
			return { problem: `${S.fields[name]}: ${error.message}` };
		}
		argv.push(...(isList ? splitList(text) : [text]).map(value => `--${option}=${value}`));
	}
	return { task, argv: [...argv, '--shell=' + task.shell] };
}

function randomKey() {
	const words = [...crypto.getRandomValues(new Uint32Array(KEY_WORDS))];
	return 'console-' + words.map(word => word.toString(16).padStart(8, '0')).join('');
}

/**
 * A draft outlasts the dialog, until its task has been accepted. Its idempotency key makes all of its requests add at
 * most one task. The state is "editing", "sending", or "unknown" after a request whose outcome is in doubt. Only the
 * first state allows changes, because the key identifies one definition in one queue.
 */
const newDraft = texts => ({ texts, key: randomKey(), state: 'editing', error: null });

let draft = newDraft({ shell: '' });
let opening; // while the dialog is open: { queues }, the names that it offers, or { error }

async function loadQueues(opened) {
	const own = actionQueues();
	const { error, items } = own ? {} : await callPromptly('queue.list', {});
	Object.assign(opened, error ? { error } : { queues: own ?? items.map(queue => queue.name) });
	if (!error && draft.state === 'editing') {
		const shown = routeOf(location).startsWith('/queue/') ? pathId() : param('queue');
		const wanted = [shown, draft.texts.queue, 'default', opened.queues[0]];
		draft.texts.queue = wanted.find(name => opened.queues.includes(name));
	}
	page.redraw();
}

function close() {
	if (param('submit')) go(amend({ submit: null }), true);
}

async function send() {
	const sent = draft;
	const { task } = describeTask(sent.texts);
	if (sent.state === 'sending' || !task) return;
	const wasInDoubt = sent.state === 'unknown';
	Object.assign(sent, { state: 'sending', error: null });
	page.redraw();
	const request = { queue: sent.texts.queue, tasks: [{ ...task, idempotency_key: sent.key }] };
	const silence = new Promise(resolve => setTimeout(resolve, REPLY_TIMEOUT, { error: {} }));
	const reply = await Promise.race([callPromptly('task.submit', request), silence]);
	const error = reply.error ?? reply.items[0].error;
	if (error) {
		// The refusal of a repetition does not show what has become of the first request.
		Object.assign(sent, { state: wasInDoubt || isInDoubt(error) ? 'unknown' : 'editing', error });
		if (!param('submit')) go(amend({ submit: 1 }), true);
		return page.redraw();
	}
	draft = newDraft({ shell: '', queue: sent.texts.queue });
	go(taskAddress(reply.items[0].id), Boolean(param('submit')));
}

/** Unlocks a draft whose outcome is unknown. The user has been told that this can add a second task. */
function startAgain() {
	draft = newDraft(draft.texts);
	page.redraw();
}

function field(name, tag, attributes, ...children) {
	function oninput({ target }) {
		draft.texts[name] = target.value;
		draft.error = null;
		page.redraw();
	}
	const common = { name, oninput, disabled: draft.state !== 'editing' };
	return h('label.field', { class: name }, S.fields[name], h(tag, { ...common, ...attributes }, children));
}

/** A phone must not correct the spelling of a command or a name. */
const textField = (name, tag, attributes) =>
	field(name, tag, {
		'.value': draft.texts[name] ?? '',
		placeholder: S.examples[name],
		autocapitalize: 'off',
		autocomplete: 'off',
		autocorrect: 'off',
		spellcheck: 'false',
		...attributes,
	});

const queueField = queues =>
	field(
		'queue',
		'select',
		{},
		queues.map(name => h('option', { key: name, selected: name === draft.texts.queue }, name)),
	);

function describeError(error) {
	if (!error.code) return S.noReply;
	if (error.field === 'time_limit') return S.invalidTime; // the server's message mentions only seconds
	return T.actions.error(error);
}

/** Returns the dialog if the address asks for it, and the user may submit tasks. Call it for every update. */
export function submitDialog() {
	if (!param('submit') || !mayCall('task.submit')) return (opening = null);
	if (!opening) {
		opening = {};
		queueMicrotask(loadQueues.bind(null, opening)); // it draws the page again, which is being drawn now
	}
	const { texts, state } = draft;
	const { argv, problem } = describeTask(texts);
	const isComplete = Boolean(argv && opening.queues && texts.queue && texts.shell.trim());
	const error = draft.error ?? opening.error;
	const label = { editing: S.submit, sending: S.sending, unknown: S.repeat }[state];
	const onkeydown = event => {
		if (event.key !== 'Enter' || event.isComposing || !event.target.matches('input')) return;
		event.preventDefault();
		if (isComplete && !event.repeat) send();
	};
	return h(
		'dialog.confirm.submit',
		{ 'aria-label': S.title, onclose: close, onkeydown },
		h('h2', h('b', S.title)),
		h(
			'div.fields',
			textField('shell', 'textarea', { rows: 3 }),
			queueField(opening.queues ?? []),
			Object.keys(FIELDS).map(name => textField(name, 'input')),
		),
		isComplete && h('div', h('p.second', S.equivalent), command({ command: argv })),
		problem && h('p.red', { role: 'alert' }, problem),
		error && h('p.red', { role: 'alert' }, describeError(error)),
		state === 'unknown' &&
			h('p', S.unknown, h('button.link', { onclick: startAgain }, S.startAgain), S.mayRunTwice),
		h(
			'div.inline',
			h('button.link', { onclick: close }, T.actions.back),
			h(
				'button.verb',
				{
					disabled: !isComplete || state === 'sending',
					onclick: event => event.detail < 2 && send(),
				},
				label,
			),
		),
	);
}
