/* SPDX-License-Identifier: Apache-2.0 */
/*
 * yaml_text.h: writes YAML in the form that cli/define/document.h reads.
 */
#pragma once

#include "base/members.h"

#define BINARY_TAG "tag:yaml.org,2002:binary" /* marks a string in Base64 */
#define NO_BREAK_SPACE "\xc2\xa0"             /* looks like indentation, so a value that begins with it needs quotes */
#define NULL_WORDS "null Null NULL ~"

/* Formats objects, arrays, strings and true as YAML. The caller frees the text. */
char *format_yaml(json_t *root);
