/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How zkq-store deletes a history, and how it notices lost files. Each test begins at 08:00 on 2027-01-15, with a queue
 * that keeps its history for ten days. In the JSON of the tests, single quotes stand for double ones.
 */
#include "config.h"

#include <stdlib.h>

#include "base/words.h"
#include "core/model/horizon.h"
#include "core/util/alloc.h"
#include "store/archiver.h"
#include "store/cleanup.h"
#include "store/history_expiry.h"
#include "store/history_references.h"
#include "tests/lib/store.h"

#define COUNT(array) ((int)(sizeof(array) / sizeof *(array)))
#define FILE_OF(name) "history/" name ".jsonl.gz"

#define DAY_S 86400
#define KEEP_S (10 * DAY_S)
#define OLD_S (100 * DAY_S)
#define STAMP "expiry/864000" /* of that setting */
#define QUEUE "/zkq/queues/default"

#define REQUESTS_MAX_OF_CLEANUP 40
#define OPERATIONS_MAX_OF_CLEANUP 25

/* ---- the tree ---- */

/* Returns a new string. */
static char *
unquote(const char *text)
{
	char *copy = xstrdup(text);

	for (char *quote = copy; (quote = strchr(quote, '\''));)
		*quote = '"';
	return copy;
}

static void
write_znode(enum op_kind kind, const char *path, const char *text)
{
	char *data = unquote(text);

	ck_assert_int_eq(do_op(kind, path, data, 0), RC_OK);
	free(data);
}

static const struct znode *
find_znode(const char *path)
{
	return tree_find(ensemble_tree(ensemble), path);
}

/* Returns the store's record of the queue, which is valid until the next call. */
static json_t *
read_record(void)
{
	static json_t *record;

	json_decref(record);
	return record = parse_json(find_znode(QUEUE "/storekeys")->blob->data, 0, NULL);
}

/* Sets members of that record, as another instance would. */
static void
update_record(const char *members)
{
	char *text = unquote(members);
	json_t *record = read_record();

	ck_assert_int_eq(json_object_update_new(record, parse_json(text, 0, NULL)), 0);
	free(text);
	text = json_dumps(record, JSON_COMPACT);
	write_znode(OP_SET, QUEUE "/storekeys", text);
	free(text);
}

/* Publishes the mark of a complete pass. */
static void
publish_mark(void)
{
	const struct znode_stat done = find_znode(QUEUE "/done")->stat;
	char *members = xasprintf("{'archived':%lld,'archived_in':%lld,'archived_to':'" BACKEND_ID "'}",
	    (long long)done.mzxid, (long long)done.czxid);

	update_record(members);
	free(members);
}

static bool
has_mark(void)
{
	return json_object_get(read_record(), "archived") != NULL;
}

/* Returns the periods that readers report as lost, as "FROM..UNTIL" with the precision of minutes. */
static const char *
list_losses(void)
{
	static char text[1000];

	text[0] = '\0';
	EACH_ITEM (loss, json_object_get(read_record(), "history_losses"))
		append_format(text, sizeof text, " ", "%.16s..%.16s", get_string_or(loss, "from", ""),
		    get_string(loss, "until"));
	return text;
}

static void
setup(void)
{
	start_store();
	write_znode(OP_SET, QUEUE, "{'v':1,'retain_age':86400,'keep_history':864000}");
	publish_mark();
}

/* ---- interference ---- */

static struct {
	const char *operation, *name;
	void (*action)(void);
} trigger;

static void
check_trigger(const char *operation, const char *name)
{
	if (strcmp(operation, trigger.operation) != 0 || !strstr(name, trigger.name))
		return;
	on_operation = NULL;
	trigger.action();
}

/* Runs the action once, before an operation on an object whose name contains that text. */
static void
act_before(const char *operation, const char *name, void (*action)(void))
{
	trigger.operation = operation;
	trigger.name = name;
	trigger.action = action;
	on_operation = check_trigger;
}

enum fault {
	FAULT_OUTAGE, /* ZooKeeper stops answering, for longer than any timeout */
	FAULT_LOST_REPLY,
	FAULT_REFUSAL,  /* of a write */
	FAULT_CONFLICT, /* with another writer */
	FAULT_BACKEND,
	FAULTS,
};

static enum fault fault;
static int requests_until_fault;

static void
inject_fault(const struct zk_request *request)
{
	if (--requests_until_fault != 0)
		return;
	if (fault == FAULT_OUTAGE)
		client_silence(library_client(), agenda.now_us + 60 * SECOND_US);
	else if (fault == FAULT_LOST_REPLY)
		client_mishap(library_client(), &(struct mishap){ .kind = MISHAP_CUT_AFTER });
	else if (request->kind == REQ_MULTI)
		client_mishap(library_client(),
		    &(struct mishap){ MISHAP_REFUSED, fault == FAULT_REFUSAL ? RC_NOAUTH : RC_BADVERSION, 0 });
}

#define FAULT_CASES (FAULT_BACKEND * REQUESTS_MAX_OF_CLEANUP + OPERATIONS_MAX_OF_CLEANUP)

/* Case 0 has no fault. Each of the others has one, at another request or operation of the next cleanup. */
static void
arrange_fault(int number)
{
	fault = (enum fault)(number / REQUESTS_MAX_OF_CLEANUP);
	reads_sent = writes_sent = operations = 0;
	if (fault == FAULT_BACKEND) {
		failing_operation = number % REQUESTS_MAX_OF_CLEANUP + 1;
	} else {
		requests_until_fault = number % REQUESTS_MAX_OF_CLEANUP;
		on_send = inject_fault;
	}
}

static void
end_faults(int number)
{
	if (number == 0) {
		ck_assert_int_lt(reads_sent + writes_sent, REQUESTS_MAX_OF_CLEANUP);
		ck_assert_int_le(operations, OPERATIONS_MAX_OF_CLEANUP);
		ck_assert_ptr_null(strstr(warnings, "cleanup:"));
	}
	on_send = NULL;
	failing_operation = 0;
}

/* ---- expiry: which files, and when ---- */

static struct history_expiry
plan_expiry(int state)
{
	struct history_expiry expiry = { .space = SPACE,
		.setting = { state, state == KEEP_HISTORY_TIME ? KEEP_S * 1000 : 0 },
		.now_s = link_wall_ms() / 1000,
		.is_due = true };

	ck_assert_int_eq(history_expiry_plan(&expiry), BACKEND_OK);
	return expiry;
}

static int64_t
parse_time(const char *text)
{
	json_auto_t *object = json_pack("{ss}", "time", text);

	return get_time(object, "time");
}

START_TEST(file_expires_when_its_day_and_its_time_are_old)
{
	put_object(STAMP, "", DAY_S);
	put_object(FILE_OF("1/retried.0"), "", OLD_S);
	put_object(FILE_OF("1/2027-01-04.0"), "", KEEP_S);
	put_object(FILE_OF("1/2027-01-02.0"), "", OLD_S);
	put_object(FILE_OF("2/retried.0"), "", OLD_S);
	put_object(FILE_OF("2/2027-01-03.0"), "", KEEP_S - 1);
	put_object(FILE_OF("3/2027-01-05.0"), "", OLD_S);
	put_object(FILE_OF("4/retried.0"), "", KEEP_S - 1);
	put_object(FILE_OF("4/retried.1"), "", OLD_S);
	put_object("compared/7", "", OLD_S);
	const struct history_expiry expiry = plan_expiry(KEEP_HISTORY_TIME);

	ck_assert(expiry.is_due);
	ck_assert_int_eq(expiry.until_ms, parse_time("2027-01-04T23:59:59.999Z"));
	ck_assert_int_eq(history_expiry_delete(&expiry), BACKEND_OK);
	ck_assert_str_eq(list_objects("history/"), "2/2027-01-03.0 2/retried.0 3/2027-01-05.0 4/retried.0");
	ck_assert(has_object("compared/7"));
}
END_TEST

START_TEST(expired_labels_lose_no_records)
{
	put_object("expiry/0", "", DAY_S);
	put_object(FILE_OF("1/retried.0"), "", OLD_S);
	const struct history_expiry expiry = plan_expiry(KEEP_HISTORY_NONE);

	ck_assert(expiry.is_due);
	ck_assert_int_eq(expiry.until_ms, 0);
}
END_TEST

