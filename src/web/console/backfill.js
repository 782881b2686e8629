// SPDX-License-Identifier: Apache-2.0
// The days for which a user runs a schedule. The server checks them, and reads them in the zone of the schedule.

import { h } from './dom.js';
import { T } from './strings.js';

const S = T.backfill;
const LAST_DAY = '9999-12-31'; // without a maximum, a browser accepts years of six digits

const localTime = (day, time) => (time ? `${day} ${time}` : day);

/** Returns the members of a request of schedule.run for the values of dayFields(). Throws if they are incomplete. */
export function dayParameters({ first_day, first_time, last_day, last_time, again, isPartial }) {
	if (isPartial) throw new Error(S.partial);
	if (!first_day && (first_time || last_day || last_time)) throw new Error(S.noFirstDay);
	if (!first_day) return {};
	const local_last = last_day || last_time ? localTime(last_day || first_day, last_time) : undefined;
	return { local_first: localTime(first_day, first_time), local_last, only_missing: true, again };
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
	const field = (name, type) =>
		h(
			'label.field',
			S.fields[name],
			// A half-typed day causes no input event, but must withdraw the preview of a run without one.
			h('input', {
				'data-day': name,
				type,
				max: type === 'date' && LAST_DAY,
				oninput,
				onkeyup: ({ target }) => target.validity.badInput && oninput(),
			}),
		);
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
