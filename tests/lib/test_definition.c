/* SPDX-License-Identifier: Apache-2.0 */
/* The rules and the laws of the merge, and the digest. JSON is written with single quotes. */
#include "config.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/sha256.h"
#include "core/util/alloc.h"
#include "definition/merge/definition.h"
#include "tests/lib/fixture.h"
#include "zkq_private.h"

#define ROUNDS 3000
#define COUNT(array) (sizeof(array) / sizeof *(array))

static json_t *
parse(const char *text)
{
	char *copy = xstrdup(text);

	for (char *at = copy; (at = strchr(at, '\''));)
		*at = '"';
	json_t *value = parse_json(copy, JSON_ALLOW_NUL, NULL);
	ck_assert_msg(value, "invalid JSON: %s", text);
	free(copy);
	return value;
}

static void
assert_equal(const json_t *actual, const json_t *expected, const json_t *input)
{
	if (!json_equal(actual, expected))
		ck_abort_msg("%s gives %s, not %s", json_dumps(input, 0), json_dumps(actual, 0),
		    json_dumps(expected, 0));
}

START_TEST(rules)
{
	static const struct {
		const char *layers, *merged;
		int flags;
	} cases[] = {
		{ "[{'cwd':'/a','nice':1}, {'cwd':'/b','nice':null}]", "{'cwd':'/b'}", 0 },
		{ "[{'env':{'A':'1','B':'1'}}, {'env':{'B':null,'C':'2'}}]", "{'env':{'A':'1','C':'2'}}", 0 },
		{ "[{'override_env':{'A':'1'}}, {'env':{'A':'2','B':'2'}}, {'inherited_env':{'B':'3','PATH':'3'}}]",
		    "{'env':{'A':'1','B':'2','PATH':'3'}}", 0 },
		{ "[{'inherited_env':{'A':'1','PATH':'1'}}, {'image':'i'}]", "{'env':{'A':'1'},'image':'i'}", 0 },
		{ "[{'time_limit':'1h30m'}]", "{'time_limit':5400}", 0 },
		/* Restrictions and targets */
		{ "[{'where':'a','not_on':['x']}, {'where':'b','not_on':['y']}]",
		    "{'where':'(a) && (b)','not_on':['x','y']}", 0 },
		{ "[{'where':'a','not_on':['x']}, {'where':'b','not_on':['y']}]", "{'where':'b','not_on':['y']}",
		    ZKQ_MERGE_REPLACE },
		{ "[{'where':'a'}, {'where':'b) || (c'}]", "{'where':'b) || (c'}", 0 },
		{ "[{'where':'a'}, {'where':'b','origin':'o'}, {'where':null}]", "{'where':'b'}", 0 },
		{ "[{'mutex':'a','origin':'o'}, {'mutex':'b'}, {'limits':null}]", "{'limits':{'a':1}}", 0 },
		{ "[{'mutex':'a','limits':{'b':2}}, {'mutex':null}]", "{'limits':{'b':2}}", 0 },
		{ "[{'mutex':['a']}, {'limits':{'a':3,'b':2}}]", "{'limits':{'a':1,'b':2}}", 0 },
		{ "[{'mutex':['a','c']}, {'limits':{'a':3}}]", "{'limits':{'a':3,'c':1}}", ZKQ_MERGE_REPLACE },
		/* Other spellings */
		{ "[{'mem':1}, {'resources':{'mem':2}}]", "{'resources':{'mem':2}}", 0 },
		{ "[{'resources':{'mem':2,'gpu':1}}, {'mem':1,'gpus':0}]", "{'resources':{'mem':1}}", 0 },
		{ "[{'gpus':1}, {'gpus':0}]", "{'resources':{'gpu':0}}", ZKQ_MERGE_REPLACE | ZKQ_MERGE_PARTIAL },
		{ "[{'mem':1,'resources':{'mem':2}}]", "{'mem':1,'resources':{'mem':2}}", 0 },
		/* Alternatives */
		{ "[{'affinity':'k','policy':'hash'}, {'near':'/a'}]", "{'near':'/a'}", 0 },
		{ "[{'affinity':'k'}, {'policy':'hash'}]", "{'affinity':'k','policy':'hash'}", 0 },
		{ "[{'affinity':'k'}, {'policy':'pack'}]", "{'policy':'pack'}", 0 },
		{ "[{'retries':2,'retry_delay':1}, {'mode':'at-most-once'}]", "{'mode':'at-most-once'}", 0 },
		{ "[{'mode':'at-most-once'}, {'retries':2}]", "{'retries':2}", 0 },
		{ "[{'mode':'at-most-once'}, {'retries':0}]", "{'mode':'at-most-once','retries':0}", 0 },
		{ "[{'mode':'non-exclusive'}, {'retries':2}]", "{'mode':'non-exclusive','retries':2}", 0 },
		{ "[{'retries':2,'retry_on':['1']}, {'retries':0}]", "{'retries':0}", 0 },
		{ "[{'argv':['a'],'script':true}, {'shell':'b'}]", "{'shell':'b'}", 0 },
		{ "[{'warn_signal':'HUP','warn_before':1}, {'warn_before':2}]", "{'warn_signal':'HUP','warn_before':2}",
		    0 },
		{ "[{'stdin':'a','files_base64':'b'}, {'inputs':[{'as':'stdin'}]}]",
		    "{'files_base64':'b','inputs':[{'as':'stdin'}]}", 0 },
		{ "[{'files_digest':'d','inputs':[{'as':'archive'},{'as':'stdin'}]}, {'files_base64':'b'}]",
		    "{'files_base64':'b','inputs':[{'as':'stdin'}]}", 0 },
		/* Mistakes stay. */
		{ "[{'inherited_env':{'A':'{\\u0000b'}}, {'array':'1'}]", "{'env':{'A':'{{}\\u0000b'},'array':'1'}",
		    0 },
		{ "[{'not_on':5,'typo':1}, {'not_on':['x']}]", "{'not_on':5,'typo':1}", 0 },
	};

	for (size_t i = 0; i < COUNT(cases); i++) {
		json_auto_t *layers = parse(cases[i].layers), *expected = parse(cases[i].merged);
		json_auto_t *merged = zkq_merge(layers, cases[i].flags);

		assert_equal(merged, expected, layers);
	}
}
END_TEST

