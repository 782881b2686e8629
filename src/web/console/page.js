// SPDX-License-Identifier: Apache-2.0
// The state that all modules share. Whatever the user has chosen is in the address.

export const page = {
	width: 0, // available to a view, in pixels
	narrow: false, // the layout for phones
	clockOffset: 0, // the cluster's clock minus the browser's, in milliseconds
	status: {}, // the server's last status event
	toast: '', // confirms that a command was copied
	resolvedTimes: new Map(), // those of range.js, which last for one visit to a view
	redraw() {}, // set by app.js
};

/** The path below which a reverse proxy serves the console, such as /zkq, or ''. Modules are in console/VERSION. */
export const ROOT = new URL('../..', import.meta.url).pathname.slice(0, -1);

/** The path of a URL or of the location as zkq web sees it. */
export const routeOf = ({ pathname }) => pathname.slice(ROOT.length);

/** The page of self-service users, who may use neither the event stream nor any method. */
export const isStartPage = () => routeOf(location) === '/start';

export const param = name => new URLSearchParams(location.search).get(name) || undefined;

/** The ID or name in a path such as /job/ID. Unlike decodeURIComponent(), this accepts invalid escapes. */
export const pathId = () => new URLSearchParams('id=' + routeOf(location).split('/')[2]).get('id');

function queryString(params) {
	const query = String(new URLSearchParams(Object.entries(params).filter(([, value]) => value)));
	return query && '?' + query;
}

/** The address of a view, with the settings that apply to all views. */
export const address = (path, params) =>
	ROOT + path + queryString({ utc: param('utc'), keys: param('keys'), ...params });
export const taskAddress = id => address('/task/' + encodeURIComponent(id));
export const jobAddress = id => address('/job/' + encodeURIComponent(id));
export const workerAddress = name => address('/worker/' + encodeURIComponent(name));
export const queueAddress = name => address('/queue/' + encodeURIComponent(name));
export const downloadAddress = (id, resource, params = {}) =>
	`${ROOT}/v1/tasks/${encodeURIComponent(id)}/${resource}${queryString(params)}`;

/** The current address with some parameters changed. A false value removes its parameter. */
export const amend = params =>
	location.pathname + queryString({ ...Object.fromEntries(new URLSearchParams(location.search)), ...params });
export const toggled = (name, value = '1') => amend({ [name]: param(name) !== value && value }) + location.hash;

/** Shows another address. With replace, Back does not return to the current one. */
export function go(url, replace) {
	const oldPath = location.pathname;
	history.replaceState({ scrollY }, '');
	history[replace ? 'replaceState' : 'pushState'](null, '', url);
	page.redraw();
	if (location.pathname === oldPath) return;
	scrollTo(0, 0);
	document.querySelector('main').focus({ preventScroll: true });
}

/** The search dialog is open while the address has a query, which may be a space. */
export const setQuery = q => go(amend({ q }) + location.hash, Boolean(param('q')));
