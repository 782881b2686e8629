/* SPDX-License-Identifier: Apache-2.0 */
/*
 * class_limit.c: the limit on the classes of a queue; declared in record.h.
 */
#include <string.h>

#include "core/model/record.h"
#include "core/util/json_scan.h"

/*
 * Users can invent a new name or amount for every task, and each creates a class. Such tasks must not lock out simpler
 * ones, so the limit has tiers: CLASSES_MAX for classes with a group, named limit or placement constraint, twice that
 * for those with named resources, and three times that for those with only a CPU count. Classes without any of these
 * are always admitted, because there are only a few of them.
 */
bool
class_has_room(const char *text, int64_t count)
{
	static const char *const fields[][6] = {
		{ "group", "limits", "where", "not_on", "spread", "near" },
		{ "resources" },
		{ "cpus" },
	};

	for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
		for (size_t k = 0; k < sizeof *fields / sizeof **fields && fields[i][k]; k++)
			if (json_scan_has(text, strlen(text), fields[i][k]))
				return count < (int64_t)(i + 1) * CLASSES_MAX;
	return true;
}
