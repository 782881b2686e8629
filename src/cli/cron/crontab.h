/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crontab.h: parses a crontab line by line, as Debian's cron(8) does.
 */
#pragma once

#include <stdbool.h>

#include "base/options.h"

#define CRONTAB_NAME 65

/* The parser's state. Zero it and set system before the first line. */
struct crontab {
	bool system;                     /* as in /etc/crontab, a user precedes each command */
	struct option_list env;          /* "NAME=VALUE" of the variables so far */
	const char *shell, *home, *zone; /* SHELL, HOME and CRON_TZ; NULL = not set */
	char above[CRONTAB_NAME];        /* the one-word comment on the previous line; "" = none */
	struct option_list recipients;   /* the addresses in MAILTO, each as "mailto:ADDRESS" */
	/* The note about how MAILTO differs from cron has been added once. */
	bool mail_reported;
	/* for the last line: how it behaves differently than under cron, or why it is invalid */
	struct option_list notes;
	struct option_list texts; /* owns all strings */
};

struct crontab_entry {
	const char *times, *user, *command; /* user: only in a system crontab */
	const char *input;                  /* standard input; NULL = none */
	bool background;                    /* the task must wait for processes that outlive the shell */
	char name[CRONTAB_NAME];            /* the proposed name of the schedule */
	bool named;                         /* the name is from a comment, not derived from the command */
};

enum crontab_kind {
	CRONTAB_NOTHING, /* an empty line, a comment or a variable */
	CRONTAB_ENTRY,
	CRONTAB_INVALID, /* cannot be imported; the only note gives the reason */
};

/* Parses one line without its newline, and sets table->notes. The strings of *entry live until crontab_free(). */
enum crontab_kind crontab_parse_line(struct crontab *table, const char *text, struct crontab_entry *entry);
/* Frees a table. zkq cron import keeps its only table until it exits, so only tests call this. */
void crontab_free(struct crontab *table);
