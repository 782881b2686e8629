/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connectivity.c: logs ZooKeeper outages and exports connection metrics; see connectivity.h.
 */
#include "config.h"

#include "daemon/connectivity.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "core/util/alloc.h"
#include "daemon/snapshot.h"
#include "io/clock.h"
#include "io/timer.h"
#include "zk/link.h"
#include "zk/outage.h"

#define LINE_SIZE 2600 /* room for the host list and the client library's error message */

struct connectivity {
	struct link *link;
	const char *hosts;
	struct timer *timer; /* fires when the next warning about a continuing outage is due */
	struct outage outage;
	uint64_t connects, expirations;
};

static void
schedule_warning(struct connectivity *connectivity)
{
	if (!connectivity->outage.connected)
		timer_set(connectivity->timer, outage_wait_ms(&connectivity->outage, clock_boot_ms()));
}

static void
on_state(void *context, enum zk_state state, const char *detail)
{
	struct connectivity *connectivity = context;
	char line[LINE_SIZE];

	connectivity->connects += state == ZK_CONNECTED;
	connectivity->expirations += state == ZK_EXPIRED;
	if (outage_state(&connectivity->outage, state, detail, clock_boot_ms(), line, sizeof line))
		log_info("%s", line);
	else if (state == ZK_AUTH_FAILED)
		log_error("ZooKeeper: %s", detail ? detail : "authentication failed");
	schedule_warning(connectivity);
}

static void
on_outage_timer(void *context)
{
	struct connectivity *connectivity = context;
	char line[LINE_SIZE];

	outage_set_cause(&connectivity->outage, zk_connect_error(link_zk(connectivity->link)), clock_boot_ms());
	if (outage_due(&connectivity->outage, connectivity->hosts, clock_boot_ms(), line, sizeof line))
		log_warning("%s", line);
	schedule_warning(connectivity);
}

struct connectivity *
connectivity_new(struct event_base *base, struct link *link, const char *hosts)
{
	struct connectivity *connectivity = xcalloc(1, sizeof *connectivity);

	connectivity->timer = timer_new(base, on_outage_timer, connectivity);
	connectivity->link = link;
	connectivity->hosts = hosts;
	outage_begin(&connectivity->outage, clock_boot_ms());
	link_on_state(link, on_state, connectivity);
	schedule_warning(connectivity);
	return connectivity;
}

void
connectivity_free(struct connectivity *connectivity)
{
	if (!connectivity)
		return;
	timer_free(connectivity->timer);
	free(connectivity);
}

static void
collect_requests(const struct link_counts *counts, struct metrics *metrics)
{
	for (int kind = 0; kind < ZK_REQUEST_KINDS; kind++)
		for (int result = 0; result < LINK_RESULTS; result++)
			metrics_add(metrics, METRIC_ZK_REQUESTS, (double)counts->requests[kind][result],
			    link_kind_word((enum zk_request_kind)kind), link_result_word((enum link_result)result));
	for (int kind = 0; kind < ZK_REQUEST_KINDS; kind++)
		metrics_histogram(metrics, METRIC_ZK_DURATION, &counts->durations[kind],
		    link_kind_word((enum zk_request_kind)kind));
}

void
connectivity_collect(const struct connectivity *connectivity, struct snapshot *snapshot)
{
	const struct outage *outage = &connectivity->outage;
	struct metrics *metrics = &snapshot->metrics;
	char reason[64];

	snprintf(reason, sizeof reason, "not connected for %lld s",
	    (long long)(clock_boot_ms() - outage->since_ms) / 1000);
	snapshot_check(snapshot, "zookeeper", outage->connected, reason);
	metrics_value(metrics, METRIC_ZK_CONNECTED, outage->connected);
	metrics_value(metrics, METRIC_ZK_EXPIRATIONS, (double)connectivity->expirations);
	metrics_value(metrics, METRIC_ZK_RECONNECTS,
	    connectivity->connects > 0 ? (double)(connectivity->connects - 1) : 0);
	collect_requests(link_counts(connectivity->link), metrics);
}
