/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capacity.c: parses the resources and labels of a worker; see capacity.h.
 */
#include "config.h"

#include "workerd/common/capacity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/size.h"
#include "codec/path.h"
#include "core/placement/where.h"
#include "io/self.h"

#define AMOUNT_DIGITS 7 /* digits before the decimal point; the leader accepts amounts up to a million */
#define BAD_NAME "a name must begin with a letter and have at most 32 characters from a-z, 0-9 and _"
#define BAD_UNITS \
	"units must be a range such as 0-3, or at most 256 unique, comma-separated names of letters, digits and _.:/-"
#define RANGE_DIGITS 9 /* maximum digits of each bound in a range such as 0-3 */
#define UNIT_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:/-"

/* ---- resources ---- */

/* Parses an amount such as "5" or "0.25". Returns it in thousandths, or 0 if the text is invalid. */
static int64_t
read_amount(const char *text)
{
	size_t whole = strspn(text, "0123456789"),
	       part = text[whole] == '.' ? strspn(text + whole + 1, "0123456789") : 0;

	if (whole < 1 || whole > AMOUNT_DIGITS || part > 3 || text[whole + (text[whole] == '.' ? part + 1 : 0)])
		return 0;
	int64_t amount = strtoll(text, NULL, 10) * UNIT;
	for (size_t i = 0, unit = UNIT / 10; i < part; i++, unit /= 10)
		amount += (text[whole + 1 + i] - '0') * (int64_t)unit;
	return amount <= 1000000LL * UNIT ? amount : 0;
}

struct resource_units {
	struct arena *arena;
	const char **names;
	int count;
};

/* Adds one named unit of a resource. Returns NULL, or a static error message. */
static const char *
add_unit(struct resource_units *units, const char *name)
{
	if (!*name || strspn(name, UNIT_CHARACTERS) != strlen(name) || strlen(name) > LABEL_VALUE_MAX ||
	    units->count == INDICES_MAX)
		return BAD_UNITS;
	for (int i = 0; i < units->count; i++)
		if (strcmp(units->names[i], name) == 0)
			return BAD_UNITS;
	units->names[units->count++] = arena_string(units->arena, name);
	return NULL;
}

/*
 * Adds the units that text names. A numeric range such as "0-3" is expanded; any other text, such as "GPU-7a", is one
 * unit. Returns NULL, or a static error message.
 */
static const char *
add_units(struct resource_units *units, const char *text)
{
	size_t first = strspn(text, "0123456789"),
	       last = text[first] == '-' ? strspn(text + first + 1, "0123456789") : 0;
	const char *why = NULL;

	if (!first || !last || text[first + 1 + last])
		return add_unit(units, text);
	if (first > RANGE_DIGITS || last > RANGE_DIGITS || atoi(text) > atoi(text + first + 1))
		return BAD_UNITS;
	for (int i = atoi(text); !why && i <= atoi(text + first + 1); i++) {
		char name[RANGE_DIGITS + 1];

		snprintf(name, sizeof name, "%d", i);
		why = add_unit(units, name);
	}
	return why;
}

/* Parses a comma-separated list of units into resource, modifying text. Returns NULL, or a static error message. */
static const char *
read_units(struct arena *arena, char *text, struct resource *resource)
{
	struct resource_units units = { .arena = arena,
		.names = arena_alloc(arena, INDICES_MAX * sizeof *units.names) };
	const char *why = NULL;
	char *unit;

	while (!why && (unit = strsep(&text, ",")))
		why = add_units(&units, unit);
	resource->units = units.names;
	resource->amount = (int64_t)units.count * UNIT;
	return why;
}

/* GPUs are always individual units, because a task must know which devices it has. capacity_add_gpus() names them. */
static const char *
read_gpu_count(const char *text, struct resource *resource)
{
	char *end;
	const long count = strtol(text, &end, 10);

	if (*text < '0' || *text > '9' || *end || count > INDICES_MAX)
		return "the number of GPUs must be a whole number from 0 to 256";
	resource->amount = count * UNIT;
	return NULL;
}

/*
 * Parses one entry such as "licence(5)" or "gpu[0,1]". text must be allocated in arena, because it is split in place
 * and resource points into it. Returns NULL, or a static error message.
 */
static const char *
read_resource(struct arena *arena, char *text, struct resource *resource)
{
	size_t len = strcspn(text, "[(");
	char open = text[len], *end = text + strlen(text) - 1;
	uint64_t bytes;

	if (!open || end <= text + len || *end != (open == '[' ? ']' : ')'))
		return "must be NAME(NUMBER) or NAME[UNIT,...], such as licence(5) or gpu[0,1]";
	text[len] = *end = '\0';
	if (!resource_name_ok(text))
		return BAD_NAME;
	if (strcmp(text, "cpus") == 0 || strcmp(text, "slots") == 0)
		return "CPUs are not a resource; set their number with --slots";
	*resource = (struct resource){ .name = text };
	if (strcmp(text, MEMORY) != 0) {
		if (open == '[')
			return read_units(arena, text + len + 1, resource);
		if (strcmp(text, GPU) == 0)
			return read_gpu_count(text + len + 1, resource);
		resource->amount = read_amount(text + len + 1);
		return resource->amount > 0 ? NULL
					    : "must be a number from 0.001 to 1000000 with at most three decimals";
	}
	if (open == '[' || size_parse(text + len + 1, &bytes) || bytes < 1 || bytes > 1ULL << 50)
		return "mem must be a size, such as mem(12G)";
	resource->amount = (int64_t)bytes;
	return NULL;
}

