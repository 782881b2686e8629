/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finding.h: the checks of cluster.doctor, which turn facts into findings without any I/O.
 */
#pragma once

#include "lib/diagnosis/facts.h"

/* The oldest minor version that can share a cluster with this one. tests/lint/releases compares it with NEWS. */
#define PRECEDING_RELEASE "1.2"

struct checker {
	const struct facts *facts;
	struct arena *arena;
	const char *check; /* the name of the running check */
	bool setup;        /* its findings describe the configuration rather than an incident */
	json_t *findings;
};

enum level {
	LEVEL_OK,
	LEVEL_NOTE,
	LEVEL_WARNING,
	LEVEL_ERROR,
};

struct finding_value {
	const char *name;
	json_t *value; /* owned */
};

/*
 * A finding has a stable code, which zkq-doctor(1) lists, and named values. Its three texts are templates for these
 * values, so that a program never needs to parse a sentence:
 *
 *   {name}            the value, or "?" if there is none; a name that ends in _seconds gives a duration, or 0
 *   {name|one|many}   the word for the number: "{claims} {claims|claim|claims}"
 *   <text>            omitted if the first value in it is missing or 0: "< and {others} more>"
 */
struct finding {
	enum level level;
	const char *code;
	const char *what;  /* the object that was checked */
	const char *value; /* the observation */
	const char *next;  /* the remedy; NULL for LEVEL_OK */
	/* An object whose members are values too, as far as the templates use them. May be NULL. */
	const json_t *subject;
	struct finding_value values[6];
	bool setup; /* as in struct checker, for one finding of another check */
};

/* clang-format off */
#define REPORT(checker, ...) finding_report(checker, &(struct finding){ .level = __VA_ARGS__ })
#define TEXT(name, text) { name, finding_text(text) }
#define NUMBER(name, number) { name, json_integer((json_int_t)(number)) }
#define SECONDS(name, ms) { name, json_real((double)(ms) / 1000) }
/* clang-format on */

void finding_report(const struct checker *checker, const struct finding *finding);
/* Returns a new JSON string, or null if text is NULL. */
json_t *finding_text(const char *text);

/* Runs every check for which there are facts. Returns a new array of findings. */
json_t *checks_run(const struct facts *facts, struct arena *arena);

/* check_servers.c */
void check_servers(const struct checker *checker);
void check_ensemble(const struct checker *checker);
void check_versions(const struct checker *checker);
void check_four_letter(const struct checker *checker);
void check_session(const struct checker *checker);
void check_connections(const struct checker *checker);
void check_requests(const struct checker *checker);
void check_load(const struct checker *checker);
void check_clock(const struct checker *checker);

/* check_tree.c */
void check_problems(const struct checker *checker);
void check_root(const struct checker *checker);
void check_permissions(const struct checker *checker);
void check_structure(const struct checker *checker);
void check_leader(const struct checker *checker);
void check_workers(const struct checker *checker);
void check_enforcement(const struct checker *checker);
void check_release(const struct checker *checker);
void check_queues(const struct checker *checker);
void check_schedules(const struct checker *checker);
void check_memory(const struct checker *checker);
void check_parents(const struct checker *checker);
void check_foreign_znodes(const struct checker *checker);

/* check_quotas.c */
void check_quotas(const struct checker *checker);

/* check_output.c */
void check_output(const struct checker *checker);
void check_store(const struct checker *checker);
void check_colocated(const struct checker *checker);

/* check_access.c */
void check_access(const struct checker *checker);
void check_open(const struct checker *checker);
void check_quorum_ports(const struct checker *checker);
