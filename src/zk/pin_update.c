/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pin_update.c: reads the pins, and then adds and removes some; see pin_update.h.
 *
 * A round takes the steps of enum step in order. Each step sends one request for every znode that is waiting for it,
 * and the reply decides which later step that znode waits for. Rounds repeat until one finds nothing to change, so of
 * two concurrent updates, the one that writes last also checks the result.
 */
#include "config.h"

#include "zk/pin_update.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "core/util/alloc.h"
#include "core/util/array.h"

#define ROUNDS_MAX 10 /* another client might keep undoing the changes */

enum step {
	STEP_READ_PARENT,
	STEP_CREATE_PARENT,
	STEP_RESTRICT_PARENT,
	STEP_LIST,
	STEP_READ,
	STEP_CREATE, /* with the ACL of the parent; creating a pin with its own ACL would trigger the bug */
	STEP_SET_ACL,
	STEP_RESTRICT, /* a key that has created a child prevents the deletion, but then loses its rights */
	STEP_DELETE,
	STEP_NONE
};

/* The first znodes of a round. The pins follow. */
enum {
	GRANDPARENT,
	PARENT,
	FIRST_PIN
};

struct znode {
	const char *path;
	enum step step; /* the step that it waits for */
	int acl;        /* of a pin: the index of its ACL in the set; -1 = none */
};

struct pin_update {
	char *root;
	struct pin_set set;
	enum pin_mode mode;
	char *problem;
	int round;
	bool has_written; /* in this round */
	enum step step;
	struct arena arena; /* the paths of this round */
	struct znode *znodes;
	int count, room;
	int next;              /* the first znode that this step has not considered */
	int *asked;            /* the znode of each request of this step */
	int sent, outstanding; /* requests of this step */
	uint64_t first_number; /* of the first request of this step */
	struct raw_request request;
	struct raw_op op;
};

static void
add_znode(struct pin_update *update, const char *parent, const char *name, enum step step, int acl)
{
	const struct znode znode = { arena_printf(&update->arena, "%s/%s", parent, name), step, acl };

	*(struct znode *)array_add(&update->znodes, &update->count, &update->room, sizeof znode) = znode;
}

static void
record_problem(struct pin_update *update, const char *action, const char *path, const char *cause)
{
	if (!update->problem)
		update->problem = xasprintf("cannot %s %s: %s", action, path, cause);
}

/* ---- rounds and steps ---- */

static void
begin_step(struct pin_update *update, enum step step)
{
	update->step = step;
	update->first_number += (uint64_t)update->sent;
	update->next = update->sent = 0;
	update->asked = xreallocarray(update->asked, (size_t)update->count, sizeof *update->asked);
}

static void
begin_round(struct pin_update *update)
{
	arena_reset(&update->arena);
	update->count = 0;
	update->round++;
	update->has_written = false;
	add_znode(update, update->root, PIN_GRANDPARENT, STEP_READ_PARENT, -1);
	add_znode(update, update->root, PIN_PARENT, STEP_READ_PARENT, -1);
	begin_step(update, STEP_READ_PARENT);
}

/* The name is all that protects a pin from the keys that its ACL admits. */
static void
add_new_pin(struct pin_update *update, int acl)
{
	const char *parent = update->znodes[PARENT].path;
	unsigned long long bits[2];

	if (getrandom(bits, sizeof bits, 0) == sizeof bits)
		add_znode(update, parent,
		    arena_printf(&update->arena, "%016llx%016llx%s", bits[0], bits[1], update->set.list[acl].suffix),
		    STEP_CREATE, acl);
	else
		record_problem(update, "name a pin in", parent, "the system provides no random numbers");
}

static int
compare_paths(const void *a, const void *b)
{
	return strcmp(((const struct znode *)a)->path, ((const struct znode *)b)->path);
}

/*
 * Of several pins with the same ACL, every update keeps the one with the first name, so one of them always remains. A
 * pin with another ACL that appears after the first round belongs to a concurrent update, perhaps for the next keys.
 */
static void
plan_changes(struct pin_update *update)
{
	bool *is_held = xcalloc((size_t)update->set.count, sizeof *is_held);

	qsort(update->znodes + FIRST_PIN, (size_t)(update->count - FIRST_PIN), sizeof *update->znodes, compare_paths);
	for (int i = FIRST_PIN; i < update->count; i++) {
		struct znode *pin = &update->znodes[i];

		if (pin->acl >= 0 && !is_held[pin->acl])
			is_held[pin->acl] = true;
		else if (update->mode == PINS_EXACT && (pin->acl >= 0 || update->round == 1))
			pin->step = STEP_RESTRICT;
	}
	for (int acl = 0; acl < update->set.count; acl++)
		if (!is_held[acl])
			add_new_pin(update, acl);
	free(is_held);
}

static void
end_round(struct pin_update *update)
{
	if (update->has_written && update->round == ROUNDS_MAX)
		record_problem(update, "complete", update->znodes[PARENT].path, "another client keeps changing it");
	if (update->has_written && !update->problem)
		begin_round(update);
	else
		update->step = STEP_NONE;
}