/* Returns a layer without removals, and without fields that contradict each other. */
static json_t *
random_layer(void)
{
	static const char *const choices[][4] = {
		{ "{'argv':['a']}", "{'argv':['./b'],'script':true}", "{'shell':'c'}", "{'noop':true}" },
		{ "{'env':{'A':'1'}}", "{'env':{'A':'2','B':'2'}}", "{'inherited_env':{'A':'3','PATH':'3'}}",
		    "{'override_env':{'B':'4'}}" },
		{ "{'mutex':'a'}", "{'mutex':['a','b']}", "{'limits':{'a':2}}", "{'limits':{'b':3,'c':1}}" },
		{ "{'mem':1}", "{'gpus':0}", "{'gpus':2}", "{'resources':{'mem':2,'gpu':1}}" },
		{ "{'not_on':['x']}", "{'not_on':['y','x']}", "{'notify':'m'}", "{'secrets':['S']}" },
		{ "{'affinity':'k'}", "{'near':'/a'}", "{'policy':'pack'}", "{'image':'i'}" },
		{ "{'stdin':'a'}", "{'stdin_base64':'AA=='}", "{'time_limit':'1m'}", "{'time_limit':5}" },
	};
	json_t *layer = json_object();

	for (size_t i = 0; i < COUNT(choices); i++)
		if (random() % 2)
			json_object_update_new(layer, parse(choices[i][random() % 4]));
	return layer;
}

START_TEST(laws)
{
	srandom(1);
	for (int round = 0; round < ROUNDS; round++) {
		const int flags = round % 2 ? ZKQ_MERGE_REPLACE : 0;
		json_t *a = random_layer(), *b = random_layer(), *c = random_layer();
		json_auto_t *layers = json_pack("[ooo]", a, b, c), *before = json_deep_copy(layers);
		json_auto_t *all = zkq_merge(layers, flags);
		json_auto_t *ab = definition_merge(a, b, flags | ZKQ_MERGE_PARTIAL);
		json_auto_t *bc = definition_merge(b, c, flags | ZKQ_MERGE_PARTIAL);
		json_auto_t *left = definition_merge(ab, c, flags), *right = definition_merge(a, bc, flags);
		json_auto_t *normal = definition_merge(all, NULL, flags), *twice = definition_merge(all, all, flags);

		assert_equal(left, all, layers);
		assert_equal(right, all, layers);
		assert_equal(normal, all, layers);
		assert_equal(twice, all, layers);
		assert_equal(layers, before, before);
	}
}
END_TEST

