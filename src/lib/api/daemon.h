/* SPDX-License-Identifier: Apache-2.0 */
/*
 * daemon.h: the interface of libzkq for zkq-store and the worker's stager. They link the library statically, and run
 * methods of their own on its handles. This header is not installed, and may change in any version.
 *
 * The daemons include no other header of lib, and the handle is opaque to them. Besides those of zkq.h, they may call
 * only the functions that this file names; tests/lint/calls reads the names from here.
 *
 *     running a method
 *         handle/method.h                 method_start()
 *         handle/call.h                   call_blocking() call_emit() call_fail() call_poll() call_progress()
 *                                         call_set_timeout() call_wait() call_wake() call_yield()
 *     ZooKeeper
 *         handle/connect.h                call_connection_state()
 *         handle/requests.h               call_await() call_await_optional() call_exists() call_get()
 *                                         call_get_children() call_list() call_read() call_result() has_record()
 *     the store
 *         store_client/client.h           store_client_init() store_discover() store_fail() store_has_piece()
 *                                         store_send()
 *         store_client/records.h          store_read_instances() store_record_encode() store_record_id()
 *                                         store_record_parse() store_record_space()
 *         store_client/window.h           window_announce() window_announce_check() window_announce_file()
 *                                         window_announce_parts() window_close() window_flush() window_get()
 *                                         window_has() window_open() window_put() window_skip()
 *     tasks and their files
 *         reader/describe.h               put_id()
 *         reader/sources.h                sources_find()
 *         methods/store/input.h           input_is() inputs_find()
 *         methods/output/returned.h       returned_find_source() returned_get_piece() returned_load()
 *     the history
 *         history/record.h                history_day_of() history_hash() history_make_label() history_make_record()
 *                                         history_make_spilled_record() history_parse_key()
 *         history/file.h                  history_compress() history_decompress() history_decompressor_finish()
 *                                         history_decompressor_new() history_parse_name() history_write_name()
 *         reader/retry_key.h              retry_key_read()
 */
#pragma once

#include "lib/handle/call.h"
#include "lib/handle/connect.h"
#include "lib/handle/method.h"
#include "lib/history/file.h"
#include "lib/methods/output/returned.h"
#include "lib/methods/store/input.h"
#include "lib/reader/describe.h"
#include "lib/reader/retry_key.h"
#include "lib/reader/sources.h"
#include "lib/store_client/client.h"
#include "lib/store_client/records.h"
#include "lib/store_client/window.h"

struct handle_state {
	bool connected;
	bool closing;           /* zkq_close() is running */
	bool refuses_tree;      /* the handle has found that it must not use the tree */
	int64_t session_id;     /* the session of the last connection */
	int session_timeout_ms; /* as negotiated */
	int64_t timeout_ms;     /* the default for calls */
	const char *keys;       /* the access keys, one per line; valid until they change */
};

/* Call these functions from a method, or on the thread that dispatches the handle. */

struct handle_state handle_get_state(const struct zkq *handle);
/* Returns the handle's client of ZooKeeper, which it keeps owning. */
struct zk *handle_get_zk(const struct zkq *handle);
/* Replaces the access keys with a copy of keys, which has one per line; see link_set_auth(). */
void handle_set_keys(struct zkq *handle, const char *keys);
