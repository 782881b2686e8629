// SPDX-License-Identifier: Apache-2.0
// The overview: what needs attention, how the last day went, what is running, and what is waiting and why.

import { control } from './actions.js';
import { OVERVIEW_WATCHES } from './api.js';
import { box, drawing, horizontal, pointable, timeAxis, vertical } from './charts.js';
import { h } from './dom.js';
import { DAY, HOUR, MINUTE, age, duration, ms, now, number, percent, when } from './format.js';
import { address, jobAddress, page, param, queueAddress, taskAddress, toggled } from './page.js';
import { problemTable } from './problems.js';
import { T } from './strings.js';
import { chart, command, doneOf, headline, link, nameLink, notice, progress, table } from './widgets.js';

const MAX_PROBLEMS = 6;
const STEP = 10 * MINUTE; // of cluster.history
const SHORT_SPAN = 6 * HOUR;
const S = T.overview;
const C = T.column;

export const watches = () => OVERVIEW_WATCHES;

/** The headline and the problems. A state that affects the whole cluster comes first, and replaces its problems. */
function attention({ summary, problems }, history) {
	const unreadable = Object.keys(summary.unreadable ?? {});
	const isEmpty = !['waiting', 'held', 'running', 'inbox', 'results', 'schedules'].some(name => summary[name]);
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

/** The tasks that ended, in steps of the given length. */
function activity(history, step) {
	const rows = new Map();
	for (const { start: time, done, failed } of history.steps) {
		const start = Math.floor(ms(time) / step) * step;
		const row = rows.get(start) ?? { done: 0, failed: 0 };
		rows.set(start, { start, done: row.done + done, failed: row.failed + failed });
	}
	return [...rows.values()];
}

function dayStrip(history, span) {
	const HEIGHT = 84;
	const BASE = HEIGHT + 10;
	const { width, narrow } = page;
	const step = narrow && span === DAY ? 3 * STEP : STEP;
	const end = Math.ceil(now() / step) * step;
	const axis = timeAxis(end - span, end, 0, width, narrow ? 34 : 60, narrow);
	const steps = activity(history, step).filter(row => row.start >= axis.start);
	const picture = drawing('grid', 'done', 'edge');
	const top = Math.max(10, ...steps.map(row => row.done));
	const worst = Math.max(3, ...steps.map(row => row.failed));
	for (const { start, done, failed } of steps) {
		const bar = (y, height) => box(axis.x(start), y, (width * step) / span - 1, height);
		if (done) picture.add('done', bar(BASE, -Math.max(2, Math.round((HEIGHT * done) / top))));
		if (failed) picture.add('bad', bar(BASE + 2, 3 + (10 * failed) / worst));
	}
	axis.ticks.forEach(tick => picture.add('grid', vertical(tick.x, tick.midnight ? 10 : BASE + 16, BASE + 21)));
	axis.drawLabels(picture, BASE + 36);
	picture.add('edge', horizontal(0, width, BASE + 0.5));
	if (!history.done && !history.failed && !narrow)
		picture.label(S.noneEnded, width / 2, BASE - 12, null, 'middle');
	return pointable(picture.svg(width, BASE + 38, S.activity(span / HOUR)), x => {
		const row = steps.findLast(({ start }) => axis.x(start) <= x && x < axis.x(start + step));
		return row && { title: S.step(when(row.start), row) };
	});
}

function activityChart(history) {
	// A new cluster would show a day of nothing.
	const span = age(history.steps[0]?.start) > SHORT_SPAN - STEP ? DAY : SHORT_SPAN;
	const columns = [
		[C.time, 0, '', row => when(row.start)],
		[C.done, 0, 'right', row => number(row.done)],
		[C.failed, 0, 'right', row => number(row.failed)],
	];
	return chart(
		'activity',
		S.activity(span / HOUR),
		() => dayStrip(history, span),
		() => table('activity', columns, history.steps, row => row.start),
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
			[C.Waiting, 66, 'right', row => h('b', number(row.count))],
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

const queueTable = ({ queues, queues_more }) =>
	table(
		'queues',
		[
			[C.queue, 0, '', row => h('a', { href: queueAddress(row.name) }, row.name)],
			[C.waiting, 62, 'right', row => number(row.unreadable ? null : row.waiting + row.unstarted)],
			[
				C.runningCount,
				70,
				'right',
				row => number(row.unreadable ? null : row.running - row.unstarted),
			],
			queues.some(row => 'share' in row) && [C.share, 56, 'right wide', row => percent(row.share)],
			[C.oldest, 62, 'right second', row => duration(age(row.oldest)).replace(/ h .*/, ' h')],
		].filter(Boolean),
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
		row => JSON.stringify([row.code, row.action?.request.queue, row.subject]),
		manual_more && T.more(manual_more),
	);

export const render = ({ overview, history }) =>
	overview && [
		attention(overview, history),
		history && activityChart(history),
		h('div.columns', runningTable(overview), waitingTable(overview), queueTable(overview)),
		overview.manual.length > 0 && manualTable(overview),
		overview.advice?.length > 0 &&
			h(
				'p.inline.second',
				S.advice(overview.advice.length + (overview.advice_more ?? 0)),
				command(overview.advice[0]),
			),
	];
