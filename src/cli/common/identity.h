/* SPDX-License-Identifier: Apache-2.0 */
/*
 * identity.h: asks zkq-web whose personal token the command has, because a token names neither its user nor a queue.
 */
#pragma once

#include "base/members.h"

/*
 * Sets *identity to the reply of identity.get, which stays valid until the command ends, or to NULL if the command uses
 * no token. Only the first successful call contacts the server. Returns 0, or the exit code after printing an error.
 * Must not be called from a callback of libzkq.
 */
int identity_read(const json_t **identity);
