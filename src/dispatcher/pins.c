/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pins.c: runs zk/pin_update.h on the dispatcher's session; see pins.h.
 *
 * The writes need no check of the leader's candidate, because any number of updates may run at once.
 */
#include "config.h"

#include "dispatcher/pins.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "daemon/options.h"
#include "io/timer.h"
#include "zk/link.h"
#include "zk/pin_update.h"

#define RETRY_MIN_MS 1000
#define RETRY_MAX_MS 3600000

/* The context of a request. */
struct ticket {
	struct pins *pins;
	uint64_t number;
	bool is_used;
};

struct pins {
	struct link *link;
	struct timer *retry_timer;
	int64_t retry_ms;          /* the delay after the next failure */
	bool is_due;               /* an update is to start once no request is outstanding */
	unsigned keys_generation;  /* of the keys that were last seen */
	struct pin_update *update; /* NULL = none, or abandoned */
	uint64_t sent;             /* requests of the update */
	int outstanding;
	struct ticket tickets[PIN_REQUESTS_MAX];
};

static void
on_reply(void *context, const struct raw_reply *reply)
{
	struct ticket *ticket = context;
	struct pins *pins = ticket->pins;

	ticket->is_used = false;
	pins->outstanding--;
	if (pins->update)
		pin_update_take_reply(pins->update, ticket->number, reply);
}

static void
on_retry(void *context)
{
	struct pins *pins = context;

	pins->is_due = true;
	link_wake(pins->link);
}

static void
send_requests(struct pins *pins)
{
	struct ticket *ticket = pins->tickets;

	for (const struct raw_request *request; (request = pin_update_next_request(pins->update));) {
		while (ticket->is_used)
			ticket++;
		*ticket = (struct ticket){ pins, pins->sent++, true };
		pins->outstanding++;
		link_raw(pins->link, request, on_reply, ticket);
	}
}

static void
drop_update(struct pins *pins)
{
	pin_update_free(pins->update);
	pins->update = NULL;
}

static void
finish_update(struct pins *pins)
{
	const char *problem = pin_update_problem(pins->update);

	if (problem) {
		log_warning("ACL pins: %s; dispatching continues; see \"ACL pins\" in zkq-admin(1)", problem);
		timer_set(pins->retry_timer, pins->retry_ms);
		pins->retry_ms = MIN(4 * pins->retry_ms, RETRY_MAX_MS);
	} else {
		timer_stop(pins->retry_timer);
		pins->retry_ms = RETRY_MIN_MS;
	}
	drop_update(pins);
}

void
pins_drive(struct pins *pins, bool is_leader)
{
	const struct zk *zk = link_zk(pins->link);
	const struct keys *keys = zk_keys(zk);

	/* A new connection also changes the generation, so an update that has lost replies begins again. */
	if (!is_leader || zk_keys_generation(zk) != pins->keys_generation) {
		pins->keys_generation = zk_keys_generation(zk);
		pins->is_due = true;
		drop_update(pins);
	}
	if (!is_leader || !keys->count || !zk_connected(zk))
		return;

	if (pins->is_due && !pins->outstanding) {
		drop_update(pins);
		pins->update = pin_update_new(daemon_options.root, keys, PINS_EXACT);
		pins->sent = 0;
		pins->is_due = false;
	}
	if (!pins->update)
		return;
	send_requests(pins);
	if (pin_update_has_ended(pins->update))
		finish_update(pins);
}

struct pins *
pins_new(struct driver *driver)
{
	struct pins *pins = xcalloc(1, sizeof *pins);

	pins->link = driver->link;
	pins->retry_timer = timer_new(driver->base, on_retry, pins);
	pins->retry_ms = RETRY_MIN_MS;
	return pins;
}

void
pins_free(struct pins *pins)
{
	drop_update(pins);
	timer_free(pins->retry_timer);
	free(pins);
}
