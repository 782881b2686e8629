/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stored_jobs.h: what users do with the stored job "refund", for the tests of zkq-runbooks(7).
 *
 * "members" are further members of a request, each after a comma. An "answer" is ACCEPTED, or the message of a refusal.
 * Ids and answers live until the process ends.
 */
#pragma once

#include "tests/lib/runs.h"

#define EACH_ROW(row, rows) for (__auto_type row = &(rows)[0]; row < (rows) + sizeof(rows) / sizeof *(rows); row++)

#define TASK "'task':{'argv':['pay'],'env':{'SET':'1'}}"
#define STAGES "'job':{'tasks':[{'label':'check','argv':['check']},{'label':'pay','argv':['pay'],'env':{'SET':'1'}}]}"
#define ON_ALL_WORKERS "'job':{'all_workers':true,'tasks':[{'argv':['pay']}]}"

#define ORDER "{'name':'ORDER','pattern':'[0-9]+'}"
#define MODE "{'name':'MODE','choices':['preview','apply'],'default':'preview'}"
#define REGION "{'name':'REGION','default':'emea'}"
#define DECLARE(list) ",'parameters':[" list "]"
#define REFUND DECLARE(ORDER "," MODE)

/* Members of requests. */
#define ENV(members) ",'env':{" members "}"
#define ORDER_1 ENV("'ORDER':'1'")
#define ORDER_2 ENV("'ORDER':'2'")
#define CHANGE(members) ",'keep_results':true,'changes':{'env':{" members "}}"
#define ON(workers) ",'workers':[" workers "]"
#define AGAIN ",'again':true"
#define DRY_RUN ",'dry_run':true"
#define REREAD ",'reread':true,'keep_results':true"
#define RESTRICTED ",'restricted':true"

/* Answers: a part of each refusal. */
#define ACCEPTED "accepted"
#define DUPLICATE "has already been started with the same values"
#define UNFINISHED "a run with the same values has not ended yet"
#define SUCCEEDED "a later run with the same values has succeeded"
#define STARTED_AGAIN "retry that run instead"
#define FORGOTTEN "has had too many runs since"
#define INCOMPARABLE "the job's parameters, times or overlap have changed"
#define REMOVED "has been removed since"

extern const char *const forms[2]; /* TASK and STAGES */
extern const char *situation;      /* for the message of a failed check */
extern const char *created;        /* the run that the last accepted start or retry has created */

#define check_answer(answer, expected) \
	do { \
		const char *const given = (answer), *const wanted = (expected); \
		ck_assert_msg(strstr(given, wanted), "%s: expected '%s', got '%s'", situation, wanted, given); \
	} while (0)

/* Starts with a new ensemble, and sets the situation. */
void begin_row(const char *description);
/* Makes a worker known. It is down, which does not keep a run from choosing it. */
void add_worker(const char *name);
/* Adds w1, w2 and w3. */
void add_workers(void);
/* Sets a schedule. definition has the members of the request, without a leading comma. */
void set_job(const char *name, const char *times, const char *definition);
/* Sets "refund" as a stored job. */
void store(const char *definition, const char *members);

/* These return the answer. */
const char *start_job(const char *name, const char *members);
const char *try_start(const char *members);
const char *try_retry(const char *run, const char *members);

/* These fail the test unless the request is accepted, and return the id of the new run. */
const char *start(const char *members);
const char *retry(const char *run, const char *members);
/* Also ends the run in this state. */
const char *run_until(const char *members, enum task_state state);

/* These summarize the last reply, a task, and the ids of the job's open failures, as members_of() does. */
const char *reply_as(const char *paths);
const char *describe(const char *run, const char *paths);
const char *list_open_failures(void);
