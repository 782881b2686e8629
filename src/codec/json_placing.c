/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_placing.c: JSON for placement constraints, resources and labels. placing.c validates the values.
 */
#include <jansson.h>
#include <string.h>

#include "codec/json.h"
#include "codec/json_fields.h"
#include "codec/placing.h"
#include "core/placement/policy.h"

/* ---- writing ---- */

void
encode_amounts(struct text *text, const char *key, const struct amounts *amounts)
{
	text_key(text, key);
	text_append(text, "{");
	for (int i = 0; i < amounts->count; i++) {
		const struct amount *one = &amounts->list[i];

		if (one->amount <= 0) /* the resource has been fully released */
			continue;
		if (strcmp(one->name, MEMORY) == 0)
			text_int(text, one->name, one->amount);
		else
			text_thousandths(text, one->name, one->amount);
	}
	text_append(text, "}");
}

void
encode_labels(struct text *text, const struct labels *labels)
{
	text_key(text, "labels");
	text_append(text, "{");
	for (int i = 0; i < labels->count; i++)
		text_string(text, labels->list[i].name, labels->list[i].value);
	text_append(text, "}");
}

/* Appends a string field unless value is empty, which means unset. */
static void
add_if_set(struct text *text, const char *key, const char *value)
{
	text_string(text, key, value[0] ? value : NULL);
}

void
encode_placing(struct text *text, const struct placing *placing)
{
	const char *not_on[NOT_ON_MAX];

	if (placing->need.slots && placing->need.slots != UNIT)
		text_thousandths(text, "cpus", placing->need.slots);
	if (placing->need.resources.count)
		encode_amounts(text, "resources", &placing->need.resources);
	add_if_set(text, "where", placing->where);
	for (int i = 0; i < placing->not_on_count; i++)
		not_on[i] = placing->not_on[i];
	if (placing->not_on_count)
		text_strings(text, "not_on", not_on, placing->not_on_count);
	if (placing->spread_max) {
		text_key(text, "spread");
		text_append(text, "{");
		text_int(text, placing->spread, placing->spread_max);
		text_append(text, "}");
	}
	add_if_set(text, "group", placing->group);
	if (placing->limit_count) {
		text_key(text, "limits");
		text_append(text, "{");
		for (int i = 0; i < placing->limit_count; i++)
			text_int(text, placing->limits[i].name, placing->limits[i].max);
		text_append(text, "}");
	}
	text_string(text, "policy", policy_word(placing->policy));
	add_if_set(text, "near", placing->near);
	if (placing->preemptible)
		text_bool(text, "preemptible", true);
}

/* ---- reading ---- */

/* Callback of read_each() for one member of an object. Returns NULL if the member is valid, otherwise an error text. */
typedef const char *member_fn(void *into, const char *name, const json_t *value);

static void
read_each(struct reader *reader, const char *key, member_fn *take, void *into)
{
	struct reader inner;
	const char *name;
	json_t *value;

	if (!read_object(reader, key, &inner))
		return;
	json_object_foreach (inner.object, name, value) {
		const char *error = take(into, name, value);

		if (error)
			reader_fail(&inner, name, error);
		if (inner.why)
			break;
	}
	read_object_end(reader, key, &inner);
}

static const char *
read_amount(void *amounts, const char *name, const json_t *value)
{
	return placing_amount(amounts, name, json_number_value(value)); /* a non-number reads as 0, which is invalid */
}

void
decode_amounts(struct reader *reader, const char *key, struct amounts *amounts)
{
	read_each(reader, key, read_amount, amounts);
}

static const char *
read_label(void *labels, const char *name, const json_t *value)
{
	return placing_label(labels, name, json_string_value(value));
}

void
decode_labels(struct reader *reader, struct labels *labels)
{
	read_each(reader, "labels", read_label, labels);
}

static const char *
read_limit(void *placing, const char *name, const json_t *value)
{
	return placing_limit(placing, name, json_number_value(value));
}

static const char *
read_spread(void *placing, const char *name, const json_t *value)
{
	return ((struct placing *)placing)->spread_max ? "only one label is allowed"
						       : placing_spread(placing, name, json_number_value(value));
}

static void
read_not_on(struct reader *reader, struct placing *placing)
{
	json_t *array = read_field(reader, "not_on"), *item;
	size_t i;

	if (array && !json_is_array(array))
		reader_fail(reader, "not_on", "must be an array of names");
	json_array_foreach (array, i, item) {
		const char *error = placing_not_on(placing, json_string_value(item));

		if (error) {
			reader_fail(reader, "not_on", error);
			return;
		}
	}
}

/* Reads "mutex", a name or an array of names. Each is shorthand for a limit of 1. */
static void
read_mutexes(struct reader *reader, struct placing *placing)
{
	json_t *field = read_field(reader, "mutex"), *item;
	const char *error =
	    !field || json_is_string(field) || json_is_array(field) ? NULL : "must be a name, or an array of names";
	size_t i;

	if (json_is_string(field))
		error = placing_limit(placing, json_string_value(field), 1);
	json_array_foreach (field, i, item)
		if (!error)
			error = json_is_string(item) ? placing_limit(placing, json_string_value(item), 1)
						     : "must be a name, or an array of names";
	if (error)
		reader_fail(reader, "mutex", error);
}

void
validate_placement_policy(struct reader *reader, struct placing *placing, const char *affinity)
{
	bool near = placing->near[0];
	enum policy required = near ? POLICY_NEAREST : POLICY_HASH;

	if (near && affinity)
		reader_fail(reader, "affinity", "cannot be combined with near; omit one of the two");
	else if ((near || affinity) && placing->policy == POLICY_UNSET)
		placing->policy = required;
	else if ((near || affinity) && placing->policy != required)
		reader_fail(reader, near ? "near" : "affinity",
		    near ? "requires the policy nearest; omit the other policy"
			 : "requires the policy hash; omit the other policy");
}

void
decode_placing(struct reader *reader, struct placing *placing)
{
	json_t *cpus = read_field(reader, "cpus"), *memory = read_field(reader, "mem");
	const char *where = read_string(reader, "where"), *group = read_string(reader, "group"),
		   *near = read_string(reader, "near");
	const char *error;

	placing->need.slots = UNIT;
	if (cpus && (error = placing_cpus(placing, json_number_value(cpus))))
		reader_fail(reader, "cpus", error);
	decode_amounts(reader, "resources", &placing->need.resources);
	if (memory && (error = placing_amount(&placing->need.resources, MEMORY, json_number_value(memory))))
		reader_fail(reader, "mem", error);
	if (where && (error = placing_where(reader->arena, placing, where)))
		reader_fail(reader, "where", error);
	read_not_on(reader, placing);
	read_each(reader, "spread", read_spread, placing);
	if (group && (error = placing_group(placing, group)))
		reader_fail(reader, "group", error);
	read_each(reader, "limits", read_limit, placing);
	read_mutexes(reader, placing);
	/* A reader that ignores the fields of a later version also ignores its policies. */
	if ((error = placing_policy(&placing->policy, read_string(reader, "policy"))) && reader->fields_read)
		reader_fail(reader, "policy", error);
	if (near && (error = placing_near(placing, near)))
		reader_fail(reader, "near", error);
	placing->preemptible = read_bool(reader, "preemptible", false);
}
