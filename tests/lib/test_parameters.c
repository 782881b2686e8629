/* SPDX-License-Identifier: Apache-2.0 */
/* The declaration of parameters and the rules for their values, at each limit that zkq-runbooks(7) states. */
#include "config.h"

#include <ctype.h>

#include "codec/template.h"
#include "tests/lib/runs.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define ACCEPTED "accepted"
#define TASK "'task':{'argv':['true']}"
#define FREE_TEXT "{'name':'T','pattern':'.*'}"
#define AS_CODE "inside a longer argument"

static void
check_answer(int error, const char *request, const char *expected)
{
	const char *answer = error == ZKQ_OK ? ACCEPTED : zkq_last_error();

	ck_assert_msg(strstr(answer, expected), "%.200s: expected '%s', got '%.300s'", request, expected, answer);
}

static void
check_job(const char *members, const char *expected)
{
	check_answer(invoke("schedule.set", "{'name':'job','times':'never','zone':'UTC',%s}", members), members,
	    expected);
}

static void
check_declaration(const char *parameters, const char *definition, const char *expected)
{
	check_job(text_of("'parameters':[%s],%s", parameters, definition), expected);
}

static void
check_values(const char *values, const char *expected)
{
	check_answer(invoke("schedule.run", "{'name':'job','env':{%s},'dry_run':true}", values), values, expected);
}

static const char *
error_member(const char *key)
{
	return get_string_or(json_object_get(reply, "error"), key, "-");
}

static const char *
repeat(const char *text, int count)
{
	const char *all = "";

	while (count-- > 0)
		all = text_of("%s%s", all, text);
	return all;
}

/* Returns the numbers from 1 to count, each between two texts, as a list. */
static const char *
enumerate(const char *before, const char *after, int count)
{
	const char *list = "";

	for (int i = 1; i <= count; i++)
		list = text_of("%s%s%s%d%s", list, i > 1 ? "," : "", before, i, after);
	return list;
}

/* ---- declarations ---- */

START_TEST(declarations)
{
	const char *const rows[][2] = {
		{ "{'name':'a_1'},{'name':'_'},{'name':'PATHS'},{'name':'BASH'},{'name':'OLD_X'}", ACCEPTED },
		{ text_of("{'name':'%s'}", repeat("A", 48)), ACCEPTED },
		{ text_of("{'name':'%s'}", repeat("A", 49)), "at most 48 letters" },
		{ "{'name':''}", "at most 48 letters" },
		{ "{}", "at most 48 letters" },
		{ "{'name':'0A'}", "not begin with a digit" },
		{ "{'name':'9A'}", "not begin with a digit" },
		{ "{'name':'A-B','choices':['a']}", "letters, digits and underscores" },
		{ "{'name':'A'},{'name':'B'},{'name':'A'}", "A: declared twice" },
		{ "{'name':'A'},{'name':'A','choices':[]}", "A: choices: must be a list" },
		{ enumerate("{'name':'P", "'}", 20), ACCEPTED },
		{ enumerate("{'name':'P", "'}", 21), "at most 20" },
		{ "{'name':'A','type':'int'}", "type: unknown field" },
		{ "{'name':'A','default':7}", "default: must be a string" },
		{ "{'name':'A','pattern':'a\\u0000b'}", "must" },
		{ text_of("{'name':'A','description':'%s'}", repeat("d", 512)), ACCEPTED },
		{ text_of("{'name':'A','description':'%s'}", repeat("d", 513)), "at most 512 bytes" },
		{ "{'name':'A','description':'a\\nb'}", ACCEPTED },
		{ "{'name':'A','description':'a\\tb'}", "printable text" },
		{ text_of("{'name':'A','choices':[%s]}", enumerate("'c", "'", 200)), ACCEPTED },
		{ text_of("{'name':'A','choices':[%s]}", enumerate("'c", "'", 201)), "1 to 200 values" },
		{ "{'name':'A','choices':'a'}", "1 to 200 values" },
		{ "{'name':'A','choices':['a',1]}", "each must be a string" },
		{ "{'name':'A','choices':['a','b\\tc']}", "each must not contain control characters" },
		{ "{'name':'A','choices':['{}']}", "each must not contain '{'" },
		{ "{'name':'A','choices':['a'],'pattern':'a'}", "cannot be combined" },
		{ "{'name':'A','pattern':'(a)'}", "pattern: groups" },
		{ "{'name':'A','pattern':'[0-9]+','default':''}", ACCEPTED },
		{ "{'name':'A','pattern':'[0-9]+','default':'x'}", "default: must match" },
		{ "{'name':'A','pattern':'.*','default':'{}'}", "default: must not contain" },
		{ "{'name':'A','choices':['a','b'],'default':'b'}", ACCEPTED },
		{ "{'name':'A','choices':['a','b'],'default':'c'}", "default: must be one of a, b" },
		{ "{'name':'A','default':'a b'}", "default: must be one word" },
		{ "{'name':'A','default':'a b'}", "for other text, give it a pattern" },
	};
	static const char *const reserved[] = { "BASHOPTS", "HOME", "IFS", "PATH", "PS4", "SHELLOPTS", "BASH_ENV",
		"LD_PRELOAD", "ZKQ_DATE" };

	for (size_t i = 0; i < COUNT(rows); i++)
		check_declaration(rows[i][0], TASK, rows[i][1]);
	for (size_t i = 0; i < COUNT(reserved); i++)
		check_declaration(text_of("{'name':'%s'}", reserved[i]), TASK, "choose another name");
	ck_assert_str_eq(error_member("field"), "parameters");
}
END_TEST

