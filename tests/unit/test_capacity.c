/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the parsing and validation of a worker's configured resources and labels. */
#include <check.h>
#include <stdlib.h>

#include "workerd/common/capacity.h"
#include "workerd/root/runner/attempt/gpus.h"

static struct capacity capacity;

static void
read_lists(const char *resources, const char *more, const char *labels)
{
	struct option_list lists[2] = { { 0 } };

	capacity_free(&capacity);
	option_list_add(&lists[0], resources);
	if (more)
		option_list_add(&lists[0], more);
	option_list_add(&lists[1], labels);
	ck_assert_ptr_null(capacity_read(&lists[0], &lists[1], &capacity));
	option_list_free(&lists[0]);
	option_list_free(&lists[1]);
}

START_TEST(reads_resources_and_labels)
{
	read_lists("gpu[0,GPU-7a:1],licence(0.25)", "licence(2.5),disk(1000000)", "zone=eu,ssd,zone=us");

	ck_assert_int_eq(capacity.resource_count, 4);
	ck_assert_str_eq(capacity.resources[0].name, "mem");
	ck_assert_int_gt(capacity.resources[0].amount, 1 << 20); /* the machine's */
	ck_assert_str_eq(capacity.resources[1].name, "gpu");
	ck_assert_int_eq(capacity.resources[1].amount, 2 * UNIT);
	ck_assert_str_eq(capacity.resources[1].units[1], "GPU-7a:1");
	ck_assert_int_eq(capacity.resources[2].amount, 2500);
	ck_assert_ptr_null(capacity.resources[2].units);
	ck_assert_int_eq(capacity.resources[3].amount, 1000000LL * UNIT);
	ck_assert_int_eq(capacity.labels.count, 2);
	ck_assert_str_eq(capacity.labels.list[0].name, "ssd");
	ck_assert_str_eq(capacity.labels.list[0].value, "");
	ck_assert_str_eq(capacity.labels.list[1].value, "us");
	read_lists("mem(12G)", NULL, "a");
	ck_assert_int_eq(capacity.resource_count, 1);
	ck_assert_int_eq(capacity.resources[0].amount, 12LL << 30);
	read_lists("gpu[8-11,GPU-7]", NULL, "a");
	ck_assert_int_eq(capacity.resources[1].amount, 5 * UNIT);
	ck_assert_str_eq(capacity.resources[1].units[0], "8");
	ck_assert_str_eq(capacity.resources[1].units[3], "11");
	ck_assert_str_eq(capacity.resources[1].units[4], "GPU-7");
	capacity_free(&capacity);
}
END_TEST

static const struct {
	const char *configured;
	int detected, offered;
	const char *last_device;
	bool has_gpus;
	const char *variable; /* the worker's CUDA_VISIBLE_DEVICES */
	bool warns;
} gpu_cases[] = {
	{ "mem(1G)", 0, 0, NULL, false, NULL, false },
	{ "mem(1G)", 3, 3, "2", true, NULL, false },
	{ "mem(1G),gpu[4,7]", 3, 2, "7", true, NULL, false },
	{ "mem(1G),gpu(2)", 0, 2, "1", true, NULL, false },
	{ "mem(1G),gpu(0)", 3, 0, NULL, true, NULL, false },
	{ "mem(1G)", 4, 2, "3", true, "2,3", false },
	{ "mem(1G)", 4, 2, "1", true, "3, 01", false },
	{ "mem(1G)", 4, 0, NULL, true, "", false },
	{ "mem(1G)", 4, 0, NULL, true, "-1", false },
	{ "mem(1G)", 4, 0, NULL, true, "NoDevFiles", false },
	{ "mem(1G)", 4, 0, NULL, true, "1-3", false },
	{ "mem(1G)", 4, 2, "2", true, "0,2,-1,1", false },
	{ "mem(1G)", 4, 1, "3", true, "3,4,0", false },
	{ "mem(1G)", 4, 1, "1", true, "1,1,2", false },
	{ "mem(1G)", 4, 1, "1", true, "1,", false },
	{ "mem(1G)", 4, 2, "GPU-91c2", true, "GPU-5f3a,GPU-91c2", false },
	{ "mem(1G)", 1, 2, "MIG-GPU-5f3a/2/0", true, "MIG-7b,MIG-GPU-5f3a/2/0", false },
	{ "mem(1G)", 4, 1, "2", true, "2,GPU-a b", true },
	{ "mem(1G)", 0, 0, NULL, true, "2,3", false },
	{ "mem(1G),gpu(2)", 0, 2, "3", true, "2,3", false },
	{ "mem(1G),gpu(1)", 4, 1, "2", true, "2,3", false },
	{ "mem(1G),gpu(4)", 4, 2, "3", true, "2,3", true },
	{ "mem(1G),gpu(2)", 4, 0, NULL, true, "", true },
	{ "mem(1G),gpu(0)", 4, 0, NULL, true, "2,3", false },
	{ "mem(1G),gpu[3]", 4, 1, "3", true, "2,3", false },
	{ "mem(1G),gpu[0-2]", 4, 1, "2", true, "2,3", true },
};

