/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pool.c: keeps idle connections; see pool.h.
 */
#include "config.h"

#include "lib/handle/pool.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <utlist.h>

#include "core/util/alloc.h"
#include "lib/handle/handle.h"

#define IDLE_MS 10000 /* well before a server or a firewall would drop the connection */
#define IDLE_MAX 16   /* more than the uploads that a worker runs at once */

struct idle_connection {
	char pin[TLS_PIN_SIZE];
	int fd;
	struct tls *tls;
	int64_t expiry_ms;
	struct idle_connection *prev, *next;
};

static void
close_oldest(struct zkq *handle)
{
	struct idle_connection *oldest = handle->pool;

	DL_DELETE(handle->pool, oldest);
	tls_free(oldest->tls);
	close(oldest->fd);
	free(oldest);
}

void
pool_put(struct zkq *handle, const char *pin, int fd, struct tls *tls)
{
	struct idle_connection *idle = xmalloc(sizeof *idle);
	int count;

	*idle = (struct idle_connection){ .fd = fd, .tls = tls, .expiry_ms = link_now_ms() + IDLE_MS };
	snprintf(idle->pin, sizeof idle->pin, "%s", pin);
	DL_APPEND(handle->pool, idle);
	DL_COUNT(handle->pool, idle, count);
	if (count > IDLE_MAX)
		close_oldest(handle);
}

int
pool_take(struct zkq *handle, const char *pin, struct tls **tls)
{
	struct idle_connection *newest = NULL;

	pool_expire(handle, link_now_ms());
	for (struct idle_connection *idle = handle->pool; idle; idle = idle->next)
		if (strcmp(idle->pin, pin) == 0)
			newest = idle;
	if (!newest)
		return -1;
	const int fd = newest->fd;
	*tls = newest->tls;
	DL_DELETE(handle->pool, newest);
	free(newest);
	return fd;
}

int64_t
pool_due_ms(const struct zkq *handle)
{
	return handle->pool ? handle->pool->expiry_ms : NEVER;
}

void
pool_expire(struct zkq *handle, int64_t now_ms)
{
	while (handle->pool && handle->pool->expiry_ms <= now_ms)
		close_oldest(handle);
}
