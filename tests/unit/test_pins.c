/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the set of pinned ACLs against acl_for(), and updates of the pins on an imitated server.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/model/record.h"
#include "core/util/rng.h"
#include "zk/pin_update.h"

#define PARENT "/zkq/" PIN_PARENT
#define ZNODES_MAX 2000
#define REQUESTS_MAX 50000
#define SEEDS 40

static struct arena arena;
static struct rng rng;
static const char *own_key;

/* The last queue has no key. */
static const char *const queues[] = { "a", "b", "c", "" };

static void
give_own_key(struct keys *keys)
{
	for (int i = 0; i < keys->count; i++)
		keys->list[i].ours = strcmp(keys->list[i].id, own_key) == 0;
}

static void
choose_keys(struct keys *keys)
{
	static const char *const names[] = { "a", "a", "a.read", "a.worker", "b", "b.worker", "c.read", "read",
		"worker", "store" };
	const char *limited[sizeof names / sizeof *names];
	struct rec_root root = { .format = TREE_FORMAT, .key_count = 1 + (int)rng_below(&rng, 2), .limited = limited };

	root.keys[0] = "admin:new";
	root.keys[1] = "admin:old";
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (rng_below(&rng, 3))
			limited[root.limited_count++] = arena_printf(&arena, "%s:%zu seal", names[i], i);
	acl_load_keys(keys, &root, "");

	/* The client may have only one of two admin keys. */
	own_key = root.keys[rng_below(&rng, (uint64_t)root.key_count)];
	give_own_key(keys);
}

static const char *
describe_acl(const struct raw_acl *entries, int count)
{
	const char *text = "";

	for (int i = 0; i < count; i++)
		text = arena_printf(&arena, "%s%s=%d,", text, entries[i].id, entries[i].perms);
	return text;
}

/* ---- the reference ---- */

struct texts {
	const char *list[ZNODES_MAX];
	int count;
};

static int
count_text(const struct texts *texts, const char *text)
{
	int count = 0;

	for (int i = 0; i < texts->count; i++)
		count += strcmp(texts->list[i], text) == 0;
	return count;
}

static void
add_distinct(struct texts *texts, const char *text)
{
	if (!count_text(texts, text))
		texts->list[texts->count++] = text;
}

static void
list_used_acls(const struct keys *keys, struct texts *used)
{
	struct raw_acl entries[ACL_MAX];

	used->count = 0;
	for (enum node_kind kind = 0; kind < NODE_KINDS; kind++)
		for (size_t i = 0; kind != NODE_ROOT && i < sizeof queues / sizeof *queues; i++)
			add_distinct(used, describe_acl(entries, acl_for(kind, queues[i], keys, true, entries)));
	for (int i = 0; i < keys->count; i++) {
		const char *id = keys->list[i].id;

		if (keys->list[i].role == ROLE_ADMIN)
			add_distinct(used, arena_printf(&arena, "%s=31,", id));
		if (keys->list[i].role == ROLE_TEAM)
			add_distinct(used, arena_printf(&arena, "%s=31,admin:new=31,", id));
	}
}

/* ---- the server ---- */

static struct znode {
	const char *path;
	struct raw_acl *acl;
	int acl_count, acl_version;
	bool has_child, is_locked;
} znodes[ZNODES_MAX];

static int znode_count, writes;
static struct keys listed; /* the keys in the root's record */

static struct znode *
find_znode(const char *path)
{
	for (int i = 0; i < znode_count; i++)
		if (strcmp(znodes[i].path, path) == 0)
			return &znodes[i];
	return NULL;
}

static bool
is_pin(const struct znode *znode)
{
	return strncmp(znode->path, PARENT "/", sizeof PARENT) == 0;
}

/* Only pins check this, so that the tests can change both keys at once. */
static bool
admits_client(const struct znode *znode)
{
	for (int i = 0; i < znode->acl_count; i++)
		if (strcmp(znode->acl[i].id, own_key) == 0)
			return true;
	return !is_pin(znode) || !znode->acl_version;
}

