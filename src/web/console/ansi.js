// SPDX-License-Identifier: Apache-2.0
// Shows a line of a task's output in the colors that its escape sequences ask for.

import { h } from './dom.js';

const MAX_STYLED = 9; // colored parts of a line; with the window in output.js, fewer than 3,000 elements
const COLORS = ['second', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];

/** Reduces the rest of a 256-color or RGB sequence to one of the eight basic colors. */
function extendedColor(codes) {
	const [index, ...rest] = codes.splice(0, codes.shift() === 5 ? 1 : 3);
	if (!rest.length && (index < 16 || index > 231)) return index < 16 ? index % 8 : 0;
	const rgb = rest.length ? [index, ...rest] : [36, 6, 1].map(unit => Math.floor((index - 16) / unit) % 6);
	return rgb.reduce((color, value, bit) => color | ((value > Math.max(...rgb) / 2) << bit), 0);
}

/** Applies the color and weight of ANSI sequences. Other escape sequences stay in the text, and become visible. */
export function styled(text) {
	let color = '';
	let bold = false;
	let count = 0;
	return text.split(/\x1b\[([\d;]*)m/).map((part, i) => {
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
