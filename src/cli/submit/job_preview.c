/* SPDX-License-Identifier: Apache-2.0 */
/*
 * job_preview.c: prints a job as a list of members or as a Graphviz graph.
 */
#include "config.h"

#include "cli/submit/job_preview.h"

#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"

static void
print_field(const char *title, const json_t *object, const char *key)
{
	if (!get_string(object, key))
		return;
	print_out("%s", title);
	terminal_print(get_string(object, key));
}

void
job_preview_member(void *context, json_t *member)
{
	const json_t *task = json_object_get(member, "task");

	if (settings.json) {
		cli_print_item("job.submit", member);
		return;
	}
	print_out("%s", get_string_or(member, "member_name", "(unnamed)"));
	print_field(" on ", task, "on");
	print_field(" after ", member, "needs");
	print_field(" after any of ", member, "needs_any");
	if (get_bool(task, "final"))
		print_out(" final");
	print_field("  ", member, "command");
	putchar('\n');
}

/* Prints text for a quoted string of DOT. */
static void
print_escaped(const char *text)
{
	char *safe = terminal_cut(text, 0);

	for (const char *at = safe; *at; at++) {
		if (strchr("\"\\", *at))
			putchar('\\');
		putchar(*at);
	}
	free(safe);
}

static void
print_node(const json_t *task, const char *node)
{
	const char *program = json_string_value(get_element(task, "argv", 0));
	const char *title = get_string(task, get_string(task, "label") ? "label" : "name");

	print_out("\t\"%s\" [label=\"", node);
	if (title)
		print_escaped(title);
	else
		print_escaped(program ? program : node);
	print_field("\\n", task, "array");
	if (json_object_get(task, "items"))
		print_out("\\n%zu items", json_array_size(json_object_get(task, "items")));
	if (get_bool(task, "final"))
		print_out("\\nfinal\", peripheries=2];\n");
	else
		print_out("\"];\n");
}

/* Labels and ids contain no character that needs an escape. */
static void
print_edges(const json_t *task, const char *node, const char *key, const char *attributes)
{
	EACH_ITEM (source, json_object_get(task, key))
		print_out("\t\"%s\" -> \"%s\"%s;\n", json_string_value(source), node, attributes);
}

/* A source that is also in "after" or "after_any" already has an edge. */
static void
print_sources(const json_t *task, const char *node, const char *key, const char *attributes)
{
	EACH_ITEM (source, json_object_get(task, key)) {
		const char *name = json_string_value(source);

		if (!contains_string(json_object_get(task, "after"), name) &&
		    !contains_string(json_object_get(task, "after_any"), name))
			print_out("\t\"%s\" -> \"%s\"%s;\n", name, node, attributes);
	}
}

void
job_preview_dot(const json_t *job)
{
	print_out("digraph job {\n\trankdir=LR;\n\tnode [shape=box];\n");
	EACH_ITEM (task, json_object_get(job, "tasks")) {
		const char *label = get_string(task, "label");
		char *node = label ? xstrdup(label) : xasprintf("task %zu", task_index + 1);

		print_node(task, node);
		print_edges(task, node, "after", "");
		print_edges(task, node, "after_any", " [style=dashed]");
		print_edges(task, node, "after_fail", " [style=dotted]");
		print_sources(task, node, "receive", "");
		print_sources(task, node, "receive_each", "");
		print_sources(task, node, "receive_optional", " [label=optional]");
		free(node);
	}
	print_out("}\n");
}
