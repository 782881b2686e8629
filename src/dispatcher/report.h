/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h: converts the dispatcher's state to readiness checks and metrics.
 */
#pragma once

struct dispatcher;
struct snapshot;

/* Adds the "role" check and the dispatcher's metrics to the snapshot. Only the leader exports cluster metrics. */
void report_collect(const struct dispatcher *dispatcher, struct snapshot *snapshot);
