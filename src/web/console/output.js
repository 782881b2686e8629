// SPDX-License-Identifier: Apache-2.0
// The output of one attempt. Memory holds up to MAX_LINES lines, and the document a window of them that moves as the
// user scrolls. Lines of the window that are not in memory are fetched.

import { styled } from './ansi.js';
import { call } from './api.js';
import { h } from './dom.js';
import { clock, ms, stopwatch } from './format.js';
import { amend, go, page, param, toggled } from './page.js';
import { T } from './strings.js';
import { isLive, link } from './widgets.js';

const MAX_LINES = 5000;
const BATCH = 500;
const WINDOW = 200; // lines in the document; more than the tallest screen shows
const SHIFT = 50;
const MARGIN = 200; // the window moves by SHIFT lines when its edge is within MARGIN pixels
const S = T.output;

let log = {};

const scroller = () => document.querySelector('.lines');
const targetLine = () => Number(/^#L(\d+)$/.exec(location.hash)?.[1]);
const lastWindow = () => Math.max(1, log.last - WINDOW + 1);

function store({ lines = [] }) {
	for (const line of lines) {
		log.lines.set(line.number, line);
		log.last = Math.max(log.last, line.number);
	}
	for (const number of log.lines.keys()) {
		if (log.lines.size <= MAX_LINES) break;
		if (log.following || Math.abs(number - log.top) > BATCH) log.lines.delete(number);
	}
}

export function outputWatch(id, attempt) {
	if (log.id !== id || log.attempt !== attempt)
		log = { id, attempt, lines: new Map(), last: 0, top: 1, following: true };
	return attempt && ['task.output', { id, attempt, numbered: true, lines: BATCH, follow: true }, store];
}

async function load(first_line, lines) {
	const current = log;
	const { id, attempt } = log;
	if (log.loading || log.requested === first_line + ' ' + lines) return;
	Object.assign(log, { loading: true, requested: first_line + ' ' + lines });
	const reply = await call('task.output', { id, attempt, numbered: true, first_line, lines });
	current.loading = false;
	if (reply.error) {
		current.requested = null; // the next redraw tries again
		return;
	}
	if (current === log) reply.items?.forEach(store);
	page.redraw();
}

const matches = (line, text) =>
	line.text
		.replace(/\x1b\[[\d;]*m/g, '')
		.toLowerCase()
		.includes(text.toLowerCase());

/** Runs a change of the window, and keeps the visible lines where they are on the screen. */
function moveWindow(top) {
	const element = scroller();
	const anchor = element.children[top > log.top ? element.children.length - 2 : 0];
	const before = anchor.offsetTop - element.scrollTop;
	log.top = top;
	page.redraw();
	element.scrollTop = anchor.offsetTop - before;
}

function onScroll({ target: { scrollTop, scrollHeight, clientHeight } }) {
	const below = scrollHeight - scrollTop - clientHeight;
	const wasFollowing = log.following;
	log.following = (log.top >= lastWindow() && below < 4) || (wasFollowing && scrollTop >= log.scrollTop);
	if (!log.following && scrollTop < MARGIN && log.top > 1) moveWindow(Math.max(1, log.top - SHIFT));
	else if (!log.following && below < MARGIN && log.top < lastWindow())
		moveWindow(Math.min(lastWindow(), log.top + SHIFT));
	else if (log.following !== wasFollowing) page.redraw();
}

export function afterUpdate() {
	const element = scroller();
	const target = element?.querySelector('.target');
	if (!element) return;
	if (log.following) {
		element.scrollTop = element.scrollHeight;
		log.scrollTop = element.scrollTop;
	} else if (log.seeking && target && !log.loading) {
		element.scrollTop = target.offsetTop - element.clientHeight / 3;
		log.seeking = false;
	}
}

/** Moves the window to the line in the address or to the end, fetches what it lacks, and returns its line numbers. */
function windowNumbers() {
	const target = targetLine();
	const selection = getSelection();
	if (target && target !== log.target && log.last) {
		Object.assign(log, {
			target,
			following: false,
			seeking: true,
			top: Math.max(1, Math.min(target - WINDOW / 2, lastWindow())),
		});
	}
	if (!selection.isCollapsed && scroller()?.contains(selection.anchorNode)) log.following = false;
	if (log.following) log.top = lastWindow();
	const numbers = Array.from({ length: Math.min(WINDOW, log.last - log.top + 1) }, (_, i) => log.top + i);
	if (numbers.some(number => !log.lines.has(number))) load(Math.max(1, log.top - (BATCH - WINDOW) / 2), BATCH);
	return numbers;
}

function findField() {
	const text = param('find');
	const found = text ? [...log.lines.values()].filter(line => matches(line, text)).map(line => line.number) : [];
	found.sort((a, b) => a - b);
	const onkeydown = ({ key, shiftKey }) => {
		const next = shiftKey
			? (found.findLast(n => n < targetLine()) ?? found.at(-1))
			: (found.find(n => n > targetLine()) ?? found[0]);
		if (key === 'Enter' && next) go(amend({}) + '#L' + next, true);
		if (key === 'Escape') scroller().focus();
	};
	const onfocus = () =>
		log.lines.size < Math.min(log.last, MAX_LINES) &&
		load(Math.max(1, log.last - MAX_LINES + 1), MAX_LINES);
	const oninput = ({ target }) => go(amend({ find: target.value }) + location.hash, true);
	return h(
		'label',
		{ class: !text && 'wide' },
		text && S.matches(found.length, log.lines.size, log.last),
		h('input', { placeholder: S.find, 'aria-label': S.find, value: text, oninput, onkeydown, onfocus }),
		h('kbd', 'f'),
	);
}

function lineRow(number, started) {
	const line = log.lines.get(number) ?? { text: '…' };
	const text = param('find');
	const time =
		line.time &&
		(param('time') ? '+' + stopwatch(Math.max(0, ms(line.time) - ms(started))) : clock(line.time, 12));
	const classes = [line.stream, number === targetLine() && 'target', text && matches(line, text) && 'match'];
	return h(
		'div',
		{ key: number, class: classes.filter(Boolean).join(' ') },
		h('a', { href: amend({}) + '#L' + number, tabindex: -1 }, number),
		h('time.wide', time),
		h('span', styled(line.text), line.truncated && '…'),
	);
}

function footer(isOpen, end) {
	const resume = () => {
		Object.assign(log, { following: true, target: null });
		go(amend({}), true);
	};
	if (!log.attempt) return S.notStarted;
	if (end?.incomplete) return h('span.amber', end.source === 'tail' && S.tailOnly, end.incomplete.message);
	if (!log.following) return h('button.link', { onclick: resume }, isOpen ? S.resume : S.toEnd);
	return isOpen ? h('span', h('span.dot.blue'), S.following) : !end ? T.loading : log.last ? S.complete : S.empty;
}

/** attempts: latest first. end: the reply of task.output, once the output has ended. */
export function outputPane(task, attempt, attempts, end) {
	const shown = attempts.find(each => each.attempt === attempt);
	const isOpen = !end && shown && isLive(shown);
	const stderr = [...log.lines.values()].filter(line => line.stream === 'stderr').length;
	const option = (name, [label, set, unset]) =>
		h('span.wide', label, link(toggled(name), param(name) ? set : unset));
	const download = `/v1/tasks/${encodeURIComponent(task.id)}/output?attempt=${attempt}`;
	return h(
		'div.output',
		h(
			'div.inline',
			h('h2', h('b', S.title)),
			attempts
				.filter((each, i) => i < 3 || each === shown)
				.map(each =>
					h(
						'a',
						{
							href: amend({ attempt: each.attempt }),
							'aria-current': each === shown,
						},
						S.attempt(each.attempt),
					),
				),
			log.last > 0 &&
				h(
					'span.wide',
					h('a', { href: amend({}) + '#L1' }, S.lines(log.last)),
					stderr > 0 && [
						', ',
						h('span.stderr', S.stderr(stderr, log.lines.size < log.last)),
					],
				),
			attempt && [
				findField(),
				option('time', S.time),
				option('nowrap', S.wrap),
				h('a', { href: download, download: `${task.id}.log` }, S.download),
			],
		),
		h(
			'div.lines',
			{
				key: attempt,
				class: param('nowrap') && 'nowrap',
				onscroll: onScroll,
				tabindex: 0,
				role: 'region',
				'aria-label': S.title,
			},
			windowNumbers().map(number => lineRow(number, shown?.started ?? shown?.claimed)),
			attempt && !end && !log.last
				? h('p.second', S.waiting)
				: isOpen && log.top >= lastWindow() && h('span.cursor'),
		),
		h('div.inline', footer(isOpen, end)),
	);
}
