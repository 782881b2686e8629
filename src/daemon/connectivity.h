/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connectivity.h: how a daemon reaches ZooKeeper, for people: lines of the log about outages, a check and metrics.
 */
#pragma once

struct event_base;
struct link;
struct connectivity;
struct snapshot;

/* Watches link through link_on_state(). link and hosts must outlive the result. */
struct connectivity *connectivity_new(struct event_base *base, struct link *link, const char *hosts);
void connectivity_free(struct connectivity *reach);
void connectivity_collect(const struct connectivity *reach, struct snapshot *snapshot);
