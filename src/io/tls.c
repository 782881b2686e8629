/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.c: the server side of TLS, with OpenSSL.
 */
#include "config.h"

#include "io/tls.h"

#include <event2/bufferevent_ssl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>

#include "core/util/alloc.h"

static SSL_CTX *current;

static const char *
describe_failure(SSL_CTX *context, const char *what, const char *file)
{
	static char text[1024];
	const unsigned long error = ERR_get_error();
	const char *reason =
	    ERR_GET_LIB(error) == ERR_LIB_SYS ? strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);

	snprintf(text, sizeof text, "%s: cannot load the TLS %s: %s", file, what, reason ? reason : "invalid file");
	ERR_clear_error();
	SSL_CTX_free(context);
	return text;
}

const char *
tls_load(const char *certificate_file, const char *key_file)
{
	SSL_CTX *context = xcheck(SSL_CTX_new(TLS_server_method()));

	SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
	SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
	/* An encrypted key must fail instead of prompting for a passphrase. */
	SSL_CTX_set_default_passwd_cb_userdata(context, "");
	if (SSL_CTX_use_certificate_chain_file(context, certificate_file) != 1)
		return describe_failure(context, "certificate (PEM)", certificate_file);
	if (SSL_CTX_use_PrivateKey_file(context, key_file, SSL_FILETYPE_PEM) != 1 ||
	    !SSL_CTX_check_private_key(context))
		return describe_failure(context, "key (unencrypted PEM)", key_file);
	SSL_CTX_free(current);
	current = context;
	return NULL;
}

const char *
tls_fingerprint(void)
{
	static char text[2 * EVP_MAX_MD_SIZE + 1];
	unsigned char digest[EVP_MAX_MD_SIZE];
	unsigned len;

	if (!X509_digest(SSL_CTX_get0_certificate(current), EVP_sha256(), digest, &len))
		out_of_memory();
	for (unsigned i = 0; i < len; i++)
		sprintf(text + 2 * i, "%02x", digest[i]);
	return text;
}

struct bufferevent *
tls_new_buffer(struct event_base *base)
{
	return bufferevent_openssl_socket_new(base, -1, xcheck(SSL_new(current)), BUFFEREVENT_SSL_ACCEPTING,
	    BEV_OPT_CLOSE_ON_FREE);
}
