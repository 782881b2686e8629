/* SPDX-License-Identifier: Apache-2.0 */
#include "codec/template.h"

#include <string.h>

void
template_expand(struct arena *arena, struct task_spec *spec, const struct template_values *values)
{
	const char *index = arena_printf(arena, "%d", values->index);
	size_t count = 0;

	while (spec->argv && spec->argv[count])
		count++;
	if (count == 0)
		return;
	const char **argv = arena_alloc(arena, (count + 1) * sizeof *argv);
	for (size_t i = 0; i < count; i++) {
		if (strcmp(spec->argv[i], "{}") == 0)
			argv[i] = values->column_count ? values->columns[0] : index;
		else
			argv[i] = strcmp(spec->argv[i], "{#}") == 0 ? index : spec->argv[i];
	}
	spec->argv = argv;
}
