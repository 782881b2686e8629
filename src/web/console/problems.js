// SPDX-License-Identifier: Apache-2.0
// Shows the problems that cluster.overview reports, each with the command that addresses it.

import { control } from './actions.js';
import { h } from './dom.js';
import { age, duration, when } from './format.js';
import { address, queueAddress, taskAddress, workerAddress } from './page.js';
import { T } from './strings.js';
import { mark, scheduleAddress, table } from './widgets.js';

const FAILED_RUN = ['ScheduleFailed', 'AlwaysFails'];
const C = T.column;

export function problemMark({ code, level }) {
	if (code === 'ScheduleMissed') return 'missed';
	return level === 'error' || code === 'JobFailed' || code === 'TaskFailed' ? 'failed' : 'warning';
}

export function problemAddress({ kind, subject, queue, id, code, error_hash }) {
	if (error_hash) return address('/failures', { error: error_hash });
	if (kind === 'schedule' && !(id && FAILED_RUN.includes(code))) return scheduleAddress(subject, queue);
	if (code === 'NoWorker') return address('/workers');
	if (id) return taskAddress(id);
	return kind === 'worker' ? workerAddress(subject) : kind === 'queue' ? queueAddress(subject) : null;
}

export const problemTable = (problems, footer) =>
	table(
		'problems stack',
		[
			[
				C.problem,
				0,
				'',
				row => [
					mark(problemMark(row)),
					h(
						problemAddress(row) ? 'a' : 'span',
						{ href: problemAddress(row) },
						h('b', row.title),
					),
					row.queue &&
						problems.some(other => other !== row && other.title === row.title) &&
						h('span.second', ' ', T.actions.queues([row.queue])),
				],
			],
			[C.detail, 0, 'second below', row => row.detail],
			[
				C.since,
				0,
				'second right',
				({ code, since }) =>
					since &&
					(code === 'ScheduleMissed'
						? T.ago(duration(age(since)))
						: T.since(when(since))),
			],
			[C.command, 0, 'right below', control],
		],
		problems,
		row => JSON.stringify([row.code, row.queue, row.subject, row.error_hash ?? row.id]),
		footer,
	);
