// SPDX-License-Identifier: Apache-2.0
// The schedules: one row each, with the runs of the last and the next 24 hours. With ?name=, the page of one schedule.

import { box, drawing, horizontal, pointable, timeAxis, vertical } from './charts.js';
import { h } from './dom.js';
import { DAY, HOUR, MINUTE, SECOND, UNKNOWN, clock, duration, ms, now, sum, when, zone } from './format.js';
import { address, page, param, taskAddress } from './page.js';
import { schedulePage, scheduleWatches } from './schedule.js';
import { T } from './strings.js';
import {
	headline,
	isStoredJob,
	legend,
	link,
	mark,
	markOf,
	nameLink,
	notice,
	pager,
	queueLink,
	scheduleAddress,
	showsTable,
	table,
	tableSwitch,
} from './widgets.js';

const COUNT = 50; // schedules on a page; the server returns fewer if they have many runs
const RUNS_KEPT = 50; // by the cluster, for each schedule
const LATE = 5 * MINUTE; // a shorter delay would be less than two pixels
const BAND = 3; // runs that are closer than this many pixels merge
const ROW = 33;
const MIDDLE = 16.5;
const OTHER_COLUMNS = 200 + 140 + 12 + 180 + 100 + 104; // pixels
const S = T.schedules;
const C = T.column;

const pageStarts = new Map(); // by the offset at which a page that was shown ends

export const watches = known => ({
	schedules: [
		'schedule.list',
		{
			brief: true,
			count: COUNT,
			history: param('name') ? 1 : undefined,
			offset: Number(param('from')) || 0,
			name: param('name'),
			queue: param('queue'),
		},
	],
	...(param('name') && scheduleWatches(known)),
});

function parseRun([seconds, start, end, state, reference, dated]) {
	const due = seconds * SECOND;
	const time = offset => (offset == null ? NaN : due + offset * SECOND);
	const id = reference?.includes('.') && reference; // otherwise it is the code of the reason why there is no task
	const hasTask = id || !reference; // old runs have no id
	const kind =
		{ missed: 'missed', expired: 'missed', unknown: 'done' }[state] ??
		(hasTask ? markOf(state) : 'warning');
	// A run for a past time is not late, so it is drawn where it has run.
	const expected = dated ? time(start) || time(end) || (id ? now() : due) : due;
	const length = (time(end) || now()) - (time(start) || (kind === 'waiting' && !dated ? due : NaN));
	return { at: due, due: expected, start: time(start), end: time(end), length, state, kind, id, reference };
}

const describe = run =>
	run.id
		? S.run(run.state, run.length >= 0 && duration(run.length), run.start - run.due > LATE)
		: S.noRun(run.state, run.reference);

/** Joins [left, right] pairs, given in order, that are too close to tell apart. */
function merge(bars) {
	const bands = [];
	for (const [left, right] of bars) {
		const band = bands.at(-1);
		if (band && left - band.lastLeft < BAND)
			Object.assign(band, { right: Math.max(right, band.right), lastLeft: left });
		else bands.push({ left, right, lastLeft: left });
	}
	return bands;
}

