// SPDX-License-Identifier: Apache-2.0
// One task: its state and the reason for it, its attempts and its definition, beside its output.

import { controls, giveUpStep, priorityButton, taskSteps } from './actions.js';
import { call } from './api.js';
import { box, drawing, vertical } from './charts.js';
import { alerts, commandRow, inputRows, resultRows } from './definition.js';
import { h } from './dom.js';
import { SECOND, UNKNOWN, bytes, duration, ms, stopwatch, when } from './format.js';
import { outputPane, outputWatch } from './output.js';
import { address, amend, go, jobAddress, page, param, pathId, queueAddress, routeOf, taskAddress } from './page.js';
import { predecessors, scheduleWatch, stageAddress } from './stages.js';
import { T } from './strings.js';
import { workerRefusals } from './tasks.js';
import {
	facts,
	isLive,
	joined,
	link,
	mark,
	markOf,
	notice,
	runTime,
	scheduleAddress,
	second,
	shownState,
	taskName,
	workerLink,
} from './widgets.js';

export { afterUpdate } from './output.js';

const MAX_ATTEMPTS = 20; // a service may have been restarted many times
const MEASURE_PAUSE = 3 * SECOND; // between the reply of a worker and the next request
const S = T.task;

/** The attempts that have started, latest first. The task object itself describes the current or final one. */
function attemptsOf(task) {
	const earlier = (task.attempts ?? []).filter(({ attempt }) => attempt !== task.attempt || !task.worker);
	return [...earlier, ...(task.worker && task.attempt ? [task] : [])].reverse().slice(0, MAX_ATTEMPTS);
}

const shownAttempt = task => Number(param('attempt')) || attemptsOf(task)[0]?.attempt;

/** Whether the latest try of its job, as job.get describes it, still has the failure of a member. */
const isLeftOut = (task, latest) => latest?.failed_member === task.id && !latest.task.retried_as;

export function watches({ explanation }) {
	const task = explanation?.items[0];
	return {
		explanation: ['task.explain', { ids: [pathId() + (param('member') ?? '')], compact: true }],
		job: task?.member != null && ['job.get', { id: task.id, exact: true }],
		latest: task?.member != null &&
			markOf(task.state) === 'failed' && [
				'job.get',
				{ id: task.id, first: task.member, last: task.member },
			],
		own: task?.ended &&
			task.member == null &&
			markOf(task.state) === 'failed' && ['job.get', { id: task.id, exact: true }],
		schedule: scheduleWatch(task),
		output: task && !task.job && outputWatch(task.id, shownAttempt(task)),
	};
}

/** The phrases that explain the state of a task, without repeating it. */
function reasonsOf(task) {
	if (task.reason === 'Delayed' && task.delayed_until)
		return [S.delayed(when(task.delayed_until, 8), task.attempts?.length)];
	if (task.reason === 'Held') return [task.remedy];
	if (task.reason in T.reasons) return [T.reasons[task.reason], task.remedy];
	return [
		markOf(task.state) === 'failed' && T.ending(task),
		task.reason,
		task.orphans_killed && task.reason_code !== 'OrphansKilled' && T.orphansKilled,
		task.message && S.message(task.message),
	];
}

function stateLine(task) {
	if (task.given_up && task.state === 'done')
		return h('p', h('b.amber', S.givenUp), ': ', second(S.givenUpBy(task.submitter)));
	const color = { running: 'blue', failed: 'red' }[markOf(task.state)];
	const why = reasonsOf(task).filter(phrase => phrase && phrase !== task.state);
	return h(
		'p',
		h('b', { class: color }, S.state(shownState(task))),
		task.worker && [S.on, workerLink(task.worker)],
		runTime(task) >= 0 && S.runTime(stopwatch(runTime(task)), isLive(task)),
		why.length > 0 ? [': ', second(why.join('; '))] : '.',
	);
}

