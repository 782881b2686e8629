/* SPDX-License-Identifier: Apache-2.0 */
/*
 * container.h: runs the command of a task through the image-command of its queue; see CONTAINERS in zkq-worker(8).
 */
#pragma once

#include "core/util/arena.h"

/*
 * Returns the arguments, in arena and ending with NULL, of a shell that executes image_command followed by image and
 * argv. The shell expands only image_command. The strings of image and argv are borrowed.
 */
const char *const *container_command(struct arena *arena, const char *image_command, const char *image,
    const char *const *argv);
