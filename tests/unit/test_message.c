/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the messages between a worker's processes: each round-trips, and truncated or forged ones are rejected. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "workerd/common/message.h"

static struct arena arena;

static void
teardown(void)
{
	arena_free(&arena);
}

static struct node
claim(uint64_t n)
{
	struct task_name name = {
		.priority = 9, .class_hash = 0x1234, .key_hash = 7, .token = "abcdefghijkl", .seq = 499
	};
	struct fence fence = { .leader = 0x100000002, .counter = 5 };

	return node_claim("w1", "a1b2c3d4", n, "default", 12, &name, 3, fence);
}

static struct message
round_trip(const struct message *message)
{
	struct message back;
	size_t len;
	const char *data = message_encode(&arena, message, &len);

	ck_assert_ptr_nonnull(data);
	ck_assert(message_decode(&arena, data, len, &back));
	ck_assert_int_eq(back.kind, message->kind);
	/*
	 * Cut anywhere, or with a byte behind it, it is no message. A copy of exact size lets a sanitizer see a wrong
	 * read.
	 */
	for (size_t cut = 0; cut < len; cut++) {
		struct message none;
		char *copy = malloc(cut + 1);
		memcpy(copy, data, cut);
		ck_assert(!message_decode(&arena, copy, cut, &none));
		free(copy);
	}
	char *longer = calloc(1, len + 1);
	memcpy(longer, data, len);
	struct message none;
	ck_assert(!message_decode(&arena, longer, len + 1, &none));
	free(longer);
	return back;
}

/* Field by field: the bytes between fields are nobody's. */
static void
same_claim(const struct node *a, const struct node *b)
{
	ck_assert_int_eq(a->kind, b->kind);
	ck_assert_str_eq(a->worker, b->worker);
	ck_assert_str_eq(a->inc, b->inc);
	ck_assert_uint_eq(a->n, b->n);
	ck_assert_str_eq(a->queue, b->queue);
	ck_assert_uint_eq(a->seg, b->seg);
	ck_assert_uint_eq(a->run, b->run);
	ck_assert_uint_eq(a->task.priority, b->task.priority);
	ck_assert_uint_eq(a->task.class_hash, b->task.class_hash);
	ck_assert_uint_eq(a->task.key_hash, b->task.key_hash);
	ck_assert_str_eq(a->task.token, b->task.token);
	ck_assert_uint_eq(a->task.seq, b->task.seq);
	ck_assert_uint_eq(a->fence.leader, b->fence.leader);
	ck_assert_uint_eq(a->fence.counter, b->fence.counter);
}

START_TEST(start_round_trips)
{
	static const char *const argv[] = { "sh", "-c", "", NULL }, *const env[] = { "A=b=c", "E=", NULL };
	struct message message = { .kind = MSG_START };

	struct grant grant = { .need = { .slots = 500, .resources = { { { "gpu", 2000 }, { "mem", 7 } }, 2 } },
		.units = { "0,2" } };
	message.start.claim = claim(17);
	message.start.grant = &grant;
	message.start.exclusive = true;
	message.start.spec.argv = argv;
	message.start.spec.env = env;
	message.start.spec.name = "label";
	message.start.spec.input = "a\0b";
	message.start.spec.input_len = 3;
	message.start.spec.time_limit_ms = 600000;
	message.start.spec.kill_grace_ms = 30000;
	message.start.spec.warn_signal = 10;
	message.start.spec.warn_before_ms = 1500;
	struct message back = round_trip(&message);
	same_claim(&back.start.claim, &message.start.claim);
	ck_assert(back.start.exclusive);
	ck_assert_int_eq(back.start.grant->need.slots, 500);
	ck_assert_int_eq(amount_of(&back.start.grant->need.resources, "mem"), 7);
	ck_assert_str_eq(back.start.grant->units[0], "0,2");
	ck_assert_ptr_null(back.start.grant->units[1]);
	ck_assert_ptr_null(back.start.invalid);
	ck_assert_str_eq(back.start.spec.argv[1], "-c");
	ck_assert_str_eq(back.start.spec.argv[2], "");
	ck_assert_ptr_null(back.start.spec.argv[3]);
	ck_assert_str_eq(back.start.spec.env[0], "A=b=c");
	ck_assert_ptr_null(back.start.spec.env[2]);
	ck_assert_str_eq(back.start.spec.name, "label");
	ck_assert_ptr_null(back.start.spec.cwd);
	ck_assert_int_eq(back.start.spec.input_len, 3);
	ck_assert_int_eq(memcmp(back.start.spec.input, "a\0b", 3), 0);
	ck_assert_int_eq(back.start.spec.time_limit_ms, 600000);
	ck_assert_int_eq(back.start.spec.warn_signal, 10);
	ck_assert_int_eq(back.start.spec.warn_before_ms, 1500);
}
END_TEST

