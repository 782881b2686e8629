// SPDX-License-Identifier: Apache-2.0
// The parts that several views use: headlines, state marks, tables, commands and progress bars.

import { drawing } from './charts.js';
import { HIDDEN, h } from './dom.js';
import { SECOND, age, number, shellLine } from './format.js';
import { address, amend, page, param, queueAddress, toggled, workerAddress } from './page.js';
import { T } from './strings.js';

export const PAGE_SIZE = 100; // rows; a table is redrawn every second
const TOAST_TIME = 8 * SECOND;

export const second = (...content) => h('span.second', content);
export const link = (href, ...content) => h('a.link', { href }, content);
export const nameLink = (href, name) => h('a', { href }, h('b', name));
export const workerLink = worker => link(workerAddress(worker), worker);
export const queueLink = queue => link(queueAddress(queue), queue);
export const scheduleAddress = (name, queue) => address('/schedules', { name, queue });
/** Whether an item of schedule.list runs only when someone starts it. */
export const isStoredJob = schedule => schedule?.times === '@never';
export const joined = (parts, separator = ' \xa0·\xa0 ') =>
	parts
		.filter(Boolean)
		.flatMap(part => [separator, part])
		.slice(1);
export const headline = (title, ...text) => h('div', h('h1', title), h('p.second', text));
export const facts = rows =>
	h(
		'dl',
		rows.map(([name, value]) => (value ? [h('dt', name), h('dd', value)] : null)),
	);

