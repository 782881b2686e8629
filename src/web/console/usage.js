// SPDX-License-Identifier: Apache-2.0
// The table of zkq usage. A search can take a minute, so the view makes one call for each choice, and follows nothing.

import { callWithProgress, connection } from './api.js';
import { h } from './dom.js';
import { number } from './format.js';
import { amend, page, param } from './page.js';
import { rangeControl, resolveTime } from './range.js';
import { T } from './strings.js';
import { headline, notice, queueLink, table } from './widgets.js';

const S = T.usage;
const PRESET = '30d';

let search; // { key, controller, progress, reply }

const grouping = () => (Object.hasOwn(S.groups, param('by')) ? param('by') : 'queue');
const since = () => param('since') ?? (param('until') ? 'all' : PRESET);
const hours = value => value.toFixed(2).replace(/\B(?=(\d{3})+\.)/g, ',');

export const watches = () => ({});

/** Stops the search, so that the next visit shows current figures. */
export function leave() {
	search?.controller.abort();
	search = null;
}

function startSearch() {
	const request = {
		by: grouping(),
		queue: param('queue'),
		since: resolveTime(since()),
		until: resolveTime(param('until')),
		progress: true,
	};
	const key = JSON.stringify(request);
	if (search?.key === key) return;
	leave();
	const started = (search = { key, controller: new AbortController() });
	const onItem = item => (started.progress = item.progress);
	callWithProgress('cluster.usage', request, onItem, started.controller.signal).then(reply => {
		started.reply = reply;
		page.redraw();
	});
}

const groupControl = () =>
	h(
		'div.range.inline.second',
		Object.entries(S.groups).map(([by, text]) =>
			h('a', { href: amend({ by, 'usage-from': null }), 'aria-current': by === grouping() }, S.by(text)),
		),
		h('button.link', { onclick: () => (leave(), page.redraw()) }, S.refresh),
	);

const keyCell = (by, { key }) => (by === 'queue' ? queueLink(key) : (key ?? S.none));

const usageTable = ({ by, groups }) =>
	table(
		'usage',
		[
			[S.groups[by], 0, 'cut', group => keyCell(by, group)],
			[T.column.tasks, '14%', 'right', group => number(group.tasks)],
			[S.failures, '14%', 'right', group => number(group.failures)],
			[S.slotHours, '14%', 'right', group => hours(group.slot_hours)],
			[S.gpuHours, '14%', 'right', group => hours(group.gpu_hours)],
			[S.cpuHours, '14%', 'right', group => hours(group.cpu_hours)],
		],
		groups,
		group => group.key ?? '',
	);

const missingList = ({ missing }) =>
	missing.length > 0 &&
	h(
		'section',
		h('h2', h('b', S.missing)),
		missing.map(({ message }) => h('p.second', message)),
	);

function heading({ reply, progress }) {
	if (!reply) return headline(S.title, S.searching(progress));
	if (reply.error) return notice(T.state.error(reply.error));
	return headline(S.title, S.summary(reply.total, hours, param('queue')));
}

export function render() {
	if (connection.unauthorized) return leave();
	startSearch();
	const { reply } = search;
	return [
		heading(search),
		rangeControl(PRESET, S.presets),
		groupControl(),
		reply?.groups?.length > 0 && usageTable(reply),
		reply?.missing && missingList(reply),
	];
}
