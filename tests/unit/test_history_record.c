/* SPDX-License-Identifier: Apache-2.0 */
/* The records of the history, and the names of its files. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/json_numbers.h"
#include "core/util/alloc.h"
#include "lib/history/file.h"

#define ID "q.1.aaaaaaaaaaaa"
#define HEAD "{'v':1,'id':'" ID "',"

static char *
replace_quotes(const char *text)
{
	char *copy = strdup(text);

	for (char *at = strchr(copy, '\''); at; at = strchr(at, '\''))
		*at = '"';
	return copy;
}

static bool
make_record(const char *result, struct history_line *line)
{
	char *data = replace_quotes(result);
	struct task_id id;

	ck_assert(id_parse(ID, &id));
	const bool is_valid = history_make_record(&id, data, strlen(data), line);

	free(data);
	return is_valid;
}

START_TEST(records)
{
	static const struct {
		const char *result;
		const char *rest; /* what follows the key in its record; NULL = it is refused */
	} cases[] = {
		{ HEAD "'state':'done','run_seconds':0.1,'later':{'a':[1]}}",
		    "'state':'done','run_seconds':0.1,'later':{'a':[1]}}" },
		{ HEAD "'state':'failed','task':{'argv':['x'],'env':{'A':'b'},'stdin':'c','later':1,'item':'i',"
		       "'return':['o'],'lineage':{'try':2,'args':['d'],'corrections':{'env':{'A':'e'}}}}}",
		    "'state':'failed','task_excerpt':{'item':'i','return':['o'],'lineage':{'try':2}}}" },
		{ HEAD "'state':'failed','task_base64':'eA=='}", "'state':'failed'}" },
		{ HEAD "'state':'failed','job':{'size':1,'data':{'parts':[[1,1]],'shared':{'env':{'A':'b'}},'sig':'s',"
		       "'stages':[{'numbers':'1','items':['i'],'task':{'label':'l','shell':'x'}}]}}}",
		    "'state':'failed','job':{'size':1,'data':{'parts':[[1,1]],"
		    "'outline':[{'numbers':'1','task':{'label':'l'}}]}}}" },
		/* No content of a result forges a line, an id or a hash. */
		{ "{\n'state':'done',\n'result_hash':'0000000000000000','id':'" ID "','v':1}\n", "'state':'done'}" },
		{ HEAD "'state':'done'}\n{'v':1,'id':'q.1.bbbbbbbbbbbb','state':'done'}", NULL },
		{ HEAD "'state':'done','id':'q.1.bbbbbbbbbbbb'}", NULL },
		{ "{'v':1,'id':'other.1.aaaaaaaaaaaa','state':'done'}", NULL },
		{ "{'v':1,'id':'q.2.aaaaaaaaaaaa','state':'done'}", NULL },
		{ HEAD "'state':'running'}", NULL },
		{ "", NULL },
		/* The largest double exceeds its range when it is rounded. */
		{ HEAD "'state':'done','later':1.7976931348623157e308}", NULL },
		{ HEAD "'state':'failed','task':{'name':'n','lineage':{'kept':1.7976931348623157e308}}}",
		    "'state':'failed','task_excerpt':{'name':'n'}}" },
		{ HEAD "'state':'failed','task':{'cpus':0.5,'needs':[-1.7976931348623157e308],'lineage':{'try':2}}}",
		    "'state':'failed','task_excerpt':{'cpus':0.5,'lineage':{'try':2}}}" },
		{ HEAD "'state':'failed','job':{'size':1,"
		       "'data':{'stages':[{'numbers':'1','offset':1.7976931348623157e308}]}}}",
		    "'state':'failed','job':{'size':1,'data':{'outline':[{'numbers':'1','task':{}}]}}}" },
		/* A row has one element of "kept", with no more members than the row. */
		{ HEAD "'state':'failed','job':{'size':1},'task':{'lineage':{'kept':[{'numbers':'1'}]}}}",
		    "'state':'failed','job':{'size':1},'task_excerpt':{}}" },
		{ HEAD "'state':'failed','job':{'size':1,'data':{}},'task':{'lineage':{"
		       "'digests':[{'numbers':'1'},{'numbers':'2-3'}],"
		       "'kept':[{'numbers':'2','given_up':{'numbers':'2,4,6','by':'u'}},{'numbers':'3'}]}}}",
		    "'state':'failed','job':{'size':1,'data':{}},'task_excerpt':{'lineage':{"
		    "'digests':[{'numbers':'1'},{'numbers':'2-3'}],'kept':[{'numbers':'2','given_up':{'by':'u'}}]}}}" },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		struct history_line line;
		struct history_key key;

		ck_assert_msg(make_record(cases[i].result, &line) == (cases[i].rest != NULL), "%s", cases[i].result);
		if (!cases[i].rest)
			continue;
		char *rest = replace_quotes(cases[i].rest);

		ck_assert(history_parse_key(line.text, line.len, &key));
		ck_assert_str_eq(key.hash, line.key.hash);
		ck_assert_str_ne(key.hash, "0000000000000000");
		ck_assert_str_eq(strstr(line.text, key.hash) + strlen(key.hash) + strlen("\","), rest);
		free(rest);
		free(line.text);
	}
}
END_TEST

