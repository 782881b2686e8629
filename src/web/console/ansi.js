// SPDX-License-Identifier: Apache-2.0
// Shows a line of a task's output in the colors that its escape sequences ask for.

import { h } from './dom.js';

const MAX_STYLED = 32; // colored parts of a line; each is an element, and the document has thousands of lines
const COLORS = ['second', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];

// ECMA-48: a control sequence, a control string such as a window title, any other escape, or the bell and the shifts.
// The end of a line can cut each of them short.
const CONTROL = /\x1b\[[ -?]*[@-~]?|\x1b[\]PX^_][^\x07\x1b]*|\x1b[ -/]*[0-~]?|[\x07\x0e\x0f]/g;
const STYLE = /\x1b\[([\d;]*)m/;
const TO_FIRST_COLUMN = /\x1b\[[01]?G/;

/** Keeps the last version of a rewritten line, applies backspaces, and drops all sequences except styles. */
function simplify(text) {
	const version = text.split(TO_FIRST_COLUMN).findLast(part => part.replace(CONTROL, '')) ?? '';
	const kept = [];
	for (const [part] of version.matchAll(new RegExp(CONTROL.source + '|.', 'gsu'))) {
		if (part === '\b') kept.pop();
		else if (STYLE.test(part) || part.search(CONTROL) < 0) kept.push(part);
	}
	return kept.join('');
}

/** Reduces the rest of a 256-color or RGB sequence to one of the eight basic colors. */
function extendedColor(codes) {
	const [index, ...rest] = codes.splice(0, codes.shift() === 5 ? 1 : 3);
	if (!rest.length && (index < 16 || index > 231)) return index < 16 ? index % 8 : 0;
	const rgb = rest.length ? [index, ...rest] : [36, 6, 1].map(unit => Math.floor((index - 16) / unit) % 6);
	return rgb.reduce((color, value, bit) => color | ((value > Math.max(...rgb) / 2) << bit), 0);
}

/** Applies the color and weight of ANSI sequences. */
export function styled(text) {
	if (!/[\0-\x1f]/.test(text)) return text;
	let color = '';
	let bold = false;
	let count = 0;
	return simplify(text)
		.split(STYLE)
		.map((part, i) => {
			if (i % 2 === 0)
				return part && (color || bold) && count++ < MAX_STYLED
					? h('span', { class: color + (bold ? ' bold' : '') }, part)
					: part || null;
			for (const codes = part.split(';').map(Number); codes.length;) {
				const code = codes.shift();
				const extended = (code === 38 || code === 48) && extendedColor(codes);
				if (code === 0 || code === 1 || code === 22) bold = code === 1;
				if (code === 0 || code === 39) color = '';
				else if (code === 38) color = COLORS[extended];
				else if (/^[39][0-7]$/.test(code)) color = COLORS[code % 10];
			}
			return null;
		});
}
