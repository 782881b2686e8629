/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON patches of the event stream. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "web/patch.h"

/* Makes an object so large that a patch is shorter than a replacement. */
#define PADDING "'pad':'..........................................................................................'"
#define ROW(id, n) "{'id':'" id "','n':" #n "," PADDING "}"

static json_t *
parse(const char *text)
{
	char *copy = strdup(text);

	for (char *at = copy; (at = strchr(at, '\''));)
		*at = '"';
	json_t *value = json_loads(copy, 0, NULL);
	ck_assert_msg(value, "invalid test data: %s", copy);
	free(copy);
	return value;
}

START_TEST(patches)
{
	static const struct {
		const char *from, *to, *patch;
	} cases[] = {
		{ "{'a':[1,{}]}", "{'a':[1,{}]}", "[]" },
		{ "{'a':1,'b':2}", "{'b':null,'c':3}",
		    "[{'op':'remove','path':'/a'},{'op':'replace','path':'/b','value':null},"
		    "{'op':'add','path':'/c','value':3}]" },
		{ "{'a/~':1}", "{'a/~':[]}", "[{'op':'replace','path':'/a~1~0','value':[]}]" },
		{ "{'a':[1,2,3]}", "{'a':[2,3,4]}", "[{'op':'replace','path':'/a','value':[2,3,4]}]" },
		{ "{'a':[" ROW("x", 1) "," ROW("y", 1) "," ROW("z", 1) "]}", "{'a':[" ROW("y", 1) "," ROW("z", 2) "]}",
		    "[{'op':'remove','path':'/a/0'},{'op':'replace','path':'/a/1/n','value':2}]" },
		{ "{'a':[{'id':'x'}," ROW("y", 1) "]}", "{'a':[{'id':'w'},{'id':'x'}," ROW("y", 1) "]}",
		    "[{'op':'add','path':'/a/0','value':{'id':'w'}}]" },
		{ "{'a':[" ROW("x", 1) ",{'id':'y'}]}", "{'a':[{'id':'y'}," ROW("x", 1) "]}",
		    "[{'op':'add','path':'/a/0','value':{'id':'y'}},{'op':'remove','path':'/a/2'}]" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		json_t *from = parse(cases[i].from), *to = parse(cases[i].to), *expected = parse(cases[i].patch);
		json_t *patch = patch_create(from, to);

		ck_assert_msg(json_equal(patch, expected), "case %zu: %s", i, json_dumps(patch, JSON_COMPACT));
		json_decref(from);
		json_decref(to);
		json_decref(expected);
		json_decref(patch);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("patch");
	TCase *tcase = tcase_create("patch");

	tcase_add_test(tcase, patches);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
