/* SPDX-License-Identifier: Apache-2.0 */
/* The parameters of the protocol model; see setup.h. */
#include "setup.h"

#include "model.h"

struct setup setup = {
#define X(name, text) .name = true,
	PROTECTIONS(X)
#undef X
#define X(name, value, text) .name = value,
	    NUMBERS(X)
#undef X
};

const struct protection model_protections[] = {
#define X(name, text) { #name, &setup.name, text },
	PROTECTIONS(X)
#undef X
	    { 0 },
};

const struct number model_numbers[] = {
#define X(name, value, text) { #name, &setup.name, text },
	NUMBERS(X)
#undef X
	    { "expire_leader", &setup.budget[FAULT_EXPIRE_LEADER], "the session of the leader expires" },
	{ "expire_worker", &setup.budget[FAULT_EXPIRE_WORKER],
	    "the session of a worker expires, its process survives" },
	{ "crash", &setup.budget[FAULT_CRASH], "a worker crashes with all its tasks" },
	{ "expire_submitter", &setup.budget[FAULT_EXPIRE_SUBMITTER],
	    "the session of a submitter expires with a submit in flight" },
	{ "lost_submit", &setup.budget[FAULT_LOST_SUBMIT], "a submit or its reply is lost" },
	{ "lost_leader_write", &setup.budget[FAULT_LOST_LEADER], "a transaction of the leader or its reply is lost" },
	{ "lost_finish", &setup.budget[FAULT_LOST_WORKER], "a finish or its reply is lost" },
	{ "return", &setup.budget[FAULT_RETURN], "a worker returns a claim unstarted" },
	{ "fail", &setup.budget[FAULT_FAIL], "an attempt fails and is to be retried" },
	{ "final", &setup.budget[FAULT_FINAL], "a task fails permanently" },
	{ "cancel", &setup.budget[FAULT_CANCEL], "a user cancels a task" },
	{ "remove", &setup.budget[FAULT_REMOVE], "a user removes a task manually" },
	{ "hold", &setup.budget[FAULT_HOLD], "a user holds a task, and releases it" },
	{ "retry", &setup.budget[FAULT_RETRY], "a user retries a failure" },
	{ "update", &setup.budget[FAULT_UPDATE], "a user requests another priority" },
	{ "move", &setup.budget[FAULT_MOVE], "a user asks that a task runs on a certain worker" },
	{ "delete", &setup.budget[FAULT_DELETE], "a user asks to delete the queue" },
	{ "modify_inbox", &setup.budget[FAULT_MODIFY_INBOX], "another client changes the task in the inbox" },
	{ 0 },
};

bool
setup_fits(void)
{
	return (setup.retry_task == NO_TASK || setup.retry_task == setup.tasks - 1) &&
	    (setup.inbox_task == NO_TASK || (setup.inbox_task == setup.tasks - 1 && setup.retry_task == NO_TASK)) &&
	    setup.tasks >= 1 && setup.tasks <= TASKS_MAX && setup.last <= setup.tasks && setup.incarnations >= 1 &&
	    setup.incarnations <= INCARNATIONS_MAX && setup.segment >= 1 && setup.segments >= 1 &&
	    setup.segments <= SEGMENTS_MAX && setup.pending >= 1 && setup.pending <= PENDING_MAX;
}

int
setup_requests(void)
{
	const int *budget = setup.budget;
	int most = budget[FAULT_CANCEL] + budget[FAULT_UPDATE] + budget[FAULT_MOVE] + 2 * budget[FAULT_HOLD] +
	    (setup.submitted_held != NO_TASK) + (setup.hold_on_lost != NO_TASK);

	return most < REQUESTS_MAX ? most : REQUESTS_MAX;
}

int
setup_task(int submitter, int n)
{
	int tasks = setup.tasks - (setup.retry_task != NO_TASK) - (setup.inbox_task != NO_TASK);
	int first = submitter ? tasks - setup.last : 0;
	int end = submitter ? tasks : tasks - setup.last;

	return n < end - first ? first + n : NO_TASK;
}