static void
set_acl(struct znode *znode, const struct raw_acl *entries, int count)
{
	znode->acl = arena_alloc(&arena, (size_t)count * sizeof *entries);
	znode->acl_count = count;
	for (int i = 0; i < count; i++)
		znode->acl[i] = (struct raw_acl){ entries[i].perms, "digest", arena_string(&arena, entries[i].id) };
}

static enum rc
apply_op(const struct raw_op *op)
{
	struct znode *znode = find_znode(op->path);
	struct raw_acl entries[ACL_MAX];

	if (op->kind == OP_DELETE) {
		if (!znode || znode->has_child)
			return znode ? RC_NOTEMPTY : RC_NONODE;
		*znode = znodes[--znode_count];
		return RC_OK;
	}
	if (znode)
		return RC_NODEEXISTS;
	ck_assert_int_lt(znode_count, ZNODES_MAX);
	znode = &znodes[znode_count++];
	*znode = (struct znode){ .path = arena_string(&arena, op->path) };
	set_acl(znode, entries, acl_for(op->acl, "", &listed, true, entries));
	for (int i = 0; i < znode->acl_count; i++)
		ck_assert_msg(strncmp(znode->acl[i].id, "admin:", 6) == 0, "%s has another ACL than its parent",
		    op->path);
	return RC_OK;
}

static struct raw_reply
answer(const struct raw_request *request)
{
	writes += request->kind == REQ_MULTI || request->kind == REQ_SET_ACL;
	if (request->kind == REQ_MULTI)
		return (struct raw_reply){ .rc = apply_op(request->ops) };

	struct znode *znode = find_znode(request->path);
	struct raw_reply reply = { .rc = RC_OK };

	if (!znode || znode->is_locked || !admits_client(znode)) {
		reply.rc = znode ? RC_NOAUTH : RC_NONODE;
	} else if (request->kind == REQ_SET_ACL) {
		set_acl(znode, request->acl, request->acl_count);
		znode->acl_version++;
	} else if (request->kind == REQ_ACL) {
		reply = (struct raw_reply){
			.acl = znode->acl, .acl_count = znode->acl_count, .stat.acl_version = znode->acl_version
		};
	} else {
		const char **names = arena_alloc(&arena, (size_t)znode_count * sizeof *names);

		for (int i = 0; i < znode_count; i++)
			if (is_pin(&znodes[i]))
				names[reply.child_count++] = znodes[i].path + sizeof PARENT;
		reply.children = names;
	}
	return reply;
}

/* ---- clients ---- */

struct client {
	struct pin_update *update;
	uint64_t sent, answered;
	struct raw_reply replies[PIN_REQUESTS_MAX];
	int64_t failing; /* the number of the request that is refused; -1 = none */
};

static struct client
begin_update(const struct keys *keys, enum pin_mode mode)
{
	return (struct client){ .update = pin_update_new("/zkq", keys, mode), .failing = -1 };
}

/* Sends one request or takes one reply. Returns false once the update has ended. */
static bool
advance(struct client *client)
{
	const bool is_waiting = client->answered < client->sent;
	const struct raw_request *request =
	    !is_waiting || rng_below(&rng, 8) ? pin_update_next_request(client->update) : NULL;

	ck_assert_uint_lt(client->sent, REQUESTS_MAX);
	if (request) {
		ck_assert_uint_lt(client->sent - client->answered, PIN_REQUESTS_MAX);
		struct raw_reply reply = { .rc = RC_QUOTA };

		if ((int64_t)client->sent != client->failing)
			reply = answer(request);
		client->replies[client->sent % PIN_REQUESTS_MAX] = reply;
		client->sent++;
	} else if (is_waiting) {
		ck_assert(!pin_update_has_ended(client->update));
		pin_update_take_reply(client->update, client->answered,
		    &client->replies[client->answered % PIN_REQUESTS_MAX]);
		client->answered++;
	}
	return !pin_update_has_ended(client->update);
}

/* Returns the problem of the update, or "". */
static const char *
finish_update(struct client *client)
{
	while (advance(client))
		;

	const char *problem = pin_update_problem(client->update);

	problem = arena_string(&arena, problem ? problem : "");
	pin_update_free(client->update);
	return problem;
}

