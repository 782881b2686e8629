/* SPDX-License-Identifier: Apache-2.0 */
/*
 * patch.h: computes JSON patches (RFC 6902) with the operations add, remove and replace.
 */
#pragma once

#include "base/members.h"

/* Returns a new array of operations that turn one object into another. It shares values with the second object. */
json_t *patch_create(json_t *from, json_t *to);
