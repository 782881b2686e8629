/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kerberos.c: the client side of the SASL mechanism GSSAPI (RFC 4752), as a plugin for Cyrus SASL.
 *
 * Cyrus has a plugin for this mechanism, but ZooKeeper's client gives it either one host name for all servers or the
 * numeric address of the peer, which needs reverse DNS and is wrong behind a TLS tunnel. That plugin can also find a
 * keytab only through the environment, which a library must not change.
 */
#include "config.h"

#include "zk/kerberos.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#ifdef HAVE_KERBEROS
#include <gssapi/gssapi_ext.h>
#include <gssapi/gssapi_krb5.h>
#include <sasl/sasl.h>
#include <sasl/saslplug.h>
#endif

#include "core/util/alloc.h"
#include "zk/resolve.h"

struct kerberos {
	char *service, *keytab;
	char *names;
	pthread_mutex_t names_lock; /* the owner replaces names, and the I/O thread reads it */
	char error[KERBEROS_ERROR_SIZE];
	atomic_bool waiting; /* the I/O thread is getting a ticket */
#ifdef HAVE_KERBEROS
	sasl_callback_t callbacks[2];
#endif
};

const char *
kerberos_check_service(const char *service)
{
#ifdef HAVE_KERBEROS
	if (!*service || (strchr(service, '@') && !strchr(service, '/')))
		return "not a service name like zookeeper, or a principal like zookeeper/_HOST@REALM";
	return NULL;
#else
	(void)service;
	return KERBEROS_ADVICE;
#endif
}

struct kerberos *
kerberos_new(const char *service, const char *keytab)
{
	if (!service)
		return NULL;
	struct kerberos *kerberos = xcalloc(1, sizeof *kerberos);
	kerberos->service = xstrdup(service);
	kerberos->keytab = xstrdup(keytab);
	pthread_mutex_init(&kerberos->names_lock, NULL);
	return kerberos;
}

void
kerberos_free(struct kerberos *kerberos)
{
	if (!kerberos)
		return;
	free(kerberos->service);
	free(kerberos->keytab);
	free(kerberos->names);
	pthread_mutex_destroy(&kerberos->names_lock);
	free(kerberos);
}

void
kerberos_set_names(struct kerberos *kerberos, const char *names)
{
	if (!kerberos)
		return;
	pthread_mutex_lock(&kerberos->names_lock);
	free(kerberos->names);
	kerberos->names = xstrdup(names);
	pthread_mutex_unlock(&kerberos->names_lock);
}

const char *
kerberos_error(const struct kerberos *kerberos)
{
	return kerberos->error;
}

bool
kerberos_is_waiting(const struct kerberos *kerberos)
{
	return kerberos && atomic_load(&kerberos->waiting);
}

#ifdef HAVE_KERBEROS

/* The id of a callback whose context is the struct kerberos. Cyrus uses no such id. */
#define CALLBACK_ID 0x7a6b71
#define NO_SECURITY_LAYER 1 /* ZooKeeper neither signs nor encrypts its messages with SASL */
#define HOST_PATTERN "_HOST"

#define SET_ERROR(exchange, ...) \
	snprintf((exchange)->kerberos->error, KERBEROS_ERROR_SIZE, "Kerberos authentication failed: " __VA_ARGS__)

/* The authentication of one connection. */
struct exchange {
	struct kerberos *kerberos;
	char *principal; /* the server's */
	gss_name_t server;
	gss_cred_id_t credential;
	gss_ctx_id_t context;
	bool established;       /* both sides are authenticated; only the choice of the security layer remains */
	gss_buffer_desc output; /* the last message for the server */
};

/* Records an error of the GSS-API as "problem object: reason; advice". Returns SASL_FAIL. */
static int
fail(struct exchange *exchange, OM_uint32 major, OM_uint32 minor, const char *problem, const char *object,
    const char *advice)
{
	gss_buffer_desc reason = GSS_C_EMPTY_BUFFER;
	OM_uint32 ignored, more = 0;

	gss_display_status(&ignored, minor ? minor : major, minor ? GSS_C_MECH_CODE : GSS_C_GSS_CODE, GSS_C_NO_OID,
	    &more, &reason);
	SET_ERROR(exchange, "%s%.200s: %.*s; %s", problem, object, (int)reason.length, (char *)reason.value, advice);
	gss_release_buffer(&ignored, &reason);
	return SASL_FAIL;
}