static const char *
update_pins(const struct keys *keys, enum pin_mode mode)
{
	struct client client = begin_update(keys, mode);

	return finish_update(&client);
}

static void
list_held_acls(struct texts *held)
{
	held->count = 0;
	for (int i = 0; i < znode_count; i++)
		if (is_pin(&znodes[i]))
			held->list[held->count++] = describe_acl(znodes[i].acl, znodes[i].acl_count);
}

/* Checks that each ACL of the keys has a pin. Returns the number of further pins. */
static int
check_complete(const struct keys *keys)
{
	struct texts used, held;

	list_used_acls(keys, &used);
	list_held_acls(&held);
	for (int i = 0; i < used.count; i++)
		ck_assert_msg(count_text(&held, used.list[i]), "no pin holds %s", used.list[i]);
	return held.count - used.count;
}

static void
begin_tree(int seed)
{
	rng_seed(&rng, (uint64_t)seed);
	znode_count = 0;
	choose_keys(&listed);
	ck_assert_str_eq(update_pins(&listed, PINS_EXACT), "");
}

static void
clean_up(void)
{
	acl_free_keys(&listed);
	arena_free(&arena);
}

/* ---- tests ---- */

START_TEST(test_change_of_keys)
{
	struct keys next = { 0 };
	struct raw_acl entries[ACL_MAX];

	begin_tree(_i);
	ck_assert_int_eq(check_complete(&listed), 0);
	choose_keys(&next);
	ck_assert_str_eq(update_pins(&next, PINS_ADD), "");
	check_complete(&listed);
	check_complete(&next);
	ck_assert_int_eq(find_znode(PARENT)->acl_version, 1);

	acl_free_keys(&listed);
	listed = next;
	ck_assert_str_eq(update_pins(&listed, PINS_EXACT), "");
	ck_assert_int_eq(check_complete(&listed), 0);
	for (int i = 0; i < znode_count; i++)
		if (!is_pin(&znodes[i]))
			ck_assert_str_eq(describe_acl(znodes[i].acl, znodes[i].acl_count),
			    describe_acl(entries, acl_for(NODE_FOREIGN, "", &listed, true, entries)));

	writes = 0;
	ck_assert_str_eq(update_pins(&listed, PINS_EXACT), "");
	ck_assert_int_eq(writes, 0);
}
END_TEST

/* One of the updates may also be interrupted; the next one then completes its work. */
START_TEST(test_concurrent_updates)
{
	begin_tree(_i);
	if (_i % 3 == 0)
		znode_count = 0;
	choose_keys(&listed);

	struct client clients[] = { begin_update(&listed, PINS_EXACT), begin_update(&listed, PINS_EXACT) };
	const uint64_t interrupted_at = _i % 2 ? rng_below(&rng, 200) : REQUESTS_MAX;

	while (clients[0].sent < interrupted_at && advance(&clients[rng_below(&rng, 2)]))
		;
	if (_i % 2) {
		pin_update_free(clients[0].update);
		clients[0] = begin_update(&listed, PINS_EXACT);
	}
	ck_assert_str_eq(finish_update(&clients[1]), "");
	ck_assert_str_eq(finish_update(&clients[0]), "");
	ck_assert_int_eq(check_complete(&listed), 0);
}
END_TEST

/* The leader is still pruning when the next change of keys begins. */
START_TEST(test_update_beside_the_next_change)
{
	struct keys next = { 0 };

	begin_tree(_i);
	choose_keys(&listed);
	choose_keys(&next);
	own_key = "admin:new";
	give_own_key(&listed);
	give_own_key(&next);

	struct client clients[] = { begin_update(&listed, PINS_EXACT), begin_update(&next, PINS_ADD) };

	while (advance(&clients[rng_below(&rng, 2)]))
		;
	ck_assert_str_eq(finish_update(&clients[0]), "");
	ck_assert_str_eq(finish_update(&clients[1]), "");
	check_complete(&listed);
	acl_free_keys(&next);
}
END_TEST

