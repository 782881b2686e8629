// SPDX-License-Identifier: Apache-2.0
// The runs of a self-service user on the page /start, and the polls of that page.

import { styled } from './ansi.js';
import { connection, send, session } from './api.js';
import { h } from './dom.js';
import { MINUTE, SECOND, duration, ms, when } from './format.js';
import { reportFailure } from './outcomes.js';
import { amend, page, param } from './page.js';
import { noteSession } from './signin.js';
import { T } from './strings.js';
import { isLive, mark, markOf, runTime } from './widgets.js';

// The intervals of polls. A list of runs can be expensive, so its unfinished runs are followed one by one.
const OFTEN = 2 * SECOND;
export const SOMETIMES = 15 * SECOND;
const RARELY = 5 * MINUTE;
const MAX_LINES = 1000;
const RUNS_LISTED = 20; // by the server, unless more are unfinished
const S = T.start;

// By path: { value, asOf (when that was requested), error, time (of the last request), isLoading }.
export const polls = new Map();
let withdrawal = {}; // the latest one: { id, isSending, error }

export const jobPath = ({ queue, name }) => `/${queue}/${name}`;
const runPath = (job, id) => `${jobPath(job)}/runs/${encodeURIComponent(id)}`;

// ---- requests ----

/** The server aborts the transfer if a part of the output is missing, and the rest is still worth showing. */
async function readOutput(response) {
	const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
	let text = '';
	let piece;
	while ((piece = await reader.read().catch(() => null))?.value) text += piece.value;
	const lines = text ? text.replace(/\n$/, '').split('\n').slice(-MAX_LINES) : [];
	// A carriage return ends a line from Windows, or begins a new version of a progress bar.
	const lastVersion = line => line.split('\r').findLast(Boolean) ?? '';
	return { lines: lines.map(line => h('div', styled(lastVersion(line)), '\n')), isIncomplete: !piece };
}

const isOutput = path => path.includes('/output?');

/** Like send(), for a route below /v1/start. */
export async function request(path, body) {
	const reply = await send('/v1/start' + path, { body, streams: isOutput(path) ? /^text\/plain/ : undefined });
	const { error, response } = reply;
	if (error?.code === 'Unauthorized') connection.unauthorized = true;
	if (error && !error.code) return { error: { message: body ? S.noAnswer : S.unreachable } };
	if (!error) noteSession();
	return response ? readOutput(response) : reply;
}

/** Returns the entry of polls, and requests the path again if that is older than interval. */
export function poll(path, interval) {
	if (!polls.has(path)) polls.set(path, { time: 0 });
	const entry = polls.get(path);
	const time = Date.now();
	// A request without a session would get the status 401, which makes the browser forget a proxy's password.
	connection.unauthorized ||= !session.token;
	if (entry.isLoading || connection.unauthorized) return entry;
	if (time - entry.time < (entry.error ? Math.min(interval, SOMETIMES) : interval)) return entry;
	entry.isLoading = true;
	entry.time = time;
	request(path).then(reply => {
		Object.assign(
			entry,
			{ isLoading: false, error: reply.error },
			!reply.error && { value: reply, asOf: time },
		);
		page.redraw();
	});
	return entry;
}

export function pollAgain(path) {
	if (polls.has(path)) polls.get(path).time = 0;
}

// ---- runs ----

/** A ticket cannot stand for a self-service user, so the page itself fetches the whole output. */
async function downloadOutput(path, name) {
	const { response, error } = await send('/v1/start' + path, { streams: /^text\/plain/ });
	const blob = await response?.blob().catch(() => null);
	if (!blob) return reportFailure(T.download.title, error ?? { message: T.download.incomplete });
	const href = URL.createObjectURL(blob);
	Object.assign(document.createElement('a'), { href, download: name }).click();
	setTimeout(URL.revokeObjectURL, MINUTE, href);
}

async function withdraw(job, { id }) {
	const own = (withdrawal = { id, isSending: true });
	page.redraw();
	const { error } = await request(runPath(job, id) + '/withdraw', {});
	Object.assign(own, { isSending: false, error });
	pollAgain(runPath(job, id));
	page.redraw();
}

/** The state is a part of the path, so that the end of a task causes a last request. A fragment is not sent. */
function output(job, run, task) {
	if (markOf(task.state) === 'waiting') return h('p.second', S.waiting);
	if (task.state === 'skipped') return h('p.second', S.skipped);
	if (run.withdrawn || (!task.started && ['cancelled', 'expired'].includes(task.state)))
		return h('p.second', S.neverStarted);
	const member = task === run ? '' : `&member=${task.member}`;
	const path = `${runPath(job, run.id)}/output?lines=${MAX_LINES}${member}#`;
	const { value, error } = poll(path + isLive(task), isLive(task) ? OFTEN : RARELY);
	const shown = value ?? polls.get(path + true)?.value;
	const download = () =>
		downloadOutput(
			`${runPath(job, run.id)}/output${member.replace('&', '?')}`,
			`${run.id}${task === run ? '' : '_' + task.member}.log`,
		);
	return [
		shown?.lines.length === MAX_LINES && h('p.second', S.lastLines(MAX_LINES)),
		shown?.lines.length > 0 &&
			h('pre.printed', { tabindex: 0, role: 'group', 'aria-label': S.output }, h('div', shown.lines)),
		shown?.lines.length > 0 && h('p', h('button.link', { onclick: download }, S.download)),
		shown?.lines.length === 0 && h('p.second', S.noOutput(isLive(task))),
		shown?.isIncomplete && h('p.amber', S.incompleteOutput),
		error ? h('p.amber', error.message) : !shown && h('p.second', T.loading),
	];
}