/* Uses the first principal of the keytab. The Kerberos library renews the ticket in the memory cache when necessary. */
static int
acquire_from_keytab(struct exchange *exchange, gss_OID_set mechanisms)
{
	const char *keytab = exchange->kerberos->keytab;
	struct stat status;
	OM_uint32 minor, seconds_left = 0;

	if (stat(keytab, &status) == 0 && status.st_mode & S_IROTH) {
		SET_ERROR(exchange, "the keytab is accessible to all users; run: chmod o= %.200s", keytab);
		return SASL_FAIL;
	}
	char *cache = xasprintf("MEMORY:zkq:%s", keytab);
	gss_key_value_element_desc elements[] = { { "client_keytab", keytab }, { "ccache", cache } };
	const OM_uint32 major = gss_acquire_cred_from(&minor, GSS_C_NO_NAME, GSS_C_INDEFINITE, mechanisms,
	    GSS_C_INITIATE, &(gss_key_value_set_desc){ 2, elements }, &exchange->credential, NULL, &seconds_left);
	free(cache);
	if (GSS_ERROR(major))
		return fail(exchange, major, minor, "cannot get a ticket with the keytab ", keytab,
		    "check the file with klist -k and kinit -kt");
	/* The library does not report why a renewal has failed, and tries again after 30 s. */
	if (seconds_left == 0) {
		SET_ERROR(exchange,
		    "cannot renew the expired ticket: the KDC is down, or the keytab %.200s is outdated", keytab);
		return SASL_FAIL;
	}
	return SASL_OK;
}

static int
acquire_credential(struct exchange *exchange)
{
	const char *keytab = exchange->kerberos->keytab;
	gss_OID_set_desc mechanisms = { 1, gss_mech_krb5 };
	char advice[300] = "run kinit, or set kerberos-keytab";
	OM_uint32 minor, seconds_left = 0;

	if (keytab && eaccess(keytab, R_OK) == 0)
		return acquire_from_keytab(exchange, &mechanisms);
	if (keytab)
		snprintf(advice, sizeof advice, "run kinit (cannot read the keytab %.200s: %m)", keytab);
	OM_uint32 major = gss_acquire_cred(&minor, GSS_C_NO_NAME, GSS_C_INDEFINITE, &mechanisms, GSS_C_INITIATE,
	    &exchange->credential, NULL, &seconds_left);
	if (GSS_ERROR(major))
		return fail(exchange, major, minor, "no valid ticket", "", advice);
	if (seconds_left == 0) {
		SET_ERROR(exchange, "the ticket has expired; %s", advice);
		return SASL_FAIL;
	}
	return SASL_OK;
}

/* Derives the principal from the configured name of the server at peer, which has the form "ADDRESS;PORT". */
static int
import_server_name(struct exchange *exchange, const char *peer)
{
	const char *service = exchange->kerberos->service, *pattern = strstr(service, HOST_PATTERN);
	const bool is_principal = strchr(service, '/');
	char *address = xstrdup(peer);
	struct server_name server = { .host = "" };
	OM_uint32 minor;

	address[strcspn(address, ";")] = ':';
	pthread_mutex_lock(&exchange->kerberos->names_lock);
	resolve_find_name(exchange->kerberos->names, address, &server);
	pthread_mutex_unlock(&exchange->kerberos->names_lock);
	free(address);
	if (!is_principal)
		exchange->principal = xasprintf("%s@%s", service, server.host);
	else if (pattern)
		exchange->principal = xasprintf("%.*s%s%s", (int)(pattern - service), service, server.host,
		    pattern + strlen(HOST_PATTERN));
	else
		exchange->principal = xstrdup(service);
	const OM_uint32 major =
	    gss_import_name(&minor, &(gss_buffer_desc){ strlen(exchange->principal), exchange->principal },
		is_principal ? GSS_KRB5_NT_PRINCIPAL_NAME : GSS_C_NT_HOSTBASED_SERVICE, &exchange->server);
	if (GSS_ERROR(major))
		return fail(exchange, major, minor, "invalid name ", exchange->principal, "correct kerberos-service");
	return SASL_OK;
}

static int
on_mechanism_new(void *global, sasl_client_params_t *params, void **context)
{
	struct exchange *exchange = *context = xcalloc(1, sizeof *exchange);
	sasl_callback_ft unused;
	void *kerberos;

	(void)global;
	params->utils->getcallback(params->utils->conn, CALLBACK_ID, &unused, &kerberos);
	exchange->kerberos = kerberos;
	atomic_store(&exchange->kerberos->waiting, true);
	const int result = import_server_name(exchange, params->ipremoteport);
	return result == SASL_OK ? acquire_credential(exchange) : result;
}

static int
establish_context(struct exchange *exchange, gss_buffer_t input)
{
	OM_uint32 minor;

	const OM_uint32 major = gss_init_sec_context(&minor, exchange->credential, &exchange->context, exchange->server,
	    gss_mech_krb5, GSS_C_MUTUAL_FLAG | GSS_C_SEQUENCE_FLAG | GSS_C_INTEG_FLAG, 0, GSS_C_NO_CHANNEL_BINDINGS,
	    input, NULL, &exchange->output, NULL, NULL);
	if (GSS_ERROR(major))
		return fail(exchange, major, minor, "cannot authenticate to ", exchange->principal,
		    "kerberos-service and the names in zk must match the servers' principals");
	exchange->established = major == GSS_S_COMPLETE;
	/* The client library does not report a rejection, so record that reason in advance. */
	SET_ERROR(exchange,
	    "the server rejected the ticket for %.200s: it has another principal, or does not offer Kerberos; "
	    "see its log",
	    exchange->principal);
	return SASL_CONTINUE;
}