/* An update that reports no problem has done its work, and a failed one removes no pin that is needed. */
START_TEST(test_refused_request)
{
	struct keys next = { 0 };

	begin_tree(_i);
	choose_keys(&next);
	if (_i % 2)
		ck_assert_str_eq(update_pins(&next, PINS_ADD), "");
	acl_free_keys(&listed);
	listed = next;

	struct client client = begin_update(&listed, PINS_EXACT);

	client.failing = _i < 10 ? _i / 2 : (int64_t)rng_below(&rng, 150);

	const char *problem = finish_update(&client);

	if (*problem)
		ck_assert_ptr_nonnull(strstr(problem, rc_word(RC_QUOTA)));
	else
		ck_assert_int_eq(check_complete(&listed), 0);
	if (_i % 2)
		check_complete(&listed);
	ck_assert_str_eq(update_pins(&listed, PINS_EXACT), "");
	ck_assert_int_eq(check_complete(&listed), 0);
}
END_TEST

START_TEST(test_tampered_pins)
{
	const struct znode *pin = znodes + 2;

	begin_tree(1);

	const struct raw_acl widened[] = { { PERM_ALL, "digest", "stranger:x" }, { PERM_ALL, "digest", own_key } };

	while (!admits_client(pin) || !admits_client(pin + 1))
		pin++;

	const char *blocked = pin[0].path, *locked = pin[1].path;

	set_acl(find_znode(blocked), widened, 2);
	find_znode(blocked)->has_child = true;
	find_znode(locked)->is_locked = true;
	znodes[znode_count++] = (struct znode){ .path = PARENT "/unnamed", .is_locked = true };
	ck_assert_str_eq(update_pins(&listed, PINS_EXACT),
	    arena_printf(&arena, "cannot delete %s: not empty", blocked));
	ck_assert_ptr_null(find_znode(locked));
	ck_assert_ptr_null(find_znode(PARENT "/unnamed"));
	ck_assert_str_eq(find_znode(blocked)->acl[0].id, "admin:new");
	ck_assert_int_eq(check_complete(&listed), 1);

	find_znode(PARENT)->is_locked = true;
	writes = 0;
	ck_assert_ptr_nonnull(strstr(update_pins(&listed, PINS_EXACT), "cannot read " PARENT ": "));
	ck_assert_int_eq(writes, 0);
}
END_TEST

START_TEST(test_update_gives_up_against_a_rival)
{
	begin_tree(1);
	znode_count--;

	struct client client = begin_update(&listed, PINS_EXACT);

	while (advance(&client))
		znodes[znode_count - 1].acl_version = 0;
	ck_assert_ptr_nonnull(strstr(finish_update(&client), "another client keeps changing it"));
}
END_TEST

/* ZooKeeper stores the entry of a key only once, and the update would otherwise never find its pins. */
START_TEST(test_repeated_admin_key)
{
	const struct rec_root root = { .key_count = 2, .keys = { "admin:new", "admin:new" } };
	const struct raw_acl stored = { PERM_ALL, "digest", "admin:new" };
	struct pin_set set;

	acl_load_keys(&listed, &root, "");
	pin_set_init(&set, &listed);
	ck_assert_int_eq(set.count, 1);
	ck_assert_int_eq(pin_set_find(&set, &stored, 1), 0);
	pin_set_free(&set);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("pins");
	TCase *tcase = tcase_create("pins");

	tcase_add_checked_fixture(tcase, NULL, clean_up);
	tcase_add_loop_test(tcase, test_change_of_keys, 0, SEEDS);
	tcase_add_loop_test(tcase, test_concurrent_updates, 0, SEEDS);
	tcase_add_loop_test(tcase, test_update_beside_the_next_change, 0, SEEDS);
	tcase_add_loop_test(tcase, test_refused_request, 0, SEEDS);
	tcase_add_test(tcase, test_tampered_pins);
	tcase_add_test(tcase, test_update_gives_up_against_a_rival);
	tcase_add_test(tcase, test_repeated_admin_key);
	suite_add_tcase(suite, tcase);

	SRunner *runner = srunner_create(suite);

	srunner_run_all(runner, CK_ENV);

	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
