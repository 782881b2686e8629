// SPDX-License-Identifier: Apache-2.0
// Performs actions, and shows each outcome above every view until the user closes it, or its work has succeeded.

import { h } from './dom.js';
import { SECOND, clock, now, sum } from './format.js';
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
	draining: 'waiting',
	unchanged: 'warning',
	partial: 'failed',
	failed: 'failed',
	unknown: 'warning',
};
const S = T.actions;

const pause = () => new Promise(resolve => setTimeout(resolve, POLL_INTERVAL));

let outcomes = []; // newest first
let count = 0;

function addOutcome(title, state, errors = [], queues = []) {
	const isSuccess = other => other.state === 'done' || (other.state === 'submitted' && !other.failures);
	const old = outcomes.filter(isSuccess).slice(MAX_SUCCESSES - 1);
	const outcome = { title, queues, state, errors, warnings: [], created: [], time: now(), key: ++count };
	outcomes = [outcome, ...outcomes.filter(other => !old.includes(other))];
	page.redraw();
	return outcome;
}

/** Reports an action that was not attempted. */
export const reportFailure = (title, error, queues) => addOutcome(title, 'failed', [error], queues);

/** Reports an action that was not attempted, because it would change nothing. */
export const reportMoot = (title, reasons, queues) => addOutcome(title, 'unchanged', reasons, queues);

/** An error without a code comes from the browser, which cannot know whether the request has arrived. */
export const isInDoubt = ({ code }) => !code || code === 'OutcomeUnknown' || code === 'Timeout';

/** Returns why an item of a reply has changed nothing, although it is no error; or nothing. */
function whyUnchanged(method, item) {
	if (item.error) return null;
	if (method === 'task.retry') return (item.existed || !item.retried_as) && S.retryEffect(item);
	return method === 'schedule.run' && item.existed && S.isUnfinished;
}

function stateOf(method, results, errors) {
	if (errors.some(isInDoubt)) return 'unknown';
	if (errors.length > 0) return errors.length === results.length ? 'failed' : 'partial';
	if (results.every(result => whyUnchanged(method, result))) return 'unchanged';
	if (method === 'task.retry' || method === 'schedule.run') return 'submitted';
	return results.some(result => result.pending) ? 'pending' : 'done';
}

/** Returns how many tasks the drained workers still have, or nothing if that is unknown. */
async function countClaims(workers) {
	const { items } = await callPromptly(
		'worker.list',
		workers.length === 1 ? { worker: workers[0], all: true } : {},
	);
	const named = items?.filter(({ name }) => workers.includes(name));
	if (named?.some(({ drain }) => !drain)) return { isResumed: true };
	return { claims: named && sum(named.map(worker => worker.claims)) };
}

/** A drain is done only when its workers have no tasks. */
async function awaitDrained(outcome, workers) {
	for (; outcomes.includes(outcome); await pause()) {
		if (document.hidden && outcome.state === 'draining') continue;
		const { claims, isResumed } = await countClaims(workers);
		if (isResumed) return close(outcome);
		Object.assign(outcome, { state: claims === 0 ? 'done' : 'draining', claims });
		page.redraw();
		if (claims === 0) return;
	}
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
		await pause();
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

/** Sends the requests, and reports what the server has answered. queues are those that they concern. */
export async function perform(title, method, requests, queues) {
	const outcome = addOutcome(title, 'running', [], queues);
	const notes = [];
	let results = [];
	for (const request of requests) {
		const reply = await callPromptly(method, request);
		const items = reply.items ?? reply.runs;
		results = results.concat(items ?? [], reply.error || !items ? reply : []);
		if (reply.runs) notes.push(T.backfill.leftOut(reply));
	}
	const errors = results.filter(result => result.error).map(({ id, error }) => ({ id, ...error }));
	const state = stateOf(method, results, errors);
	if (method === 'worker.drain' && state === 'done')
		return awaitDrained(
			outcome,
			requests.flatMap(request => request.workers),
		);
	const reasons = [
		...results.map(result => ({ id: result.id, message: whyUnchanged(method, result) })),
		...notes.map(message => ({ message })),
	].filter(({ message }) => message);
	if (results.length === 0 && reasons.length === 0) reasons.push({ message: S.nothing });
	Object.assign(outcome, {
		state,
		errors: [...errors, ...reasons],
		warnings: method === 'task.retry' ? results.flatMap(result => result.warnings ?? []) : [],
		created: results
			.map(result => !result.existed && (method === 'schedule.run' ? result.id : result.retried_as))
			.filter(Boolean),
	});
	page.redraw();
	if (state === 'submitted' && outcome.created.length > 0) await awaitCreated(outcome);
}

const firstFew = (items, describe) =>
	joined([
		...items.slice(0, MAX_DETAILS).map(describe),
		items.length > MAX_DETAILS && T.more(items.length - MAX_DETAILS),
	]);

function outcomeRow(outcome) {
	const { title, queues, claims, state, errors, warnings, created, time, failures, hasGivenUp } = outcome;
	const hasEnded = failures != null;
	const endMark = (failures && 'failed') || (hasGivenUp ? 'abandoned' : 'done');
	return h(
		'div',
		{ key: outcome.key },
		mark(hasEnded ? endMark : MARKS[state]),
		h(
			'p',
			h('b', `${title}: ${S.states[state]} `),
			hasEnded && S.ended(failures, hasGivenUp),
			state === 'draining' && S.remaining(claims),
			created.length > 0 && [S.created, firstFew(created, id => link(taskAddress(id), id)), ' '],
			firstFew([...errors.map(S.error), ...warnings.map(S.warning)], String),
		),
		queues.length > 0 && h('span.second.cut', S.queues(queues)),
		second(clock(time, 8)),
		state !== 'running' && h('button.link', { onclick: () => close(outcome) }, S.close),
	);
}

export const outcomeList = () => h('div.outcomes', { role: 'status' }, outcomes.map(outcomeRow));

export function forgetOutcomes() {
	outcomes = [];
}
