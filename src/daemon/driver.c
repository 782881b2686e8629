/* SPDX-License-Identifier: Apache-2.0 */
/*
 * driver.c: connects a step function to ZooKeeper and the event loop; see driver.h.
 */
#include "config.h"

#include "daemon/driver.h"

#include <stdlib.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/log.h"
#include "core/util/array.h"
#include "daemon/core_log.h"
#include "daemon/options.h"
#include "io/alarm.h"
#include "io/clock.h"
#include "io/loop.h"
#include "io/poller.h"
#include "io/process.h"
#include "io/random.h"
#include "io/timer.h"
#include "zk/acl_probe.h"
#include "zk/link.h"

void
driver_defer_event(struct driver *driver, const struct core_event *event)
{
	struct core_event *copy =
	    array_add(&driver->deferred, &driver->deferred_count, &driver->deferred_room, sizeof *copy);

	*copy = *event;
	timer_set(driver->defer_timer, 0);
}

static void
driver_probe(struct driver *driver, const struct effect *effect)
{
	const struct process_id *process = &effect->probe.process;
	const char *host = driver->conf.host, *boot = driver->conf.boot;
	struct core_event event = { .kind = EV_PROBED, .probed.arg = effect->probe.arg };

	event.probed.dead = process->host && process->boot && boot && strcmp(process->host, host) == 0 &&
	    strcmp(process->boot, boot) == 0 && process->pid > 0 && process_gone((pid_t)process->pid, process->start);
	driver_defer_event(driver, &event);
}

static void
execute_effect(struct driver *driver, const struct effect *effect)
{
	switch (effect->kind) {
	case FX_REQUEST:
		link_request(driver->link, &effect->request);
		break;
	case FX_NOTE:
		core_log_note(effect);
		break;
	case FX_NEW_SESSION:
		link_new_session(driver->link);
		break;
	case FX_PROBE:
		driver_probe(driver, effect);
		break;
	default:
		driver->conf.execute_effect(driver->conf.context, effect);
	}
}

/* The core reports such errors only as "refused", and repeats the request, so a repeated error is not logged. */
static void
log_rejection(struct driver *driver)
{
	const struct zk_rejection rejection = zk_last_rejection(link_zk(driver->link));

	if (rejection.code == driver->logged_rejection)
		return;
	driver->logged_rejection = rejection.code;
	log_error("ZooKeeper refused a request: %s (error %d); see CHECKLIST in zkq-ensemble(7)", rejection.text,
	    rejection.code);
}

void
driver_step(struct driver *driver, struct core_event *event)
{
	if (driver->ending)
		return;
	event->now_ms = clock_boot_ms();
	event->wall_ms = clock_wall_ms();
	if (event->kind == EV_REPLY && event->reply.rc == RC_OTHER)
		log_rejection(driver);
	if (event->kind == EV_REPLY && multi_outcome(&event->reply) == MULTI_REFUSED)
		log_debug("transaction %s: refused: %s", event->reply.name, rc_word(event->reply.rc));
	plan_reset(&driver->plan);
	driver->plan.quiet = log_get_level() < LEVEL_DEBUG;
	driver->conf.step(driver->conf.context, event, &driver->plan);
	for (int i = 0; i < driver->plan.count && !driver->ending; i++)
		execute_effect(driver, &driver->plan.effects[i]);
	driver->decisions_pending = event->more;
	if (event->more)
		return;
	alarm_set(driver->alarm, driver->plan.wake_ms);
	poller_update(driver->poller);
}

static void
on_alarm(void *context)
{
	driver_step(context, &(struct core_event){ .kind = EV_TICK });
}

static void
deliver_deferred_events(void *context)
{
	struct driver *driver = context;

	for (int i = 0; i < driver->deferred_count; i++) {
		/* The step may defer further events, which moves the array. */
		struct core_event event = driver->deferred[i];

		driver_step(driver, &event);
	}
	driver->deferred_count = 0;
}

static int
link_wait(void *context)
{
	struct driver *driver = context;

	return link_timeout(driver->link);
}

