/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sigv4.c: signs requests to S3; see sigv4.h.
 */
#include "config.h"

#include "store/sigv4.h"

#include <nettle/base16.h>
#include <nettle/hmac.h>
#include <string.h>

#include "base/sha256.h"
#include "core/util/digest.h"

#define ALGORITHM "AWS4-HMAC-SHA256"

/* digest may be the same array as key. */
static void
compute_hmac(const void *key, size_t key_len, const char *text, uint8_t digest[SHA256_DIGEST_SIZE])
{
	struct hmac_sha256_ctx context;

	hmac_sha256_set_key(&context, key_len, key);
	hmac_sha256_update(&context, strlen(text), (const uint8_t *)text);
	WRITE_DIGEST(hmac_sha256_digest, &context, SHA256_DIGEST_SIZE, digest);
}

static void
derive_key(struct arena *arena, const struct sigv4_credentials *credentials, const char *day,
    uint8_t key[SHA256_DIGEST_SIZE])
{
	const char *secret = arena_printf(arena, "AWS4%s", credentials->secret);

	compute_hmac(secret, strlen(secret), day, key);
	compute_hmac(key, SHA256_DIGEST_SIZE, credentials->region, key);
	compute_hmac(key, SHA256_DIGEST_SIZE, "s3", key);
	compute_hmac(key, SHA256_DIGEST_SIZE, "aws4_request", key);
}

/* Computes the checksum of the canonical request, and returns the list of the signed headers. */
static const char *
hash_request(struct arena *arena, const struct sigv4_request *request, char sha256[SHA256_TEXT_SIZE])
{
	const char *lines = "", *names = "";

	for (const struct sigv4_header *header = request->headers; header->name; header++) {
		if (!header->value)
			continue;
		lines = arena_printf(arena, "%s%s:%s\n", lines, header->name, header->value);
		names = arena_printf(arena, "%s%s%s", names, *names ? ";" : "", header->name);
	}
	const char *canonical = arena_printf(arena, "%s\n%s\n%s\n%s\n%s\n%s", request->method, request->path,
	    request->query, lines, names, request->body_sha256);

	sha256_hex(canonical, strlen(canonical), sha256);
	return names;
}

const char *
sigv4_authorize(struct arena *arena, const struct sigv4_credentials *credentials, const struct sigv4_request *request)
{
	const char *day = arena_copy(arena, request->time, strcspn(request->time, "T"));
	const char *scope = arena_printf(arena, "%s/%s/s3/aws4_request", day, credentials->region);
	char sha256[SHA256_TEXT_SIZE], signature[SHA256_TEXT_SIZE] = "";
	const char *names = hash_request(arena, request, sha256);
	uint8_t key[SHA256_DIGEST_SIZE], digest[SHA256_DIGEST_SIZE];

	derive_key(arena, credentials, day, key);
	compute_hmac(key, sizeof key, arena_printf(arena, ALGORITHM "\n%s\n%s\n%s", request->time, scope, sha256),
	    digest);
	base16_encode_update(signature, sizeof digest, digest);
	return arena_printf(arena, ALGORITHM " Credential=%s/%s, SignedHeaders=%s, Signature=%s", credentials->key_id,
	    scope, names, signature);
}
