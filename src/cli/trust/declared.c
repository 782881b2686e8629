/* SPDX-License-Identifier: Apache-2.0 */
/*
 * declared.c: the members of a declaration are sets. "return" has the patterns, and "script" those that select no
 * hidden files. "env" has the set of the values of each variable, and "items" the hashes. "given" has the
 * hashes of the values of each variable from the command line, which a later pattern may refer to.
 */
#include "config.h"

#include "cli/trust/declared.h"

#include <stdlib.h>
#include <string.h>

#include "base/sha256.h"
#include "base/words.h"
#include "codec/task_fields.h"
#include "core/util/alloc.h"

#define EARLIER_HASHES_MAX 32 /* in one set, so that the note of a schedule does not grow with every change */

const char *
declared_hash(const json_t *value, char text[DECLARED_HASH_SIZE])
{
	char *data = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY);
	char hex[SHA256_TEXT_SIZE];

	sha256_hex(data ? data : "", data ? strlen(data) : 0, hex);
	memcpy(text, hex, DECLARED_HASH_SIZE - 1);
	text[DECLARED_HASH_SIZE - 1] = '\0';
	free(data);
	return text;
}

/* Gives names an empty set for each new variable that a text refers to. A running iteration of names reaches these. */
static void
add_references(json_t *names, const char *text)
{
	while ((text = strstr(text, TASK_REFERENCE))) {
		text += strlen(TASK_REFERENCE);
		char *name = xstrndup(text, strcspn(text, "}"));

		ensure_object(names, name);
		free(name);
	}
}

/* ---- declaring ---- */

/* Appends the objects of a definition that can have fields of a task to an array, and returns that. */
static json_t *
list_layers(const json_t *definition, json_t *layers)
{
	static const char *const parts[] = { "task", "job", "options", "defaults", "tasks", "stages", "definition",
		"directives" };

	EACH_ITEM (element, definition)
		list_layers(element, layers);
	if (!json_is_object(definition))
		return layers;
	json_array_append(layers, (json_t *)definition);
	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
		list_layers(json_object_get(definition, parts[i]), layers);
	return layers;
}

json_t *
declared_list_sources(const json_t *definition)
{
	json_auto_t *layers = list_layers(definition, json_array());
	json_t *sources = json_array();

	EACH_ITEM (layer, layers) {
		json_array_extend(sources, json_object_get(layer, "receive"));
		json_array_extend(sources, json_object_get(layer, "receive_each"));
	}
	return sources;
}

bool
declared_has_patterns(const json_t *definition)
{
	json_auto_t *layers = list_layers(definition, json_array());

	EACH_ITEM (layer, layers)
		if (get_element(layer, "return", 0))
			return true;
	return false;
}

static bool
is_from_script(const json_t *task, size_t pattern_index)
{
	return (long long)pattern_index < get_count(task, "script_returns");
}

/* Adds a pattern or value, which may be NULL, to one of the sets. */
static void
add_text(json_t *declared, json_t *set, const char *text)
{
	if (!text)
		return;
	json_object_set_new_nocheck(set, text, json_true());
	if (strstr(text, TASK_REFERENCE))
		add_references(ensure_object(declared, "env"), text);
}

/* Removes the oldest hashes of a set to make room for new ones, and returns the set. */
static json_t *
trim_hashes(json_t *set)
{
	while (json_object_size(set) > EARLIER_HASHES_MAX)
		json_object_del(set, json_object_iter_key(json_object_iter(set)));
	return set;
}

/* The values may be long or confidential, so only their hashes are kept. */
static void
add_given_variables(json_t *declared, json_t *variables)
{
	char hash[DECLARED_HASH_SIZE];
	const char *name;
	const json_t *value;

	json_object_foreach (variables, name, value) {
		if (!json_is_string(value))
			continue;
		json_t *set = ensure_object(ensure_object(declared, "given"), name);

		put_bool(trim_hashes(set), declared_hash(value, hash), true);
	}
}

void
declared_add(json_t *declared, const json_t *definition)
{
	json_auto_t *layers = list_layers(definition, json_array());
	json_auto_t *items = json_object();
	char hash[DECLARED_HASH_SIZE];
	const char *name;
	json_t *values;

	EACH_ITEM (layer, layers) {
		EACH_ITEM (pattern, json_object_get(layer, "return")) {
			json_t *set =
			    ensure_object(declared, is_from_script(layer, pattern_index) ? "script" : "return");

			add_text(declared, set, json_string_value(pattern));
		}
		add_given_variables(declared, json_object_get(layer, "given_env"));
		if (json_object_get(layer, "items"))
			put_bool(items, declared_hash(json_object_get(layer, "items"), hash), true);
	}
	if (json_object_size(items))
		json_object_update(trim_hashes(ensure_object(declared, "items")), items);
	json_object_foreach (json_object_get(declared, "env"), name, values)
		EACH_ITEM (layer, layers) {
			add_text(declared, values, get_string(json_object_get(layer, "inherited_env"), name));
			add_text(declared, values, get_string(json_object_get(layer, "env"), name));
			add_text(declared, values, get_string(json_object_get(layer, "override_env"), name));
		}
}