static void
log_refusal(enum tree_trust refusal)
{
	const char *root = daemon_options.root;
	char advice[1024];

	if (refusal == TREE_NEEDS_SASL)
		log_error("%s: %s", daemon_options.hosts, ZK_SASL_MESSAGE);
	else if (refusal == TREE_OPEN)
		log_error(
		    "tree %s: refused, because it is open: any ZooKeeper client can run commands through it. If the"
		    " tree is yours, set \"open = yes\" for this daemon in zkq.conf and reload, until you have run "
		    "\"zkq admin secure\"; otherwise delete it and run \"zkq admin init\"",
		    root);
	else if (refusal == TREE_FOREIGN)
		log_error("tree %s: refused: %s", root, ZK_FOREIGN_MESSAGE);
	else if (refusal == TREE_LOCKED)
		log_error("tree %s: not allowed: %s", root,
		    credential_advice(&daemon_options.credential, advice, sizeof advice));
	else
		log_info("tree %s: accepted; the access problem is resolved", root);
}

static enum zk_accept
accepted_trees(void)
{
	return daemon_options.open ? ZK_ACCEPT_ANY : ZK_ACCEPT_CLOSED;
}

static void
link_run(void *context)
{
	struct driver *driver = context;
	const struct zk *zk = link_zk(driver->link);

	link_dispatch(driver->link);
	const bool has_other_root = zk_root_state(zk) != ZK_ROOT_USABLE;

	if (has_other_root && !driver->has_other_root)
		log_error("tree %s: refused: it " ZK_OTHER_ROOT_MESSAGE, daemon_options.root);
	driver->has_other_root = has_other_root;
	if (!has_other_root && zk_refusal(zk) != driver->refusal)
		log_refusal(driver->refusal = zk_refusal(zk));
	/*
	 * Also report the keys if the tree no longer lists ours (TREE_LOCKED): a worker whose own access key was
	 * revoked must still replace the token that protects its task output.
	 */
	if (driver->conf.on_keys && (zk_keys_current(zk) || driver->refusal == TREE_LOCKED))
		driver->conf.on_keys(driver->conf.context, zk_keys(zk));
	int format = zk_other_format(zk);
	if ((!format && !zk_server_without_acls(zk)) || driver->ending)
		return;
	if (format)
		log_error(OTHER_FORMAT_MESSAGE("the tree at", daemon_options.root, format));
	else
		log_error(ACL_PROBE_REFUSAL, zk_server_without_acls(zk));
	driver->conf.execute_effect(driver->conf.context,
	    &(struct effect){ .kind = FX_EXIT, .exit_code = EXIT_CONFIG });
}

bool
driver_open(struct driver *driver, struct event_base *base, const struct driver_conf *conf)
{
	struct zk_conf zk = {
		.hosts = daemon_options.hosts,
		.session_timeout_ms = (int)conf->session_timeout_ms,
		.auth = daemon_options.credential.keys,
		.kerberos_service = daemon_options.kerberos_service,
		.kerberos_keytab = daemon_options.kerberos_keytab,
		.accept = accepted_trees(),
		.is_worker = conf->is_worker,
		.seed = random_number(),
	};

	driver->conf = *conf;
	driver->base = base;
	driver->exit_code = EXIT_SYSTEM; /* returned if the loop fails without driver_end() */
	driver->alarm = alarm_new(base, on_alarm, driver);
	driver->defer_timer = timer_new(base, deliver_deferred_events, driver);
	driver->link = link_new(&zk, daemon_options.root, conf->on_link, conf->context);
	if (!driver->alarm || !driver->link)
		return false;
	zk_set_acl_probe(link_zk(driver->link), acl_probe_servers);
	driver->connectivity = connectivity_new(base, driver->link, zk.hosts);
	driver->poller = poller_new(base, link_fd(driver->link), link_wait, link_run, driver);
	return true;
}

void
driver_close(struct driver *driver)
{
	link_free(driver->link);
	connectivity_free(driver->connectivity);
	poller_free(driver->poller);
	alarm_free(driver->alarm);
	timer_free(driver->defer_timer);
	free(driver->deferred);
	plan_free(&driver->plan);
}

int
driver_run(struct driver *driver)
{
	while (!driver->ending && loop_run(driver->base) == 0)
		;
	return driver->exit_code;
}

void
driver_end(struct driver *driver, int exit_code)
{
	driver->ending = true;
	driver->exit_code = exit_code;
	loop_stop(driver->base);
}

bool
driver_set_keys(struct driver *driver, const char *keys, char marks[KEY_FINGERPRINTS_MAX])
{
	bool changed = link_set_auth(driver->link, keys);

	zk_set_accept(link_zk(driver->link), accepted_trees());
	acl_key_fingerprints(keys, marks, KEY_FINGERPRINTS_MAX);
	return changed;
}
