/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.c: TLS with OpenSSL; see tls.h.
 */
#include "config.h"

#include "base/tls.h"

#include <dlfcn.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/sha256.h"
#include "base/words.h"
#include "core/util/alloc.h"

#define LIBRARY "libssl.so." OPENSSL_SUFFIX
#ifndef SSL_OP_IGNORE_UNEXPECTED_EOF
#define SSL_OP_IGNORE_UNEXPECTED_EOF 0
#endif

#define PIN_PREFIX "sha256//"
#define PIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/="
#define BATCH_SIZE (16 * TLS_RECORD_SIZE) /* the most that one call transfers, so that other connections get a turn */

/* clang-format off */
#define EACH_FUNCTION(X) \
	X(ASN1_TIME_set_string) X(ERR_clear_error) X(ERR_get_error) X(ERR_reason_error_string) X(EVP_Digest) \
	X(EVP_EncodeBlock) X(EVP_PKEY_CTX_ctrl_str) X(EVP_PKEY_CTX_free) X(EVP_PKEY_CTX_new_id) X(EVP_PKEY_free) \
	X(EVP_PKEY_keygen) X(EVP_PKEY_keygen_init) X(EVP_sha256) X(SSL_CTX_check_private_key) X(SSL_CTX_ctrl) \
	X(SSL_CTX_free) X(SSL_CTX_new) X(SSL_CTX_set_default_passwd_cb_userdata) X(SSL_CTX_set_num_tickets) \
	X(SSL_CTX_set_options) X(SSL_CTX_use_PrivateKey) X(SSL_CTX_use_PrivateKey_file) X(SSL_CTX_use_certificate) \
	X(SSL_CTX_use_certificate_chain_file) X(SSL_connect) X(SSL_free) X(SSL_get_error) X(SSL_get_peer_certificate) \
	X(SSL_new) X(SSL_read_ex) X(SSL_set_accept_state) X(SSL_set_fd) X(SSL_write_ex) X(TLS_method) \
	X(X509_NAME_add_entry_by_txt) X(X509_free) X(X509_get_X509_PUBKEY) X(X509_get_subject_name) \
	X(X509_getm_notAfter) X(X509_getm_notBefore) X(X509_new) X(X509_set_issuer_name) X(X509_set_pubkey) \
	X(X509_sign) X(i2d_X509_PUBKEY)
/* clang-format on */
#define DECLARE(name) __typeof__(name) *name;
#define QUOTE(name) #name /* after the expansion of a name that OpenSSL has changed */
#define RESOLVE(name) &&(openssl.name = dlsym(library, QUOTE(name)))

struct tls {
	SSL *ssl;
	char pin[TLS_PIN_SIZE];
	bool unverified; /* the peer is a server that has not proved that it has the pinned key */
	int read_error;  /* reported again by each tls_receive(), because data may have preceded it */
	short events;
};

static struct {
	EACH_FUNCTION(DECLARE)
} openssl;
static SSL_CTX *client_context; /* NULL = OpenSSL is unavailable */
static SSL_CTX *server_context;

static SSL_CTX *
create_context(bool pinned)
{
	SSL_CTX *context = openssl.SSL_CTX_new(openssl.TLS_method());

	if (!context)
		return NULL;
	/* HTTP has its own means to detect truncation. */
	openssl.SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF);
	/* A store can have hundreds of idle connections, each of which would keep two buffers. */
	openssl.SSL_CTX_ctrl(context, SSL_CTRL_MODE,
	    SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS, NULL);
	openssl.SSL_CTX_ctrl(context, SSL_CTRL_SET_MIN_PROTO_VERSION, pinned ? TLS1_3_VERSION : TLS1_2_VERSION, NULL);
	if (!pinned)
		return context;
	/* The default of a system can be a curve that makes each handshake several times slower. */
	openssl.SSL_CTX_ctrl(context, SSL_CTRL_SET_GROUPS_LIST, 0, "P-256");
	openssl.SSL_CTX_set_num_tickets(context, 0);
	return context;
}

static void
load_once(void)
{
	void *library = dlopen(LIBRARY, RTLD_LAZY);

	if (library EACH_FUNCTION(RESOLVE))
		client_context = create_context(true);
}

const char *
tls_load_library(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, load_once);
	return client_context ? NULL : "cannot load " LIBRARY "; install OpenSSL, and check its configuration";
}

/* ---- keys ---- */

const char *
tls_find_ca_file(void)
{
	static const char *const paths[] = {
		"/etc/ssl/certs/ca-certificates.crt",                /* Debian */
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Red Hat */
		"/etc/ssl/ca-bundle.pem",                            /* SUSE */
	};

	for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
		if (access(paths[i], R_OK) == 0)
			return paths[i];
	return NULL;
}