/* An operator's copies are neither deleted nor counted. */
START_TEST(foreign_objects_stay)
{
	put_object(FILE_OF("1/2027-01-02.0") ".bak", "", OLD_S);
	put_object(FILE_OF("2/retried.0") ".bak", "", OLD_S);
	put_object(STAMP, "", DAY_S);
	ck_assert(!plan_expiry(KEEP_HISTORY_TIME).is_due);

	put_object(FILE_OF("1/2027-01-03.0"), "", OLD_S);
	put_object(STAMP, "", DAY_S);
	const struct history_expiry expiry = plan_expiry(KEEP_HISTORY_TIME);

	ck_assert_int_eq(history_expiry_delete(&expiry), BACKEND_OK);
	ck_assert_str_eq(list_objects("history/"), "1/2027-01-02.0.jsonl.gz.bak 2/retried.0.jsonl.gz.bak");
}
END_TEST

START_TEST(setting_must_have_applied_for_a_day)
{
	put_object(FILE_OF("1/2027-01-02.0"), "", OLD_S);
	put_object("expiry/1728000", "", OLD_S);
	put_status = BACKEND_EXISTS; /* another instance was faster */
	ck_assert(!plan_expiry(KEEP_HISTORY_TIME).is_due);
	ck_assert_str_eq(list_objects("expiry/"), "864000");
	put_object(STAMP, "", DAY_S - 1);
	ck_assert(!plan_expiry(KEEP_HISTORY_TIME).is_due);
	put_object(STAMP, "", DAY_S);
	ck_assert(plan_expiry(KEEP_HISTORY_TIME).is_due);

	put_object(FILE_OF("1/2027-01-02.0"), "", 0);
	ck_assert(!plan_expiry(KEEP_HISTORY_TIME).is_due);

	put_object("expiry/0", "", OLD_S);
	ck_assert(!plan_expiry(KEEP_HISTORY_UNSET).is_due);
	ck_assert_str_eq(list_objects("expiry/"), "");
}
END_TEST

START_TEST(failure_to_note_the_setting_is_logged)
{
	put_object(FILE_OF("1/2027-01-02.0"), "", OLD_S);
	put_status = backend_fail(BACKEND_FULL, "no space left");
	run_one_cleanup();
	ck_assert_ptr_nonnull(strstr(warnings, "cleanup: " SPACE ": no space left"));
}
END_TEST

static void
fail_next_operation(void)
{
	failing_operation = operations + 1;
}

/* The next regular cleanup would follow after hours. */
START_TEST(failed_sweep_is_repeated_soon)
{
	put_object("out/0/aaaaaaaaaaaa/1/stdout", "", OLD_S);
	put_object("in/00/0000000000000000000000000000000000000000000000000000000000000000", "", OLD_S);
	act_before(_i ? "put" : "remove", _i ? "/unused/" : "/out/", fail_next_operation);
	run_cleanups();
	ck_assert_ptr_nonnull(strstr(warnings, "input/output error"));
	ck_assert_str_eq(list_objects("out/"), "");
	ck_assert_str_ne(list_objects("unused/"), "");
}
END_TEST

static void
restore_file(void)
{
	put_object(FILE_OF("3/2027-01-03.0"), "", OLD_S);
}

START_TEST(file_that_is_restored_during_the_expiry_stays)
{
	put_object(STAMP, "", DAY_S);
	put_object(FILE_OF("1/2027-01-02.0"), "", OLD_S);
	const struct history_expiry expiry = plan_expiry(KEEP_HISTORY_TIME);

	/* The loss of this day has not been published. */
	put_object(FILE_OF("2/2027-01-03.0"), "", OLD_S);
	put_object(FILE_OF("2/retried.0"), "", OLD_S);
	act_before("remove", "/history/", restore_file);
	ck_assert_int_eq(history_expiry_delete(&expiry), BACKEND_OK);
	ck_assert_str_eq(list_objects("history/"), "2/2027-01-03.0 2/retried.0 3/2027-01-03.0");
}
END_TEST

START_TEST(setting_0_deletes_everything)
{
	put_object(FILE_OF("1/2027-01-15.0"), "", 0);
	put_object(FILE_OF("1/2099-01-01.0"), "", 0); /* a worker's clock was wrong */
	put_object("compared/7", "", 0);
	ck_assert(!plan_expiry(KEEP_HISTORY_NONE).is_due);
	ck_assert_str_eq(list_objects("compared/"), "7");
	put_object("expiry/0", "", DAY_S);
	const struct history_expiry expiry = plan_expiry(KEEP_HISTORY_NONE);

	ck_assert_int_eq(expiry.until_ms, parse_time("2027-01-15T08:00:00.999Z"));
	ck_assert_int_eq(history_expiry_delete(&expiry), BACKEND_OK);
	/* A history that has lost all files must still notice a restore. */
	plan_expiry(KEEP_HISTORY_TIME);
	plan_expiry(KEEP_HISTORY_UNSET);
	ck_assert_str_eq(list_objects(""), "compared/7");
	plan_expiry(KEEP_HISTORY_NONE);
	ck_assert_str_eq(list_objects(""), "");
}
END_TEST

static void
forbid_operation_after_failure(const char *operation, const char *name)
{
	ck_assert_msg(operations < failing_operation, "%s %s follows a failure", operation, name);
}

/* A later success must not hide the failure, or labels could be deleted before their records. */
START_TEST(expiry_ends_at_the_first_failure)
{
	struct history_expiry expiry = { .space = SPACE,
		.setting = { KEEP_HISTORY_TIME, KEEP_S * 1000 },
		.now_s = link_wall_ms() / 1000,
		.is_due = true };

	put_object("expiry/1", "", OLD_S);
	put_object("expiry/2", "", OLD_S);
	put_object(STAMP, "", DAY_S);
	put_object(FILE_OF("1/retried.0"), "", OLD_S);
	put_object(FILE_OF("1/retried.1"), "", OLD_S);
	put_object(FILE_OF("1/2027-01-02.0"), "", OLD_S);
	put_object(FILE_OF("1/2027-01-02.1"), "", OLD_S);
	failing_operation = _i;
	on_operation = forbid_operation_after_failure;
	const enum backend_status planned = history_expiry_plan(&expiry);

	ck_assert(expiry.is_due == (planned == BACKEND_OK));
	if (expiry.is_due)
		ck_assert_int_eq(history_expiry_delete(&expiry), BACKEND_FAILED);
	ck_assert(has_object(FILE_OF("1/retried.1")) && has_object(STAMP));
}
END_TEST

/* ---- expiry in a cleanup ---- */

static void
plant_expired_file(void)
{
	put_object(STAMP, "", DAY_S);
	put_object(FILE_OF("1/2027-01-02.0"), "", OLD_S);
	put_object(FILE_OF("1/2027-01-14.0"), "", OLD_S);
}

static void
check_deletion(const char *operation, const char *name)
{
	if (strcmp(operation, "remove") != 0 || !strstr(name, "/history/"))
		return;
	ck_assert_str_eq(name, SPACE "/" FILE_OF("1/2027-01-02.0"));
	ck_assert_pstr_eq(get_string(read_record(), "history_since"), "2027-01-02T23:59:59.999Z");
}

/* The store's clock is a year ahead, so the other file would expire if a fault hid the servers' time. */
START_TEST(no_fault_deletes_early_or_unannounced)
{
	plant_expired_file();
	local_clock_error_ms = INT64_C(365000) * DAY_S;
	on_operation = check_deletion;
	arrange_fault(_i);
	run_one_cleanup();
	end_faults(_i);
	ck_assert_msg(!has_object(FILE_OF("1/2027-01-02.0")) || strstr(warnings, "cleanup:"), "a silent failure");

	put_object(STAMP, "", DAY_S);
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "1/2027-01-14.0");
	ck_assert_str_eq(list_losses(), "");
	ck_assert(has_mark());
}
END_TEST

static void
refuse_later_writes(const struct zk_request *request)
{
	if (request->kind == REQ_MULTI && requests_until_fault-- <= 0)
		client_mishap(library_client(), &(struct mishap){ MISHAP_REFUSED, RC_NOAUTH, 0 });
}

/* The comparison and the expiry each write twice. */
START_TEST(lasting_refusal_ends_the_cleanup)
{
	plant_expired_file();
	requests_until_fault = _i;
	on_send = refuse_later_writes;
	run_one_cleanup();
	ck_assert(has_object(FILE_OF("1/2027-01-02.0")));
	ck_assert_ptr_nonnull(strstr(warnings, "cannot publish the state of the history"));
}
END_TEST