#define IDENTITY "'name':'n','by':'u','schedule':'s','resources':{'r':1}"

START_TEST(large_parts_are_left_out)
{
	/* The text before and after a long string. Each begins within the definition. */
	static const char *const places[][2] = {
		{ "'lineage':{'kept':[", "]}}" },
		{ "'lineage':{'first_try':", "}}" },
		{ "'lineage':{'digests':[{'numbers':'1-99999'}],'kept':[", "]}},'job':{'size':1,'data':{}}" },
		{ "'lineage':{'digests':[{'numbers':'1','stage':", "}]}},'job':{'size':1,'data':{}}" },
		{ "'retry_of':", "}" },
		{ "'removed_workers':", "}" },
		{ "'return':[", "]}" },
		{ "'v':1},'reason':", "" },
		{ "'v':1},'return_spec':{'return':[", "]}" },
		{ "'v':1},'job':{'size':1,'data':{'retry_of':", "}}" },
	};
	char *identity = replace_quotes(IDENTITY);

	for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
		char *result = xasprintf(HEAD "'state':'failed','task':{" IDENTITY ",%s'%20000s'%s}", places[i][0], "x",
		    places[i][1]);
		struct history_line line;

		ck_assert_msg(make_record(result, &line) && line.len < 300 && strstr(line.text, identity), "%s",
		    places[i][0]);
		free(line.text);
		free(result);
	}
	free(identity);
}
END_TEST

#define END_OF_LINEAGE "}},'job':{'size':1,'data':{"

START_TEST(many_stages_make_no_room_for_junk)
{
	/* The text before and after a long string. Each begins within the lineage. */
	static const char *const places[][2] = {
		{ "'first_try':", END_OF_LINEAGE },
		{ "'try':[", "]" END_OF_LINEAGE },
		{ "'kept':", END_OF_LINEAGE },
		{ "'kept':[{'numbers':", "}]" END_OF_LINEAGE },
		{ "'kept':[{'numbers':'1','junk':", "}]" END_OF_LINEAGE },
		{ "'kept':[{'numbers':'1','stage':", "}]" END_OF_LINEAGE },
		{ "'kept':[{'numbers':'1','given_up':{'names':", "}}]" END_OF_LINEAGE },
		{ "'try':2" END_OF_LINEAGE "'outline':[{'numbers':", "}]" },
		{ "'try':2" END_OF_LINEAGE "'outline':[{'numbers':'2','offset':", "}]" },
		{ "'try':2" END_OF_LINEAGE "'outline':[{'numbers':'2','task':{'needs':", "}}]" },
		{ "'try':2" END_OF_LINEAGE "'stages':[{'numbers':'2','task':{'description':", "}}]" },
	};
	char rows[LINEAGE_ROWS_MAX * sizeof ",{'numbers':'500'}"];
	size_t len = 0;

	for (int i = 1; i <= LINEAGE_ROWS_MAX; i++)
		len += (size_t)snprintf(rows + len, sizeof rows - len, "%s{'numbers':'%d'}", len ? "," : "", i);
	for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
		/* The junk is a number with leading zeros, which is also a well-formed list of members. */
		char *result = xasprintf(HEAD "'state':'failed','task':{'lineage':{'digests':[%s],%s'%01000d'%s}}}",
		    rows, places[i][0], 1, places[i][1]);
		struct history_line line;

		ck_assert_msg(make_record(result, &line) && line.len > len && line.len < len + 300, "%s", places[i][0]);
		free(line.text);
		free(result);
	}
}
END_TEST

/* Returns a new string with the members 1, 3, 5 and so on. */
static char *
list_odd_numbers(int count)
{
	char *text = xmalloc((size_t)count * sizeof ",9999999");
	size_t len = 0;

	for (int i = 0; i < count; i++)
		len += (size_t)sprintf(text + len, "%s%d", i ? "," : "", 2 * i + 1);
	return text;
}

#define JOB_HEAD HEAD "'state':'failed','name':'n',"
#define SMALL_OUTLINE "'outline':[{'numbers':'1','task':{'label':'l'}}]"

