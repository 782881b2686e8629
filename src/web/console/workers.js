// SPDX-License-Identifier: Apache-2.0
// The workers: their slots, which of them accept no tasks and why, rolling runs, and the use of slots over a day.

import { control, selection, workerStep } from './actions.js';
import { box, drawing, horizontal, pointable, timeAxis } from './charts.js';
import { h } from './dom.js';
import { DAY, HOUR, SECOND, age, ms, now, number, when } from './format.js';
import { amend, jobAddress, page, param, workerAddress } from './page.js';
import { machines } from './stages.js';
import { T } from './strings.js';
import {
	WORKER_MARKS,
	chart,
	headline,
	joined,
	legend,
	mark,
	nameLink,
	notice,
	showsTable,
	table,
	tableSwitch,
} from './widgets.js';

const MAX_NAMED = 120; // above this, each worker is a square
const MAX_SLOTS = 16; // above this, the slots of a worker are one bar
const MAX_ROLLING = 3; // each needs a watch
const S = T.workers;
const C = T.column;

const rollingRuns = overview => overview?.running.filter(row => row.kind === 'rolling').slice(0, MAX_ROLLING) ?? [];

export const watches = ({ overview }) => ({
	workers: ['worker.list', { brief: true, by: param('by') }],
	history: ['cluster.history'],
	...Object.fromEntries(rollingRuns(overview).map(({ id }) => ['job ' + id, ['job.get', { id }]])),
});

function tile([name, state, slots, used, resource, percent]) {
	const WIDTH = 130;
	const picture = drawing();
	const count = slots > MAX_SLOTS ? 1 : slots || 1;
	const pitch = (WIDTH + 2) / count;
	for (let i = 0; i < count; i++) {
		const filled = Math.min(1, (used * count) / slots - i);
		if (!(filled >= 1))
			picture.add(state === 'up' ? 'waiting' : 'grid', box(i * pitch + 0.5, 0.5, pitch - 3, 9));
		if (filled > 0) picture.add('slot', box(i * pitch, 0, filled * (pitch - 2), 10));
	}
	const color = { up: 'second', lost: 'red', unhealthy: 'amber' }[state];
	return h(
		'a',
		{ key: name, href: workerAddress(name), title: name },
		h(
			'div.spread',
			h('b.cut', name),
			h('span', { class: color }, state === 'up' ? S.usage(resource, percent) : state),
		),
		picture.svg(WIDTH, 10, S.slots(used, slots)),
	);
}

function squares(workers) {
	const PITCH = 17;
	const SIZE = 14;
	const width = page.width - (page.narrow ? 0 : 112);
	const perRow = Math.floor(width / PITCH);
	const picture = drawing('waiting', 'slot');
	workers.forEach(([, state, slots, used], i) => {
		const x = (i % perRow) * PITCH;
		const y = Math.floor(i / perRow) * PITCH;
		picture.shape(WORKER_MARKS[state] ?? 'waiting', x, y, SIZE);
		if (used && slots && (state === 'up' || state === 'draining'))
			picture.add('slot', box(x + 1, y + SIZE - 1, SIZE - 2, (2 - SIZE) * Math.min(1, used / slots)));
	});
	return pointable(
		picture.svg(width, Math.ceil(workers.length / perRow) * PITCH - 3, S.count(workers.length)),
		(x, y) => {
			const [name, state, slots, used] =
				(x < perRow * PITCH &&
					workers[Math.floor(y / PITCH) * perRow + Math.floor(x / PITCH)]) ||
				[];
			return (
				name && {
					title: `${name}: ${state}, ${S.slots(used, slots)}`,
					href: workerAddress(name),
				}
			);
		},
	);
}

function workerSteps(rows) {
	const step = (verb, states) => {
		const names = rows.filter(({ worker }) => states.includes(worker[1])).map(({ worker }) => worker[0]);
		return names.length > 0 && workerStep(verb, names);
	};
	return [step('drain', ['up', 'unhealthy']), step('resume', ['draining'])];
}

function workerTable(groups) {
	const rows = groups.flatMap(({ value, workers }) => workers.map(worker => ({ value, worker })));
	const { checkbox, bar } = selection('worker.drain', rows, row => row.worker[0], workerSteps);
	const list = table(
		'list',
		[
			[
				C.Worker,
				0,
				'',
				row => [checkbox(row), nameLink(workerAddress(row.worker[0]), row.worker[0])],
			],
			[C.group, 0, 'second wide', ({ value }) => value],
			[C.state, 90, '', ({ worker }) => worker[1]],
			[C.slots, 100, 'right', ({ worker }) => number(worker[3]) + T.of(worker[2])],
			[C.usage, 100, 'right second wide', ({ worker }) => S.usage(worker[4], worker[5])],
		],
		rows,
		row => row.worker[0],
	);
	return [bar, list];
}

