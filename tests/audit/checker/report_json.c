/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report_json.c: prints the results as JSON, with the totals, findings and sessions of each server.
 */
#include "config.h"

#include <stdio.h>

#include "base/members.h"
#include "base/output.h"
#include "core/util/alloc.h"
#include "tests/audit/checker/report.h"
#include "tests/audit/checker/schedule.h"
#include "tests/audit/checker/session.h"
#include "tests/audit/checker/task.h"

static void
json_zxid(json_t *json, const char *key, int64_t zxid)
{
	char text[24];

	snprintf(text, sizeof text, "0x%llx", (unsigned long long)zxid);
	put_string_or_null(json, key, zxid ? text : NULL);
}

static void
json_totals(json_t *json, const struct audit_totals *t)
{
	const struct {
		const char *name;
		int64_t value;
	} numbers[] = {
		{ "transactions", t->txns },
		{ "ours", t->ours },
		{ "accepted", t->accepted },
		{ "from_inbox", t->moved },
		{ "before_the_log", t->preexisting },
		{ "done", t->done },
		{ "failed", t->failed },
		{ "timeout", t->timeout },
		{ "cancelled", t->cancelled },
		{ "expired", t->expired },
		{ "skipped", t->skipped },
		{ "lost_with_worker", t->lost_worker },
		{ "discarded", t->discarded },
		{ "dead", t->dead },
		{ "results_removed", t->removed },
		{ "removed_with_queue", t->with_queue },
		{ "removed_with_job", t->abandoned },
		{ "running", t->running },
		{ "waiting", t->waiting },
		{ "inbox", t->inbox },
		{ "withdrawn", t->withdrawn },
		{ "lost", t->lost },
		{ "doubled", t->doubled },
		{ "unexpected", t->unexpected },
		{ "removed_by_hand", t->by_hand },
		{ "changes_by_hand", t->hand_changes },
		{ "given_out", t->claims },
		{ "given_out_again", t->again },
		{ "again_after_lost_worker", t->twice_lost_worker },
		{ "again_as_retry", t->twice_retried },
		{ "again_after_return", t->twice_returned },
		{ "again_after_hand", t->twice_by_hand },
		{ "again_beside_another", t->twice_beside },
		{ "returned", t->returned },
		{ "revoked", t->revoked },
		{ "leaders", t->leaders },
		{ "refused_leader", t->refused_leader },
		{ "refused_worker", t->refused_worker },
		{ "gaps", t->gaps },
		{ "digests", t->digests },
		{ "longest_pause_ms", t->longest_pause_ms },
		{ "faults", t->faults },
		{ "server_faults", t->server_faults },
		{ "notes", t->notes },
		{ "longest_folder_children", t->longest_folder_children },
		{ "attempted", t->attempted },
		{ "acknowledged", t->acknowledged },
		{ "recovered", t->recovered },
		{ "starts", t->starts },
		{ "overlaps", t->overlaps },
	};

	json_t *totals = put_value(json, "totals", json_object());
	for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
		put_int(totals, numbers[i].name, numbers[i].value);
	put_string_or_null(totals, "longest_folder", t->longest_folder);
}

static void
json_findings(json_t *json, const struct audit *audit, bool audited)
{
	static const char *const blames[] = {
		[BLAME_ZKQ] = "fault", [BLAME_SERVER] = "server", [BLAME_HAND] = "by hand"
	};

	json_t *findings = put_value(json, "findings", json_array());
	for (int i = 0; audited && i < audit->finding_count; i++) {
		const struct finding *finding = &audit->findings[i];
		json_t *item = add_value(findings, json_object());

		put_string_or_null(item, "blame", blames[finding->blame]);
		put_string_or_null(item, "rule", finding->rule);
		json_zxid(item, "zxid", finding->zxid);
		put_time(item, "at", finding->wall_ms);
		json_zxid(item, "session", finding->session);
		put_string_or_null(item, "text", finding->text);
	}
}

static void
json_schedules(json_t *json, const struct audit *audit)
{
	json_t *schedules = put_value(json, "schedules", json_array());

	for (const struct schedule *schedule = audit->schedules; schedule; schedule = schedule->hh.next) {
		json_t *item = add_value(schedules, json_object());

		put_string_or_null(item, "name", schedule->name);
		put_int(item, "created", schedule->created);
		put_int(item, "skipped", schedule->skipped);
		put_int(item, "missed", schedule->missed);
		put_int(item, "set_back", schedule->set_back);
		json_t *reasons = put_value(item, "reasons", json_array());
		for (const struct reason *reason = schedule->reasons; reason; reason = reason->next) {
			json_t *entry = add_value(reasons, json_object());

			put_string_or_null(entry, "why", reason->why);
			put_int(entry, "count", reason->count);
		}
	}
}

