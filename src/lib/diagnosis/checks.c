/* SPDX-License-Identifier: Apache-2.0 */
/*
 * checks.c: all checks of cluster.doctor, in the order of their findings.
 */
#include "lib/diagnosis/finding.h"

enum needs {
	NEEDS_NOTHING,
	NEEDS_SESSION,
	NEEDS_TREE
};

static const struct {
	const char *name;
	enum needs needs;
	void (*check)(const struct checker *checker);
} checks[] = {
	{ "server", NEEDS_NOTHING, check_servers },
	{ "ensemble", NEEDS_NOTHING, check_ensemble },
	{ "version", NEEDS_NOTHING, check_versions },
	{ "words", NEEDS_NOTHING, check_four_letter },
	{ "session", NEEDS_NOTHING, check_session },
	{ "connections", NEEDS_NOTHING, check_connections },
	{ "requests", NEEDS_NOTHING, check_requests },
	{ "load", NEEDS_NOTHING, check_load },
	{ "clock", NEEDS_SESSION, check_clock },
	{ "quorum", NEEDS_SESSION, check_quorum_ports },
	{ "root", NEEDS_SESSION, check_root },
	{ "permissions", NEEDS_TREE, check_permissions },
	{ "structure", NEEDS_TREE, check_structure },
	{ "leader", NEEDS_TREE, check_leader },
	{ "workers", NEEDS_TREE, check_workers },
	{ "enforcement", NEEDS_TREE, check_enforcement },
	{ "output", NEEDS_TREE, check_output },
	{ "colocated", NEEDS_TREE, check_colocated },
	{ "release", NEEDS_TREE, check_release },
	{ "queues", NEEDS_TREE, check_queues },
	{ "schedules", NEEDS_TREE, check_schedules },
	{ "quotas", NEEDS_TREE, check_quotas },
	{ "children", NEEDS_TREE, check_parents },
	{ "foreign", NEEDS_TREE, check_foreign_znodes },
	{ "access", NEEDS_TREE, check_access },
	{ "open", NEEDS_TREE, check_open },
};

json_t *
checks_run(const struct facts *facts, struct arena *arena)
{
	struct checker checker = { .facts = facts, .arena = arena, .findings = json_array() };

	for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
		if (checks[i].needs >= NEEDS_SESSION && !facts->connected)
			continue;
		if (checks[i].needs >= NEEDS_TREE && facts->root_state != ROOT_GOOD)
			continue;
		checker.check = checks[i].name;
		checks[i].check(&checker);
	}
	return checker.findings;
}
