// SPDX-License-Identifier: Apache-2.0
// The parts of a schedule's page for its parameters, and for the runs of a stored job, which has no times.

import { controls, taskSteps } from './actions.js';
import { h } from './dom.js';
import { SECOND, duration, when } from './format.js';
import { taskAddress } from './page.js';
import { T } from './strings.js';
import { joined, mark, markOf, nameLink, table } from './widgets.js';

const C = T.column;
const S = T.storedJob;

function allowedValues({ choices, pattern }) {
	if (choices)
		return joined(
			choices.map(choice => h('code', choice)),
			', ',
		);
	return pattern ? [S.matches, h('code', pattern)] : S.plainWord;
}

function defaultValue(parameter) {
	if (parameter.default == null) return S.required;
	return parameter.default ? [S.default, h('code', parameter.default)] : S.optional;
}

export const parameterTable = ({ parameters }) =>
	parameters?.length > 0 &&
	table(
		'declared stack',
		[
			[S.parameters, '20%', '', row => h('b', row.name)],
			[null, '20%', 'second', defaultValue],
			[S.allowed, '25%', 'second below', allowedValues],
			[null, 0, 'second below', row => row.description],
		],
		parameters,
		row => row.name,
	);

/** Each open failure has its own buttons, because someone may have redone the work of any of them in another way. */
export function storedRuns({ name, last, open_failures: failures = [] }) {
	const isOpen = run => failures.some(({ id }) => id && id === run.id);
	const runs = [...failures.filter(({ id }) => !last.some(run => run.id === id)), ...last];
	const title = run => run.name ?? name;
	const state = run => run.state ?? 'failed';
	if (runs.length === 0) return h('p.second', S.noRuns);
	return table(
		'stored-runs stack',
		[
			[
				T.grid.title,
				0,
				'',
				run => [
					mark(markOf(state(run))),
					run.id ? nameLink(taskAddress(run.id), title(run)) : title(run),
				],
			],
			[C.state, 110, '', run => T.ending({ ...run, state: state(run) })],
			[C.started, 110, 'right second', run => when(run.started)],
			[C.time, 90, 'right second wide', run => duration(run.run_seconds * SECOND)],
			[
				null,
				failures.length > 0 ? '28%' : 1,
				'right below',
				run =>
					isOpen(run) &&
					controls(taskSteps([{ id: run.id, state: 'failed' }]), title(run)),
			],
		],
		runs,
		run => run.id ?? run.at,
	);
}