static void
end_step(struct pin_update *update)
{
	/* Without knowing all pins, the update cannot decide anything. Later failures affect only their own pins. */
	if (update->step == STEP_DELETE || (update->problem && update->step <= STEP_READ)) {
		end_round(update);
		return;
	}
	if (update->step == STEP_RESTRICT_PARENT)
		update->znodes[PARENT].step = STEP_LIST;
	if (update->step == STEP_READ)
		plan_changes(update);
	begin_step(update, update->step + 1);
}

/* ---- requests and replies ---- */

static void
build_request(struct pin_update *update, const struct znode *znode)
{
	const enum step step = update->step;

	if (step == STEP_READ_PARENT || step == STEP_READ || step == STEP_LIST) {
		update->request =
		    (struct raw_request){ .kind = step == STEP_LIST ? REQ_LIST : REQ_ACL, .path = znode->path };
		return;
	}

	update->has_written = true;
	if (step == STEP_CREATE_PARENT || step == STEP_CREATE) {
		update->op = (struct raw_op){ .kind = OP_CREATE, .path = znode->path, .acl = NODE_FOREIGN };
		update->request = (struct raw_request){ .kind = REQ_MULTI, .ops = &update->op, .op_count = 1 };
	} else if (step == STEP_DELETE) {
		update->op = (struct raw_op){ .kind = OP_DELETE, .path = znode->path, .version = -1 };
		update->request = (struct raw_request){ .kind = REQ_MULTI, .ops = &update->op, .op_count = 1 };
	} else {
		const struct pinned_acl *acl =
		    step == STEP_SET_ACL ? &update->set.list[znode->acl] : &update->set.admin_only;

		update->request = (struct raw_request){
			.kind = REQ_SET_ACL, .path = znode->path, .acl = acl->entries, .acl_count = acl->count
		};
	}
}

const struct raw_request *
pin_update_next_request(struct pin_update *update)
{
	while (update->step != STEP_NONE && update->outstanding < PIN_REQUESTS_MAX) {
		if (update->next == update->count) {
			if (update->outstanding)
				break;
			end_step(update);
			continue;
		}

		struct znode *znode = &update->znodes[update->next++];

		if (znode->step != update->step)
			continue;
		update->asked[update->sent++] = update->next - 1;
		update->outstanding++;
		build_request(update, znode);
		return &update->request;
	}
	return NULL;
}

static bool
is_admin_only(const struct pin_set *set, const struct raw_reply *reply)
{
	return pin_set_find(set, reply->acl, reply->acl_count) ==
	    pin_set_find(set, set->admin_only.entries, set->admin_only.count);
}

/* Records a successful reply. Adding znodes moves them, so a listing must not use znode afterwards. */
static void
take_success(struct pin_update *update, struct znode *znode, const struct raw_reply *reply)
{
	const char *path = znode->path;

	switch (update->step) {
	case STEP_READ_PARENT:
		if (update->mode == PINS_EXACT && !is_admin_only(&update->set, reply))
			znode->step = STEP_RESTRICT_PARENT;
		break;
	case STEP_CREATE_PARENT:
		/* In a tree that is being secured, it was created open. */
		if (update->mode == PINS_EXACT)
			znode->step = STEP_RESTRICT_PARENT;
		break;
	case STEP_LIST:
		for (int i = 0; i < reply->child_count; i++)
			add_znode(update, path, reply->children[i], STEP_READ, -1);
		break;
	case STEP_CREATE:
		znode->step = STEP_SET_ACL;
		break;
	default:
		break;
	}
}

void
pin_update_take_reply(struct pin_update *update, uint64_t number, const struct raw_reply *reply)
{
	static const char *const actions[STEP_NONE] = { "read", "create", "restrict", "list", "read", "create",
		"set the ACL of", "restrict", "delete" };
	struct znode *znode = &update->znodes[update->asked[number - update->first_number]];
	const enum step step = update->step;
	/* Another update, or an earlier copy of the request, may have been faster. */
	const bool is_gone = reply->rc == RC_NONODE && step >= STEP_READ && step != STEP_CREATE;

	update->outstanding--;
	if (step == STEP_RESTRICT)
		znode->step = STEP_DELETE;
	else if (step == STEP_READ_PARENT && reply->rc == RC_NONODE)
		znode->step = STEP_CREATE_PARENT;
	else if (step == STEP_READ && (reply->rc == RC_OK || reply->rc == RC_NOAUTH))
		znode->acl = pin_set_identify(&update->set, znode->path, reply);
	else if (reply->rc == RC_OK || reply->rc == RC_NODEEXISTS)
		take_success(update, znode, reply);
	else if (!is_gone)
		record_problem(update, actions[step], znode->path, rc_word(reply->rc));
}

/* ---- lifecycle ---- */

struct pin_update *
pin_update_new(const char *root, const struct keys *keys, enum pin_mode mode)
{
	struct pin_update *update = xcalloc(1, sizeof *update);

	update->root = xstrdup(root);
	update->mode = mode;
	pin_set_init(&update->set, keys);
	begin_round(update);
	return update;
}

void
pin_update_free(struct pin_update *update)
{
	if (!update)
		return;
	pin_set_free(&update->set);
	arena_free(&update->arena);
	free(update->root);
	free(update->problem);
	free(update->znodes);
	free(update->asked);
	free(update);
}

bool
pin_update_has_ended(const struct pin_update *update)
{
	return update->step == STEP_NONE;
}

const char *
pin_update_problem(const struct pin_update *update)
{
	return update->problem;
}
