/* SPDX-License-Identifier: Apache-2.0 */
/*
 * access.c: the Host and Origin checks, the cookie, and bearer tokens.
 */
#include "config.h"

#include "web/access.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <utlist.h>

#include "base/credential.h"
#include "base/words.h"
#include "core/util/alloc.h"
#include "io/timer.h"
#include "web/link_key.h"
#include "web/settings.h"

/* Unknown access keys are checked at this pace, so that guessing costs ZooKeeper at most 200 reads per second. */
#define CHECK_INTERVAL_MS 5
/* As for other requests; the default of admin.keys is meant for reading a whole tree. */
#define CHECK_TIMEOUT_S 10
/* The link key outlives a restart of the browser, so the cookie may, too: 30 days. */
#define COOKIE_SECONDS 2592000
/* A submitter has at most 256 bytes. */
#define BY_SIZE 257
#define KEY_NAME_MAX 64
/* Holds any link key. An unauthenticated client must not keep the JSON parser busy. */
#define SIGN_IN_BYTES_MAX 8192

/* An access key that has no session and must be compared with the keys of the tree first. */
struct key_check {
	struct key_check *prev, *next; /* prev is NULL unless the check waits for its turn */
	struct exchange *exchange;
	access_granted_fn *on_granted;
	char by[BY_SIZE];
	char keys[CREDENTIAL_SIZE];
};

static struct key_check *waiting_checks;
static struct timer *check_timer;

/* ---- Host and Origin ---- */

/* The port is ignored, because a tunnel or a proxy may use another one. */
static bool
is_allowed_host(const char *host)
{
	const size_t len = host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":");

	for (int i = 0; i < settings.allowed_hosts.count; i++) {
		const char *allowed = settings.allowed_hosts.items[i];

		if (strlen(allowed) == len && strncasecmp(allowed, host, len) == 0)
			return true;
	}
	return false;
}

/* The port counts here: SameSite does not keep out a page from another port of the same host. */
static bool
is_own_origin(const char *origin, const char *host)
{
	const char *authority = strstr(origin, "://");

	return authority && strcasecmp(authority + 3, host) == 0;
}

bool
access_check_site(struct exchange *exchange)
{
	const char *host = http_request_header(exchange->http, "Host");
	const char *origin = http_request_header(exchange->http, "Origin");

	if (!host || !is_allowed_host(host))
		return exchange_fail(exchange, "Forbidden",
		    "unknown host name '%.100s'; to allow it, start zkq web with --allow-host", host ? host : "");
	if (origin && !is_own_origin(origin, host))
		return exchange_fail(exchange, "Forbidden",
		    "requests from the origin '%.100s' are not allowed; a proxy must pass on the Host header", origin);
	return true;
}

/* ---- the cookie ---- */

/* Browsers do not separate cookies by port, so the name does. */
static char *
make_cookie_prefix(const struct exchange *exchange)
{
	const char *host = http_request_header(exchange->http, "Host"), *colon = strrchr(host, ':');

	return xasprintf("zkq_%d=", colon && !strchr(colon, ']') ? atoi(colon + 1) : 0);
}

static bool
has_valid_cookie(const struct exchange *exchange)
{
	char *prefix = make_cookie_prefix(exchange);
	bool valid = false;

	link_key_refresh();
	for (const char *at = http_request_header(exchange->http, "Cookie"); at && (at = strstr(at, prefix)); at++)
		valid |= link_key_cookie_matches(at + strlen(prefix));
	free(prefix);
	return valid;
}

static void
set_cookie(const struct exchange *exchange, const char *value)
{
	const char *origin = http_request_header(exchange->http, "Origin");
	const bool secure = settings.tls_cert || (origin && has_prefix(origin, "https:"));
	char *prefix = make_cookie_prefix(exchange);
	char *header = xasprintf("%s%s; Path=/; Max-Age=%d; HttpOnly; SameSite=Strict%s", prefix, value,
	    *value ? COOKIE_SECONDS : 0, secure ? "; Secure" : "");

	http_header(exchange->http, "Set-Cookie", header);
	free(header);
	free(prefix);
}

static bool
sign_in(struct exchange *exchange)
{
	size_t len;
	const char *text = http_body(exchange->http, &len);
	json_t *body = len <= SIGN_IN_BYTES_MAX ? json_loadb(text, len, JSON_REJECT_DUPLICATES, NULL) : NULL;

	if (len && !body)
		return exchange_fail(exchange, "Usage", "the request body must be a JSON object of at most %d bytes",
		    SIGN_IN_BYTES_MAX);
	link_key_refresh();
	const bool given = get_string(body, "key"), valid = given && link_key_matches(get_string(body, "key"));
	json_decref(body);
	if (!valid)
		return exchange_fail(exchange, "Unauthorized", "%s; 'zkq web --print-link' prints the link",
		    given ? "wrong link key" : "the body must have the link key as its member \"key\"");
	set_cookie(exchange, link_key_cookie());
	return true;
}

