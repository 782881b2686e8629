/* SPDX-License-Identifier: Apache-2.0 */
/*
 * where.h: which workers a task may run on, by what these say of themselves: "zone==eu && ssd && cores>=8". The grammar
 * is in zkq-submit(1). An expression is parsed once, into its class, and holds for a worker or not; there is no third
 * answer.
 */
#pragma once

#include <stdbool.h>

#include "core/model/record.h"

#define WHERE_TERMS_MAX 32 /* comparisons and operators */

enum where_op {
	WHERE_OR,
	WHERE_AND,
	WHERE_NOT,
	WHERE_MARK,
	WHERE_EQ,
	WHERE_NE,
	WHERE_LT,
	WHERE_LE,
	WHERE_GT,
	WHERE_GE
};

struct where_term {
	enum where_op op;
	struct label label; /* of a comparison; of MARK the name only */
};

/* In postfix order: operands before their operator. count 0 = every worker. */
struct where {
	struct where_term terms[WHERE_TERMS_MAX];
	int count;
};

/*
 * Reads text; "" is every worker. False when it is no expression: *why is then a static phrase for people and *at the
 * byte where it was noticed.
 */
bool where_parse(const char *text, struct where *where, const char **why, int *at);
/*
 * Writes it in the one spelling that all equal expressions with the same order of terms have, of at most WHERE_MAX
 * bytes, so that tasks which want the same are of one class. False when it is longer.
 */
bool where_format(const struct where *where, char text[WHERE_MAX + 1]);
/* labels: as labels_of() gives them. A label that a worker does not have fails every comparison, != too. */
bool where_holds(const struct where *where, const struct labels *labels);
/* Whether it can hold only for workers or hosts that it names, as in "worker==w1 && ssd". */
bool where_is_pinned(const struct where *where);
/*
 * What every worker has, worker (its name), host, cores (its slots), mem (bytes) and version, and what was configured;
 * a configured label of one of these names is left out.
 */
void labels_of(const char *name, const struct rec_worker *worker, struct labels *labels);
/* Whether every worker has a label of that name by itself. */
bool label_is_always(const char *name);
/* NULL when it is not there. */
const char *label_value(const struct labels *labels, const char *name);
