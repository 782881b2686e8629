/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl_guard.c: probes the servers in a thread, and remembers those that ignore ACLs.
 */
#include "config.h"

#include "web/acl_guard.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "io/thread_call.h"
#include "io/timer.h"
#include "web/settings.h"

#define INTERVAL_MS 60000
/* zkq-web often starts before ZooKeeper. Until a server has answered, the interval doubles from this value. */
#define FIRST_INTERVAL_MS 1000
/*
 * A server that is only restarting must not end the refusal, and one that has been removed must. Only probes that
 * another server has answered count, because an outage of the whole ensemble is no sign of a removal.
 */
#define SILENT_PROBES_MAX 3
#define REMEDY \
	"remove skipACL from its zoo.cfg and its Java options, or accept the risk with \"allow-skip-acl = yes\" in " \
	"the section [web] of zkq.conf"

/* An exchange that waits for the first probe. */
struct waiter {
	struct waiter *prev, *next;
	struct exchange *exchange;
	void (*on_admitted)(struct exchange *exchange);
};

static struct thread_call *prober;
static json_t *answers;       /* of client.probe_acls; NULL = failed; belongs to the thread while it is probing */
static char probe_error[512]; /* likewise; why answers is NULL */
static struct timer *timer;
static int64_t interval_ms = FIRST_INTERVAL_MS;
static bool is_probing, probes_again, has_probed;
static struct waiter *waiters;
/* By address: the "name" of each server that ignores ACLs, and in how many probes in a row it has been "silent". */
static json_t *offenders;

/* Returns the name of a server that is known to ignore ACLs, or NULL. It is valid until the next probe ends. */
static const char *
find_offender(void)
{
	return get_string(json_object_iter_value(json_object_iter(offenders)), "name");
}

/* ---- requests ---- */

/* A personal token and the link only stand for access keys, and are never the admin key itself. */
static bool
is_refused(const struct exchange *exchange)
{
	const bool has_admin_key = !exchange->user && get_bool(session_key(exchange->session), "has_admin");

	return find_offender() && !settings.allow_skip_acl && !has_admin_key;
}

static bool
must_end(const struct exchange *exchange)
{
	return exchange->is_admitted && is_refused(exchange);
}

static void
refuse(struct exchange *exchange)
{
	const bool is_outsider = exchange->user && exchange->user->self_service;

	exchange_fail(exchange, "ForeignTree",
	    "%s%s ignores ACLs, so every key could act in every queue, and zkq-web serves only the admin key; ask the "
	    "administrator to " REMEDY,
	    is_outsider ? "a ZooKeeper server" : "the ZooKeeper server ", is_outsider ? "" : find_offender());
}

static void
stop_waiting(struct exchange *exchange)
{
	struct waiter *waiter = exchange->state;

	DL_DELETE(waiters, waiter);
	free(waiter);
	exchange->state = NULL;
	exchange->on_free = NULL;
}

void
acl_guard_admit(struct exchange *exchange, void (*on_admitted)(struct exchange *exchange))
{
	if (!has_probed) {
		struct waiter *waiter = exchange->state = xmalloc(sizeof *waiter);

		*waiter = (struct waiter){ .exchange = exchange, .on_admitted = on_admitted };
		DL_APPEND(waiters, waiter);
		exchange->on_free = stop_waiting;
	} else if (is_refused(exchange)) {
		refuse(exchange);
	} else {
		exchange->is_admitted = true;
		on_admitted(exchange);
	}
}

/* ---- probes ---- */

static void
forget_former_offenders(void)
{
	const char *address;
	json_t *offender;
	void *next;

	json_object_foreach_safe(offenders, next, address, offender)
	{
		const json_t *answer = json_object_get(answers, address);
		const json_int_t silent = answer ? 0 : get_count(offender, "silent") + 1;

		put_int(offender, "silent", silent);
		if (!json_is_null(answer) && silent < SILENT_PROBES_MAX)
			continue;
		log_info("the ZooKeeper server %s %s", get_string(offender, "name"),
		    answer ? "now enforces ACLs" : "no longer answers, so it does not count as ignoring ACLs");
		json_object_del(offenders, address);
	}
}

static void
add_new_offenders(void)
{
	const char *address;
	json_t *name;

	json_object_foreach (answers, address, name) {
		if (json_is_null(name) || json_object_get(offenders, address))
			continue;
		put_value(offenders, address, json_pack("{sO}", "name", name));
		if (settings.allow_skip_acl)
			log_warning("the ZooKeeper server %s ignores ACLs", json_string_value(name));
		else
			log_error("the ZooKeeper server %s ignores ACLs, so only the admin key is served; " REMEDY,
			    json_string_value(name));
	}
}

static void
run_probe(void *context)
{
	const struct zkq_options options = { .hosts = settings.zk,
		.root = settings.root,
		.config = settings.config,
		.kerberos_service = "",
		.auth = "",
		.by = "zkq-web" };
	struct zkq *handle;
	char *text = NULL;

	(void)context;
	answers = NULL;
	if (zkq_open(&options, &handle) == ZKQ_OK &&
	    zkq_call_sync(handle, "client.probe_acls", NULL, 0, &text) == ZKQ_OK) {
		json_auto_t *reply = parse_json(text, 0, NULL);

		answers = json_incref(json_object_get(reply, "servers"));
	} else {
		snprintf(probe_error, sizeof probe_error, "%s", zkq_last_error());
	}
	zkq_free(text);
	zkq_close(handle);
}

static void
on_probed(void *context)
{
	(void)context;
	/* A failure in this process says nothing about the servers, so it must not end a refusal. */
	if (!answers)
		log_warning("cannot test whether the ZooKeeper servers enforce ACLs: %s", probe_error);
	else if (json_object_size(answers) == 0)
		log_debug("no ZooKeeper server has answered the test of ACLs");
	if (json_object_size(answers) > 0) {
		forget_former_offenders();
		add_new_offenders();
		interval_ms = INTERVAL_MS;
	}
	timer_set(timer, probes_again ? 0 : interval_ms);
	interval_ms = MIN(2 * interval_ms, INTERVAL_MS);
	json_decref(answers);
	is_probing = probes_again = false;
	has_probed = true;

	exchange_break_each(must_end);
	while (waiters) {
		const struct waiter waiter = *waiters;

		stop_waiting(waiter.exchange);
		acl_guard_admit(waiter.exchange, waiter.on_admitted);
	}
}

void
acl_guard_probe(void)
{
	probes_again = is_probing;
	if (is_probing)
		return;
	is_probing = true;
	timer_stop(timer);
	thread_call_send(prober);
}

static void
on_probe_due(void *context)
{
	(void)context;
	acl_guard_probe();
}

bool
acl_guard_start(void)
{
	prober = thread_call_new(settings.base, run_probe, on_probed, NULL);
	if (!prober)
		return false;
	if (settings.allow_skip_acl)
		log_warning(
		    "allow-skip-acl is set: if a ZooKeeper server ignores ACLs, every key, token and link can act "
		    "in every queue");
	offenders = json_object();
	sessions_reuse_acl_probe(find_offender);
	timer = timer_new(settings.base, on_probe_due, NULL);
	acl_guard_probe();
	return true;
}