void
declared_add_member(json_t *declared, const json_t *task)
{
	json_auto_t *checked = copy_members(json_object(), task, "return script_returns");
	json_auto_t *names = json_object();
	const char *name;
	const json_t *unused;

	EACH_ITEM (pattern, json_object_get(task, "return"))
		if (json_is_string(pattern))
			add_references(names, json_string_value(pattern));
	json_object_foreach (names, name, unused) {
		json_t *value = json_object_get(json_object_get(task, "env"), name);

		if (!json_is_string(value))
			continue;
		json_object_set(ensure_object(checked, "env"), name, value);
		add_references(names, json_string_value(value));
	}
	declared_add(declared, checked);
}

/* ---- comparing ---- */

/* What a replacement string may stand for. */
enum items {
	ITEMS_FOREIGN, /* nothing, because the user has not chosen the items */
	ITEMS_OWN,     /* itself */
	ITEMS_ANY,     /* any text */
};

/* Returns the first brace that may begin a replacement string, or NULL. */
static const char *
find_replacement(const char *text)
{
	for (; *text; text++) {
		if (strncmp(text, TASK_REFERENCE, strlen(TASK_REFERENCE)) == 0)
			text++;
		else if (*text == '{' && strchr(text, '}'))
			return text;
	}
	return NULL;
}

/* Returns whether a text begins and ends with what surrounds the replacement strings of a template. */
static bool
fits_template(const char *text, const char *template)
{
	const char *first = find_replacement(template);

	if (!first)
		return false;
	const char *end = strrchr(first, '}') + 1;
	const size_t start_len = (size_t)(first - template);
	const size_t len = strlen(text);

	if (len < start_len + strlen(end))
		return false;
	return strncmp(text, template, start_len) == 0 && strcmp(text + len - strlen(end), end) == 0;
}

static bool
has_text(json_t *set, const char *text, enum items items)
{
	const char *template;
	const json_t *value;

	if (json_object_get(set, text))
		return items != ITEMS_FOREIGN || !find_replacement(text);
	if (items != ITEMS_ANY)
		return false;
	json_object_foreach (set, template, value)
		if (fits_template(text, template))
			return true;
	return false;
}

static bool
has_hash(const json_t *set, const char *text, enum items items)
{
	json_auto_t *value = json_string(text);
	char hash[DECLARED_HASH_SIZE];

	if (!value || (items == ITEMS_FOREIGN && find_replacement(text)))
		return false;
	return get_bool(set, declared_hash(value, hash));
}

/* names has the variables in the patterns of the task, and receives those in their values. */
static bool
covers_variables(const json_t *declared, const json_t *task, json_t *names, enum items items)
{
	const char *name;
	const json_t *unused;

	json_object_foreach (names, name, unused) {
		json_t *values = json_object_get(json_object_get(declared, "env"), name);
		const json_t *hashes = json_object_get(json_object_get(declared, "given"), name);
		const char *value = get_string(json_object_get(task, "env"), name);

		if (value) {
			if (!has_text(values, value, items) && !has_hash(hashes, value, items))
				return false;
			add_references(names, value);
		} else if ((json_object_size(values) || hashes) && !has_prefix(name, "ZKQ_")) {
			return false; /* without the user's value, the reference would match every name */
		}
	}
	return true;
}

static bool
covers_task(const json_t *declared, const json_t *task, enum items items)
{
	json_auto_t *names = json_object();

	EACH_ITEM (pattern, json_object_get(task, "return")) {
		const char *text = json_string_value(pattern);
		json_t *of_script = is_from_script(task, pattern_index) ? json_object_get(declared, "script") : NULL;

		if (!text)
			return false;
		if (!has_text(of_script, text, items) && !has_text(json_object_get(declared, "return"), text, items))
			return false;
		add_references(names, text);
	}
	return covers_variables(declared, task, names, items);
}

static bool
has_own_items(const json_t *declared, const json_t *stage)
{
	const json_t *items = json_object_get(stage, "items");
	char hash[DECLARED_HASH_SIZE];

	return !items || get_bool(json_object_get(declared, "items"), declared_hash(items, hash));
}

/* Adds the hash of each item of the stages to a set. Returns the size of the set. */
static size_t
collect_items(const json_t *stages, json_t *set)
{
	char hash[DECLARED_HASH_SIZE];

	EACH_ITEM (stage, stages)
		EACH_ITEM (item, json_object_get(stage, "items"))
			put_bool(set, declared_hash(item, hash), true);
	return json_object_size(set);
}

