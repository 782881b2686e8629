/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hook_word.h: recognizes the target of a notification where the shell command of a hook belongs.
 */
#pragma once

enum hook_word {
	HOOK_PROGRAM,
	HOOK_URL,
	HOOK_MAIL, /* with or without "mailto:" */
};

/* Returns what the first word of a command, which may be NULL, is. A shell cannot run an address. */
enum hook_word hook_classify(const char *command);
