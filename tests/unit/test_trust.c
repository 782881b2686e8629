/* SPDX-License-Identifier: Apache-2.0 */
/* test_trust: which trees and znodes count as written by a holder of the access key (zk/trust.c). */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "zk/trust.h"

#define KEY "digest:admin:new"
#define TEAM_KEY "digest:q:limited-1"
#define OLD_KEY "digest:admin:old"

static const struct raw_acl world_all = { 31, "world", "anyone" }, other_writes = { PERM_WRITE, "digest", "eve:hash" };

static struct keys keys;
static struct sealed_acl acl;
static struct raw_reply reply;

static struct node node;

/* Lists KEY and the limited keys in the root, for a process that has the keys in auth. */
static void
load(const char *auth)
{
	static const char *const secrets[] = { TEAM_KEY, "digest:worker:1", "digest:q.worker:1",
		"digest:other.worker:1" };
	char id[KEY_ID_MAX + 1], seal[TRUST_MAC_SIZE], texts[4][256];
	const char *limited[4];

	for (int i = 0; i < 4; i++) {
		ck_assert(acl_key_id(secrets[i], strlen(secrets[i]), id));
		trust_seal_key(secrets[i], strlen(secrets[i]), &(struct znode_stat){ .czxid = 7, .ctime_ms = 1000 },
		    seal);
		snprintf(texts[i], sizeof texts[i], "%s %s", id, seal);
		limited[i] = texts[i];
	}
	ck_assert(acl_key_id(KEY, strlen(KEY), id));
	acl_load_keys(&keys,
	    &(struct rec_root){
		.format = TREE_FORMAT, .keys = { id }, .key_count = 1, .limited = limited, .limited_count = 4 },
	    auth);
}

/* Starts with the ACL that zkq gives to a new znode of the queue q, as seen by a process with the keys in auth. */
static void
create_for(const char *auth, enum node_kind kind)
{
	load(auth);
	node = (struct node){ .kind = kind, .queue = "q" };
	reply.acl_count = acl.count = acl_for(kind, "q", &keys, true, acl.entries);
	reply.acl = acl.entries;
	reply.stat = (struct znode_stat){ .czxid = 7, .ctime_ms = 1000 };
}

static void
create(enum node_kind kind)
{
	create_for(KEY, kind);
}

static void
seal(const char *key)
{
	trust_seal(&acl, key, &reply.stat);
	reply.acl_count = acl.count;
	reply.stat.acl_version++;
}

static void
add_entry(struct raw_acl entry)
{
	acl.entries[acl.count++] = entry;
	reply.acl_count = acl.count;
}

START_TEST(trees)
{
	create(NODE_ROOT);
	ck_assert_int_eq(trust_tree(&keys, KEY, &reply), TREE_FOREIGN);
	create_for(OLD_KEY, NODE_ROOT);
	ck_assert_int_eq(trust_tree(&keys, OLD_KEY, &reply), TREE_LOCKED);
	create(NODE_ROOT);
	seal(KEY);
	ck_assert_int_eq(trust_tree(&keys, OLD_KEY "\r\n\n" KEY, &reply), TREE_CLOSED);
	keys.closing = true;
	ck_assert_int_eq(trust_tree(&keys, KEY, &reply), TREE_OPEN);
	keys.closing = false;
	reply.stat.ctime_ms++; /* a copy of the root, on servers that have lost their data */
	ck_assert_int_eq(trust_tree(&keys, KEY, &reply), TREE_FOREIGN);
	reply.stat.ctime_ms--;
	add_entry(other_writes);
	ck_assert_int_eq(trust_tree(&keys, KEY, &reply), TREE_FOREIGN);
	add_entry(world_all);
	ck_assert_int_eq(trust_tree(&keys, KEY, &reply), TREE_OPEN);
}
END_TEST

START_TEST(records)
{
	const enum node_kind kind = _i ? NODE_SCHEDULE : NODE_REQUEST;

	create(kind);
	reply.stat.version = 3;
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_PROTECTED);
	reply.stat.acl_version = 1; /* it may have been open before */
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_UNTRUSTED);
	seal(OLD_KEY); /* revoked, but still presented */
	ck_assert_int_eq(trust_znode(&node, &keys, KEY "\n" OLD_KEY, &reply), ZNODE_UNTRUSTED);
	seal(KEY);
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_PROTECTED);

	create(kind);
	add_entry(other_writes);
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_AS_CREATED);
	reply.stat.version = 1;
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_UNTRUSTED);

	/* The server hides the hash of another client's key, which may have the same name as ours. */
	create(kind);
	acl.entries[0].id = "admin:x";
	reply.stat.version = 1;
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_UNTRUSTED);
}
END_TEST

