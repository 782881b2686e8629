/* SPDX-License-Identifier: Apache-2.0 */
/*
 * problem.h: the problems that need the attention of an operator: their codes, their words, and the rules that need no
 * tree. core/tree/diagnose.h has the other rules. zkq-doctor(1) describes each code.
 *
 * libzkq and the leader call the same rules, each with the facts that it has. The leader reads no results, so it finds
 * fewer problems. All times are on the servers' clock. Strings are borrowed, and must live as long as the list.
 */
#pragma once

#include "core/model/record.h"
#include "core/util/arena.h"

/* A failure, or a worker that has gone down, is a problem for this long, so that a daily check finds it. */
#define PROBLEM_PERIOD_MS (24LL * 3600 * 1000)
/* A pause without an end time counts as forgotten after this long, even if nothing waits for it. */
#define PAUSE_FORGOTTEN_MS PROBLEM_PERIOD_MS

/* The most severe problem comes first. */
enum problem_code {
	PROBLEM_NO_LEADER,
	PROBLEM_NO_WORKER,
	PROBLEM_LEADER_CANNOT_READ,
	PROBLEM_QUEUE_UNREADABLE,
	PROBLEM_QUEUE_INVALID,
	PROBLEM_STORE_DOWN,
	PROBLEM_STORE_FAILING,
	PROBLEM_RESTORED,
	PROBLEM_SCHEDULE_INPUT_MISSING,
	PROBLEM_INPUT_MISSING,
	PROBLEM_SERVICE_CRASHING,
	PROBLEM_ALWAYS_FAILS,
	PROBLEM_SCHEDULE_INVALID,
	PROBLEM_SCHEDULE_FAILED,
	PROBLEM_RESULTS_REMOVED,
	PROBLEM_HISTORY_INCOMPLETE,
	PROBLEM_RESULTS_STUCK,
	PROBLEM_QUEUE_FULL,
	PROBLEM_STORE_LIMIT,
	PROBLEM_SCHEDULE_MISSED,
	PROBLEM_FILES_LEFT, /* of a queue, or with problem.of_schedule */
	PROBLEM_NO_MATCH,
	PROBLEM_QUEUE_UNSERVED,
	PROBLEM_WORKER_LOST,
	PROBLEM_WORKER_DUPLICATE,
	PROBLEM_WORKER_UNHEALTHY,
	PROBLEM_WORKER_FAILING,
	PROBLEM_RESERVATION_STALLED,
	PROBLEM_QUEUE_PAUSED,
	PROBLEM_SCHEDULE_PAUSED,
	PROBLEM_SCHEDULE_OVERDUE,
	PROBLEM_NOTIFICATIONS_FAILING,
	PROBLEM_QUEUE_NEARLY_FULL,
	PROBLEM_WORKER_DOWN,
	PROBLEM_INCOMPLETE,
	/* There can be very many failures. They come last, so that a shortened list still has the other problems. */
	PROBLEM_JOB_FAILED,
	PROBLEM_TASK_FAILED,
	PROBLEM_CODES
};

struct problem_type {
	const char *code;           /* stable, such as "NoMatch" */
	const char *level;          /* "error" or "warning" */
	const char *kind;           /* the type of the subject: "cluster", "queue", "schedule", "task" or "worker" */
	const char *before, *after; /* the title, around the subject */
	enum {
		SEEN_BY_ALL,
		SEEN_BY_CLIENTS, /* the leader lacks the facts */
	} seen_by;
};

extern const struct problem_type problem_types[PROBLEM_CODES];

/* Returns the stable code, such as "NoMatch". */
const char *problem_code_word(enum problem_code code);
/* Returns whether such a problem is always one of a schedule, and ends when a run succeeds. */
bool problem_is_of_schedule(enum problem_code code);

/* A caller that has read more than a rule has may set subject, since_ms and cause where they are unknown. */
struct problem {
	struct problem *prev, *next;
	enum problem_code code;
	const char *subject;       /* the name of the affected object; NULL = the task in id, whose name is unknown */
	int others;                /* further objects that have the same problem */
	const char *queue;         /* NULL = none, or several */
	struct task_id id;         /* a task or job that shows the problem; token "" = none */
	int64_t count;             /* affected tasks or runs */
	int64_t since_ms;          /* 0 = unknown */
	const char *cause;         /* NULL = unknown */
	const char *effect;        /* the consequence or the remedy, as a clause; NULL = the cause is enough */
	bool hopeless;             /* the task, which is not in a job, is alone in needing more than any worker has */
	bool beside_services;      /* the tasks match some workers, but the services leave no room for them */
	const struct hooks *hooks; /* on the leader: those of the schedule; may be NULL */
	int64_t changed_ms;        /* on the leader: when the schedule was last changed */
	bool of_schedule;          /* the subject is a schedule, although the type of the problem has another kind */
	const char *episode;       /* on the leader: names the markers of its alert in place of subject; may be NULL */
	/* For failures: */
	const char *error_hash;   /* selects the tasks; NULL = id covers all of them */
	bool whole_schedule;      /* each open failure of the schedule needs a retry of its own */
	bool of_stored_job;       /* they are runs of a stored job, so a user has to decide about each */
	bool evicted;             /* id is a run of a schedule whose result has left ZooKeeper */
	int64_t repeat_ms;        /* with evicted: the scheduled time to run again; 0 = it has none */
	int64_t newest_ms;        /* when the last of them ended */
	int64_t retried;          /* the tasks that already have a retry */
	bool invalid, input_lost; /* see failure_facts */
};

