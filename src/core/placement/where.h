/* SPDX-License-Identifier: Apache-2.0 */
/*
 * where.h: label expressions, which select the workers that a task may run on: "zone==eu && ssd && cores>=8".
 * zkq-submit(1) has the grammar. An expression is parsed once per class. For any worker it is either true or false,
 * even if the worker lacks a label.
 */
#pragma once

#include <stdbool.h>

#include "core/model/record.h"

#define WHERE_TERMS_MAX 32 /* comparisons and operators per expression */

enum where_op {
	WHERE_OR,
	WHERE_AND,
	WHERE_NOT,
	WHERE_EXISTS,
	WHERE_EQ,
	WHERE_NE,
	WHERE_LT,
	WHERE_LE,
	WHERE_GT,
	WHERE_GE
};

struct where_term {
	enum where_op op;
	struct label label; /* operands of a comparison; WHERE_EXISTS (label exists) uses only the name */
};

/* An expression in postfix order. An empty one matches every worker. */
struct where {
	struct where_term terms[WHERE_TERMS_MAX];
	int count;
};

/* The error for ordering by an unquoted value such as 3.10. Its offset is that of the value. */
extern const char where_ambiguous[];

/*
 * Parses text; "" matches every worker. On a syntax error, returns false and sets *why to a static message and *at to
 * the byte offset of the error.
 */
bool where_parse(const char *text, struct where *where, const char **why, int *at);
/*
 * Formats an expression canonically, so that tasks whose expressions differ only in spacing, quoting or parentheses
 * share a class. Returns false if the result would exceed WHERE_MAX bytes.
 */
bool where_format(const struct where *where, char text[WHERE_MAX + 1]);
/* Evaluates an expression for labels from labels_of(). Every comparison with a missing label is false, including !=. */
bool where_holds(const struct where *where, const struct labels *labels);
/* Returns whether the expression can match only workers or hosts that it names, as in "worker==w1 && ssd". */
bool where_is_pinned(const struct where *where);
/*
 * Fills labels with the built-in labels worker (the name), host, cores (the slots), mem (bytes) and version, followed
 * by the configured ones. A configured label cannot override a built-in one.
 */
void labels_of(const char *name, const struct rec_worker *worker, struct labels *labels);
/* Returns whether name is that of a built-in label. */
bool label_is_builtin(const char *name);
/* Returns the value of the named label, or NULL if it is absent. */
const char *label_value(const struct labels *labels, const char *name);
