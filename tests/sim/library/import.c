/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admin.export of the running cluster, and admin.import of the result under another root. Up to two programs import it
 * at the same time, and repeat that until the copy is complete. No daemon uses the copy. The rules:
 *
 *     - An import writes below the root only while it has a candidate, which would keep dispatchers waiting.
 *     - When the root declares the copy complete, it has each task that existed throughout the export, exactly once.
 *     - Once it is complete and has had no candidate, dispatchers could have used it, and no import changes it again.
 *     - An import succeeds only if the copy is complete, and admin.fsck then finds no error in it.
 */
#include <stdlib.h>
#include <string.h>

#include "parts.h"

#define COPY_ROOT "/copy"
#define CANDIDATES COPY_ROOT "/candidates"
#define IMPORTERS 2

struct copy {
	enum {
		COPY_EXPORTING,
		COPY_IMPORTING,
		COPY_COMPLETE,
		COPY_USABLE,
		COPY_CHECKED
	} state;
	int64_t export_us; /* when the export is due */
	struct program importers[IMPORTERS];
	struct operation *operations[IMPORTERS]; /* the last call of each, or the export; or NULL */
	json_t *lines;
	json_t *expected; /* the ids of the tasks that the copy must have */
};

/* ---- the rules ---- */

static void
count_tasks(const struct znode *znode, json_t *counts)
{
	struct node node;
	char id[ID_MAX + 1];

	if (path_parse(COPY_ROOT, znode->path, &node) && (node.kind == NODE_TASK || node.kind == NODE_RESULT)) {
		const struct task_id parsed = task_id_of(node.queue, node.seg, node.task.token);

		id_write(&parsed, id);
		put_int(counts, id, get_int(counts, id, 0) + 1);
	}
	for (const struct znode *child = znode->children; child; child = child->next)
		count_tasks(child, counts);
}

static void
check_tasks(struct library *library, const struct znode *root)
{
	json_auto_t *counts = json_object();
	const json_t *id;
	size_t i;

	count_tasks(root, counts);
	json_array_foreach (library->copy->expected, i, id)
		if (get_int(counts, json_string_value(id), 0) != 1)
			VIOLATION(library, "the copy has task %s %d times", json_string_value(id),
			    (int)get_int(counts, json_string_value(id), 0));
}

static bool
has_candidate(const struct znode *candidates, const struct actor *actor)
{
	for (const struct znode *child = candidates ? candidates->children : NULL; child; child = child->next) {
		json_auto_t *record = parse_blob(child->blob);

		if (has_string(record, "host", actor->name))
			return true;
	}
	return false;
}

static bool
is_complete(const struct znode *root)
{
	json_auto_t *record = parse_blob(root->blob);

	return get_int(record, "format", 0) != 0;
}

void
import_on_change(struct library *library, const struct txn *txn, const struct change *change)
{
	const struct tree *tree = ensemble_tree(library->cluster->ensemble);
	const struct znode *root = tree_find(tree, COPY_ROOT), *candidates = tree_find(tree, CANDIDATES);
	const bool of_root = strcmp(change->path, COPY_ROOT) == 0;
	const bool of_election = strncmp(change->path, CANDIDATES, strlen(CANDIDATES)) == 0;
	struct copy *copy = library->copy;

	if (copy->state >= COPY_USABLE && !of_election)
		VIOLATION(library, "an import writes %s, although dispatchers could have used the copy", change->path);
	if (!of_root && !of_election && !has_candidate(candidates, client_context(txn->client)))
		VIOLATION(library, "an import writes %s without a candidate", change->path);
	if (of_root && copy->state == COPY_COMPLETE && !is_complete(root))
		VIOLATION(library, "an import marks the complete copy as incomplete");
	if (of_root && copy->state == COPY_IMPORTING && is_complete(root)) {
		cluster_say(library->cluster, "the copy is complete");
		copy->state = COPY_COMPLETE;
		check_tasks(library, root);
	}
	if (copy->state == COPY_COMPLETE && !candidates->children)
		copy->state = COPY_USABLE;
}

