// SPDX-License-Identifier: Apache-2.0
// One queue: its usage, its limits, its settings and its tasks.

import { controls, queueStep, submitButton } from './actions.js';
import { alerts, options, pairs } from './definition.js';
import { h } from './dom.js';
import { SECOND, bytes, duration, number, when } from './format.js';
import { address, pathId } from './page.js';
import { T } from './strings.js';
import { liveTasks, liveWatch } from './tasks.js';
import { factSection, link, notice, objectHeading } from './widgets.js';

const SHOWN_SETTINGS =
	'limit max_priority waiting_max weight policy retain_age retain_count retain_bytes keep_history'.split(' ');
const PRIORITY_MAX = 9;
const NO_LIMIT = 1e12; // the default of retain_count and retain_bytes
const S = T.queuePage;

export const watches = () => ({
	queues: ['queue.list', { queue: pathId() }],
	limits: ['limit.list'],
	list: liveWatch({ queue: pathId() }),
});

function usage(queue) {
	const count = (n, state) => link(address('/jobs', { queue: queue.name, state }), number(n));
	return factSection(S.usage, [
		[T.column.running, count(queue.running - queue.unstarted, 'running')],
		[
			T.column.Waiting,
			[
				count(queue.waiting + queue.unstarted, 'waiting'),
				queue.reason && ` (${T.reasons[queue.reason] ?? queue.reason})`,
			],
		],
		[S.held, count(queue.held, 'held')],
		[S.results, count(queue.results)],
		[S.oldest, queue.oldest && when(queue.oldest)],
		[T.header.workers, S.capacity(queue)],
		[S.slotsUsed, number(queue.slots_used)],
		[S.share, 'share' in queue && S.holds(queue)],
	]);
}

const limitSection = (queue, limits) =>
	factSection(S.limits, [
		[T.column.running, S.atMost(queue.max_running)],
		[T.column.Waiting, S.atMost(queue.max_waiting)],
		[S.priority, queue.max_priority < PRIORITY_MAX && S.priorityAtMost(queue.max_priority)],
		[S.stored, queue.max_stored_bytes && bytes(queue.max_stored_bytes)],
		[
			S.named,
			pairs(
				limits
					.filter(limit => !limit.queue || limit.queue === queue.name)
					.map(limit => [limit.name, number(limit.running) + T.of(limit.max)]),
			),
		],
	]);

function settings(queue) {
	const config = queue.config instanceof Object ? queue.config : {};
	const { retain_age, retain_count, retain_bytes } = config;
	const limit = (value) => (value < NO_LIMIT ? value : null);
	const size = limit(retain_bytes) && bytes(retain_bytes);
	const retention = S.kept(duration(retain_age * SECOND), limit(retain_count), size);
	return factSection(T.definition.settings, [
		[S.weight, queue.weight],
		[S.policy, queue.policy],
		[S.retention, retain_age && retention],
		[S.history, 'keep_history' in config && S.historyKept(queue.keep_history_seconds)],
		[T.definition.alerts, alerts(config)],
		[T.definition.options, options(config, SHOWN_SETTINGS)],
		[T.definition.changed, T.changed(queue.changed, config.by)],
	]);
}

export function render({ queues, limits, list }) {
	const queue = queues?.items[0];
	if (!queue) return null;
	if (queue.unreadable) return notice(T.state.unreadable([queue.name]));
	return [
		objectHeading(
			T.column.queue,
			queue.name,
			S.state(queue),
			controls(
				[queueStep(queue.paused ? 'resume' : 'pause', queue.name)],
				null,
				submitButton(queue.name),
			),
		),
		h('div.panels', usage(queue), limitSection(queue, limits?.items ?? []), settings(queue)),
		list && liveTasks(list, { queue: queue.name }),
	];
}