static void
json_sessions(json_t *json, const struct audit *audit)
{
	json_t *sessions = put_value(json, "sessions", json_array());

	for (const struct session *session = NULL; (session = session_next(audit, session));) {
		json_t *item = add_value(sessions, json_object());

		json_zxid(item, "id", session->id);
		put_string_or_null(item, "role", session_role(session));
		put_string_or_null(item, "name", session->name);
		put_time(item, "opened", session->opened_ms);
		put_time(item, "closed", session->closed_ms);
		put_time(item, "led_from", session->leads_from_ms);
		put_int(item, "submitted", session->submitted);
		put_int(item, "given_out", session->assigned);
		put_int(item, "ended", session->finished);
		put_int(item, "returned", session->returned);
		put_int(item, "revoked", session->revoked);
		put_int(item, "lost", session->lost);
		put_int(item, "requests", session->requests);
		put_int(item, "by_hand", session->hand);
		put_string_or_null(item, "by_hand_sample", session->hand_sample);
	}
}

static void
json_task(json_t *json, const struct task *task)
{
	put_string_or_null(json, "id", audit_task_id(task));
	put_string_or_null(json, "place", task_place(task));
	put_string_or_null(json, "state", *task->state ? task->state : NULL);
	put_int(json, "given_out", task->claims_ever);
	put_int(json, "revoked", task->revoked);
	put_int(json, "returned", task->returned);
	put_int(json, "created_ms", task->created_ms);
	put_int(json, "given_out_ms", task->claimed_ms);
	put_int(json, "ended_ms", task->ended_ms);
}

static void
json_server(json_t *json, const struct server *server, bool audited, bool compared)
{
	const struct audit_totals *totals = &server->audit->totals;

	json_t *folders = put_value(json, "folders", json_array());
	for (int i = 0; i < server->count; i++)
		add_string(folders, server->folders[i]);
	put_string_or_null(json, "verdict",
	    audit_verdict_word(audited ? audit_verdict(server->audit) : VERDICT_UNKNOWN));
	put_string_or_null(json, "why_unknown",
	    audited ? audit_why_unknown(server->audit) : "audited using another server's complete log");
	put_int(json, "files", server->log.files);
	put_int(json, "bytes", server->log.bytes);
	json_zxid(json, "first_zxid", server->log.first_zxid);
	json_zxid(json, "last_zxid", server->log.last_zxid);
	put_bool(json, "whole", totals->whole);
	json_zxid(json, "known_from_zxid", totals->known_from_zxid);
	put_string_or_null(json, "damage", server->damage);
	json_t *gaps = put_value(json, "gaps", json_array());
	for (int i = 0; i < GAPS_SHOWN && server->gaps[i]; i++)
		add_string(gaps, server->gaps[i]);
	put_bool(json, "ends_early", server->ends_early);
	if (compared) {
		put_int(json, "missing", server->missing);
		put_int(json, "lost_by_servers", compare_lost(server) ? server->lost : 0);
	}
	json_totals(json, totals);
	json_findings(json, server->audit, audited);
	json_schedules(json, server->audit);
	json_sessions(json, server->audit);
	if (settings.verbose) {
		json_t *tasks = put_value(json, "tasks", json_array());

		for (const struct task *task = server->audit->tasks; task; task = task->hh.next)
			json_task(add_value(tasks, json_object()), task);
	}
}

void
report_json(const struct server *servers, int count, const struct comparison *agreement,
    const struct timeline *timeline)
{
	json_t *json = xcheck(json_object());

	put_string_or_null(json, "schema", "zkq.audit/1");
	put_string_or_null(json, "verdict", audit_verdict_word(agreement->verdict));
	put_string_or_null(json, "root", settings.root);
	put_int(json, "compared", agreement->compared);
	put_int(json, "different", agreement->different);
	put_bool(json, "different_ensembles", agreement->different_ensembles);
	if (timeline)
		timeline_json(timeline, json);
	json_t *list = put_value(json, "servers", json_array());
	for (int i = 0; i < count; i++)
		json_server(add_value(list, json_object()), &servers[i], compare_is_reference(agreement, i), count > 1);
	output_json(stdout, json);
	putchar('\n');
	json_decref(json);
}
