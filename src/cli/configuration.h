/* SPDX-License-Identifier: Apache-2.0 */
/*
 * configuration.h: zkq --check-config.
 */
#pragma once

/* Validates and prints the configuration and the names of the access keys. Returns the exit code. */
int cli_check_configuration(void);
