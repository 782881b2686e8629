// SPDX-License-Identifier: Apache-2.0
// The output of one attempt. Every loaded line is in the document, so the browser's own keys, selection and find work.
// A filter (?find=, ?stderr=) is applied to the whole output by the server, and the pane then lists the matching lines.

import { styled } from './ansi.js';
import { call } from './api.js';
import { h } from './dom.js';
import { clock, ms, stopwatch } from './format.js';
import { amend, downloadAddress, go, page, param, toggled } from './page.js';
import { T } from './strings.js';
import { isLive, link } from './widgets.js';

const BATCH = 2000; // lines that are loaded at once
const MAX_LINES = 10000; // in the document; with more, a change of the layout takes seconds
const MAX_FIND_LENGTH = 80; // characters; in UTF-8 they fit the 256 bytes that task.output accepts
const TYPING_PAUSE = 400; // milliseconds; each search reads the whole output
const NO_FILTER = { find: null, stderr: null, from: null };
const S = T.output;

// lines: those in the document, in order, and consecutive unless there is a filter. tail: the last BATCH of the output.
let log = {};
let typingTimer;

const scroller = () => document.querySelector('.lines');
const targetLine = () => Number(/^#L(\d+)$/.exec(location.hash)?.[1]) || null;
const isFiltered = () => Boolean(param('find') || param('stderr'));
const lastNumber = lines => lines.at(-1)?.number ?? 0;
const showsEnd = () => lastNumber(log.lines) >= lastNumber(log.tail);

/** The address to which a line number is appended. It names the attempt, so that a link survives a retry. */
const lineAddress = () => amend({ ...NO_FILTER, q: null, attempt: log.attempt }) + '#L';

// ---- loading ----

/** A line replaces an earlier version of itself, which had not ended or was sent before a reconnection. */
function merge(lines, added) {
	const byNumber = new Map([...lines, ...added].map(line => [line.number, line]));
	return [...byNumber.values()].sort((a, b) => a.number - b.number);
}

/** Drops the lines before a gap. The stream skips lines if the task wrote many while the tab was hidden. */
const afterLastGap = lines => lines.slice(lines.findLastIndex((line, i) => lines[i - 1]?.number !== line.number - 1));

function onLines({ lines = [] }) {
	log.tail = afterLastGap(merge(log.tail, lines)).slice(-BATCH);
	if (log.following) {
		log.lines = log.tail;
	} else {
		const first = log.lines[0]?.number;
		log.lines = merge(log.lines, lines)
			.filter(line => line.number >= first)
			.filter((line, i) => line.number === first + i && i < MAX_LINES);
	}
}

function onMatches({ lines = [] }) {
	log.lines = merge(log.lines, lines);
}

export function outputWatch(id, attempt) {
	const filter = isFiltered() && {
		find: param('find'),
		find_stream: param('stderr') && 'stderr',
		first_line: Number(param('from')) || 1,
	};
	const request = { id, attempt, numbered: true, lines: BATCH, follow: true, ...filter };
	const key = JSON.stringify(request);
	if (log.key !== key) log = { key, id, attempt, lines: [], tail: [], following: !filter };
	return attempt && ['task.output', request, filter ? onMatches : onLines];
}

/** Fetches lines, and shows what combine(lines) returns. A later call supersedes this one. */
async function load(first_line, count, combine) {
	const { id, attempt } = log;
	const loading = new AbortController();
	log.loading?.abort();
	Object.assign(log, { loading, following: false, problem: null });
	const request = { id, attempt, numbered: true, first_line, lines: count };
	const reply = await call('task.output', request, loading.signal);
	if (log.loading !== loading) return;
	Object.assign(log, { loading: null, problem: reply.error ?? reply.incomplete });
	// The lines that a result keeps have other numbers than those of the whole output.
	const items = reply.error || reply.source === 'tail' ? [] : reply.items;
	const lines = items.flatMap(item => item.lines ?? []);
	if (lines.length) log.lines = combine(merge([], lines));
	else if (log.seeking) log.lines = log.tail;
	redrawInPlace();
}

function loadEarlier() {
	const end = log.lines[0].number;
	const first = Math.max(1, end - BATCH);
	load(first, end - first, lines => merge(lines, log.lines).slice(0, MAX_LINES));
	page.redraw();
}

function loadLater() {
	load(lastNumber(log.lines) + 1, BATCH, lines => merge(log.lines, lines).slice(-MAX_LINES));
	page.redraw();
}

// ---- scrolling ----

/** Keeps the visible lines where they are on the screen while others are added or removed above them. */
function redrawInPlace() {
	const element = scroller();
	if (!element || log.seeking) return page.redraw();
	const anchor = [...element.querySelectorAll('div')].find(row => row.offsetTop >= element.scrollTop);
	const distance = anchor?.offsetTop - element.scrollTop;
	page.redraw();
	if (anchor?.isConnected) element.scrollTop = anchor.offsetTop - distance;
}

/** Reacts to a new line number in the address. */
function seekTarget() {
	const target = targetLine();
	if (target === log.target || !log.attempt || isFiltered()) return;
	log.target = target;
	if (!target) return;
	log.loading?.abort();
	Object.assign(log, { following: false, seeking: true, loading: null });
	if (!log.lines.some(line => line.number === target))
		load(Math.max(1, target - BATCH / 2), BATCH, lines => lines);
}

function goToEnd() {
	log.loading?.abort();
	Object.assign(log, { lines: log.tail, following: true, seeking: false, loading: null, problem: null });
	go(amend({}), true);
}

function onScroll({ target: { scrollTop, scrollHeight, clientHeight } }) {
	if (isFiltered() || log.loading) return;
	const isAtEnd = showsEnd() && scrollHeight - scrollTop - clientHeight < 4;
	const wasFollowing = log.following;
	log.following = (isAtEnd && !log.target) || (wasFollowing && scrollTop >= log.scrollTop);
	if (log.following !== wasFollowing) page.redraw();
}

function onKey(event) {
	const { key, currentTarget: element } = event;
	if (key === 'a' && (event.ctrlKey || event.metaKey)) {
		getSelection().selectAllChildren(element);
	} else if ((key === 'Home' || key === 'End') && !event.shiftKey) {
		// The browser would animate this, and new output would interrupt the animation.
		element.scrollTop = key === 'Home' ? 0 : element.scrollHeight;
		onScroll({ target: element });
	} else {
		return;
	}
	event.preventDefault();
}

export function afterUpdate() {
	const element = scroller();
	if (!element) return;
	const field = document.querySelector('.output input');
	if (field && !typingTimer && field.value !== (param('find') ?? '')) field.value = param('find') ?? '';
	if (log.following) {
		element.scrollTop = element.scrollHeight;
		log.scrollTop = element.scrollTop;
	} else if (log.seeking && !log.loading) {
		const top = element.querySelector('.target')?.offsetTop;
		log.seeking = false;
		if (top === undefined)
			log.following = true; // the output has no such line
		else if (top < element.scrollTop || top > element.scrollTop + 0.9 * element.clientHeight)
			element.scrollTop = top - element.clientHeight / 3;
	}
}

// ---- drawing ----

function findField() {
	const search = field => {
		clearTimeout(typingTimer);
		typingTimer = null;
		const line = /^#(\d[\d,]*)$/.exec(field.value)?.[1].replaceAll(',', '');
		if (!field.isConnected) return;
		if (line) go(lineAddress() + line);
		else go(amend({ find: field.value, from: null }), isFiltered());
	};
	return h(
		'label',
		h('input', {
			placeholder: S.find,
			'aria-label': S.find,
			maxlength: MAX_FIND_LENGTH,
			oninput({ target }) {
				clearTimeout(typingTimer);
				// A line number is complete only with Enter.
				typingTimer = setTimeout(
					() => /^#[\d,]*$/.test(target.value) || search(target),
					TYPING_PAUSE,
				);
			},
			onkeydown({ key, target }) {
				if (key === 'Enter') search(target);
				if (key === 'Escape') scroller().focus();
			},
		}),
		h('kbd.wide', 'f'),
	);
}

function rawLink(text, attributes = { target: '_blank' }) {
	const href = downloadAddress(log.id, 'output', { attempt: log.attempt, stream: param('stderr') && 'stderr' });
	return h('a', { href, ...attributes }, text);
}

/** update() skips a description that it has already applied, so each line keeps its own until a setting changes. */
function lineRows(started) {
	const address = lineAddress();
	const formatTime = param('time')
		? time => '+' + stopwatch(Math.max(0, ms(time) - ms(started)))
		: time => clock(time, 12);
	const describe = (line, marker = '') =>
		h(
			'div',
			{ key: line.number, class: line.stream + marker },
			h('a', { href: address + line.number, tabindex: isFiltered() ? null : -1 }, line.number),
			h('time.wide', line.time && formatTime(line.time)),
			h('span', styled(line.text), line.truncated && rawLink(S.truncated)),
		);
	if (log.settings !== address + started)
		Object.assign(log, { settings: address + started, rows: new WeakMap() });
	return log.lines.map(line => {
		if (line.number === log.target) return describe(line, ' target');
		if (!log.rows.has(line)) log.rows.set(line, describe(line));
		return log.rows.get(line);
	});
}

const loadButton = (text, onclick) =>
	h('p.second', { key: text }, h('button.link', { onclick }, log.loading ? T.loading : text));

function filterFooter(isOpen, end) {
	const count = log.lines.length;
	const isFull = count >= BATCH;
	return [
		h(
			'span',
			end || isOpen || isFull
				? S.matches(count, isFull || !end || end.incomplete, param('from'))
				: S.searching,
		),
		isFull && link(amend({ from: lastNumber(log.lines) + 1 }), T.next),
		link(amend(NO_FILTER), S.allLines),
	];
}

function footer(isOpen, end) {
	if (!log.attempt) return S.notStarted;
	if (isFiltered()) return filterFooter(isOpen, end);
	if (!log.following) return h('button.link', { onclick: goToEnd }, isOpen ? S.resume : S.toEnd);
	if (isOpen) return h('span', h('span.dot.blue'), S.following);
	if (!end) return T.loading;
	return !end.incomplete && (log.lines.length ? S.complete : S.empty);
}

function toolbar(attempts, shown) {
	const option = (name, [label, set, unset]) =>
		h('span.wide', label, link(toggled(name), param(name) ? set : unset));
	const choice = (params, isCurrent, text) =>
		h('a', { href: amend({ ...params, from: null }), 'aria-current': isCurrent || null }, text);
	const isStderr = Boolean(param('stderr'));
	return h(
		'div.inline',
		h('h2', h('b', S.title)),
		attempts
			.filter((each, i) => i < 3 || each === shown)
			.map(each => choice({ attempt: each.attempt }, each === shown, S.attempt(each.attempt))),
		log.tail.length > 0 && h('span', S.lines(lastNumber(log.tail))),
		log.attempt && [
			choice({ stderr: !isStderr && 1 }, isStderr, S.stderr(shown?.stderr_bytes)),
			findField(),
			option('time', S.time),
			option('nowrap', S.wrap),
			rawLink(S.raw),
			rawLink(S.download, { download: `${log.id}.log` }),
		],
	);
}

/** attempts: latest first. end: the reply of task.output, once the output has ended. */
export function outputPane(task, attempt, attempts, end) {
	const shown = attempts.find(each => each.attempt === attempt);
	const isOpen = !end && shown && isLive(shown);
	const selection = getSelection();
	if (!selection.isCollapsed && scroller()?.contains(selection.anchorNode)) log.following = false;
	seekTarget();
	const hasEarlier = !isFiltered() && log.lines[0]?.number > 1;
	const problem = end?.incomplete ?? log.problem;
	return h(
		'div.output',
		toolbar(attempts, shown),
		h(
			'div.lines',
			{
				key: log.key,
				class: param('nowrap') && 'nowrap',
				onscroll: onScroll,
				onkeydown: onKey,
				tabindex: 0,
				role: 'region',
				'aria-label': S.title,
			},
			hasEarlier && loadButton(S.earlier, loadEarlier),
			lineRows(shown?.started ?? shown?.claimed),
			!showsEnd() && loadButton(S.later, loadLater),
			attempt && !end && !log.lines.length && !isFiltered()
				? h('p.second', S.waiting)
				: isOpen && showsEnd() && h('span.cursor'),
		),
		h(
			'div.inline',
			problem && h('span.amber', end?.source === 'tail' && S.tailOnly, problem.message),
			footer(isOpen, end),
			hasEarlier &&
				h('a.link', { href: lineAddress() + 1, onclick: () => (log.target = null) }, S.toStart),
		),
	);
}
