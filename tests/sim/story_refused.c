/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scenarios in which ZooKeeper refuses the leader's revocation of a claim, or its move of a task from the inbox,
 * because the tree differs from what the leader has read. The leader is far from its server, so a change that an
 * operator makes while the transaction is on its way arrives first.
 *
 * Each scenario counts the transactions: the leader must learn from one refusal, and not repeat it.
 */
#include "story.h"

#include <stdio.h>
#include <string.h>

#include "codec/json.h"
#include "codec/path.h"

#define QUEUE SIM_ROOT "/queues/default"
#define RETRY_PAUSE_MS 1000 /* as in core/tree/tree.h, which conflicts with the tree.h of the simulator */
#define QUARANTINE_MS 60000 /* as in core/tree/quarantine.h */
#define DISTANCE_MS 50
/* Long enough for a few round trips, and shorter than the pause after a refusal that the leader does not understand. */
#define PROMPTLY_MS (RETRY_PAUSE_MS / 2)

static struct cluster_conf conf;
static struct story *story;
static struct cluster *cluster;
static struct arena arena;
static const char *counted; /* the name of the transactions that are counted in 'sent' */
static int sent;

static void
on_request(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	(void)context;
	(void)actor;
	(void)mishap;
	sent += request->kind == REQ_MULTI && strcmp(request->name, counted) == 0;
}

/* Starts a cluster from conf, and counts the transactions with this name in PROTOCOL.md. */
static void
begin(const char *transaction)
{
	story = story_begin(&conf);
	cluster = story_cluster(story);
	counted = transaction;
	sent = 0;
	cluster->on_request = on_request;
	client_set_distance(actor_client(story_leader(story)), DISTANCE_MS * 1000);
}

/* Runs until the leader sends the transaction for the count-th time. */
static void
run_until_sent(int count)
{
	const int64_t limit_us = cluster->agenda.now_us + 2 * MINUTE_US;

	while (sent < count)
		if (cluster->agenda.now_us > limit_us || !agenda_step(&cluster->agenda))
			ck_abort_msg("the leader has sent %d of %d transactions '%s'", sent, count, counted);
}

/* Lets everything end, and checks the totals of the scenario. */
static void
end(int transactions, int starts, int results)
{
	struct invariant_counts counts;

	story_drain(story);
	invariant_counts(cluster->invariant, &counts);
	ck_assert_int_eq(sent, transactions);
	ck_assert_int_eq(counts.starts, starts);
	ck_assert_int_eq(counts.results, results);
	story_end(story);
	arena_free(&arena);
}

static const struct znode *
find(const char *path)
{
	return tree_find(ensemble_tree(cluster->ensemble), path);
}

static const char *
path_of(struct node node)
{
	char path[PATH_BUFFER];

	path_write(SIM_ROOT, &node, false, path, sizeof path);
	return arena_string(&arena, path);
}

static struct task_id
id_of(uint64_t serial)
{
	char text[64];
	struct task_id id;

	ck_assert(invariant_accepted(cluster->invariant, serial, text) && id_parse(text, &id));
	return id;
}

static const char *
task_path(enum node_kind kind, struct task_id id)
{
	return path_of(node_of_token(kind, id.queue, id.seg, id.token));
}

static void
expect_result(struct task_id id, const char *part)
{
	const struct znode *result = find(task_path(NODE_RESULT, id));

	ck_assert_msg(result, "task %s has no result", id.token);
	ck_assert_msg(strstr(result->blob->data, part), "no %s in %.900s", part, result->blob->data);
}

static void
expect_once(const char *line)
{
	ck_assert_msg(story_count(story, line) == 1, "%d times: %s", story_count(story, line), line);
}

static void
expect_promptly(const char *line)
{
	story_run_ms(story, PROMPTLY_MS);
	expect_once(line);
}

/* ---- revocations ---- */

#define LONG_RUN_US (60 * MINUTE_US)

static void
set_run_time(int64_t us)
{
	cluster->conf.task_min_us = cluster->conf.task_max_us = us;
}

/* Starts a cluster in which only w1 is up, and tasks run until it is lost. */
static void
begin_with_w1(int slots)
{
	story_conf(&conf);
	conf.workers = 2;
	conf.slots = slots;
	conf.task_min_us = conf.task_max_us = LONG_RUN_US;
	begin("revoke");
	actor_stop(story_actor(story, "w2"));
	story_run_ms(story, 2000);
}