START_TEST(cleanup_respects_the_day_for_corrections)
{
	plant_expired_file();
	put_object(STAMP, "", DAY_S - 60);
	run_cleanups();
	ck_assert(has_object(FILE_OF("1/2027-01-02.0")));
	ck_assert_ptr_null(get_string(read_record(), "history_since"));
}
END_TEST

START_TEST(deleted_history_is_recorded_again_later)
{
	put_object(FILE_OF("1/2027-01-15.0"), "", 0);
	run_cleanups();
	write_znode(OP_SET, QUEUE, "{'v':1,'retain_age':864000,'keep_history':0}");
	put_object("expiry/0", "", DAY_S);
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "");
	ck_assert(!has_mark());

	write_znode(OP_SET, QUEUE, "{'v':1,'keep_history':864000}");
	run_cleanups();
	ck_assert_str_eq(list_losses(), "");
}
END_TEST

START_TEST(slow_clock_of_the_store_delays_the_expiry)
{
	plant_expired_file();
	put_object(STAMP, "", OLD_S);
	local_clock_error_ms = INT64_C(-5000) * DAY_S;
	run_cleanups();
	ck_assert(has_object(FILE_OF("1/2027-01-02.0")));
}
END_TEST

START_TEST(longer_keep_time_keeps_the_history)
{
	write_znode(OP_SET, QUEUE, "{'v':1,'retain_age':864000,'keep_history':86400}");
	plant_expired_file();
	put_object("expiry/86400", "", OLD_S);
	put_object(FILE_OF("1/2027-01-05.0"), "", OLD_S);
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "1/2027-01-05.0 1/2027-01-14.0");

	/* A file that goes earlier is lost. */
	remove_object(FILE_OF("1/2027-01-05.0"));
	run_cleanups();
	ck_assert_str_eq(list_losses(), "2027-01-05T00:00..2027-01-05T23:59");
}
END_TEST

START_TEST(start_of_the_history_never_goes_back)
{
	update_record("{'history_since':'2027-01-10T00:00:00.000Z'}");
	plant_expired_file();
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "1/2027-01-14.0");
	ck_assert_str_eq(get_string(read_record(), "history_since"), "2027-01-10T00:00:00.000Z");
}
END_TEST

START_TEST(only_the_first_working_instance_of_the_owner_deletes)
{
	plant_expired_file();
	write_znode(OP_SET, "/zkq/store", "{'v':1}");
	write_znode(OP_CREATE, "/zkq/store/s1", "{'v':1}");
	write_znode(OP_CREATE, "/zkq/store/s2", "{'v':1}");
	write_znode(OP_CREATE, "/zkq/store/s3", "{'v':1}");
	run_cleanups();
	ck_assert(has_object(FILE_OF("1/2027-01-02.0")));

	write_znode(OP_SET, "/zkq/store/s1", "{'v':1,'problem':'no space left'}");
	owns_backend = false;
	run_cleanups();
	ck_assert(has_object(FILE_OF("1/2027-01-02.0")));
	owns_backend = true;
	is_announced = false; /* so another instance may be in charge */
	run_cleanups();
	ck_assert(has_object(FILE_OF("1/2027-01-02.0")));
	is_announced = true;
	put_object(STAMP, "", DAY_S);
	run_cleanups();
	ck_assert(!has_object(FILE_OF("1/2027-01-02.0")));
}
END_TEST

/* The queue is removed, and created again. */
static void
replace_queue(void)
{
	write_znode(OP_SET, QUEUE "/storekeys", "{'v':1,'id':'cccccccccccccccc'}");
	write_znode(OP_CREATE, "/zkq/retired/default", "");
	publish_mark();
}

static void
expect_untouched_successor(void)
{
	json_auto_t *records = json_pack("[O]", read_record());

	ck_assert(!on_operation);
	ck_assert_str_eq(members_of(records, "history_since history_losses compared"), "-:-:-");
	ck_assert(has_mark());
}

START_TEST(expiry_leaves_a_new_queue_alone)
{
	plant_expired_file();
	act_before("list", "/expiry/", replace_queue);
	run_one_cleanup();
	expect_untouched_successor();
}
END_TEST

/* ---- the comparison ---- */

static void
plant_counted_files(void)
{
	put_object(FILE_OF("1/2027-01-10.0"), "", OLD_S);
	put_object(FILE_OF("2/2027-01-10.0"), "", OLD_S);
	put_object(FILE_OF("2/2027-01-11.0"), "", OLD_S);
	run_cleanups();
}

#define LOSS "2027-01-10T00:00..2027-01-10T23:59"

START_TEST(loss_is_reported_once_for_its_days)
{
	static const char *const lost[] = { FILE_OF("3/2027-01-04.0"), FILE_OF("3/2027-01-05.0"),
		FILE_OF("3/2027-01-09.0"), FILE_OF("2/2027-01-10.0"), FILE_OF("3/2027-01-15.0") };

	for (int i = 0; i < COUNT(lost); i++)
		put_object(lost[i], "", 0);
	plant_counted_files();
	ck_assert(has_mark());
	ck_assert_str_eq(warnings, "");
	for (int i = 0; i < COUNT(lost); i++)
		remove_object(lost[i]);
	put_object(FILE_OF("2/2027-01-10.0") ".bak", "", 0);
	put_object(FILE_OF("2/retried.0"), "", 0);
	run_cleanups();

	/* The first day has expired, and the last one has not ended. */
	ck_assert_str_eq(list_losses(),
	    "2027-01-05T00:00..2027-01-05T23:59 2027-01-09T00:00..2027-01-10T23:59 2027-01-15T00:00..2027-01-15T08:00");
	ck_assert_str_eq(get_string(read_record(), "history_since"), "2027-01-04T23:59:59.999Z");
	ck_assert_ptr_nonnull(strstr(warnings, "has lost 4 files"));
	ck_assert(!has_mark());

	publish_mark();
	warnings[0] = '\0';
	run_cleanups();
	ck_assert(has_mark());
	ck_assert_str_eq(warnings, "");
	ck_assert_int_eq(get_count(read_record(), "compared"), 3);
}
END_TEST

/* The inventory ends with the sixth day after today. A worker can give a result any date. */
START_TEST(files_of_distant_days_are_not_counted)
{
	static const char *const lost[] = { FILE_OF("3/2001-01-01.0"), FILE_OF("3/2027-01-21.0"),
		FILE_OF("3/2027-01-22.0"), FILE_OF("3/9999-12-31.0") };

	for (int i = 0; i < COUNT(lost); i++)
		put_object(lost[i], "", 0);
	run_cleanups();
	for (int i = 0; i < COUNT(lost); i++)
		remove_object(lost[i]);
	run_cleanups();
	ck_assert_str_eq(list_losses(), "2027-01-21T00:00..2027-01-21T23:59");
	ck_assert_ptr_null(get_string(read_record(), "history_since"));
}
END_TEST

START_TEST(oldest_day_of_the_longest_history_is_counted)
{
	write_znode(OP_SET, QUEUE, "{'v':1,'keep_history':316396800}"); /* 3662 days */
	put_object(FILE_OF("1/2017-01-05.0"), "", 0);
	run_cleanups();
	remove_object(FILE_OF("1/2017-01-05.0"));
	run_cleanups();
	ck_assert_str_eq(list_losses(), "2017-01-05T00:00..2017-01-05T23:59");
}
END_TEST

static void
pass_midnight(void)
{
	ensemble_jump(ensemble, 16 * HOUR_MS);
}

/* The days that an inventory covers change during the comparison. */
START_TEST(comparison_across_midnight)
{
	plant_counted_files();
	remove_object(FILE_OF("1/2027-01-10.0"));
	act_before("list", "/history/", pass_midnight);
	run_cleanups();
	ck_assert_str_eq(list_losses(), LOSS);
	run_cleanups();
	ck_assert_str_eq(list_losses(), LOSS);
}
END_TEST

/* After a reset, the day of the reset has lost its files on purpose, and can then get and lose new ones. */
START_TEST(day_of_a_reset_is_counted_again)
{
	put_object(FILE_OF("1/2027-01-15.0"), "", 0);
	put_object(FILE_OF("1/2027-01-15.1"), "", 0);
	plant_counted_files();
	update_record("{'history_since':'2027-01-15T07:00:00.000Z'}");
	remove_object(FILE_OF("1/2027-01-15.0"));
	remove_object(FILE_OF("1/2027-01-10.0"));
	run_cleanups();
	ck_assert_str_eq(list_losses(), "");
	remove_object(FILE_OF("1/2027-01-15.1"));
	run_cleanups();
	ck_assert_str_eq(list_losses(), "2027-01-15T00:00..2027-01-15T08:00");
}
END_TEST

