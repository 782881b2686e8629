/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the expansion of $NAME, which a worker runs as root on the text of a submitter. Fields of the input end with
 * "~": the values of the variables A and B, a pattern that is also an output path, and then the words of the command.
 */
#include "config.h"

#include <string.h>

#include "codec/template.h"
#include "fuzz.h"

#define WORDS_MAX 8
#define DEPTH_MAX 3   /* with two variables, a longer chain is a cycle */
#define SECRET "~s3~" /* no field of the input can contain it */
#define RESULT_MAX (16 << 20)

static const char *const worker_variables[] = { "A=of the worker", "HOME=/home/a b", "TOKEN=" SECRET, NULL };

static const char *
look_up(const char *const *entries, const char *name)
{
	for (; *entries; entries++)
		if (strncmp(*entries, name, strlen(name)) == 0 && (*entries)[strlen(name)] == '=')
			return *entries + strlen(name) + 1;
	return NULL;
}

/* The rules of zkq-task(5) for the value of the variable owner. Returns false if the task must not start. */
static bool
write_expected(FILE *out, const char *const *env, const char *owner, int depth)
{
	bool ok = depth < DEPTH_MAX;

	for (const char *at = look_up(env, owner); ok && *at; at++) {
		const char *start = strncmp(at, "${zkq:", 6) == 0 ? at + 6 : "";
		const size_t len = strspn(start, TASK_VARIABLE_LETTERS);

		if (start[len] != '}') {
			fputc(*at, out);
			continue;
		}
		char *name = strndup(start, len);
		if (len == 0)
			fputc('$', out);
		else if (strcmp(name, owner) != 0 && look_up(env, name))
			ok = write_expected(out, env, name, depth + 1);
		else if (strcmp(name, "TOKEN") != 0 && look_up(worker_variables, name))
			fputs(look_up(worker_variables, name), out);
		else
			ok = false;
		free(name);
		at = start + len;
	}
	return ok;
}

static void
check_variable(const struct task_spec *given, const struct task_spec *expanded, const char *name)
{
	MUST(write_expected(fuzz_memory_begin(), given->env, name, 0));
	MUST(strcmp(fuzz_memory_end(&(size_t){ 0 }), look_up(expanded->env, name)) == 0);
}

static void
check_text(const char *given, const char *expanded)
{
	MUST(expanded && strlen(expanded) < RESULT_MAX && !strstr(expanded, SECRET));
	MUST(strstr(given, TASK_REFERENCE) || strcmp(given, expanded) == 0);
}

static void
check_expansion(struct arena *arena, const struct task_spec *given)
{
	struct task_spec spec = *given, predicted = *given;
	const char *why = template_expand_variables(arena, &spec, worker_variables);
	size_t i;

	template_predict_variables(arena, &predicted, worker_variables);
	check_text(given->returns[0], predicted.returns[0]);
	if (why) {
		MUST(*why && !strstr(why, SECRET) && template_has_references(given));
		MUST(spec.argv == given->argv && spec.env == given->env && spec.expand_variables);
		return;
	}
	check_variable(given, &spec, "A");
	check_variable(given, &spec, "B");
	check_text(given->returns[0], spec.returns[0]);
	check_text(given->stdout_path, spec.stdout_path);
	for (i = 0; given->argv[i]; i++)
		check_text(given->argv[i], spec.argv[i]);
	MUST(!spec.argv[i] && !spec.expand_variables);
}

static const char *
take_field(char **rest)
{
	return *rest ? strsep(rest, "~") : "";
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena arena = { 0 };
	char *text = fuzz_text(data, size), *rest = text;
	const char *a = arena_printf(&arena, "A=%s", take_field(&rest));
	const char *b = arena_printf(&arena, "B=%s", take_field(&rest));
	const char *path = arena_string(&arena, take_field(&rest));
	const char *words[WORDS_MAX + 1] = { "true" };

	for (int i = 0; rest && i < WORDS_MAX; i++)
		words[i] = arena_string(&arena, take_field(&rest));
	struct task_spec spec = { .argv = words,
		.env = (const char *[]){ b, a, NULL },
		.secrets = (const char *[]){ "TOKEN", NULL },
		.returns = (const char *[]){ path, NULL },
		.stdout_path = path,
		.expand_variables = true };
	check_expansion(&arena, &spec);
	spec.has_index = true; /* the rules are stricter for a member of an array */
	check_expansion(&arena, &spec);
	arena_free(&arena);
	free(text);
	return 0;
}