static void run_on_w1(enum task_class class)
{
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, class);
	story_run_ms(story, 2000);
}

/* Submits t1, whose first attempt exits with 2, and runs until w1 has started the second. */
static void retry_on_w1(enum task_class class)
{
	const struct wanted wanted = { .count = 1,
		.priority = PRIORITY_DEFAULT,
		.class = class,
		.asks = ",\"retries\":1,\"retry_delay\":0,\"ends\":\"2,0\"" };

	set_run_time(SECOND_US);
	user_submit_as(story_actor(story, "s1"), &wanted);
	story_until(story, "w1: starts t1");
	set_run_time(LONG_RUN_US);
	story_until(story, "w1: starts t1");
}

/* Replaces w1 with w2, on which tasks are short, and runs until the first revocation is on its way. */
static void
lose_w1(void)
{
	actor_kill_both(story_actor(story, "w1"));
	set_run_time(SECOND_US);
	actor_start(story_actor(story, "w2"));
	run_until_sent(1);
}

/* Returns the path of the first claim or order that the tree has. */
static const char *
find_assigned(enum node_kind kind)
{
	struct node node;

	for (const struct znode *worker = find(SIM_ROOT "/assign")->children; worker; worker = worker->next)
		for (const struct znode *child = worker->children; child; child = child->next)
			if (path_parse(SIM_ROOT, child->path, &node) && node.kind == kind)
				return child->path;
	ck_abort_msg("no worker has such a znode");
	return NULL;
}

START_TEST(claim_deleted_during_its_revocation)
{
	begin_with_w1(1);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_until(story, "leader: +claim w1#1 t1");
	lose_w1();
	person_delete(cluster, find_assigned(NODE_CLAIM));
	story_until(story, "w2: starts t1");
	end(1, 1, 1);
}
END_TEST

