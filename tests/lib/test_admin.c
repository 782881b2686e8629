/* SPDX-License-Identifier: Apache-2.0 */
/* The admin methods. This fixture has no ACLs; tests/integration/security covers those. */
#include "config.h"

#include "tests/lib/fixture.h"

static int split_in_ms;

static const char *
error_member(const char *key)
{
	return get_string(json_object_get(reply, "error"), key);
}

/* ---- export and import ---- */

/* The worker returns the second task of three. */
static void
split_claims(void)
{
	static char paths[3][PATH_BUFFER];
	struct raw_op ops[] = { { .kind = OP_DELETE, .path = paths[0], .version = -1 },
		{ .kind = OP_CREATE, .path = paths[1] }, { .kind = OP_CREATE, .path = paths[2] } };
	struct raw_request raw = { .kind = REQ_MULTI, .ops = ops, .op_count = 3 };

	if (split_in_ms-- > 0)
		return;
	world = NULL;
	strcpy(paths[0], claim_of(0, 3));
	strcpy(paths[1], claim_of(0, 1));
	strcpy(paths[2], claim_of(2, 1));
	client_send(hand, 0, &raw);
}

static bool
is_exported(const char *text)
{
	for (size_t i = 0; i < item_count(); i++)
		if (strstr(get_string(item_at(i), "line"), text))
			return true;
	return false;
}

/* When a range claim is split at any point, the export has a claim for each task that the worker keeps. */
START_TEST(export_of_split_claims)
{
	submit_many(3);
	make_worker(NULL);
	for (int ms = 0; ms < 60; ms++) {
		make("%s", "", claim_of(0, 3));
		agenda_run(&agenda, agenda.now_us + 10000);
		split_in_ms = ms;
		world = split_claims;
		ck_assert_int_eq(invoke("admin.export", "{}"), ZKQ_OK);
		while (world)
			split_claims();
		agenda_run(&agenda, agenda.now_us + 10000);
		ck_assert_msg(is_exported("/7-9:") || (is_exported("/7:") && is_exported("/9:")), "split after %d ms",
		    ms);
		ck_assert_int_eq(do_op(OP_DELETE, claim_of(0, 1), NULL, 0), RC_OK);
		ck_assert_int_eq(do_op(OP_DELETE, claim_of(2, 1), NULL, 0), RC_OK);
	}
}
END_TEST

START_TEST(progress_only_on_request)
{
	submit_many(1100);
	ck_assert_int_eq(invoke("admin.export", "{}"), ZKQ_OK);
	const size_t lines = item_count();
	ck_assert_int_eq(get_int(reply, "znodes", 0), (int64_t)lines - 2);
	ck_assert_int_eq(invoke("admin.export", "{'progress':true}"), ZKQ_OK);
	ck_assert_uint_eq(item_count(), lines + 1);
	ck_assert_int_eq(get_int(json_object_get(item_at(0), "progress"), "znodes", 0), 1000);
}
END_TEST

static void
interrupt_import(void)
{
	if (tree_find(ensemble_tree(ensemble), "/copy/queues/default")) {
		zkq_interrupt(handle);
		world = NULL;
	}
}

START_TEST(cancelled_import_continues)
{
	json_t *request = json_object(), *lines = put_value(request, "lines", json_array());

	submit_many(450);
	ck_assert_int_eq(invoke("admin.export", "{}"), ZKQ_OK);
	for (size_t i = 0; i < item_count(); i++)
		add_string(lines, get_string(item_at(i), "line"));
	char *text = json_dumps(request, 0);
	ck_assert_int_eq(zkq_call_sync(handle, "admin.import", text, 0, NULL), ZKQ_EEXIST);
	zkq_close(handle);
	handle = open_handle("/copy");
	world = interrupt_import;
	ck_assert_int_eq(zkq_call_sync(handle, "admin.import", text, 0, NULL), ZKQ_ECANCELLED);
	ck_assert_int_eq(invoke("admin.fsck", "{}"), ZKQ_OK);
	ck_assert_ptr_nonnull(strstr(items_as("code"), "UnfinishedImport"));
	ck_assert_int_eq(zkq_call_sync(handle, "admin.import", text, 0, NULL), ZKQ_OK);
	ck_assert_int_eq(invoke("admin.fsck", "{}"), ZKQ_OK);
	ck_assert_str_eq(items_as("code path"), "");
	ck_assert_int_eq(get_int(reply, "tasks", 0), 450);
	zkq_free(text);
	json_decref(request);
}
END_TEST

/* ---- fsck ---- */

