// SPDX-License-Identifier: Apache-2.0
// Shapes and time axes in SVG. All shapes of one kind form one path, so a chart has few elements however large it is.

import { h } from './dom.js';
import { DAY, HOUR, MINUTE, SECOND, clock, date, wallTime } from './format.js';
import { go } from './page.js';

export const box = (x, y, width, height) => `M${x} ${y}h${width}v${height}h${-width}z`;
export const vertical = (x, top, bottom) => `M${x} ${top}V${bottom}`;
export const horizontal = (left, right, y) => `M${left} ${y}H${right}`;

const outline = (x, y, size) => box(x + 0.5, y + 0.5, size - 1, size - 1);

/** Each state has a shape as well as a color. The default is a filled square. */
const SHAPES = {
	waiting: outline,
	draining: outline,
	retried: (x, y, size) => outline(x - 2, y - 2, size + 4),
	cancelled: (x, y, size) => `${outline(x, y, size)}M${x} ${y + size}l${size} ${-size}`,
	abandoned: (x, y, size) => outline(x, y, size) + horizontal(x + size / 4, x + (3 * size) / 4, y + size / 2),
	failed: (x, y, size) => `M${x + 1} ${y + 1}l${size - 2} ${size - 2}m0 ${2 - size}l${2 - size} ${size - 2}`,
	warning: (x, y, size) => `M${x} ${y + size - 1}h${size}l${-size / 2} ${1 - size}z`,
	missed: (x, y, size, r = size / 2) => `M${x + r} ${y}l${r} ${r}l${-r} ${r}l${-r} ${-r}z`,
};

/** Collects shapes by CSS class. The classes in "order" are drawn first, in that order. */
export function drawing(...order) {
	const paths = Object.fromEntries(order.map(kind => [kind, '']));
	const labels = [];
	const add = (kind, path) => (paths[kind] = (paths[kind] ?? '') + path);
	return {
		add,
		shape: (kind, x, y, size) => add(kind, SHAPES[kind]?.(x, y, size) ?? box(x, y, size, size)),
		label(text, x, y, kind, anchor) {
			labels.push(h('text', { x, y, class: kind, 'text-anchor': anchor }, text));
		},
		/** Without a description, the picture is hidden from screen readers. */
		svg: (width, height, description, kind) =>
			h(
				'svg',
				{
					width,
					height,
					class: kind,
					role: 'img',
					'aria-label': description,
					'aria-hidden': !description,
				},
				Object.entries(paths).map(([name, d]) => (d && h('path', { class: name, d })) || null),
				labels,
			),
	};
}

const letterWidths = new Map();
let ruler;

/** Measures a letter, by default in the largest style of a label. Fonts differ between machines. */
function letterWidth(letter, style = '600 13px') {
	if (!letterWidths.has(style + letter)) {
		ruler ??= new OffscreenCanvas(1, 1).getContext('2d');
		ruler.font = `${style} ${getComputedStyle(document.body).fontFamily}`;
		letterWidths.set(style + letter, ruler.measureText(letter).width);
	}
	return letterWidths.get(style + letter);
}

/** The approximate width of a label in pixels. style is its font weight and size. */
export const textWidth = (text, style) => [...text].reduce((width, letter) => width + letterWidth(letter, style), 0);

/** Cuts a label to about this many pixels. */
export function fit(text, width) {
	if (textWidth(text) <= width) return text;
	let used = textWidth('…');
	return [...text].filter((letter, i) => (used += letterWidth(letter)) <= width || !i).join('') + '…';
}

const STEPS = [SECOND, 5 * SECOND, 15 * SECOND, MINUTE, 5 * MINUTE, 15 * MINUTE, HOUR, 3 * HOUR, 6 * HOUR, 12 * HOUR];

/** Maps times to pixels. Ticks follow the wall clock, so a day on which the clock changes has 23 or 25 hours. */
export function timeAxis(start, end, left, right, spacing, short) {
	const scale = Math.max(1, right - left) / Math.max(1, end - start);
	const x = time => Math.round(10 * (left + scale * (Math.min(Math.max(time, start), end) - start))) / 10;
	const step = STEPS.find(length => length * scale >= spacing) ?? DAY * Math.ceil(spacing / scale / DAY);
	const grain = Math.min(step, 15 * MINUTE);
	const ticks = []; // every UTC offset is a multiple of 15 minutes
	for (let time = Math.ceil(start / grain) * grain; time <= end; time += grain) {
		if (wallTime(time) % step || x(time) < left + 14 || x(time) > right - 14) continue;
		const midnight = wallTime(time) % DAY === 0;
		const length = step < MINUTE ? 8 : short && step >= HOUR ? 2 : 5;
		const text = midnight ? date(time, 0, !short ? 3 : right > 600 ? 2 : 1) : clock(time, length);
		ticks.push({ x: Math.round(x(time)) + 0.5, midnight, text });
	}
	/** Omits the labels that would leave the axis or overlap another one, such as those in "taken". Dates win. */
	function drawLabels(picture, y, taken = []) {
		for (const tick of [...ticks].sort((a, b) => b.midnight - a.midnight)) {
			const half = textWidth(tick.text) / 2;
			if (tick.x - half < left || tick.x + half > right) continue;
			if (taken.some(other => Math.abs(other.x - tick.x) < half + textWidth(other.text) / 2))
				continue;
			taken.push(tick);
			picture.label(tick.text, tick.x, y, tick.midnight && 'strong', 'middle');
		}
	}
	return { x, ticks, drawLabels, start, end };
}

/** Wraps a picture whose parts have tooltips and links. find(x, y) returns { title, href } or nothing. */
export function pointable(svg, find) {
	const target = ({ currentTarget, clientX, clientY }) => {
		const { left, top } = currentTarget.getBoundingClientRect();
		return find(clientX - left, clientY - top);
	};
	return h(
		'div',
		{
			onmousemove(event) {
				const part = target(event);
				event.currentTarget.title = part?.title ?? '';
				event.currentTarget.classList.toggle('pointing', Boolean(part?.href));
			},
			onclick: event => target(event)?.href && go(target(event).href),
		},
		svg,
	);
}