/* The leader has found the claim of an at-most-once task unmarked. Once the claim is marked, the task must not run. */
START_TEST(claim_marked_during_its_revocation)
{
	begin_with_w1(1);
	user_submit(story_actor(story, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_ONCE);
	story_until(story, "leader: +claim w1#1 t1");
	lose_w1();
	person_write(cluster, find_assigned(NODE_CLAIM), "");
	expect_promptly("leader: -claim w1#1 t1 -task t1 +result t1 lost");
	end(2, 0, 1);
}
END_TEST

/* A retry record appears during the first attempt. With _i, it disappears again before the leader can replace it. */
START_TEST(unexpected_retry_record)
{
	begin_with_w1(1);
	run_on_w1(CLASS_EXCLUSIVE);
	invariant_edit_by_hand(cluster->invariant, 1);
	person_make(cluster, task_path(NODE_RETRY, id_of(1)), "{\"v\":1,\"runs\":1}");
	lose_w1();
	run_until_sent(2);
	if (_i)
		person_delete(cluster, task_path(NODE_RETRY, id_of(1)));
	expect_promptly(_i ? "leader: -claim w1#1 t1 +retry t1" : "leader: -claim w1#1 t1 =retry t1");
	story_until(story, "w2: -claim w2#2 t1 -task t1 -retry t1 +result t1 done");
	expect_result(id_of(1), "\"attempt\":2");
	end(2 + _i, 2, 1);
}
END_TEST

/* The record of the first attempt disappears during the revocation of the second. With _i, it is then put back. */
START_TEST(retry_record_deleted_during_a_revocation)
{
	begin_with_w1(1);
	retry_on_w1(CLASS_EXCLUSIVE);
	lose_w1();
	const char *path = task_path(NODE_RETRY, id_of(1));
	const char *record = arena_string(&arena, find(path)->blob->data);

	invariant_edit_by_hand(cluster->invariant, 1);
	person_delete(cluster, path);
	run_until_sent(2);
	if (_i)
		person_make(cluster, path, record);
	expect_promptly(_i ? "leader: -claim w1#1 t1 =retry t1" : "leader: -claim w1#1 t1 +retry t1");
	story_until(story, "w2: -claim w2#2 t1 -task t1 -retry t1 +result t1 done");
	expect_result(id_of(1), "\"attempt\":3");
	expect_result(id_of(1), "\"exit\":2");
	end(2 + _i, 3, 1);
}
END_TEST

START_TEST(retry_record_deleted_while_the_task_ends)
{
	begin_with_w1(1);
	retry_on_w1(CLASS_FAIL);
	lose_w1();
	person_delete(cluster, task_path(NODE_RETRY, id_of(1)));
	expect_promptly("leader: -claim w1#1 t1 -task t1 +result t1 lost");
	end(2, 2, 1);
}
END_TEST

/* The parent of the retry records is missing. With _i, an operator restores it just before the leader does. */
START_TEST(revocation_without_the_parent_of_retry_records)
{
	begin_with_w1(1);
	run_on_w1(CLASS_EXCLUSIVE);
	person_delete(cluster, QUEUE "/retry/0");
	lose_w1();
	run_until_sent(2);
	if (_i)
		person_make(cluster, QUEUE "/retry/0", "");
	expect_promptly("leader: -claim w1#1 t1 +retry t1");
	story_until(story, "w2: -claim w2#2 t1 -task t1 -retry t1 +result t1 done");
	end(2 + _i, 2, 1);
}
END_TEST

/* The end mark of a member has the same parent. Without the mark, the job would count the member as done. */
START_TEST(lost_member_without_the_parent_of_its_mark)
{
	begin_with_w1(1);
	user_submit_job(story_actor(story, "s1"), "{'stages':[{'numbers':'1','task':{'on_lost':'fail'}}]}");
	story_until(story, "w1: starts t2");
	person_delete(cluster, QUEUE "/retry/0");
	lose_w1();
	expect_promptly("leader: -claim w1#1 t2 -task t2 +result t2 lost");
	story_drain(story);
	expect_result(id_of(1), "\"state\":\"failed\"");
	end(2, 1, 2);
}
END_TEST

/*
 * Runs t1 on w1, closes its segment, and lets the other dispatcher take over. That leader does not watch the segment,
 * and so misses changes made by hand.
 */
static void run_in_closed_segment(enum task_class class)
{
	begin_with_w1(1);
	run_on_w1(class);
	sim_segment_size = 2;
	user_submit(story_actor(story, "s1"), 3, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 2000);
	ck_assert_ptr_nonnull(find(QUEUE "/tasks/1"));
	actor_stop(story_leader(story));
	story_run_ms(story, 5000);
	client_set_distance(actor_client(cluster_leader(cluster)), DISTANCE_MS * 1000);
}

START_TEST(hold_created_before_the_revocation_creates_it)
{
	run_in_closed_segment(CLASS_HOLD);
	const struct task_id id = id_of(1);
	char text[64];

	lose_w1();
	invariant_edit_by_hand(cluster->invariant, 1);
	person_make(cluster, path_of(node_hold(id.queue, id.seg, id.token)), "");
	story_run_ms(story, 60000);
	expect_once("other: -claim w1#1 t1 +retry t1");
	ck_assert_int_eq(invariant_phase(cluster->invariant, id.queue, id.seg, id.token), PHASE_HELD);
	invariant_accepted(cluster->invariant, 1, text);
	person_ask(cluster, text, "{\"v\":1,\"hold\":false}");
	story_until(story, "w2: starts t1");
	end(2, 5, 4);
}
END_TEST

START_TEST(task_deleted_while_the_revocation_ends_it)
{
	run_in_closed_segment(CLASS_FAIL);
	lose_w1();
	person_remove(cluster, 1);
	expect_promptly("other: -claim w1#1 t1");
	end(2, 4, 3);
}
END_TEST

START_TEST(order_deleted_during_a_revocation)
{
	begin_with_w1(1);
	run_on_w1(CLASS_EXCLUSIVE);
	actor_kill_both(story_actor(story, "w1"));
	person_cancel(cluster, 1);
	story_until(story, "leader: +order w1#1 kill");
	lose_w1();
	person_delete(cluster, find_assigned(NODE_ORDER));
	expect_promptly("leader: -claim w1#1 t1 +retry t1");
	story_drain(story);
	expect_result(id_of(1), "\"state\":\"cancelled\"");
	end(2, 1, 1);
}
END_TEST

/* A task that cannot be deleted is tried once per pause, and does not keep the worker's other task from running. */
START_TEST(claim_that_cannot_be_revoked_yet)
{
	begin_with_w1(2);
	run_on_w1(CLASS_FAIL);
	run_on_w1(CLASS_EXCLUSIVE);
	lose_w1();
	person_child(cluster, 1);
	story_run_ms(story, 10 * RETRY_PAUSE_MS);
	expect_once("w2: starts t2");
	ck_assert_int_le(sent, 15);
	person_tidy(cluster);
	story_until(story, "leader: -claim w1#1 t1 -task t1 +result t1 lost");
	end(sent, 3, 2);
}
END_TEST

/* The results of lost tasks contain their texts, which together exceed the size of a transaction. */
START_TEST(revocation_of_large_tasks_is_split)
{
	enum {
		SIZE = 60000,
		TASKS = REQUEST_BYTES_MAX / SIZE + 1
	};

	begin_with_w1(TASKS);
	for (int i = 1; i <= TASKS; i++)
		person_make(cluster, arena_printf(&arena, QUEUE "/inbox/t-%010d", i),
		    arena_printf(&arena, "{\"argv\":[\"S%d\",\"%0*d\"],\"on_lost\":\"fail\"}", i, SIZE, 0));
	story_run_ms(story, 5000);
	lose_w1();
	story_run_ms(story, 2 * PROMPTLY_MS);
	for (int i = 1; i <= TASKS; i++)
		expect_result(id_of(i), "\"state\":\"lost\"");
	ck_assert_int_lt(sent, TASKS);
	end(sent, TASKS, TASKS);
}
END_TEST

/* The claims of a range share one znode, so they are revoked together, even if that makes a large transaction. */
START_TEST(revocation_of_a_range_is_not_split)
{
	enum {
		TASKS = 150
	};
	struct node claim;

	begin_with_w1(TASKS);
	/* A worker gets ranges once it has found that tasks are short. */
	set_run_time(5000);
	user_submit(story_actor(story, "s1"), 10, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_drain(story);
	story_run_ms(story, 2000);
	set_run_time(LONG_RUN_US);
	user_submit(story_actor(story, "s1"), TASKS, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	story_run_ms(story, 2000);
	ck_assert(path_parse(SIM_ROOT, find_assigned(NODE_CLAIM), &claim));
	ck_assert_int_eq(claim.range_size, TASKS);
	lose_w1();
	story_drain(story);
	for (int i = 1; i <= TASKS; i++)
		expect_result(id_of(10 + i), "\"attempt\":2");
	end(1, 10 + 2 * TASKS, 10 + TASKS);
}
END_TEST

/* ---- moves from the inbox ---- */

#define ENTRY(number) QUEUE "/inbox/t-000000000" #number
#define MOVED(number) QUEUE "/moved/0/t-000000000" #number
#define TASK(serial) "{\"argv\":[\"S" #serial "\"]}"
#define KEYED_TASK "{\"argv\":[\"x\"],\"idempotency_key\":\"nightly\"}"

static void
begin_moves(void)
{
	story_conf(&conf);
	begin("move");
}

static struct record
decode(enum record_kind kind, const char *text)
{
	struct record record;
	const char *why;

	ck_assert(record_decode(&arena, kind, text, strlen(text), &record, &why));
	return record;
}

/* Returns what a client reads to find the task that its entry has become. */
static struct rec_moved
read_moved(const char *path)
{
	ck_assert_msg(find(path), "%s does not exist", path);
	return decode(REC_MOVED, find(path)->blob->data).moved;
}

static const char *
key_path(enum node_kind kind)
{
	return path_of(node_of_hash(kind, "default", decode(REC_TASK, KEYED_TASK).task.idempotency_hash));
}

static void
expect_done(const char *moved)
{
	story_run_ms(story, 2000);
	expect_result(read_moved(moved).id, "\"state\":\"done\"");
}

/* Checks that the first entry stays in the inbox, and that a later one overtakes it. */
static void
expect_quarantine(void)
{
	struct dispatcher_view view;

	story_run_ms(story, 2000);
	person_make(cluster, QUEUE "/inbox/other", "{\"argv\":[\"S9\"],\"on_lost\":\"fail\"}");
	expect_done(QUEUE "/moved/x/other");
	ck_assert_ptr_nonnull(find(ENTRY(1)));
	dispatcher_view(actor_dispatcher(story_leader(story)), &view);
	ck_assert_int_eq(view.set_aside, 1);
}

static int
choose_read_only(void *path, const struct client *client, const struct raw_op *op, struct raw_acl *acl)
{
	(void)client;
	acl[0] = (struct raw_acl){ PERM_READ, "world", "anyone" };
	return strcmp(op->path, path) == 0;
}

/* Creates a znode below which the leader may create nothing. */
static void
make_read_only(const char *path)
{
	ensemble_conf(cluster->ensemble)->choose_acl = choose_read_only;
	ensemble_conf(cluster->ensemble)->acl_context = arena_string(&arena, path);
	person_make(cluster, path, "");
	ensemble_conf(cluster->ensemble)->choose_acl = NULL;
	client_authenticate(actor_client(story_leader(story)), "");
}

/* A client uses a name again. With _i, the record of the first use is deleted before the leader can replace it. */
START_TEST(inbox_name_is_used_again)
{
	begin_moves();
	person_make(cluster, ENTRY(1), TASK(1));
	expect_done(MOVED(1));
	person_make(cluster, ENTRY(1), TASK(2));
	run_until_sent(3);
	if (_i)
		person_delete(cluster, MOVED(1));
	expect_done(MOVED(1));
	ck_assert_str_eq(read_moved(MOVED(1)).id.token, id_of(2).token);
	end(3 + _i, 2, 2);
}
END_TEST

START_TEST(move_without_the_parent_of_its_record)
{
	begin_moves();
	person_make(cluster, ENTRY(1), TASK(1));
	expect_done(MOVED(1));
	person_delete_all(cluster, QUEUE "/moved/0");
	person_make(cluster, ENTRY(2), TASK(2));
	expect_done(MOVED(2));
	end(3, 2, 2);
}
END_TEST

START_TEST(parent_of_a_key_is_created_during_the_move)
{
	begin_moves();
	person_make(cluster, ENTRY(1), KEYED_TASK);
	run_until_sent(2);
	person_make(cluster, key_path(NODE_KEY_DIR), "");
	expect_done(MOVED(1));
	ck_assert_ptr_nonnull(find(key_path(NODE_KEY)));
	end(3, 1, 1);
}
END_TEST

/* An entry is a duplicate only as long as the key exists. */
START_TEST(key_is_deleted_during_the_move_of_a_duplicate)
{
	begin_moves();
	person_make(cluster, ENTRY(1), KEYED_TASK);
	expect_done(MOVED(1));
	person_make(cluster, ENTRY(2), KEYED_TASK);
	run_until_sent(4);
	person_delete(cluster, key_path(NODE_KEY));
	expect_done(MOVED(2));
	ck_assert(!read_moved(MOVED(2)).duplicate);
	end(5, 2, 2);
}
END_TEST

/* The leader may not create the key, or with _i the record of the move, until an operator has repaired the tree. */
START_TEST(move_is_not_allowed)
{
	begin_moves();
	const char *parent = _i ? QUEUE "/moved/0" : key_path(NODE_KEY_DIR);

	make_read_only(parent);
	person_make(cluster, ENTRY(1), _i ? TASK(1) : KEYED_TASK);
	expect_quarantine();
	person_delete(cluster, parent);
	person_make(cluster, parent, "");
	story_run_ms(story, QUARANTINE_MS);
	expect_done(MOVED(1));
	end(3, 2, 2);
}
END_TEST

/* The result of an invalid entry has no parent. The entry must not be mistaken for one that its client has deleted. */
START_TEST(rejection_without_the_parent_of_its_result)
{
	begin_moves();
	person_make(cluster, ENTRY(1), "{\"arg\":[\"S1\"]}");
	run_until_sent(1);
	person_delete(cluster, QUEUE "/done/0");
	story_run_ms(story, PROMPTLY_MS);
	person_make(cluster, QUEUE "/done/0", "");
	expect_quarantine();
	story_run_ms(story, QUARANTINE_MS);
	expect_result(read_moved(MOVED(1)).id, "invalid: ");
	end(3, 1, 2);
}
END_TEST

START_TEST(inbox_entry_has_a_child)
{
	begin_moves();
	person_make(cluster, ENTRY(1), TASK(1));
	person_make(cluster, ENTRY(1) "/child", "");
	expect_quarantine();
	person_delete(cluster, ENTRY(1) "/child");
	story_run_ms(story, QUARANTINE_MS);
	expect_done(MOVED(1));
	end(3, 2, 2);
}
END_TEST

/* A client withdraws its entry during the move, and creates another with that name before the leader's next listing. */
START_TEST(inbox_entry_is_replaced_during_the_move)
{
	begin_moves();
	person_make(cluster, ENTRY(1), TASK(1));
	run_until_sent(1);
	story_run_ms(story, DISTANCE_MS - 10);
	person_delete(cluster, ENTRY(1));
	story_run_ms(story, 20);
	person_make(cluster, ENTRY(1), TASK(2));
	expect_done(MOVED(1));
	expect_once("w1: starts t2");
	end(2, 1, 1);
}
END_TEST

START_TEST(inbox_entry_is_changed_during_the_move)
{
	begin_moves();
	person_make(cluster, ENTRY(1), TASK(1));
	run_until_sent(1);
	person_write(cluster, ENTRY(1), TASK(2));
	story_run_ms(story, PROMPTLY_MS);
	expect_result(read_moved(MOVED(1)).id, "changed after it was created");
	end(2, 0, 1);
}
END_TEST

START_TEST(inbox_entry_has_a_damaged_class)
{
	begin_moves();
	const struct rec_task task = decode(REC_TASK, TASK(1)).task;
	const char *class = path_of(node_of_hash(NODE_CLASS, "default", task.class_hash));

	person_make(cluster, class, "damaged");
	person_make(cluster, ENTRY(1), TASK(1));
	expect_quarantine();
	person_delete(cluster, class);
	story_run_ms(story, 2 * QUARANTINE_MS);
	expect_done(MOVED(1));
	end(2, 2, 2);
}
END_TEST

/* Each entry has a class of its own, and all of them wait. */
START_TEST(inbox_entry_has_one_class_too_many)
{
	struct invariant_counts counts;

	story_conf(&conf);
	conf.segment_size = 2 * CLASSES_MAX;
	begin("move");
	person_pause(cluster, "{}");
	for (int i = 1; i <= CLASSES_MAX + 1; i++)
		person_make(cluster, arena_printf(&arena, QUEUE "/inbox/t-%010d", i),
		    arena_printf(&arena, "{\"argv\":[\"S%d\"],\"group\":\"g%d\"}", i, i));
	story_run_ms(story, 300000);
	ck_assert_ptr_null(find(QUEUE "/inbox")->children);
	invariant_counts(cluster->invariant, &counts);
	ck_assert_int_eq(counts.results, 1);
	expect_result(id_of(CLASSES_MAX + 1), "too many classes");
	story_leave(story);
	arena_free(&arena);
}
END_TEST

Suite *story_refused(void);

Suite *
story_refused(void)
{
	Suite *suite = suite_create("refused");
	TCase *tcase = tcase_create("refused");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, claim_deleted_during_its_revocation);
	tcase_add_test(tcase, claim_marked_during_its_revocation);
	tcase_add_loop_test(tcase, unexpected_retry_record, 0, 2);
	tcase_add_loop_test(tcase, retry_record_deleted_during_a_revocation, 0, 2);
	tcase_add_test(tcase, retry_record_deleted_while_the_task_ends);
	tcase_add_loop_test(tcase, revocation_without_the_parent_of_retry_records, 0, 2);
	tcase_add_test(tcase, lost_member_without_the_parent_of_its_mark);
	tcase_add_test(tcase, hold_created_before_the_revocation_creates_it);
	tcase_add_test(tcase, task_deleted_while_the_revocation_ends_it);
	tcase_add_test(tcase, order_deleted_during_a_revocation);
	tcase_add_test(tcase, claim_that_cannot_be_revoked_yet);
	tcase_add_test(tcase, revocation_of_large_tasks_is_split);
	tcase_add_test(tcase, revocation_of_a_range_is_not_split);
	tcase_add_loop_test(tcase, inbox_name_is_used_again, 0, 2);
	tcase_add_test(tcase, move_without_the_parent_of_its_record);
	tcase_add_test(tcase, parent_of_a_key_is_created_during_the_move);
	tcase_add_test(tcase, key_is_deleted_during_the_move_of_a_duplicate);
	tcase_add_loop_test(tcase, move_is_not_allowed, 0, 2);
	tcase_add_test(tcase, rejection_without_the_parent_of_its_result);
	tcase_add_test(tcase, inbox_entry_has_a_child);
	tcase_add_test(tcase, inbox_entry_is_replaced_during_the_move);
	tcase_add_test(tcase, inbox_entry_is_changed_during_the_move);
	tcase_add_test(tcase, inbox_entry_has_a_damaged_class);
	tcase_add_test(tcase, inbox_entry_has_one_class_too_many);
	suite_add_tcase(suite, tcase);
	return suite;
}
