/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.c: the only file that uses OpenSSL.
 */
#include "config.h"

#include "web/tls.h"

#include <event2/bufferevent_ssl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <string.h>

#include "base/log.h"
#include "core/util/alloc.h"

static SSL_CTX *current;

static bool
report_failure(SSL_CTX *context, const char *what, const char *file)
{
	const unsigned long error = ERR_get_error();
	const char *reason =
	    ERR_GET_LIB(error) == ERR_LIB_SYS ? strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);

	log_error("%s: cannot load the TLS %s: %s", file, what, reason ? reason : "invalid file");
	ERR_clear_error();
	SSL_CTX_free(context);
	return false;
}

bool
tls_load(const char *certificate_file, const char *key_file)
{
	SSL_CTX *context = xcheck(SSL_CTX_new(TLS_server_method()));

	SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
	SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
	/* An encrypted key must fail instead of prompting for a passphrase. */
	SSL_CTX_set_default_passwd_cb_userdata(context, "");
	if (SSL_CTX_use_certificate_chain_file(context, certificate_file) != 1)
		return report_failure(context, "certificate (PEM)", certificate_file);
	if (SSL_CTX_use_PrivateKey_file(context, key_file, SSL_FILETYPE_PEM) != 1 ||
	    !SSL_CTX_check_private_key(context))
		return report_failure(context, "key (unencrypted PEM)", key_file);
	SSL_CTX_free(current);
	current = context;
	return true;
}

struct bufferevent *
tls_new_buffer(struct event_base *base)
{
	return bufferevent_openssl_socket_new(base, -1, xcheck(SSL_new(current)), BUFFEREVENT_SSL_ACCEPTING,
	    BEV_OPT_CLOSE_ON_FREE);
}