static int
decline_security_layer(struct exchange *exchange, gss_buffer_t input)
{
	unsigned char choice[4] = { NO_SECURITY_LAYER };
	gss_buffer_desc offer = GSS_C_EMPTY_BUFFER;
	OM_uint32 minor, ignored, major = gss_unwrap(&minor, exchange->context, input, &offer, NULL, NULL);

	/* A server that does not offer this choice rejects it. */
	gss_release_buffer(&ignored, &offer);
	if (!GSS_ERROR(major))
		major = gss_wrap(&minor, exchange->context, 0, GSS_C_QOP_DEFAULT,
		    &(gss_buffer_desc){ sizeof choice, choice }, NULL, &exchange->output);
	if (GSS_ERROR(major))
		return fail(exchange, major, minor, "invalid reply from ", exchange->principal, "see the server's log");
	return SASL_OK;
}

static int
on_mechanism_step(void *context, sasl_client_params_t *params, const char *in, unsigned in_len,
    sasl_interact_t **prompts, const char **out, unsigned *out_len, sasl_out_params_t *result)
{
	struct exchange *exchange = context;
	gss_buffer_desc input = { in_len, (void *)(uintptr_t)in };
	OM_uint32 ignored;

	(void)params, (void)prompts;
	gss_release_buffer(&ignored, &exchange->output);
	const int status =
	    exchange->established ? decline_security_layer(exchange, &input) : establish_context(exchange, &input);
	atomic_store(&exchange->kerberos->waiting, false);
	*out = exchange->output.value;
	*out_len = (unsigned)exchange->output.length;
	result->user = result->authid = ""; /* Cyrus requires both, but nothing reads them */
	return status;
}

static void
on_mechanism_dispose(void *context, const sasl_utils_t *utils)
{
	struct exchange *exchange = context;
	OM_uint32 ignored;

	(void)utils;
	if (!exchange)
		return;
	gss_release_buffer(&ignored, &exchange->output);
	gss_delete_sec_context(&ignored, &exchange->context, GSS_C_NO_BUFFER);
	gss_release_cred(&ignored, &exchange->credential);
	gss_release_name(&ignored, &exchange->server);
	free(exchange->principal);
	free(exchange);
}

/*
 * The client library handles the server's last message correctly only for a mechanism with the standard name. Among
 * plugins of that name, Cyrus selects the one with the most security flags whose required callbacks exist. So this one
 * serves zkq's connections, and no others in the same process.
 */
static int
on_plugin_init(const sasl_utils_t *utils, int max_version, int *version, sasl_client_plug_t **plugins, int *count)
{
	static const unsigned long required[] = { CALLBACK_ID, SASL_CB_LIST_END };
	static sasl_client_plug_t plugin = { .mech_name = KERBEROS_MECHANISM,
		.security_flags = SASL_SEC_MAXIMUM,
		.features = SASL_FEAT_WANT_CLIENT_FIRST,
		.required_prompts = required,
		.mech_new = on_mechanism_new,
		.mech_step = on_mechanism_step,
		.mech_dispose = on_mechanism_dispose };

	(void)utils, (void)max_version;
	*version = SASL_CLIENT_PLUG_VERSION;
	*plugins = &plugin;
	*count = 1;
	return SASL_OK;
}

static void
register_plugin(void)
{
	if (sasl_client_init(NULL) == SASL_OK)
		sasl_client_add_plugin("zkq", on_plugin_init);
}

/* Never called, but Cyrus ignores a callback that has no function. */
static int
on_callback(void)
{
	return SASL_OK;
}

const struct sasl_callback *
kerberos_begin(struct kerberos *kerberos, const char *names)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	if (!kerberos)
		return NULL;
	pthread_once(&once, register_plugin);
	kerberos_set_names(kerberos, names);
	atomic_store(&kerberos->waiting, false);
	kerberos->callbacks[0] = (sasl_callback_t){ CALLBACK_ID, on_callback, kerberos };
	strcpy(kerberos->error, "Kerberos authentication failed: cannot initialize the Cyrus SASL library");
	return kerberos->callbacks;
}

#else

const struct sasl_callback *
kerberos_begin(struct kerberos *kerberos, const char *names)
{
	(void)kerberos, (void)names; /* kerberos is NULL, because kerberos_check_service() accepts no service */
	return NULL;
}

#endif
