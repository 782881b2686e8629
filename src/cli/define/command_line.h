/* SPDX-License-Identifier: Apache-2.0 */
/*
 * command_line.h: reads the options and operands of the running command as a layer (layer.h). A retry can build many
 * definitions, but a pipe can be read only once, so both functions keep their first result. Errors are fatal (fatal.h).
 */
#pragma once

#include "cli/define/layer.h"

/* Returns the layer of the options and the NULL-terminated operands, and permits the paths that it names. */
struct layer *command_line_read(char **operands);
/* Returns the borrowed fields from the --env-file and --stdin of that layer. May upload; see files_set_queue(). */
json_t *command_line_read_contents(void);
