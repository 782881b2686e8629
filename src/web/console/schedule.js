// SPDX-License-Identifier: Apache-2.0
// The heading and the definition on the page of one schedule. schedules.js adds its runs.

import { controls, scheduleStep } from './actions.js';
import { alerts, definitionRows, descriptionRow, options } from './definition.js';
import { h } from './dom.js';
import { when } from './format.js';
import { address } from './page.js';
import { T } from './strings.js';
import { factSection, link, objectHeading, queueLink, scheduleAddress } from './widgets.js';

const MAX_STAGES = 30;
const S = T.schedulePage;

export const scheduleHeading = schedule =>
	objectHeading(
		link(address('/schedules'), T.schedules.all),
		schedule.name,
		S.state(schedule),
		controls([scheduleStep('run', schedule), scheduleStep(schedule.paused ? 'resume' : 'pause', schedule)]),
	);

/** Converts member numbers such as "1-3,7" to pairs of the first and the last number. */
const parseRanges = numbers =>
	typeof numbers === 'string'
		? [...numbers.matchAll(/(\d+)(?:-(\d+))?[^,]*/g)].map(([, first, last = first]) => [+first, +last])
		: [];

/** The names of the stages with a member that the definition waits for. */
function earlierStages({ needs, needs_any }, stages) {
	const needed = [needs, needs_any].flatMap(parseRanges);
	const isNeeded = ([first, last]) => needed.some(([from, to]) => from <= last && first <= to);
	return stages
		.filter(stage => parseRanges(stage.numbers).some(isNeeded))
		.map(stage => stage.task?.name)
		.filter(name => typeof name === 'string');
}

function stageSection({ task, numbers }, { shared, stages }, queue) {
	const definition = { ...shared, ...task, env: { ...shared?.env, ...task?.env } };
	return factSection(
		[T.column.stage, ' ', definition.name],
		[
			[S.members, S.numbers(numbers)],
			[S.after, earlierStages(definition, stages).join(', ')],
			...definitionRows(definition, queue),
		],
	);
}

/** schedule is a full item of schedule.list, and queue one of queue.list, if it has arrived. */
export function scheduleDefinition(schedule, queue) {
	const { task, job, given, ...settings } = schedule.invalid_reason ? {} : (schedule.schedule ?? {});
	const stages = job?.stages ?? [];
	return h(
		'div.panels',
		factSection(T.column.schedule, [
			descriptionRow(job),
			[S.times, schedule.times && [h('code', schedule.times), ' ', schedule.zone]],
			[T.column.queue, queueLink(schedule.queue)],
			[S.overlap, schedule.overlap],
			[
				S.follows,
				schedule.follows && link(scheduleAddress(schedule.follows, schedule.queue), schedule.follows),
			],
			[S.catchUp, schedule.catch_up],
			[T.definition.alerts, alerts({ ...settings, ...job })],
			[S.queueAlerts, alerts(queue?.config)],
			[
				T.definition.options,
				options({ ...settings, ...job }, [
					'times',
					'zone',
					'rule',
					'overlap',
					'catch_up',
					'follows',
					'stages',
					'shared',
				]),
			],
			[S.lastDone, when(schedule.last_done)],
			[T.definition.changed, T.changed(schedule.set, schedule.by)],
			[
				S.history,
				link(address('/jobs', { schedule: schedule.name, queue: schedule.queue }), S.allRuns),
			],
		]),
		task && factSection(T.task.task, definitionRows(task, schedule.queue)),
		stages.slice(0, MAX_STAGES).map(stage => stageSection(stage, job, schedule.queue)),
		stages.length > MAX_STAGES && h('p.second', T.more(stages.length - MAX_STAGES)),
	);
}
