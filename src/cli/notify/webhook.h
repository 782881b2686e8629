/* SPDX-License-Identifier: Apache-2.0 */
/*
 * webhook.h: posts a notification with curl, and evaluates the reply.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

/*
 * Posts the JSON in body, a file of sender_open_file(), with id as its idempotency key. If the webhook asks for that,
 * it waits and posts again. With is_test, it never waits, and prints even the reply to a delivered message. Returns 0,
 * or the exit code after printing an error, which is EXIT_DATA if the webhook has rejected the message for good.
 */
int webhook_post(const char *url, const char *id, FILE *body, bool is_test);