// An address ends before white space, and does not include the punctuation or the brackets of the text around it.
const WEB_ADDRESS = /\b(https?:\/\/(?:[^\s<>"()]|\([^\s<>"()]*\))+(?<![.,:;!?'\]]))/i;

/** A link to another site, which opens in a new tab. */
export const externalLink = (href, text) => h('a.link', { href, target: '_blank', rel: 'noopener noreferrer' }, text);

/** A user name in an address, like a hidden character, can disguise its host. */
const isPlainAddress = text => URL.canParse(text) && !/^[^/]*\/\/[^/]*@/.test(text) && text.search(HIDDEN) < 0;

/** Returns a user's text, in which the http and https addresses are links. */
export const withLinks = text =>
	String(text)
		.split(WEB_ADDRESS)
		.map((part, i) => (i % 2 === 1 && isPlainAddress(part) ? externalLink(part, part) : part));

export const factSection = (title, rows) => h('section', h('h2', h('b', title)), facts(rows));

export const objectHeading = (crumbs, name, state, controls) =>
	h('div.spread', h('div', h('p.crumbs.second', crumbs), headline(name, state)), controls);

/** A state of the cluster or of the connection. Each step is [label, argv]. */
export const notice = ([title, text], ...steps) =>
	h(
		'div.notice',
		headline(title, text),
		steps.length > 0 &&
			facts(steps.filter(Boolean).map(([label, argv]) => [label, command({ command: argv })])),
	);

const MARKS = {
	waiting: 'waiting held blocked delayed unknown',
	running: 'running stopping',
	done: 'done',
	cancelled: 'cancelled skipped returned',
};
export const markOf = state => Object.keys(MARKS).find(kind => MARKS[kind].split(' ').includes(state)) ?? 'failed';
/** A prefetched task has the state "running" in the API, although it still waits for a slot on its worker. */
const isPrefetched = task => task.state === 'running' && task.reason === 'NotStarted';
export function shownState(task) {
	if (task.given_up && task.state === 'done' && !task.job) return T.job.legend.abandoned;
	return isPrefetched(task) ? 'assigned' : task.state;
}
/** A member that was given up, or a job with such members, is done, but must not look like a success. */
export const taskMark = task =>
	task.given_up && task.state === 'done' ? 'abandoned' : markOf(isPrefetched(task) ? 'waiting' : task.state);
export const WORKER_MARKS = {
	lost: 'failed',
	unhealthy: 'warning',
	draining: 'draining',
	down: 'cancelled',
	absent: 'cancelled',
};
export const isLive = task => ['waiting', 'running'].includes(markOf(task.state));

/** JOB/STAGE[INDEX] or JOB[INDEX] for a member. Only the ID identifies one whose stage has no name. */
export function taskName({ id, name, member, member_name: memberName, job_name: jobName }) {
	if (!memberName) return member == null ? (name ?? id) : id;
	if (memberName.startsWith('[')) return (jobName ?? name ?? '') + memberName;
	return jobName ? `${jobName}/${memberName}` : memberName;
}

/** What distinguishes a task from others of its name: the item of a member, or the date of a run. */
export function taskDetail(task, name = task.member_name) {
	if (name?.endsWith(`[${task.item}]`)) return null; // the item of an array is its index
	const text = task.item ?? T.runDate(task);
	return text !== '' && [' ', h('span.second', { title: text }, text)];
}

/** How long a task or an attempt has run, or NaN. */
export const runTime = task =>
	task.run_seconds * SECOND ||
	(task.ended ? new Date(task.ended) - new Date(task.started) : age(task.started ?? task.claimed));

export function mark(kind, size = 10) {
	const picture = drawing();
	if (kind === 'retried') picture.shape('running', 0, 0, size);
	picture.shape(kind, 0, 0, size);
	return picture.svg(size, size, null, 'mark');
}

/** entries: { mark: word }. */
export const legend = (entries, ...more) =>
	h(
		'div.inline.second',
		Object.entries(entries).map(([kind, word]) => (word && h('span', mark(kind, 8), word)) || null),
		more,
	);

export function progress({ size, done, failed, running }) {
	let start = 0;
	const parts = Object.entries({ done, bad: failed, running }).map(([kind, count]) => {
		const width = count ? Math.max((100 * count) / size, 2) : 0;
		const x = Math.min(start, 100 - width);
		start += width;
		return count > 0 && h('rect', { class: kind, x: x + '%', width: width + '%', height: 8 });
	});
	const label = T.doneOf(done, size);
	return h('svg.progress', { width: '100%', height: 8, role: 'img', 'aria-label': label }, parts);
}

export const doneOf = (done, size) => [number(done), second(T.of(size))];

let toastTimer;

function toast(text) {
	page.toast = text;
	page.redraw();
	clearTimeout(toastTimer);
	toastTimer = setTimeout(() => text && toast(''), TOAST_TIME);
}

export async function copy(line) {
	try {
		await navigator.clipboard.writeText(line);
		toast(T.copied(line));
	} catch {
		prompt(T.copyManually, line); // the clipboard needs a secure context and a permission
	}
}

const COPY_ICON = 'M1 3.5h7.5V11H1zM3.5 1H11v7.5';

/** The box for a command line. A click copies it. */
export function command({ command: argv }) {
	if (!argv) return null;
	const line = shellLine(argv);
	return h(
		'span.command',
		h(
			'button.copy',
			{ title: T.copy(line), 'data-command': line, onclick: () => copy(line) },
			h('code.cut', line),
			h('svg', { width: 12, height: 12, 'aria-hidden': true }, h('path', { d: COPY_ICON })),
		),
	);
}

const textOf = content =>
	[content]
		.flat(Infinity)
		.map(part => (part?.tag ? textOf(part.children) : part || ''))
		.join('');

/** Links to the adjacent pages of a list. The parameter "name" holds the number of rows that are skipped. */
export function pager(name, total, { size = PAGE_SIZE, previous, hasMore = false } = {}) {
	const offset = Number(param(name)) || 0;
	const hasNext = offset + size < total || hasMore;
	return (
		(hasNext || offset > 0) &&
		h(
			'p.inline.second',
			T.rows(offset + 1, Math.min(offset + size, total), total, hasMore),
			offset > 0 && link(amend({ [name]: Math.max(0, previous ?? offset - size) }), T.previous),
			hasNext && link(amend({ [name]: offset + size }), T.next),
		)
	);
}

/**
 * A table. A column is [heading, width in pixels or 0, classes, row => content]; the class "wide" hides it on phones.
 * The first heading is the title of the table. key(row) identifies a row between updates.
 */
export function table(name, columns, rows, key, footer) {
	const offset = Number(param(name + '-from')) || 0;
	const heading = ([text, width, classes], i) =>
		h(
			'th',
			{ width: width || null, class: classes.match(/right|wide/g)?.join(' '), scope: 'col' },
			text ? (i ? text : h('b', text)) : h('span.unseen', T.details),
		);
	const cell =
		row =>
		([, , classes, render]) => {
			const content = render(row);
			return h('td', { class: classes, title: textOf(content) || null }, content);
		};
	return h(
		'div',
		{ class: name },
		h(
			'table',
			h('thead', h('tr', columns.map(heading))),
			h(
				'tbody',
				{ key: amend({ q: null }) },
				rows
					.slice(offset, offset + PAGE_SIZE)
					.map(row => h('tr', { key: key(row), tabindex: -1 }, columns.map(cell(row)))),
			),
		),
		pager(name + '-from', rows.length),
		(footer && h('p.footer.second', footer)) || null,
	);
}

export const showsTable = name => param('table') === name;

/** The link that replaces a chart with a table of the same figures, and back. */
export const tableSwitch = name =>
	h('a.switch', { href: toggled('table', name) }, showsTable(name) ? T.asChart : T.asTable);

export const chart = (name, title, drawChart, drawTable) =>
	h('section', h('div.spread', h('h2', title), tableSwitch(name)), showsTable(name) ? drawTable() : drawChart());
