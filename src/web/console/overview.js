// SPDX-License-Identifier: Apache-2.0
// The overview: what needs attention, how the last day went, what is running, and what is waiting and why.

import { control } from './actions.js';
import { OVERVIEW_WATCHES } from './api.js';
import { box, drawing, fit, horizontal, pointable, textWidth, timeAxis, vertical } from './charts.js';
import { h } from './dom.js';
import { DAY, HOUR, MINUTE, SECOND, UNKNOWN, age, duration, ms, now, number, when } from './format.js';
import { address, jobAddress, page, param, queueAddress, taskAddress, toggled } from './page.js';
import { problemTable } from './problems.js';
import { T } from './strings.js';
import { chart, command, doneOf, headline, link, nameLink, notice, progress, table } from './widgets.js';

const MAX_PROBLEMS = 6;
const MAX_LABELS = 6;
const STEP = 10 * MINUTE; // of cluster.history
const S = T.overview;
const C = T.column;

export const watches = () => OVERVIEW_WATCHES;

/** The headline and the problems. A state that affects the whole cluster comes first, and replaces its problems. */
function attention({ summary, problems }, history) {
	const unreadable = Object.keys(summary.unreadable ?? {});
	const isEmpty = !['waiting', 'held', 'running', 'inbox', 'results', 'schedules'].some(
		name => summary[name],
	);
	let state, replaced;
	if (!summary.leader) {
		replaced = 'NoLeader';
		state = notice(
			T.state.noLeader,
			[T.state.startDispatcher, ['sudo', 'systemctl', 'start', 'zkq-dispatcher']],
			[T.state.readLog, ['journalctl', '-u', 'zkq-dispatcher', '-n', '50']],
		);
	} else if (unreadable.length) {
		replaced = 'QueueUnreadable';
		state = notice(T.state.unreadable(unreadable), [T.state.checkKey, ['zkq', 'doctor']]);
	} else if (isEmpty) {
		replaced = 'NoWorker';
		state = notice(
			T.state.empty,
			!summary.workers && [T.state.startWorker, ['sudo', 'systemctl', 'start', 'zkq-worker']],
			[T.state.submit, ['zkq', 'submit', '--', 'uname', '-a']],
		);
	}
	const rest = problems.filter(problem => problem.code !== replaced);
	const count = summary.problems - (problems.length - rest.length);
	const shown = param('all') ? rest : rest.slice(0, MAX_PROBLEMS);
	return [
		state,
		(count > 0 || !state) && headline(S.title(count), S.totals(summary, history)),
		count > 0 &&
			problemTable(
				shown,
				count > MAX_PROBLEMS &&
					link(
						toggled('all'),
						param('all')
							? S.fewer(count - shown.length)
							: T.more(count - shown.length),
					),
			),
	];
}

/** The tasks that ended and that the schedules will bring, in steps of the given length. */
function activity(history, schedules, step) {
	const steps = new Map();
	const add = (time, name, count) => {
		const start = Math.floor(time / step) * step;
		if (!steps.has(start)) steps.set(start, { start });
		steps.get(start)[name] = (steps.get(start)[name] ?? 0) + count;
	};
	for (const { start, done, failed } of history.steps) {
		add(ms(start), 'done', done);
		add(ms(start), 'failed', failed);
	}
	for (const { upcoming_series = [], size = 1, usual_seconds = 0 } of schedules) {
		const parts = Math.min(Math.ceil((usual_seconds * SECOND) / step), DAY / step) || 1;
		for (const [first, every, count] of upcoming_series) {
			// Frequent runs are added in batches.
			const batch = Math.min(count, Math.ceil(step / SECOND / every / 2));
			for (let run = 0; run < count; run += batch)
				for (let part = 0; part < parts; part++)
					add(
						(first + run * every) * SECOND + part * step,
						'expected',
						(batch * size) / parts,
					);
		}
	}
	return [...steps.values()].sort((a, b) => a.start - b.start);
}