START_TEST(parameters_and_the_rest_of_the_job)
{
	static const char *const rows[][3] = {
		{ "{'name':'A'},{'name':'B'}", "'task':{'argv':['true'],'secrets':['B']}",
		    "B: a secret has this name" },
		{ "{'name':'A'}",
		    "'job':{'tasks':[{'label':'a','argv':['true']},{'label':'b','argv':['true'],'secrets':['A']}]}",
		    "A: a secret has this name" },
		{ "{'name':'A','default':'a'}", TASK ",'options':{'env':{'A':'a'}}", ACCEPTED },
		{ "{'name':'A','default':'a'}", TASK ",'options':{'env':{'A':'b'}}", "A is a parameter" },
		{ "{'name':'A'}", TASK ",'options':{'env':{'A':'b'}}", "A is a parameter" },
		{ "{'name':'A','default':'a'}", TASK ",'options':{'override_env':{'A':'b'}}", "replaces its default" },
	};

	for (size_t i = 0; i < COUNT(rows); i++)
		check_declaration(rows[i][0], rows[i][1], rows[i][2]);
	check_answer(invoke("schedule.set", "{'name':'job','times':'@daily','parameters':[{'name':'A'}]," TASK "}"),
	    "times", "A: needs a default");
}
END_TEST

static const char *
command(const char *argv, const char *env)
{
	return text_of("'task':{'expand_variables':true,'argv':[%s],'env':{%s}}", argv, env);
}

START_TEST(free_text_cannot_become_code)
{
	static const char *const rows[][3] = {
		{ "'echo','${zkq:T}'", "", ACCEPTED },
		{ "'echo','=${zkq:TT}','${zkq:U}x'", "'TT':'x','U':'${zkq:TT}'", ACCEPTED },
		{ "'echo','${zkq:T}'", "'U':null", ACCEPTED },
		{ "'echo','${zkq:T}','=${zkq:T}'", "", AS_CODE },
		{ "'echo','${zkq:U}${zkq:T}'", "'U':'x'", AS_CODE },
		{ "'echo','${zkq:U}'", "'U':'${zkq:T}'", AS_CODE },
		{ "'sh','-c','${zkq:T}'", "", AS_CODE },
		{ "'ssh','host','echo','${zkq:T}'", "", AS_CODE },
	};

	for (size_t i = 0; i < COUNT(rows); i++) {
		check_declaration(FREE_TEXT, command(rows[i][0], rows[i][1]), rows[i][2]);
		check_declaration("{'name':'T'}", command(rows[i][0], rows[i][1]), ACCEPTED);
	}
	check_declaration(FREE_TEXT, "'task':{'argv':['echo','=${zkq:T}']}", ACCEPTED);
	check_declaration("{'name':'T','pattern':'[a-z ]+'}", command("'echo','=${zkq:T}'", ""), ACCEPTED);
	for (const char *character = "$`'\";&|<>()"; *character; character++)
		check_declaration(text_of("{'name':'T','pattern':'a[\\u%04x]'}", *character),
		    command("'echo','=${zkq:T}'", ""), AS_CODE);

	/* The longest chain that a worker follows, in the order that needs the most passes. */
	const char *chain = text_of("'V%02d':'${zkq:T}'", TEMPLATE_VARIABLE_DEPTH_MAX);

	for (int i = TEMPLATE_VARIABLE_DEPTH_MAX - 1; i > 0; i--)
		chain = text_of("'V%02d':'${zkq:V%02d}',%s", i, i + 1, chain);
	check_declaration(FREE_TEXT, command("'echo','${zkq:V01}'", chain), AS_CODE);
}
END_TEST

