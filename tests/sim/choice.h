/* SPDX-License-Identifier: Apache-2.0 */
/* Selects all or some of a series of numbered actions. A shrunk run uses this to specify what it omits. */
#ifndef ZKQ_SIM_CHOICE_H
#define ZKQ_SIM_CHOICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Zero-initialised: all. */
struct choice {
	bool some;      /* only those of the list */
	uint32_t *list; /* ascending */
	int count, room;
};

bool choice_has(const struct choice *choice, uint64_t index);
/* Only some from now on; an index above the last one is added to these. */
void choice_none(struct choice *choice);
void choice_add(struct choice *choice, uint32_t index);
/* copy is overwritten, not freed. */
void choice_copy(const struct choice *choice, struct choice *copy);
void choice_free(struct choice *choice);
/* "all", "none", "0-3,9". False when text is nothing of that; choice is empty before. */
bool choice_parse(struct choice *choice, const char *text);
void choice_print(const struct choice *choice, char *text, size_t size);

#endif
