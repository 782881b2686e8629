// SPDX-License-Identifier: Apache-2.0
// One worker: its state and the reason for it, its load, its configuration and its tasks.

import { controls, workerStep } from './actions.js';
import { pairs } from './definition.js';
import { h } from './dom.js';
import { bytes, number, when } from './format.js';
import { address, page, pathId } from './page.js';
import { T } from './strings.js';
import { liveTasks, liveWatch } from './tasks.js';
import { factSection, joined, link, objectHeading, queueLink } from './widgets.js';

const S = T.workerPage;

export const watches = () => ({
	workers: ['worker.list', { worker: pathId(), all: true }],
	list: liveWatch({ worker: pathId() }),
});

const capacity = (free, all, format = bytes) => all != null && free != null && S.free(format(free), format(all));

const load = worker =>
	factSection(S.load, [
		[S.slots, T.workers.slots(worker.slots_used, worker.slots)],
		[S.cpu, S.cpuUsage(worker)],
		[S.memory, capacity(worker.mem_free_bytes, worker.mem_total_bytes)],
		[S.disk, capacity(worker.disk_free_bytes, worker.disk_total_bytes)],
		[
			S.resources,
			pairs(
				Object.entries(worker.resources ?? {}).map(([name, { free, all }]) => [
					name,
					capacity(free ?? all, all, name === 'mem' ? bytes : number),
				]),
			),
		],
		[S.reported, when(worker.reported, 8)],
	]);

const isOwnQueue = queue => (page.status.queues ?? [page.status.queue ?? queue]).includes(queue);

const configuration = worker =>
	factSection(T.definition.settings, [
		[S.host, worker.host],
		[S.version, worker.version],
		[S.queues, worker.queues && joined(worker.queues.filter(isOwnQueue).map(queueLink), ', ')],
		[S.unserved, worker.unserved],
		[S.labels, pairs(Object.entries(worker.labels ?? {}), '=')],
		[S.users, pairs(Object.entries(worker.users ?? {}).filter(([queue]) => isOwnQueue(queue)))],
		[S.unenforced, worker.unenforced],
	]);

export function render({ workers, list }) {
	const worker = workers?.items[0];
	if (!worker) return null;
	const { name, drain, state, claims } = worker;
	// Draining again can move the tasks that the first drain has left running.
	const canDrain = !['down', 'lost', 'absent'].includes(state) && (!drain || claims > 0);
	return [
		objectHeading(
			link(address('/workers'), T.header.workers),
			name,
			S.state(worker),
			controls([drain && workerStep('resume', [name]), canDrain && workerStep('drain', [name])]),
		),
		h('div.panels', load(worker), configuration(worker)),
		list && liveTasks(list, { worker: name }),
	];
}