START_TEST(parameters_change_without_the_command)
{
	check_declaration("{'name':'A','default':'old'}", command("'echo','=${zkq:T}'", "'T':'x'"), ACCEPTED);
	check_job("'parameters':[" FREE_TEXT "]", AS_CODE);
	check_job("'parameters':[{'name':'A','default':'new'}]", ACCEPTED);
	check_job("'overlap':'queue'", ACCEPTED);
	ck_assert_int_eq(invoke("schedule.run", "{'name':'job'}"), ZKQ_OK);
	ck_assert_int_eq(invoke("task.get", "{'ids':['%s']}", get_string(reply, "id")), ZKQ_OK);
	ck_assert_str_eq(items_as("task.env.A"), "new");
	check_values("'B':'1'", "has no parameter B");
}
END_TEST

START_TEST(settings_of_stored_jobs)
{
	static const char *const rows[][2] = {
		{ TASK ",'follows':'other'", "cannot wait for another schedule" },
		{ TASK ",'start_within_seconds':60", "its runs cannot be late" },
		{ TASK ",'overlap':'replace'", "replaces no run" },
		{ "'job':{'all_workers':true,'tasks':[{'argv':['a']},{'argv':['b']}]}", "exactly one task" },
		{ "'job':{'all_workers':true,'tasks':['a']}", "exactly one task" },
		{ "'job':{'all_workers':true,'tasks':[{'argv':['a'],'description':'d'}]}", "to the job and not" },
		{ "'job':{'all_workers':true,'tasks':[{'argv':['a'],'name':'n'}]}", ACCEPTED },
		{ "'job':{'all_workers':true,'max_running':1,'tasks':[{'argv':['a'],'retries':1}]}", "rolling run" },
		{ "'job':{'drained':true,'tasks':[{'argv':['a']}]}", "requires all_workers" },
	};

	for (size_t i = 0; i < COUNT(rows); i++)
		check_job(rows[i][0], rows[i][1]);
}
END_TEST

START_TEST(no_limit_is_the_default_on_all_workers)
{
	check_job("'job':{'all_workers':true,'tasks':[{'argv':['a']}]}", ACCEPTED);
	check_job("'job':{'all_workers':true,'max_running':0,'tasks':[{'argv':['a']}]}", ACCEPTED);
	ck_assert(!get_bool(reply, "changed"));
}
END_TEST

/* ---- values ---- */

START_TEST(values)
{
	const char *const rows[][2] = {
		{ "'WORD':'Az09_.@+-'", ACCEPTED },
		{ "'WORD':'7'", ACCEPTED },
		{ "'WORD':''", "one word" },
		{ "'WORD':'-rf'", "one word" },
		{ "'WORD':'..'", "one word" },
		{ "'WORD':'_a'", "one word" },
		{ "'CHOICE':'b c'", ACCEPTED },
		{ "'CHOICE':'TOKEN'", ACCEPTED },
		{ "'CHOICE':'b'", "must be one of a, b c, TOKEN" },
		{ "'CHOICE':'ab'", "must be one of" },
		{ "'CHOICE':'A'", "must be one of" },
		{ "'CHOICE':''", "must be one of" },
		{ "'NUMBER':''", ACCEPTED },
		{ "'NUMBER':'12'", ACCEPTED },
		{ "'NUMBER':'12x'", "NUMBER must match the pattern [0-9]+, so it cannot contain 'x'" },
		{ "'NUMBER':'1 x'", "cannot contain a space" },
		{ "'NUMBER':'1\\u00ebx'", "cannot contain '\xc3\xab' (U+00EB)" },
		{ "'NUMBER':'1\\u202e'", "cannot contain the character U+202E" },
		{ "'WORD':'a/b'", "letter or digit, so it cannot contain '/'" },
		{ "'NUMBER':null", "must be a string" },
		{ "'TEXT':' ~}\\u00e9'", ACCEPTED },
		{ "'TEXT':'\\u001f'", "control characters" },
		{ "'TEXT':'a\\u007f'", "control characters" },
		{ "'TEXT':'a{'", "must not contain '{'" },
		{ text_of("'TEXT':'%s'", repeat("\\u00e9", 512)), ACCEPTED },
		{ text_of("'TEXT':'%sa'", repeat("\\u00e9", 512)), "at most 1024 bytes" },
		{ "'TEXT':'1+TOKEN+1'", "name of a secret" },
		{ "'TEXT':'KEY'", "name of a secret" },
		{ "'WORD':'TOKEN'", "name of a secret" },
		{ "'NUMBER':'TOKEN'", "must match" },
		{ "'WORD':'a','word':'a'", "has no parameter word; it has WORD, CHOICE, NUMBER, TEXT" },
	};

	check_declaration(
	    "{'name':'WORD','default':'w'},{'name':'CHOICE','choices':['a','b c','TOKEN'],'default':'a'},"
	    "{'name':'NUMBER','pattern':'[0-9]+','default':''},{'name':'TEXT','pattern':'.*','default':''}",
	    "'job':{'tasks':[{'label':'a','argv':['true']},{'label':'b','argv':['true'],'secrets':['KEY','TOKEN']}]}",
	    ACCEPTED);
	for (size_t i = 0; i < COUNT(rows); i++) {
		check_values(rows[i][0], rows[i][1]);
		/* zkq-web shows only the messages with this code to a self-service user. */
		ck_assert_str_eq(error_member("code"), strcmp(rows[i][1], ACCEPTED) == 0 ? "-" : "InvalidValue");
	}

	for (int character = ' '; character <= '~'; character++) {
		const bool is_plain = isalnum(character) || strchr("_.@+-", character);

		check_values(text_of("'WORD':'a\\u%04x'", character), is_plain ? ACCEPTED : "WORD must");
	}
	ck_assert_str_eq(error_member("field"), "WORD");
}
END_TEST

