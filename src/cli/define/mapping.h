/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mapping.h: reads one mapping of zkq-yaml(5), such as a stage, as a layer (cli/define/layer.h). The local options
 * "stages", "schedules" and "items" have one element, their value in the document. Errors are fatal (fatal.h).
 */
#pragma once

#include "cli/define/document.h"
#include "cli/define/layer.h"

/* The fields that a kind of mapping has in addition to the options of a task and of a job. */
struct mapping_kind {
	const struct option_row *starts; /* the options that decide when it runs */
	const char *fields;              /* fields that are no options, separated by spaces */
	json_t *labels;                  /* for a stage, those of its pipeline; otherwise NULL */
};

/* Permits the directory of a file that the command line names; see local_permit(). */
void mapping_permit_directory(const char *path);
/* Reads a mapping within that of the layer parent. Does not call task_options_read_files(). */
struct layer *mapping_read(json_t *mapping, const char *location, const struct layer *parent,
    const struct mapping_kind *kind);
/* Reads the top level of the document from path, and the files that it names. file is the layer's member. */
struct layer *mapping_read_top(json_t *root, const char *path, const char *file, const struct mapping_kind *kind);
/* Like mapping_read_top(), for a pipeline file. */
struct layer *mapping_read_pipeline(json_t *root, const char *path, const struct option_row *starts);
