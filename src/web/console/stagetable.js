// SPDX-License-Identifier: Apache-2.0
// The table of a job's stages: their states, a square for each member, when they ran, and their errors.

import { controls, giveUpStep } from './actions.js';
import { drawing, pointable } from './charts.js';
import { h } from './dom.js';
import { duration, ms, now, sum, when } from './format.js';
import { amend, page, taskAddress } from './page.js';
import {
	machines,
	memberAddress,
	memberAt,
	memberName,
	predecessors,
	squareMark,
	stageAddress,
	stageMark,
} from './stages.js';
import { T } from './strings.js';
import { link, mark, nameLink, second, table, taskDetail, withLinks } from './widgets.js';

const ZOOM = 100; // a click on a square of several members opens this many squares
const MAX_IN_COLUMN = 24; // more squares get a line of their own
const MAX_LARGE = 600; // more squares are drawn smaller
const COLUMN_WIDTH = 170; // pixels, as in style.css
const INDENT = 23;
const MIN_BAR = 1; // percent
const S = T.job;
const C = T.column;

function squares(job, stage, width) {
	const { states, numbers } = stage;
	const pitch = states.length <= MAX_LARGE ? 14 : page.narrow ? 8 : 10;
	const perRow = Math.floor(width / pitch);
	const picture = drawing('waiting', 'done');
	[...states].forEach((state, i) => {
		const at = [(i % perRow) * pitch, Math.floor(i / perRow) * pitch + 2, Math.floor(0.8 * pitch)];
		picture.shape(squareMark(state), ...at);
		if ('RW'.includes(state)) picture.shape('retried', ...at);
	});
	const find = (x, y) => {
		const i = Math.floor(y / pitch) * perRow + Math.floor(x / pitch);
		if (x >= perRow * pitch || !states[i]) return null;
		const member = square => memberAt(numbers, square * job.per_square);
		const part = { first: member(i - (i % ZOOM)), last: member(i - (i % ZOOM) + ZOOM) };
		return {
			title: `${memberName(stage, member(i))}: ${S.legend[squareMark(states[i])]}`,
			href: job.per_square > 1 ? amend(part) : memberAddress(job, stage, member(i)),
		};
	};
	return pointable(
		picture.svg(width, Math.ceil(states.length / perRow) * pitch, T.doneOf(stage.done, stage.size)),
		find,
	);
}

/** Returns a function that gives a stage's start and end on a clock that stands still between the tries of the job. */
function workClock({ tries = [] }) {
	const started = tries.filter(each => each.started);
	const pauses = started.slice(1).map((next, i) => [ms(started[i].ended), ms(next.started)]);
	const read = time => time - sum(pauses.map(([from, to]) => Math.max(0, Math.min(time, to) - from)));
	return stage => [read(ms(stage.started)), read(ms(stage.ended ?? now()))];
}

function timeBar(stage, [from, to], start, end) {
	const percent = time => ((100 - MIN_BAR) * (time - start)) / (end - start || 1);
	return h(
		'svg.time',
		{ width: '100%', height: 8, role: 'img', 'aria-label': T.since(when(stage.started, 8)) },
		h('rect', {
			class: stage.failed ? 'bad' : stage.ended ? 'done' : 'running',
			x: percent(from) + '%',
			width: Math.max(MIN_BAR, percent(to) - percent(from)) + '%',
			height: 8,
		}),
	);
}

/** The failed members whose errors are rare, have expired, or were not in the sample. */
const countUnlisted = ({ failed, errors = [] }) => failed - sum(errors.map(error => error.count));

/** An error, with a link to the output of the first member that has it. */
export const errorLine = (stage, error) =>
	h(
		'p.error',
		link(taskAddress(error.id), memberName(stage, error.member)),
		error.item != null && taskDetail(error, memberName(stage, error.member)),
		error.count > 1 && [' ', second(S.andMore(error.count - 1, countUnlisted(stage) > 0))],
		' ',
		h('span.red', T.failure(error)),
	);

function errorLines(job, stage) {
	const { errors = [], failed } = stage;
	const others = countUnlisted(stage);
	return [
		errors.map(error => (stage.size > 1 ? errorLine(stage, error) : h('p.red', T.failure(error)))),
		(others > 0 || failed > errors.length) &&
			h('p.second', link(stageAddress(job, stage, 'failed'), S.listFailed(failed, others))),
	];
}

/** The suffix of a stage is "/NAME", or empty if the job is a plain array. */
function giveUpControl(job, { failed, suffix }) {
	const step = failed > 0 && suffix != null && giveUpStep(job.task, suffix.slice(1) || '[*]');
	return step && controls([step], job.task.name);
}

function nameCell(job, stage) {
	const after = predecessors(stage).map(i => job.stages[i].name);
	const target = stageAddress(job, stage);
	return [
		mark(stageMark(stage)),
		target ? nameLink(target, stage.name) : h('b', stage.name),
		stage.final && [' ', second(S.final)],
		after.length > 0 && h('span.unseen', S.after(after)),
	];
}

/** width is the room for the table in pixels. */
export function stageTable(job, width) {
	const spanOf = workClock(job);
	const times = job.stages.filter(stage => stage.started).flatMap(spanOf);
	const isLarge = stage => stage.workers || stage.size > MAX_IN_COLUMN;
	return table(
		'stages',
		[
			[C.stage, 0, '', stage => nameCell(job, stage)],
			[C.state, 0, 'second', stage => S.stage(stage, job.task.state)],
			[
				C.size,
				0,
				'',
				stage => stage.size > 1 && !isLarge(stage) && squares(job, stage, COLUMN_WIDTH),
			],
			[
				C.ran,
				0,
				'',
				stage =>
					stage.started &&
					timeBar(stage, spanOf(stage), Math.min(...times), Math.max(...times)),
			],
			[
				C.time,
				0,
				'right second',
				stage => stage.started && duration(spanOf(stage)[1] - spanOf(stage)[0]),
			],
			[
				null,
				0,
				'',
				stage => [
					stage.description && h('p.second', withLinks(stage.description)),
					errorLines(job, stage),
					giveUpControl(job, stage),
					stage.workers
						? machines(job, stage)
						: isLarge(stage) && squares(job, stage, width - INDENT),
				],
			],
		],
		job.stages,
		stage => stage.first,
		job.stages_more > 0 && S.merged(job.stages_more),
	);
}