START_TEST(required_values)
{
	check_declaration("{'name':'A','default':'a'},{'name':'B','description':'The order'},{'name':'C'}", TASK,
	    ACCEPTED);
	check_values("'C':'1'", "job: B is required (The order)");
	check_values("'B':'1'", "job: C is required");
	ck_assert_str_eq(zkq_last_error(), "job: C is required");
	ck_assert_str_eq(error_member("code"), "InvalidValue");
	ck_assert_str_eq(error_member("field"), "C");
	check_values("'C':'2','B':'1'", ACCEPTED);
	ck_assert_str_eq(get_string(reply, "run_name"), "job B=1 C=2");
	ck_assert_str_eq(get_string(json_object_get(reply, "values"), "A"), "a");
}
END_TEST

START_TEST(message_lists_the_first_choices)
{
	for (int count = 20; count <= 21; count++) {
		check_declaration(text_of("{'name':'A','choices':[%s]}", enumerate("'c", "'", count)), TASK, ACCEPTED);
		check_values(text_of("'A':'c%d'", count), ACCEPTED);
		check_values("'A':'x'", "must be one of c1, c2, ");
		ck_assert_str_eq(strstr(zkq_last_error(), "c20"), count == 20 ? "c20" : "c20, ...");
	}
}
END_TEST

/* A later version may have stored a rule that this one would not enforce. */
START_TEST(unknown_rule_stops_starts_and_retries)
{
	check_declaration("{'name':'A'}", TASK, ACCEPTED);
	ck_assert_int_eq(invoke("schedule.run", "{'name':'job','env':{'A':'1'}}"), ZKQ_OK);

	const char *failed = text_of("%s", get_string(reply, "id"));

	end_run(failed, STATE_FAILED);
	ck_assert_int_eq(do_op(OP_SET, "/zkq/queues/default/schedules/job",
			     "{\"v\":2,\"times\":\"@never\",\"task\":{\"argv\":[\"true\"]},"
			     "\"parameters\":[{\"name\":\"B\",\"default\":\"\"},{\"name\":\"A\",\"maximum\":\"5\"}]}",
			     0),
	    RC_OK);
	check_values("'B':'1'", "this version cannot check its parameters (parameters: A: maximum: unknown field");
	ck_assert_str_eq(error_member("field"), "-");
	ck_assert_int_eq(invoke("task.retry", "{'ids':['%s'],'changes':{'env':{'A':'6'}}}", failed), ZKQ_OK);
	ck_assert_ptr_nonnull(strstr(items_as("error.message"), "cannot check its parameters"));
}
END_TEST

/* Only another client can have stored a schedule with times whose parameter has no default. */
START_TEST(required_value_is_other_work_than_a_regular_run)
{
	make("/zkq/queues/default/schedules/job",
	    "{\"v\":1,\"times\":\"@daily\",\"task\":{\"argv\":[\"true\"]},\"parameters\":[{\"name\":\"A\"}]}");
	check_answer(invoke("schedule.run", "{'name':'job','env':{'A':'1'},'scheduled_time':'2023-01-01T00:00:00Z'}"),
	    "a date", "a run for a date takes no variables");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("parameters", declarations, parameters_and_the_rest_of_the_job, free_text_cannot_become_code,
	    parameters_change_without_the_command, settings_of_stored_jobs, no_limit_is_the_default_on_all_workers,
	    values, required_values, message_lists_the_first_choices, unknown_rule_stops_starts_and_retries,
	    required_value_is_other_work_than_a_regular_run);
}
