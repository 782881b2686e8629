// SPDX-License-Identifier: Apache-2.0
// Formats numbers, times and shell commands. Times are RFC 3339 strings or milliseconds; durations are milliseconds.

import { HIDDEN } from './dom.js';
import { ROOT, page, param } from './page.js';

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
export const UNKNOWN = '–';

/** 1,234.5. Intl.NumberFormat is not used, because creating it takes 70 ms in a new browser process. */
export const number = value =>
	value == null ? UNKNOWN : String(Math.round(value * 10) / 10).replace(/\B(?=(\d{3})+\b)/g, ',');
export const percent = part => (part == null ? UNKNOWN : `${Math.round(part * 100)}%`);
export const sum = values => values.reduce((total, value) => total + (value ?? 0), 0);

export function bytes(value) {
	const power = Math.min(4, Math.floor(Math.log2(value || 1) / 10));
	return `${number(value / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export const now = () => Date.now() + page.clockOffset;
export const ms = time => new Date(time ?? NaN).getTime();
export const age = time => Math.max(0, Math.floor((now() - ms(time)) / SECOND) * SECOND);

/** Shifts a time so that its UTC fields show the wall clock of the displayed time zone. */
export const wallTime = time => ms(time) - (param('utc') ? 0 : new Date(time).getTimezoneOffset() * MINUTE);

/** The time of day: 09:14, with length 8 also seconds, and with 12 also milliseconds. */
export const clock = (time, length = 5) => new Date(wallTime(time)).toISOString().substr(11, length);

/** Some of the words of "Tue 22 Dec". */
export const date = (time, from = 0, to = 3) =>
	new Date(wallTime(time)).toUTCString().split(/,? 0?/).slice(from, to).join(' ');

/** A time with as much of its date as is needed to identify it. */
export function when(time, length) {
	if (!time) return UNKNOWN;
	const distance = Math.abs(ms(time) - now());
	const isNear = distance < DAY / 2 || (date(time) === date(now()) && distance < DAY);
	const isThisYear = date(time, 3, 4) === date(now(), 3, 4);
	const day = isNear ? '' : distance < 6 * DAY ? date(time, 0, 1) : date(time, 1, isThisYear ? 3 : 4);
	return `${day} ${clock(time, length)}`.trim();
}

let zoneFormat; // slow to create, so it must not delay the first request
const zoneNames = () => (zoneFormat ??= new Intl.DateTimeFormat('en-GB', { timeZoneName: 'short' }));
export const zoneName = () => (param('utc') ? 'UTC' : zoneNames().formatToParts(now()).at(-1).value);
export const zone = () => (param('utc') ? 'UTC' : zoneNames().resolvedOptions().timeZone);

/** A rounded duration: 24 s, 38 min, 6 h 44 min, 13 h, 2 d. */
export function duration(length) {
	const minutes = Math.floor(length / MINUTE);
	const hours = Math.floor(minutes / 60);
	if (Number.isNaN(minutes)) return UNKNOWN;
	if (!minutes)
		return length > 0 && length < SECOND ? `${Math.ceil(length)} ms` : `${Math.floor(length / SECOND)} s`;
	if (!hours) return `${minutes} min`;
	if (hours >= 48) return `${Math.floor(hours / 24)} d`;
	return hours < 10 && minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
}

/** An exact duration: 0:51, 1:47:12. */
export function stopwatch(length) {
	if (Number.isNaN(length)) return UNKNOWN;
	const rest = new Date(length).toISOString().slice(14, 19);
	return length < HOUR ? rest.replace(/^0/, '') : `${Math.floor(length / HOUR)}:${rest}`;
}

/** An argument that ends with a value for the user to fill in. Until then, the shell refuses to run the command. */
export class Blank {
	constructor(prefix, name) {
		Object.assign(this, { prefix, name });
	}
}

const PRINTF_ESCAPES = { '\n': '\\n', '\t': '\\t', '\\': '\\\\', '%': '%%' };

/** Escapes what printf or the quotes around its format would interpret. An interactive shell may also expand "!". */
function printfFormat(text) {
	const octal = character =>
		[...new TextEncoder().encode(character)].map(byte => '\\' + byte.toString(8).padStart(3, '0')).join('');
	return text
		.replace(/^-|[\n\t\\%'!]/g, character => PRINTF_ESCAPES[character] ?? octal(character))
		.replace(HIDDEN, octal);
}

/**
 * Quotes one argument for sh. Control characters are produced by printf, so a pasted command has none. The shell drops
 * the line feeds at the end of such an argument.
 */
function quote(word) {
	if (word instanceof Blank) return `${word.prefix}"\${FILL_IN_${word.name}:?}"`;
	if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
	const [, option = '', text] = /^(--[a-z-]+=)?(.*)$/s.exec(word);
	if (text.search(HIDDEN) < 0 && !/[\t\n]/.test(text)) return `${option}'${text.replaceAll("'", "'\\''")}'`;
	return `${option}"$(printf '${printfFormat(text)}')"`;
}

export const shellWords = argv => argv.map(quote).join(' ');

/** A person in the users file has no access key for ZooKeeper, so zkq has to go through this server. */
export function shellLine(argv) {
	const needsUrl = page.status.user && argv[0] === 'zkq' && !['admin', 'web'].includes(argv[1]);
	return shellWords(needsUrl ? ['zkq', `--url=${location.origin}${ROOT}`, ...argv.slice(1)] : argv);
}
