// SPDX-License-Identifier: Apache-2.0
// One job with all of its tries: the graph and the table of its stages. With ?exact=1, it is shown as of one try.

import { controls, taskSteps } from './actions.js';
import { box, drawing, horizontal } from './charts.js';
import { alerts, commandRow, inputRows, resultRows } from './definition.js';
import { h } from './dom.js';
import { jobFiles } from './files.js';
import { SECOND, date, duration, ms, now, when } from './format.js';
import { graph } from './graph.js';
import { address, amend, jobAddress, page, param, pathId, queueAddress } from './page.js';
import { hasEdge, scheduleWatch } from './stages.js';
import { errorLine, stageTable } from './stagetable.js';
import { T } from './strings.js';
import { nextMember } from './tasks.js';
import {
	factSection,
	isLive,
	joined,
	legend,
	link,
	mark,
	markOf,
	objectHeading,
	runTime,
	scheduleAddress,
	shownState,
	table,
	taskMark,
	taskName,
} from './widgets.js';

const MAX_AT_A_GLANCE = 5; // with more stages, the first error is repeated at the top
const MAX_RUNS = 10; // their bars fit the narrowest panel
const MIN_TABLE_WIDTH = 800; // pixels
const GAP = 44;
const S = T.job;
const C = T.column;

export const watches = ({ job }) => ({
	explanation: job && ['task.explain', { ids: [job.id], compact: true }],
	member: job?.stages.length === 1 &&
		job.kind !== 'task' && [
			'task.list',
			{ ids: [job.stages[0].errors[0]?.id ?? job.id + '[*]'], count: 1 },
		],
	job: [
		'job.get',
		{
			id: pathId(),
			exact: Boolean(param('exact')),
			first: Number(param('first') ?? NaN) || undefined,
			last: Number(param('last')) || undefined,
		},
	],
	schedule: scheduleWatch(job?.task),
});

