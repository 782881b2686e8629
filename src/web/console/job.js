// SPDX-License-Identifier: Apache-2.0
// One job: its stages as a graph of squares, how many tasks ran over time, and the tasks that stand out.

import { controls, taskSteps } from './actions.js';
import { box, drawing, fit, horizontal, pointable, textWidth, timeAxis, vertical } from './charts.js';
import { alerts, filesLink, inputRows, resultRows } from './definition.js';
import { h } from './dom.js';
import { SECOND, date, duration, ms, now, number, stopwatch, sum, when } from './format.js';
import { address, amend, page, param, pathId, queueAddress } from './page.js';
import { machines, memberAddress, memberAt, memberName, predecessors, scheduleWatch, squareMark } from './stages.js';
import { T } from './strings.js';
import { workerRefusals } from './tasks.js';
import {
	PAGE_SIZE,
	chart,
	factSection,
	facts,
	headline,
	isLive,
	joined,
	legend,
	link,
	markOf,
	nameLink,
	runTime,
	scheduleAddress,
	showsTable,
	table,
	tableSwitch,
	taskName,
} from './widgets.js';

const MAX_STAGES = 12; // a larger graph becomes an indented list
const ZOOM = 100; // a click on a square of several tasks opens this many squares
const COLUMN = 106;
const GAP = 44;
const LABEL = 42;
const FACTS = 318; // pixels
const S = T.job;
const C = T.column;

export const watches = ({ job }) => ({
	explanation: ['task.explain', { ids: [pathId()], compact: true }],
	member: job?.stages.length > 0 &&
		job.kind !== 'task' && [
			'task.get',
			{ ids: [`${job.id}_${job.notable?.[0]?.member ?? job.stages[0].first}`] },
		],
	returned: job &&
		job.kind !== 'task' &&
		!isLive(job.task) && [
			'task.list',
			{
				ids: [job.id + '[*]'],
				fields: ['id', 'name', 'member', 'files_bytes', 'files_incomplete', 'return_spec'],
				count: PAGE_SIZE,
			},
		],
	job: [
		'job.get',
		{
			id: pathId(),
			first: Number(param('first') ?? NaN) || undefined,
			last: Number(param('last')) || undefined,
		},
	],
	schedule: scheduleWatch(job?.task),
});

/** Places each stage in the column after those that it waits for. Large stages share the spare width. */
function layOut(stages, pitch) {
	const nodes = stages.map(stage => ({ stage, count: stage.states.length }));
	const levelOf = (node, depth = 0) =>
		(node.level ??=
			depth > nodes.length
				? 0
				: Math.max(0, ...predecessors(node.stage).map(i => levelOf(nodes[i], depth + 1) + 1)));
	nodes.forEach(node => node.stage.final || levelOf(node));
	const lastLevel = Math.max(-1, ...nodes.map(node => node.level ?? -1));
	const leaves = nodes.filter(node => node.level === lastLevel);
	for (const node of nodes) {
		node.before = node.level == null ? leaves : predecessors(node.stage).map(i => nodes[i]);
		node.level ??= lastLevel + 1;
	}
	// A line that skips columns starts below the others, so that it does not appear to end at their stages.
	const nextLevel = node =>
		Math.min(nodes.length, ...nodes.filter(other => other.before.includes(node)).map(other => other.level));
	const columns = [];
	for (const node of [...nodes].sort((a, b) => nextLevel(a) - nextLevel(b) || b.count - a.count))
		(columns[node.level] ??= []).push(node);

	const place = (node, x, y, width) => {
		Object.assign(node, { x, y, width, perRow: Math.max(1, Math.floor(width / pitch)) });
		return y + LABEL + Math.ceil(node.count / node.perRow) * pitch + 8;
	};
	// The facts go below the small stages at the end of the graph, or beside the graph.
	const small = columns.length - 1 - columns.findLastIndex(column => column.length > 1 || column[0].count > 3);
	const spare = page.width + GAP - columns.length * COLUMN - Math.max(0, FACTS - small * COLUMN);
	if (page.narrow || stages.length > MAX_STAGES || spare < 0) {
		const width = page.narrow ? page.width : page.width - FACTS;
		const indent = node => Math.min(16 * node.level, width / 4);
		return {
			nodes,
			isList: true,
			height: nodes.reduce((y, node) => place(node, indent(node), y, width - indent(node)), 0),
		};
	}
	const wishes = columns.map(column =>
		Math.max(
			0,
			...column.map(
				({ count, stage }) => Math.max(count * pitch, textWidth(stage.name)) + GAP - COLUMN,
			),
		),
	);
	const share = Math.min(1, spare / (sum(wishes) || 1));
	let x = 0;
	let height = 0;
	columns.forEach((column, i) => {
		const width = COLUMN + Math.floor(share * wishes[i]);
		height = Math.max(
			height,
			column.reduce((y, node) => place(node, x, y, width - (wishes[i] ? GAP : 14)), 0),
		);
		x += width;
	});
	return { nodes, height, small: small > 0 && x > page.width - FACTS };
}

