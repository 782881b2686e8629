/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record.h: reads the JSON records in znodes. The audit does not use zkq's own decoder, so that a bug in the codec
 * cannot hide itself.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

struct audit;
struct change;

/*
 * Returns the parsed data of a change, or NULL if it is not JSON. The result is valid until another change is read or
 * the next transaction begins.
 */
json_t *record_read(struct audit *audit, const struct change *change);
void record_forget(struct audit *audit);
/* Read a member of record. The result is false if it is missing, has another type, or is too long. */
bool record_string(const json_t *record, const char *name, char *buffer, size_t size);
bool record_number(const json_t *record, const char *name, double *value);