/** The run time so far, compared with the usual time and the time limit. */
function timeBar(elapsed, usual, limit) {
	const width = page.narrow ? page.width : 372;
	const picture = drawing();
	const x = time => width * Math.min(1, time / (limit || 1.25 * Math.max(usual, elapsed)));
	picture.add('forecast', box(0, 0, width, 6));
	picture.add('running', box(0, 0, Math.max(2, x(elapsed)), 6));
	if (usual) {
		picture.add('capacity', vertical(x(usual), 0, 11));
		picture.label(S.usual(stopwatch(usual)), Math.min(x(usual), width - (limit ? 170 : 70)), 25);
	}
	if (limit) picture.label(S.limit(stopwatch(limit)), width, 25, null, 'end');
	return picture.svg(width, 28, S.timeBar(stopwatch(usual), stopwatch(limit)), 'limit');
}

const attemptRows = attempts =>
	attempts.map((attempt, i) => {
		const kind = markOf(attempt.state);
		const started = attempt.started ?? attempt.claimed;
		const pause = ms(started) - ms(attempts[i + 1]?.ended);
		return h(
			'div.attempt',
			mark(kind),
			h('span', link(amend({ attempt: attempt.attempt, from: null }), attempt.attempt)),
			h('span.cut', { title: attempt.worker }, attempt.worker && workerLink(attempt.worker)),
			second(when(started, 8)),
			h('span.right', stopwatch(runTime(attempt))),
			kind === 'failed' && h('p.red', T.failure(attempt)),
			kind === 'cancelled' && h('p.second', joined([attempt.state, attempt.reason], ': ')),
			pause >= 0 && h('p.second', S.waited(duration(pause))),
		);
	});

let measurement = {}; // { key, process, isPending, time }, for the attempt that has been shown last

/**
 * Returns the latest figures of a running task, and asks its worker for new ones when they are due. They are not in
 * ZooKeeper, so no event reports a change. The requests end with the calls of this function, as in a hidden tab.
 */
function measure({ id, worker, attempt }) {
	const key = `${id} ${attempt}`;
	if (measurement.key !== key) measurement = { key, process: {}, time: -Infinity };
	const current = measurement;
	if (!current.isPending && performance.now() - current.time >= MEASURE_PAUSE) {
		current.isPending = true;
		call('task.measure', { id, worker, attempt }).then(({ process = {} }) => {
			Object.assign(current, { process, isPending: false, time: performance.now() });
			page.redraw();
		});
	}
	return current.process;
}

function processRows(task) {
	if (markOf(task.state) !== 'running' || task.reason === 'NotStarted' || !task.worker) return [];
	const { pid, cpu_seconds, memory_bytes } = measure(task);
	return [
		[S.pid, pid ? h('code', pid) : UNKNOWN],
		[S.cpuTime, duration(cpu_seconds * SECOND)],
		[S.memory, memory_bytes == null ? UNKNOWN : bytes(memory_bytes)],
	];
}

const describeResource = ([name, amount]) => `${name}=${name === 'mem' ? bytes(amount) : amount}`;

function details(task, job, stage) {
	const { cwd, cpus = 1, mem, resources = {}, where } = task.task ?? {};
	const code = text => text && h('code', text);
	const later = job?.stages.filter(other => predecessors(other).includes(job.stages.indexOf(stage))) ?? [];
	const after = [task.after, task.after_any, task.after_fail]
		.join(' ')
		.match(/[^\s,]+/g)
		?.slice(0, MAX_ATTEMPTS);
	const schedule = task.schedule ?? job?.task.schedule;
	const submitted = task.submitted ?? job?.task.submitted;
	const scheduled = T.runDate(task.date || !job ? task : job.task);
	const submitter = schedule
		? [
				T.schedule,
				' ',
				link(scheduleAddress(schedule, task.queue), schedule),
				scheduled && [', ', scheduled],
				T.startedBy(task.submitter ?? job?.task.submitter),
			]
		: (task.submitter ?? job?.task.submitter);
	return facts([
		...resultRows(task),
		commandRow(task, job?.shell),
		...inputRows(task.task, task.queue, task.inherited_variables),
		[S.directory, code(cwd)],
		[
			S.needs,
			joined(
				[
					S.slots(cpus),
					mem && bytes(mem),
					...Object.entries(resources).map(describeResource),
					code(where),
				],
				', ',
			),
		],
		...processRows(task),
		[S.used, task.max_rss_bytes && S.usage(bytes(task.max_rss_bytes), duration(task.cpu_seconds * SECOND))],
		[T.column.queue, link(queueAddress(task.queue), T.queue(task.queue, task.priority))],
		[
			S.submitted,
			(submitted || submitter) && [submitted && when(submitted, 8), submitter && [S.by, submitter]],
		],
		[S.startsAt, task.delayed_until && when(task.delayed_until, 8)],
		[
			S.after,
			after &&
				joined(
					after.map(id => link(taskAddress(id), id)),
					', ',
				),
		],
		[S.requiredBy, later.length && link(jobAddress(job.id), later.map(other => other.name).join(', '))],
		[S.ifLost, task.if_lost && S.lost(task.if_lost, duration(task.lost_after_seconds * SECOND))],
		[T.definition.alerts, alerts(task.task)],
		[S.id, code(task.id)],
	]);
}

