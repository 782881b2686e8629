// SPDX-License-Identifier: Apache-2.0
// The time range of a list: the parameters "since" and "until" of the address, and the control that sets them.

import { h } from './dom.js';
import { DAY, HOUR, MINUTE, SECOND, ms, now, wallTime } from './format.js';
import { amend, go, page, param } from './page.js';
import { T } from './strings.js';

const UNITS = { s: SECOND, m: MINUTE, h: HOUR, d: DAY, w: 7 * DAY };
const WEEKDAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday'];
const S = T.range;

const LAST_TIME = '9999-12-31T23:59'; // without a maximum, a browser accepts years of six digits
const resolved = page.resolvedTimes; // a relative time is resolved once, so that the request stays the same

/** Converts between milliseconds and "2026-12-25T22:00" in the displayed time zone. */
const formatLocal = time => new Date(wallTime(time)).toISOString().slice(0, 16);

/** A day that does not exist is NaN, although Date would take 30 February for 2 March. */
function parseLocal(text) {
	const time = ms(text + (param('utc') ? 'Z' : ''));
	return !Number.isNaN(time) && formatLocal(time).slice(0, 10) === text.slice(0, 10) ? time : NaN;
}

/** Returns milliseconds, or NaN. A day stands for its beginning. */
function parseTime(text) {
	const [, count, unit] = /^(\d+)([smhdw])$/.exec(text) ?? [];
	if (unit) return now() - count * UNITS[unit];
	if (text === 'all') return DAY; // to the server, 0 means that no time is given
	if (/^\d{4}-\d\d-\d\d(T\d\d:\d\d)?$/.test(text)) return parseLocal((text + 'T00:00').slice(0, 16));
	for (let daysAgo = 0; daysAgo < WEEKDAYS.length; daysAgo++) {
		const day = new Date(wallTime(now()) - daysAgo * DAY);
		const weekday = WEEKDAYS[day.getUTCDay()];
		if ([weekday, weekday.slice(0, 3), ['today', 'yesterday'][daysAgo]].includes(text.toLowerCase()))
			return parseTime(day.toISOString().slice(0, 10));
	}
	return NaN;
}

/** Resolves "2h", "friday", "2026-12-25" or "all" to RFC 3339. Other values are left to the server. */
export function resolveTime(text) {
	const key = text + param('utc');
	if (text && !resolved.has(key)) resolved.set(key, new Date(parseTime(text)).toJSON() ?? text);
	return resolved.get(key);
}

/** Whether a field has a time, or is empty. While a year is being typed, it is 2, 20 and 202. */
const isComplete = ({ value, validity }) => validity.valid && (value === '' || parseLocal(value) > 0);

/** The address gets the time in UTC, so that a link means the same in every time zone. */
function timeField(name, label) {
	const time = param(name) === 'all' ? NaN : ms(resolveTime(param(name)));
	const field = document.querySelector(`.range [name=${name}]`);
	const isIncomplete = field && !isComplete(field);
	const isEdited = isIncomplete || (field && field === document.activeElement);
	const oninput = ({ target }) => {
		const chosen = target.value && new Date(parseLocal(target.value)).toJSON();
		if (isComplete(target)) go(amend({ [name]: chosen, dates: 1, from: 0 }), true);
	};
	const value = isEdited ? null : time > 0 ? formatLocal(time) : '';
	return h(
		'label',
		{ key: name },
		label,
		h('input', { name, type: 'datetime-local', max: LAST_TIME, '.value': value, oninput }),
		isIncomplete && h('span.amber', S.incomplete),
	);
}

/**
 * preset: the period that the view shows if the address has no range. presets: the periods that it offers. The fields
 * for dates appear only on request, or for a period that is not among those.
 */
export function rangeControl(preset, presets = S.presets) {
	const current = !param('until') && (param('since') ?? preset);
	const hasFields = param('dates') || !Object.hasOwn(presets, current);
	const choice = ([since, text]) =>
		h(
			'a',
			{
				href: amend({ since: since !== preset && since, until: null, dates: null, from: 0 }),
				'aria-current': since === current,
				onclick: () => resolved.clear(),
			},
			text,
		);
	return h(
		'div.range.inline.second',
		Object.entries(presets).map(choice),
		hasFields
			? [timeField('since', S.since), timeField('until', S.until)]
			: h('a', { href: amend({ dates: 1 }) }, S.other),
	);
}
