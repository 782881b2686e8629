/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.c: prints the results of the audit as text; see report.h.
 */
#include "config.h"

#include "tests/audit/checker/report.h"

#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "base/terminal.h"
#include "base/timestamp.h"
#include "tests/audit/checker/schedule.h"
#include "tests/audit/checker/session.h"

struct settings settings;

#define SHOWN_MAX 20        /* findings and schedules shown without --verbose */
#define PAUSE_SHOWN_MS 1000 /* shorter pauses in assignment are normal */

/* ---- formatting helpers ---- */

static const char *
format_count(int64_t count, const char *one, const char *many)
{
	static char texts[4][64];
	static int at;
	char *text = texts[at++ % 4];

	snprintf(text, sizeof texts[0], "%lld %s", (long long)count, count == 1 ? one : many);
	return text;
}

static void
print_part(bool *any, int64_t count, const char *word)
{
	if (!count)
		return;
	printf("%s%lld %s", *any ? ", " : "", (long long)count, word);
	*any = true;
}

static void
print_sanitized(const char *text)
{
	terminal_write(stdout, text, strlen(text), false);
}

/* ---- report sections ---- */

static const char *
format_time(int64_t wall_ms, char buffer[32])
{
	return timestamp_format(wall_ms, settings.utc, buffer);
}

static void
print_dirs(const struct server *server)
{
	fputs("log       ", stdout);
	for (int i = 0; i < server->count; i++) {
		fputs(i ? ", " : "", stdout);
		print_sanitized(server->folders[i]);
	}
}

static void
print_log(const struct server *server)
{
	const struct audit_totals *totals = &server->audit->totals;
	char from[32], to[32];

	print_dirs(server);
	printf(": %s, %s\n", format_count(server->log.files, "file", "files"),
	    format_count(server->log.txns, "transaction", "transactions"));
	if (server->log.txns)
		printf("          0x%llx to 0x%llx, %s to %s\n", (unsigned long long)server->log.first_zxid,
		    (unsigned long long)server->log.last_zxid, format_time(server->log.first_ms, from),
		    format_time(server->log.last_ms, to));
	fputs("          ", stdout);
	if (totals->gaps && totals->known_from_zxid)
		printf("%s: audited from 0x%llx, %s", format_count(totals->gaps, "gap", "gaps"),
		    (unsigned long long)totals->known_from_zxid, format_time(totals->known_from_ms, from));
	else if (totals->gaps)
		printf("%s: nothing was audited", format_count(totals->gaps, "gap", "gaps"));
	else if (totals->whole)
		fputs("complete: the log begins with an empty tree", stdout);
	else
		fputs("partial: the tree predates the log, so earlier changes are not audited", stdout);
	if (totals->digests)
		printf("; %lld digests agree", (long long)totals->digests);
	putchar('\n');
	for (int i = 0; i < GAPS_SHOWN && server->gaps[i]; i++) {
		fputs("          gap: ", stdout);
		print_sanitized(server->gaps[i]);
		putchar('\n');
	}
	if (server->ends_early)
		puts("          ends before another server's log: end-of-log checks are skipped");
	if (server->damage) {
		fputs("          damaged: ", stdout);
		print_sanitized(server->damage);
		putchar('\n');
	}
}

static void
print_tasks(const struct audit_totals *t)
{
	bool any = false;

	printf("tasks     %lld accepted", (long long)t->accepted);
	if (t->preexisting)
		printf(", %lld from before the log", (long long)t->preexisting);
	fputs(": ", stdout);
	print_part(&any, t->done, "done");
	print_part(&any, t->failed, "failed");
	print_part(&any, t->timeout, "timeout");
	print_part(&any, t->cancelled, "cancelled");
	print_part(&any, t->expired, "expired");
	print_part(&any, t->skipped, "skipped");
	print_part(&any, t->lost_worker, "lost with a worker");
	print_part(&any, t->discarded, "discarded");
	print_part(&any, t->dead, t->dead == 1 ? "dead letter" : "dead letters");
	print_part(&any, t->with_queue, "removed with their queue");
	print_part(&any, t->abandoned, "removed with an abandoned job");
	print_part(&any, t->running, "running");
	print_part(&any, t->waiting, "waiting");
	print_part(&any, t->inbox, "in the inbox");
	puts(any ? "" : "none has ended");
	printf("          lost %lld, in two places or with two owners %lld, results of unknown tasks %lld, removed by "
	       "hand %lld\n",
	    (long long)t->lost, (long long)t->doubled, (long long)t->unexpected, (long long)t->by_hand);
	any = false;
	printf("attempts  %lld assigned, %s more than once", (long long)t->claims,
	    format_count(t->again, "task", "tasks"));
	if (t->again) {
		fputs(": ", stdout);
		print_part(&any, t->twice_lost_worker, "after a lost worker");
		print_part(&any, t->twice_retried, "as retries");
		print_part(&any, t->twice_returned, "after being returned");
		print_part(&any, t->twice_by_hand, "after a claim was deleted by hand");
		print_part(&any, t->twice_beside, "during another claim");
	}
	putchar('\n');
	if (t->has_ledger)
		printf("ledger    %lld starts, %lld overlapping copies\n", (long long)t->starts,
		    (long long)t->overlaps);
	if (t->has_history)
		printf("clients   %lld tasks submitted, %lld acknowledged, %lld accepted without acknowledgement\n",
		    (long long)t->attempted, (long long)t->acknowledged, (long long)t->recovered);
}

