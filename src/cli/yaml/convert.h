/* SPDX-License-Identifier: Apache-2.0 */
/*
 * convert.h: converts definitions (definition.h) to the tasks and jobs of the API. The functions return 0, or the exit
 * code after printing an error.
 */
#pragma once

#include "cli/yaml/definition.h"

/*
 * Sets "task" or "job" in request. starts is that of the definition's kind. If add_starts is not NULL, it is called
 * while those options have the definition's values.
 */
int convert_definition(json_t *definition, const struct option_row *starts, int add_starts(json_t *request),
    json_t *request);
/* Adds the fields of a pipeline file to a definition. root is the document from path; starts is as above. */
int convert_read_pipeline(json_t *definition, json_t *root, const char *path, const struct option_row *starts);
/* Like job_options_make(), but --file may also be a pipeline in YAML. */
int convert_job_options(char **operands, json_t *job);
/* Like job_options_report(), but names the line that is at fault if the last task or job came from YAML. */
int convert_report(json_t *reply);
