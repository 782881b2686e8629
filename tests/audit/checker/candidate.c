/* SPDX-License-Identifier: Apache-2.0 */
/*
 * candidate.c: tracks election candidates and checks the leader's identity; see candidate.h.
 */
#include "tests/audit/checker/candidate.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/queue.h"
#include "tests/audit/checker/record.h"
#include "tests/audit/checker/session.h"

static struct candidate *
candidate_find(const struct audit *audit, const char *path)
{
	for (struct candidate *candidate = audit->candidates; candidate; candidate = candidate->next)
		if (strcmp(candidate->path, path) == 0)
			return candidate;
	return NULL;
}

/* Determines the current leader. A candidate that is not ephemeral was created manually and is ignored. */
static void
find_leader(struct step *step)
{
	struct audit *audit = step->audit;
	struct candidate *lowest = NULL;

	for (struct candidate *candidate = audit->candidates; candidate; candidate = candidate->next)
		if (candidate->owner && candidate->owner != INT64_MIN && !candidate->importing &&
		    (!lowest || candidate->number < lowest->number))
			lowest = candidate;
	if (lowest == audit->lowest)
		return;
	audit->lowest = lowest;
	if (!lowest)
		return;
	audit->totals.leaders++;
	struct session *session = session_get(audit, lowest->owner);
	if (!session->leads_from_ms)
		session->leads_from_ms = step->txn->wall_ms;
}

/*
 * Returns true for the candidate of an import. Its name starts with the session id, so it is recognized even if the log
 * begins in the middle of the import.
 */
static bool
is_import(const struct node *node, int64_t session)
{
	char begin[17];

	snprintf(begin, sizeof begin, "%016llx", (unsigned long long)session);
	return strncmp(node->text, begin, 16) == 0;
}

static struct candidate *
candidate_add(struct step *step, const char *path, const struct node *node, int64_t owner)
{
	const bool importing = owner && is_import(node, owner);
	struct candidate *candidate = xcalloc(1, sizeof *candidate);
	struct session *session = owner ? session_get(step->audit, owner) : NULL;
	const size_t len = strlen(node->text);

	candidate->path = xstrdup(path);
	candidate->number = len > 10 ? strtoull(node->text + len - 10, NULL, 10) : UINT64_MAX;
	candidate->owner = owner;
	candidate->importing = importing;
	step->audit->importing += importing;
	candidate->next = step->audit->candidates;
	step->audit->candidates = candidate;
	if (session) {
		session->role = importing ? ROLE_IMPORT : ROLE_DISPATCHER;
		session->candidates++;
	}
	find_leader(step);
	return candidate;
}

/* An interrupted import leaves queues incomplete. Stop checking those, because a second import will complete them. */
static void
end_import(struct audit *audit)
{
	audit->importing--;
	for (struct queue *queue = audit->queues; queue; queue = queue->hh.next)
		queue->known = queue->known && (!queue->touched || queue->open == 1);
}

void
candidate_remove(struct step *step, const char *path)
{
	struct audit *audit = step->audit;
	struct candidate *candidate = NULL;

	for (struct candidate **at = &audit->candidates; *at; at = &(*at)->next)
		if (strcmp((*at)->path, path) == 0) {
			candidate = *at;
			*at = candidate->next;
			break;
		}
	if (!candidate)
		return;
	if (candidate->owner)
		session_get(audit, candidate->owner)->candidates--;
	if (candidate->importing)
		end_import(audit);
	find_leader(step);
	free(candidate->path);
	free(candidate);
}

void
candidate_changed(struct step *step, const struct change *change, const struct node *node)
{
	if (change->kind == CHANGE_CREATE && !candidate_find(step->audit, change->path)) {
		struct candidate *candidate =
		    candidate_add(step, change->path, node, change->ephemeral ? step->txn->session : 0);

		/* the default, unless the root record sets another value */
		candidate->fence = (uint64_t)step->txn->zxid;
		record_string(record_read(step->audit, change), candidate->importing ? "host" : "name",
		    step->session->name, sizeof step->session->name);
	} else if (change->kind == CHANGE_DELETE) {
		candidate_remove(step, change->path);
	}
}

void
candidate_authenticate(struct step *step, const char *path, const struct node *node)
{
	struct audit *audit = step->audit;
	const struct candidate *candidate = candidate_find(audit, path);

	step->actor = ACTOR_LEADER;
	if (!candidate && !audit->totals.whole)
		candidate = candidate_add(step, path, node, step->txn->session);
	if (candidate && candidate->importing)
		step->actor = ACTOR_IMPORT;
	if (!candidate || candidate->owner != step->txn->session) {
		finding_fault(step, "I6", "%s is checked by a session that does not own it", path);
	} else if (candidate != audit->lowest && !candidate->importing) {
		finding_fault(step, "I6",
		    "%s is checked by a session acting as the leader, but %s is the lowest candidate", path,
		    audit->lowest->path);
	} else {
		step->good = true;
	}
}

void
candidate_forget_all(struct audit *audit)
{
	struct candidate *candidate;

	while ((candidate = audit->candidates)) {
		audit->candidates = candidate->next;
		free(candidate->path);
		free(candidate);
	}
	audit->lowest = NULL;
	audit->importing = 0;
}
