/* SPDX-License-Identifier: Apache-2.0 */
/*
 * field_rules.h: the column (rules) of task_fields.h, which says how definitions are merged and compared.
 */
#pragma once

#include <stdbool.h>

#include "codec/task_fields.h"

#define EACH_FIELD(ROW) TASK_FIELDS(ROW, ROW, ROW, ROW) TASK_START_FIELDS(ROW, ROW)
#define FIELD_KEY(key, ...) KEY_##key,

enum field_key {
	NO_KEY,
	EACH_FIELD(FIELD_KEY) KEY_COUNT
};

/* The TYPE of a row. */
enum value_type {
	TYPE_OTHER,
	TYPE_FLAG,
	TYPE_INTEGER,
	TYPE_DURATION,
	TYPE_SIZE,
	TYPE_TEXT,
	TYPE_LIST
};

/* What happens if two layers have the field. */
enum merge_rule {
	MERGE_STRONGEST, /* the stronger layer gives the value */
	MERGE_BY_NAME,   /* the same for each member of an object */
	MERGE_UNION,     /* the elements of both count */
	/* Restrictions and targets: */
	MERGE_ADD,    /* like MERGE_UNION, but a correction replaces the value */
	MERGE_LOWEST, /* the lower number counts for each name, but a correction merges by name */
};

/* The fields of a group are one value: a layer that has one of them replaces all of them. */
enum field_group {
	NO_GROUP,
	GROUP_COMMAND,
	GROUP_FILES,
	GROUP_RETURN,
	GROUP_START,
	GROUP_STDIN,
	GROUP_WARNING
};

#define EXCLUDED_MAX 4
#define EXCLUDES(...) .excludes = { __VA_ARGS__ }
/* For a field in which zkq records where a task comes from. */
#define BOOKKEEPING .neutral = true, .fixed = true

struct field_rules {
	const char *name;
	enum value_type type;
	enum merge_rule merge;
	enum field_group group;
	bool auxiliary; /* the field is replaced with its group, but does not replace the group */
	/* The fields that contradict this one, of which the stronger layer wins. Only one row lists each pair. */
	enum field_key excludes[EXCLUDED_MAX];
	enum field_key needs; /* the field is dropped if a stronger layer turns that one off */
	bool job;             /* in the defaults and options of a job, the field applies to the job as a whole */
	bool also_job;        /* the field applies to each task, but the job may have it too */
	bool neutral;         /* the field cannot change what a successful task produces, so it is in no digest */
	bool fixed;           /* a retry cannot change the field */
	bool expands;         /* text from YAML may refer to variables */
};

#define RULES_OF(...) __VA_ARGS__
#define TYPED_RULES(key, rules, kind, ...) [KEY_##key] = { .name = #key, .type = TYPE_##kind, RULES_OF rules },
#define INTERNAL_RULES(key, rules, ...) [KEY_##key] = { .name = #key, RULES_OF rules },
/* The elements of an array of struct field_rules that is indexed by enum field_key. */
#define ALL_FIELD_RULES \
	TASK_FIELDS(TYPED_RULES, TYPED_RULES, TYPED_RULES, INTERNAL_RULES) \
	TASK_START_FIELDS(TYPED_RULES, INTERNAL_RULES)