START_TEST(layers_of_a_job)
{
	json_auto_t *job = parse("{'notify':['j'], 'defaults':[{'env':{'A':'d','B':'d'},'where':'d','on_fail':'d'}],"
				 "'options':{'env':{'A':'o'},'where':'o','nice':1,'notify':['o'],'max_running':2}}");
	json_auto_t *task = parse("{'env':{'A':'t','B':'t'},'where':null,'cpus':3,'directives':{'cpus':2,'nice':2}}");
	json_auto_t *expected = parse("{'env':{'A':'o','B':'t'},'where':'o','nice':2,'cpus':3}");
	json_auto_t *own = parse("{'notify':['j','o'],'on_fail':'d','max_running':2}");

	for (int pass = 0; pass < 2; pass++) {
		ck_assert_ptr_null(definition_collect_layers(job, true));
		json_auto_t *complete = definition_complete(json_object_get(job, "defaults"), task);
		assert_equal(complete, expected, job);
	}
	json_object_del(job, "defaults");
	assert_equal(job, own, job);
}
END_TEST

static bool
have_same_digest(const json_t *one, const json_t *shared, const json_t *other)
{
	char digests[2][SHA256_HEX_SIZE];

	definition_digest(one, shared, digests[0]);
	definition_digest(other, NULL, digests[1]);
	return strcmp(digests[0], digests[1]) == 0;
}

START_TEST(digest_follows_the_table)
{
	json_auto_t *empty = json_object(), *unknown = parse("{'later':1}");

	for (const struct field_rules *field = definition_fields + 1; field < definition_fields + KEY_COUNT; field++) {
		json_auto_t *task = json_pack("{ss}", field->name, "QQ==");

		if (field != &definition_fields[KEY_inputs])
			ck_assert_msg(have_same_digest(task, NULL, empty) == field->neutral, "%s", field->name);
	}
	ck_assert(!have_same_digest(unknown, NULL, empty));
}
END_TEST

START_TEST(digest_ignores_added_sources)
{
	json_auto_t *none = json_object(), *named = parse("{'receive_stages':[{'numbers':'1'}]}");
	json_auto_t *added = parse("{'receive_stages':[{'numbers':'2','sent_only':true}]}");
	json_auto_t *both = parse("{'receive_stages':[{'numbers':'1'},{'numbers':'2','sent_only':true}]}");

	ck_assert(have_same_digest(added, NULL, none));
	ck_assert(have_same_digest(both, NULL, named));
	ck_assert(!have_same_digest(both, NULL, none));
}
END_TEST

START_TEST(digest_ignores_where_data_is)
{
	json_auto_t *plain = parse("{'stdin':'A','files_digest':'d','files_base64':'old'}");
	json_auto_t *member = parse("{'stdin_base64':'QQ==','job_files':true}");
	json_auto_t *shared = parse("{'files_digest':'d','inputs':[{'as':'archive','sha256':'new'}]}");
	json_auto_t *stored = parse("{'files_digest':'d','inputs':[{'as':'stdin','size':1}]}");
	char piece[SHA256_HEX_SIZE], list[SHA256_HEX_SIZE + 8];

	sha256_hex("A", 1, piece);
	sha256_hex(list, (size_t)sprintf(list, "%s 1\n", piece), piece);
	put_string(get_element(stored, "inputs", 0), "sha256", piece);
	ck_assert(have_same_digest(stored, NULL, plain));
	ck_assert(have_same_digest(member, shared, plain));
	put_string(shared, "files_digest", "e");
	ck_assert(!have_same_digest(member, shared, plain));
}
END_TEST

int
main(void)
{
	return RUN_TESTS("definition", rules, laws, layers_of_a_job, digest_follows_the_table,
	    digest_ignores_added_sources, digest_ignores_where_data_is);
}
