/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sha256.h: the checksum of files and pieces.
 *
 * libcrypto is up to three times as fast as Nettle, but loading it takes longer than most commands spend on checksums.
 * So a process uses Nettle until it has hashed enough data, or if libcrypto is missing. Any thread may call these
 * functions, and a hasher owns no resources.
 */
#pragma once

#include <nettle/sha2.h>
#include <openssl/opensslv.h>
#include <openssl/sha.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* The end of the names of OpenSSL's libraries. */
#ifdef OPENSSL_SHLIB_VERSION
#define OPENSSL_SUFFIX OPENSSL_MSTR(OPENSSL_SHLIB_VERSION)
#else
#define OPENSSL_SUFFIX SHLIB_VERSION_NUMBER
#endif

#define SHA256_TEXT_SIZE 65 /* in hexadecimal, with its NUL */

struct hasher {
	bool uses_libcrypto;
	union {
		SHA256_CTX libcrypto;
		struct sha256_ctx nettle;
	};
};

/* expected_bytes only decides whether to load libcrypto. It may be 0. */
void hasher_init(struct hasher *hasher, uint64_t expected_bytes);
void hasher_update(struct hasher *hasher, const void *data, size_t len);
/* Writes the checksum in hexadecimal. Call hasher_init() before the next use. */
void hasher_finish(struct hasher *hasher, char text[SHA256_TEXT_SIZE]);
/* Combines the three functions above. */
void sha256_hex(const void *data, size_t len, char text[SHA256_TEXT_SIZE]);

/* A call of sha256_hex() that runs while the caller does other work. The members are private. */
struct hash_job {
	const void *data;
	size_t len;
	char *text;
	bool has_thread;
	pthread_t thread;
};

/* Borrows data and text until hash_job_wait(), which must follow. A thread is used only for a large size. */
void hash_job_start(struct hash_job *job, const void *data, size_t len, char text[SHA256_TEXT_SIZE]);
void hash_job_wait(struct hash_job *job);
