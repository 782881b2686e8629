// SPDX-License-Identifier: Apache-2.0
// Draws the dependencies between stages. Edges share a line only if they have the same source, and
// no edge passes through a stage, so each can be followed from end to end.
//
// A layout sets x and y (the center of the mark) and labelX of each node. It returns { width, height, route }, where
// route(from, to) is the path of an edge.

import { drawing, textWidth } from './charts.js';
import { h } from './dom.js';
import { sum } from './format.js';
import { page } from './page.js';
import { edgeStyle, predecessors, stageAddress, stageMark } from './stages.js';
import { T } from './strings.js';

// In pixels:
const MARK = 10;
const CLEARANCE = 8; // between the center of a mark and its edges
const LABEL = 12; // between the center of a mark and its name
const ROW = 26;
const LANE = 13; // between parallel edges
const MIN_LANE = 8;
const MAX_LANE = 24;
const MIN_GAP = 44; // between columns
const MAX_GAP = 88;
const MAX_HEIGHT = 320; // of columns, which push the table down
const LABEL_STYLE = '500 12px'; // as in style.css
const SWEEPS = 5;

let pointed; // the position of the stage under the pointer

/** A final stage waits for all ordinary ones. Its edges come from those that no other ordinary stage follows. */
function connect(stages) {
	const nodes = stages.map((stage, index) => ({ stage, index, width: textWidth(stage.name, LABEL_STYLE) }));
	const ordinary = nodes.filter(node => !node.stage.final);
	const followed = new Set(ordinary.flatMap(node => predecessors(node.stage)));
	const leaves = ordinary.filter(node => !followed.has(node.index));
	for (const node of nodes) {
		const named = predecessors(node.stage).map(i => nodes[i]);
		const followsAll = node.stage.final && !named.some(other => other.stage.final);
		node.before = [...new Set([...named, ...(followsAll ? leaves : [])])];
	}
	for (const node of nodes) node.after = nodes.filter(other => other.before.includes(node));
	return nodes;
}

const mean = values => sum(values) / values.length;

/** Gives each node a slot in the column after its predecessors, and one in each column that its edges skip. */
function assignSlots(nodes) {
	const columns = [];
	for (const node of nodes) node.level = Math.max(0, ...node.before.map(other => other.level + 1));
	for (const node of nodes) {
		const end = Math.max(node.level + 1, ...node.after.map(other => other.level));
		node.slots = [];
		for (let level = node.level; level < end; level++) {
			const isOwn = level === node.level;
			const left = (isOwn ? node.before : [node]).map(from => from.slots[level - 1]);
			const slot = {
				y: 0,
				width: isOwn ? node.width : 0,
				height: isOwn ? ROW : LANE,
				left,
				right: [],
			};
			left.forEach(other => other.right.push(slot));
			(columns[level] ??= []).push((node.slots[level] = slot));
		}
	}
	return columns;
}

/** Moves each slot of a column toward its neighbors on one side. Slots that would overlap move as a block. */
function align(column, side) {
	for (const slot of column) if (slot[side].length) slot.y = mean(slot[side].map(other => other.y));
	column.sort((a, b) => a.y - b.y);
	const blocks = [];
	const shiftOf = block => mean(block.map(slot => slot.y - slot.packed));
	let top = 0;
	for (const slot of column) {
		let block = [slot];
		slot.packed = top + slot.height / 2;
		top += slot.height;
		while (blocks.length && shiftOf(blocks.at(-1)) > shiftOf(block)) block = [...blocks.pop(), ...block];
		blocks.push(block);
	}
	for (const block of blocks) {
		const shift = shiftOf(block);
		block.forEach(slot => (slot.y = Math.round(slot.packed + shift)));
	}
}

/** From left to right. Returns nothing if that does not fit. */
function layOutColumns(nodes) {
	const columns = assignSlots(nodes);
	const widths = columns.map(column => 2 * CLEARANCE + LABEL + Math.max(...column.map(slot => slot.width)));
	const gap = Math.min(MAX_GAP, (page.width - sum(widths)) / (columns.length - 1));
	if (gap < MIN_GAP) return null;
	for (let sweep = 0; sweep < SWEEPS; sweep++)
		for (const column of sweep % 2 ? [...columns].reverse() : columns)
			align(column, sweep % 2 ? 'right' : 'left');
	const top = Math.min(...columns.map(column => column[0].y)) - ROW / 2 - 0.5;
	const height = Math.max(...columns.map(column => column.at(-1).y)) + ROW / 2 - top;
	const left = level => Math.round(sum(widths.slice(0, level)) + level * gap);
	for (const node of nodes) {
		const x = left(node.level) + CLEARANCE;
		Object.assign(node, { x, y: node.slots[node.level].y - top, labelX: x + LABEL });
	}
	function route(from, to) {
		let path = `M${from.labelX + from.width + MARK / 2} ${from.y}`;
		for (let level = from.level + 1; level <= to.level; level++) {
			const rise = (level < to.level ? from : to).slots[level].y - from.slots[level - 1].y;
			path += !rise
				? `H${left(level)}`
				: `H${left(level) - gap}c${gap / 2} 0 ${gap / 2} ${rise} ${gap} ${rise}`;
		}
		return path;
	}
	return height <= MAX_HEIGHT && { width: left(columns.length) - gap, height, route };
}

