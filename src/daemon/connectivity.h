/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connectivity.h: reports the state of a daemon's ZooKeeper connection: log messages about outages, a readiness check,
 * and metrics.
 */
#pragma once

struct event_base;
struct link;
struct connectivity;
struct snapshot;

/* Starts monitoring link through link_on_state(). link and hosts must outlive the returned object. */
struct connectivity *connectivity_new(struct event_base *base, struct link *link, const char *hosts);
void connectivity_free(struct connectivity *reach);
/* Adds the "zookeeper" readiness check and the connection metrics to the snapshot. */
void connectivity_collect(const struct connectivity *reach, struct snapshot *snapshot);
