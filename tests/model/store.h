/* SPDX-License-Identifier: Apache-2.0 */
/* Stores each visited state once, in packed form, together with the state from which it was first reached. */
#ifndef ZKQ_TESTS_MODEL_PROTOCOL_STORE_H
#define ZKQ_TESTS_MODEL_PROTOCOL_STORE_H

#include "model.h"

#define STORE_NONE UINT32_MAX

/* Makes room for that many packed states of that size. Returns false if there is not enough memory. */
bool store_open(uint32_t most, size_t size);
void store_close(void);
/* Adds it if it is new: *is_new. Returns its index, STORE_NONE when there is no room. */
uint32_t store_add(const uint8_t packed[PACKED_MAX], uint32_t parent, bool *is_new);
/* STORE_NONE: it is not there. */
uint32_t store_find(const uint8_t packed[PACKED_MAX]);
bool store_equals(uint32_t index, const uint8_t packed[PACKED_MAX]);
const uint8_t *store_get(uint32_t index);
uint32_t store_parent(uint32_t index);
uint32_t store_count(void);
/* No further state can be added. */
bool store_full(void);
/* Bytes that a state takes, all included. */
size_t store_state_size(void);

#endif