bool
tls_pin_ok(const char *text)
{
	return has_prefix(text, PIN_PREFIX) && strlen(text) == TLS_PIN_SIZE - 1 && !text[strspn(text, PIN_CHARACTERS)];
}

static bool
compute_pin(X509 *certificate, char pin[TLS_PIN_SIZE])
{
	X509_PUBKEY *key = openssl.X509_get_X509_PUBKEY(certificate);
	unsigned char encoded[256], *end = encoded, digest[SHA256_DIGEST_LENGTH];
	const int len = openssl.i2d_X509_PUBKEY(key, NULL);

	return len > 0 && len <= (int)sizeof encoded && openssl.i2d_X509_PUBKEY(key, &end) == len &&
	    openssl.EVP_Digest(encoded, (size_t)len, digest, NULL, openssl.EVP_sha256(), NULL) &&
	    openssl.EVP_EncodeBlock((unsigned char *)stpcpy(pin, PIN_PREFIX), digest, sizeof digest);
}

static const char *
describe_failure(SSL_CTX *context, const char *object, const char *problem)
{
	static char text[1024];
	const unsigned long error = openssl.ERR_get_error();
	const char *reason = ERR_GET_LIB(error) == ERR_LIB_SYS ? strerror(ERR_GET_REASON(error))
							       : openssl.ERR_reason_error_string(error);

	snprintf(text, sizeof text, "%s: %s: %s", object, problem, reason ? reason : "invalid data");
	openssl.ERR_clear_error();
	openssl.SSL_CTX_free(context);
	return text;
}

static const char *
use_context(SSL_CTX *context)
{
	openssl.SSL_CTX_free(server_context);
	server_context = context;
	return NULL;
}

/* TLS needs a certificate to carry the key. Clients ignore all of its other contents. */
static bool
sign_certificate(X509 *certificate, EVP_PKEY *key)
{
	X509_NAME *name = openssl.X509_get_subject_name(certificate);

	return openssl.X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *)"zkq", -1, -1, 0) &&
	    openssl.X509_set_issuer_name(certificate, name) &&
	    openssl.ASN1_TIME_set_string(openssl.X509_getm_notBefore(certificate), "700101000000Z") &&
	    openssl.ASN1_TIME_set_string(openssl.X509_getm_notAfter(certificate), "99991231235959Z") &&
	    openssl.X509_set_pubkey(certificate, key) && openssl.X509_sign(certificate, key, openssl.EVP_sha256());
}

const char *
tls_generate_key(char pin[TLS_PIN_SIZE])
{
	if (tls_load_library())
		return tls_load_library();
	SSL_CTX *context = xcheck(create_context(true));
	EVP_PKEY_CTX *generator = openssl.EVP_PKEY_CTX_new_id(EVP_PKEY_EC, NULL);
	X509 *certificate = xcheck(openssl.X509_new());
	EVP_PKEY *key = NULL;
	const bool generated = generator && openssl.EVP_PKEY_keygen_init(generator) == 1 &&
	    openssl.EVP_PKEY_CTX_ctrl_str(generator, "ec_paramgen_curve", "P-256") == 1 &&
	    openssl.EVP_PKEY_keygen(generator, &key) == 1 && sign_certificate(certificate, key) &&
	    openssl.SSL_CTX_use_certificate(context, certificate) && openssl.SSL_CTX_use_PrivateKey(context, key) &&
	    compute_pin(certificate, pin);

	openssl.EVP_PKEY_CTX_free(generator);
	openssl.EVP_PKEY_free(key);
	openssl.X509_free(certificate);
	return generated ? use_context(context) : describe_failure(context, "OpenSSL", "cannot generate a P-256 key");
}

const char *
tls_read_key(const char *certificate_file, const char *key_file)
{
	if (tls_load_library())
		return tls_load_library();
	SSL_CTX *context = xcheck(create_context(false));

	/* An encrypted key must fail instead of prompting for a passphrase. */
	openssl.SSL_CTX_set_default_passwd_cb_userdata(context, "");
	if (openssl.SSL_CTX_use_certificate_chain_file(context, certificate_file) != 1)
		return describe_failure(context, certificate_file, "cannot load the TLS certificate (PEM)");
	if (openssl.SSL_CTX_use_PrivateKey_file(context, key_file, SSL_FILETYPE_PEM) != 1 ||
	    !openssl.SSL_CTX_check_private_key(context))
		return describe_failure(context, key_file, "cannot load the TLS key (unencrypted PEM)");
	return use_context(context);
}

/* ---- connections ---- */

