/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ledger.h: refuses a schedule that returns a file which it is sent by name. For one task, that changes the file in
 * place. But each run of a schedule starts from the stored copy, and forgets what the earlier runs have written.
 *
 * "record" is what schedule.set would store. The checks end the command if they fail (fatal.h).
 */
#pragma once

#include "cli/define/definition.h"

/* Returns whether the definition has "send", and so needs ledger_check(). */
bool ledger_sends(const struct definition *definition);
/* Checks the files that have just been read for the definition. */
void ledger_check(const struct definition *definition, const json_t *record);
/* Checks the stored files against the stored paths of --send, in a change that reads no local file. Calls methods. */
void ledger_check_stored(const char *name, const json_t *record);
