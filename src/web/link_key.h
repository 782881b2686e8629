/* SPDX-License-Identifier: Apache-2.0 */
/*
 * link_key.h: the secret in the link to the console. It survives a restart, so that open pages keep working and
 * "zkq web --print-link" can find it without asking the running server.
 */
#pragma once

#include <stdbool.h>

/* Reads, derives or creates the link key. Returns it, or NULL after logging an error. */
const char *link_key_load(void);
/* Reads the access keys again, which may change the link key. If no key can be read, the previous ones remain. */
void link_key_refresh(void);
/* Returns the access keys with which the link acts, one per line, or NULL if the server has none. */
const char *link_key_access_keys(void);
/* If the link acts with one limited access key, returns its name, which is valid until a refresh. Otherwise NULL. */
const char *link_key_limited_name(void);
/* Compares text with the link key, in a time that depends only on the lengths. */
bool link_key_matches(const char *text);
