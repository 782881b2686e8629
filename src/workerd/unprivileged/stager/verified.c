/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verified.c: remembers verified pieces, so that they need no second SHA-256.
 */
#include "config.h"

#include "workerd/unprivileged/stager/verified.h"

#include <nettle/umac.h>
#include <stdio.h>
#include <string.h>

#include "base/sha256.h"
#include "core/util/digest.h"
#include "io/random.h"

#define TAGS_MAX 65536 /* 512 KiB; 98% of the pieces of 10 GiB have a slot of their own */

static _Atomic uint64_t tags[TAGS_MAX];
static struct umac64_ctx keyed;

static void
choose_key(void)
{
	const uint64_t key[UMAC_KEY_SIZE / sizeof(uint64_t)] = { random_number(), random_number() };

	umac64_set_key(&keyed, (const uint8_t *)key);
}

/* The nonce may stay the same, because the tags are secret. */
static uint64_t
compute_tag(const char *sha256, const char *data, size_t len)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	uint64_t tag;

	pthread_once(&once, choose_key);
	struct umac64_ctx umac = keyed;

	umac64_update(&umac, SHA256_TEXT_SIZE - 1, (const uint8_t *)sha256);
	umac64_update(&umac, len, (const uint8_t *)data);
	WRITE_DIGEST(umac64_digest, &umac, sizeof tag, (uint8_t *)&tag);
	return tag;
}

static _Atomic uint64_t *
find_slot(const char *sha256)
{
	unsigned prefix = 0;

	sscanf(sha256, "%8x", &prefix);
	return &tags[prefix % TAGS_MAX];
}

void
verified_add(const char *sha256, const char *data, size_t len)
{
	*find_slot(sha256) = compute_tag(sha256, data, len);
}

bool
verified_check(const char *sha256, const char *data, size_t len)
{
	const uint64_t tag = compute_tag(sha256, data, len);
	char actual[SHA256_TEXT_SIZE];

	if (*find_slot(sha256) == tag)
		return true;
	sha256_hex(data, len, actual);
	if (strcmp(actual, sha256) != 0)
		return false;
	*find_slot(sha256) = tag;
	return true;
}
