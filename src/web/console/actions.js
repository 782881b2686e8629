// SPDX-License-Identifier: Apache-2.0
// The buttons that change the cluster. A step is { command, action: { method, request } }, as the API proposes it.

import { call } from './api.js';
import { beginAction } from './confirm.js';
import { h } from './dom.js';
import { Blank, MINUTE, shellLine } from './format.js';
import { amend, go, page, param } from './page.js';
import { queueOf } from './preview.js';
import { T } from './strings.js';
import { command, isLive, isStoredJob, markOf } from './widgets.js';

const S = T.actions;
const SCHEDULE_REMEMBERED = MINUTE;
const TEAM_METHODS = /^(task\.|schedule\.|queue\.(pause|resume))/;
const REPEATS_PAGE = /^zkq (show|logs|explain|(cron|queue|worker) show) /;

/** The names of the queues to which the actions of this user are limited, or nothing if they are not limited. */
export function actionQueues() {
	const { action_queues, queue } = page.status;
	return action_queues ?? (queue && [queue]);
}

/** The key of a team acts only on its own queue, and cannot change the settings of that. A user may have several. */
export function mayCall(method, queue) {
	const own = actionQueues();
	return page.status.allow_actions && (!own || (TEAM_METHODS.test(method) && own.includes(queue ?? own[0])));
}

function isAllowed({ method, request }) {
	const queues = request.ids?.map(queueOf) ?? [request.queue];
	return queues.every(queue => mayCall(method, queue));
}

function verbOf({ method, request }) {
	if (request.skip) return S.giveUp;
	return request.scheduled_time ? S.runTime : S.verbs[method];
}

/** A double click counts as one. line is the equivalent command. */
const verbButton = (action, subject, line, label = verbOf(action)) =>
	h(
		'button.verb',
		{
			title: line,
			'data-command': line,
			onclick: event => event.detail < 2 && beginAction(action, subject),
		},
		label,
	);

/** The button of a step. A user who may not act gets only the command, unless that would be refused. */
export function control({ command: argv, action, canDismiss = true, evicted, id, isRefused }, subject) {
	if (!argv || (!action && REPEATS_PAGE.test(argv.join(' ')))) return null;
	if (!action || !isAllowed(action)) return !isRefused && command({ command: argv });
	return h(
		'span.command',
		{ key: action.method },
		verbButton(action, subject, shellLine(argv)),
		action.method === 'task.retry' &&
			canDismiss &&
			verbButton({ ...action, method: 'task.dismiss' }, subject),
		evicted &&
			action.method !== 'task.dismiss' &&
			verbButton({ method: 'task.dismiss', request: { ids: [id] } }, subject),
	);
}

const RUN_ICON = 'M1 0l7 4l-7 4z';

/** The small button that runs a scheduled time, or false for a user who may not do so. */
export const iconControl = ({ action }) =>
	isAllowed(action) &&
	h(
		'button.verb.wide',
		{ title: S.runFor(action.request), onclick: event => event.detail < 2 && beginAction(action) },
		h('svg', { width: 8, height: 8, 'aria-hidden': true }, h('path', { d: RUN_ICON })),
	);

/** buttons follow those of the steps. */
export const controls = (steps, subject, ...buttons) =>
	h(
		'div.inline.commands',
		steps.filter(Boolean).map(step => control(step, subject)),
		buttons,
	);

/** The button that opens submit.js, for a user who may submit to the queue, or without a queue to any. */
export const submitButton = queue =>
	mayCall('task.submit', queue) &&
	h('button.verb', { onclick: () => param('submit') || go(amend({ submit: 1 })) }, T.submit.title);

/** The button that asks for another priority, if the task has not started and the user may change it. */
export function priorityButton(task, subject) {
	const action = { method: 'task.update', request: { ids: [task.id] }, values: { priority: task.priority } };
	return (
		markOf(task.state) === 'waiting' &&
		task.priority != null &&
		isAllowed(action) &&
		verbButton(action, subject)
	);
}

export const queueStep = (verb, queue) => ({
	command: ['zkq', 'queue', verb, queue],
	action: { method: 'queue.' + verb, request: { queue } },
});

export const scheduleStep = (verb, { name, queue }) => ({
	command: ['zkq', 'cron', verb, '-Q', queue, name],
	action: { method: 'schedule.' + verb, request: { name, queue } },
});

/** The step that runs a schedule now. Its command has blanks for what the dialog would ask for. */
export function runNowStep(schedule) {
	const step = scheduleStep('run', schedule);
	for (const { name } of schedule.parameters?.filter(each => each.default == null) ?? [])
		step.command.push('-e', new Blank(name + '=', name));
	if (schedule.all_workers) step.command.push(new Blank('--on=', 'WORKERS'));
	return { ...step, isRefused: schedule.paused && isStoredJob(schedule) };
}

