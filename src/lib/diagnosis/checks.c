/* SPDX-License-Identifier: Apache-2.0 */
/*
 * checks.c: all checks of cluster.doctor, in the order of their findings.
 */
#include "config.h"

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
	enum {
		INCIDENT,
		SETUP
	} finds;
} checks[] = {
	{ "server", NEEDS_NOTHING, check_servers, INCIDENT },
	{ "ensemble", NEEDS_NOTHING, check_ensemble, INCIDENT },
	{ "problems", NEEDS_TREE, check_problems, INCIDENT },
	{ "version", NEEDS_NOTHING, check_versions, SETUP },
	{ "words", NEEDS_NOTHING, check_four_letter, SETUP },
	{ "session", NEEDS_NOTHING, check_session, SETUP },
	{ "connections", NEEDS_NOTHING, check_connections, SETUP },
	{ "requests", NEEDS_NOTHING, check_requests, SETUP },
	{ "load", NEEDS_NOTHING, check_load, INCIDENT },
	{ "clock", NEEDS_SESSION, check_clock, INCIDENT },
	{ "quorum", NEEDS_SESSION, check_quorum_ports, SETUP },
	{ "root", NEEDS_SESSION, check_root, INCIDENT },
	{ "permissions", NEEDS_TREE, check_permissions, INCIDENT },
	{ "structure", NEEDS_TREE, check_structure, INCIDENT },
	{ "leader", NEEDS_TREE, check_leader, INCIDENT },
	{ "workers", NEEDS_TREE, check_workers, SETUP },
	{ "enforcement", NEEDS_TREE, check_enforcement, SETUP },
	{ "output", NEEDS_TREE, check_output, SETUP },
	{ "store", NEEDS_TREE, check_store, SETUP },
	{ "colocated", NEEDS_TREE, check_colocated, SETUP },
	{ "release", NEEDS_TREE, check_release, SETUP },
	{ "queues", NEEDS_TREE, check_queues, INCIDENT },
	{ "schedules", NEEDS_TREE, check_schedules, SETUP },
	{ "memory", NEEDS_TREE, check_memory, SETUP },
	{ "quotas", NEEDS_TREE, check_quotas, SETUP },
	{ "children", NEEDS_TREE, check_parents, INCIDENT },
	{ "foreign", NEEDS_TREE, check_foreign_znodes, INCIDENT },
	{ "access", NEEDS_TREE, check_access, SETUP },
	{ "open", NEEDS_TREE, check_open, SETUP },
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
		checker.setup = checks[i].finds == SETUP;
		checks[i].check(&checker);
	}
	return checker.findings;
}