export function render({ explanation, job, latest, own, schedule, output, errors }) {
	const task = explanation?.items[0];
	if (!task) return null;
	if (task.error) return notice(T.state.error({ ...task.error, message: `${task.id}: ${task.error.message}` }));
	if (task.job)
		return void queueMicrotask(
			() => routeOf(location).startsWith('/task/') && go(jobAddress(task.id), true),
		);
	const stage = job?.stages.find(({ first, last }) => first <= task.member && task.member <= last);
	const usual = (stage ? stage.median_seconds : schedule?.items[0]?.usual_seconds) * SECOND;
	const limit = (task.time_limit_seconds ?? task.task?.time_limit ?? NaN) * SECOND;
	const attempts = task.given_up ? [] : attemptsOf(task);
	const isRefused = task.workers && markOf(task.state) === 'waiting';
	// An ended member can be retried only after its job has ended, and only if no later try has repeated it.
	const current = job?.task.retried_as ? isLeftOut(task, latest) && latest.task : job?.task;
	const canChange = task.member == null || isLive(task) || (current && !isLive(current));
	const isDismissed = markOf(task.state) === 'failed' && (job ?? own)?.dismissed;
	const parent = job
		? link(jobAddress(job.id), job.task.name ?? job.id)
		: link(address('/jobs', { queue: task.queue }), task.queue);
	return h(
		'div.task',
		h(
			'section',
			h(
				'p.crumbs.second',
				joined(
					[
						h('a', { href: address('/jobs') }, T.header.jobs),
						parent,
						job?.tries && T.job.try(job.task.job.try ?? 1),
						stage?.suffix &&
							stage.size > 1 &&
							link(stageAddress(job, stage), stage.name),
					],
					' / ',
				),
			),
			h('h1', taskName(task)),
			stateLine(task),
			(task.left_files ?? (markOf(task.state) === 'failed' && job?.task?.left_files))?.message?.map(
				line => h('p.amber', line),
			),
			isDismissed && h('p.second', T.dismissed),
			canChange &&
				controls(
					[
						...taskSteps([{ ...task, isDismissed }]),
						markOf(task.state) === 'failed' &&
							giveUpStep(current, task.member_name),
					],
					taskName(task),
					priorityButton(task, taskName(task)),
				),
			markOf(task.state) === 'running' &&
				(usual > 0 || limit > 0) &&
				timeBar(runTime(task), usual, limit),
			attempts.length > 0 && [h('h2', h('b', S.attempts)), attemptRows(attempts)],
		),
		(isRefused && attempts.length === 0) || task.given_up
			? h('div.explanation', isRefused ? workerRefusals(task) : h('p.second', S.noOutput))
			: outputPane(
					task,
					shownAttempt(task),
					attempts,
					output ?? (errors.output && { incomplete: errors.output }),
				),
		h(
			'section',
			h('h2', h('b', S.task)),
			details(task, job, stage),
			isRefused && attempts.length > 0 && workerRefusals(task),
		),
	);
}
