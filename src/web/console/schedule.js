// SPDX-License-Identifier: Apache-2.0
// The page of one schedule: its problem, the grid of its runs, and its definition.

import { backfillControl, controls, runNowStep, scheduleStep } from './actions.js';
import { alerts, inputRows } from './definition.js';
import { h } from './dom.js';
import { when } from './format.js';
import { gridWatch, scheduleGrid } from './grid.js';
import { address, param } from './page.js';
import { problemTable } from './problems.js';
import { parameterTable, storedRuns } from './storedjob.js';
import { T } from './strings.js';
import {
	factSection,
	isStoredJob,
	joined,
	link,
	objectHeading,
	queueLink,
	scheduleAddress,
	withLinks,
} from './widgets.js';

const ALL_ROWS = 10000; // of the table of runs, which is one znode
const MAX_SCRIPTS = 30;
const S = T.schedulePage;

export function scheduleWatches({ details }) {
	const schedule = details?.items[0];
	return {
		details: [
			'schedule.list',
			{
				name: param('name'),
				queue: param('queue'),
				history: ALL_ROWS,
				gaps: true,
				yaml: true,
				run_names: true,
			},
		],
		queues: schedule && ['queue.list', { queue: schedule.queue }],
		followers: schedule && ['schedule.list', { follows: schedule.name, queue: schedule.queue, history: 0 }],
		runs: schedule && !isStoredJob(schedule) && gridWatch(schedule),
	};
}

/** The scripts that the YAML names. Stages that share a script show it once. */
function scriptRows({ schedule: { task, job }, queue }) {
	const tasks = job?.stages.map(stage => ({ ...job.shared, ...stage.task })) ?? [task];
	const scripts = new Map(
		tasks.filter(each => each.script).map(each => [each.argv?.[0] + each.files_digest, each]),
	);
	return [...scripts.values()].slice(0, MAX_SCRIPTS).map(each => {
		const [[, text]] = inputRows(each, queue);
		return [each.argv?.[0], text];
	});
}

const definition = (schedule, queue, followers = []) =>
	h(
		'div.panels',
		schedule.yaml &&
			h('section', h('h2', h('b', S.definition)), h('pre.yaml', { tabindex: 0 }, schedule.yaml)),
		factSection(isStoredJob(schedule) ? T.storedJob.title : T.column.schedule, [
			[T.column.queue, queueLink(schedule.queue)],
			[
				S.follows,
				schedule.follows &&
					link(
						scheduleAddress(schedule.follows.split('@')[0], schedule.queue),
						schedule.follows,
					),
			],
			[
				S.followers,
				followers.length > 0 &&
					joined(
						followers.map(({ name }) =>
							link(scheduleAddress(name, schedule.queue), name),
						),
						', ',
					),
			],
			[S.queueAlerts, alerts(queue?.config)],
			[S.lastDone, schedule.last_done && when(schedule.last_done)],
			[T.definition.changed, T.changed(schedule.set, schedule.by)],
			[
				S.history,
				link(address('/jobs', { schedule: schedule.name, queue: schedule.queue }), S.allRuns),
			],
			...(schedule.yaml ? scriptRows(schedule) : []),
		]),
	);

/** The first argument has the replies of scheduleWatches(). */
export function schedulePage({ details, queues, followers, runs }, problem) {
	const schedule = details?.items[0];
	if (!schedule) return null;
	const steps = [runNowStep(schedule), scheduleStep(schedule.paused ? 'resume' : 'pause', schedule)];
	return [
		objectHeading(
			joined([link(address('/schedules'), T.schedules.all), queueLink(schedule.queue)], ' / '),
			schedule.name,
			withLinks(S.state(schedule)),
			controls(steps, null, backfillControl(schedule)),
		),
		problem && problemTable([problem]),
		isStoredJob(schedule) ? storedRuns(schedule) : scheduleGrid(schedule, runs),
		parameterTable(schedule),
		definition(schedule, queues?.items[0], followers?.items),
	];
}