/* Prints the outcomes of the scheduled times for each schedule that had any. */
static void
print_schedules(const struct audit *audit)
{
	int shown = 0, more = 0;

	for (const struct schedule *schedule = audit->schedules; schedule; schedule = schedule->hh.next) {
		const int64_t count = schedule->created + schedule->skipped + schedule->missed;

		if (!count || (shown == SHOWN_MAX && !settings.verbose)) {
			more += count != 0;
			continue;
		}
		shown++;
		fputs("schedule  ", stdout);
		print_sanitized(schedule->name);
		printf(": %s: %lld made, %lld skipped, %lld missed\n",
		    format_count(count, "scheduled time", "scheduled times"), (long long)schedule->created,
		    (long long)schedule->skipped, (long long)schedule->missed);
		for (const struct reason *reason = schedule->reasons; reason; reason = reason->next) {
			printf("          %lld without a task: ", (long long)reason->count);
			print_sanitized(reason->why);
			putchar('\n');
		}
		if (schedule->set_back)
			printf("          moved back %s, because the servers' clock was set back\n",
			    format_count(schedule->set_back, "time", "times"));
	}
	if (more)
		printf("          and %s more (-v shows them)\n", format_count(more, "schedule", "schedules"));
}

static void
print_session(const struct session *session)
{
	char from[32], to[32];
	bool any = false;

	printf("session   0x%llx  %s ", (unsigned long long)session->id, session_role(session));
	print_sanitized(session->name);
	printf("  %s to %s", session->opened_ms ? format_time(session->opened_ms, from) : "before the log",
	    session->closed_ms ? format_time(session->closed_ms, to) : "the end");
	if (session->leads_from_ms)
		printf(", led from %s", format_time(session->leads_from_ms, from));
	fputs(": ", stdout);
	print_part(&any, session->submitted, "submitted");
	print_part(&any, session->assigned, "assigned");
	print_part(&any, session->finished, "ended");
	print_part(&any, session->returned, "returned");
	print_part(&any, session->revoked, "revoked from lost workers");
	print_part(&any, session->lost, "revoked when it was lost");
	print_part(&any, session->requests, session->requests == 1 ? "request" : "requests");
	print_part(&any, session->hand, session->hand == 1 ? "change by hand" : "changes by hand");
	puts(any ? "" : "nothing");
	if (!session->hand_sample)
		return;
	fputs("          such as: ", stdout);
	print_sanitized(session->hand_sample);
	putchar('\n');
}

static bool
session_shown(const struct session *session)
{
	return settings.verbose || session->hand || session->lost || session->role == ROLE_IMPORT ||
	    session->leads_from_ms;
}

static void
print_findings(const struct audit *audit)
{
	const struct audit_totals *totals = &audit->totals;
	const int count = audit->finding_count;
	const int shown = settings.verbose || count < SHOWN_MAX ? count : SHOWN_MAX;
	char time[32];

	for (int i = 0; i < shown; i++) {
		const struct finding *finding = &audit->findings[i];

		printf("%-9s 0x%llx %s%s", finding->blame == BLAME_HAND ? "by hand" : finding->rule,
		    (unsigned long long)finding->zxid, format_time(finding->wall_ms, time),
		    finding->session ? "" : ": ");
		if (finding->session)
			printf(" session 0x%llx: ", (unsigned long long)finding->session);
		print_sanitized(finding->text);
		putchar('\n');
	}
	const int64_t all = totals->faults + totals->server_faults + totals->notes;
	if (all > shown)
		printf("          and %lld more%s\n", (long long)(all - shown),
		    settings.verbose ? "" : " (-v shows them)");
}

/* Returns true if the server's log equals the first one, so that one report covers both. */
static bool
has_same_log(const struct server *first, const struct server *server, const struct comparison *agreement)
{
	return server != first && !agreement->different && !first->damage && !server->damage &&
	    server->log.txns == first->log.txns && server->log.first_zxid == first->log.first_zxid &&
	    server->log.last_zxid == first->log.last_zxid && !server->missing && !first->missing;
}

