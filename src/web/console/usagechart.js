// SPDX-License-Identifier: Apache-2.0
// The steps in a reply of cluster.usage: their time zone, their chart, and their CSV.

import { barChart, dateLabels } from './bars.js';
import { h } from './dom.js';
import { DAY, MINUTE, SECOND, ms, now, number, sum, wallTime } from './format.js';
import { T } from './strings.js';
import { chart, legend, table } from './widgets.js';

const COLORS = 5; // further groups share one, because more could not be told apart
const MAX_DAYS = 3700; // the longest history; a forged result can have any date
const CSV_FIELDS = 'tasks failures slot_hours gpu_hours cpu_hours unknown_attempts old_results'.split(' ');
const S = T.usage;

const isHours = field => field.endsWith('_hours');
export const hours = value => value.toFixed(2).replace(/\B(?=(\d{3})+\.)/g, ',');
export const formatFigure = (field, value) => (isHours(field) ? hours(value) : number(value));

const offsetAt = time => wallTime(time) - time;

function formatWithOffset(time) {
	const offset = new Date(Math.abs(offsetAt(time))).toISOString().slice(11, 16);
	return new Date(wallTime(time)).toISOString().slice(0, 19) + (offsetAt(time) < 0 ? '-' : '+') + offset;
}

/** The parameter utc_offsets for the displayed time zone. Clocks change at a full minute, and at most once a day. */
export function listOffsets() {
	const times = [Math.floor(now() / DAY - MAX_DAYS) * DAY];
	for (let day = times[0]; day < now(); day += DAY) {
		if (offsetAt(day) === offsetAt(day + DAY)) continue;
		let time = day;
		while (offsetAt(time) === offsetAt(day)) time += MINUTE;
		times.push(time);
	}
	return times.map(formatWithOffset);
}

/** Keeps a cell as text in a spreadsheet, by the rule of begins_formula() in src/base/output.c. */
function protectFormula(text) {
	const words = text.match(/[^ \t-\r]+/g) ?? [''];
	const isNumber = word => /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(word);
	return text !== '-' && /^[=+@-]/.test(words[0]) && !words.every(isNumber) ? "'" + text : text;
}

/** The same text as that of zkq usage --csv. */
export function formatCsv({ by, step, steps, groups }) {
	const quote = text => (/[",\n\r]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text);
	const cells = group => [
		quote(protectFormula(group.key ?? '')),
		...CSV_FIELDS.map(field => group[field].toFixed(isHours(field) ? 6 : 0)),
	];
	const rows = steps
		? steps.flatMap(each => each.groups.map(group => [each.date, ...cells(group)]))
		: groups.map(cells);
	return [[...(step ? [step] : []), by, ...CSV_FIELDS], ...rows].map(row => row.join(',') + '\n').join('');
}

/** The dates of all steps in the period, including those without a task. A period without a start begins with one. */
function listDates({ since, until, time, steps }) {
	const dateOf = wall => new Date(wall).toISOString().slice(0, steps[0].date.length);
	const first = ms(since) > DAY ? dateOf(wallTime(since)) : steps[0].date;
	const end = wallTime(Math.min(ms(until) - SECOND || Infinity, ms(time)));
	const dates = new Set(steps.map(step => step.date));
	for (let age = 0; age < MAX_DAYS && dateOf(end - age * DAY) >= first; age++) dates.add(dateOf(end - age * DAY));
	return [...dates].sort();
}

/** The parts of each bar. valueIn() takes the groups of a step. */
function chooseSeries(groups, field) {
	const used = groups.filter(group => group[field] > 0).sort((a, b) => b[field] - a[field]);
	const keys = used.slice(0, COLORS).map(group => group.key);
	const series = (kind, name, includes) => ({
		kind,
		name,
		valueIn: some => sum(some.filter(group => includes(group.key)).map(group => group[field])),
	});
	const own = keys.map((key, i) => series('group' + i, key ?? S.none, other => other === key));
	return used.length > COLORS ? [...own, series('others', S.others, key => !keys.includes(key))] : own;
}

function drawBars(reply, field, title) {
	const series = chooseSeries(reply.groups, field);
	const groupsByDate = new Map(reply.steps.map(step => [step.date, step.groups]));
	const dates = listDates(reply);
	const labels = dateLabels(dates);
	const bars = dates.map((date, i) => {
		const values = series.map(each => each.valueIn(groupsByDate.get(date) ?? []));
		const line = (name, value) => `${name}: ${formatFigure(field, value)}`;
		return {
			parts: series.map((each, k) => [each.kind, values[k]]),
			label: labels[i],
			title: [
				date,
				...series.map((each, k) => line(each.name, values[k])),
				line(S.total, sum(values)),
			].join('\n'),
		};
	});
	const format = value => (value < 1 ? String(+value.toFixed(4)) : number(value));
	return [
		barChart(bars, { height: 180, intervals: [isHours(field) ? 0.0001 : 1], format, description: title }),
		legend(Object.fromEntries(series.map(each => [each.kind, each.name]))),
	];
}

const stepTable = ({ by, step, steps }, field) =>
	table(
		'usage-steps',
		[
			[S.steps[step], 100, '', row => row.date],
			[S.groups[by], 0, 'cut', row => row.key ?? S.none],
			[S.figures[field], '30%', 'right', row => formatFigure(field, row[field])],
		],
		steps.flatMap(({ date, groups }) => groups.map(group => ({ date, ...group }))),
		row => `${row.date} ${row.key ?? ''}`,
	);

/** Draws one field of the groups. The reply must have at least one step. */
export function usageChart(reply, field) {
	const title = S.chart(S.figures[field], reply.step);
	return h(
		'div.trend',
		chart(
			'steps',
			h('b', title),
			() => drawBars(reply, field, title),
			() => stepTable(reply, field),
		),
	);
}