/* Returns the length of the first entry of text, which ends at a comma outside square brackets. */
static size_t
entry_length(const char *text)
{
	size_t len = 0;

	for (bool inside = false; text[len] && (inside || text[len] != ','); len++)
		inside = text[len] == '[' || (inside && text[len] != ']');
	return len;
}

static const char *
add_resource(struct capacity *capacity, const struct resource *resource)
{
	int at = 0;

	while (at < capacity->resource_count && strcmp(capacity->resources[at].name, resource->name) != 0)
		at++;
	if (at == RESOURCES_MAX)
		return "at most 16 resources are allowed";
	capacity->resources[at] = *resource;
	capacity->resource_count += at == capacity->resource_count;
	return NULL;
}

static const char *
read_resources(const char *text, struct capacity *capacity)
{
	const char *why = NULL;

	for (size_t len; !why; text += len + 1) {
		struct resource resource;

		len = entry_length(text);
		char *entry = arena_copy(&capacity->arena, text, len);

		why = read_resource(&capacity->arena, entry, &resource);
		if (!why)
			why = add_resource(capacity, &resource);
		if (!text[len])
			break;
	}
	return why;
}

/* Removes those units from allowed that a configured list lacks, or that exceed a configured count. */
static void
keep_configured_units(struct arena *arena, struct resource *allowed, const struct resource *configured)
{
	const char **names = arena_alloc(arena, INDICES_MAX * sizeof *names);
	int64_t count = 0;

	for (int i = 0; i < allowed->amount / UNIT && count < configured->amount / UNIT; i++) {
		bool is_listed = !configured->units;

		for (int j = 0; !is_listed && j < configured->amount / UNIT; j++)
			is_listed = strcmp(configured->units[j], allowed->units[i]) == 0;
		if (is_listed)
			names[count++] = allowed->units[i];
	}
	allowed->units = names;
	allowed->amount = count * UNIT;
}

/* ---- labels ---- */

static const char *
add_label(struct capacity *capacity, const struct label *label)
{
	struct labels *labels = &capacity->labels;
	int at = 0;

	while (at < labels->count && strcmp(labels->list[at].name, label->name) < 0)
		at++;
	if (at == labels->count || strcmp(labels->list[at].name, label->name) != 0) {
		if (labels->count == LABELS_MAX)
			return "at most 32 labels are allowed";
		memmove(labels->list + at + 1, labels->list + at, (size_t)(labels->count++ - at) * sizeof *label);
	}
	labels->list[at] = *label;
	return NULL;
}

static const char *
read_labels(const char *text, struct capacity *capacity)
{
	const char *why = NULL;

	for (size_t len; !why; text += len + 1) {
		struct label label = { 0 };
		size_t name;

		len = strcspn(text, ",");
		name = strcspn(text, "=,");
		if (name <= RESOURCE_NAME_MAX)
			memcpy(label.name, text, name);
		if (!resource_name_ok(label.name))
			return BAD_NAME;
		if (label_is_builtin(label.name))
			return "worker, host, cores, mem and version are built-in labels and cannot be set";
		if (name < len) {
			if (len - name - 1 > LABEL_VALUE_MAX ||
			    strspn(text + name + 1, UNIT_CHARACTERS) != len - name - 1)
				return "a value must have at most 64 letters, digits and _.:/-";
			memcpy(label.value, text + name + 1, len - name - 1);
		}
		why = add_label(capacity, &label);
		if (!text[len])
			break;
	}
	return why;
}

/* ---- public functions ---- */

const char *
capacity_check_resources(const char *text)
{
	struct capacity capacity = { 0 };
	const char *why = read_resources(text, &capacity);

	capacity_free(&capacity);
	return why;
}

const char *
capacity_check_labels(const char *text)
{
	return read_labels(text, &(struct capacity){ 0 });
}

const char *
capacity_read(const struct option_list *resources, const struct option_list *labels, struct capacity *capacity)
{
	struct resource memory = { .name = MEMORY, .amount = (int64_t)self_memory() };
	const char *why = NULL;

	if (memory.amount > 0)
		add_resource(capacity, &memory);
	for (int i = 0; !why && i < resources->count; i++)
		why = read_resources(resources->items[i], capacity);
	for (int i = 0; !why && i < labels->count; i++)
		why = read_labels(labels->items[i], capacity);
	return why;
}

const char *
capacity_add_gpus(struct capacity *capacity, int detected, const char *given)
{
	struct arena *arena = &capacity->arena;
	struct resource configured = { 0 }, gpus = { .name = GPU };
	const char *why = NULL;

	for (int i = 0; i < capacity->resource_count; i++) {
		if (strcmp(capacity->resources[i].name, GPU) == 0) {
			configured = capacity->resources[i];
			capacity->resources[i] = capacity->resources[--capacity->resource_count];
		}
	}
	const int count = configured.name ? (int)(configured.amount / UNIT) : detected;
	capacity->has_gpus = configured.name || detected > 0 || given;
	if (count == 0)
		return NULL;
	if (!given && configured.units)
		gpus = configured;
	else if (!given)
		why = read_units(arena, arena_printf(arena, "0-%d", count - 1), &gpus);
	else if (*given)
		why = read_units(arena, arena_copy(arena, given, strlen(given)), &gpus);
	if (given && configured.name)
		keep_configured_units(arena, &gpus, &configured);
	if (gpus.amount < configured.amount)
		why = "the setting resource has devices that *_VISIBLE_DEVICES does not allow; change one of them";
	const char *full = gpus.amount > 0 ? add_resource(capacity, &gpus) : NULL;
	return full ? full : why;
}

void
capacity_free(struct capacity *capacity)
{
	arena_free(&capacity->arena);
	*capacity = (struct capacity){ 0 };
}