START_TEST(hello_round_trips)
{
	struct held_attempt held[2] = { { .claim = claim(1) }, { .claim = claim(2), .ended = true } };
	struct message message = { .kind = MSG_HELLO };

	held[1].outcome = (struct outcome){
		.state = STATE_TIMEOUT,
		.reason_code = END_TIME_LIMIT,
		.reason = "timeout",
		.signal = 15,
		.run_seconds = 1.5,
		.stdout_bytes = 4,
		.tail = "a\0\xff",
		.tail_len = 3,
		.message = "half",
	};
	memcpy(message.hello.inc, "a1b2c3d4", 9);
	message.hello.r = 4;
	message.hello.given_gpus = "";
	message.hello.process = (struct process_id){ .host = "h", .boot = "b", .pid = 12, .start = 99 };
	message.hello.attempts = held;
	message.hello.count = 2;
	struct message back = round_trip(&message);
	ck_assert_str_eq(back.hello.inc, "a1b2c3d4");
	ck_assert_int_eq(back.hello.r, 4);
	ck_assert_str_eq(back.hello.process.host, "h");
	ck_assert_int_eq(back.hello.process.start, 99);
	ck_assert_ptr_null(back.hello.log);
	ck_assert_str_eq(back.hello.given_gpus, "");
	ck_assert_int_eq(back.hello.count, 2);
	ck_assert_int_eq(back.hello.attempts[0].claim.n, 1);
	ck_assert(!back.hello.attempts[0].ended);
	ck_assert_ptr_null(back.hello.attempts[0].grant);
	ck_assert_int_eq(back.hello.attempts[1].outcome.state, STATE_TIMEOUT);
	ck_assert_int_eq(back.hello.attempts[1].outcome.reason_code, END_TIME_LIMIT);
	ck_assert_str_eq(back.hello.attempts[1].outcome.reason, "timeout");
	ck_assert_str_eq(back.hello.attempts[1].outcome.message, "half");
	ck_assert_int_eq(back.hello.attempts[1].outcome.tail_len, 3);
	ck_assert_int_eq(memcmp(back.hello.attempts[1].outcome.tail, "a\0\xff", 3), 0);
}
END_TEST