START_TEST(adds_detected_gpus)
{
	const char *configured = gpu_cases[_i].configured;
	const int offered = gpu_cases[_i].offered;

	ck_assert_ptr_null(capacity_read(&(struct option_list){ &configured, 1 }, &(struct option_list){ 0 },
	    &capacity));
	unsetenv("CUDA_VISIBLE_DEVICES");
	unsetenv("HIP_VISIBLE_DEVICES");
	unsetenv("ROCR_VISIBLE_DEVICES");
	if (gpu_cases[_i].variable)
		setenv("CUDA_VISIBLE_DEVICES", gpu_cases[_i].variable, 1);
	const char *given = gpus_given(&capacity.arena, gpu_cases[_i].detected);
	ck_assert_int_eq(capacity_add_gpus(&capacity, gpu_cases[_i].detected, given) != NULL, gpu_cases[_i].warns);
	ck_assert_int_eq(capacity.has_gpus, gpu_cases[_i].has_gpus);
	ck_assert_int_eq(capacity.resource_count, offered ? 2 : 1);
	if (offered) {
		ck_assert_int_eq(capacity.resources[1].amount, offered * UNIT);
		ck_assert_str_eq(capacity.resources[1].units[offered - 1], gpu_cases[_i].last_device);
	}
	capacity_free(&capacity);
}
END_TEST

/* Without gpus_count(), no AMD device is known. */
START_TEST(nvidia_devices_get_only_their_variables)
{
	struct arena arena = { 0 };

	unsetenv("CUDA_DEVICE_ORDER");
	const char *const *list = gpus_variables(&arena, &(struct grant){ 0 });
	ck_assert_str_eq(list[0], "CUDA_VISIBLE_DEVICES=");
	ck_assert_str_eq(list[1], "CUDA_DEVICE_ORDER=PCI_BUS_ID");
	ck_assert_ptr_null(list[2]);
	arena_free(&arena);
}
END_TEST

static const char *const bad_resources[] = {
	"",
	",",
	"gpu",
	"gpu(",
	"gpu()",
	"gpu[]",
	"gpu[0",
	"gpu[0,0]",
	"gpu[0,,1]",
	"gpu[a b]",
	"licence(0)",
	"licence(1.0001)",
	"licence(1000001)",
	"gpu(0.5)",
	"gpu(257)",
	"gpu(-1)",
	"gpu(1.0001)",
	"gpu(1e3)",
	"gpu(nan)",
	"gpu(1.)x",
	"gpu(1000001)",
	"gpu(99999999999999999999)",
	"GPU(1)",
	"7(1)",
	"(1)",
	"gpu(1),",
	"gpu(1)licence(2)",
	"mem(0)",
	"gpu[3-0]",
	"gpu[0-256]",
	"gpu[0-2,1]",
	"gpu[0-9999999999]",
	"cpus(3)",
	"slots(2)",
	"mem[1]",
	"mem(x)",
	"mem(-5G)",
	"a(1),b(1),c(1),d(1),e(1),f(1),g(1),h(1),i(1),j(1),k(1),l(1),m(1),n(1),o(1),p(1),q(1)",
};

START_TEST(refuses_resources)
{
	ck_assert_msg(capacity_check_resources(bad_resources[_i]) != NULL, "%s", bad_resources[_i]);
}
END_TEST

static const char *const bad_labels[] = { "", "=", "=eu", "Zone=eu", "zone=eu,", "zone=e u", "zone==eu", "zone=eu=us",
	"host=a", "cores=4", "a2345678901234567890123456789012x",
	"z=12345678901234567890123456789012345678901234567890123456789012345" };

START_TEST(refuses_labels)
{
	ck_assert_msg(capacity_check_labels(bad_labels[_i]) != NULL, "%s", bad_labels[_i]);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("capacity");
	TCase *tcase = tcase_create("capacity");
	SRunner *runner = srunner_create(suite);

	tcase_add_test(tcase, reads_resources_and_labels);
	tcase_add_loop_test(tcase, adds_detected_gpus, 0, sizeof gpu_cases / sizeof *gpu_cases);
	tcase_add_test(tcase, nvidia_devices_get_only_their_variables);
	tcase_add_loop_test(tcase, refuses_resources, 0, sizeof bad_resources / sizeof *bad_resources);
	tcase_add_loop_test(tcase, refuses_labels, 0, sizeof bad_labels / sizeof *bad_labels);
	suite_add_tcase(suite, tcase);
	srunner_run_all(runner, CK_ENV);
	int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
