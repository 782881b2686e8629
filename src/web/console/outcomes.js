// SPDX-License-Identifier: Apache-2.0
// Performs actions, and shows each outcome above every view until the user closes it, or its work has succeeded.

import { h } from './dom.js';
import { SECOND, clock, now } from './format.js';
import { page, taskAddress } from './page.js';
import { callPromptly } from './preview.js';
import { T } from './strings.js';
import { isLive, joined, link, mark, second } from './widgets.js';

const MAX_DETAILS = 5; // links or errors of one outcome
const MAX_SUCCESSES = 3; // older ones make room; failures always stay
const MAX_POLLED = 50; // tasks of one outcome
const POLL_INTERVAL = 3 * SECOND;
const SUCCESS_SHOWN = 15 * SECOND;
const MARKS = {
	running: 'running',
	done: 'done',
	submitted: 'waiting',
	pending: 'waiting',
	partial: 'failed',
	failed: 'failed',
	unknown: 'warning',
};
const S = T.actions;

let outcomes = []; // newest first

function addOutcome(title, state, errors = []) {
	const isSuccess = other => other.state === 'done' || (other.state === 'submitted' && !other.failures);
	const old = outcomes.filter(isSuccess).slice(MAX_SUCCESSES - 1);
	const outcome = { title, state, errors, warnings: [], created: [], time: now() };
	outcomes = [outcome, ...outcomes.filter(other => !old.includes(other))];
	page.redraw();
	return outcome;
}

/** Reports an action that was not attempted. */
export const reportFailure = (title, error) => addOutcome(title, 'failed', [error]);

/** An error without a code comes from the browser, which cannot know whether the request has arrived. */
export const isInDoubt = ({ code }) => !code || code === 'OutcomeUnknown' || code === 'Timeout';

function stateOf(method, results, errors) {
	if (errors.some(isInDoubt)) return 'unknown';
	if (errors.length === results.length) return 'failed';
	if (errors.length > 0) return 'partial';
	if (method === 'task.retry' || method === 'schedule.run') return 'submitted';
	return results.some(result => result.pending) ? 'pending' : 'done';
}

function close(outcome) {
	outcomes = outcomes.filter(other => other !== outcome);
	page.redraw();
}

/** Sets outcome.failures when all tasks that it has created have ended. */
async function awaitCreated(outcome) {
	const pending = new Set(outcome.created);
	let failures = 0;
	while (pending.size > 0) {
		await new Promise(resolve => setTimeout(resolve, POLL_INTERVAL));
		if (!outcomes.includes(outcome)) return;
		if (document.hidden) continue;
		const { items = [] } = await callPromptly('task.get', { ids: [...pending].slice(0, MAX_POLLED) });
		for (const task of items.filter(item => !item.error && !isLive(item))) {
			pending.delete(task.id);
			if (task.state !== 'done') failures++;
			outcome.hasGivenUp ||= task.given_up;
		}
	}
	outcome.failures = failures;
	page.redraw();
	if (failures === 0) setTimeout(() => close(outcome), SUCCESS_SHOWN);
}

export async function perform(title, method, requests) {
	const outcome = addOutcome(title, 'running');
	let results = [];
	for (const request of requests) {
		const reply = await callPromptly(method, request);
		const items = reply.items ?? reply.runs;
		results = results.concat(items ?? [], reply.error || !items ? reply : []);
	}
	outcome.errors = results.filter(result => result.error).map(({ id, error }) => ({ id, ...error }));
	outcome.warnings = method === 'task.retry' ? results.flatMap(result => result.warnings ?? []) : [];
	outcome.state = stateOf(method, results, outcome.errors);
	if (results.length === 0) outcome.errors.push({ message: S.nothing });
	outcome.created = results
		.map(result => (method === 'schedule.run' ? result.id : !result.existed && result.retried_as))
		.filter(Boolean);
	page.redraw();
	if (outcome.state === 'submitted' && outcome.created.length > 0) await awaitCreated(outcome);
}

const firstFew = (items, describe) =>
	joined([
		...items.slice(0, MAX_DETAILS).map(describe),
		items.length > MAX_DETAILS && T.more(items.length - MAX_DETAILS),
	]);

function outcomeRow(outcome) {
	const { title, state, errors, warnings, created, time, failures, hasGivenUp } = outcome;
	const hasEnded = failures != null;
	const endMark = (failures && 'failed') || (hasGivenUp ? 'abandoned' : 'done');
	return h(
		'div',
		{ key: time },
		mark(hasEnded ? endMark : MARKS[state]),
		h(
			'p',
			h('b', `${title}: ${S.states[state]} `),
			hasEnded && S.ended(failures, hasGivenUp),
			created.length > 0 && [S.created, firstFew(created, id => link(taskAddress(id), id)), ' '],
			firstFew([...errors.map(S.error), ...warnings.map(S.warning)], String),
		),
		second(clock(time, 8)),
		state !== 'running' && h('button.link', { onclick: () => close(outcome) }, S.close),
	);
}

export const outcomeList = () => h('div.outcomes', { role: 'status' }, outcomes.map(outcomeRow));

export function forgetOutcomes() {
	outcomes = [];
}