/** Returns the button that cancels the runs of a backfill that have not started, if there are any. */
export function backfillControl({ name, queue, backfill }) {
	const action = { method: 'task.cancel', request: { queue }, backfillOf: name };
	const argv = ['zkq', 'cron', 'cancel', '-Q', queue, name];
	if (!backfill) return false;
	if (!isAllowed(action)) return command({ command: argv });
	return verbButton(action, name, shellLine(argv), S.cancelBackfill);
}

export const workerStep = (verb, workers) => ({
	command: ['zkq', 'worker', verb, ...workers],
	action: { method: 'worker.' + verb, request: { workers } },
});

const TASK_VERBS = {
	retry: task => (markOf(task.state) === 'failed' || task.state === 'cancelled') && !task.retried_as,
	release: task => task.state === 'held',
	hold: task => task.state !== 'held' && (task.job ? isLive(task) : markOf(task.state) === 'waiting'),
	cancel: isLive,
};

const storedJobs = new Map(); // by QUEUE/SCHEDULE: { isStored, time }

/** Whether a task belongs to a stored job. That is assumed until its schedule has been read. */
function mayBeOfStoredJob({ queue, schedule: name }) {
	if (!name) return false;
	const key = `${queue}/${name}`;
	if (!storedJobs.has(key)) storedJobs.set(key, { isStored: true, time: 0 });
	const entry = storedJobs.get(key);
	if (Date.now() - entry.time > SCHEDULE_REMEMBERED) {
		entry.time = Date.now();
		call('schedule.list', { queue, name, history: 0 }).then(({ items, error }) => {
			if (!error || error.code === 'NotFound') entry.isStored = isStoredJob(items?.[0]);
			page.redraw();
		});
	}
	return entry.isStored;
}

const stepFor = (verb, tasks) =>
	tasks.length > 0 && {
		command: ['zkq', verb, ...tasks.map(task => task.id)],
		action: { method: 'task.' + verb, request: { ids: tasks.map(task => task.id) } },
		canDismiss: tasks.some(task => markOf(task.state) === 'failed' && !task.isDismissed),
	};

/**
 * The steps for some tasks or jobs. Each covers those whose state allows it. A run of a stored job is retried only by
 * itself, because someone may have redone its work in another way.
 */
export const taskSteps = tasks =>
	Object.entries(TASK_VERBS).flatMap(([verb, applies]) => {
		const covered = tasks.filter(task => !task.from_history && applies(task));
		if (verb !== 'retry' || covered.length < 2 || !covered.some(mayBeOfStoredJob))
			return stepFor(verb, covered);
		const retry = stepFor(
			verb,
			covered.filter(task => !mayBeOfStoredJob(task)),
		);
		const failed = covered.filter(task => markOf(task.state) === 'failed');
		return [retry && { ...retry, canDismiss: false }, stepFor('dismiss', failed)];
	});

/**
 * The step that gives up the unsuccessful members with a name, such as "load" or "[17]". It is offered only in the
 * latest try of a job that has ended, and only to a user who may act. job is the task object of the job, or absent.
 */
export function giveUpStep(job, name) {
	if (!job?.job || !name || !TASK_VERBS.retry(job)) return false;
	const action = { method: 'task.retry', request: { ids: [job.id], skip: [name] } };
	return isAllowed(action) && { command: ['zkq', 'retry', '--skip=' + name, job.id], action, canDismiss: false };
}

let selected = { address: null, keys: new Set() };

/**
 * Lets the user select among rows, until the address changes. Returns checkbox(row), and the bar that offers
 * stepsOf(selected rows). Both are empty for a user who may not call the method.
 */
export function selection(method, rows, keyOf, stepsOf) {
	const address = amend({ q: null });
	if (selected.address !== address) selected = { address, keys: new Set() };
	const { keys } = selected;
	const selectable = rows.filter(row => mayCall(method, row.queue));
	const chosen = selectable.filter(row => keys.has(keyOf(row)));
	const box = (label, covered) =>
		h('input', {
			type: 'checkbox',
			'aria-label': label,
			checked: covered.every(row => keys.has(keyOf(row))),
			onchange({ target }) {
				covered.map(keyOf).forEach(key => (target.checked ? keys.add(key) : keys.delete(key)));
				page.redraw();
			},
		});
	return {
		checkbox: row => selectable.includes(row) && box(S.select(keyOf(row)), [row]),
		bar:
			selectable.length > 0 &&
			h(
				'div.inline.selection',
				h('label.second', box(null, selectable), S.selected(chosen.length)),
				chosen.length > 0 && controls(stepsOf(chosen)),
			),
	};
}
