// SPDX-License-Identifier: Apache-2.0
// Interprets the stages in a reply of job.get, for the views of jobs, tasks and workers.

import { h } from './dom.js';
import { address, taskAddress } from './page.js';
import { T } from './strings.js';

const MAX_MACHINES = 240; // each is an element

/** The mark for a character of stage.states. */
export const squareMark = state =>
	({ d: 'done', g: 'abandoned', f: 'failed', c: 'cancelled', r: 'running', R: 'running' })[state] ?? 'waiting';

export function stageMark({ size, done, failed, skipped, running, given_up }) {
	if (running || failed) return running ? 'running' : 'failed';
	if (done + skipped < size) return 'waiting';
	if (skipped) return 'cancelled';
	return given_up ? 'abandoned' : 'done';
}

export const scheduleWatch = task =>
	task?.schedule && ['schedule.list', { brief: true, name: task.schedule, queue: task.queue }];

export const predecessors = stage => [...(stage.after ?? []), ...(stage.after_any ?? [])];

/** The style of the edge to a stage from the one at a position: 'dashed', 'dotted', or false for a solid line. */
export function edgeStyle(stage, position) {
	if (stage.receive_optional?.includes(position)) return 'dashed';
	return !stage.after.includes(position) && 'dotted';
}

export const hasEdge = (stage, style) => predecessors(stage).some(position => edgeStyle(stage, position) === style);
const indexOf = (stage, member) =>
	stage.offset == null && stage.size === 1 && stage.suffix !== '' ? '' : `[${member - (stage.offset ?? 0)}]`;
export const memberName = (stage, member) => stage.name + indexOf(stage, member);

/** The member number at a position in a list such as "1,5-9,20-100:5", or the last number. */
export function memberAt(numbers, position) {
	let member;
	for (const range of numbers.split(',')) {
		const [first, last = first, step = 1] = range.split(/[-:]/).map(Number);
		member = Math.min(first + position * step, last);
		position -= Math.floor((last - first) / step) + 1;
		if (position < 0) break;
	}
	return member;
}

/** Only the server knows which try has a member, so the view of a task looks it up by its name. */
export function memberAddress(job, stage, member) {
	if (stage.id || stage.suffix == null) return taskAddress(stage.id ?? `${job.id}_${member}`);
	return address('/task/' + job.id, { member: stage.suffix + indexOf(stage, member) });
}

/** The only member of a stage, unless it has expired, or else the list of its members. state may filter that list. */
export function stageAddress(job, stage, state) {
	if (stage.size === 1) return stage.id && taskAddress(stage.id);
	return address('/jobs', { job: job.id + (stage.suffix ?? ''), state });
}

/** The machines of a rolling run, by name. */
export const machines = (job, stage) =>
	h(
		'div.machines',
		stage.workers.slice(0, MAX_MACHINES).map((name, i) => {
			const state = squareMark(stage.states[i]);
			return h(
				'a.cut',
				{
					class: state,
					title: `${name}: ${T.job.legend[state]}`,
					href: memberAddress(job, stage, memberAt(stage.numbers, i)),
				},
				name,
			);
		}),
		stage.workers.length > MAX_MACHINES && T.more(stage.workers.length - MAX_MACHINES),
	);