function graph(job, details) {
	const { stages, per_square } = job;
	const pitch = sum(stages.map(stage => stage.states.length)) <= 600 ? 16 : page.narrow ? 8 : 10;
	const { nodes, height, isList, small } = layOut(stages, pitch);
	const picture = drawing('edge', 'waiting', 'done');
	for (const { stage, before, x, y, width, perRow } of nodes) {
		for (const from of isList ? [] : before)
			picture.add('edge', `M${from.x + 8} ${from.y + 9.5}H${x - 20.5}V${y + 9.5}H${x - 7}`);
		picture.label(fit(stage.name, width), x, y + 14, 'label stage');
		picture.label(
			fit(
				S.stage(
					stage,
					before.map(node => node.stage.name),
					isList ? 'list' : width < 160 && 'short',
				),
				1.2 * width + 20,
			),
			x,
			y + 31,
		);
		[...stage.states].forEach((state, i) => {
			const at = [
				x + (i % perRow) * pitch,
				y + LABEL + Math.floor(i / perRow) * pitch,
				Math.floor(0.82 * pitch),
			];
			picture.shape(squareMark(state), ...at);
			if ('RW'.includes(state)) picture.shape('retried', ...at);
		});
	}
	const find = (x, y) => {
		for (const { stage, perRow, count, ...node } of nodes) {
			const column = Math.floor((x - node.x) / pitch);
			const i = Math.floor((y - node.y - LABEL) / pitch) * perRow + column;
			if (column < 0 || column >= perRow || i < 0 || i >= count) continue;
			const member = square => memberAt(stage.numbers, square * per_square);
			const title = `${memberName(stage, member(i))}: ${S.legend[squareMark(stage.states[i])]}`;
			const part = { first: member(i - (i % ZOOM)), last: member(i - (i % ZOOM) + ZOOM) };
			return { title, href: per_square > 1 ? amend(part) : memberAddress(job, member(i)) };
		}
	};
	return h(
		'div.graph',
		{ class: !page.narrow && (small ? 'beside low' : 'beside') },
		pointable(picture.svg(page.width, height, T.doneOf(job.done, job.size)), find),
		details,
	);
}

const stageLabel = ({ name, description }) =>
	description ? [name, ' ', h('span.second', description)] : name;

const stageTable = job =>
	table(
		'stages',
		[
			[C.stage, 0, '', stageLabel],
			[
				C.after,
				0,
				'second wide',
				stage =>
					predecessors(stage)
						.map(i => job.stages[i].name)
						.join(', '),
			],
			...['size', 'done', 'failed'].map(name => [
				C[name],
				'14%',
				'right',
				stage => number(stage[name]),
			]),
			[C.runningCount, '14%', 'right blue', stage => number(stage.running)],
		],
		job.stages,
		stage => stage.first,
	);