/** Labels missed runs, schedules that always fail, and the next runs of infrequent schedules, where there is room. */
function annotate(picture, axis, problems, schedules, base) {
	const taken = [];
	const flag = (name, time, kind) => {
		const x = Math.round(axis.x(time)) + 0.5;
		const text = fit(name, 170);
		const width = 0.9 * textWidth(text) + 16;
		const collides = y =>
			taken.some(
				other =>
					(other.y <= y &&
						x < other.x + other.width &&
						other.x < x + width &&
						(other.y === y || other.x > x)) ||
					(other.y > y && x >= other.x && x < other.x + other.width),
			);
		const y = [22, 42, 62].find(level => !collides(level));
		if (
			!y ||
			taken.length >= MAX_LABELS ||
			time <= axis.start ||
			time >= axis.end ||
			(!kind && (page.narrow || x + width > page.width))
		)
			return;
		taken.push({ x, y, width });
		picture.add(kind ? 'late' : 'edge', vertical(x, y - 3, base));
		if (kind) picture.shape('missed', x - 5, y - 5, 10);
		if (!page.narrow) picture.label(text, x + (kind ? 10 : 6), y + 4, kind ?? 'strong');
	};
	problems.filter(row => row.code === 'ScheduleMissed').forEach(row => flag(row.subject, ms(row.since), 'amber'));
	schedules
		.filter(({ upcoming_series: all }) => all?.length && all.length <= 3 && all.every(([, , n]) => n <= 3))
		.sort((a, b) => a.upcoming_series[0][0] - b.upcoming_series[0][0])
		.forEach(row => flag(row.name, row.upcoming_series[0][0] * SECOND));
	const failing = problems.find(row => row.code === 'AlwaysFails' && axis.x(ms(row.since)) > 180);
	if (failing && !page.narrow)
		picture.label(fit(failing.subject, 170), axis.x(ms(failing.since)) - 8, base + 13, 'red', 'end');
}

function dayStrip(history, schedules, problems, span) {
	const BASE = 118;
	const HEIGHT = 84;
	const { width, narrow } = page;
	const step = narrow && span === DAY ? 3 * STEP : STEP;
	const axis = timeAxis(now() - span, now() + span, 0, width, narrow ? 34 : 60, narrow);
	const middle = width / 2;
	const steps = activity(history, schedules, step);
	const picture = drawing('grid', 'forecast', 'done', 'edge', 'late');
	const top = Math.max(10, ...steps.flatMap(row => [row.done ?? 0, row.expected ?? 0]));
	const worst = Math.max(3, ...steps.map(row => row.failed ?? 0));
	for (const { start, done, failed, expected } of steps) {
		const left = axis.x(start);
		const right = axis.x(start + step) - 1;
		const bar = (kind, from, to, y, height) =>
			to > from && picture.add(kind, box(from, y, to - from, height));
		const height = count => -Math.max(2, Math.round((HEIGHT * count) / top));
		const pastLeft = Math.min(left, middle - 4);
		if (done) bar('done', pastLeft, Math.min(right, middle), BASE, height(done));
		if (failed) bar('bad', pastLeft, Math.min(right, middle), BASE + 2, 3 + (10 * failed) / worst);
		if (expected) bar('forecast', Math.max(left, middle), right, BASE, height(expected));
	}
	axis.ticks.forEach(tick => picture.add('grid', vertical(tick.x, tick.midnight ? 20 : BASE + 16, BASE + 21)));
	axis.drawLabels(picture, BASE + 36);
	annotate(picture, axis, problems, schedules, BASE);
	picture.add('edge', horizontal(0, width, BASE + 0.5));
	picture.add('now', vertical(middle, 14, BASE + 21));
	if (!history.done && !history.failed && !narrow)
		picture.label(S.noneEnded, middle / 2, BASE - 12, null, 'middle');
	picture.label(T.now, middle, 10, 'blue', 'middle');
	return pointable(picture.svg(width, BASE + 38, S.activity(span / HOUR)), x => {
		const row = steps.findLast(({ start }) => axis.x(start) <= x && x < axis.x(start + step));
		return row && { title: S.step(when(row.start), row) };
	});
}

