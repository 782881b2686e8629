/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_daemons.h: shows which access keys the running daemons present.
 *
 * The functions run on the thread of the call. Unless noted, an int result is ZKQ_OK or an error.
 */
#pragma once

#include "lib/methods/admin/acl_sweep.h"

#define MARK_SIZE 128

struct daemons {
	json_t *dispatchers, *workers, *stores;
};

/* The numbers of connected daemons that do and do not present one of a set of keys. */
struct census {
	const char *name; /* if set, daemons that have no key with this name are not counted */
	int with_key, without_key;
	char names[400]; /* the daemons without a key, e.g. "dispatcher d1, worker w1"; may be truncated */
};

/* Reads the running dispatchers, workers and stores. Call key_daemons_free() even after an error. */
int key_daemons_read(struct zkq_call *call, struct daemons *daemons);
/* Releases the lists of key_daemons_read(). */
void key_daemons_free(struct daemons *daemons);
/* Counts the daemons that do and do not present one of the keys. name may be NULL; see struct census. */
struct census key_daemons_count(const struct daemons *daemons, const struct keys *keys, const char *name);
/* Fails unless all daemons present one of the new keys. With SWEEP_REVOKE, they have until the timeout to do so. */
int key_daemons_check(struct sweep *sweep);
/* A worker without a session has not seen the new keys, so it has not replaced its output token. */
int key_daemons_report_lost_workers(struct zkq_call *call);
