/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.c: prints the results as JSON, with the totals, findings and sessions of each server.
 */
#include "config.h"

#include <stdio.h>

#include "base/members.h"
#include "base/output.h"
#include "core/util/alloc.h"
#include "tests/audit/checker/report.h"
#include "tests/audit/checker/schedule.h"
#include "tests/audit/checker/session.h"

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
		{ "given_out", t->claims },
		{ "given_out_again", t->again },
		{ "returned", t->returned },
		{ "revoked", t->revoked },
		{ "leaders", t->leaders },
		{ "refused_leader", t->refused_leader },
		{ "refused_worker", t->refused_worker },
		{ "checked_creations", t->checked_creations },
		{ "gaps", t->gaps },
		{ "digests", t->digests },
		{ "faults", t->faults },
		{ "server_faults", t->server_faults },
		{ "notes", t->notes },
		{ "starts", t->starts },
		{ "overlaps", t->overlaps },
	};

	json_t *totals = put_value(json, "totals", json_object());
	for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
		put_int(totals, numbers[i].name, numbers[i].value);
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
	}
}

static void
json_sessions(json_t *json, const struct audit *audit)
{
	json_t *sessions = put_value(json, "sessions", json_array());

	for (const struct session *session = audit->sessions; session; session = session->hh.next) {
		json_t *item = add_value(sessions, json_object());

		json_zxid(item, "id", session->id);
		put_string_or_null(item, "role", session_role(session));
		put_string_or_null(item, "name", session->name);
		put_int(item, "by_hand", session->hand);
		put_string_or_null(item, "by_hand_sample", session->hand_sample);
	}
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
}

void
report_print(const struct server *servers, int count, const struct comparison *agreement)
{
	json_t *json = xcheck(json_object());

	put_string_or_null(json, "verdict", audit_verdict_word(agreement->verdict));
	put_int(json, "compared", agreement->compared);
	put_int(json, "different", agreement->different);
	json_zxid(json, "first_different", agreement->first_different);
	put_bool(json, "different_ensembles", agreement->different_ensembles);
	json_t *list = put_value(json, "servers", json_array());
	for (int i = 0; i < count; i++)
		json_server(add_value(list, json_object()), &servers[i], compare_is_reference(agreement, i), count > 1);
	output_json(stdout, json);
	putchar('\n');
	json_decref(json);
}
