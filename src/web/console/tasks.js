// SPDX-License-Identifier: Apache-2.0
// Tables that several views share: the live tasks of a worker or a queue, and why a task does not start.

import { selection, taskSteps } from './actions.js';
import { h } from './dom.js';
import { duration, number } from './format.js';
import { address, taskAddress } from './page.js';
import { T } from './strings.js';
import {
	link,
	mark,
	nameLink,
	queueLink,
	runTime,
	shownState,
	table,
	taskDetail,
	taskMark,
	taskName,
	workerLink,
} from './widgets.js';

const COUNT = 50;
const FIELDS =
	'id name queue state reason job member member_name job_name worker claimed started item date time_of_day'.split(
		' ',
	);
const C = T.column;

/** filter is { worker } or { queue }. */
export const liveWatch = filter => [
	'task.list',
	{ ...filter, members: 'worker' in filter, fields: FIELDS, count: COUNT },
];

export function liveTasks(list, filter) {
	const tasks = list.items.filter(item => !item.error);
	const { checkbox, bar } = selection('task.cancel', tasks, task => task.id, taskSteps);
	return [
		bar,
		table(
			'live stack',
			[
				[
					T.live.title,
					0,
					'name',
					task => [
						checkbox(task),
						mark(taskMark(task)),
						nameLink(taskAddress(task.id), taskName(task)),
						taskDetail(task),
					],
				],
				[C.state, 84, '', shownState],
				[null, '26%', 'second below', task => T.reasons[task.reason] ?? T.on(task.worker)],
				[C.queueName, '12%', 'second wide', task => queueLink(task.queue)],
				[C.time, 90, 'right second', task => duration(runTime(task))],
			],
			tasks,
			task => task.id,
			[T.live.extent(tasks.length, list.truncated), link(address('/jobs', filter), T.live.all)],
		),
	];
}

/** The position of a task and the table of zkq explain, for an item of task.explain. */
export const workerRefusals = task => [
	T.live.position(task) !== '' && h('p.position', T.live.position(task)),
	table(
		'refusals stack',
		[
			[C.Worker, '25%', '', row => workerLink(row.worker)],
			[C.why, 0, 'below', T.live.refusal],
			[C.slots, 70, 'right second', row => number(row.slots_used) + T.of(row.slots)],
		],
		task.workers,
		row => row.worker,
		T.live.omitted(task),
	),
];

/** The same for the member of a job that starts next, whose reason the page does not have elsewhere. */
export const nextMember = member =>
	h('section', h('h2', h('b', T.live.nextMember)), h('p', T.live.reason(member)), workerRefusals(member));
