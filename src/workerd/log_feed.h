/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_feed.h: the runner's side of the HTTP process (log_server.h). It reports which attempts are writing output, and
 * sends the metrics and health of the runner and the coordinator. The state is global to the process.
 *
 * The HTTP process starts as soon as its address is known. By default, that is the local address of the connection to
 * ZooKeeper.
 */
#pragma once

struct event_base;
struct http_process;
struct message;
struct runner;

void log_feed_begin(struct event_base *base, struct runner *runner);
/* Sets the token that readers of output must present; it is copied. Without one (NULL, initially) all are refused. */
void log_feed_set_token(const char *token);
/* The callbacks listen, log_event and snapshot of struct runner_conf. */
const char *log_feed_listen(void *context, const char *address);
void log_feed_send(void *context, const struct message *message);
/* Returns the HTTP process, or NULL if it has not been started. */
struct http_process *log_feed_process(void);
