// SPDX-License-Identifier: Apache-2.0
// The grid of a schedule's stages by its times, and the list of those times that have not succeeded. A run is a row of
// the schedule's table. Its time is shown in the zone of the schedule, because that decides the date which it is for.
// A chart above the grid has the durations of all runs.

import { control, iconControl, scheduleStep } from './actions.js';
import { barChart, dateLabels } from './bars.js';
import { h } from './dom.js';
import { DAY, HOUR, MINUTE, SECOND, duration, ms, stopwatch, sum } from './format.js';
import { address, amend, page, param, taskAddress } from './page.js';
import { T } from './strings.js';
import { chart, joined, legend, link, mark, markOf, second, table } from './widgets.js';

const TIMES_SHOWN = 31;
const MAX_STAGES = 60; // further stages are shown only if they have failed
const GROUP_LABEL_WIDTH = 60; // pixels
const CELLS_SHARE = 0.64; // of the width of a wide page, at least
const MARKS_BY_URGENCY = ['failed', 'running', 'waiting', 'cancelled', 'abandoned', 'done'];
const DURATION_INTERVALS = [SECOND, MINUTE]
	.flatMap(unit => [1, 2, 5, 10, 15].map(n => n * unit))
	.concat(
		30 * MINUTE,
		[1, 2, 3, 6, 12].map(n => n * HOUR),
		DAY,
	);
const S = T.grid;

let results = {}; // the last reply of run.get, which stays while the next one is on its way

const isManual = run => run.trigger === 'manual';
const wallClock = run => new Date(run.at.slice(0, 19) + 'Z').toUTCString().split(/,? /);
const clockOf = run => run.at.slice(11, 19).replace(/:00$/, '');
const timeOf = run => `${wallClock(run)[0]} ${run.at.slice(0, 10)} ${clockOf(run)}`;

function runMark({ id, state, reason_code }) {
	if (state === 'done' && results[id]?.given_up) return 'abandoned';
	if (state === 'unknown') return 'draining';
	return state === 'expired' || (reason_code && state !== 'blocked') ? 'missed' : markOf(state);
}

const needsRun = run => !isManual(run) && ['missed', 'failed', 'cancelled'].includes(runMark(run));

function describeRun(run) {
	const { stages = [], error_line, given_up } = results[run.id] ?? {};
	const failed = stages.filter(stage => stageMark(stage) === 'failed').map(stage => stage.name);
	const text = S.run(run, stages.length > 1 ? failed : [], error_line ?? (given_up && S.givenUp));
	return T.remark(isManual(run) && run.name?.includes('=') && run.name, text);
}

/** Splits the runs, which are newest first, at the parameter "until". */
function splitRuns({ last }) {
	const newer = last.filter(run => ms(run.at) > ms(param('until'))).length;
	const start = Math.max(0, Math.min(newer, last.length - TIMES_SHOWN));
	const end = start + TIMES_SHOWN;
	return { later: last.slice(0, start), shown: last.slice(start, end), earlier: last.slice(end) };
}

export function gridWatch(schedule) {
	const ids = splitRuns(schedule).shown.flatMap(run => run.id ?? []);
	return ids.length > 0 && ['run.get', { ids }];
}

const countMark = key => (key === 'given_up' ? 'abandoned' : markOf(key));
const stageMark = ({ counts }) => MARKS_BY_URGENCY.find(kind => Object.keys(counts).map(countMark).includes(kind));

/** The stages of all runs in the order of the newest. One that was removed follows the stage that it came after. */
function stageNames(runs) {
	const names = [];
	for (const run of runs)
		results[run.id]?.stages?.forEach(({ name }, i, stages) => {
			if (!names.includes(name)) names.splice(names.indexOf(stages[i - 1]?.name) + 1, 0, name);
		});
	return names.length > 1 ? names : [];
}

/** Headings for monthly, daily and more frequent times. prefix is the part of a timestamp in which they differ. */
const SCALES = [
	{ prefix: 7, labelWidth: 26, texts: ([, , month, year]) => [year, month] },
	{ prefix: 10, labelWidth: 18, texts: ([, day, month, year]) => [`${month} ${year}`, +day] },
	{ prefix: 16, labelWidth: 40, texts: ([, day, month, , time]) => [`${+day} ${month}`, time.slice(0, 5)] },
];