/** The durations of the last runs of the job's schedule. The dotted line is their median. */
function lastRuns({ runs, usual_seconds: usual, name, queue }) {
	const shown = runs.slice(-14);
	const picture = drawing();
	const length = ([due, start, end]) => (start == null ? 0 : (end ?? now() / SECOND - due) - start);
	const scale = 38 / Math.max(1, usual ?? 0, ...shown.map(length));
	shown.forEach((run, i) => {
		const kind = run[3] === 'missed' ? 'missed' : markOf(run[3]);
		const x = 24 * i;
		const due = run[0] * SECOND;
		if (kind === 'done' || kind === 'running')
			picture.add(kind, box(x, 40, 17, -Math.max(2, scale * length(run))));
		else picture.shape(kind, x + 3, 27, 11);
		if ((shown.length - i) % 3 === 1)
			picture.label(when(due).length > 5 ? date(due, 1) : when(due), x + 8, 53, null, 'middle');
	});
	if (usual) {
		picture.add('capacity dotted', horizontal(0, 24 * shown.length - 6, 40 - scale * usual));
		picture.label(duration(usual * SECOND), 24 * shown.length, 44 - scale * usual);
	}
	return h('a.wide', { href: scheduleAddress(name, queue) }, picture.svg(24 * shown.length + 54, 54, S.lastRuns));
}

function concurrency(job, stages) {
	const ROW = 32;
	const left = page.narrow ? 70 : 120;
	const right = page.width - (page.narrow ? 0 : 120);
	const live = isLive(job.task);
	const start = ms(job.timeline_start);
	const step = job.timeline_step_seconds * SECOND;
	const height = ROW * stages.length + 10;
	const end = Math.max(start + SECOND, live ? now() : ms(job.task.ended), ms(job.expected_end ?? 0));
	const axis = timeAxis(start, end + (end - start) / 20, left, right, 70);
	const picture = drawing('grid');
	axis.ticks.forEach(tick => picture.add('grid', vertical(tick.x, 0, height)));
	axis.drawLabels(picture, height + 14);
	stages.forEach((stage, row) => {
		const base = ROW * (row + 1) - 4.5;
		const from = ms(stage.started);
		const to = stage.ended ? ms(stage.ended) : now();
		const clip = time => Math.min(Math.max(time, from), to);
		const x = time => axis.x(clip(time));
		// A value is the mean over a whole step, of which the stage may have used only a part.
		const used = i => (clip(start + (i + 1) * step) - clip(start + i * step)) / step;
		const values = (stage.at_once ?? []).map((value, i) => (used(i) ? value / used(i) : 0));
		const scale = 21 / Math.max(1, stage.running, ...values);
		picture.add('grid', horizontal(left, right, base));
		picture.label(fit(stage.name, left - 10), 0, base - 3, 'label');
		if (stage.started) {
			const top = values
				.map((value, i) => `V${base - Math.max(1, scale * value)}H${x(start + (i + 1) * step)}`)
				.join('');
			picture.add(
				stage.ended ? 'ended' : 'active',
				`M${x(from)} ${base}${top}V${base - scale * stage.running}H${x(to) + 1}V${base}z`,
			);
			if (!page.narrow) picture.label(duration(to - from), page.width, base - 3, null, 'end');
		}
		if (stage.expected_end && !stage.ended) {
			const next = axis.x(Math.max(now(), ms(stage.expected_start ?? 0)));
			picture.add(
				'waiting',
				box(
					next,
					base,
					Math.max(1, axis.x(ms(stage.expected_end)) - next),
					-(scale * stage.running || 12),
				),
			);
		}
	});
	if (live) picture.add('now', vertical(axis.x(now()), 0, height));
	return picture.svg(page.width, height + 16, S.concurrency);
}

const concurrencyTable = job =>
	table(
		'concurrency',
		[
			[C.stage, 0, '', stage => stage.name],
			[C.started, 0, 'right', stage => when(stage.started)],
			[C.ends, 0, 'right', stage => when(stage.ended ?? stage.expected_end)],
			[C.peak, 0, 'right', stage => number(Math.max(stage.running, ...(stage.at_once ?? [])))],
		],
		job.stages,
		stage => stage.first,
	);

const notableTable = job =>
	table(
		'notable stack',
		[
			[
				C.notable,
				'19%',
				'',
				task =>
					nameLink(
						memberAddress(job, task.member),
						memberName(job.stages[task.stage], task.member),
					),
			],
			[C.state, 110, '', task => task.state],
			[C.worker, '11%', 'second', task => task.worker],
			[C.attempt, 80, 'second wide', task => task.attempt],
			[C.time, 90, 'right', task => stopwatch(runTime(task))],
			[
				null,
				0,
				'second below',
				task => S.why(task, runTime(task), job.stages[task.stage].median_seconds * SECOND),
			],
		],
		job.notable,
		task => task.member,
	);

