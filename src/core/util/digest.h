/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digest.h: finishes a hash or MAC with Nettle 3 or 4. Version 4 no longer truncates a digest, and takes no length.
 */
#pragma once

#include <nettle/sha2.h>
#include <nettle/version.h>
#include <string.h>

/* Writes the first len bytes of a digest to out. function is one of Nettle's, such as hmac_sha256_digest. */
#if NETTLE_VERSION_MAJOR < 4
#define WRITE_DIGEST(function, context, len, out) function(context, len, out)
#else
#define WRITE_DIGEST(function, context, len, out) \
	do { \
		uint8_t whole_digest[SHA512_DIGEST_SIZE]; \
		function(context, whole_digest); \
		memcpy(out, whole_digest, len); \
	} while (0)
#endif