/** Shows the output of the member in the address, or else that of the one that matters most. */
function memberList(job, run) {
	const { members, size } = run;
	const withMark = kind => members.find(member => markOf(member.state) === kind);
	const chosen = members.find(({ member }) => String(member) === param('member'));
	const open = chosen ?? withMark('failed') ?? withMark('running') ?? members[0];
	const item = member =>
		h(
			'li',
			{ key: member.member },
			h(
				'a',
				{
					href: amend({ member: String(member.member) }),
					'aria-current': member === open && 'true',
				},
				mark(markOf(member.state)),
				S.member(member, job.all_workers),
				h('span.second', ' ', T.ending(member)),
			),
		);
	return [
		h('ul.members', members.map(item)),
		size > members.length && h('p.second', T.more(size - members.length)),
		open && output(job, run, open),
	];
}

function runDetails(job, run, { value, error }, owner) {
	const values = run.values ?? owner.started.get(run.id);
	return h(
		'div.details',
		h('p.second', S.facts(run, run.started && duration(runTime(run))), h('code', run.id)),
		values &&
			job.parameters.length > 0 &&
			h('p', h('button.link', { onclick: () => owner.refill(values) }, S.refill)),
		run.retry_state && h('p', S.retryNote),
		value?.has_files && h('p', S.hasFiles),
		error && h('p.amber', error.message),
		value && (value.members ? memberList(job, value) : output(job, value, value)),
	);
}

const mayChange = run =>
	isLive(run) || (run.retry_state && run.retry_state !== 'unknown' && isLive({ state: run.retry_state }));

/** listed has only an id if the list, whose time is listedAt, does not have the run. */
function runRow(job, listed, isOpen, listedAt, owner) {
	const path = runPath(job, listed.id);
	const known = polls.get(path);
	const run = known?.value && (!listed.state || known.asOf >= listedAt) ? known.value : listed;
	const isFollowed = isOpen || !run.state || mayChange(run);
	const entry = isFollowed && poll(path, isOpen && mayChange(run) ? OFTEN : SOMETIMES);
	if (!run.state) return h('li.second', { key: run.id }, entry.error?.message ?? T.loading);
	const own = withdrawal.id === run.id ? withdrawal : {};
	return h(
		'li',
		{ key: run.id },
		h(
			'div.run',
			h(
				'a',
				{
					href: amend({ run: isOpen ? 'none' : run.id, member: null }),
					'aria-expanded': String(isOpen),
				},
				mark(markOf(run.retry_state ?? run.state)),
				h('b', run.name),
			),
			h('span', S.state(run)),
			h('span.second', when(run.submitted)),
			run.can_withdraw &&
				h(
					'button.verb',
					{ disabled: own.isSending && '', onclick: () => withdraw(job, run) },
					S.withdraw,
				),
		),
		own.error && h('p.red.details', { role: 'alert' }, own.error.message),
		isOpen && runDetails(job, run, entry, owner),
	);
}

const newestFirst = runs => runs.sort((a, b) => ms(b.submitted) - ms(a.submitted));

/** owner is { started, refill }: the values of the runs that this page has started, by ID, and a function for those. */
export function runList(job, owner) {
	const { value, error, asOf } = poll(jobPath(job) + '/runs', SOMETIMES);
	const items = value?.items ?? [];
	const listed = [...newestFirst(items.filter(isLive)), ...items.filter(run => !isLive(run))];
	// A new run is shown at once, and a link to an old one works, even if the list does not have it.
	const started = [...owner.started.keys()].reverse();
	const wanted = [...new Set([...started, param('run')])].filter(id => id && id !== 'none');
	const runs = [...wanted.filter(id => !listed.some(run => run.id === id)).map(id => ({ id })), ...listed];
	const openId = param('run') ?? runs[0]?.id;
	return h(
		'section.own-runs',
		h('h2', h('b', S.runs)),
		runs.length > 0 &&
			h(
				'ul',
				runs.map(run => runRow(job, run, run.id === openId, asOf, owner)),
			),
		runs.length === 0 && !error && h('p.second', value ? S.noRuns : T.loading),
		runs.length > 0 && h('p.second', listed.length >= RUNS_LISTED ? S.onlyLatest : S.period),
		value?.incomplete && h('p.second', S.incomplete),
		error && h('p.amber', error.message),
	);
}