function chooseScale(runs) {
	const times = runs.filter(run => !isManual(run)).map(run => run.at);
	const fits = ({ prefix }) =>
		new Set(times.map(at => at.slice(0, prefix))).size > Math.max(2, 0.9 * times.length);
	return SCALES.find(fits) ?? SCALES.at(-1);
}

/** The two lines of column headings, without the labels that would overlap. */
function headings(runs, row) {
	const scale = chooseScale(runs);
	const texts = runs.map(wallClock).map(scale.texts);
	const cellsFor = pixels => Math.ceil((pixels * TIMES_SHOWN) / page.width / (page.narrow ? 1 : CELLS_SHARE));
	const groups = texts.map(([group]) => group);
	const room = cellsFor(GROUP_LABEL_WIDTH);
	let labeled;
	let free = 0; // the first column that no label covers
	const group = (_, i) => {
		// The few remaining columns of the oldest group must not displace the label of the next.
		const isRemnant = i === 0 && groups[room - 1] && groups[room - 1] !== groups[0];
		if (groups[i] === labeled || i < free || isRemnant) return null;
		free = i + room;
		labeled = groups[i];
		return h('b', page.narrow && free > TIMES_SHOWN ? labeled.split(' ')[0] : labeled);
	};
	const step = cellsFor(scale.labelWidth);
	const label = (_, i) => i % step === 0 && h('small', texts[i][1]);
	return [row('groups', null, group), row('times', null, label)];
}

/** The only member of a stage, or else the list of its members. */
function stageAddress(run, { name, counts, selectable }) {
	if (!selectable) return taskAddress(run.id);
	if (sum(Object.values(counts)) === 1) return address('/task/' + run.id, { member: '/' + name });
	return address('/jobs', { job: `${run.id}/${name}` });
}

function gridTable(schedule, newestFirst) {
	const runs = [...newestFirst].reverse();
	const cell = (run, kind, text, stage) => {
		const title = `${timeOf(run)}: ${text}`;
		const picture = mark(kind, page.narrow ? 8 : 12);
		const href = stage ? stageAddress(run, stage) : taskAddress(run.id);
		return results[run.id]
			? h('a.cell', { href, title, tabindex: stage && -1 }, picture)
			: h('span.cell', { role: 'img', title }, picture);
	};
	const classes = runs.map(run => [runMark(run), run.before_gap ? 'gap' : ''].join(' '));
	const row = (kind, name, draw, note) =>
		h(
			'div',
			{ class: kind, key: name, role: 'row' },
			h('span.name', { role: name ? 'rowheader' : 'cell' }, name),
			runs.map((run, i) => h('div', { key: run.at, class: classes[i], role: 'cell' }, draw(run, i))),
			h('small.note', { role: 'cell' }, note),
		);
	const stageRow = (name, index) => {
		const stages = runs.map(run => results[run.id]?.stages?.find(stage => stage.name === name));
		const failures = stages.filter(stage => stage && stageMark(stage) === 'failed').length;
		const draw = (run, i) => stages[i] && cell(run, stageMark(stages[i]), S.stage(stages[i]), stages[i]);
		return (
			(index < MAX_STAGES || failures > 0) &&
			row('stage', name, draw, failures > 0 && S.failures(failures))
		);
	};
	const button = run =>
		isManual(run) ? h('small', S.manualSign) : needsRun(run) && iconControl(runStep(schedule, run));
	const stageRows = stageNames(newestFirst).map(stageRow);
	const hidden = stageRows.filter(shown => !shown).length;
	return [
		h(
			'div.grid',
			{ role: 'table', 'aria-label': S.title },
			headings(runs, row),
			row('whole', S.whole, run => cell(run, runMark(run), describeRun(run))),
			row('buttons', null, button),
			stageRows,
		),
		hidden > 0 && h('p.second', T.more(hidden)),
	];
}

function runStep(schedule, { at }) {
	const { command, action } = scheduleStep('run', schedule);
	action.request.scheduled_time = at;
	return { command: [...command, '--date', at.replace(/\.\d+/, '')], action };
}

