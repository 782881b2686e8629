/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the methods for named limits. */
#include "config.h"

#include "tests/lib/fixture.h"

static const char *
list_limits(void)
{
	ck_assert_int_eq(invoke("limit.list", "{}"), ZKQ_OK);
	return items_as("name max set running");
}

START_TEST(limits_of_tasks_and_operators)
{
	ck_assert_str_eq(list_limits(), "");
	make_worker(NULL);
	submit_one();
	claim(1);
	for (uint32_t run = 2; run <= 4; run++) {
		submit_json(run == 4 ? "'limits':{'db':3,'api':1}" : "'limits':{'db':3}");
		claim(run);
	}
	submit_one(); /* afterwards, our server knows the last claim */
	ck_assert_str_eq(list_limits(), "api:1:false:1 db:3:false:3");
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':0}"), ZKQ_OK);
	ck_assert_int_eq(invoke("limit.set", "{'name':'db','max':7}"), ZKQ_OK);
	ck_assert_int_eq(invoke("limit.set", "{'name':'later','max':2}"), ZKQ_OK);
	ck_assert_str_eq(list_limits(), "api:1:false:1 db:7:true:3 later:2:true:0");
	ck_assert_str_eq(items_as("queue"), "default - -");
	ck_assert_int_eq(invoke("limit.remove", "{'name':'later'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("limit.remove", "{'name':'db'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("limit.remove", "{'name':'db'}"), ZKQ_ENOENT);
	ck_assert_str_eq(list_limits(), "api:1:false:1 db:3:false:3");
}
END_TEST

static void
lose_only_first_reply(void)
{
	if (writes_sent && !client_connected(library_client()))
		ensemble_conf(ensemble)->lose_reply_ppm = 0;
}

START_TEST(removal_with_a_lost_reply)
{
	make("/zkq/limits/db", "{\"v\":1,\"max\":1}");
	ck_assert_str_eq(list_limits(), "db:1:true:0");
	ensemble_conf(ensemble)->lose_reply_ppm = 1000000;
	world = lose_only_first_reply;
	ck_assert_int_eq(invoke("limit.remove", "{'name':'db','timeout_seconds':60}"), ZKQ_OK);
	ck_assert_int_eq(writes_sent, 2);
}
END_TEST

int
main(void)
{
	return RUN_TESTS("limit", limits_of_tasks_and_operators, removal_with_a_lost_reply);
}
