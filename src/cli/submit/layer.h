/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layer.h: what one source says about a task: the command line, the directives of a script, or a mapping in YAML. A
 * layer is a JSON object with these members:
 *
 * fields     members of zkq-task(5), which only zkq_merge() combines with those of other layers
 * local      by option, an array of the arguments that the client interprets, such as those of --send and --each
 * cleared    the set of options that the layer removes from the weaker layers of its file
 * locations  by option, where it was written, as "FILE, line N", or "" for the command line; "" locates the whole layer
 * directory  the absolute path to which local paths are relative; absent for the current directory
 * labels     for a stage, the labels of all stages
 * file       for YAML, a word that is the same in all layers of one file
 * confined   true for directives
 *
 * A stack is an array of layers, the weakest first. Texts need not be UTF-8. Functions that return an int return 0, or
 * the exit code after printing an error.
 */
#pragma once

#include "cli/common/call.h"

/* The local options in each group are alternatives. The strongest layer that has one of them decides. */
#define LAYER_COMMANDS "command argv shell script"
#define LAYER_MEMBERS "array each items commands all-workers"
#define LAYER_TIMES "at every"

/* Returns a new, empty layer. directory may be NULL. */
json_t *layer_new(const char *directory);
/* Returns the borrowed member "fields", or NULL if layer is NULL. */
json_t *layer_fields(const json_t *layer);
/* Records where an option was written. Returns false if the layer already had the option. */
bool layer_locate(json_t *layer, const char *name, const char *location);
/* Returns where an option, or with "" the layer, was written, or NULL unless that is in a file. */
const char *layer_location(const json_t *layer, const char *name);
/* Prints an error about an option of a layer, which may be NULL. */
int layer_fail(const json_t *layer, const char *name, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Adds an argument of a local option. Unless append is set, it replaces the earlier ones. */
void layer_add_local(json_t *layer, const char *name, const char *text, bool append);
/* Returns the borrowed array of the arguments of a local option, or NULL. layer may be NULL, here and below. */
json_t *layer_values(const json_t *layer, const char *name);
/* Returns the first of these arguments, or NULL. */
const char *layer_text(const json_t *layer, const char *name);
/* Returns a path that is written in a layer, as a new string that is valid in the current directory. */
char *layer_path(const json_t *layer, const char *text);
/* If the layer is in YAML, checks that it may read the file that an option names, so that the error has the line. */
int layer_check_path(const json_t *layer, const char *name, const char *text);

/* Returns a new stack with one more layer, which may be NULL, and without what that layer clears. */
json_t *stack_push(const json_t *stack, json_t *layer);
/* Returns the strongest layer with one of the local options in names, which are separated by spaces, or NULL. */
json_t *stack_find(const json_t *stack, const char *names);
/* Returns the argument of a local option, unless a stronger layer has another option of the group. May return NULL. */
const char *stack_text(const json_t *stack, const char *name);
/* Returns a new array of the fields of each layer. */
json_t *stack_list_fields(const json_t *stack);
/* Returns the new result of zkq_merge() for the fields of the layers. */
json_t *stack_merge(const json_t *stack, int flags);
/* Returns the group that contains an option, or else its name. */
const char *layer_group(const char *name);