/* Set the first two members, and zero the third. */
struct problem_list {
	struct arena *arena; /* holds the problems and their texts */
	int64_t now_ms;
	struct problem *first;
};

/* Appends a copy of the problem, and returns the copy. */
struct problem *problem_add(struct problem_list *list, struct problem problem);
/* Sorts the list by severity. Problems with the same code keep their order. */
void problem_sort(struct problem_list *list);
/* These return texts in the arena: the affected object, "Worker w1 is lost", and the cause with its effect. */
const char *problem_subject(struct arena *arena, const struct problem *problem);
const char *problem_title(struct arena *arena, const struct problem *problem);
const char *problem_detail(struct arena *arena, const struct problem *problem);
/* Returns "1 task" or "2 tasks" for the noun "task", in the arena. */
const char *problem_count_text(struct arena *arena, int64_t count, const char *noun);
/* Returns "exit 2: no such table" for an error line and an exit code, or only the line if the code is 0. */
const char *problem_error_text(struct arena *arena, const char *line, int exit_code);

/* ---- schedules ---- */

struct schedule_facts {
	const char *queue, *name;
	enum {
		SCHEDULE_IS_ACTIVE, /* none of the following is known */
		SCHEDULE_IS_PAUSED,
		SCHEDULE_IS_INVALID,
		SCHEDULE_HAS_FAILED, /* a failure is open; see "Runs" in PROTOCOL.md */
		SCHEDULE_HAS_MISSED, /* the same for a run that was missed or has expired */
	} state;
	int64_t since_ms;  /* when that state began; for an active schedule, its last success; 0 = unknown */
	const char *cause; /* of that state; NULL = unknown */
	int64_t runs;      /* the open failures, or the runs that the pause has skipped */
	const char
	    *times; /* the scheduled times or the values of the newest of those failures, as text; NULL = unknown */
	bool is_stored_job;
	bool separate; /* one of them has a date or a variant, so that no regular run ends its failure */
	struct task_id failed_run;
	bool evicted;         /* the result of failed_run has left ZooKeeper */
	int64_t scheduled_ms; /* the time of failed_run; 0 = it is a manual run */
	bool has_live_run;
	bool overdue;     /* by overdue_deadline_ms() */
	const char *wait; /* if it is overdue: the result of followed_describe_wait() */
};

/* Adds the problem of a schedule, which has at most one, and returns it or NULL. */
struct problem *problem_check_schedule(struct problem_list *list, const struct schedule_facts *schedule);

/* ---- failures ---- */

/* A failure of the last PROBLEM_PERIOD_MS that has been neither dismissed nor retried with success. */
struct failure_facts {
	struct task_id id;
	struct task_id job;            /* the ended job that it is a member of, or that it is; token "" = none */
	const char *name;              /* of that job, or else of the task; may be NULL */
	const char *schedule;          /* may be NULL */
	const char *line, *error_hash; /* see error_line.h */
	int exit_code;
	int64_t ended_ms;
	bool retried;    /* it has a retry, which has not ended or was cancelled */
	bool invalid;    /* the leader has rejected it as invalid, so it cannot be retried */
	bool input_lost; /* it needs files that are lost, so a plain retry is refused */
};

/*
 * Adds a problem for each cause of failures, the newest first. The causes that only one job has form one problem. Call
 * it after the rule for schedules, because it merges their problems with the failures that they are about.
 * Reorders the array.
 */
void problem_check_failures(struct problem_list *list, struct failure_facts *failures, int count);
/* Checks a worker that went down without a drain. All share one problem, because a shrinking cluster has many. */
void problem_check_down_worker(struct problem_list *list, const char *name, int64_t down_ms);
/* Adds the problem of files that a task has left, and returns it. schedule is NULL for the other tasks of a queue. */
struct problem *problem_add_left_files(struct problem_list *list, const char *queue, const char *schedule,
    const struct left_note *note);
/* Adds the problem of a store that has been set up, but has no instance. */
void problem_add_store_down(struct problem_list *list);
/* Adds the problem of a queue whose files the store refuses, unless cause is NULL. */
void problem_check_store_limit(struct problem_list *list, const char *queue, const char *cause);