/** Orders the nodes so that each closely follows its predecessors, which keeps edges short. */
function assignRows(nodes) {
	const rows = [];
	function visit(node) {
		if (node.row != null) return;
		node.before.forEach(visit);
		node.row = rows.push(node) - 1;
	}
	nodes.filter(node => !node.after.length).forEach(visit);
	return rows;
}

/** From top to bottom, with a row for each stage. A stage keeps its lane until its last successor. */
function layOutRows(nodes) {
	const lastRows = []; // by lane
	for (const node of assignRows(nodes)) {
		const inherited = lastRows.lastIndexOf(node.row);
		node.lane = inherited >= 0 ? inherited : [...lastRows, -1].findIndex(row => row < node.row);
		lastRows[node.lane] = Math.max(node.row, ...node.after.map(other => other.row));
		node.lastLane = lastRows.findLastIndex(row => row >= node.row);
	}
	const room = page.width - 2 * LABEL - Math.max(...nodes.map(node => node.width));
	const pitch = Math.max(MIN_LANE, Math.min(MAX_LANE, Math.floor(room / lastRows.length)));
	const x = lane => CLEARANCE + lane * pitch + 0.5;
	for (const node of nodes)
		Object.assign(node, {
			x: x(node.lane),
			y: (node.row + 0.5) * ROW + 0.5,
			labelX: x(node.lastLane) + LABEL,
		});
	function route(from, to) {
		const start = `M${from.x} ${from.y + CLEARANCE}`;
		if (from.x === to.x) return `${start}V${to.y - CLEARANCE}`;
		// A slanted branch cannot be mistaken for a crossing.
		const end = to.x - Math.sign(to.x - from.x) * (CLEARANCE - 1);
		return `${start}V${to.y - ROW + CLEARANCE}Q${from.x} ${to.y - CLEARANCE} ${end} ${to.y - 2}`;
	}
	const width = Math.max(...nodes.map(node => node.labelX + node.width)) + MARK;
	return { width, height: nodes.length * ROW, route, isTall: true };
}

function point(index) {
	pointed = index;
	page.redraw();
}

/** The table has the same links for the keyboard. */
function drawNode(job, { stage, index, x, y, labelX }) {
	const picture = drawing();
	picture.shape(stageMark(stage), x - MARK / 2, y - MARK / 2, MARK);
	picture.label(stage.name, labelX, y + 4, stage.failed ? 'red' : 'strong');
	return h(
		'a',
		{
			href: stageAddress(job, stage),
			tabindex: -1,
			onmouseenter: () => point(index),
			onmouseleave: () => point(),
			onclick: () => void (pointed = null),
		},
		picture.svg().children,
	);
}

/**
 * Returns { picture, width, isTall }, or {} if there is no edge. An edge is dotted if its target also runs after a
 * failure, and dashed if its source may have nothing to do. Pointing at a stage emphasizes its edges.
 */
export function graph(job) {
	const nodes = connect(job.stages);
	if (!nodes.some(node => node.before.length)) return {};
	const { width, height, route, isTall } = layOutColumns(nodes) || layOutRows(nodes);
	const edges = nodes.flatMap(to => to.before.map(from => ({ from, to })));
	const drawEdge = (selector, { from, to }) =>
		h(selector, { class: edgeStyle(to.stage, from.index), d: route(from, to) });
	const picture = h(
		'div.graph',
		h(
			'svg',
			{ width, height, role: 'group', 'aria-label': T.job.graph },
			edges.map(edge => drawEdge('path.edge', edge)),
			edges
				.filter(({ from, to }) => [from.index, to.index].includes(pointed))
				.map(edge => drawEdge('path.pointed', edge)),
			nodes.map(node => drawNode(job, node)),
		),
	);
	return { picture, width, isTall };
}
