// SPDX-License-Identifier: Apache-2.0
// Rows for facts() that describe a task. Its definition (zkq-task(5)) may be any JSON that a user has written.

import { call } from './api.js';
import { h } from './dom.js';
import { taskFiles } from './files.js';
import { SECOND, bytes, shellWords, stopwatch } from './format.js';
import { page, taskAddress } from './page.js';
import { T } from './strings.js';
import { link, withLinks } from './widgets.js';

const BLOCK = 512; // of a tar archive
const MAX_UNPACKED = 1 << 20; // bytes; a small archive can expand a thousandfold
const MAX_ARCHIVES = 64; // cached; more than one view shows
const GZIP_MAGIC = '\x1f\x8b';
const ALERTS = ['notify', 'on_fail', 'on_done', 'on_end'];
/** Fields that have a row of their own, or that only zkq uses. */
const NOT_OPTIONS = [...ALERTS, 'by', 'at', 'sig', 'v'];
const S = T.definition;

const asText = value => (typeof value === 'string' ? value : JSON.stringify(value));
const block = text => text && h('pre', { tabindex: 0 }, text);

/** One line for each [name, value], or nothing if there are none. */
export const pairs = (entries, separator = ': ') =>
	block(entries.map(([name, value]) => name + separator + asText(value)).join('\n'));

async function decodeArchive(base64) {
	const data = atob(base64);
	const packed = new Blob([Uint8Array.from(data, character => character.charCodeAt(0))]);
	if (!data.startsWith(GZIP_MAGIC)) return packed.arrayBuffer();
	const reader = packed.stream().pipeThrough(new DecompressionStream('gzip')).getReader();
	const chunks = [];
	for (let size = 0; size < MAX_UNPACKED; size += chunks.at(-1).length) {
		const { done, value } = await reader.read();
		if (done) break;
		chunks.push(value);
	}
	return new Blob(chunks).arrayBuffer();
}

/** Returns the regular files of a tar archive as { name, size, text }. Binary and incomplete files have no text. */
function listFiles(archive) {
	const read = (start, length) => new TextDecoder().decode(archive.slice(start, start + length));
	const files = [];
	let offset = 0;
	while (offset < archive.byteLength) {
		const field = (start, length) => read(offset + start, length).split('\0')[0];
		const [name, size, type, prefix] = [
			field(0, 100),
			parseInt(field(124, 12), 8),
			field(156, 1),
			field(345, 155),
		];
		if (!(size >= 0)) break;
		offset += BLOCK;
		const text = read(offset, size);
		const isText = offset + size <= archive.byteLength && !text.includes('\0');
		if (type === '0') files.push({ name: prefix ? `${prefix}/${name}` : name, size, text: isText && text });
		offset += Math.ceil(size / BLOCK) * BLOCK;
	}
	return files;
}

const archives = new Map();

/** Returns { files, note } for the files that load() yields. The note says why there are no files. */
function cachedArchive(key, load) {
	if (!archives.has(key)) {
		if (archives.size >= MAX_ARCHIVES) archives.clear();
		const archive = { files: [], note: T.loading };
		archives.set(key, archive);
		load()
			.then(files => Object.assign(archive, { files, note: null }))
			.catch(error => (archive.note = S.scriptFailed(error.message)))
			.then(() => page.redraw());
	}
	return archives.get(key);
}

/** Reads a script that was sent with large files from the file store. */
function storedScript(inputs, name, queue) {
	const { sha256 } = inputs.findLast(input => input.as === 'archive') ?? {};
	if (typeof sha256 !== 'string' || typeof name !== 'string') return null;
	return cachedArchive(`${queue}/${sha256}/${name}`, async () => {
		const { error, data_base64 } = await call('input.read', { queue, sha256, path: name });
		if (error) throw new Error(error.message);
		const text = new TextDecoder().decode(Uint8Array.from(atob(data_base64), byte => byte.charCodeAt(0)));
		return [{ name, text: !text.includes('\0') && text }];
	});
}

const isWords = value => Array.isArray(value) && value.every(word => typeof word === 'string');

/** The whole command if its definition is stored. written is the shell text of an array before zkq has rewritten it. */
export function commandRow({ command, task }, written) {
	const shell = written ?? task?.shell;
	// The arguments of a notification have the whole URL of its webhook.
	const isCut = command?.endsWith('...') && !command.startsWith('zkq notify ');
	const whole = typeof shell === 'string' ? shell : isCut && isWords(task?.argv) && shellWords(task.argv);
	return [T.task.command, command && [block(whole || command), isCut && !whole && h('p.second', S.commandCut)]];
}

/** The script, the sent files and the environment. The inherited variables have only their names. */
export function inputRows(definition, queue, inherited = []) {
	const { argv, script, files_base64, inputs, env } = definition ?? {};
	const isScript = ({ name }) => script && [name, './' + name].includes(argv?.[0]);
	const stored = [inputs].flat().filter(input => typeof input?.name === 'string');
	const loadInline = async () => listFiles(await decodeArchive(files_base64));
	const inline = typeof files_base64 === 'string' ? cachedArchive(files_base64, loadInline) : null;
	// The inline archive is unpacked last, so its version of the script is the one that runs.
	const isStored = script && !inline?.note && !inline?.files.some(isScript);
	const source = isStored ? storedScript(stored, argv?.[0], queue) : inline;
	const others = [...(inline?.files ?? []), ...stored].filter(file => !isScript(file));
	const given = Object.entries(env ?? {}).filter(([name]) => !inherited.includes(name));
	return [
		[
			S.script,
			script && (block(source?.files.findLast(isScript)?.text) || source?.note || S.scriptNotShown),
		],
		[S.sent, pairs(others.map(file => [file.name, bytes(Number(asText(file.size)))]))],
		[S.environment, pairs(given, '=')],
		[S.inherited, block(inherited.join(' '))],
	];
}

/** The hooks among the fields of a task, a job or a queue. */
export const alerts = fields => pairs(Object.entries(fields ?? {}).filter(([name]) => ALERTS.includes(name)));

function withUnit([name, value]) {
	if (typeof value !== 'number') return [name, value];
	if (name === 'mem') return [name, bytes(value)];
	return [name, /_(limit|delay|grace|before|within)$/.test(name) ? stopwatch(value * SECOND) : value];
}

/** All other fields, so that none is hidden because the console does not know it. */
export const options = (fields, shown = []) =>
	pairs(
		Object.entries(fields ?? {})
			.filter(([name]) => !NOT_OPTIONS.includes(name) && !shown.includes(name))
			.map(withUnit),
	);

const taskLink = id => typeof id === 'string' && link(taskAddress(id), id);

/** What a task or job has returned, and what users have done to it. */
export const resultRows = task => [
	[S.source, task.from_history && S.fromHistory],
	[S.description, typeof task.description === 'string' && withLinks(task.description)],
	[T.files.title, taskFiles(task)],
	[S.result, block(task.result)],
	[T.task.heldBy, task.held && T.remark(task.held.by, task.held.reason)],
	[S.cancelledBy, task.cancelled_by && T.remark(task.cancelled_by, task.reason !== task.state && task.reason)],
	[S.retryOf, !task.job && taskLink(task.task?.retry_of)],
	[T.task.retriedAs, !task.job && taskLink(task.retried_as)],
];
