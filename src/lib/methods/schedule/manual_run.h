/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manual_run.h: checks what a request of schedule.run adds to the definition of its schedule: variables, arguments and
 * workers. It also applies the rules for the start of a stored job.
 */
#pragma once

#include "lib/reader/schedule_table.h"

/* The strings are in the arena of the call. */
struct manual_run {
	/*
	 * The task, or the job in its numbered form. It has the name of the run, but not yet its variables and
	 * arguments. The owner of the struct releases it, also after an error.
	 */
	json_t *definition;
	bool is_job;
	int64_t variant; /* as in struct rec_try */
	const char *key; /* for a stored job: the idempotency key of the run; NULL = none */
};

/*
 * Fills in *run from the request of the call, and from the one record in *schedule. A concurrent change can therefore
 * not combine the rules of one definition with the command of another. Adds "run_name", "values" and "workers" to
 * call->reply as far as they apply. Blocks. Returns ZKQ_ENOENT if a restricted request may not know the schedule; after
 * any other error of its own, call->error has the message.
 */
int manual_run_prepare(struct zkq_call *call, const char *queue, const char *name,
    const struct loaded_schedule *schedule, struct manual_run *run);
/* Fails because the run with this id does the same work as the requested one, and is unfinished. */
int manual_run_refuse_duplicate(struct zkq_call *call, const char *name, const char *id);