/** With many workers, those with the same state and cause share a row, and a command if it can name them all. */
function mergeRows(rows) {
	const groups = new Map();
	for (const row of rows) {
		const key = [row.state, row.by, row.reason, row.unhealthy_reason, row.command?.slice(0, -1)].join();
		groups.set(key, [...(groups.get(key) ?? []), row]);
	}
	return [...groups.values()].map(group => {
		const [first] = group;
		const names = group.map(row => row.name);
		const { command: argv, action } = first;
		const request = { ...action?.request, workers: names };
		return group.length === 1
			? first
			: {
					...first,
					name: names.length > 3 ? S.count(names.length) : names.join(', '),
					claims: null,
					names,
					command: action ? [...argv.slice(0, -1), ...names] : ['zkq', 'worker', 'list'],
					action: action && { ...action, request },
				};
	});
}

const unavailableTable = (rows, more) =>
	table(
		'unavailable stack',
		[
			[
				C.unavailable,
				'17%',
				'',
				row => [
					mark(WORKER_MARKS[row.state]),
					row.names ? h('b', row.name) : nameLink(workerAddress(row.name), row.name),
				],
			],
			[C.state, '14%', '', row => row.state],
			[
				null,
				0,
				'second below',
				({ unhealthy_reason, by, reason, claims }) =>
					joined(
						[
							unhealthy_reason,
							S.drainedBy(by),
							reason,
							claims > 0 && S.claims(claims),
						],
						'; ',
					),
			],
			[C.since, 100, 'second right', row => when(row.since)],
			[null, '31%', 'right below', control],
		],
		rows,
		row => row.names?.[0] ?? row.name,
		more && T.more(more),
	);

function slotChart(history, current, waitingForSlots) {
	const BASE = 84;
	const steps = history.steps.filter(step => step.slots != null);
	const points = [
		...steps,
		{
			start: history.steps.find(step => step.open)?.start ?? now(),
			slots: current.slots,
			slots_used: current.slots_used,
		},
	];
	const span = age(points[0].start) > 2 * HOUR ? DAY : 2 * HOUR;
	const title = S.history(span / HOUR);
	const draw = () => {
		const axis = timeAxis(now() - span, now(), 0, page.width, page.narrow ? 40 : 100, page.narrow);
		const picture = drawing();
		const top = Math.max(1, ...points.map(point => point.slots));
		const y = slots => BASE - Math.round((72 * slots) / top);
		let right = -Infinity;
		for (const { start, slots, slots_used } of points) {
			const left = Math.min(axis.x(ms(start)), page.width - 3);
			const adjoins = left - right < 1;
			right = axis.x(ms(start) + history.step_seconds * SECOND);
			picture.add('area', box(left, BASE, right - left, y(slots_used) - BASE));
			picture.add('capacity', `${adjoins ? 'L' : 'M'}${left} ${y(slots) - 0.5}H${right}`);
		}
		if (!steps.length) picture.label(T.noActivity, page.width / 2, BASE - 12, null, 'middle');
		picture.add('edge', horizontal(0, page.width, BASE + 0.5));
		picture.label(T.task.slots(top), 0, 25);
		axis.drawLabels(picture, BASE + 17);
		return picture.svg(page.width, BASE + 20, S.slotsUsed + title);
	};
	return chart(
		'slots',
		[h('b', S.slotsUsed), title, waitingForSlots && S.shortage(waitingForSlots.count)],
		draw,
		() =>
			table(
				'slots',
				[
					[C.time, 0, '', step => when(step.start)],
					[C.slots, 0, 'right', step => number(step.slots_used) + T.of(step.slots)],
					[C.waiting, 0, 'right', step => number(step.waiting)],
				],
				steps,
				step => step.start,
			),
	);
}

export function render(data) {
	const { workers: reply, history, overview } = data;
	if (!reply) return null;
	if (!reply.groups.length)
		return notice(S.none, [T.state.startWorker, ['sudo', 'systemctl', 'start', 'zkq-worker']]);
	const many = reply.groups.flatMap(group => group.workers).length > MAX_NAMED;
	const otherLabels = reply.labels.filter(label => label !== reply.by).slice(0, 3);
	return [
		h(
			'div.spread',
			headline(S.title(reply), S.summary(reply, many)),
			legend(
				many ? S.squareLegend : S.legend,
				!many && h('span.wide', S.percent),
				otherLabels.map(by => h('a.switch', { href: amend({ by }) }, S.groupBy(by))),
				tableSwitch('workers'),
			),
		),
		showsTable('workers')
			? workerTable(reply.groups)
			: reply.groups.map(({ value, workers }) =>
					h(
						'section.group',
						h(
							'h2',
							h(
								'div.cut',
								{ title: value },
								h(
									'b',
									value ||
										(reply.by
											? S.unlabeled(reply.by)
											: S.all),
								),
							),
							h('div', S.count(workers.length)),
						),
						many ? squares(workers) : h('div.workers', workers.map(tile)),
					),
				),
		reply.unavailable.length > 0 &&
			unavailableTable(
				many ? mergeRows(reply.unavailable) : reply.unavailable,
				reply.unavailable_more,
			),
		rollingRuns(overview).map(row => {
			const job = data['job ' + row.id];
			return (
				job?.stages[0].workers &&
				h(
					'section',
					h('h2', nameLink(jobAddress(row.id), row.name), S.rolling(row)),
					machines(job, job.stages[0]),
				)
			);
		}),
		history &&
			slotChart(
				history,
				reply,
				overview?.waiting.find(row => row.reason === 'NoSlot'),
			),
	];
}