function calendarRow(schedule, axis, width) {
	const picture = drawing('future', 'grid', 'edge', 'upcoming', 'done', 'running');
	const { x } = axis;
	const middle = x(now());
	const runs = schedule.runs
		.map(parseRun)
		.filter(run => (run.end || run.due) > axis.start || run.kind === 'running' || run.kind === 'waiting');
	const usual = (schedule.usual_seconds ?? 0) * SECOND;
	const done = [];
	const upcoming = [];
	picture.add('future', box(middle, 0, width - middle, ROW));
	axis.ticks.forEach(tick => picture.add(tick.midnight ? 'edge' : 'grid', vertical(tick.x, 0, ROW)));
	for (const run of runs) {
		const due = x(run.due);
		const left = x(run.start || run.due);
		const isLast = run === runs.at(-1) && !page.narrow;
		const right = Math.max(left + 2, run.kind === 'running' ? middle : x(run.end || run.due));
		if (run.kind === 'done' || run.kind === 'cancelled') done.push([left, right]);
		if (run.kind === 'failed') picture.add('bad', box(left, 7.5, Math.max(3, right - left), 18));
		if (run.kind === 'warning') picture.add('late', vertical(due, 7.5, 25.5));
		if (run.kind === 'missed') picture.shape('missed', due - 6, MIDDLE - 6, 12);
		if (run.kind === 'missed' && isLast) picture.label(run.state, due + 12, 20, 'amber');
		if (run.kind === 'running') {
			picture.add('running', box(left, 10.5, right - left, 12));
			if (run.start + usual > now())
				picture.add('expected', box(middle, 11, x(run.start + usual) - middle, 11));
		}
		if (run.kind === 'waiting' && run.length > LATE) {
			picture.add('late dotted', horizontal(due, middle, MIDDLE));
			if (isLast && middle - due > 180)
				picture.label(T.reasons[schedule.reason], (due + middle) / 2, 12, 'amber', 'middle');
		}
		if (run.kind === 'waiting') picture.add('late', vertical(due, 10.5, 22.5));
		if (run.start - run.due > LATE) {
			picture.add('late', vertical(due, 10.5, 22.5) + horizontal(due, left, MIDDLE));
			if (runs.length === 1 && due > 90)
				picture.label(S.late(duration(run.start - run.due)), due - 6, 20, 'amber', 'end');
		}
	}
	for (const [first, every, count] of schedule.upcoming_series ?? []) {
		const stride = Math.ceil(60 / every); // one run a minute is enough to form a band
		for (
			let time = first;
			count && time <= first + (count - 1) * every;
			time += every ? stride * every : Infinity
		)
			if (time * SECOND < axis.end) upcoming.push([x(time * SECOND), x(time * SECOND + usual)]);
	}
	if (runs.length >= RUNS_KEPT && x(runs[0].due) > 150)
		picture.label(S.notKept, x(runs[0].due) - 8, 20, null, 'end');
	merge(done.sort((a, b) => a[0] - b[0])).forEach(({ left, right }) =>
		picture.add('done', box(left, 10.5, right - left, 12)),
	);
	for (const { left, right } of merge(upcoming.sort((a, b) => a[0] - b[0])))
		picture.add(
			'upcoming',
			right - left < BAND ? vertical(left, 10.5, 22.5) : box(left, 11, right - left, 11),
		);
	picture.add('now', vertical(middle, 0, ROW));
	return pointable(picture.svg(width, ROW, S.chart(runs.length)), at => {
		const run = runs.findLast(
			each => x(each.due) - 4 <= at && at <= x(each.end || each.due + (each.length || 0)) + 6,
		);
		const href = run?.id ? taskAddress(run.id) : scheduleAddress(schedule.name, schedule.queue);
		return run && { title: `${when(run.at)}: ${describe(run)}`, href };
	});
}

function calendarHeading(axis, width) {
	const picture = drawing();
	const present = { x: axis.x(now()), text: clock(now()) };
	axis.drawLabels(picture, 12, [present]);
	picture.label(present.text, present.x, 12, 'blue', 'middle');
	return [h('span.unseen', C.runs), picture.svg(width, 16)];
}

function lastRun({ runs, exit, gaps }) {
	if (!runs.length) return UNKNOWN;
	const run = parseRun(runs.at(-1));
	return [
		mark(run.kind),
		gaps > 0 && `${S.gaps(gaps)}; `,
		run.kind === 'failed' && exit ? T.ending({ exit }) : describe(run),
	];
}

const city = zoneName => zoneName?.split('/').at(-1);

const nextRun = ({ paused, next }) =>
	paused ? S.paused : ms(next) - now() < HOUR ? T.in(duration(Math.max(0, ms(next) - now()))) : when(next);

