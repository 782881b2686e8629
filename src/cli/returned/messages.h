/* SPDX-License-Identifier: Apache-2.0 */
/*
 * messages.h: tells the user which changes of a delivery were not made, and what to do about them.
 */
#pragma once

#include "cli/returned/delivery.h"

/* If a decision prevents all changes, prints an error and returns its exit code. Otherwise returns 0. */
int messages_report_blocked(const struct delivery *delivery);
/*
 * Prints the warnings about a delivery that has been applied to the directory place. Returns 0, or the exit code after
 * printing an error if changes were left out.
 */
int messages_report_applied(const struct delivery *delivery, const char *place);
