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
	    { "expl", &setup.budget[FAULT_EXPIRE_LEADER], "the session of the leader expires" },
	{ "expw", &setup.budget[FAULT_EXPIRE_WORKER], "the session of a worker expires, its process lives on" },
	{ "crash", &setup.budget[FAULT_CRASH], "a worker crashes with all its tasks" },
	{ "exps", &setup.budget[FAULT_EXPIRE_SUBMITTER],
	    "the session of a submitter expires with a submit on its way" },
	{ "losts", &setup.budget[FAULT_LOST_SUBMIT], "a submit or its answer is lost" },
	{ "lostl", &setup.budget[FAULT_LOST_LEADER], "a multi of the leader or its answer is lost" },
	{ "lostw", &setup.budget[FAULT_LOST_WORKER], "a finish or its answer is lost" },
	{ "rel", &setup.budget[FAULT_RELEASE], "a worker gives a claim back unstarted" },
	{ "fail", &setup.budget[FAULT_FAIL], "an attempt fails and is to be tried again" },
	{ "final", &setup.budget[FAULT_FINAL], "a task fails for good" },
	{ "cancel", &setup.budget[FAULT_CANCEL], "somebody cancels a task" },
	{ "remove", &setup.budget[FAULT_REMOVE], "somebody removes a task by hand" },
	{ "hold", &setup.budget[FAULT_HOLD], "somebody holds a task, and releases it" },
	{ "again", &setup.budget[FAULT_AGAIN], "somebody retries a failure" },
	{ "update", &setup.budget[FAULT_UPDATE], "somebody asks for another priority" },
	{ "move", &setup.budget[FAULT_MOVE], "somebody asks that a task runs on a certain worker" },
	{ "delete", &setup.budget[FAULT_DELETE], "somebody asks to delete the queue" },
	{ "spoil", &setup.budget[FAULT_SPOIL], "a stranger changes the task in the inbox" },
	{ 0 },
};

bool
setup_fits(void)
{
	return (setup.slot == NO_TASK || setup.slot == setup.tasks - 1) &&
	    (setup.boxed == NO_TASK || (setup.boxed == setup.tasks - 1 && setup.slot == NO_TASK)) && setup.tasks >= 1 &&
	    setup.tasks <= TASKS_MAX && setup.last <= setup.tasks && setup.lives >= 1 && setup.lives <= LIVES_MAX &&
	    setup.segment >= 1 && setup.segments >= 1 && setup.segments <= SEGMENTS_MAX;
}

int
setup_requests(void)
{
	const int *budget = setup.budget;
	int most = budget[FAULT_CANCEL] + budget[FAULT_UPDATE] + budget[FAULT_MOVE] + 2 * budget[FAULT_HOLD] +
	    (setup.bornheld != NO_TASK) + (setup.onhold != NO_TASK);

	return most < REQUESTS_MAX ? most : REQUESTS_MAX;
}

int
setup_task(int submitter, int n)
{
	int tasks = setup.tasks - (setup.slot != NO_TASK) - (setup.boxed != NO_TASK);
	int first = submitter ? tasks - setup.last : 0;
	int end = submitter ? tasks : tasks - setup.last;

	return n < end - first ? first + n : NO_TASK;
}
