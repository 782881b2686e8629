/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sha256.c: SHA-256 with libcrypto or Nettle; see sha256.h.
 */
#include "config.h"

/* Unlike the EVP interface, the older one needs no initialization, and cannot fail. */
#define OPENSSL_SUPPRESS_DEPRECATED

#include "base/sha256.h"

#include <dlfcn.h>
#include <nettle/base16.h>
#include <signal.h>
#include <stdatomic.h>

#include "core/util/digest.h"

#define LOAD_AFTER_BYTES (512 << 10) /* Nettle hashes this much in the time that loading takes */
#define THREAD_MIN_BYTES (512 << 10)

static __typeof__(SHA256_Init) *init;
static __typeof__(SHA256_Update) *update;
static __typeof__(SHA256_Final) *final;
static _Atomic uint64_t hashed_bytes;

static void
load_library(void)
{
	void *library = dlopen("libcrypto.so." OPENSSL_SUFFIX, RTLD_LAZY);

	if (library && (update = dlsym(library, "SHA256_Update")) && (final = dlsym(library, "SHA256_Final")))
		init = dlsym(library, "SHA256_Init");
}

void
hasher_init(struct hasher *hasher, uint64_t expected_bytes)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	hasher->uses_libcrypto = hashed_bytes + expected_bytes >= LOAD_AFTER_BYTES &&
	    pthread_once(&once, load_library) == 0 && init && init(&hasher->libcrypto);
	if (!hasher->uses_libcrypto)
		sha256_init(&hasher->nettle);
}

void
hasher_update(struct hasher *hasher, const void *data, size_t len)
{
	hashed_bytes += len;
	if (hasher->uses_libcrypto)
		update(&hasher->libcrypto, data, len);
	else
		sha256_update(&hasher->nettle, len, data);
}

void
hasher_finish(struct hasher *hasher, char text[SHA256_TEXT_SIZE])
{
	uint8_t digest[SHA256_DIGEST_SIZE];

	if (hasher->uses_libcrypto)
		final(digest, &hasher->libcrypto);
	else
		WRITE_DIGEST(sha256_digest, &hasher->nettle, sizeof digest, digest);
	base16_encode_update(text, sizeof digest, digest);
	text[SHA256_TEXT_SIZE - 1] = '\0';
}

void
sha256_hex(const void *data, size_t len, char text[SHA256_TEXT_SIZE])
{
	struct hasher hasher;

	hasher_init(&hasher, len);
	hasher_update(&hasher, data, len);
	hasher_finish(&hasher, text);
}

static void *
run_job(void *context)
{
	const struct hash_job *job = context;

	sha256_hex(job->data, job->len, job->text);
	return NULL;
}

void
hash_job_start(struct hash_job *job, const void *data, size_t len, char text[SHA256_TEXT_SIZE])
{
	sigset_t all, before;

	*job = (struct hash_job){ .data = data, .len = len, .text = text };
	if (len < THREAD_MIN_BYTES)
		return;
	/* The thread must not take the signals of the process. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	job->has_thread = pthread_create(&job->thread, NULL, run_job, job) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void
hash_job_wait(struct hash_job *job)
{
	if (job->has_thread)
		pthread_join(job->thread, NULL);
	else
		run_job(job);
}