static void
check_export(struct operation *operation, int error, const json_t *reply)
{
	struct copy *copy = operation->library->copy;
	const json_t *item;
	size_t i;

	if (error != ZKQ_OK || get_int(reply, "omitted", 0))
		return;
	copy->state = COPY_IMPORTING;
	json_array_foreach (json_object_get(reply, "items"), i, item)
		add_string(copy->lines, get_string(item, "line"));
	EACH_KNOWN_TASK (operation->library, task)
		if (task->is_own && task->accepted_zxid <= operation->common_zxid && !tasks_is_removed(task))
			add_string(copy->expected, task->id);
}

static void
check_import(struct operation *operation, int error, const json_t *reply)
{
	if (error == ZKQ_OK && operation->library->copy->state < COPY_COMPLETE)
		VIOLATION(operation->library, "L%d succeeds, but the copy is incomplete", operation->number);
}

static void
check_fsck(struct operation *operation, int error, const json_t *reply)
{
	if (error != ZKQ_OK)
		return;
	operation->library->copy->state = COPY_CHECKED;
	if (get_int(reply, "errors", 0))
		VIOLATION(operation->library, "L%d finds errors in the copy", operation->number);
}

/* ---- the operator ---- */

static struct operation *
start_next_call(struct library *library, struct rng *rng, int importer)
{
	const struct ensemble *ensemble = library->cluster->ensemble;
	struct copy *copy = library->copy;
	struct program *program = copy->state == COPY_EXPORTING ? &library->users[0] : &copy->importers[importer];

	if (!program_is_running(program) || (importer > 0 && copy->state == COPY_EXPORTING))
		return NULL;
	if (copy->state == COPY_EXPORTING) {
		requests_disturb_read(library, rng);
		return operation_start(library, program, rng, "admin.export", json_object(), check_export);
	}
	/* As with the zkq command, each call has a new handle. Closing the old one removes its candidate. */
	program_reopen(program);
	if (copy->state == COPY_IMPORTING && odds(rng, 60))
		return operation_start(library, program, rng, "admin.import", json_pack("{sO}", "lines", copy->lines),
		    check_import);
	if (copy->state == COPY_USABLE && importer == 0 &&
	    tree_find(ensemble_tree(ensemble), COPY_ROOT)->stat.mzxid <= ensemble_common_zxid(ensemble))
		return operation_start(library, program, rng, "admin.fsck", json_object(), check_fsck);
	return NULL;
}

void
import_proceed(struct library *library, struct rng *rng)
{
	struct copy *copy = library->copy;

	if (library->cluster->agenda.now_us < copy->export_us || copy->state == COPY_CHECKED ||
	    !tree_find(ensemble_tree(library->cluster->ensemble), QUEUE_PATH))
		return;
	for (int i = 0; i < IMPORTERS; i++)
		if (!copy->operations[i] || !copy->operations[i]->call)
			copy->operations[i] = start_next_call(library, rng, i);
}

bool
import_is_checked(const struct copy *copy)
{
	return copy->state == COPY_CHECKED;
}

struct copy *
import_new(struct library *library, struct rng *rng)
{
	struct copy *copy = xcalloc(1, sizeof *copy);
	/* The export of a tree with access keys cannot be imported without one. */
	const char *key_file = odds(rng, 50) || library->rotation ? "digest:admin:copy\n" : "";

	copy->export_us = pick(rng, 10, 30) * SECOND_US;
	copy->lines = json_array();
	copy->expected = json_array();
	for (int i = 0; i < IMPORTERS; i++)
		library_add_program(library, &copy->importers[i], COPY_ROOT, key_file);
	return copy;
}

void
import_free(struct copy *copy)
{
	if (!copy)
		return;
	json_decref(copy->lines);
	json_decref(copy->expected);
	free(copy);
}