/* Version 1.2 has made the comparisons that the tree has forgotten. */
START_TEST(restored_tree_is_noticed)
{
	plant_counted_files();
	ensemble_jump(ensemble, 3600 * 1000);
	put_object("compared/10", "", 0);
	put_object("compared/9", "", 0);
	run_one_cleanup();
	ck_assert_str_eq(list_losses(), "2027-01-15T08:00..2027-01-15T09:00");
	ck_assert(has_prefix(get_string_or(read_record(), "restore_noticed", ""), "2027-01-15T09:00"));
	ck_assert_ptr_nonnull(strstr(warnings, "is newer than the tree"));
	ck_assert(!has_mark());

	publish_mark();
	run_cleanups();
	ck_assert(has_mark());
}
END_TEST

START_TEST(matching_backups_of_both_sides_are_no_loss)
{
	plant_counted_files();
	run_cleanups();
	update_record("{'compared':1}");
	put_object("compared/1", "", 0);
	run_cleanups();
	ck_assert_str_eq(list_losses(), "");
}
END_TEST

/* A comparison that has failed is repeated without waiting for the next complete cleanup. */
START_TEST(no_fault_hides_or_invents_a_loss)
{
	plant_counted_files();
	remove_object(FILE_OF("1/2027-01-10.0"));
	arrange_fault(_i);
	run_cleanups();
	end_faults(_i);
	ck_assert_str_eq(list_losses(), LOSS);
	ck_assert(!has_mark());
	ck_assert_ptr_null(get_string(read_record(), "restore_noticed"));
}
END_TEST

START_TEST(failed_comparison_is_logged_and_repeated_later)
{
	plant_counted_files();
	remove_object(FILE_OF("1/2027-01-10.0"));
	failing_operation = operations + 2; /* the first one counts the objects */
	run_one_cleanup();
	ck_assert_ptr_nonnull(strstr(warnings, "cannot look for lost files: input/output error"));
	ck_assert_ptr_null(strstr(warnings, "cleanup:"));

	/* Other work does not bring the repetition forward. */
	cleanup_check("other.aaaaaaaaaaaaaaaa");
	run_store(900);
	ck_assert_str_eq(list_losses(), "");
	run_store(1000);
	ck_assert_str_eq(list_losses(), LOSS);
	cleanup_check(SPACE);
	run_store(10000);
	ck_assert_int_eq(get_count(read_record(), "compared"), 2);
}
END_TEST

/* Another instance, which has seen a shorter setting, deletes a day. */
static void
expire_elsewhere(void)
{
	update_record("{'history_since':'2027-01-10T23:59:59.999Z'}");
	remove_object(FILE_OF("1/2027-01-10.0"));
}

static void
compare_elsewhere(void)
{
	update_record("{'compared':2}");
	put_object("compared/2", "", 0);
}

static void (*const rivals[])(void) = { expire_elsewhere, compare_elsewhere };

START_TEST(work_of_another_instance_is_no_loss)
{
	plant_counted_files();
	act_before("list", "/history/", rivals[_i]);
	run_cleanups();
	ck_assert(!on_operation);
	ck_assert_str_eq(list_losses(), "");
	ck_assert_str_eq(warnings, "");
	ck_assert_int_eq(get_count(read_record(), "compared"), rivals[_i] == compare_elsewhere ? 3 : 2);
}
END_TEST

START_TEST(comparison_leaves_a_new_queue_alone)
{
	put_object("compared/5", "", 0);
	act_before("list", "/history/", replace_queue);
	run_cleanups();
	expect_untouched_successor();
}
END_TEST

static const char *const other_settings[] = { "{'v':1}", "{'v':1,'keep_history':0}", "invalid" };

START_TEST(queue_without_a_history_is_not_compared)
{
	plant_counted_files();
	write_znode(OP_SET, QUEUE, other_settings[_i]);
	remove_object(FILE_OF("1/2027-01-10.0"));
	run_cleanups();
	ck_assert_int_eq(get_count(read_record(), "compared"), 1);
	ck_assert_ptr_null(get_string(read_record(), "history_since"));
}
END_TEST

START_TEST(inventory_of_another_backend_is_not_compared)
{
	plant_counted_files();
	update_record("{'archived_to':'dddddddddddddddd'}");
	remove_object(FILE_OF("1/2027-01-10.0"));
	run_one_cleanup();
	ck_assert_str_eq(list_losses(), "");
	publish_mark();
	run_store(2000);
	ck_assert_str_eq(list_losses(), LOSS);
}
END_TEST

static void
request_pass(void)
{
	write_znode(OP_SET, QUEUE "/done", "");
}

/* A power failure can undo the files of the last minute, while a pass has not synced them. */
START_TEST(recent_files_of_a_running_pass_are_not_counted)
{
	put_object(FILE_OF("1/2027-01-10.0"), "", 61);
	put_object(FILE_OF("1/2027-01-12.0"), "", 60);
	act_before("list", "/history/", request_pass);
	run_cleanups();
	remove_object(FILE_OF("1/2027-01-10.0"));
	remove_object(FILE_OF("1/2027-01-12.0"));
	run_cleanups();
	ck_assert_str_eq(list_losses(), LOSS);
}
END_TEST

/* ---- the mark, up to which the leader deletes results ---- */

static void
create_result(int segment, const char *token)
{
	char *path = xasprintf(QUEUE "/done/%d/%s", segment, token);
	char *text =
	    xasprintf("{'v':1,'id':'default.%d.%s','state':'cancelled','at':'2027-01-14T12:00:00Z'}", segment, token);

	write_znode(OP_CREATE, path, text);
	free(path);
	free(text);
}

/* Checks that the results up to the mark are in the files, each of which has one of them. */
static void
expect_complete_pass(const char *files)
{
	ck_assert(!on_operation);
	ck_assert_int_eq(get_count(read_record(), "archived"), find_znode(QUEUE "/done")->stat.mzxid);
	ck_assert_int_eq(get_count(read_record(), "archived_in"), find_znode(QUEUE "/done")->stat.czxid);
	ck_assert_int_eq(get_time(read_record(), "archived_at"), find_znode(QUEUE "/done")->stat.mtime_ms);
	ck_assert_pstr_eq(get_string(read_record(), "archived_to"), BACKEND_ID);
	ck_assert_str_eq(list_objects("history/0/"), files);
}

static void
run_first_pass(void)
{
	ck_assert(archiver_start(NULL, NULL, handle));
	create_result(0, "aaaaaaaaaaaa");
	request_pass();
	run_store(500);
}

/* Another instance notices that the file of the first pass is lost. */
static void
drop_mark(void)
{
	remove_object(FILE_OF("0/2027-01-14.0"));
	update_record("{'archived':0}");
}

START_TEST(pass_does_not_restore_a_dropped_mark)
{
	run_first_pass();
	update_record("{'unknown':true}");
	make(QUEUE "/done/1", "");
	create_result(1, "bbbbbbbbbbbb");
	request_pass();
	act_before("put", "/history/", drop_mark);
	run_store(1000);
	expect_complete_pass("2027-01-14.0");
	ck_assert(get_bool(read_record(), "unknown"));
}
END_TEST

static struct ensemble_copy *backup;

/* A standalone server repeats its zxids, so the new result is below the mark that the pass is about to publish. */
static void
restore_tree(void)
{
	const int64_t seen_zxid = ensemble_zxid(ensemble);

	ensemble_restore(ensemble, backup, agenda.now_us + 1000, true);
	ensemble_copy_free(backup);
	client_new_session(hand);
	while (!client_connected(hand))
		ck_assert(agenda_step(&agenda));
	create_result(0, "cccccccccccc");
	while (find_znode(QUEUE "/done")->stat.mzxid <= seen_zxid)
		request_pass();
}

START_TEST(pass_from_before_a_restore_publishes_nothing)
{
	run_first_pass();
	backup = ensemble_copy(ensemble);
	create_result(0, "bbbbbbbbbbbb");
	for (int i = 0; i < 3; i++)
		request_pass();
	act_before("put", "/history/", restore_tree);
	run_store(3000);
	expect_complete_pass("2027-01-14.0 2027-01-14.1 2027-01-14.2");
}
END_TEST

static void
replace_queue_without_mark(void)
{
	write_znode(OP_SET, QUEUE "/storekeys", "{'v':1,'id':'cccccccccccccccc'}");
}

