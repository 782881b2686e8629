/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kerberos.h: authenticates ZooKeeper connections with Kerberos, in builds whose client library supports SASL
 * (HAVE_KERBEROS). Kerberos only admits a client to the ensemble; its rights still come from the access keys.
 *
 * All functions run on the owner's thread. The authentication itself runs on the client library's I/O thread, once for
 * each connection, and blocks that thread while it waits for the KDC.
 */
#pragma once

#include "config.h"

#include <stdbool.h>

#ifdef HAVE_KERBEROS
#define KERBEROS_ADVICE "set kerberos-service in zkq.conf; see KERBEROS in zkq-install(7)"
#else
#define KERBEROS_ADVICE "this build of zkq has no Kerberos support; see KERBEROS in zkq-install(7) to build one"
#endif

#define KERBEROS_MECHANISM "GSSAPI"
#define KERBEROS_ERROR_SIZE 640 /* two names, a message of the Kerberos library, and the next step */

struct kerberos;
struct sasl_callback;

/* Validates the setting kerberos-service. Returns NULL, or a static description of the error. */
const char *kerberos_check_service(const char *service);
/*
 * service is a service name, such as "zookeeper", or a principal in which _HOST stands for the server's name. keytab
 * may be NULL; if it is NULL or unreadable, the user's ticket cache is used. Copies both. Returns NULL if service is
 * NULL.
 */
struct kerberos *kerberos_new(const char *service, const char *keytab);
/* kerberos may be NULL. No session may use it any longer. */
void kerberos_free(struct kerberos *kerberos);
/*
 * Prepares a new session, and returns the SASL callbacks for the client library. names comes from resolve_hosts(), and
 * is copied. Returns NULL if kerberos is NULL.
 */
const struct sasl_callback *kerberos_begin(struct kerberos *kerberos, const char *names);
/* Replaces the names while a session is open. Copies names. kerberos may be NULL. */
void kerberos_set_names(struct kerberos *kerberos, const char *names);
/* Returns true if the open session is waiting for a ticket from the KDC. kerberos may be NULL. */
bool kerberos_is_waiting(const struct kerberos *kerberos);
/* Returns why the authentication has failed. The text is valid from session_close() until the next session opens. */
const char *kerberos_error(const struct kerberos *kerberos);
