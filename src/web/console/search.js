// SPDX-License-Identifier: Apache-2.0
// The search dialog. Workers, schedules and failures are fetched when it opens; tasks are looked up as the user types.

import { call } from './api.js';
import { h } from './dom.js';
import { shellLine, when } from './format.js';
import { historyWarnings, itemAddress, listRequest } from './jobs.js';
import { address, go, page, param, queueAddress, setQuery, taskAddress, workerAddress } from './page.js';
import { problemAddress, problemMark } from './problems.js';
import { resolveTime } from './range.js';
import { T } from './strings.js';
import { WORKER_MARKS, copy, mark, scheduleAddress, second, shownState, taskMark, taskName } from './widgets.js';

const PER_SECTION = 5;
const MAX_SCHEDULES = 100; // the most that schedule.list returns at once
const TYPING_PAUSE = 150; // milliseconds without a key before tasks are looked up
const FILTER = /\b(state|queue|name|worker|user|schedule|error|since|until):(\S+)/g;
const MEMBER = /^(.+?)(\/[^/[]+|(?:\/[^/[]+)?\[\d+\])$/; // as taskName() shows it
const S = T.search;

let search = null; // while the dialog is open

/** Splits the query into filters and free text. */
const parse = query => ({
	filters: Object.fromEntries([...query.matchAll(FILTER)].map(match => match.slice(1))),
	text: query.replace(FILTER, '').trim(),
});

const allWorkers = () => search.workers?.groups?.flatMap(group => group.workers) ?? [];

async function fetchInto(name, method, request, signal) {
	const current = search;
	current.pending++;
	const reply = await call(method, request, signal);
	current.pending--;
	if (!signal?.aborted) current[name] = reply;
	page.redraw();
}

const literal = text => text.replace(/[[\]\\]/g, '\\$&');

/** The filters of the task list that the query stands for: free text is a worker's name or part of a task's name. */
function taskFilters({ filters, text }) {
	if (allWorkers().some(([name]) => name === text)) return { worker: text, ...filters };
	return text ? { name: `*${literal(text)}*`, ...filters } : filters;
}

/** Repeats the request until the section is full or nothing is left. Each call continues with older results. */
async function searchTasks(request, signal) {
	for (let examined = -1; ; examined = search.tasks.examined) {
		await fetchInto('tasks', 'task.list', request, signal);
		const reply = search?.tasks;
		if (signal.aborted || !reply?.unexamined || reply.history_searched_since) return;
		if (reply.items.length >= PER_SECTION || reply.examined <= examined) return;
	}
}

/** Looks for the text as an ID, and as a member of the jobs that have the name before its slash or bracket. */
async function searchIds(filters, text, fields, signal) {
	const ids = /^\S{4,}$/.test(text) ? [text] : [];
	const [, name, member] = MEMBER.exec(text) ?? [];
	if (member) {
		const request = listRequest(key => ({ ...filters, name: literal(name) })[key], PER_SECTION);
		const { items = [] } = await call('task.list', request, signal);
		ids.push(...items.filter(item => item.job).map(item => item.id + member));
	}
	if (ids.length > 0 && !signal.aborted)
		await fetchInto('byId', 'task.list', { ids, fields, count: PER_SECTION }, signal);
}

function lookUpTasks(filters, text) {
	search.controller?.abort();
	const { signal } = (search.controller = new AbortController());
	Object.assign(search, { byId: null, tasks: null, selected: 0, isLookingUp: true });
	setTimeout(async () => {
		const request = listRequest(name => filters[name], PER_SECTION);
		if (!signal.aborted && Object.keys(filters).length > 0)
			await Promise.all([
				searchTasks(request, signal),
				searchIds(filters, text, request.fields, signal),
			]);
		if (signal.aborted) return;
		search.isLookingUp = false;
		page.redraw();
	}, TYPING_PAUSE);
}

/** The results by section. A result is [mark, name, description, address], or ends with a command to copy. */
function results(overview, text, filters) {
	const has = (...texts) => text && texts.flat().some(each => each?.toLowerCase().includes(text.toLowerCase()));
	const pick = (list, texts, describe) =>
		(list ?? [])
			.filter(row => has(texts(row)))
			.slice(0, PER_SECTION)
			.map(describe);
	const { failures, schedules, byId, tasks } = search;
	const { worker } = filters;
	const found = [
		...(byId?.items ?? []),
		...pick(
			overview?.running,
			row => row.name,
			row => ({ ...row, state: 'running' }),
		),
		...(tasks?.items ?? []),
	].filter((task, i, all) => !task.error && all.findIndex(other => other.id === task.id) === i);
	const steps = [...(overview?.problems ?? []), ...(overview?.manual ?? [])].filter(row => row.command);
	return {
		workers: pick(
			allWorkers(),
			row => row[0],
			([name, state, slots, used]) => [
				WORKER_MARKS[state] ?? 'slot',
				name,
				`${state}, ${T.workers.slots(used, slots)}`,
				workerAddress(name),
			],
		),
		queues: pick(
			overview?.queues,
			row => row.name,
			row => [
				row.paused ? 'warning' : 'done',
				row.name,
				T.overview.totals(row),
				queueAddress(row.name),
			],
		),
		schedules: pick(
			schedules?.items,
			row => row.name,
			row => [
				row.problem ? problemMark(row.problem) : 'done',
				row.name,
				`${T.schedules.times(row.times)}, ${T.actions.queues([row.queue])}`,
				scheduleAddress(row.name, row.queue),
			],
		),
		problems: pick(
			overview?.problems,
			row => [row.title, row.detail],
			row => [problemMark(row), row.title, row.detail, problemAddress(row) ?? address('/')],
		),
		failures: pick(
			[...(failures?.groups ?? []), ...(failures?.retried ?? [])],
			row => [row.title, row.error_hash, ...row.names, ...row.workers],
			row => [
				'failed',
				row.title,
				S.failure(row.count, when(row.last.ended)),
				taskAddress(row.last.id),
			],
		),
		tasks: [
			...found.map(task => [
				taskMark(task),
				taskName(task),
				S.task({ ...task, state: shownState(task) }, task.ended && when(task.ended)),
				itemAddress(task),
			]),
			...(tasks?.matching > PER_SECTION || tasks?.unexamined
				? [[null, S.listAll, tasks.unexamined && T.examined(tasks), address('/jobs', filters)]]
				: []),
		],
		commands: [
			...(worker
				? [
						[S.drain(worker), ['zkq', 'worker', 'drain', worker]],
						[S.ranThere, ['zkq', 'status', '-a', '-W', worker]],
					]
				: []),
			...pick(
				steps,
				row => [row.title, ...row.command],
				row => [row.title ?? row.subject, row.command],
			),
		].map(([name, argv]) => [null, name, h('code', shellLine(argv)), argv]),
	};
}

function choose([, , , target]) {
	if (typeof target === 'string') return go(target);
	document.querySelector('dialog').close();
	copy(shellLine(target));
}

export function searchDialog(overview) {
	if (!param('q')) {
		search?.controller?.abort();
		return (search = null);
	}
	if (!search) {
		search = { initial: param('q').trimStart(), pending: 0 };
		fetchInto('workers', 'worker.list', { brief: true });
		fetchInto('schedules', 'schedule.list', { brief: true, count: MAX_SCHEDULES });
		fetchInto('failures', 'failure.list', { since: resolveTime('all') });
	}
	const query = parse(param('q') ?? '');
	const filters = taskFilters(query);
	const key = JSON.stringify({ ...filters, text: query.text || undefined });
	if (key !== search.key) lookUpTasks(filters, query.text);
	search.key = key;

	const sections = Object.entries(results(overview, query.text, filters)).filter(([, rows]) => rows.length);
	const all = sections.flatMap(([, rows]) => rows);
	const selected = all[search.selected];
	// Enter before the first result opens the one that would have been selected.
	if (search.opensFirst && !search.isLookingUp && search.pending === 0) {
		search.opensFirst = false;
		if (selected) queueMicrotask(() => choose(selected));
	}
	const onkeydown = event => {
		const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
		search.opensFirst = event.key === 'Enter' && !selected;
		if (!selected || (!step && event.key !== 'Enter')) return;
		event.preventDefault();
		if (!step) return choose(selected);
		search.selected = (search.selected + step + all.length) % all.length;
		page.redraw();
		document.getElementById('selected').scrollIntoView({ block: 'nearest' });
	};
	const option = row =>
		h(
			'div',
			{
				role: 'option',
				id: row === selected && 'selected',
				'aria-selected': String(row === selected),
				onclick: () => choose(row),
			},
			mark(row[0] ?? 'none'),
			h('b.cut', row[1]),
			h('span.second.cut', row[2] || null),
			row === selected && h('kbd', 'enter'),
		);
	const matches = all.filter(row => row[1] !== S.listAll && !Array.isArray(row[3]));
	const hasMore =
		all.some(row => row[1] === S.listAll) || sections.some(([, rows]) => rows.length === PER_SECTION);
	const found = search.tasks?.error?.message ?? S.found(matches.length, hasMore);
	const status = key !== '{}' && (search.tasks ? found : S.searching);
	return h(
		'dialog',
		{ key: 'search', 'aria-label': T.header.find, onclose: () => param('q') && setQuery(null) },
		h(
			'div.inline',
			h('input', {
				role: 'combobox',
				'aria-label': T.header.findLong,
				placeholder: T.header.findLong,
				value: search.initial,
				'aria-controls': 'results',
				'aria-expanded': String(all.length > 0),
				'aria-activedescendant': selected && 'selected',
				spellcheck: 'false',
				oninput: event => setQuery(event.target.value || ' '),
				onkeydown,
			}),
			h('span.second.cut', status),
		),
		search.tasks && historyWarnings(search.tasks).map(text => h('p.second', text)),
		all.length
			? h(
					'div',
					{ id: 'results', role: 'listbox', 'aria-label': T.header.find, tabindex: 0 },
					sections.map(([name, rows]) =>
						h(
							'div',
							{ role: 'group', 'aria-label': S.sections[name] },
							h('p', { 'aria-hidden': true }, S.sections[name]),
							rows.map(option),
						),
					),
				)
			: h('p.second', S.hint),
		h(
			'div.inline',
			Object.entries(S.keys).map(([keys, meaning]) => second(h('kbd', keys), ' ', meaning)),
		),
	);
}
