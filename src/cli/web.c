/* SPDX-License-Identifier: Apache-2.0 */
/*
 * web.c: "zkq web" executes the program zkq-web, so that the zkq program does not have to load OpenSSL.
 */
#include "config.h"

#include "cli/common/cli.h"

const struct command command_web = {
	.name = "web",
	.program = "zkq-web",
	.about = "serve the web console and the HTTP API",
	.separate_program = true,
};