START_TEST(other_messages_round_trip)
{
	struct message message = { .kind = MSG_KILL };

	message.kill.n = 9;
	message.kill.reason = END_CANCELLED;
	message.kill.state = STATE_CANCELLED;
	message.kill.grace_ms = -1;
	struct message back = round_trip(&message);
	ck_assert_int_eq(back.kill.grace_ms, -1);
	ck_assert_int_eq(back.kill.reason, END_CANCELLED);
	message = (struct message){ .kind = MSG_WARN };
	message.warn.n = 9;
	message.warn.left_ms = 1234;
	back = round_trip(&message);
	ck_assert_int_eq(back.warn.left_ms, 1234);
	message = (struct message){ .kind = MSG_LOG_FILE };
	message.log.subdirectory = "default.3.abcdefghijkl";
	message.log.run = 2;
	message.log.stream = 1;
	back = round_trip(&message);
	ck_assert_str_eq(back.log.subdirectory, "default.3.abcdefghijkl");
	ck_assert_int_eq(back.log.run, 2);
	message = (struct message){ .kind = MSG_PROGRESS };
	message.progress.n = 9;
	back = round_trip(&message);
	ck_assert_ptr_null(back.progress.text);
	message.progress.text = "17 of 20";
	back = round_trip(&message);
	ck_assert_str_eq(back.progress.text, "17 of 20");
	static const char *const names[] = { "default", "render", NULL };
	message = (struct message){ .kind = MSG_QUEUES };
	message.queues.names = names;
	message.queues.unserved = "queue gpu: no user \"anna\"";
	message.queues.users = "zkq-task,render";
	back = round_trip(&message);
	ck_assert_str_eq(back.queues.names[1], "render");
	ck_assert_ptr_null(back.queues.names[2]);
	ck_assert_str_eq(back.queues.unserved, message.queues.unserved);
	ck_assert_str_eq(back.queues.users, message.queues.users);
	message = (struct message){ .kind = MSG_PONG };
	round_trip(&message);
	message = (struct message){ .kind = MSG_DISK_FREE, .disk = { 1ULL << 40, 1ULL << 41 } };
	back = round_trip(&message);
	ck_assert_uint_eq(back.disk.free_bytes, 1ULL << 40);
	ck_assert_uint_eq(back.disk.total_bytes, 1ULL << 41);
}
END_TEST

static bool
is_accepted(const struct message *message)
{
	struct message back;
	size_t len;
	const char *data = message_encode(&arena, message, &len);

	return message_decode(&arena, data, len, &back);
}

/* The runner is root, and builds paths and system calls from what a coordinator sends. */
START_TEST(forged_messages_are_rejected)
{
	static const char *const empty[] = { NULL }, *const no_value[] = { "PATH", NULL };
	const struct message good = { .kind = MSG_START, .start.claim = claim(1) };
	struct message bad[8];

	ck_assert(is_accepted(&good));
	for (int i = 0; i < 8; i++)
		bad[i] = good;
	strcpy(bad[0].start.claim.task.token, "/l/canary");
	strcpy(bad[1].start.claim.task.token, "");
	strcpy(bad[2].start.claim.queue, "../x");
	strcpy(bad[3].start.claim.worker, "w\033[2J");
	strcpy(bad[4].start.claim.inc, "../../..");
	bad[5].start.spec.argv = empty;
	bad[6].start.spec.env = no_value;
	bad[7].start.spec.nice = 2000000000;
	for (int i = 0; i < 8; i++)
		ck_assert_msg(!is_accepted(&bad[i]), "message %d", i);
	ck_assert(is_accepted(&(struct message){ .kind = MSG_ATTACH, .attach.address = "::1" }));
	ck_assert(!is_accepted(&(struct message){ .kind = MSG_ATTACH, .attach.address = "0.0.0.0:22" }));
	ck_assert(!is_accepted(&(struct message){ .kind = MSG_SETTINGS, .settings.log_level = 99 }));
}
END_TEST

/* Random bytes are either rejected or decoded, with no other effect. */
START_TEST(random_bytes)
{
	unsigned state = 12345;

	for (int round = 0; round < 20000; round++) {
		size_t len = (size_t)(rand_r(&state) % 200);
		char *data = malloc(len + 1);
		struct message message;
		for (size_t i = 0; i < len; i++)
			data[i] = (char)(rand_r(&state) % 4 ? 0 : rand_r(&state));
		enum message_kind kind = (enum message_kind)(round % MESSAGES);
		if (len >= sizeof kind)
			memcpy(data, &kind, sizeof kind);
		message_decode(&arena, data, len, &message);
		free(data);
		arena_reset(&arena);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("message");
	TCase *tcase = tcase_create("message");
	SRunner *runner = srunner_create(suite);

	tcase_add_checked_fixture(tcase, NULL, teardown);
	tcase_add_test(tcase, start_round_trips);
	tcase_add_test(tcase, hello_round_trips);
	tcase_add_test(tcase, other_messages_round_trip);
	tcase_add_test(tcase, forged_messages_are_rejected);
	tcase_add_test(tcase, random_bytes);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_NORMAL);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
