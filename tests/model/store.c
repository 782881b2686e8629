/* SPDX-License-Identifier: Apache-2.0 */
/* The set of visited states; see store.h. */
#include "store.h"

#include <stdlib.h>
#include <string.h>

static size_t packed_size;

static uint8_t *states;
static uint32_t *parents;
static uint32_t *table; /* index + 1; open addressing */
static uint32_t count, most;
static uint64_t table_mask;

bool
store_open(uint32_t room, size_t size)
{
	uint64_t slots = 1;

	packed_size = size;
	while (slots < (uint64_t)room * 3 / 2)
		slots <<= 1;
	most = room;
	count = 0;
	table_mask = slots - 1;
	states = malloc((size_t)room * packed_size);
	parents = malloc((size_t)room * sizeof *parents);
	table = calloc(slots, sizeof *table);
	return states && parents && table;
}

void
store_close(void)
{
	free(states);
	free(parents);
	free(table);
}

static uint64_t
hash(const uint8_t *packed)
{
	uint64_t h = 0x9E3779B97F4A7C15, word;
	size_t i = 0;

	for (; i + sizeof word <= packed_size; i += sizeof word) {
		memcpy(&word, packed + i, sizeof word);
		h = (h ^ word) * 0xff51afd7ed558ccd;
		h ^= h >> 32;
	}
	word = 0;
	memcpy(&word, packed + i, packed_size - i);
	h = (h ^ word) * 0xc4ceb9fe1a85ec53;
	return h ^ h >> 29;
}

/* Its slot in the table, or the free one where it belongs. */
static uint64_t
slot_of(const uint8_t *packed)
{
	uint64_t slot = hash(packed) & table_mask;

	while (table[slot] && !store_equals(table[slot] - 1, packed))
		slot = (slot + 1) & table_mask;
	return slot;
}

uint32_t
store_add(const uint8_t packed[PACKED_MAX], uint32_t parent, bool *is_new)
{
	uint64_t slot = slot_of(packed);

	*is_new = !table[slot];
	if (!*is_new)
		return table[slot] - 1;
	if (count == most)
		return STORE_NONE;
	memcpy(states + (size_t)count * packed_size, packed, packed_size);
	parents[count] = parent;
	table[slot] = count + 1;
	return count++;
}

uint32_t
store_find(const uint8_t packed[PACKED_MAX])
{
	return table[slot_of(packed)] - 1; /* 0 - 1 is STORE_NONE */
}

bool
store_equals(uint32_t index, const uint8_t packed[PACKED_MAX])
{
	return memcmp(states + (size_t)index * packed_size, packed, packed_size) == 0;
}

const uint8_t *
store_get(uint32_t index)
{
	return states + (size_t)index * packed_size;
}

uint32_t
store_parent(uint32_t index)
{
	return parents[index];
}

uint32_t
store_count(void)
{
	return count;
}

bool
store_full(void)
{
	return count == most;
}

size_t
store_state_size(void)
{
	return packed_size;
}