START_TEST(damaged_frame_is_repaired)
{
	static const struct {
		const char *path, *data; /* data NULL: the znode is deleted */
		const char *finding;
	} cases[] = {
		{ "classes", NULL, "MissingZnode:/zkq/queues/default/classes" },
		{ "done/0", NULL, "MissingZnode:/zkq/queues/default/done/0" },
		{ "tasks/0", NULL, "OpenSegmentMissing:/zkq/queues/default/tasks" },
		{ "tasks/0", "", "OpenSegmentClosed:/zkq/queues/default/tasks/0" },
		{ "tasks", "{\"tail\":}", "InvalidTail:/zkq/queues/default/tasks" },
	};
	char path[100];

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		snprintf(path, sizeof path, "/zkq/queues/default/%s", cases[i].path);
		ck_assert_int_eq(do_op(cases[i].data ? OP_SET : OP_DELETE, path, cases[i].data, 0), RC_OK);
		agenda_run(&agenda, agenda.now_us + 10000);
		ck_assert_int_eq(invoke("admin.fsck", "{'quick':true}"), ZKQ_OK);
		ck_assert_str_eq(items_as("code path"), cases[i].finding);
		ck_assert_str_eq(items_as("level remedy"), "error:repair");
		ck_assert_int_eq(invoke("admin.fsck", "{'quick':true,'repair':true}"), ZKQ_EREQUEST);
		ck_assert_int_eq(invoke("admin.fsck", "{'repair':true}"), ZKQ_OK);
		ck_assert_str_eq(items_as("level"), "repaired");
		ck_assert_int_eq(get_int(reply, "errors", -1), 0);
	}
	submit_one();
}
END_TEST

/* The cost does not depend on the number of segments and tasks. */
START_TEST(frame_costs_few_reads)
{
	const int frame_reads = 4 + 6; /* for the root and the list of queues, and for one queue */

	for (int i = 0; i < 20; i++)
		submit_one();
	reads_sent = 0;
	ck_assert_int_eq(invoke("admin.fsck", "{'quick':true}"), ZKQ_OK);
	ck_assert_int_eq(reads_sent, frame_reads);
	ck_assert_int_eq(do_op(OP_DELETE, "/zkq/queues/default/requests", NULL, 0), RC_OK);
	agenda_run(&agenda, agenda.now_us + 10000);
	reads_sent = 0;
	ck_assert_int_eq(invoke("admin.fsck", "{'quick':true}"), ZKQ_OK);
	ck_assert_int_eq(reads_sent, 2 * frame_reads); /* a finding is confirmed by a second reading */
}
END_TEST

/* ---- secure ---- */

static void
use_key(void)
{
	zkq_close(handle);
	ck_assert_int_eq(zkq_open(&(struct zkq_options){ .hosts = "127.0.0.1:2181",
				      .config = "/dev/null",
				      .root = "/zkq",
				      .auth = "digest:a:b" },
			     &handle),
	    ZKQ_OK);
}

static void
note_end(void *context, int error, const char *text)
{
	(void)text;
	*(int *)context = error;
}

START_TEST(secure_does_not_lock_out_clients)
{
	use_key();
	make_worker(NULL);
	writes_sent = 0;
	ck_assert_int_eq(invoke("admin.secure", "{'keys':'secret'}"), ZKQ_ECONFIG);
	ck_assert_ptr_null(strstr(error_member("message"), "secret"));
	ck_assert_int_eq(invoke("admin.secure", "{'keys':'digest:c:d','force':true}"), ZKQ_ECONFIG);
	ck_assert_int_eq(invoke("admin.secure", "{}"), ZKQ_EBUSY);
	ck_assert_str_eq(error_member("code"), "NotShown");
	ck_assert_int_eq(invoke("admin.secure", "{'mode':'revoke','timeout_seconds':1}"), ZKQ_EBUSY);
	ck_assert_str_eq(items_as("code"), "WaitingForDaemons");
	ck_assert_int_eq(writes_sent, 0);
}
END_TEST

static void
refuse_tree_after_a_read(void)
{
	foreign_tree = reads_sent > 0;
}

START_TEST(refused_submit_is_not_resumed)
{
	use_key();
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_OK);
	reads_sent = 0;
	world = refuse_tree_after_a_read;
	ck_assert_int_eq(invoke("task.submit", "{'tasks':[{'noop':true}]}"), ZKQ_EFOREIGN);
	world = NULL;
	foreign_tree = false;
	invoke("cluster.doctor", "{}");
	submit_one();
	ck_assert_int_eq(invoke("task.select", "{'queue':'default'}"), ZKQ_OK);
	ck_assert_str_eq(items_as("id"), id);
}
END_TEST

/* While the check of the tree is suspended, another call could send a task to a foreign tree. */
START_TEST(secure_runs_alone)
{
	int secure = 1, other = 1;

	use_key();
	ck_assert_int_eq(zkq_call(handle, "admin.secure", NULL, NULL, note_end, &secure, NULL), ZKQ_OK);
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_OK);
	ck_assert_int_eq(secure, ZKQ_EBUSY);

	make_worker(NULL);
	secure = 1;
	writes_sent = 0;
	zkq_call(handle, "admin.secure", "{\"mode\":\"revoke\",\"timeout_seconds\":1}", NULL, note_end, &secure, NULL);
	zkq_dispatch(handle);
	zkq_call(handle, "limit.set", "{\"name\":\"db\",\"max\":1}", NULL, note_end, &other, NULL);
	while (secure == 1) {
		ck_assert_int_eq(writes_sent, 0);
		zkq_dispatch(handle);
	}
	while (other == 1)
		zkq_dispatch(handle);
	ck_assert_int_eq(other, ZKQ_OK);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("admin", export_of_split_claims, progress_only_on_request, cancelled_import_continues,
	    damaged_frame_is_repaired, frame_costs_few_reads, secure_does_not_lock_out_clients, secure_runs_alone,
	    refused_submit_is_not_resumed);
}
