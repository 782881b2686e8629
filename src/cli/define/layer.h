/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layer.h: what one source says about a task: the command line, the directives of a script, or a mapping in YAML.
 * Texts need not be UTF-8.
 */
#pragma once

#include "cli/common/call.h"
#include "cli/common/fatal.h"
#include "cli/define/local_options.h"

/* The field that tells zkq_merge() the member "file" of a layer. Despite its name, it is unrelated to origin.h. */
#define LAYER_FILE_KEY "origin"
/* The options that delay the start of a task or of a whole job. */
#define LAYER_STARTS "hold start-at start-by after after-any after-fail"

/* Layers are shared between stacks, and live until the command ends. */
struct layer {
	json_t *fields;     /* members of zkq-task(5), which only zkq_merge() combines with those of other layers */
	json_t *local;      /* by option, an array of the arguments that the client interprets; see local_options.h */
	json_t *starts;     /* for LAYER_STARTS and "receive", arrays of the arguments as they are written */
	json_t *sources;    /* for each word of receive or receive-each that is no id, such as "last": its id */
	json_t *cleared;    /* the set of options that the layer removes from the weaker layers of its file */
	json_t *locations;  /* by option, "FILE, line N", or "" for the command line; the key "" is the whole layer */
	json_t *labels;     /* for a stage, the labels of all stages; otherwise NULL */
	char *directory;    /* the absolute path to which local paths are relative; NULL = the current directory */
	const char *file;   /* for YAML, a constant word that is the same in all layers of one file; otherwise NULL */
	bool is_confined;   /* the layer has the directives of a script */
	struct layer *next; /* in the list of all layers */
};

/* A file of schedules, a pipeline, the job's own layer, the options, directives, and a stage. */
#define STACK_LAYERS_MAX 6

/* The layers of one task. A stack owns nothing, and may be copied. */
struct stack {
	struct layer *layers[STACK_LAYERS_MAX + 1]; /* the weakest first, ending with NULL */
};

/* A pointer to a stack of these layers, which is valid in the enclosing block. */
#define STACK(...) (&(struct stack){ { __VA_ARGS__ } })
#define EACH_LAYER(each, stack) \
	for (struct layer *const *each##_at = (stack)->layers, *each; (each = *each##_at); each##_at++)

/* Returns a new, empty layer. directory may be NULL. */
struct layer *layer_new(const char *directory);
/* Returns a copy of a layer in which options and fields can be set and removed. Their values are shared. */
struct layer *layer_copy(const struct layer *layer);
/* Returns the directory of a layer, or "current" if it has none or is NULL. */
const char *layer_directory(const struct layer *layer, const char *current);
/* Records where an option was written. Returns false if the layer already had the option. */
bool layer_locate(struct layer *layer, const char *name, const char *location);
/* Returns where an option, or with "" the layer, was written, or NULL unless that is in a file. */
const char *layer_location(const struct layer *layer, const char *name);
/* Prints an error about an option of a layer, which may be NULL, or with "" about the layer. Returns the exit code. */
int layer_fail(const struct layer *layer, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Like layer_fail(), but ends the command. */
_Noreturn void layer_fatal(const struct layer *layer, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Adds an argument to layer->starts if the option belongs there. */
void layer_record_start(struct layer *layer, const char *name, const char *text);
/* Adds an argument of a local option. Unless append is set, it replaces the earlier ones. */
void layer_add_local(struct layer *layer, const char *name, const char *text, bool append);
/* Returns the borrowed array of the arguments of a local option, or NULL. layer may be NULL, here and below. */
json_t *layer_values(const struct layer *layer, const char *name);
/* Returns the first of these arguments, or NULL. */
const char *layer_text(const struct layer *layer, const char *name);
/* Returns a path that is written in a layer, as a new string that is valid in the current directory. */
char *layer_path(const struct layer *layer, const char *text);
/* Ends the command if a layer in YAML cannot read the file of an option. A later error would not have the line. */
void layer_check_path(const struct layer *layer, const char *name, const char *text);

size_t stack_count(const struct stack *stack);
/* Inserts a layer above the first "position" layers. */
void stack_insert(struct stack *stack, size_t position, struct layer *layer);
/* Returns the stack with one more layer, and without what that layer clears. */
struct stack stack_push(const struct stack *stack, struct layer *layer);
/* Returns the strongest layer with one of the local options in names, which are separated by spaces, or NULL. */
struct layer *stack_find(const struct stack *stack, const char *names);
/* Returns the argument of a local option, unless a stronger layer has another option of the group. May return NULL. */
const char *stack_text(const struct stack *stack, const char *name);
/* Returns a new array of the fields of each layer. */
json_t *stack_list_fields(const struct stack *stack);
/* Returns the new result of zkq_merge() for the fields of the layers. */
json_t *stack_merge(const struct stack *stack, int flags);