function activityChart(history, schedules, { problems, summary }) {
	// A new cluster without schedules would show a day of nothing on both sides.
	const span = summary.schedules || age(history.steps[0]?.start) > 2 * HOUR ? DAY : 2 * HOUR;
	return chart(
		'activity',
		S.activity(span / HOUR),
		() => dayStrip(history, schedules, problems, span),
		() =>
			table(
				'activity',
				[
					[C.time, 0, '', row => when(row.start)],
					...['done', 'failed', 'expected'].map(name => [
						C[name],
						0,
						'right',
						row => number(row[name]),
					]),
				],
				activity(history, schedules, STEP),
				row => row.start,
			),
	);
}

const runningTable = ({ running, running_more, summary }) =>
	table(
		'running',
		[
			[
				C.running,
				0,
				'',
				row => [
					nameLink(
						(row.kind === 'task' ? taskAddress : jobAddress)(row.id),
						row.name ?? row.id,
					),
					row.kind !== 'task' && h('span.second.wide', ' ', T.kind[row.kind]),
				],
			],
			[
				null,
				'28%',
				'second',
				row => (row.kind === 'task' ? (row.message ?? T.on(row.worker)) : progress(row)),
			],
			[C.done, 124, 'right wide', row => row.kind !== 'task' && doneOf(row.done, row.size)],
			[C.now, 52, 'right blue', row => number(row.running)],
			[
				C.ends,
				running.some(row => when(row.expected_end).length > 5) ? 100 : 54,
				'right second',
				row => when(row.expected_end),
			],
		],
		running,
		row => row.id,
		running_more
			? link(address('/jobs'), T.more(running_more))
			: !running.length && [
					S.noneRunning,
					summary.results > 0 && link(address('/jobs'), S.showEnded),
				],
	);

const waitingTable = ({ waiting }) =>
	table(
		'waiting',
		[
			[C.Waiting, 52, 'right', row => h('b', number(row.count))],
			[
				C.why,
				0,
				'',
				row => h('a', { href: row.id && taskAddress(row.id) }, S.why(row, when(row.next))),
			],
		],
		waiting,
		row => row.reason,
		!waiting.length && S.noneWaiting,
	);

const queueTable = ({ queues, queues_more }, history) =>
	table(
		'queues',
		[
			[C.queue, 0, '', row => h('a', { href: queueAddress(row.name) }, row.name)],
			[C.waiting, 62, 'right', row => number(row.unreadable ? null : row.waiting)],
			[C.runningCount, 62, 'right', row => number(row.unreadable ? null : row.running)],
			[C.oldest, 62, 'right second', row => duration(age(row.oldest)).replace(/ h .*/, ' h')],
			[
				C.rate,
				72,
				'right wide',
				row => (history ? number(history.queues?.[row.name]?.done_per_minute ?? 0) : UNKNOWN),
			],
		],
		queues,
		row => row.name,
		queues_more && T.more(queues_more),
	);

const manualTable = ({ manual, manual_more }) =>
	table(
		'manual stack',
		[
			[C.manual, 0, '', row => S.manual[row.code](row, row.until && when(row.until))],
			[C.by, 130, 'second', S.by],
			[C.why, '22%', 'second below', row => row.reason],
			[C.since, 90, 'second right', row => duration(age(row.since))],
			[null, '33%', 'right below', control],
		],
		manual,
		row => row.code + row.subject,
		manual_more && T.more(manual_more),
	);

export const render = ({ overview, history, schedules }) =>
	overview && [
		attention(overview, history),
		history && activityChart(history, schedules?.items ?? [], overview),
		h('div.columns', runningTable(overview), waitingTable(overview), queueTable(overview, history)),
		overview.manual.length > 0 && manualTable(overview),
		overview.advice?.length > 0 &&
			h(
				'p.inline.second',
				S.advice(overview.advice.length + (overview.advice_more ?? 0)),
				command(overview.advice[0]),
			),
	];
