// SPDX-License-Identifier: Apache-2.0
// The days for which a user runs a schedule. They are in the zone of the schedule, whatever that of the browser is.

import { h } from './dom.js';
import { DAY, SECOND } from './format.js';
import { T } from './strings.js';

const S = T.backfill;

/** Returns how far the clocks of a zone are ahead of UTC at a time, in milliseconds. */
function offsetAt(timeZone, time) {
	const name = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' }).format(time);
	const [, sign = '+', hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(name) ?? [];
	return (sign === '+' ? 1 : -1) * (hours * 3600 + minutes * 60) * SECOND;
}

/** Returns the times at which the clocks of a zone show wall: two if they move back, and a later one if they skip it. */
function occurrences(zone, wall) {
	const candidates = [wall - DAY, wall + DAY].map(near => wall - offsetAt(zone, near));
	const exact = candidates.filter(time => time + offsetAt(zone, time) === wall);
	return exact.length > 0 ? exact : [candidates[0]];
}

const wallClock = (day, time) => Date.parse(`${day}T${time || '00:00'}Z`);
const timestamp = time => new Date(time).toISOString();

/** Returns the members of a request of schedule.run for the values of dayFields(). Throws if they are incomplete. */
export function dayParameters({ first_day, first_time, last_day, last_time, again, isPartial }, zone) {
	if (isPartial) throw new Error(S.partial);
	if (!first_day && (first_time || last_day || last_time)) throw new Error(S.noFirstDay);
	if (!first_day) return {};
	const start = timestamp(occurrences(zone, wallClock(first_day, first_time))[0]);
	if (!last_day && !last_time) return first_time ? { scheduled_time: start } : { day: start };
	const last = wallClock(last_day || first_day, last_time);
	const end = last_time ? occurrences(zone, last).at(-1) + SECOND : occurrences(zone, last + DAY)[0];
	return { since: start, until: timestamp(end), again };
}

/** Returns the present values of dayFields(). A day that is half typed has no value, and must not mean "now". */
export function readDays() {
	const inputs = [...document.querySelectorAll('.confirm [data-day]')];
	const valueOf = input => (input.type === 'checkbox' ? input.checked : input.value);
	return {
		...Object.fromEntries(inputs.map(input => [input.dataset.day, valueOf(input)])),
		isPartial: inputs.some(input => !input.validity.valid),
	};
}

export function dayFields(zone, oninput) {
	const field = (name, type) => h('label.field', S.fields[name], h('input', { 'data-day': name, type, oninput }));
	return h(
		'div.days',
		h('p.second', S.zone(zone)),
		field('first_day', 'date'),
		field('first_time', 'time'),
		field('last_day', 'date'),
		field('last_time', 'time'),
		h('label.second', h('input', { 'data-day': 'again', type: 'checkbox', oninput }), S.fields.again),
	);
}
