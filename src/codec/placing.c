/* SPDX-License-Identifier: Apache-2.0 */
/*
 * placing.c: validates placement constraints, resources and labels.
 */
#include "codec/placing.h"

#include <math.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/path.h"
#include "core/placement/location.h"
#include "core/placement/policy.h"
#include "core/placement/where.h"
#include "core/util/utf8.h"

#define AMOUNT_MAX 1000000 /* small enough that thousandths are exact in a double */
#define BYTES_MAX (1LL << 50)
#define COUNT_MAX 1000000
#define COUNT_PHRASE "must be a whole number from 1 to 1000000"
#define NAME_PHRASE "names must begin with a letter and have at most 32 characters from a-z, 0-9 and _"

bool
placing_is_plain(const struct placing *placing)
{
	return (placing->need.slots == UNIT || placing->need.slots == 0) && !placing->need.resources.count &&
	    !placing->where[0] && !placing->not_on_count && !placing->spread_max && !placing->group[0] &&
	    !placing->limit_count && placing->policy == POLICY_UNSET && !placing->near[0] && !placing->preemptible &&
	    !placing->features[0] && !placing->needs_store;
}

/* Converts value to thousandths. Returns 0 if it is out of range or has more than three decimals. */
static int64_t
to_thousandths(double value)
{
	int64_t whole = value > 0 && value <= (double)AMOUNT_MAX ? (int64_t)(value * UNIT + 0.5) : 0;

	return fabs(value * UNIT - (double)whole) < 1e-5 ? whole : 0;
}

static bool
count_ok(double value, int64_t max)
{
	return value >= 1 && value <= (double)max && (double)(int64_t)value == value;
}

const char *
placing_cpus(struct placing *placing, double cpus)
{
	int64_t slots = to_thousandths(cpus);

	if (!slots)
		return "must be a number from 0.001 to 1000000 with at most three decimals";
	placing->need.slots = slots;
	return NULL;
}

const char *
placing_amount(struct amounts *amounts, const char *name, double amount)
{
	bool memory = strcmp(name, MEMORY) == 0;
	int64_t value = 0;

	if (!memory)
		value = to_thousandths(amount);
	else if (count_ok(amount, BYTES_MAX))
		value = (int64_t)amount;

	if (!resource_name_ok(name))
		return NAME_PHRASE;
	if (strcmp(name, "cpus") == 0)
		return "is not a named resource; use --cpus or the field cpus";
	if (strcmp(name, "slots") == 0)
		return "is not a named resource; request slots with --cpus or the field cpus";
	if (!value)
		return memory ? "must be a whole number of bytes, at most 1125899906842624"
			      : "must be a number from 0.001 to 1000000 with at most three decimals";
	if (amount_of(amounts, name))
		return "given twice";
	return amount_add(amounts, name, value) ? NULL : "at most 16 resources are allowed";
}

/*
 * Inserts a zeroed item with the given name into a sorted list of count items of size bytes, each of which begins with
 * its name. The list must have room. Returns the new item, or NULL if the name already exists.
 */
static void *
insert_named(void *list, int count, size_t size, const char *name)
{
	char *at = list, *end = at + (size_t)count * size;

	while (at < end && strcmp(at, name) < 0)
		at += size;
	if (at < end && strcmp(at, name) == 0)
		return NULL;
	memmove(at + size, at, (size_t)(end - at));
	memset(at, 0, size);
	memcpy(at, name, strlen(name));
	return at;
}

const char *
placing_label(struct labels *labels, const char *name, const char *value)
{
	if (!resource_name_ok(name))
		return NAME_PHRASE;
	if (!value || strlen(value) > LABEL_VALUE_MAX || !utf8_printable(value))
		return "must be a string of at most 64 bytes without control characters";
	if (labels->count == LABELS_MAX)
		return "at most 32 labels are allowed";
	struct label *label = insert_named(labels->list, labels->count, sizeof *label, name);
	if (!label)
		return "given twice";
	memcpy(label->value, value, strlen(value));
	labels->count++;
	return NULL;
}

static const char *
describe_where_error(struct arena *arena, const char *expression, const char *why, int at)
{
	if (why != where_ambiguous)
		return arena_printf(arena, "%s, at character %d of '%s'", why, at + 1, expression);

	const char *value = expression + at;
	const int len = (int)strspn(value, "+-.0123456789");

	return arena_printf(arena,
	    "%.*s may be a version or a fraction; quote a version, as in '%.*s\"%.*s\"%s'; a fraction must be scaled "
	    "to a whole number, also in the label",
	    len, value, at, expression, len, value, value + len);
}

const char *
placing_where(struct arena *arena, struct placing *placing, const char *expression)
{
	struct where where;
	const char *why = NULL;
	int at = 0;

	if (!where_parse(expression, &where, &why, &at))
		return describe_where_error(arena, expression, why, at);
	if (!where.count)
		return "is empty; give a condition such as zone==eu, or omit it to allow any worker";
	return where_format(&where, placing->where) ? NULL : "longer than 256 bytes";
}

const char *
placing_not_on(struct placing *placing, const char *worker)
{
	if (!worker || !worker_name_ok(worker))
		return "must be worker names; write a host name with dashes instead of dots, such as "
		       "node-example-com";
	if (placing->not_on_count < NOT_ON_MAX)
		placing->not_on_count +=
		    insert_named(placing->not_on, placing->not_on_count, sizeof placing->not_on[0], worker) != NULL;
	else
		return "at most 8 workers are allowed; to exclude more, label them and use where";
	return NULL;
}

const char *
placing_spread(struct placing *placing, const char *label, double max)
{
	if (!resource_name_ok(label))
		return NAME_PHRASE;
	if (!count_ok(max, COUNT_MAX))
		return COUNT_PHRASE;
	memcpy(placing->spread, label, strlen(label) + 1);
	placing->spread_max = (int)max;
	return NULL;
}

const char *
placing_group(struct placing *placing, const char *group)
{
	if (!group[0] || strlen(group) > GROUP_MAX || !utf8_printable(group))
		return "must be 1 to 64 bytes without control characters";
	memcpy(placing->group, group, strlen(group) + 1);
	return NULL;
}

const char *
placing_limit(struct placing *placing, const char *name, double max)
{
	if (!queue_name_ok(name))
		return "names must begin with a letter or digit and have at most 32 characters from a-z, 0-9, _ and -";
	if (!count_ok(max, COUNT_MAX))
		return COUNT_PHRASE;
	if (placing->limit_count == LIMITS_MAX)
		return "at most 4 limits are allowed";
	struct limit *limit = insert_named(placing->limits, placing->limit_count, sizeof *limit, name);
	if (!limit)
		return "given twice";
	limit->max = (int64_t)max;
	placing->limit_count++;
	return NULL;
}

const char *
placing_policy(enum policy *policy, const char *word)
{
	return policy_parse(word, policy) ? NULL : POLICY_PHRASE;
}

bool
location_ok(const char *text)
{
	struct location unused;

	return strlen(text) <= LOCATION_MAX && utf8_printable(text) && !location_parse(text, &unused);
}

const char *
placing_near(struct placing *placing, const char *location)
{
	if (!location_ok(location))
		return LOCATION_PHRASE;
	memcpy(placing->near, location, strlen(location) + 1);
	return NULL;
}
