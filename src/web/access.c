/* SPDX-License-Identifier: Apache-2.0 */
/*
 * access.c: the Host and Origin checks, and the authentication of requests.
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
#include "web/handlers.h"
#include "web/link_key.h"
#include "web/routes.h"
#include "web/settings.h"

/* Unknown access keys are checked at this pace, so that guessing costs ZooKeeper at most 200 reads per second. */
#define CHECK_INTERVAL_MS 5
/* As for other requests; the default of admin.keys is meant for reading a whole tree. */
#define CHECK_TIMEOUT_S 10
/* A submitter has at most 256 bytes. */
#define BY_SIZE 257
#define KEY_NAME_MAX 64
/* A user's name has no spaces or parentheses, so it cannot imitate the name of a key. */
#define USER_MAX 160
#define USER_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789$+-.@\\_"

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
const char *
access_find_root(const char *host)
{
	const size_t len = host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":");

	for (int i = 0; i < settings.allowed_hosts.count; i++) {
		const char *allowed = settings.allowed_hosts.items[i];

		if (strcspn(allowed, "/") == len && strncasecmp(allowed, host, len) == 0)
			return allowed + len;
	}
	return NULL;
}

/* The port counts here: any local user can serve a page on another port of the same host. */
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

	if (!host || !access_find_root(host))
		return exchange_fail(exchange, "Forbidden",
		    "unknown host name '%.100s'; to allow it, start zkq-web with --allow-host", host ? host : "");
	if (origin && !is_own_origin(origin, host))
		return exchange_fail(exchange, "Forbidden",
		    "requests from the origin '%.100s' are not allowed; a proxy must pass on the Host header", origin);
	return true;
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

/* Only browsers have a budget of reads; a program reads like any other client. */
static int
find_flags(const struct exchange *exchange)
{
	const bool read_only = exchange->caller != CALLER_ACCESS_KEY && !settings.allow_actions;

	return (exchange->caller == CALLER_BROWSER ? ZKQ_PACE_READS : 0) | (read_only ? ZKQ_READ_ONLY : 0);
}

/* The viewers with one key share a session. Only a request that may be an action needs one in the name of its user. */
static const char *
find_proxy_user(const struct exchange *exchange)
{
	if (!settings.behind_proxy || !settings.allow_actions || exchange->caller == CALLER_ACCESS_KEY ||
	    strcmp(http_method(exchange->http), "GET") == 0)
		return NULL;
	return http_request_header(exchange->http, "X-Forwarded-User");
}

/* name is that of a user or an access key, and ends at a colon. */
static void
format_submitter(const struct exchange *exchange, const char *name, char by[BY_SIZE])
{
	const char *user = find_proxy_user(exchange);

	snprintf(by, BY_SIZE, "%.*s@%.64s (HTTP %s%s%.64s)", (int)MIN(strcspn(name, ":"), KEY_NAME_MAX), name,
	    settings.host, exchange->caller == CALLER_BROWSER ? "console" : "API", user ? ", for " : "",
	    user ? user : "");
}

char *
access_format_user(const struct exchange *exchange)
{
	const char *user = http_request_header(exchange->http, "Zkq-User");
	const char *key = get_string(session_key(exchange->session), "name");

	if (!user || !*user || strlen(user) > USER_MAX || user[strspn(user, USER_CHARACTERS)] ||
	    find_proxy_user(exchange))
		return NULL;
	return xasprintf("%s (HTTP, %s%.*s)", user, key ? "key " : "link key", KEY_NAME_MAX, key ? key : "");
}

/* Opens the session of the link key. Returns false after ending the exchange. */
static bool
open_own_session(struct exchange *exchange)
{
	char by[BY_SIZE];

	format_submitter(exchange, settings.user, by);
	const struct identity identity = { .keys = link_key_access_keys(),
		.by = by,
		.flags = find_flags(exchange),
		.reserved = !find_proxy_user(exchange) };
	return open_session(exchange, &identity);
}

/* name is read, QUEUE or QUEUE.read. This only selects the buttons; ZooKeeper enforces the rights. */
static void
describe_limited_link(const char *name, json_t *object)
{
	const bool reads_all = strcmp(name, "read") == 0;

	if (reads_all || strchr(name, '.'))
		put_bool(object, "allow_actions", false);
	if (!reads_all)
		put_format(object, "queue", "%.*s", (int)strcspn(name, "."), name);
}

