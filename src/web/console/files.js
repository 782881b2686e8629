// SPDX-License-Identifier: Apache-2.0
// The files that a task or a job has returned, by name. Each downloads as itself, and all of them as one archive.

import { call } from './api.js';
import { h } from './dom.js';
import { SECOND, bytes } from './format.js';
import { address, downloadAddress, page, taskAddress } from './page.js';
import { T } from './strings.js';
import { PAGE_SIZE, facts, isLive, link, second, taskName } from './widgets.js';

const FILES_PER_TASK = 200;
const FILES_PER_MEMBER = 8;
const MEMBERS_PER_STAGE = 8; // each costs a request to the file store or to a worker
const REFRESH_TIME = 5 * SECOND; // the shortest time between two equal calls
const FIELDS = 'id name state member member_name files_bytes files_incomplete return_spec'.split(' ');
const S = T.files;

let cache = {}; // for one page
let showsIntermediate = false;

/**
 * Returns the latest reply of a call, or nothing before the first. The call is repeated after an error, and when its
 * version changes. Calls run one at a time, so that they leave the browser's connections to the user's actions.
 */
function cachedCall(method, request, version) {
	if (cache.path !== location.pathname) cache = { path: location.pathname, entries: {} };
	const own = cache;
	const entry = (own.entries[method + JSON.stringify(request)] ??= { time: 0 });
	const isCurrent = entry.reply && !entry.reply.error && entry.version === version;
	if (!isCurrent && Date.now() - entry.time >= REFRESH_TIME) {
		entry.time = Infinity;
		own.queue = Promise.resolve(own.queue).then(async () => {
			if (own !== cache) return;
			Object.assign(entry, { reply: await call(method, request), version, time: Date.now() });
			page.redraw();
		});
	}
	return entry.reply;
}

const archiveLink = (id, name, text, params) =>
	h('a.link', { href: downloadAddress(id, 'files', params), download: name + '.tar' }, text);

const fileLink = (id, { path, size }) =>
	h(
		'p',
		h('a.link', { href: downloadAddress(id, 'files', { path }), download: '' }, path),
		second(' \xa0', bytes(size)),
	);

/** The files of a task, or false if it has none. */
export function taskFiles(task, max_files = FILES_PER_TASK) {
	if (!(task.files_bytes > 0)) return false;
	const { items, omitted, error } = cachedCall('task.manifest', { id: task.id, max_files }) ?? {};
	if (error || !items) return second(error?.message ?? T.loading);
	return [
		h(
			'div.files',
			items.map(file => fileLink(task.id, file)),
		),
		omitted > 0 && h('p.second', T.more(omitted)),
		(items.length !== 1 || omitted > 0) && archiveLink(task.id, taskName(task), S.these),
		(task.files_incomplete || task.state !== 'done') && h('p.amber', S.incomplete),
	];
}

/** The first members that have files. Each stage of a large job is listed, so that an array cannot hide later ones. */
function findMembers({ id, size, stages, done, failed }) {
	const list = (selector, count) => {
		const request = { ids: [id + selector], earlier_members: true, count, fields: FIELDS };
		return cachedCall('task.list', request, done + failed)?.items ?? [];
	};
	const further = size > PAGE_SIZE ? stages.slice(1) : [];
	const members = [list('[*]', PAGE_SIZE), ...further.map(({ name }) => list('/' + name, MEMBERS_PER_STAGE))];
	const byId = new Map(members.flat().map(member => [member.id, member]));
	return [...byId.values()].filter(member => member.files_bytes > 0);
}

const memberRows = (job, members) =>
	job.stages.map(({ first, last, size }) => {
		const shown = members
			.filter(({ member }) => first <= member && member <= last)
			.slice(0, MEMBERS_PER_STAGE);
		const row = task => [
			h('a', { href: taskAddress(task.id) }, taskName(task)),
			taskFiles(task, FILES_PER_MEMBER),
		];
		const others =
			size > shown.length && link(address('/jobs', { job: job.id }), S.others(size - shown.length));
		return shown.length > 0 && facts([...shown.map(row), ['', others && second(others)]]);
	});

/** The section with the files of a reply of job.get, or false if it has none. */
export function jobFiles(job) {
	const members = findMembers(job);
	const passedOn = members.filter(member => member.return_spec?.intermediate);
	const results = members.filter(member => !passedOn.includes(member));
	const hasArchive = results.length > 0 && job.done > 0 && !isLive(job.task);
	const partial = job.done < job.size;
	const ontoggle = ({ target }) => {
		showsIntermediate = target.open;
		page.redraw();
	};
	return (
		members.length > 0 &&
		h(
			'section.returned',
			h(
				'h2.spread',
				h('b', S.title),
				hasArchive &&
					archiveLink(job.id, taskName(job.task), partial ? S.partial : S.all, {
						partial,
					}),
			),
			memberRows(job, results),
			passedOn.length > 0 &&
				h(
					'details',
					{ ontoggle, open: showsIntermediate },
					h('summary.second', S.intermediate),
					showsIntermediate && memberRows(job, passedOn),
				),
		)
	);
}