/** What users have done to the job, the definition of one member, and the files of the first members. */
function panels(job, task, member, returned = []) {
	const withFiles = returned.filter(item => item.files_bytes > 0);
	const files = withFiles.map(item => [taskName(item), filesLink(item)]);
	// The members of the first page say nothing about later ones.
	const hasArchive =
		job.task.state === 'done' &&
		withFiles.some(item => job.size > PAGE_SIZE || job.retry_of || !item.return_spec?.intermediate);
	const rows = task ? [...resultRows(task, job.retry_of), [T.definition.alerts, alerts(task.task)]] : [];
	const sections = [
		[S.job, [[T.definition.returned, hasArchive && filesLink(job, S.archive)], ...rows]],
		[
			member && taskName(member),
			[
				[T.task.command, member?.command && h('code', member.command)],
				...inputRows(member?.task, member?.queue),
			],
		],
		[S.returned(job.size > PAGE_SIZE && PAGE_SIZE), files],
	];
	return h(
		'div.panels',
		sections.map(([title, rows]) => rows.some(([, value]) => value) && factSection(title, rows)),
	);
}

export function render({ job, schedule: reply, explanation, member, returned }) {
	if (!job) return null;
	const { task, stages } = job;
	const schedule = reply?.items[0];
	const explained = explanation?.items[0];
	const { max_running, max_fails } = task.job ?? {};
	const has = pattern => stages.some(stage => pattern.test(stage.states));
	const details = facts([
		[
			S.from,
			task.schedule
				? [
						T.schedule,
						' ',
						link(scheduleAddress(task.schedule, task.queue), task.schedule),
						task.scheduled_time && [', ', when(task.scheduled_time)],
					]
				: task.submitter,
		],
		[C.queue, link(queueAddress(task.queue), T.queue(task.queue, task.priority ?? stages[0]?.priority))],
		[S.atOnce, S.limit(max_running)],
		[
			S.onFailure,
			S.failurePolicy(Math.max(0, ...stages.map(stage => stage.retries ?? 0)), max_fails, job.kind),
		],
		[S.nextRun, schedule?.next && when(schedule.next)],
	]);
	return [
		h(
			'div.spread',
			h(
				'div',
				h(
					'p.crumbs.second',
					joined(
						[
							h('a', { href: address('/jobs') }, T.header.jobs),
							h(
								'a',
								{ href: address('/jobs', { queue: task.queue }) },
								task.queue,
							),
							h('code', job.id),
						],
						' / ',
					),
				),
				headline(
					task.name ?? job.id,
					S.summary(
						job,
						isLive(task),
						ms(job.expected_end) -
							ms(task.started) -
							schedule?.usual_seconds * SECOND,
					),
				),
			),
			schedule?.runs.length > 1 && lastRuns(schedule),
		),
		showsTable('graph')
			? [stageTable(job), details]
			: stages[0]?.workers
				? [machines(job, stages[0]), details]
				: graph(job, details),
		h(
			'div.spread',
			legend(
				{
					...S.legend,
					retried: has(/[RW]/) && S.legend.retried,
					failed: has(/f/) && S.legend.failed,
					cancelled: has(/c/) && S.legend.cancelled,
				},
				job.per_square > 1 && S.perSquare(job.per_square),
				param('last') && link(amend({ first: null, last: null }), S.showAll),
				job.kind !== 'task' &&
					h('a.switch', { href: address('/jobs', { job: job.id }) }, S.listTasks),
				tableSwitch('graph'),
			),
			controls(taskSteps([task]), task.name),
		),
		job.timeline_start &&
			chart(
				'concurrency',
				h('b', S.concurrency),
				() =>
					concurrency(
						job,
						stages
							.filter(stage => stage.started || stage.expected_end)
							.slice(0, MAX_STAGES),
					),
				() => concurrencyTable(job),
			),
		job.notable?.length > 0 && notableTable(job),
		explained?.next_member?.workers && workerRefusals(explained.next_member),
		panels(job, explained, member?.items[0], returned?.items),
	];
}
