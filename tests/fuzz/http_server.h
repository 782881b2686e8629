/* SPDX-License-Identifier: Apache-2.0 */
/* The code of the worker's HTTP process as part of a fuzz target, without a separate process or a runner. */
#ifndef ZKQ_TESTS_FUZZ_HTTP_SERVER_H
#define ZKQ_TESTS_FUZZ_HTTP_SERVER_H

#include <stdbool.h>

/* Attempt 1 has ended, 2 and 3 are running; the files of 1 and 2 are there. */
#define HTTP_ID "default.4.k3v9q7xa2m4t"

struct event_base;

/* Serves on listener what lies below logs_fd, and tells that all is well; returns its loop. */
struct event_base *http_server_begin(int logs_fd, int listener, const char *token);
/* The running attempts end, and so does each stream of theirs; or they run again. */
void http_server_end(bool ended);
bool http_server_has_readers(void);

#endif
