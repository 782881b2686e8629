/* SPDX-License-Identifier: Apache-2.0 */
/*
 * assembly.h: completes one task, array or stage from its stack of layers (layer.h), with what only the client can add:
 * the directives of its script, its command and its files. Errors are fatal (fatal.h).
 */
#pragma once

#include "cli/define/layer.h"
#include "cli/define/script.h"

struct assembly {
	struct stack stack;
	struct layer *own; /* the layer of the stack that no other task shares, which receives the results */

	/* Set by assembly_load_script(): */
	struct script *script;    /* owned; NULL = there is none */
	struct layer *directives; /* a layer of the stack */
};

/* Loads the script, if there is one, and inserts the layer of its directives at this position of the stack. */
void assembly_load_script(struct assembly *assembly, size_t position);
/* Reads the files that the directives name, sets the command and the output files, and checks the result. */
void assembly_complete(struct assembly *assembly, bool needs_command);
/* Returns a new object with what the layers send and exclude, for files_send(). */
json_t *assembly_list_sent(const struct assembly *assembly);
/* Adds the members that files_send() has set in files to those of a layer, whose standard input may be stored, too. */
void assembly_add_files(struct layer *layer, json_t *files);
/* Warns if the command or the first of the items names a local file that is not among the files. items may be NULL. */
void assembly_warn_if_unsent(const struct assembly *assembly, json_t *files, const json_t *items);
/* Adds the members of the field "json" of a layer, which may be NULL, to an object. */
void assembly_add_json(const struct layer *layer, json_t *object);
void assembly_free(struct assembly *assembly);
