/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parameters of a model run: the size of the cluster, the kinds and numbers of faults, and the enabled protections.
 */
#ifndef ZKQ_TESTS_MODEL_PROTOCOL_SETUP_H
#define ZKQ_TESTS_MODEL_PROTOCOL_SETUP_H

#include "state.h"

/* Rules of PROTOCOL.md that the model can leave out. Removed, each must be found missing; the table in "exhaust" says
 * with which fault. */
#define PROTECTIONS(X) \
	X(leadercheck, "Leader: every write of a leader begins with a check of its own candidate") \
	X(leadernum, "Leader: claim numbers begin with the number of the leader's candidate") \
	X(keepnext, "Leader: a folder that was deleted and comes back is numbered on") \
	X(requestsfirst, "Leader: nothing of a queue is assigned before its requests are read") \
	X(atomicroll, "Segments: closing one and opening the next is one multi") \
	X(segcheck, "Segments: every submit checks that its segment is open") \
	X(live, "Assign: checks live-<r> of the incarnation") \
	X(checktask, "Assign: checks the task") \
	X(sameinc, "Register: after a lost session the same incarnation registers again, its claims stay") \
	X(relistreg, "Register: what was seen but not started is forgotten, and listed again") \
	X(returned, "Report: tells returned claims from finished ones") \
	X(vanreturn, "Report: a claim that vanished without the worker's doing counts as returned") \
	X(runkept, "Return: an attempt that had started writes its run into the retry record") \
	X(finnonode, "Finish: a claim whose task was removed by hand is deleted alone") \
	X(finlive, "Two copies: only a multi with a check of live-<r> renews the lease") \
	X(lease, "Two copies: exclusive attempts are paused or killed by kill_by") \
	X(thawlist, "Paused attempts: a thaw needs a listing that shows the claim, not only a renewed lease") \
	X(thawlease, "Paused attempts: the watchdog refuses a thaw whose lease has ended") \
	X(startlease, "Two copies: nothing is started without a lease") \
	X(waittimer, "Two copies: an exclusive claim is revoked no earlier than lost_after after the sight") \
	X(revver, "Two copies: the revoke checks the folder's version of the sight") \
	X(sightorder, "Two copies: that version is read after live-<r> was missing, and counts for the same r only") \
	X(amostart, "Start: a claim of an at-most-once task is marked started first") \
	X(settle, "Unknown outcomes: after an unknown revoke listing and report of the folder are read") \
	X(freeze, "Unknown outcomes: of an assign: its task is frozen until listing and report have been read") \
	X(unkreport, "Unknown outcomes: of an assign: both decide, not the listing alone") \
	X(look, "Unknown outcomes: a submit is not sent again before its token was looked for") \
	X(looksync, "Unknown outcomes: the look comes after a sync") \
	X(lookorder, "Unknown outcomes: a token is looked for in tasks, then in done") \
	X(looklast, "Unknown outcomes: whether done/<seg> is being removed is read last") \
	X(closefirst, "Unknown outcomes: of a submit in a new session: its segment is closed first") \
	X(retmark, "Segments: retention marks done/<seg> before it deletes from it") \
	X(stages, "Segments: the stamp of a deleted segment is not the mark of retention") \
	X(requestlist, "Requests: the segment of an unknown task is listed before a request about it is dropped") \
	X(readall, "Requests: none of a listing is fulfilled before all of it are read, but to cancel") \
	X(olderfirst, "Requests: an older one about the same is deleted before the younger is fulfilled") \
	X(ownrequest, "Requests: each is a znode of its own, none is written into one that is there") \
	X(retrymulti, \
	    "Return: the retry record of a failed attempt is written in the multi that gives the claim back") \
	X(retryread, "Delay: a task that came back is assigned after its retry record was read") \
	X(delay, "Delay: ... and, when that delays it, after the delay") \
	X(holdborn, "Hold: the condition of a task submitted with a hold is made in the multi that makes the task") \
	X(holdstands, "Hold: what has the condition is not assigned") \
	X(holdwaits, "Hold: the condition is made when the task is known to wait, not before") \
	X(losthold, "Hold: on_lost hold: the condition is made in the multi that revokes the claim") \
	X(recordholds, "Hold: ... and when the retry record of a task that came back asks for it") \
	X(releaseclaim, "Release: of a task that a worker has the request is dropped with a check of the claim") \
	X(conditionlist, "Conditions: after an unknown outcome a listing tells which there are") \
	X(retryone, "Retries: the new task is made in the multi that labels the old result") \
	X(renameone, "Update: the old name of a task goes in the multi that makes the new one") \
	X(renamewaits, "Update: only a task without a claim gets another name") \
	X(renamelist, "Update: after an unknown outcome a listing tells the name") \
	X(movebound, "Migrate: while the condition stands, its task is given to that worker only") \
	X(movestands, "Migrate: the condition stands until that worker has the task") \
	X(created, "Inbox: a task that is read at another data version than 0 is not run") \
	X(stillcreated, "Inbox: it is deleted at version 0 in the multi that moves it") \
	X(seal, "Delete: a queue takes no task any more before it is deleted") \
	X(foldlive, "Who deletes what: a folder stays while live-<r> is in it")

/* Numbers that an option sets: name, default, meaning. */
#define NUMBERS(X) \
	X(tasks, 3, "tasks, 1 to 4") \
	X(last, 1, "how many of them the second submitter has") \
	X(segment, 2, "a submitter rolls at this sequence number") \
	X(segments, 4, "segments that there can be, 1 to 6") \
	X(lives, 2, "incarnations of one worker, 1 to 3") \
	X(removable, NO_TASK, "the task that somebody may remove by hand") \
	X(atmostonce, NO_TASK, "the task that is at-most-once") \
	X(overlap, NO_TASK, "the task that may overlap") \
	X(onhold, NO_TASK, "the task that is held when its worker is lost") \
	X(bornheld, NO_TASK, "the task that is submitted with a hold") \
	X(slot, NO_TASK, "the last task: made when a failure is retried") \
	X(boxed, NO_TASK, "the last task: it comes through the inbox") \
	X(delays, 0, "whether failed attempts delay the next one") \
	X(runs, 0, "whether no two attempts of a task may have the same number") \
	X(pauses, 0, "whether exclusive attempts are paused instead of killed when the lease ends") \
	X(handback, 1, "whether a new life of a worker gives back the claims of its dead ones")

struct setup {
#define X(name, text) bool name;
	PROTECTIONS(X)
#undef X
#define X(name, value, text) int name;
	NUMBERS(X)
#undef X
	int budget[FAULTS];
	bool symmetry; /* workers and dispatchers are told apart by nothing but their index: count such states once */
};

extern struct setup setup;

/* Whether the numbers fit each other. */
bool setup_fits(void);

/* The nth task of a submitter, or NO_TASK. */
int setup_task(int submitter, int n);
/* How many requests there can be at a time. */
int setup_requests(void);
/* How many leaders there can be, and how many claim numbers each has in a folder; 1,000,000,000 in earnest. */
static inline int
setup_leaders(void)
{
	return setup.budget[FAULT_EXPIRE_LEADER] + 1;
}
static inline int
setup_numbers(void)
{
	return NUMBER_MAX / setup_leaders();
}
static inline int
setup_folders(void)
{
	return WORKERS * setup.lives;
}
/* Whether no two copies may run at once: it runs under a lease. */
static inline bool
setup_exclusive(int task)
{
	return task != setup.overlap;
}

#endif