void
serve_session(struct exchange *exchange)
{
	const char *method = http_method(exchange->http);

	if (strcmp(method, "GET") == 0 && !has_valid_cookie(exchange)) {
		exchange_fail(exchange, "Unauthorized", "not signed in; open the link that zkq web has printed");
		return;
	}
	if (strcmp(method, "POST") == 0 && !sign_in(exchange))
		return;
	if (strcmp(method, "DELETE") == 0)
		set_cookie(exchange, "");
	json_auto_t *reply = json_pack("{ss sb}", "schema", "zkq.session/1", "allow_actions", settings.allow_actions);
	exchange_reply(exchange, 200, reply);
}

/* ---- sessions ---- */

/* Returns false after ending the exchange. */
static bool
open_session(struct exchange *exchange, const struct identity *identity)
{
	const char *why;

	session_release(exchange->session, 0);
	exchange->session = session_open(identity, &why);
	return exchange->session || exchange_fail(exchange, "Overloaded", "%s", why);
}

/*
 * Returns the identity of a request with the cookie or the link key. It points to by. Only browsers share the budget of
 * reads; a program with the link key reads like any other client.
 */
static struct identity
own_identity(const struct exchange *exchange, bool browser, char by[BY_SIZE])
{
	const char *user = http_request_header(exchange->http, "X-Forwarded-User");
	const int flags = (browser ? ZKQ_PACE_READS : 0) | (settings.allow_actions ? 0 : ZKQ_READ_ONLY);

	/* All viewers share one session. Only a request that may be an action needs one in the name of its user. */
	if (!settings.behind_proxy || !settings.allow_actions || strcmp(http_method(exchange->http), "GET") == 0)
		user = NULL;
	snprintf(by, BY_SIZE, "%.64s@%.64s (HTTP %s%s%.64s)", settings.user, settings.host, browser ? "console" : "API",
	    user ? ", for " : "", user ? user : "");
	return (struct identity){ .keys = link_key_access_keys(), .by = by, .flags = flags, .reserved = !user };
}

static bool
open_own_session(struct exchange *exchange, bool browser)
{
	char by[BY_SIZE];
	const struct identity identity = own_identity(exchange, browser, by);

	exchange->by_link = true;
	return open_session(exchange, &identity);
}

struct session *
access_viewer_session(struct exchange *exchange)
{
	char by[BY_SIZE];
	const char *why;

	exchange->by_link = has_valid_cookie(exchange);
	const struct identity identity = own_identity(exchange, true, by);
	return exchange->by_link ? session_open(&identity, &why) : NULL;
}

/* ---- access keys ---- */

/*
 * Converts a token to one key per line, and returns whether it has the form of access keys. The lines of a key file may
 * be separated by spaces or commas, since a header cannot contain a newline.
 */
static bool
parse_keys(const char *token, struct key_check *check)
{
	static const char scheme[] = "digest:";
	const size_t scheme_len = strlen(scheme);
	char *end = check->keys;
	int count = 1;

	if (strncmp(token, scheme, scheme_len) != 0 || strlen(token) >= sizeof check->keys)
		return false;
	for (const char *at = token; *at;) {
		const size_t gap = strspn(at, " ,");

		if (gap && strncmp(at + gap, scheme, scheme_len) == 0) {
			*end++ = '\n';
			at += gap;
			count++;
		}
		if ((unsigned char)*at < ' ' || (unsigned char)*at > '~')
			return false;
		*end++ = *at++;
	}
	return count <= CREDENTIAL_KEYS_MAX;
}

/* Names the submitter after an access key. name ends at a colon. */
static void
set_submitter(struct key_check *check, const char *name)
{
	snprintf(check->by, sizeof check->by, "%.*s@%.64s (HTTP API)", (int)MIN(strcspn(name, ":"), KEY_NAME_MAX), name,
	    settings.host);
}

static void
grant_key(struct exchange *exchange)
{
	access_granted_fn *on_granted = ((struct key_check *)exchange->state)->on_granted;

	free(exchange->state);
	exchange->state = NULL;
	exchange->on_free = NULL;
	on_granted(exchange);
}

/* Returns identity.owner for an item of admin.keys. All keys of a queue use one share of the server's limits. */
static const char *
find_owner(const json_t *key)
{
	if (has_string(key, "role", "admin"))
		return NULL;
	return get_string_or(key, "queue", get_string(key, "name"));
}