START_TEST(mark_is_not_published_for_another_space)
{
	write_znode(OP_SET, QUEUE "/storekeys", "{'v':1,'id':'aaaaaaaaaaaaaaaa'}");
	act_before("put", "/history/", replace_queue_without_mark);
	run_first_pass();
	run_store(1000);
	expect_complete_pass("2027-01-14.0");
	ck_assert_int_eq(backend.read("default.cccccccccccccccc/" FILE_OF("0/2027-01-14.0"), 0, (char[1]){ 0 }, 1),
	    BACKEND_OK);
}
END_TEST

static enum rc read_failure;

static void
refuse_segment_1(const struct zk_request *request)
{
	if (request->kind == REQ_GET && request->node.kind == NODE_RESULT && request->node.seg == 1)
		client_mishap(library_client(), &(struct mishap){ MISHAP_REFUSED, read_failure, -1 });
}

/* A pass publishes a mark after each batch of 16 segments. */
static void
create_two_batches(void)
{
	for (int segment = 1; segment <= 17; segment++) {
		make(QUEUE "/done/%d", "", segment);
		create_result(segment, "bbbbbbbbbbbb");
	}
}

static void
drop_mark_of_batch(void)
{
	/* The leader begins a gap at the time of the last complete pass. */
	ck_assert_ptr_null(get_string(read_record(), "archived_at"));
	ck_assert_int_ge(get_count(read_record(), "archived"), find_znode(QUEUE "/done/15")->stat.pzxid);
	drop_mark();
}

START_TEST(pass_does_not_restore_the_dropped_mark_of_a_batch)
{
	update_record("{'archived':0}");
	create_two_batches();
	act_before("put", "/history/17/", drop_mark_of_batch);
	run_first_pass();
	run_store(1000);
	expect_complete_pass("2027-01-14.0");
}
END_TEST

static void
overtake_pass(void)
{
	request_pass();
	publish_mark();
}

START_TEST(slower_instance_does_not_lower_the_mark)
{
	act_before("put", "/history/", overtake_pass);
	run_first_pass();
	ck_assert(!on_operation);
	ck_assert_ptr_null(get_string(read_record(), "archived_at")); /* no further pass was needed */
	ck_assert_int_eq(get_count(read_record(), "archived"), find_znode(QUEUE "/done")->stat.mzxid);
}
END_TEST

START_TEST(mark_of_a_batch_stays_below_an_unreadable_result)
{
	create_two_batches();
	read_failure = RC_NOAUTH;
	on_send = refuse_segment_1;
	run_first_pass();
	ck_assert(has_object(FILE_OF("17/2027-01-14.0")));
	ck_assert_int_lt(get_count(read_record(), "archived"), find_znode(QUEUE "/done/1/bbbbbbbbbbbb")->stat.czxid);
	ck_assert_str_eq(list_losses(), "");
}
END_TEST

START_TEST(result_that_is_removed_during_a_pass_is_no_loss)
{
	create_two_batches();
	read_failure = RC_NONODE;
	on_send = refuse_segment_1;
	run_first_pass();
	expect_complete_pass("2027-01-14.0");
	ck_assert_str_eq(list_losses(), "");
}
END_TEST

START_TEST(mark_stays_below_a_batch_that_has_failed)
{
	create_two_batches();
	failing_operation = 1;
	run_first_pass();
	run_store(1000);
	expect_complete_pass("2027-01-14.0");
}
END_TEST

START_TEST(refused_mark_is_not_repeated_at_once)
{
	on_send = refuse_later_writes;
	run_first_pass();
	ck_assert_int_eq(writes_sent, 1);
	ck_assert_ptr_nonnull(strstr(warnings, "trying again in 0.5 s"));
}
END_TEST

START_TEST(history_begins_again_in_another_backend)
{
	update_record("{'archived_to':'dddddddddddddddd'}");
	run_first_pass();
	expect_complete_pass("2027-01-14.0");
	ck_assert(has_prefix(get_string_or(read_record(), "history_since", ""), "2027-01-15T08:00"));
}
END_TEST

/* A worker can create such a label, and its line would make every search fail. */
START_TEST(label_without_a_retry_is_not_recorded)
{
	const struct task_id task = task_id_of("default", 0, "aaaaaaaaaaaa");
	const struct node label = node_label(&task, LABEL_RETRIED);

	make_record(&label, &(struct record){ .kind = REC_NONE });
	run_first_pass();
	expect_complete_pass("2027-01-14.0");
}
END_TEST

/* Without this member, the leader deletes results while the first pass is still copying them. */
static void
expect_waiting_leader(void)
{
	ck_assert_pstr_eq(get_string(read_record(), "archived_to"), BACKEND_ID);
}

START_TEST(first_pass_waits_for_the_space)
{
	write_znode(OP_SET, QUEUE "/storekeys", "{'v':1}");
	run_first_pass();
	ck_assert_int_eq(operations, 0);
	update_record("{'id':'aaaaaaaaaaaaaaaa'}");
	act_before("put", "/history/", expect_waiting_leader);
	run_store(500);
	expect_complete_pass("2027-01-14.0");

	ensemble_jump(ensemble, HOUR_MS);
	request_pass();
	run_store(500);
	expect_complete_pass("2027-01-14.0");
	ck_assert(has_prefix(get_string_or(read_record(), "history_began", ""), "2027-01-15T08:00"));
	ck_assert_ptr_null(get_string(read_record(), "history_since"));
}
END_TEST

START_TEST(queue_without_a_history_is_not_recorded)
{
	write_znode(OP_SET, QUEUE, "{'v':1,'keep_history':864000,'deleted':true}");
	run_first_pass();
	for (int i = 0; i < COUNT(other_settings); i++) {
		write_znode(OP_SET, QUEUE, other_settings[i]);
		run_store(500);
	}
	ck_assert_str_eq(list_objects("history/"), "");
}
END_TEST

START_TEST(no_fault_lets_the_mark_pass_a_result)
{
	create_result(0, "aaaaaaaaaaaa");
	request_pass();
	ck_assert(archiver_start(NULL, NULL, handle));
	arrange_fault(_i);
	for (int i = 0; i < 1000 && get_count(read_record(), "archived") < find_znode(QUEUE "/done")->stat.mzxid; i++)
		run_store(100);
	end_faults(_i);
	expect_complete_pass("2027-01-14.0");
	ck_assert_str_eq(list_losses(), "");
}
END_TEST

/* ---- the records that keep the output of their tasks ---- */

#define RECORD(id, day, members) \
	"{'v':1,'id':'default." id "','result_hash':'0000000000000000','state':'done','at':'2027-01-" day \
	"T12:00:00Z'" members "}\n"
#define JOB(segment, members) ",'job':{'size':1,'data':{'parts':[[" segment ",1]]" members "}}"

static void
put_records(const char *name, const char *lines)
{
	char *text = unquote(lines);

	put_object(name, text, 0);
	free(text);
}

static void
put_output(const char *token)
{
	char *name = xasprintf("out/1/%s/1/stdout", token);

	put_object(name, "", OLD_S);
	free(name);
}

/* The recent job r retries the old job f. The other tasks are old too, except for n. */
static void
plant_retried_job(void)
{
	put_records(FILE_OF("1/2027-01-10.0"),
	    RECORD("1.ffffffffffff_1", "10", "") RECORD("1.oooooooooooo_1", "10", "")
		RECORD("1.tttttttttttt", "10", ""));
	put_records(FILE_OF("1/2027-01-10.9"), RECORD("1.ffffffffffff_2", "10", "")); /* it has no output */
	put_records(FILE_OF("2/2027-01-10.0"),
	    RECORD("2.oooooooooooo", "10", JOB("1", "")) RECORD("2.ffffffffffff", "10", JOB("1", "")));
	put_records(FILE_OF("3/2027-01-14.0"),
	    RECORD("3.rrrrrrrrrrrr", "14", JOB("3", ",'retry_of':'default.2.ffffffffffff'"))
		RECORD("3.nnnnnnnnnnnn", "14", ""));
	/* This member has ended on the day on which --keep begins, but before that time. */
	put_records(FILE_OF("1/2027-01-14.0"),
	    RECORD("1.ffffffffffff_3", "14", ",'attempt':1,'ended':'2027-01-14T07:00:00Z'"));
	put_output("ffffffffffff_1");
	put_output("ffffffffffff_3");
	put_output("oooooooooooo_1");
	put_output("tttttttttttt");
	put_output("nnnnnnnnnnnn");
}