static struct tls *
create_connection(SSL_CTX *context, int fd)
{
	struct tls *tls = xcalloc(1, sizeof *tls);

	tls->ssl = xcheck(openssl.SSL_new(context));
	openssl.SSL_set_fd(tls->ssl, fd);
	tls->events = POLLOUT;
	return tls;
}

struct tls *
tls_accept(int fd)
{
	if (!server_context)
		return NULL;
	struct tls *tls = create_connection(server_context, fd);

	openssl.SSL_set_accept_state(tls->ssl);
	return tls;
}

struct tls *
tls_connect(int fd, const char *pin, const char **why)
{
	if ((*why = tls_load_library()))
		return NULL;
	struct tls *tls = create_connection(client_context, fd);

	snprintf(tls->pin, sizeof tls->pin, "%s", pin);
	tls->unverified = true;
	return tls;
}

void
tls_free(struct tls *tls)
{
	if (tls)
		openssl.SSL_free(tls->ssl);
	free(tls);
}

/* Converts the result of an operation to 0 or an errno value, which is ESHUTDOWN at the end of the input. */
static int
evaluate_result(struct tls *tls, int result)
{
	switch (openssl.SSL_get_error(tls->ssl, result)) {
	case SSL_ERROR_NONE:
		tls->events = POLLIN | POLLOUT; /* poll() cannot see the data that OpenSSL has buffered */
		return 0;
	case SSL_ERROR_WANT_READ:
		tls->events = POLLIN;
		return EAGAIN;
	case SSL_ERROR_WANT_WRITE:
		tls->events = POLLOUT;
		return EAGAIN;
	case SSL_ERROR_ZERO_RETURN:
		return ESHUTDOWN;
	case SSL_ERROR_SYSCALL:
		return errno ? errno : ESHUTDOWN;
	default:
		return EPROTO;
	}
}

/* A complete handshake proves that the server has the private key of its certificate. Returns 0 or an errno value. */
static int
verify_server(struct tls *tls)
{
	const int error = evaluate_result(tls, openssl.SSL_connect(tls->ssl));
	char pin[TLS_PIN_SIZE];

	if (error)
		return error;
	X509 *certificate = openssl.SSL_get_peer_certificate(tls->ssl);
	tls->unverified = !certificate || !compute_pin(certificate, pin) || strcmp(pin, tls->pin) != 0;
	openssl.X509_free(certificate);
	return tls->unverified ? EKEYREJECTED : 0;
}

/* Writes output if it is not NULL, and otherwise reads input. Returns 0 or an errno value, and adds to *done. */
static int
transfer_records(struct tls *tls, const char *output, char *input, size_t size, size_t *done)
{
	openssl.ERR_clear_error();
	errno = 0;
	int error = tls->unverified ? verify_server(tls) : 0;

	while (!error && *done < size && (*done == 0 || (size - *done >= TLS_RECORD_SIZE && *done < BATCH_SIZE))) {
		size_t len = 0;

		error = evaluate_result(tls,
		    output ? openssl.SSL_write_ex(tls->ssl, output + *done, size - *done, &len)
			   : openssl.SSL_read_ex(tls->ssl, input + *done, size - *done, &len));
		*done += len;
	}
	return error;
}

/* OpenSSL writes without MSG_NOSIGNAL, and a library must not change how the process handles SIGPIPE. */
static int
transfer_without_signal(struct tls *tls, const void *output, void *input, size_t size, size_t *done)
{
	sigset_t blocked, before;

	sigemptyset(&blocked);
	sigaddset(&blocked, SIGPIPE);
	pthread_sigmask(SIG_BLOCK, &blocked, &before);
	const int error = transfer_records(tls, output, input, size, done);
	if (error && error != EAGAIN) {
		sigtimedwait(&blocked, NULL, &(struct timespec){ 0 });
		openssl.ERR_clear_error();
	}
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return error;
}

ssize_t
tls_send(struct tls *tls, const void *data, size_t size)
{
	size_t done = 0;
	const int error = transfer_without_signal(tls, data, NULL, size, &done);

	errno = error == ESHUTDOWN ? ECONNRESET : error;
	return done || !error ? (ssize_t)done : -1;
}

ssize_t
tls_receive(struct tls *tls, void *data, size_t size)
{
	size_t done = 0;
	const int error = tls->read_error ? tls->read_error : transfer_without_signal(tls, NULL, data, size, &done);

	if (error != EAGAIN)
		tls->read_error = error;
	errno = error;
	return done || error == ESHUTDOWN ? (ssize_t)done : -1;
}

short
tls_events(const struct tls *tls)
{
	return tls->events;
}