const repeatControl = (schedule, run) => needsRun(run) && control(runStep(schedule, run));

const runLink = run => (results[run.id] ? link(taskAddress(run.id), timeOf(run)) : timeOf(run));

const describeRepair = run => (run.repair ? `; ${run.repair}` : run.waits_for_followed && S.ignoreFollows);

const openTable = (schedule, runs) =>
	table(
		'unsuccessful stack',
		[
			[S.open, 220, '', run => [mark(runMark(run)), runLink(run)]],
			[null, 0, 'second below', run => [describeRun(run), describeRepair(run)]],
			[null, page.status.allow_actions ? '10%' : '40%', 'right', run => repeatControl(schedule, run)],
		],
		runs,
		run => run.at,
	);

const countOpen = runs =>
	S.counts(
		['missed', 'failed', 'cancelled'].map(
			kind => runs.filter(run => needsRun(run) && runMark(run) === kind).length,
		),
	);

const runLength = run => run.run_seconds * SECOND;

/** runs are oldest first. A click on a bar moves the grid, whose runs are shaded, to that run. */
function durationChart(runs, shown) {
	const labels = dateLabels(runs.map(run => run.at));
	const bars = runs.map((run, i) => ({
		parts: [[runMark(run) === 'failed' ? 'bad' : 'done', runLength(run) || 0]],
		mark: run.run_seconds && ['failed', 'cancelled'].includes(runMark(run)) && runMark(run),
		label: labels[i],
		title: `${timeOf(run)}: ${stopwatch(runLength(run))}, ${describeRun(run)}`,
		href: amend({ until: i < runs.length - 1 && run.at }),
		shaded: runs.length > shown.length && shown.includes(run),
	}));
	return barChart(bars, {
		height: 110,
		intervals: DURATION_INTERVALS,
		format: duration,
		description: S.durationChart,
	});
}

const durationTable = runs =>
	table(
		'durations',
		[
			[S.title, 0, '', run => [mark(runMark(run)), runLink(run)]],
			[S.whole, '22%', '', run => run.state],
			[S.duration, '22%', 'right', run => stopwatch(runLength(run))],
		],
		runs,
		run => run.at,
	);

function durations({ last }, shown) {
	const timed = last.filter(run => run.run_seconds);
	if (timed.length === 0) return null;
	const lengths = timed
		.filter(run => run.state === 'done')
		.map(runLength)
		.sort((a, b) => a - b);
	const median = (lengths[(lengths.length - 1) >> 1] + lengths[lengths.length >> 1]) / 2;
	const title = joined([h('b', S.duration), lengths.length > 1 && S.median(duration(median))]);
	const runs = last.slice(0, last.indexOf(timed.at(-1)) + 1).reverse();
	return h(
		'div.trend',
		chart(
			'durations',
			title,
			() => durationChart(runs, shown),
			() => durationTable(timed),
		),
	);
}

/** schedule is an item of schedule.list with its whole table, and reply that of gridWatch(), if it has arrived. */
export function scheduleGrid(schedule, reply) {
	const { later, shown, earlier } = splitRuns(schedule);
	if (shown.length === 0) return h('p.second', S.none);
	results = reply?.runs ?? results;
	const open = shown.filter(run => needsRun(run) || run.state === 'blocked');
	const turn = (text, runs, until) => runs.length > 0 && link(amend({ until }), text(countOpen(runs)));
	return [
		durations(schedule, shown),
		h(
			'section.history',
			h(
				'div.spread',
				h('h2', joined([h('b', S.title), countOpen(shown), S.zone(schedule)])),
				h(
					'p.inline',
					turn(S.earlier, earlier, earlier[0]?.at),
					turn(S.later, later, later.length > TIMES_SHOWN && later.at(-TIMES_SHOWN).at),
				),
			),
			gridTable(schedule, shown),
			legend(
				{
					...S.legend,
					abandoned: shown.some(run => results[run.id]?.given_up) && S.legend.abandoned,
				},
				shown.some(isManual) && second(S.manualSign, ' ', S.manual),
				reply && shown.some(run => !run.reason_code && !results[run.id]) && second(S.removed),
			),
		),
		open.length > 0 && openTable(schedule, open),
	];
}
