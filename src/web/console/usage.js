// SPDX-License-Identifier: Apache-2.0
// The figures of zkq usage. A search can take a minute, so the view makes one call for each choice, and follows
// nothing.

import { callWithProgress, connection } from './api.js';
import { h } from './dom.js';
import { DAY, SECOND, ms, now } from './format.js';
import { amend, page, param } from './page.js';
import { rangeControl, resolveTime } from './range.js';
import { T } from './strings.js';
import { formatCsv, formatFigure, hours, listOffsets, usageChart } from './usagechart.js';
import { headline, notice, queueLink, table } from './widgets.js';

const S = T.usage;
const PRESET = '30d';
const MAX_DAILY_PERIOD = 100 * DAY; // a longer period is drawn by month, unless the user chooses days
const RETRY_TIME = 5 * SECOND; // after an outage has ended a search

let search; // { key, controller, progress, reply, ended, csvAddress }

const chosen = (name, choices, preset) => (Object.hasOwn(choices, param(name)) ? param(name) : preset);
const grouping = () => chosen('by', S.groups, 'queue');
const figure = () => chosen('figure', S.figures, 'slot_hours');
const since = () => param('since') ?? (param('until') ? 'all' : PRESET);

function step() {
	const length = (ms(resolveTime(param('until'))) || now()) - ms(resolveTime(since()));
	return chosen('step', S.steps, length > MAX_DAILY_PERIOD ? 'month' : 'day');
}

export const watches = () => ({});

/** Stops the search, so that the next visit shows current figures. */
export function leave() {
	search?.controller.abort();
	if (search?.csvAddress) URL.revokeObjectURL(search.csvAddress);
	search = null;
}

async function runSearch(started, request) {
	const onItem = item => (started.progress = item.progress);
	const call = more =>
		callWithProgress('cluster.usage', { ...request, ...more }, onItem, started.controller.signal);
	const reply = await call({ step: step(), utc_offsets: listOffsets() });
	// The groups alone may be few enough for the table.
	started.reply = reply.error?.code === 'TooLarge' ? await call() : reply;
	started.ended = Date.now();
	page.redraw();
}

function refresh() {
	leave();
	page.resolvedTimes.clear();
}

/** Whether the search has failed in an outage, which has ended. */
function isWorthRepeating({ reply, ended }) {
	const isOutage =
		reply?.error && [undefined, 'Unreachable', 'NoAnswer', 'Overloaded'].includes(reply.error.code);
	return isOutage && !connection.serverLost && !connection.zookeeperLost && Date.now() - ended > RETRY_TIME;
}

function startSearch() {
	const request = {
		by: grouping(),
		queue: param('queue'),
		since: resolveTime(since()),
		until: resolveTime(param('until')),
		progress: true,
	};
	const key = JSON.stringify([request, step(), param('utc')]);
	if (search?.key === key) return;
	leave();
	search = { key, controller: new AbortController() };
	runSearch(search, request);
}

const choiceLinks = (name, choices, current, describe = text => text) =>
	Object.entries(choices).map(([value, text]) =>
		h(
			'a',
			{
				href: amend({ [name]: value, 'usage-from': null, 'usage-steps-from': null }),
				'aria-current': value === current,
			},
			describe(text),
		),
	);

/** The file is made from the reply, so it has the figures on the page, and needs no second search. */
function csvLink() {
	search.csvAddress ??= URL.createObjectURL(new Blob([formatCsv(search.reply)], { type: 'text/csv' }));
	return h('a.link', { href: search.csvAddress, download: `usage-by-${search.reply.by}.csv` }, S.csv);
}

const controls = () => [
	h(
		'div.range.inline.second',
		choiceLinks('by', S.groups, grouping(), S.by),
		h('button.link', { onclick: () => (refresh(), page.redraw()) }, S.refresh),
		search.reply?.groups && csvLink(),
	),
	h(
		'div.spread',
		h('div.range.inline.second', choiceLinks('figure', S.figures, figure())),
		h('div.range.inline.second', choiceLinks('step', S.steps, step(), S.per)),
	),
];

const keyCell = (by, { key }) => (by === 'queue' ? queueLink(key) : (key ?? S.none));

const usageTable = ({ by, groups }) =>
	table(
		'usage',
		[
			[S.groups[by], 0, 'cut', group => keyCell(by, group)],
			...Object.entries(S.figures).map(([field, text]) => [
				text,
				'14%',
				'right',
				group => formatFigure(field, group[field]),
			]),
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
	if (search && isWorthRepeating(search)) refresh();
	startSearch();
	const { reply } = search;
	return [
		heading(search),
		rangeControl(PRESET, S.presets),
		controls(),
		reply?.groups?.length > 0 && (reply.steps ? usageChart(reply, figure()) : h('p.second', S.noChart)),
		reply?.groups?.length > 0 && usageTable(reply),
		reply?.missing && missingList(reply),
	];
}
