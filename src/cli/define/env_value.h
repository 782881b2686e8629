/* SPDX-License-Identifier: Apache-2.0 */
/*
 * env_value.h: the quotes in the values of --env-file; see zkq-submit(1).
 */
#pragma once

/*
 * Removes the quotes around a value, or else its trailing blanks, in place. Returns NULL, or a static message if a
 * shell would give the value another meaning. The message does not quote the value, which may be a secret.
 */
const char *env_value_unquote(char *value);
