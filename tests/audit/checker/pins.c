/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pins.c: follows the access keys in the root's record and the ACLs of the pins; see pins.h.
 *
 * Checking stops when a session changes the keys. It resumes when that session writes the same keys again, which ends
 * the change, provided that the tree has pins. So an import, and a tree of an earlier release, are not checked.
 */
#include "tests/audit/checker/pins.h"

#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "core/util/alloc.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/record.h"

#define PARENT "/stats/pins"

struct pinned {
	uint64_t acl;
	int holders;
	/* A change of keys has removed its pin. A request with this ACL may have been delayed. */
	bool is_outdated;
	UT_hash_handle hh;
};

struct pin {
	char *path;
	struct pinned *pinned;
	UT_hash_handle hh;
};

struct pins {
	struct pinned *acls;
	struct pin *pins;
	uint64_t parent_acl;
	json_t *keys;    /* of the root's record; NULL = none, or the tree is being closed */
	int64_t changer; /* the session that has last changed them */
	bool is_checking;
};

static void
take_root(struct pins *pins, const struct step *step, const struct change *change)
{
	const json_t *record = record_read(step->audit, change);
	json_t *keys = json_is_true(json_object_get(record, "closing")) ? NULL : json_object_get(record, "keys");

	if (json_equal(keys, pins->keys)) {
		pins->is_checking |= step->txn->session == pins->changer && pins->pins;
		return;
	}
	json_decref(pins->keys);
	pins->keys = json_incref(keys);
	pins->changer = step->txn->session;
	pins->is_checking = false;
}

static void
remove_pin(struct pins *pins, struct pin *pin)
{
	HASH_DEL(pins->pins, pin);
	pin->pinned->holders--;
	pin->pinned->is_outdated = !pins->is_checking && !pin->pinned->holders;
	free(pin->path);
	free(pin);
}

static void
take_pin(struct pins *pins, const struct change *change)
{
	struct pinned *pinned;
	struct pin *pin;

	HASH_FIND_STR(pins->pins, change->path, pin);
	if (pin)
		remove_pin(pins, pin);
	if (change->kind != CHANGE_ACL)
		return;

	HASH_FIND(hh, pins->acls, &change->acl, sizeof change->acl, pinned);
	if (!pinned) {
		pinned = xcalloc(1, sizeof *pinned);
		pinned->acl = change->acl;
		HASH_ADD(hh, pins->acls, acl, sizeof pinned->acl, pinned);
	}
	pinned->holders++;
	pinned->is_outdated = false;
	pin = xmalloc(sizeof *pin);
	*pin = (struct pin){ .path = xstrdup(change->path), .pinned = pinned };
	HASH_ADD_KEYPTR(hh, pins->pins, pin->path, strlen(pin->path), pin);
}

static void
check_creation(const struct pins *pins, const struct step *step, const struct change *change, bool is_pin)
{
	const struct pinned *pinned;

	HASH_FIND(hh, pins->acls, &change->acl, sizeof change->acl, pinned);
	step->audit->totals.checked_creations++;
	if (pinned && pinned->is_outdated)
		return;
	if (is_pin && change->acl != pins->parent_acl)
		finding_fault(step, "A1", "pin %s is not created with the ACL of its parent", change->path);
	else if (!is_pin && !(pinned && pinned->holders))
		finding_fault(step, "A1", "%s is created with an ACL that no pin holds", change->path);
}

void
pins_check(const struct step *step)
{
	struct audit *audit = step->audit;

	if (!audit->totals.whole)
		return;
	if (!audit->pins)
		audit->pins = xcalloc(1, sizeof *audit->pins);

	struct pins *pins = audit->pins;

	for (int i = 0; i < step->txn->count; i++) {
		const struct change *change = &step->txn->changes[i];
		const char *path = change->path;

		if (change->kind > CHANGE_ACL || !has_prefix(path, audit->options.root))
			continue;
		path += strlen(audit->options.root);

		const bool is_pin = has_prefix(path, PARENT "/") && !strchr(path + strlen(PARENT "/"), '/');

		if (!*path && change->kind != CHANGE_ACL)
			take_root(pins, step, change);
		else if (strcmp(path, PARENT) == 0 && change->kind != CHANGE_SET)
			pins->parent_acl = change->acl;
		else if (*path == '/' && change->kind == CHANGE_CREATE && pins->is_checking)
			check_creation(pins, step, change, is_pin);
		if (is_pin && change->kind != CHANGE_SET)
			take_pin(pins, change);
	}
}

void
pins_forget_all(struct audit *audit)
{
	struct pins *pins = audit->pins;
	struct pinned *pinned, *next;

	if (!pins)
		return;
	while (pins->pins)
		remove_pin(pins, pins->pins);
	HASH_ITER (hh, pins->acls, pinned, next) {
		HASH_DEL(pins->acls, pinned);
		free(pinned);
	}
	json_decref(pins->keys);
	free(pins);
	audit->pins = NULL;
}