/* Returns whether each item of the stages is in a declared list of the whole definition. */
static bool
covers_items(const json_t *declared, const json_t *whole, const json_t *stages)
{
	json_auto_t *set = json_object();

	EACH_ITEM (stage, whole)
		if (!has_own_items(declared, stage))
			return false;
	if (stages == whole)
		return true;
	const size_t count = collect_items(whole, set);

	return collect_items(stages, set) == count;
}

bool
declared_has_templates(const json_t *declared)
{
	const char *text;
	const json_t *member;

	json_object_foreach ((json_t *)declared, text, member)
		if (find_replacement(text) || declared_has_templates(member))
			return true;
	return false;
}

bool
declared_covers(const json_t *declared, const json_t *holder, bool any_items)
{
	const json_t *job = json_object_get(holder, "job");
	const json_t *stages = json_object_get(job, "stages");
	/* The stages of a retry have only a part of the items of its definition. */
	const json_t *whole = json_object_get(job, "definition") ? json_object_get(job, "definition") : stages;
	enum items items = ITEMS_FOREIGN;

	if (any_items)
		items = ITEMS_ANY;
	else if (!job || (declared_has_templates(declared) && covers_items(declared, whole, stages)))
		items = ITEMS_OWN;
	EACH_ITEM (stage, stages)
		if (!covers_task(declared, json_object_get(stage, "task"), items))
			return false;
	EACH_ITEM (stage, whole)
		if (!covers_task(declared, json_object_get(stage, "task"), items))
			return false;
	return covers_task(declared, json_object_get(holder, "task"), items);
}

/* Returns whether a declared pattern can expand to a text. As in the write-back, an unknown variable has any value. */
static bool
expands_to(const json_t *declared, const char *pattern, const char *text, bool any_items)
{
	const char *start = strstr(pattern, TASK_REFERENCE);
	const char *end = start ? strchr(start, '}') : NULL;

	if (strcmp(pattern, text) == 0)
		return true;
	if (!end)
		return any_items && fits_template(text, pattern);

	const char *name = start + strlen(TASK_REFERENCE);
	json_t *values = json_object_getn(json_object_get(declared, "env"), name, (size_t)(end - name));
	json_auto_t *unknown = json_pack("{sb}", TASK_REFERENCE, true);
	const char *value;
	const json_t *unused;
	bool found = false;

	json_object_foreach (json_object_size(values) ? values : unknown, value, unused) {
		const bool is_known = !strstr(value, TASK_REFERENCE);
		char *expanded =
		    xasprintf("%.*s%s%s", (int)(start - pattern), pattern, is_known ? value : "{}", end + 1);

		found = found || expands_to(declared, expanded, text, any_items || !is_known);
		free(expanded);
	}
	return found;
}

static bool
has_expansion(const json_t *declared, const char *set, const char *text, bool any_items)
{
	const char *pattern;
	const json_t *unused;

	json_object_foreach (json_object_get(declared, set), pattern, unused)
		if (expands_to(declared, pattern, text, any_items))
			return true;
	return false;
}

bool
declared_covers_result(const json_t *declared, const json_t *spec, bool any_items)
{
	EACH_ITEM (pattern, json_object_get(spec, "return")) {
		const char *text = json_string_value(pattern);

		if (!text)
			return false;
		const bool is_of_script =
		    is_from_script(spec, pattern_index) && has_expansion(declared, "script", text, any_items);

		if (!is_of_script && !has_expansion(declared, "return", text, any_items))
			return false;
	}
	return true;
}

/* ---- the options of sending ---- */

/* Adds the texts in the array from[field] that to[field] lacks. */
static void
unite_field(json_t *to, const json_t *from, const char *field)
{
	EACH_ITEM (text, json_object_get(from, field))
		if (json_is_string(text) && !contains_string(json_object_get(to, field), json_string_value(text)))
			json_array_append(ensure_array(to, field), text);
}

static void
unite_send_options(json_t *to, const json_t *from)
{
	unite_field(to, from, "excluded");
	unite_field(to, from, "share");
	copy_members(to, from, "write_back");
}

void
declared_add_send_options(json_t *options, const json_t *definition)
{
	json_auto_t *layers = list_layers(definition, json_array());

	EACH_ITEM (layer, layers)
		if (get_element(layer, "excluded", 0) || get_element(layer, "share", 0) ||
		    json_object_get(layer, "write_back"))
			unite_send_options(ensure_object(options, get_string_or(layer, "label", "")), layer);
}

json_t *
declared_select_send_options(json_t *options, const char *member_name)
{
	char *own = member_name ? xstrndup(member_name, strcspn(member_name, "[")) : NULL;
	json_t *selected = json_object();
	const char *label;
	const json_t *fields;

	json_object_foreach (options, label, fields)
		if (!own || !label[0] || strcmp(label, own) == 0)
			unite_send_options(selected, fields);
	free(own);
	return selected;
}
