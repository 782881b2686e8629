/* SPDX-License-Identifier: Apache-2.0 */
/* The typed functions, and the configuration that zkq_open() reads. */
#include "config.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/handle/handle.h"
#include "tests/lib/fixture.h"

static const char *const command[] = { "/bin/true", NULL };

static const char *
submit_and_show(struct zkq_task task, const char *members)
{
	task.argv = command;
	ck_assert_int_eq(zkq_submit(handle, &task, id), ZKQ_OK);
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s']}", id), ZKQ_OK);
	return items_as(members);
}

START_TEST(zero_is_the_default)
{
	ck_assert_str_eq(submit_and_show((struct zkq_task){ 0 }, "queue name priority task.by"),
	    "default:true:5:anna@desk");
	ck_assert(get_ms(json_object_get(item_at(0), "task"), "kill_grace", 30000) == 30000);
	ck_assert_str_eq(submit_and_show((struct zkq_task){ .priority = ZKQ_PRIORITY_LOWEST }, "priority"), "0");
}
END_TEST

START_TEST(members_of_a_task)
{
	const struct zkq_task task = { .name = "n",
		.cwd = "/tmp",
		.env = (const char *[]){ "A=b=c", NULL },
		.input = "\xff",
		.input_size = 1,
		.idempotency_key = "once",
		.priority = 9,
		.retries = 2,
		.time_limit_ms = 1500,
		.json = "{\"nice\":3}" };
	char first[ZKQ_ID_SIZE];

	ck_assert_str_eq(
	    submit_and_show(task,
		"name priority task.cwd task.env.A task.stdin_base64 task.retries task.time_limit task.nice"),
	    "n:9:/tmp:b=c:/w==:2:1.5:3");
	strcpy(first, id);
	submit_and_show(task, "id");
	ck_assert_str_eq(id, first);
}
END_TEST

START_TEST(input_may_have_any_bytes)
{
	ck_assert_str_eq(submit_and_show((struct zkq_task){ .input = "a\0b", .input_size = 3 }, "task.stdin_base64"),
	    "YQBi");
	ck_assert_str_eq(submit_and_show((struct zkq_task){ .input = "ab", .input_size = 2 }, "task.stdin"), "ab");
}
END_TEST

START_TEST(files_are_sent_by_their_paths)
{
	static const char large[64 * 1024 + 1];
	const char *paths[] = { "/etc/passwd", NULL };

	ck_assert_uint_eq(strlen(submit_and_show((struct zkq_task){ .send = paths }, "task.files_digest")), 64);
	paths[0] = "/no/such/file";
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .send = paths }, id), ZKQ_ENOFILE);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), paths[0]));
	paths[0] = "/proc/self/exe";
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .send = paths }, id), ZKQ_ENOSTORE);
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .input = large, .input_size = sizeof large },
			     id),
	    ZKQ_ENOSTORE);
}
END_TEST

/* An easy mistake in a language binding. */
START_TEST(null_arguments)
{
	ck_assert_int_eq(zkq_call_sync(handle, NULL, NULL, 0, NULL), ZKQ_EREQUEST);
	ck_assert_int_eq(zkq_submit(handle, NULL, id), ZKQ_EINVAL);
	ck_assert_int_ne(zkq_get(handle, NULL, NULL), ZKQ_OK);
	ck_assert_int_ne(zkq_wait(handle, NULL, 0, NULL), ZKQ_OK);
	ck_assert_int_ne(zkq_cancel(handle, NULL, NULL), ZKQ_OK);
	zkq_call_cancel(NULL);
	ck_assert_int_eq(writes_sent, 0);
}
END_TEST

START_TEST(rejected_tasks)
{
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .input_size = 1 }, id), ZKQ_EINVAL);
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .cwd = "/\xff" }, id), ZKQ_EINVAL);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), "expected text in UTF-8"));
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ 0 }, id), ZKQ_EINVAL);
	ck_assert_ptr_nonnull(strstr(zkq_last_error(), "argv: missing"));
	ck_assert_str_eq(id, "");
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .json = "[" }, id), ZKQ_EINVAL);
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .env = command }, id), ZKQ_EINVAL);
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .priority = 10 }, id), ZKQ_EINVAL);
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .queue = "nosuch" }, NULL), ZKQ_ENOQUEUE);
	ck_assert_int_eq(zkq_submit(handle, &(struct zkq_task){ command, .reserved[6] = id }, id), ZKQ_EINVAL);
	ck_assert_int_eq(zkq_open(&(struct zkq_options){ .reserved[1] = id }, &(struct zkq *){ NULL }), ZKQ_ECONFIG);
}
END_TEST