START_TEST(spilled_record_is_bounded)
{
	/* The text before and after a long list, and a part that must stay. */
	static const char *const places[][3] = {
		{ "'job':{'size':1,'members':{'failed':'1'},'data':{'outline':[{'numbers':", "}]}}", "'failed':'1'" },
		{ "'job':{'size':1,'data':{" SMALL_OUTLINE "},'members':{'failed':", "}}", SMALL_OUTLINE },
		{ "'job':{'size':1,'data':{'parts':[[1,1]],'numbers':", "}}", "'parts':[[1,1]]" },
		{ "'job':{'size':1,'data':{}},'task':{'lineage':{'try':2,'digests':[{'numbers':", "}]}}", "'try':2" },
		{ "'job':{'size':1,'data':{}},'task':{'lineage':{'digests':[{'numbers':'1-99999'}],'kept':[{'numbers':",
		    "}]}}", "'digests':[{'numbers':'1-99999'}]" },
		{ "'attempts':[{'attempt':1,'state':'failed','reason':", "}]", "'name':'n'" },
		{ "'junk':", "", NULL },
	};
	char *numbers = list_odd_numbers(20000);
	struct task_id id;

	ck_assert(id_parse(ID, &id));
	for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
		char *quoted = xasprintf(JOB_HEAD "%s'%s'%s}", places[i][0], numbers, places[i][1]);
		char *result = replace_quotes(quoted), *kept = replace_quotes(places[i][2] ? places[i][2] : "");
		struct history_line whole, spilled;

		ck_assert(history_make_record(&id, result, strlen(result), &whole));
		ck_assert_msg(whole.len > SPILLED_LINE_MAX, "%s", places[i][0]);
		ck_assert(history_make_spilled_record(&id, result, strlen(result), &spilled) == (places[i][2] != NULL));
		ck_assert_msg(!spilled.text || (spilled.len < 400 && strstr(spilled.text, kept)), "%s", places[i][0]);
		ck_assert_str_eq(spilled.key.hash, whole.key.hash);
		free(whole.text);
		free(spilled.text);
		free(kept);
		free(result);
		free(quoted);
	}
	free(numbers);
}
END_TEST

START_TEST(spilled_record_loses_only_what_does_not_fit)
{
	char *numbers = list_odd_numbers(8000);
	char *quoted = xasprintf(JOB_HEAD "'job':{'size':1,'data':{'numbers':'%s','outline':[{'numbers':'%s'}]}}}",
	    numbers, numbers);
	char *result = replace_quotes(quoted);
	struct history_line line;
	struct task_id id;

	ck_assert(id_parse(ID, &id) && history_make_spilled_record(&id, result, strlen(result), &line));
	ck_assert(strstr(line.text, numbers) && !strstr(line.text, "outline"));
	free(line.text);
	free(result);
	free(quoted);
	free(numbers);
}
END_TEST

START_TEST(hash_covers_the_omitted_definition)
{
	struct history_line one, other;

	ck_assert(make_record(HEAD "'state':'failed','task':{'argv':['a']}}", &one));
	ck_assert(make_record(HEAD "'state':'failed','task':{'argv':['b']}}", &other));
	ck_assert_str_ne(one.key.hash, other.key.hash);
	free(one.text);
	free(other.text);
}
END_TEST

START_TEST(file_names)
{
	static const char *const invalid[] = { "1/2026-02-30.0.jsonl.gz", "01/2026-03-01.0.jsonl.gz",
		"4294967296/retried.0.jsonl.gz", "1/other.0.jsonl.gz", "1/retried.-1.jsonl.gz", "1/retried.0.jsonl",
		"../1/retried.0.jsonl.gz", "" };
	struct history_line line;
	struct history_file file;
	char name[HISTORY_NAME_SIZE];

	ck_assert(make_record(HEAD "'state':'done','ended':'2026-03-01T23:59:59.999Z','at':'2026-03-02T00:00:00Z'}",
	    &line));
	free(line.text);
	ck_assert_str_eq(history_write_name(&(struct history_file){ 7, line.day, 12 }, name),
	    "7/2026-03-01.12.jsonl.gz");
	ck_assert(history_parse_name(name, &file) && file.seg == 7 && file.day == line.day && file.number == 12);
	ck_assert(history_parse_name("0/retried.0.jsonl.gz", &file) && file.day == HISTORY_LABELS);
	for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
		ck_assert_msg(!history_parse_name(invalid[i], &file), "%s", invalid[i]);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("history_record");
	TCase *tcase = tcase_create("history_record");

	tcase_add_test(tcase, records);
	tcase_add_test(tcase, large_parts_are_left_out);
	tcase_add_test(tcase, many_stages_make_no_room_for_junk);
	tcase_add_test(tcase, spilled_record_is_bounded);
	tcase_add_test(tcase, spilled_record_loses_only_what_does_not_fit);
	tcase_add_test(tcase, hash_covers_the_omitted_definition);
	tcase_add_test(tcase, file_names);
	suite_add_tcase(suite, tcase);
	SRunner *runner = srunner_create(suite);
	srunner_run_all(runner, CK_NORMAL);
	const int failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