/* Returns those of the tokens whose output is kept, or the error. The result is static. */
static const char *
find_kept(const char *tokens, int setting)
{
	static char text[BACKEND_ERROR_SIZE];
	struct references references = {
		.has_queue = true, .keep_history.state = setting, .keep_ms = DAY_S * 1000, .began_ms = link_wall_ms()
	};
	json_auto_t *list = split_list(tokens);

	text[0] = '\0';
	if (history_references_add(SPACE, &references, 0) != BACKEND_OK)
		snprintf(text, sizeof text, "%s", backend_error());
	else
		EACH_ITEM (token, list)
			if (name_set_has(&references.ended, json_string_value(token), json_string_length(token)))
				append_format(text, sizeof text, ",", "%s", json_string_value(token));
	references_free(&references);
	return text;
}

#define TOKENS "ffffffffffff_1,ffffffffffff_2,ffffffffffff_3,oooooooooooo_1,tttttttttttt,nnnnnnnnnnnn"
#define KEPT "ffffffffffff_1,ffffffffffff_3,nnnnnnnnnnnn"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

START_TEST(record_without_output_keeps_its_returned_files)
{
	struct references references = { .has_queue = true, .keep_ms = DAY_S * 1000, .began_ms = link_wall_ms() };

	put_records(FILE_OF("1/2027-01-14.0"),
	    RECORD("1.nnnnnnnnnnnn", "14", ",'attempt':1,'files_bytes':1,'files_sha256':'" DIGEST "'"));
	put_object("in/01/" DIGEST, "", OLD_S);
	ck_assert_int_eq(history_references_add(SPACE, &references, 0), BACKEND_OK);
	ck_assert(name_set_has(&references.inputs, DIGEST, strlen(DIGEST)));
	references_free(&references);
}
END_TEST

/* Failures stay in ZooKeeper for longer than the members that have succeeded. Both jobs here are old. */
START_TEST(earlier_try_may_be_only_in_zookeeper)
{
	const struct job_place part = { .seg = 1 };
	const struct job_reference jobs[] = { { "ffffffffffff", false, { .parts = &part, .part_count = 1 } },
		{ "oooooooooooo", false, { .parts = &part, .part_count = 1 } } };
	struct references references = { .has_queue = true,
		.keep_ms = DAY_S * 1000,
		.began_ms = link_wall_ms(),
		.jobs = xmemdup(jobs, sizeof jobs),
		.job_count = COUNT(jobs) };

	plant_retried_job();
	remove_object(FILE_OF("2/2027-01-10.0"));
	ck_assert_int_eq(history_references_add(SPACE, &references, 0), BACKEND_OK);
	ck_assert(name_set_has(&references.ended, "ffffffffffff_1", TOKEN_LEN + 2));
	ck_assert(!name_set_has(&references.ended, "oooooooooooo_1", TOKEN_LEN + 2));
	references_free(&references);
}
END_TEST

START_TEST(records_of_a_deleted_queue_keep_nothing)
{
	struct references references = { .keep_history.state = KEEP_HISTORY_NONE };

	plant_retried_job();
	ck_assert_int_eq(history_references_add(SPACE, &references, 0), BACKEND_OK);
	ck_assert_int_eq(references.ended.count, 0);
}
END_TEST

START_TEST(unread_record_prevents_all_deletion)
{
	plant_retried_job();
	ck_assert_str_eq(find_kept(TOKENS, KEEP_HISTORY_TIME), KEPT);
	on_operation = forbid_operation_after_failure;
	for (int count = operations; count > 0; count--) {
		failing_operation = operations + count;
		ck_assert_str_eq(find_kept(TOKENS, KEEP_HISTORY_NONE),
		    "cannot read the history, so nothing was deleted: input/output error");
	}
}
END_TEST

static void
expire_first_try(void)
{
	remove_object(FILE_OF("2/2027-01-10.0"));
}

START_TEST(file_that_has_just_expired_keeps_nothing)
{
	plant_retried_job();
	act_before("read", "/history/2/", expire_first_try);
	ck_assert_str_eq(find_kept(TOKENS, KEEP_HISTORY_TIME), "nnnnnnnnnnnn");
}
END_TEST

static const struct {
	const char *name, *lines;
	bool is_needed;
} damages[] = {
	{ FILE_OF("4/2027-01-14.0"), "damaged\n", true },
	{ FILE_OF("3/2027-01-14.1"), RECORD("3.nnnnnnnnnnnn", "14", ",'attempt':'x'"), true },
	{ FILE_OF("2/2027-01-10.1"), RECORD("2.ffffffffffff", "10", ",'attempt':'x'"), true },
	{ FILE_OF("1/2027-01-10.1"), RECORD("1.ffffffffffff_1", "10", ",'attempt':'x'"), true },
	{ FILE_OF("4/2027-01-13.0"), "damaged\n", false },
	{ FILE_OF("2/retried.0"), "damaged\n", false },
	{ FILE_OF("2/2027-01-10.0") ".bak", "damaged\n", false },
	{ "out/1", "", false },
	/* A worker can write any result. */
	{ FILE_OF("4/2027-01-14.0"), RECORD("4.xxxxxxxxxxxx", "14", JOB("4", ",'retry_of':'x'")), false },
	{ FILE_OF("4/2027-01-14.0"), RECORD("4.xxxxxxxxxxxx", "14", JOB("4", ",'retry_of':'default.1.tttttttttttt'")),
	    false },
	{ FILE_OF("4/2027-01-14.0"), RECORD("4.xxxxxxxxxxxx", "14", JOB("4", ",'retry_of':'default.4.xxxxxxxxxxxx'")),
	    false },
};

/* Readers follow a chain of retries up to the same length. */
START_TEST(chain_of_retries_is_bounded)
{
	for (int i = 1; i <= RETRY_CHAIN_MAX + 1; i++) {
		const char *day = i == 1 ? "14" : "10";
		char *name = xasprintf(FILE_OF("%d/2027-01-%s.0"), i, day);
		char *lines = xasprintf(RECORD("%d.%012d", "%s", JOB("%d", ",'retry_of':'default.%d.%012d'"))
					    RECORD("%d.%012d_1", "10", ""),
		    i, i, day, i, i + 1, i + 1, i, i);

		put_records(name, lines);
		free(name);
		free(lines);
	}
	put_output("000000001000_1");
	put_output("000000001001_1");
	ck_assert_str_eq(find_kept("000000001000_1,000000001001_1", KEEP_HISTORY_TIME), "000000001000_1");
}
END_TEST

START_TEST(damage_matters_only_if_the_file_is_needed)
{
	put_records(damages[_i].name, damages[_i].lines);
	plant_retried_job();
	const char *outcome = find_kept(TOKENS, KEEP_HISTORY_TIME);

	if (damages[_i].is_needed)
		ck_assert_msg(strstr(outcome, damages[_i].name) && strstr(outcome, "is damaged"), "%s", outcome);
	else
		ck_assert_str_eq(outcome, KEPT);
	ck_assert_int_lt(operations, 20);

	/* The user has asked for the deletion of the whole history. */
	ck_assert_str_eq(find_kept(TOKENS, KEEP_HISTORY_NONE), KEPT);
}
END_TEST

/* ---- spilling ---- */

#define NO_HISTORY "{'v':1,'retain_age':86400}"
#define SPILL_STAMP "expiry/spill-86400"

static void
request_spill(void)
{
	write_znode(OP_SET, QUEUE "/done", "{'v':1,'horizon_ms':0,'spill':true}");
	run_store(500);
}

static void
start_spill(void)
{
	write_znode(OP_SET, QUEUE, NO_HISTORY);
	ck_assert(archiver_start(NULL, NULL, handle));
	create_result(0, "aaaaaaaaaaaa");
	request_spill();
}

START_TEST(only_a_request_starts_a_spill)
{
	static const char *const refusing[] = { "{'v':1,'keep_history':0}", "{'v':1,'deleted':true}", "invalid" };

	write_znode(OP_SET, QUEUE, NO_HISTORY);
	run_first_pass();
	for (int i = 0; i < COUNT(refusing); i++) {
		write_znode(OP_SET, QUEUE, refusing[i]);
		request_spill();
	}
	ck_assert_str_eq(list_objects(""), "");

	write_znode(OP_SET, QUEUE, NO_HISTORY);
	run_store(500);
	ck_assert_str_eq(list_objects(""), "history/0/2027-01-14.0 spilled/0.2027-01-14.0");
	ck_assert_int_eq(get_count(read_record(), "archived"), find_znode(QUEUE "/done")->stat.mzxid);
	/* Clients of version 1.2 would take this member for a stopped history. */
	ck_assert_ptr_null(get_string(read_record(), "archived_at"));
}
END_TEST

