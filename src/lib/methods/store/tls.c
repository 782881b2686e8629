/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.c: a TLS client on OpenSSL. The library is loaded on first use, because linking it would slow every command.
 */
#include "config.h"

#include "lib/methods/store/tls.h"

#include <dlfcn.h>
#include <errno.h>
#include <nettle/base16.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>

#include "codec/store.h"
#include "core/util/alloc.h"

#ifdef OPENSSL_SHLIB_VERSION
#define LIBRARY "libssl.so." OPENSSL_MSTR(OPENSSL_SHLIB_VERSION)
#else
#define LIBRARY "libssl.so." SHLIB_VERSION_NUMBER
#endif

/* clang-format off */
#define EACH_FUNCTION(X) \
	X(ERR_clear_error) X(EVP_sha256) X(SSL_CTX_ctrl) X(SSL_CTX_free) X(SSL_CTX_new) \
	X(SSL_CTX_set_cert_verify_callback) X(SSL_CTX_set_verify) X(SSL_connect) X(SSL_free) X(SSL_get_error) \
	X(SSL_new) X(SSL_read_ex) X(SSL_set_fd) X(SSL_write_ex) X(TLS_client_method) X(X509_STORE_CTX_get0_cert) \
	X(X509_digest)
/* clang-format on */
#define DECLARE(name) __typeof__(name) *name;
#define RESOLVE(name) &&(client->lib.name = dlsym(library, #name))

struct tls_client {
	struct {
		EACH_FUNCTION(DECLARE)
	} lib;
	SSL *ssl;
	char certificate[STORE_DIGEST_SIZE];
	enum {
		PEER_UNKNOWN,
		PEER_VERIFIED,
		PEER_REJECTED,
	} peer;
	short events;
};

static int
on_certificate(X509_STORE_CTX *chain, void *context)
{
	struct tls_client *client = context;
	unsigned char digest[SHA256_DIGEST_LENGTH];
	char text[STORE_DIGEST_SIZE] = "";

	client->peer = PEER_REJECTED;
	if (!client->lib.X509_digest(client->lib.X509_STORE_CTX_get0_cert(chain), client->lib.EVP_sha256(), digest,
		NULL))
		return 0;
	base16_encode_update(text, sizeof digest, digest);
	if (strcasecmp(text, client->certificate) == 0)
		client->peer = PEER_VERIFIED;
	return client->peer == PEER_VERIFIED;
}

struct tls_client *
tls_client_new(int fd, const char *certificate, const char **why)
{
	struct tls_client *client = xcalloc(1, sizeof *client);
	void *library = dlopen(LIBRARY, RTLD_LAZY);
	SSL_CTX *context = NULL;

	if (library EACH_FUNCTION(RESOLVE))
		context = client->lib.SSL_CTX_new(client->lib.TLS_client_method());
	if (!context) {
		*why = "cannot load " LIBRARY " for TLS; install OpenSSL on this machine";
		free(client);
		return NULL;
	}
	client->lib.SSL_CTX_ctrl(context, SSL_CTRL_SET_MIN_PROTO_VERSION, TLS1_2_VERSION, NULL);
	client->lib.SSL_CTX_ctrl(context, SSL_CTRL_MODE, SSL_MODE_ENABLE_PARTIAL_WRITE, NULL);
	client->lib.SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
	client->lib.SSL_CTX_set_cert_verify_callback(context, on_certificate, client);
	client->ssl = xcheck(client->lib.SSL_new(context));
	client->lib.SSL_CTX_free(context);
	client->lib.SSL_set_fd(client->ssl, fd);
	snprintf(client->certificate, sizeof client->certificate, "%s", certificate);
	client->events = POLLOUT;
	return client;
}

void
tls_client_free(struct tls_client *client)
{
	if (client)
		client->lib.SSL_free(client->ssl);
	free(client);
}

/* Writes output if it is not NULL, and otherwise reads input. Returns 0 or an errno value. */
static int
advance(struct tls_client *client, const void *output, void *input, size_t size, size_t *done)
{
	client->lib.ERR_clear_error();
	errno = 0;
	int result = client->lib.SSL_connect(client->ssl);
	/* With an anonymous cipher, the handshake would succeed without a certificate. */
	if (client->peer == PEER_REJECTED || (result == 1 && client->peer != PEER_VERIFIED))
		return EKEYREJECTED;
	if (result == 1 && output)
		result = client->lib.SSL_write_ex(client->ssl, output, size, done);
	else if (result == 1)
		result = client->lib.SSL_read_ex(client->ssl, input, size, done);
	switch (client->lib.SSL_get_error(client->ssl, result)) {
	case SSL_ERROR_NONE:
		client->events = POLLIN | POLLOUT; /* poll() cannot see the data that OpenSSL has buffered */
		return 0;
	case SSL_ERROR_WANT_READ:
		client->events = POLLIN;
		return EAGAIN;
	case SSL_ERROR_WANT_WRITE:
		client->events = POLLOUT;
		return EAGAIN;
	case SSL_ERROR_ZERO_RETURN:
		return output ? EPIPE : 0;
	case SSL_ERROR_SYSCALL:
		return errno ? errno : ECONNRESET;
	default:
		return EPROTO;
	}
}

/* OpenSSL writes without MSG_NOSIGNAL, and a library must not change how the process handles SIGPIPE. */
static ssize_t
advance_without_signal(struct tls_client *client, const void *output, void *input, size_t size)
{
	sigset_t blocked, before;
	size_t done = 0;

	sigemptyset(&blocked);
	sigaddset(&blocked, SIGPIPE);
	pthread_sigmask(SIG_BLOCK, &blocked, &before);
	const int error = advance(client, output, input, size, &done);
	if (error && error != EAGAIN) {
		sigtimedwait(&blocked, NULL, &(struct timespec){ 0 });
		client->lib.ERR_clear_error();
	}
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	errno = error;
	return error ? -1 : (ssize_t)done;
}

ssize_t
tls_client_send(struct tls_client *client, const void *data, size_t size)
{
	return advance_without_signal(client, data, NULL, size);
}

ssize_t
tls_client_receive(struct tls_client *client, void *data, size_t size)
{
	return advance_without_signal(client, NULL, data, size);
}

short
tls_client_events(const struct tls_client *client)
{
	return client->events;
}
