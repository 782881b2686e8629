// SPDX-License-Identifier: Apache-2.0
// Describes elements, and updates the document in place so that focus, selection and scroll positions survive.
// This is the only module that creates nodes. It never parses markup, so text from the cluster cannot become code.

const SVG = 'http://www.w3.org/2000/svg';

/** Control characters except tab and line feed, and Unicode's direction marks, which can disguise text. */
export const HIDDEN = /[\0-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** Replaces hidden characters with escapes such as \x1b. */
export const visible = text =>
	String(text).replace(HIDDEN, character => {
		const code = character.charCodeAt(0);
		return code < 256
			? '\\x' + code.toString(16).padStart(2, '0')
			: '\\u' + code.toString(16).padStart(4, '0');
	});

const present = value => value != null && value !== false;

/** What h() returns. Data from the cluster can have the same members, but it cannot have this class. */
class Description {}

/** The class of every object in a reply, parts of which are JSON exactly as a user has written it. */
class Data {}

/** Returns parsed JSON after changing the class of its objects, so that h() never takes one for attributes. */
export function asData(value) {
	if (value instanceof Object) {
		Object.values(value).forEach(asData);
		if (!Array.isArray(value)) Object.setPrototypeOf(value, Data.prototype);
	}
	return value;
}

/** Turns any object but a description into text. */
const inert = value => (value instanceof Object && !(value instanceof Description) ? JSON.stringify(value) : value);

/**
 * Describes an element: h('td.number', { title }, 'text', child). Attributes are optional; "key" identifies the
 * element among its siblings, "on..." are handlers, and ".value" is the exact text of a field. Lists of children are
 * flattened; null and false are omitted.
 */
export function h(selector, ...children) {
	const [tag, ...classes] = selector.split('.');
	const { key, ...attributes } = children[0]?.constructor === Object ? children.shift() : {};
	attributes.class = [...classes, attributes.class].filter(Boolean).join(' ') || null;
	children = children.flat(Infinity).filter(present).map(inert);
	return Object.assign(new Description(), { tag, selector, key, attributes, children });
}

/** Text that the user has just typed is not assigned again, which could disturb an input method. */
function setText(field, text) {
	if (text != null && field.value !== text) field.value = text;
}

/** The result of a handler is dropped, because the browser would take false for preventDefault(). */
const asListener = handler => (handler ? event => void handler(event) : null);

function setAttributes(element, attributes) {
	const old = element.described?.attributes ?? {};
	for (const name in { ...old, ...attributes }) {
		const value = attributes[name];
		if (value === old[name] || name === '.value') continue;
		if (name.startsWith('on')) element[name] = asListener(value);
		else if (name === 'checked') element[name] = value;
		else if (present(value)) element.setAttribute(name, visible(value));
		else element.removeAttribute(name);
	}
}

/** Whether the pointer or a text selection is in a list, whose rows must then stay. A finger does not hover. */
function isInUse(list) {
	const selection = getSelection();
	return (
		(list.matches(':hover') && !matchMedia('(pointer: coarse)').matches) ||
		(!selection.isCollapsed && selection.containsNode(list, true))
	);
}

/** Returns a name for a child that is unique among the siblings that were passed with the same counts. */
function identify(child, counts) {
	const kind = `${child?.selector} ${child?.key} `;
	return kind + (counts[kind] = (counts[kind] ?? 0) + 1);
}

/** Returns the rows in their present order, with new ones last. Rows that no longer exist stay, marked as gone. */
function keepOrder(list, rows) {
	const oldCounts = {};
	const newCounts = {};
	const byKey = new Map(rows.map(row => [identify(row, newCounts), row]));
	const kept = [...list.children].map(({ described: old }) => {
		const id = identify(old, oldCounts);
		const row = byKey.get(id) ?? { ...old, attributes: { ...old.attributes, class: 'gone' } };
		byKey.delete(id);
		return row;
	});
	return [...kept, ...byKey.values()].slice(0, Math.max(kept.length, rows.length));
}

function createNode(parent, tag) {
	if (!tag) return new Text();
	const isSvg = tag === 'svg' || parent.namespaceURI === SVG;
	return isSvg ? document.createElementNS(SVG, tag) : document.createElement(tag);
}

/** Makes the children of parent match the descriptions. */
export function update(parent, children) {
	// A new list is not examined, because that would force a layout of the half-built page.
	if (parent.localName === 'tbody' && parent.firstChild && isInUse(parent))
		children = keepOrder(parent, children);
	const oldCounts = {};
	const newCounts = {};
	const unused = new Map([...parent.childNodes].map(node => [identify(node.described, oldCounts), node]));
	const nodes = children.map(child => {
		const id = identify(child, newCounts);
		const node = unused.get(id) ?? createNode(parent, child.tag);
		unused.delete(id);
		return node;
	});
	unused.forEach(node => node.remove());

	let position = parent.firstChild;
	nodes.forEach((node, i) => {
		const child = children[i];
		// Moving a node would take the focus from it, so the nodes that are in its way move instead.
		if (node === position || node.contains(document.activeElement)) position = node.nextSibling;
		else parent.insertBefore(node, position);
		if (node.described === child) return;
		if (child.tag) {
			setAttributes(node, child.attributes);
			update(node, child.children);
			setText(node, child.attributes['.value']); // a list needs its options first
		} else {
			node.data = visible(child);
		}
		node.described = child;
	});
}
