// SPDX-License-Identifier: Apache-2.0
// A chart of stacked bars at equal distances, with a scale of values and as many labels as fit below it.

import { box, drawing, horizontal, pointable, textWidth } from './charts.js';
import { sum } from './format.js';
import { page } from './page.js';

const TOP = 16; // pixels above the scale, for the marks of the highest bars
const BOTTOM = 22; // for the labels
const GAP = 8; // beside a label
const MARK_SIZE = 8;
const MAX_PITCH = 120; // from one bar to the next, so that a few bars do not fill the page
const MAX_LINES = 4;
const LABEL_STYLE = '11px';

/** The distance between the lines of the scale: the first of the preferred ones that fits, or else a round multiple. */
function chooseInterval(max, preferred) {
	const unit = preferred.at(-1) * 10 ** Math.floor(Math.log10(max / preferred.at(-1) / MAX_LINES));
	return [...preferred, unit, 2 * unit, 5 * unit, 10 * unit].find(interval => interval * MAX_LINES >= max);
}

/**
 * Each bar is { parts, label, title, href, mark, shaded }. Its parts are [class, value] from the bottom up, and mark is
 * a state whose shape is drawn above it. intervals are ascending, and format() makes the text for a value of the scale.
 */
export function barChart(bars, { height, intervals, format, description }) {
	const max = Math.max(intervals[0], ...bars.map(bar => sum(bar.parts.map(([, value]) => value))));
	const interval = chooseInterval(max, intervals);
	const lines = Array.from({ length: Math.ceil(max / interval) + 1 }, (_, i) => i * interval);
	const left = GAP + Math.ceil(Math.max(...lines.map(value => textWidth(format(value), LABEL_STYLE))));
	const pitch = Math.min(MAX_PITCH, (page.width - left) / bars.length);
	const width = pitch < 3 ? pitch : 0.75 * pitch;
	const y = value => TOP + height * (1 - value / lines.at(-1));
	const picture = drawing('shaded', 'grid');

	for (const value of lines) {
		picture.add('grid', horizontal(left, page.width, Math.round(y(value)) + 0.5));
		picture.label(format(value), left - GAP, y(value) + 4, null, 'end');
	}
	let free = 0; // the first pixel that no label covers
	bars.forEach((bar, i) => {
		const middle = left + (i + 0.5) * pitch;
		let total = 0;
		for (const [kind, value] of bar.parts.filter(([, value]) => value > 0)) {
			total += value;
			picture.add(kind, box(middle - width / 2, y(total), width, y(0) - y(value)));
		}
		if (bar.shaded) picture.add('shaded', box(middle - pitch / 2, TOP, pitch, height));
		if (bar.mark) picture.shape(bar.mark, middle - MARK_SIZE / 2, y(total) - MARK_SIZE - 2, MARK_SIZE);
		const half = textWidth(bar.label, LABEL_STYLE) / 2;
		if (!bar.label || middle - half < free || middle + half > page.width) return;
		picture.label(bar.label, middle, y(0) + BOTTOM - 6, null, 'middle');
		free = middle + half + 2 * GAP;
	});
	return pointable(
		picture.svg(page.width, TOP + height + BOTTOM, description),
		x => bars[Math.floor((x - left) / pitch)],
	);
}

/**
 * Returns a label for each of some ascending dates, such as "2026-03", "2026-03-01" or "2026-03-01T02:30". It names
 * the months if there are enough of them, or else the days, or else the times; and each only where it begins.
 */
export function dateLabels(dates) {
	const countOf = prefix => new Set(dates.map(date => date.slice(0, prefix))).size;
	const prefix = [7, 10].find(length => countOf(length) > 3) ?? Math.min(dates[0].length, 16);
	return dates.map((date, i) => {
		const [, day, month, year] = new Date(date.slice(0, 10)).toUTCString().split(/,? 0?/);
		if (dates[i - 1]?.startsWith(date.slice(0, prefix))) return '';
		return prefix === 7 ? `${month} ${year}` : `${day} ${month} ${date.slice(11, prefix)}`.trim();
	});
}
