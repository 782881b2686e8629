/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pack.h: in a transfer (transfer.h), saves the files that a task returns:
 *
 *     the current directory ──▶ transfer ── socket ──▶ stager (uploader.c) ──▶ store
 *                                   └──▶ the attempt's file of pieces (piece_file.h)
 *
 * If the store fails at any piece, the whole tree is written to that file, so that the worker can serve it alone.
 */
#pragma once

#include "workerd/common/transfer_protocol.h"

struct pack_conf {
	const char *id;
	char *const *patterns; /* NULL-terminated */
	char *const *share;    /* likewise, the shared paths */
	int given_fd;          /* see changes_load_given() */
	int stager_fd;         /* used only if it is a socket */
	int file_fd;
	contents_fn *on_data; /* called with a NULL context whenever the work advances */
};

/* Blocks, and fills in the members of the report that are about files. */
void pack_files(const struct pack_conf *conf, struct transfer_report *report);