START_TEST(leader_learns_the_time_of_a_spill)
{
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	update_record("{'archived_at':'2027-01-01T00:00:00Z'}");
	start_spill();
	const char *data = find_znode(QUEUE "/storekeys")->blob->data;

	ck_assert(record_decode(&arena, REC_STORE, data, strlen(data), &record, &why));
	ck_assert_int_eq(record.store.mark.at_ms, find_znode(QUEUE "/done")->stat.mtime_ms);
	arena_free(&arena);
}
END_TEST

static int results_read;

static void
count_result_reads(const struct zk_request *request)
{
	results_read += request->kind == REQ_GET && request->node.kind == NODE_RESULT;
}

START_TEST(pass_reads_only_new_results_until_the_mark_is_dropped)
{
	on_send = count_result_reads;
	start_spill();
	create_result(0, "bbbbbbbbbbbb");
	request_spill();
	create_result(0, "cccccccccccc");
	request_spill();
	ck_assert_int_eq(results_read, 3);

	drop_mark();
	run_store(500);
	ck_assert_int_eq(results_read, 6);
	ck_assert(has_object(FILE_OF("0/2027-01-14.0")));
}
END_TEST

/* The task runs again in the restored tree, whose mark is that of the last pass. */
START_TEST(pass_reads_all_results_after_a_restore)
{
	start_spill();
	write_znode(OP_SET, QUEUE "/done", "{'v':1,'spill':true}");
	backup = ensemble_copy(ensemble);
	const int64_t mark = find_znode(QUEUE "/done")->stat.mzxid;

	write_znode(OP_CREATE, QUEUE "/done/0/cccccccccccc", "{'v':1,'id':'default.0.cccccccccccc','state':'done'}");
	run_store(500);
	restore_tree();
	char *members = xasprintf("{'archived':%lld}", (long long)mark);

	update_record(members);
	free(members);
	write_znode(OP_SET, QUEUE "/done", "{'v':1,'spill':true}");
	run_store(3000);
	ck_assert_str_eq(list_objects("history/0/"), "1970-01-01.0 2027-01-14.0 2027-01-14.1");
}
END_TEST

START_TEST(no_fault_leaves_a_spilled_file_without_a_mark)
{
	failing_operation = _i;
	start_spill();
	ck_assert(has_object("spilled/0.2027-01-14.0") || !has_object(FILE_OF("0/2027-01-14.0")));
	run_store(2000);
	ck_assert_str_eq(list_objects(""), "history/0/2027-01-14.0 spilled/0.2027-01-14.0");
}
END_TEST

START_TEST(history_adopts_a_spill)
{
	start_spill();
	failing_operation = _i ? operations + _i : 0;
	write_znode(OP_SET, QUEUE, "{'v':1,'keep_history':864000}");
	run_store(2000);
	ck_assert_str_eq(list_objects(""), "history/0/2027-01-14.0");
	expect_complete_pass("2027-01-14.0");
	operations = 0;
	run_store(2000);
	ck_assert_int_eq(operations, 0);
}
END_TEST

START_TEST(lost_spilled_file_is_written_again)
{
	start_spill();
	remove_object(FILE_OF("0/2027-01-14.0"));
	run_cleanups();
	run_store(500);
	ck_assert_str_eq(list_losses(), "2027-01-14T00:00..2027-01-14T23:59");
	ck_assert(has_object(FILE_OF("0/2027-01-14.0")));

	/* After a reset of the store, no pass may follow, so the comparison must not wait for one. */
	write_znode(OP_SET, QUEUE "/done", "");
	update_record("{'archived_to':null}");
	run_cleanups();
}
END_TEST

/* name is SEGMENT/DAY.N. */
static void
put_spilled(const char *name, const char *lines)
{
	char *file = xasprintf(FILE_OF("%s"), name), *mark = xasprintf("spilled/%s", name), *text = unquote(lines);

	*strrchr(mark, '/') = '.';
	put_object(file, text, OLD_S);
	put_object(mark, "", OLD_S);
	free(file);
	free(mark);
	free(text);
}

static void
plant_old_spill(void)
{
	write_znode(OP_SET, QUEUE, NO_HISTORY);
	put_object(SPILL_STAMP, "", DAY_S);
	put_spilled("1/2027-01-10.0", RECORD("1.tttttttttttt", "10", ""));
}

START_TEST(spill_expires_but_a_stopped_history_stays)
{
	plant_old_spill();
	put_spilled("1/retried.0", "");
	put_spilled("2/2027-01-10.1", "");
	put_spilled("2/2027-01-14.0", "");
	put_spilled("2/retried.0", "");
	put_object(FILE_OF("2/2027-01-10.0"), "", OLD_S);
	put_object(FILE_OF("3/retried.0"), "", OLD_S);
	put_object("spilled/4.2027-01-10.0", "", DAY_S); /* its write has failed */
	put_object("spilled/4.2027-01-15.0", "", 60);
	put_object("spilled/foreign", "", OLD_S);
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "2/2027-01-10.0 2/2027-01-14.0 2/retried.0 3/retried.0");
	ck_assert_str_eq(list_objects("spilled/"), "2.2027-01-14.0 2.retried.0 4.2027-01-15.0 foreign");
	ck_assert_str_eq(get_string(read_record(), "history_since"), "2027-01-10T23:59:59.999Z");
	ck_assert(has_mark());
}
END_TEST

static const char *const sparing_settings[] = { "{'v':1,'retain_age':86400,'keep_history':'400d'}",
	"{'v':1,'retain_age':86400,'weight':'x'}", "{'v':1,'retain_age':86401}", "{'v':1,'keep_history':0}",
	"{'v':1,'retain_age':86400,'keep_history':86400}" };

/* Each setting is unreadable or new. */
START_TEST(change_of_the_settings_deletes_no_spill)
{
	plant_old_spill();
	write_znode(OP_SET, QUEUE, sparing_settings[_i]);
	run_cleanups();
	ck_assert(has_object(FILE_OF("1/2027-01-10.0")) && !has_object(SPILL_STAMP));
	ck_assert(has_object("spilled/1.2027-01-10.0") == (_i != COUNT(sparing_settings) - 1));
	ck_assert((*list_objects("expiry/") != '\0') == (_i >= 2));
}
END_TEST

START_TEST(setting_0_deletes_a_spill)
{
	plant_old_spill();
	write_znode(OP_SET, QUEUE, "{'v':1,'keep_history':0}");
	put_object("expiry/0", "", DAY_S);
	run_cleanups();
	ck_assert_str_eq(list_objects(""), "expiry/0");
}
END_TEST

START_TEST(no_fault_deletes_a_needed_spilled_record)
{
	plant_old_spill();
	put_spilled("0/2027-01-10.0", RECORD("0.aaaaaaaaaaaa", "10", ""));
	put_spilled("0/2027-01-10.1", RECORD("0.bbbbbbbbbbbb", "10", ""));
	put_object(FILE_OF("2/2027-01-10.0"), "", OLD_S);
	create_result(0, "aaaaaaaaaaaa");
	failing_operation = _i;
	run_one_cleanup();
	ck_assert(_i > 0 || operations < 2 * OPERATIONS_MAX_OF_CLEANUP);
	failing_operation = 0;
	put_object(SPILL_STAMP, "", DAY_S);
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "0/2027-01-10.0 2/2027-01-10.0");

	ck_assert_int_eq(do_op(OP_DELETE, QUEUE "/done/0/aaaaaaaaaaaa", NULL, 0), RC_OK);
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "2/2027-01-10.0");
	ck_assert_str_eq(list_objects("spilled/"), "");
}
END_TEST

START_TEST(wrong_clock_of_the_store_deletes_no_spill)
{
	plant_old_spill();
	put_spilled("1/2027-01-14.0", "");
	local_clock_error_ms = INT64_C(365000) * DAY_S;
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "1/2027-01-14.0");
}
END_TEST