/** The durations of the last runs of the job's schedule. The dotted line is their median. */
function lastRuns({ runs, usual_seconds: usual, name, queue }) {
	const shown = runs.slice(-MAX_RUNS);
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

const tryNumber = task => task.job.try ?? 1;

const tryTable = job =>
	table(
		'tries stack',
		[
			[
				S.tries,
				110,
				'',
				task => [
					mark(taskMark(task)),
					task.id === job.id
						? h('b', S.try(tryNumber(task)))
						: link(
								address('/job/' + task.id, {
									exact: task.retried_as && 1,
								}),
								S.try(tryNumber(task)),
							),
				],
			],
			[C.state, 90, '', shownState],
			[
				null,
				0,
				'second below',
				task => joined([task.job.failed_stage, task.error_line ?? T.givenUp(task)], ': '),
			],
			[C.by, '16%', 'second wide', task => task.submitter],
			[C.started, 120, 'right second', task => when(task.started)],
			[C.time, 90, 'right second wide', task => duration(runTime(task))],
		],
		[...job.tries].reverse(),
		task => task.id,
	);

/** explained is the complete task object of the job, once it has arrived. */
function jobFacts({ task, stages, kind }, schedule, explained = {}) {
	const { max_running, max_fails, time_limit_seconds, deadline } = task.job ?? {};
	const retries = Math.max(0, ...stages.map(stage => stage.retries ?? 0));
	const origin = task.schedule && [
		T.schedule,
		' ',
		link(scheduleAddress(task.schedule, task.queue), task.schedule),
		T.startedBy(task.submitter),
	];
	return factSection(S.job, [
		[S.from, origin ?? task.submitter],
		[C.queue, link(queueAddress(task.queue), T.queue(task.queue, task.priority ?? stages[0]?.priority))],
		[S.atOnce, S.limit(max_running)],
		[S.onFailure, S.failurePolicy(retries, max_fails, kind)],
		[S.timeLimit, time_limit_seconds && S.deadline(duration(time_limit_seconds * SECOND), deadline && when(deadline))],
		[S.nextRun, schedule?.next && when(schedule.next)],
		[S.lastRuns, !page.narrow && schedule?.runs.length > 1 && lastRuns(schedule)],
		...resultRows(explained),
		[T.definition.alerts, alerts(explained.task)],
	]);
}

/** In a job with one stage, one member stands for all. That of an error still has its whole definition. */
const memberFacts = (member, job) =>
	member?.command &&
	factSection(taskName(member), [
		commandRow(member, job.shell),
		...inputRows(member.task, member.queue, member.inherited_variables),
	]);

/** The result of a successful job has no definition, so only the run of a schedule can be repeated from a stage. */
function repeatStep({ id, task, kind, stages }, schedule) {
	if (task.state !== 'done' || task.retried_as || kind !== 'graph' || !schedule) return null;
	return {
		command: ['zkq', 'retry', '--from=' + stages[0].name, id],
		action: { method: 'task.retry', request: { ids: [id], from: [stages[0].name] } },
		canDismiss: false,
	};
}

function heading(job, schedule) {
	const { task } = job;
	const crumbs = [
		h('a', { href: address('/jobs') }, T.header.jobs),
		h('a', { href: address('/jobs', { queue: task.queue }) }, task.queue),
		h('code', job.id),
	];
	const delay = ms(job.expected_end) - ms(task.started) - schedule?.usual_seconds * SECOND;
	const latest = job.tries?.at(-1) ?? task;
	return objectHeading(
		joined(crumbs, ' / '),
		task.name ?? job.id,
		[
			S.summary(job, isLive(task), delay),
			job.dismissed && [' ', T.dismissed],
			latest.id !== job.id && [' ', link(jobAddress(latest.id), S.latest(latest.state))],
		],
		controls(
			[...taskSteps([{ ...task, isDismissed: job.dismissed }]), repeatStep(job, schedule)],
			task.name,
		),
	);
}

function stageSection(job) {
	const has = pattern => job.stages.some(stage => pattern.test(stage.states));
	const { picture, width, isTall } = graph(job);
	const isBeside = isTall && page.width - width - GAP >= MIN_TABLE_WIDTH;
	return [
		h(
			'div.pipeline',
			{ class: isBeside && 'beside' },
			picture,
			stageTable(job, page.width - (isBeside ? width + GAP : 0)),
		),
		legend(
			{
				...S.legend,
				retried: has(/[RW]/) && S.legend.retried,
				abandoned: has(/g/) && S.legend.abandoned,
				failed: has(/f/) && S.legend.failed,
				cancelled: has(/c/) && S.legend.cancelled,
			},
			job.stages.some(stage => stage.final || hasEdge(stage, 'dotted')) && h('span', S.dotted),
			job.stages.some(stage => hasEdge(stage, 'dashed')) && h('span', S.dashed),
			job.per_square > 1 && h('span', S.perSquare(job.per_square)),
			param('last') && link(amend({ first: null, last: null }), S.showAll),
			job.kind !== 'task' && h('a.switch', { href: address('/jobs', { job: job.id }) }, S.listTasks),
		),
	];
}

export function render({ job, schedule: reply, explanation, member }) {
	if (!job) return null;
	const schedule = reply?.items[0];
	const explained = explanation?.items[0];
	const failed = job.stages.length > MAX_AT_A_GLANCE && job.stages.find(stage => stage.errors.length);
	return [
		heading(job, schedule),
		failed && errorLine(failed, failed.errors[0]),
		job.task?.left_files?.message.map(line => h('p.amber', line)),
		stageSection(job),
		job.tries && tryTable(job),
		explained?.next_member?.workers && nextMember(explained.next_member),
		h(
			'div.panels',
			jobFacts(job, schedule, explained),
			memberFacts(member?.items[0], job),
			job.kind !== 'task' && jobFiles(job),
		),
	];
}