/* Other clients can add children without changing the data version. */
START_TEST(parents)
{
	create(NODE_INBOX);
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_PROTECTED);
	add_entry((struct raw_acl){ PERM_CREATE, "ip", "10.0.0.0/8" });
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_UNTRUSTED);
}
END_TEST

/* A copy of the root's record proves nothing in another tree. */
START_TEST(limited_key_verifies_the_root)
{
	create_for(TEAM_KEY, NODE_ROOT);
	acl.entries[0].id = "admin:x";
	ck_assert_int_eq(trust_tree(&keys, TEAM_KEY, &reply), TREE_CLOSED);
	reply.stat.czxid++;
	ck_assert_int_eq(trust_tree(&keys, TEAM_KEY, &reply), TREE_FOREIGN);
}
END_TEST

START_TEST(keys_of_other_queues_are_strangers)
{
	create(NODE_INBOX);
	strcpy(node.queue, "other");
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_UNTRUSTED);
	create(NODE_INBOX);
	add_entry((struct raw_acl){ PERM_CREATE, "digest", keys.list[2].id }); /* the worker key */
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_UNTRUSTED);
	create(NODE_QUEUE);
	add_entry((struct raw_acl){ PERM_WRITE, "digest", keys.list[1].id }); /* the team could raise its weight */
	ck_assert_int_eq(trust_znode(&node, &keys, KEY, &reply), ZNODE_UNTRUSTED);
}
END_TEST

START_TEST(queue_of_a_worker)
{
	struct node claim = { .kind = NODE_CLAIM, .queue = "q" };
	char queue[QUEUE_NAME_MAX + 1];

	create(NODE_ASSIGNMENT);
	trust_worker_queue(reply.acl, reply.acl_count, queue);
	ck_assert_str_eq(queue, "q");
	ck_assert(!trust_is_forged_claim(&claim, queue));
	strcpy(claim.queue, "other");
	ck_assert(trust_is_forged_claim(&claim, queue));

	reply.acl_count = acl.count = acl_for(NODE_ASSIGNMENT, "", &keys, true, acl.entries);
	trust_worker_queue(reply.acl, reply.acl_count, queue);
	ck_assert_str_eq(queue, "");
	ck_assert(!trust_is_forged_claim(&claim, queue));

	add_entry((struct raw_acl){ PERM_CREATE, "digest", "q.worker:x" }); /* as shown to a limited key */
	trust_worker_queue(reply.acl, reply.acl_count, queue);
	ck_assert_str_eq(queue, "q");
}
END_TEST

START_TEST(names)
{
	static const char *const invalid[] = { "", "admin", ".read", "q.", "q.write", "q.read.read", "Q",
		"a23456789012345678901234567890123" };
	struct access_key key;

	for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
		ck_assert_msg(!acl_parse_name(invalid[i], &key), "%s", invalid[i]);
	ck_assert(acl_parse_name("read:hash", &key) && key.role == ROLE_READER && !key.queue[0]);
	ck_assert(acl_parse_name("read.worker", &key) && key.role == ROLE_WORKER && !strcmp(key.queue, "read"));
	ck_assert(acl_parse_name("reader:a.b", &key) && key.role == ROLE_TEAM && !strcmp(key.queue, "reader"));
}
END_TEST

START_TEST(output_token)
{
	char first[TRUST_MAC_SIZE], again[TRUST_MAC_SIZE];

	create(NODE_ROOT);
	trust_output_secret("seed", &keys, first);
	trust_output_secret("seed", &keys, again);
	ck_assert_str_eq(first, again);
	keys.root_acl_version++;
	trust_output_secret("seed", &keys, again);
	ck_assert_str_ne(first, again);
	keys.root_acl_version--;
	keys.count--;
	trust_output_secret("seed", &keys, again);
	ck_assert_str_ne(first, again);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("trust");
	TCase *tcase = tcase_create("trust");
	SRunner *runner = srunner_create(suite);

	suite_add_tcase(suite, tcase);
	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, trees);
	tcase_add_loop_test(tcase, records, 0, 2);
	tcase_add_test(tcase, parents);
	tcase_add_test(tcase, limited_key_verifies_the_root);
	tcase_add_test(tcase, keys_of_other_queues_are_strangers);
	tcase_add_test(tcase, queue_of_a_worker);
	tcase_add_test(tcase, names);
	tcase_add_test(tcase, output_token);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
