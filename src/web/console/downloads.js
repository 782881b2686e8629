// SPDX-License-Identifier: Apache-2.0
// Downloads. A link cannot send the session token, so its address gets a ticket; see ../README.

import { call, send, session } from './api.js';
import { SECOND } from './format.js';
import { reportFailure } from './outcomes.js';
import { routeOf } from './page.js';
import { T } from './strings.js';

// A transfer is examined until one of these limits. The browser itself reports one that breaks off later.
const CHECKED_BYTES = 1 << 20;
const CHECKED_TIME = 2 * SECOND;
const CONTENT_TYPES = /^(text\/plain|application\/(octet-stream|x-tar))/;
const S = T.download;

/** Whether a link or the location names a response that the browser shows or saves by itself. */
export const isDownload = url =>
	url.origin === location.origin && /^\/(plain|v1\/tasks\/[^/]+\/(output|files))$/.test(routeOf(url));

/** A browser does not tell a page why a download has failed, so this requests its beginning. Returns the error. */
async function findRefusal(url) {
	const controller = new AbortController();
	const { signal } = controller;
	const { response, error } = await send(routeOf(url) + url.search, { signal, streams: CONTENT_TYPES });
	if (error) return error;
	const reader = response.body.getReader();
	const timer = setTimeout(() => controller.abort(), CHECKED_TIME);
	try {
		for (let size = 0; size < CHECKED_BYTES;) size += (await reader.read()).value?.length ?? Infinity;
		return null;
	} catch {
		return signal.aborted ? null : { message: S.incomplete };
	} finally {
		clearTimeout(timer);
		controller.abort();
	}
}

/** Returns the address with a ticket, or nothing after reporting a failure. */
async function addTicket(href) {
	const url = new URL(href);
	const refusal = await findRefusal(url);
	const { ticket, error } = refusal
		? { error: refusal }
		: await call('session/ticket', { path: decodeURIComponent(routeOf(url)) });
	if (error) return void reportFailure(S.title, error);
	url.searchParams.set('ticket', ticket);
	return url.href;
}

export async function followDownload(anchor) {
	const copy = anchor.cloneNode();
	const href = await addTicket(anchor.href);
	if (href) Object.assign(copy, { href }).click();
}

/** The server sends this page for a download without a ticket: one that was reloaded, or opened in another tab. */
export async function resumeDownload() {
	const href = session.token && isDownload(location) && (await addTicket(location.href));
	if (href) location.replace(href);
}
