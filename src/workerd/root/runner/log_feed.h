/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_feed.h: the runner's side of the HTTP process (log_server.h). It reports which attempts are writing output, and
 * sends the metrics and health of the runner and the coordinator. The state is global to the process.
 *
 * The HTTP process starts as soon as its address is known. By default, that is the local address of the connection to
 * ZooKeeper.
 */
#pragma once

#include <stdbool.h>

struct event_base;
struct http_process;
struct message;
struct runner;

void log_feed_begin(struct event_base *base, struct runner *runner);
/*
 * Sets the bearer token that HTTP clients must present to read task output; it is copied. While the token is NULL, as
 * it is initially, all such requests are refused.
 */
void log_feed_set_token(const char *token);
/*
 * Callbacks for struct runner_conf. log_feed_listen() is listen: it starts the HTTP process and returns its address, or
 * NULL. log_feed_send() is log_event and snapshot: it forwards message to the HTTP process.
 * log_feed_describe() is describe_server.
 */
const char *log_feed_listen(void *context, const char *address);
void log_feed_send(void *context, const struct message *message);
bool log_feed_describe(void *context, struct message *message);
/* Call this after waitpid() has returned the HTTP process with status. */
void log_feed_ended(int status);
/* Returns the HTTP process, or NULL if it has not been started. */
struct http_process *log_feed_process(void);