/* The recent job r retries the old job f. No task has output or files, which would be another reason to read. */
START_TEST(records_last_as_long_as_the_last_try_of_their_job)
{
	plant_old_spill();
	if (_i == 1) {
		write_znode(OP_SET, QUEUE, "{'v':1,'retain_age':86400,'keep_history':86400}");
		put_object("expiry/86400", "", DAY_S);
	}
	put_spilled("1/2027-01-09.0", RECORD("1.ffffffffffff_1", "09", ""));
	put_spilled("1/2027-01-09.1", RECORD("1.oooooooooooo_1", "09", ""));
	put_spilled("2/2027-01-10.0", RECORD("2.ffffffffffff", "10", JOB("1", "")));
	put_spilled("2/2027-01-10.1", RECORD("2.oooooooooooo", "10", JOB("1", "")));
	put_spilled("3/2027-01-14.0", RECORD("3.rrrrrrrrrrrr", "14", JOB("3", ",'retry_of':'default.2.ffffffffffff'")));
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "1/2027-01-09.0 2/2027-01-10.0 3/2027-01-14.0");

	ensemble_jump(ensemble, 24 * HOUR_MS);
	run_cleanups();
	ck_assert_str_eq(list_objects("history/"), "");
}
END_TEST

/* ---- the horizon ---- */

START_TEST(horizon_covers_every_removal)
{
	static const struct {
		enum rc rc;
		int length, version;
		bool is_invalid;
		int64_t stated_ms, expected_ms;
	} cases[] = {
		{ RC_OK, 9, 1, false, 100, 100 },
		{ RC_OK, 9, 1, false, 0, 0 },
		{ RC_OK, 9, 1, false, -1, 500 }, /* the field is missing */
		{ RC_OK, 9, 1, true, 0, 500 },
		{ RC_OK, 9, 0, false, 100, 500 }, /* imported */
		{ RC_OK, 9, 0, false, 900, 900 },
		{ RC_OK, 0, 1, false, -1, 0 },
		{ RC_NOAUTH, 9, 1, false, 100, 0 },
	};

	for (int i = 0; i < COUNT(cases); i++) {
		const struct zk_reply done = { .rc = cases[i].rc,
			.bad = cases[i].is_invalid ? "invalid" : NULL,
			.stat = { .length = cases[i].length, .version = cases[i].version, .mtime_ms = 500 },
			.record.removals.horizon_ms = cases[i].stated_ms };

		ck_assert_msg(horizon_of(&done) == cases[i].expected_ms, "case %d", i);
	}
}
END_TEST

static TCase *
add_case(Suite *suite, const char *name)
{
	TCase *tcase = tcase_create(name);

	tcase_set_timeout(tcase, 60);
	tcase_add_checked_fixture(tcase, setup, stop_store);
	suite_add_tcase(suite, tcase);
	return tcase;
}

int
main(void)
{
	Suite *suite = suite_create("store_history");
	TCase *tcase = add_case(suite, "rules");

	tcase_add_test(tcase, file_expires_when_its_day_and_its_time_are_old);
	tcase_add_test(tcase, expired_labels_lose_no_records);
	tcase_add_test(tcase, foreign_objects_stay);
	tcase_add_test(tcase, setting_must_have_applied_for_a_day);
	tcase_add_test(tcase, failure_to_note_the_setting_is_logged);
	tcase_add_loop_test(tcase, failed_sweep_is_repeated_soon, 0, 2);
	tcase_add_test(tcase, file_that_is_restored_during_the_expiry_stays);
	tcase_add_test(tcase, setting_0_deletes_everything);
	tcase_add_loop_test(tcase, expiry_ends_at_the_first_failure, 1, 11);
	tcase_add_loop_test(tcase, lasting_refusal_ends_the_cleanup, 0, 4);
	tcase_add_test(tcase, cleanup_respects_the_day_for_corrections);
	tcase_add_test(tcase, deleted_history_is_recorded_again_later);
	tcase_add_test(tcase, slow_clock_of_the_store_delays_the_expiry);
	tcase_add_test(tcase, longer_keep_time_keeps_the_history);
	tcase_add_test(tcase, start_of_the_history_never_goes_back);
	tcase_add_test(tcase, only_the_first_working_instance_of_the_owner_deletes);
	tcase_add_test(tcase, expiry_leaves_a_new_queue_alone);
	tcase_add_test(tcase, loss_is_reported_once_for_its_days);
	tcase_add_test(tcase, files_of_distant_days_are_not_counted);
	tcase_add_test(tcase, oldest_day_of_the_longest_history_is_counted);
	tcase_add_test(tcase, comparison_across_midnight);
	tcase_add_test(tcase, day_of_a_reset_is_counted_again);
	tcase_add_test(tcase, restored_tree_is_noticed);
	tcase_add_test(tcase, matching_backups_of_both_sides_are_no_loss);
	tcase_add_test(tcase, failed_comparison_is_logged_and_repeated_later);
	tcase_add_loop_test(tcase, work_of_another_instance_is_no_loss, 0, COUNT(rivals));
	tcase_add_test(tcase, comparison_leaves_a_new_queue_alone);
	tcase_add_loop_test(tcase, queue_without_a_history_is_not_compared, 0, COUNT(other_settings));
	tcase_add_test(tcase, inventory_of_another_backend_is_not_compared);
	tcase_add_test(tcase, recent_files_of_a_running_pass_are_not_counted);
	tcase_add_test(tcase, pass_does_not_restore_a_dropped_mark);
	tcase_add_test(tcase, pass_from_before_a_restore_publishes_nothing);
	tcase_add_test(tcase, mark_is_not_published_for_another_space);
	tcase_add_test(tcase, pass_does_not_restore_the_dropped_mark_of_a_batch);
	tcase_add_test(tcase, slower_instance_does_not_lower_the_mark);
	tcase_add_test(tcase, mark_of_a_batch_stays_below_an_unreadable_result);
	tcase_add_test(tcase, result_that_is_removed_during_a_pass_is_no_loss);
	tcase_add_test(tcase, mark_stays_below_a_batch_that_has_failed);
	tcase_add_test(tcase, refused_mark_is_not_repeated_at_once);
	tcase_add_test(tcase, history_begins_again_in_another_backend);
	tcase_add_test(tcase, label_without_a_retry_is_not_recorded);
	tcase_add_test(tcase, first_pass_waits_for_the_space);
	tcase_add_test(tcase, queue_without_a_history_is_not_recorded);
	tcase_add_test(tcase, record_without_output_keeps_its_returned_files);
	tcase_add_test(tcase, earlier_try_may_be_only_in_zookeeper);
	tcase_add_test(tcase, records_of_a_deleted_queue_keep_nothing);
	tcase_add_test(tcase, unread_record_prevents_all_deletion);
	tcase_add_test(tcase, file_that_has_just_expired_keeps_nothing);
	tcase_add_loop_test(tcase, damage_matters_only_if_the_file_is_needed, 0, COUNT(damages));
	tcase_add_test(tcase, chain_of_retries_is_bounded);
	tcase_add_test(tcase, horizon_covers_every_removal);

	tcase = add_case(suite, "spill");
	tcase_add_test(tcase, only_a_request_starts_a_spill);
	tcase_add_test(tcase, leader_learns_the_time_of_a_spill);
	tcase_add_test(tcase, pass_reads_only_new_results_until_the_mark_is_dropped);
	tcase_add_test(tcase, pass_reads_all_results_after_a_restore);
	tcase_add_loop_test(tcase, no_fault_leaves_a_spilled_file_without_a_mark, 1, 4);
	tcase_add_loop_test(tcase, history_adopts_a_spill, 0, 3);
	tcase_add_test(tcase, lost_spilled_file_is_written_again);
	tcase_add_test(tcase, spill_expires_but_a_stopped_history_stays);
	tcase_add_loop_test(tcase, change_of_the_settings_deletes_no_spill, 0, COUNT(sparing_settings));
	tcase_add_test(tcase, setting_0_deletes_a_spill);
	tcase_add_loop_test(tcase, no_fault_deletes_a_needed_spilled_record, 0, 2 * OPERATIONS_MAX_OF_CLEANUP);
	tcase_add_test(tcase, wrong_clock_of_the_store_deletes_no_spill);
	tcase_add_loop_test(tcase, records_last_as_long_as_the_last_try_of_their_job, 0, 2);

	tcase = add_case(suite, "faults");
	tcase_add_loop_test(tcase, no_fault_deletes_early_or_unannounced, 0, FAULT_CASES);
	tcase_add_loop_test(tcase, no_fault_hides_or_invents_a_loss, 0, FAULT_CASES);
	tcase_add_loop_test(tcase, no_fault_lets_the_mark_pass_a_result, 0, FAULT_CASES);
	SRunner *runner = srunner_create(suite);

	srunner_run_all(runner, CK_ENV);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
