/* SPDX-License-Identifier: Apache-2.0 */
/*
 * only_copy.h: protects the results of tasks that delete their input.
 *
 * Such a result is all that remains of the input. A later task to which it is not sent has no chance to append to it,
 * and must therefore not replace it, even if that task finds no input to delete.
 */
#pragma once

#include "cli/returned/delivery.h"

/* Returns whether the local file of a change has contents that could be lost. */
bool only_copy_has_data(const struct change *change);
/* Refuses such replacements in a delivery whose decisions and deletes_input have been set. */
void only_copy_protect(struct delivery *delivery);
/* Remembers the results of an applied delivery that need the protection, also for later commands. */
void only_copy_record(const struct delivery *delivery);