void
access_describe(const struct exchange *exchange, json_t *object)
{
	const json_t *key = session_key(exchange->session);

	put_bool(object, "allow_actions", !(find_flags(exchange) & ZKQ_READ_ONLY) && !has_string(key, "role", "read"));
	put_string(object, "key", get_string(key, "name"));
	put_string(object, "queue", get_string(key, "queue"));
	if (!key && link_key_limited_name())
		describe_limited_link(link_key_limited_name(), object);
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
	struct identity identity = { .keys = check->keys, .by = check->by, .flags = find_flags(exchange) };
	bool suits_console = true;

	if (exchange_pass_error(exchange, reply))
		return;
	/* A token may also contain wrong keys, whose names prove nothing. */
	EACH_ITEM (key, keys) {
		if (!get_bool(key, "known"))
			continue;
		if (!identity.key) {
			format_submitter(exchange, get_string(key, "key"), check->by);
			identity.owner = find_owner(key);
			identity.key = key;
		}
		if (has_any(key, "role", "worker store") || !has_string(key, "name", get_string(identity.key, "name")))
			suits_console = false;
	}
	if (json_array_size(keys) == 0)
		exchange_fail(exchange, "Unauthorized",
		    "the tree has no access keys; use the key in the link of zkq-web as the bearer token");
	else if (!identity.key)
		exchange_fail(exchange, "Unauthorized", "the bearer token is not an access key of this tree");
	else if (exchange->caller == CALLER_BROWSER && !suits_console)
		exchange_fail(exchange, "Forbidden",
		    "the console needs exactly one of the access keys admin, read, QUEUE and QUEUE.read");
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
		    "of zkq-web");
		return;
	}
	const struct identity identity = { .keys = check->keys, .by = check->by, .flags = find_flags(exchange) };
	bool was_valid = false;
	/* Sessions are opened only in the name of a verified key, which may be any key of the token. */
	for (const char *key = check->keys; key; key = strchr(key + 1, '\n')) {
		format_submitter(exchange, strchr(key, ':') + 1, check->by);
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

/* ---- credentials ---- */

static bool
is_link_key(const char *text)
{
	if (strchr(text, ':')) /* an access key */
		return false;
	link_key_refresh();
	return link_key_matches(text);
}

void
access_authenticate_browser(struct exchange *exchange, const char *key, access_granted_fn *on_granted)
{
	exchange->caller = CALLER_BROWSER;
	if (!is_link_key(key))
		authenticate_key(exchange, key, on_granted);
	else if (open_own_session(exchange))
		on_granted(exchange);
}

static void
authenticate_login(struct exchange *exchange, const char *token, access_granted_fn *on_granted)
{
	char key[LOGIN_KEY_SIZE];

	if (login_find(token, exchange->login, key))
		access_authenticate_browser(exchange, key, on_granted);
	else
		exchange_fail(exchange, "Unauthorized", "the session has ended; sign in again");
}

/* A browser that navigates to a download without a valid ticket gets the console, which requests one. */
static void
authenticate_ticket(struct exchange *exchange, access_granted_fn *on_granted)
{
	const char *ticket = http_query(exchange->http, "ticket");
	const char *destination = http_request_header(exchange->http, "Sec-Fetch-Dest");
	char token[LOGIN_TOKEN_SIZE];

	if (exchange->route->download && ticket && login_redeem_ticket(ticket, http_path(exchange->http), token))
		authenticate_login(exchange, token, on_granted);
	else if (exchange->route->download && destination && strcmp(destination, "document") == 0)
		serve_index(exchange);
	else
		exchange_fail(exchange, "Unauthorized",
		    "no credentials; send the header 'Authorization: Bearer KEY', or sign in to the console");
}

const char *
access_bearer_token(const struct exchange *exchange)
{
	static const char scheme[] = "Bearer ";
	const char *header = http_request_header(exchange->http, "Authorization");
	const char *own_header = http_request_header(exchange->http, "Zkq-Session");

	/* Other schemes belong to a proxy that authenticates its users. The console must not replace their header. */
	if (own_header || !header || strncasecmp(header, scheme, strlen(scheme)) != 0)
		return own_header;
	header += strlen(scheme);
	return header + strspn(header, " ");
}

void
access_authenticate(struct exchange *exchange, access_granted_fn *on_granted)
{
	const char *token = access_bearer_token(exchange);

	if (!token) {
		authenticate_ticket(exchange, on_granted);
	} else if (has_prefix(token, LOGIN_TOKEN_PREFIX)) {
		authenticate_login(exchange, token, on_granted);
	} else if (is_link_key(token)) {
		exchange->caller = CALLER_LINK_KEY;
		if (open_own_session(exchange))
			on_granted(exchange);
	} else {
		exchange->caller = CALLER_ACCESS_KEY;
		authenticate_key(exchange, token, on_granted);
	}
}