function calendar(schedules) {
	const width = page.narrow ? page.width : page.width - OTHER_COLUMNS;
	const axis = timeAxis(now() - DAY, now() + DAY, 0, width, 36, true);
	return table(
		'calendar stack',
		[
			[C.schedule, 200, 'name', row => nameLink(scheduleAddress(row.name, row.queue), row.name)],
			[
				null,
				140,
				'second right',
				row => S.times(row.times, city(row.zone) !== city(zone()) && city(row.zone)),
			],
			[calendarHeading(axis, width), 0, 'below', row => calendarRow(row, axis, width)],
			[C.lastRun, 180, 'last', lastRun],
			[C.queue, 100, 'second wide', row => queueLink(row.queue)],
			[C.next, 104, 'second right last', nextRun],
		],
		schedules,
		row => row.queue + ' ' + row.name,
	);
}

/** A stored job has no times, and therefore no place in the calendar. */
const storedTable = jobs =>
	table(
		'stored stack',
		[
			[T.storedJob.title, 0, 'name', row => nameLink(scheduleAddress(row.name, row.queue), row.name)],
			[null, 140, 'second right', row => S.times(row.times)],
			[C.lastRun, 180, 'below', lastRun],
			[C.queue, 100, 'second wide', row => queueLink(row.queue)],
			[
				null,
				104,
				'second right',
				row =>
					row.paused
						? S.paused
						: row.runs.length > 0 && when(parseRun(row.runs.at(-1)).at),
			],
		],
		jobs,
		row => row.queue + ' ' + row.name,
	);

const runTable = schedules =>
	table(
		'runs',
		[
			[C.schedule, 0, '', run => run.name],
			[C.due, 110, 'right', run => when(run.at)],
			[C.started, 130, 'right second wide', run => when(run.start, 8)],
			[
				C.state,
				'40%',
				'',
				run => [
					mark(run.kind),
					run.id ? link(taskAddress(run.id), describe(run)) : describe(run),
				],
			],
		],
		schedules.flatMap(({ name, queue, runs }) =>
			runs.map(run => ({ name, queue, ...parseRun(run) })).reverse(),
		),
		run => run.id || JSON.stringify([run.queue, run.name, run.due]),
	);

export function render({ schedules: reply, ...replies }) {
	if (!reply) return null;
	const { items, total, attention } = reply;
	const name = param('name');
	if (name && items.length === 1) return schedulePage(replies, items[0].problem);
	if (!total && !name)
		return notice(S.none, [S.create, ['zkq', 'cron', 'set', 'hello', '--at', '*/5 * * * *', '--', 'date']]);
	const stored = items.filter(isStoredJob);
	const timed = items.filter(item => !isStoredJob(item));
	const listed = ({ runs }) => runs.map(parseRun).filter(run => run.start > now() - DAY).length;
	const recent = sum(items.map(item => Math.max(listed(item), item.recent_runs)));
	// Each time keeps only its last run, and runs for old times can have left the table.
	const mayLackRuns = item =>
		item.runs.at(-RUNS_KEPT)?.[0] * SECOND > now() - DAY || item.recent_runs > listed(item);
	const offset = Number(param('from')) || 0;
	pageStarts.set(offset + items.length, offset);
	return [
		h(
			'div.spread',
			headline(
				name ?? S.title(attention, total),
				name
					? link(address('/schedules'), S.all)
					: S.summary(items.length, total, recent, items.some(mayLackRuns)),
			),
			legend(timed.length > 0 ? S.legend : {}, tableSwitch('runs')),
		),
		!showsTable('runs') && timed.length > 0 && calendar(timed),
		!showsTable('runs') && stored.length > 0 && storedTable(stored),
		showsTable('runs') && runTable(items),
		pager('from', total, { size: items.length, previous: pageStarts.get(offset) ?? offset - COUNT }),
	];
}
