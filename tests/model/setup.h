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
	X(check_candidate, "Leader: every write of a leader begins with a check of its own candidate") \
	X(numbers_per_leader, "Leader: claim numbers begin with the number of the leader's candidate") \
	X(continue_numbers, \
	    "Leader: an assignment znode that was deleted and is created again continues its claim numbers") \
	X(requests_first, "Leader: nothing of a queue is assigned before its requests are read") \
	X(atomic_roll, "Segments: closing one and opening the next is one transaction") \
	X(check_segment, "Segments: every submit checks that its segment is open") \
	X(check_live, "Assign: checks live-<r> of the incarnation") \
	X(check_task, "Assign: checks the task") \
	X(same_incarnation, "Register: after a lost session the same incarnation registers again, its claims stay") \
	X(relist_claims, "Register: what was seen but not started is forgotten, and listed again") \
	X(returned, "Report: distinguishes returned claims from finished ones") \
	X(return_vanished, "Report: a claim that vanished without the worker's doing counts as returned") \
	X(return_gaps, "Report: a claim number that the worker never saw, below one that it sees, counts as returned") \
	X(record_attempt, "Return: an attempt that had started writes its run into the retry record") \
	X(finish_without_task, "Finish: a claim whose task was removed manually is deleted alone") \
	X(renew_checks_live, "Two copies: only a transaction with a check of live-<r> renews the lease") \
	X(lease, "Two copies: exclusive attempts are paused or killed by kill_by") \
	X(thaw_needs_listing, \
	    "Paused attempts: a thaw needs a listing that shows the claim, not only a renewed lease") \
	X(thaw_needs_lease, "Paused attempts: the watchdog refuses a thaw whose lease has ended") \
	X(start_needs_lease, "Two copies: nothing is started without a lease") \
	X(wait_lost_after, \
	    "Two copies: an exclusive claim is revoked no earlier than lost_after after the loss was observed") \
	X(revoke_checks_version, \
	    "Two copies: the revoke checks the version that the assignment znode had at the loss") \
	X(version_after_loss, \
	    "Two copies: that version is read after live-<r> was missing, and counts for the same r only") \
	X(mark_started, "Start: a claim of an at-most-once task is marked started first") \
	X(read_after_revoke, \
	    "Unknown outcomes: after an unknown revoke listing and report of the assignment znode are read") \
	X(await_assign_outcome, \
	    "Unknown outcomes: of an assign: its task is not reassigned until listing and report have been read") \
	X(assign_reads_report, "Unknown outcomes: of an assign: both decide, not the listing alone") \
	X(search_before_resend, "Unknown outcomes: a submit is not sent again before its token was searched for") \
	X(search_after_sync, "Unknown outcomes: the search comes after a sync") \
	X(search_order, "Unknown outcomes: a token is searched for in tasks, then in done") \
	X(results_version_last, "Unknown outcomes: whether done/<seg> is being removed is read last") \
	X(close_before_search, "Unknown outcomes: of a submit in a new session: its segment is closed first") \
	X(retention_marks, "Segments: retention marks done/<seg> before it deletes from it") \
	X(distinct_versions, "Segments: the stamp of a deleted segment is not the mark of retention") \
	X(list_before_drop, "Requests: the segment of an unknown task is listed before a request about it is dropped") \
	X(read_all_first, "Requests: none of a listing is applied before all of it are read, but to cancel") \
	X(older_first, "Requests: an older one about the same is deleted before the newer is applied") \
	X(separate_requests, "Requests: each is a znode of its own, none is written into one that exists") \
	X(atomic_return, \
	    "Return: the retry record of a failed attempt is written in the transaction that returns the claim") \
	X(read_retry_record, "Delay: a returned task is assigned after its retry record was read") \
	X(delay, "Delay: ... and, when that delays it, after the delay") \
	X(atomic_submit_hold, \
	    "Hold: the condition of a task submitted with a hold is created in the transaction that creates the task") \
	X(honor_hold, "Hold: what has the condition is not assigned") \
	X(hold_only_waiting, "Hold: the condition is made when the task is known to wait, not before") \
	X(atomic_revoke_hold, \
	    "Hold: on_lost hold: the condition is created in the transaction that revokes the claim") \
	X(hold_from_record, "Hold: ... and when the retry record of a returned task asks for it") \
	X(release_checks_claim, "Release: for a claimed task, the request is dropped with a check of the claim") \
	X(list_conditions, "Conditions: after an unknown outcome a listing shows which there are") \
	X(atomic_retry, "Retries: the new task is created in the transaction that labels the old result") \
	X(atomic_update, "Update: the old name of a task goes in the transaction that creates the new one") \
	X(update_only_waiting, "Update: only a task without a claim gets another name") \
	X(list_after_update, "Update: after an unknown outcome a listing shows the name") \
	X(honor_target, "Migrate: while the condition stands, its task is assigned to that worker only") \
	X(keep_target, "Migrate: the condition stands until that worker has the task") \
	X(inbox_unmodified, "Inbox: a task that is read at another data version than 0 is not run") \
	X(move_checks_version, "Inbox: it is deleted at version 0 in the transaction that moves it") \
	X(seal, "Delete: a queue takes no task any more before it is deleted") \
	X(keep_live_assignment, "Who deletes what: an assignment znode stays while live-<r> is in it")

/* Numbers that an option sets: name, default, meaning. */
#define NUMBERS(X) \
	X(tasks, 3, "tasks, 1 to 4") \
	X(last, 1, "how many of them the second submitter has") \
	X(segment, 2, "a submitter rolls at this sequence number") \
	X(segments, 4, "segments that there can be, 1 to 6") \
	X(incarnations, 2, "incarnations of one worker, 1 to 3") \
	X(pending, 1, "assign transactions that can be pending at once, 1 or 2") \
	X(removable, NO_TASK, "the task that a user may remove manually") \
	X(at_most_once, NO_TASK, "the task that is at-most-once") \
	X(overlap, NO_TASK, "the task that may overlap") \
	X(hold_on_lost, NO_TASK, "the task that is held when its worker is lost") \
	X(submitted_held, NO_TASK, "the task that is submitted with a hold") \
	X(retry_task, NO_TASK, "the last task: made when a failure is retried") \
	X(inbox_task, NO_TASK, "the last task: it comes through the inbox") \
	X(delays, 0, "whether failed attempts delay the next one") \
	X(runs, 0, "whether no two attempts of a task may have the same number") \
	X(pauses, 0, "whether exclusive attempts are paused instead of killed when the lease ends") \
	X(recover, 1, "whether a new incarnation of a worker returns the claims of its dead ones")

struct setup {
#define X(name, text) bool name;
	PROTECTIONS(X)
#undef X
#define X(name, value, text) int name;
	NUMBERS(X)
#undef X
	int budget[FAULTS];
	bool
	    symmetry; /* workers and dispatchers are distinguished by nothing but their index: count such states once */
};

extern struct setup setup;

/* Whether the numbers fit each other. */
bool setup_fits(void);

/* The nth task of a submitter, or NO_TASK. */
int setup_task(int submitter, int n);
/* How many requests there can be at a time. */
int setup_requests(void);
/*
 * How many leaders there can be, and how many claim numbers each has in an assignment znode; 1,000,000,000 in the real
 * protocol.
 */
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
setup_assignments(void)
{
	return WORKERS * setup.incarnations;
}
/* Whether no two copies may run at once: it runs under a lease. */
static inline bool
setup_exclusive(int task)
{
	return task != setup.overlap;
}

#endif
