/* SPDX-License-Identifier: Apache-2.0 */
/* memory.h: obsolete names for the functions of core/util/alloc.h. Delete this file with its last user. */
#pragma once

#include "core/util/alloc.h"

#define memory_new(size) xcalloc(1, size)
#define memory_resize xreallocarray
#define memory_string xstrdup
#define memory_print xasprintf
#define memory_vprint xvasprintf