static void
on_tree_keys(struct exchange *exchange, json_t *reply)
{
	struct key_check *check = exchange->state;
	const json_t *keys = json_object_get(reply, "items");
	struct identity identity = { .keys = check->keys, .by = check->by };
	bool known = false;

	if (exchange_pass_error(exchange, reply))
		return;
	/* A token may also contain wrong keys, whose names prove nothing. */
	for (size_t i = 0; !known && i < json_array_size(keys); i++) {
		const json_t *key = json_array_get(keys, i);

		known = get_bool(key, "known");
		if (known) {
			set_submitter(check, get_string(key, "key"));
			identity.owner = find_owner(key);
		}
	}
	if (json_array_size(keys) == 0)
		exchange_fail(exchange, "Unauthorized",
		    "the tree has no access keys; use the key in the link of zkq web as the bearer token");
	else if (!known)
		exchange_fail(exchange, "Unauthorized", "the bearer token is not an access key of this tree");
	else if (open_session(exchange, &identity))
		grant_key(exchange);
}

static void
dequeue_check(struct exchange *exchange)
{
	struct key_check *check = exchange->state;

	if (check->prev)
		DL_DELETE(waiting_checks, check);
	check->prev = NULL;
}

/* The root of a tree lists the hashes of its keys, so a wrong key is recognized without getting a session. */
static void
on_check_due(void *context)
{
	static const struct identity keyless = {
		.keys = "", .by = "zkq-web", .flags = ZKQ_READ_ONLY, .reserved = true
	};
	struct key_check *check = waiting_checks;

	(void)context;
	if (!check) {
		timer_free(check_timer);
		check_timer = NULL;
		return;
	}
	timer_set(check_timer, CHECK_INTERVAL_MS);
	dequeue_check(check->exchange);
	if (open_session(check->exchange, &keyless))
		exchange_call(check->exchange, "admin.keys",
		    json_pack("{ss si}", "keys", check->keys, "timeout_seconds", CHECK_TIMEOUT_S), on_tree_keys);
}

static void
authenticate_key(struct exchange *exchange, const char *token, access_granted_fn *on_granted)
{
	struct key_check *check = exchange->state = xcalloc(1, sizeof *check);

	check->exchange = exchange;
	check->on_granted = on_granted;
	if (!parse_keys(token, check)) {
		exchange_fail(exchange, "Unauthorized",
		    "the bearer token is neither an access key (digest:NAME:SECRET) nor the key in the link "
		    "of zkq web");
		return;
	}
	const struct identity identity = { .keys = check->keys, .by = check->by };
	bool was_valid = false;
	/* Sessions are opened only in the name of a verified key, which may be any key of the token. */
	for (const char *key = check->keys; key; key = strchr(key + 1, '\n')) {
		set_submitter(check, strchr(key, ':') + 1);
		exchange->session = session_find(&identity);
		if (exchange->session) {
			grant_key(exchange);
			return;
		}
		was_valid |= session_was_opened(&identity);
	}
	/* A key that was valid before may have been revoked, but it does not wait behind a flood of wrong ones. */
	if (was_valid)
		DL_PREPEND(waiting_checks, check);
	else
		DL_APPEND(waiting_checks, check);
	exchange->on_free = dequeue_check;
	if (!check_timer) {
		check_timer = timer_new(settings.base, on_check_due, NULL);
		timer_set(check_timer, 0);
	}
}

/* A form on another site can send a POST, but not with the type of JSON. */
static bool
may_come_from_form(const struct exchange *exchange)
{
	static const char json[] = "application/json";
	const char *type = http_request_header(exchange->http, "Content-Type");

	return strcmp(http_method(exchange->http), "POST") == 0 &&
	    (!type || strncasecmp(type, json, strlen(json)) != 0);
}

void
access_authenticate(struct exchange *exchange, access_granted_fn *on_granted)
{
	static const char scheme[] = "Bearer ";
	const char *header = http_request_header(exchange->http, "Authorization");
	/* Other schemes belong to a proxy that has authenticated its user. */
	const char *token = header && strncasecmp(header, scheme, strlen(scheme)) == 0 ? header + strlen(scheme) : NULL;

	if (token)
		token += strspn(token, " ");
	if (token && !strchr(token, ':')) /* not an access key */
		link_key_refresh();
	if (!token && !has_valid_cookie(exchange))
		exchange_fail(exchange, "Unauthorized",
		    "no credentials; send the header 'Authorization: Bearer KEY', or open the link that zkq web "
		    "has printed");
	else if (!token && may_come_from_form(exchange))
		exchange_fail(exchange, "Forbidden", "a POST with the cookie needs Content-Type: application/json");
	else if (token && !link_key_matches(token))
		authenticate_key(exchange, token, on_granted);
	else if (open_own_session(exchange, !token))
		on_granted(exchange);
}