/* Prints the report for one server. history is another server whose complete log is audited instead, or NULL. */
static void
print_server(const struct server *server, const struct server *history)
{
	const struct audit_totals *totals = &server->audit->totals;
	char text[DURATION_SIZE], time[32];

	print_log(server);
	if (history) {
		fputs("          audited using the complete log in: ", stdout);
		print_sanitized(history->folders[0]);
		putchar('\n');
		return;
	}
	print_tasks(totals);
	print_schedules(server->audit);
	if (totals->longest_pause_ms >= PAUSE_SHOWN_MS)
		printf("pause     %s from %s: tasks waited, and none was assigned\n",
		    duration_short(totals->longest_pause_ms, text), format_time(totals->longest_pause_at_ms, time));
	if (totals->refused_leader + totals->refused_worker)
		printf("refused   %s from leaders, %lld from workers\n",
		    format_count(totals->refused_leader, "multi", "multis"), (long long)totals->refused_worker);
	for (const struct session *session = NULL; (session = session_next(server->audit, session));)
		if (session_shown(session))
			print_session(session);
	print_findings(server->audit);
	if (totals->faults && totals->fault_after_epoch)
		puts("          the first violation follows a ZooKeeper leader election; pass the logs of all "
		     "servers to check whether transactions were lost");
}

static void
print_comparison(const struct server *servers, int count, const struct comparison *agreement)
{
	if (count < 2)
		return;
	printf("servers   %lld transactions compared, %lld differ", (long long)agreement->compared,
	    (long long)agreement->different);
	if (agreement->different)
		printf(", first 0x%llx", (unsigned long long)agreement->first_different);
	putchar('\n');
	if (agreement->different_ensembles) {
		printf("          %s: the logs come from different ensembles\n",
		    agreement->compared ? "two logs share zxids but no transaction"
					: "no zxids in common, and different cluster names");
		return;
	}
	for (const struct server *server = servers; server < servers + count; server++) {
		if (!server->missing)
			continue;
		fputs("          ", stdout);
		print_sanitized(server->folders[0]);
		printf(" lacks %s that another server has",
		    format_count(server->missing, "transaction", "transactions"));
		if (compare_lost(server))
			printf("; %lld of them, starting at 0x%llx, were committed by a majority and have been lost\n",
			    (long long)server->lost, (unsigned long long)server->first_lost);
		else
			puts(": it received a snapshot instead, or they were never committed");
	}
}

/* Returns the reason for an invalid verdict. Manual changes and unfinished tasks are not attributed to zkq. */
static const char *
invalid_reason(const struct server *servers, int count, const struct comparison *agreement)
{
	int64_t by_hand = 0, unended = 0, others = 0;

	for (int i = 0; i < count; i++) {
		const struct audit_totals *totals = &servers[i].audit->totals;

		if (!compare_is_reference(agreement, i))
			continue;
		by_hand += totals->hand_faults;
		unended += totals->unended;
		others += totals->faults - totals->hand_faults - totals->unended;
	}
	if (others)
		return "a rule was broken by zkq";
	if (by_hand)
		return unended ? "changed by hand, and not all tasks have ended" : "changed by hand";
	return "not all tasks have ended";
}

static const char *
verdict_text(const struct server *servers, int count, const struct comparison *agreement)
{
	const struct server *audited = &servers[agreement->history < 0 ? 0 : agreement->history];
	const char *why = agreement->different_ensembles ? "these are logs of different ensembles"
							 : audit_why_unknown(audited->audit);

	switch (agreement->verdict) {
	case VERDICT_VALID:
		return "no rule was broken";
	case VERDICT_INVALID:
		return invalid_reason(servers, count, agreement);
	case VERDICT_SERVER:
		return "ZooKeeper violated its guarantees, or its log contradicts itself";
	case VERDICT_UNKNOWN:
		break;
	}
	return why ? why : "the log is inconclusive";
}

void
report_print(const struct server *servers, int count, const struct comparison *agreement,
    const struct timeline *timeline)
{
	if (timeline && !settings.quiet)
		timeline_print(timeline, settings.utc);
	for (int i = 0; i < count && !settings.quiet; i++) {
		if (timeline && compare_is_reference(agreement, i)) {
			print_findings(servers[i].audit); /* the verdict covers the whole log, so show its causes */
		} else if (!timeline && has_same_log(&servers[0], &servers[i], agreement)) {
			print_dirs(&servers[i]);
			puts(": same transactions as the first log");
		} else if (!timeline) {
			print_server(&servers[i],
			    compare_is_reference(agreement, i) ? NULL : &servers[agreement->history]);
		}
	}
	if (!settings.quiet && !timeline)
		print_comparison(servers, count, agreement);
	printf("%s: %s\n", audit_verdict_word(agreement->verdict), verdict_text(servers, count, agreement));
}