START_TEST(wait_get_and_cancel)
{
	struct zkq_info *info;

	submit_one();
	ck_assert_int_eq(zkq_get(handle, id, &info), ZKQ_OK);
	ck_assert(!info->ended && info->exit_code == -1 && !info->worker && info->tail_size == 0);
	ck_assert_str_eq(info->state, "waiting");
	zkq_free(info);
	ck_assert_int_eq(zkq_wait(handle, id, 500, &info), ZKQ_ETIMEOUT);
	ck_assert_ptr_null(info);
	ck_assert_int_eq(zkq_cancel(handle, id, "no more"), ZKQ_ETIMEOUT); /* there is no dispatcher */
	ck_assert_ptr_nonnull(strstr(asked_of(id), "no more"));
	finish(id, STATE_FAILED, 3, "\xff\n", 2);
	ck_assert_int_eq(zkq_wait(handle, id, 0, &info), ZKQ_OK);
	ck_assert(info->ended && info->exit_code == 3 && info->attempt == 2 && info->tail_size == 2);
	ck_assert_str_eq(info->id, id);
	ck_assert_str_eq(info->tail, "\xff\n");
	ck_assert_ptr_nonnull(strstr(info->json, "\"worker\":\"w1\""));
	zkq_free(info);
	ck_assert_int_eq(zkq_cancel(handle, id, NULL), ZKQ_EENDED);
	ck_assert_int_eq(zkq_get(handle, "default.0.k3v9q7xa2m4t", &info), ZKQ_ENOENT);
	ck_assert_int_eq(zkq_wait(handle, "no id", 0, NULL), ZKQ_ENOENT);
}
END_TEST

static void
write_file(const char *path, const char *text)
{
	FILE *file = fopen(path, "w");

	ck_assert(file && fchmod(fileno(file), 0600) == 0 && fputs(text, file) >= 0 && fclose(file) == 0);
}

/* Returns the settings of a new handle, or the error message. */
static const char *
settings_of(const struct zkq_options *options)
{
	static char text[1024];
	struct zkq *opened;

	if (zkq_open(options, &opened) != ZKQ_OK)
		return zkq_last_error();
	snprintf(text, sizeof text, "%s %s %s %d", opened->hosts, opened->root, opened->auth, (int)opened->timeout_ms);
	zkq_close(opened);
	return text;
}

START_TEST(configuration)
{
	char directory[] = "/tmp/zkq-test-XXXXXX";

	ck_assert(mkdtemp(directory) && chdir(directory) == 0 && mkdir("keys", 0700) == 0 && clearenv() == 0);
	write_file("zkq.conf", "[zookeeper]\nzk = a:1/chroot\nroot = /file\n[client]\ntimeout = 3s\n");
	write_file("keys/admin", "digest:admin:secret\n");
	setenv("ZKQ_CONFIG", "zkq.conf", 1);
	ck_assert_str_eq(settings_of(NULL), "a:1 /chroot/file digest:admin:secret 3000");
	setenv("ZKQ_ZK", "b:2", 1);
	setenv("ZKQ_AUTH", "digest:env:secret", 1);
	ck_assert_str_eq(settings_of(NULL), "b:2 /file digest:env:secret 3000");
	ck_assert_str_eq(settings_of(&(struct zkq_options){
			     .hosts = "c:3", .root = "/own", .auth = "", .timeout_ms = 7 }),
	    "c:3 /own  7");
	ck_assert_ptr_nonnull(strstr(settings_of(&(struct zkq_options){ .root = "zkq" }), "cannot use root 'zkq'"));
	ck_assert_ptr_nonnull(strstr(settings_of(&(struct zkq_options){ .hosts = "two words" }), "cannot use servers"));
	ck_assert_ptr_nonnull(strstr(settings_of(&(struct zkq_options){ .auth = "secret" }), "digest:NAME:SECRET"));
	ck_assert_ptr_nonnull(strstr(settings_of(&(struct zkq_options){ .auth_file = "none" }), "cannot open none"));
	ck_assert_ptr_nonnull(strstr(settings_of(&(struct zkq_options){ .config = "none" }), "none: cannot open"));
	ck_assert(unlink("keys/admin") == 0 && rmdir("keys") == 0 && unlink("zkq.conf") == 0 && rmdir(directory) == 0);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("typed", zero_is_the_default, members_of_a_task, input_may_have_any_bytes,
	    files_are_sent_by_their_paths, null_arguments, rejected_tasks, wait_get_and_cancel, configuration);
}
