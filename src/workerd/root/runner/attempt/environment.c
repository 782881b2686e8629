/* SPDX-License-Identifier: Apache-2.0 */
/*
 * environment.c: builds the environment variables of a task; see environment.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/environment.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "codec/path.h"
#include "codec/template.h"
#include "io/process_mark.h"
#include "workerd/common/variables.h"
#include "workerd/root/runner/attempt/task_io.h"
#include "workerd/root/user_lookup/users.h"

#define JAVA_OPTIONS "JAVA_TOOL_OPTIONS"
#define NAMES_VARIABLE "ZKQ_VARIABLES="
#define PATH_DEFAULT "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

static const char *const inherited[] = { "PATH", "LANG", "TZ", "HOME", "USER", "LOGNAME", "SHELL" };
#define FIRST_USER_VARIABLE 3 /* index of the first inherited variable that is taken from the task's user */
#define INHERITED_COUNT (sizeof inherited / sizeof *inherited)
#define OWN_COUNT (24 + RESOURCES_MAX)

static bool
same_name(const char *entry, const char *name)
{
	size_t len = strlen(name);

	return strncmp(entry, name, len) == 0 && entry[len] == '=';
}

/*
 * Appends a "NAME=VALUE" entry to list, or replaces the variable of the same name. The entries at indexes below fixed
 * cannot be replaced.
 */
static void
set_variable(const char **list, size_t fixed, size_t *count, const char *entry)
{
	size_t name_len = strcspn(entry, "=");

	assert(fixed <= *count);
	for (size_t i = 0; i < *count; i++) {
		if (strncmp(list[i], entry, name_len + 1) != 0)
			continue;
		if (i >= fixed)
			list[i] = entry;
		return;
	}
	list[(*count)++] = entry;
}

static size_t
count_entries(const char *const *list)
{
	size_t count = 0;

	while (list[count])
		count++;
	return count;
}

/* Adds the variables of the env-file to a list whose entry at the index fixed is the worker's PATH. */
static void
add_worker_variables(struct arena *arena, const char **list, size_t fixed, size_t *count)
{
	assert(same_name(list[fixed], "PATH"));
	for (const char *const *entry = variables_get(); *entry; entry++) {
		if (!same_name(*entry, "PATH"))
			set_variable(list, fixed, count, arena_string(arena, *entry));
		/* Notifications need the worker's PATH for zkq(1). An empty element would be the current directory. */
		else if ((*entry)[sizeof "PATH"])
			list[fixed] = arena_printf(arena, "%s:%s", *entry, list[fixed] + sizeof "PATH");
	}
}

/* Formats an amount in thousandths without trailing zeros, such as "2" or "0.5". */
static const char *
format_amount(struct arena *arena, int64_t thousandths)
{
	int decimals = 3;

	for (int64_t rest = thousandths; decimals > 0 && rest % 10 == 0; rest /= 10)
		decimals--;

	return arena_printf(arena, "%.*f", decimals, (double)thousandths / UNIT);
}

/* Returns the variable for one granted resource, such as ZKQ_MEM=1073741824, ZKQ_RES_GPU=0,2 or ZKQ_RES_LICENCE=2. */
static const char *
format_resource(struct arena *arena, const struct amount *amount, const char *units)
{
	char name[RESOURCE_NAME_MAX + 1];

	if (strcmp(amount->name, MEMORY) == 0)
		return arena_printf(arena, "ZKQ_MEM=%lld", (long long)amount->amount);
	for (size_t i = 0; i < sizeof name; i++)
		name[i] = amount->name[i] >= 'a' && amount->name[i] <= 'z' ? (char)(amount->name[i] - 'a' + 'A')
									   : amount->name[i];
	return arena_printf(arena, "ZKQ_RES_%s=%s", name, units ? units : format_amount(arena, amount->amount));
}

const char *const *
environment_build(struct arena *arena, const struct node *claim, const struct grant *grant,
    const struct task_spec *spec, const struct user *user, const struct task_io_setup *files, const char **path)
{
	const char *name = user ? user->name : NULL;
	const char *const of_user[] = { user ? user->home : NULL, name, name, user ? user->shell : NULL };
	const struct task_id id = task_id_of(claim->queue, claim->seg, claim->task.token);
	char id_text[ID_MAX + 1], fence[33];
	const size_t wanted = spec->env ? count_entries(spec->env) : 0;
	const size_t most = OWN_COUNT + INHERITED_COUNT + count_entries(variables_get()) + wanted;
	const char **list = arena_alloc(arena, (most + 1) * sizeof *list);
	size_t count = 0;

	id_write(&id, id_text);
	fence_write(claim->fence, fence);
	list[count++] =
	    arena_printf(arena, PROCESS_MARK_NAME "=%llu", (unsigned long long)process_mark(claim->inc, claim->n));
	list[count++] = arena_printf(arena, "ZKQ_INC=%s", claim->inc);
	list[count++] = arena_printf(arena, "ZKQ_ID=%s", id_text);
	list[count++] = arena_printf(arena, "ZKQ_FENCE=%s", fence);
	list[count++] = arena_printf(arena, "ZKQ_ATTEMPT=%u", claim->run);
	list[count++] = arena_printf(arena, "ZKQ_QUEUE=%s", claim->queue);
	list[count++] = arena_printf(arena, "ZKQ_WORKER=%s", claim->worker);
	list[count++] = arena_printf(arena, "ZKQ_NAME=%s", spec->name ? spec->name : "");
	list[count++] = arena_printf(arena, "ZKQ_MESSAGE_FILE=%s", files->message_file);
	list[count++] = arena_printf(arena, "ZKQ_RESULT_FILE=%s", files->result_file);
	if (files->directory)
		list[count++] = arena_printf(arena, "ZKQ_SCRATCH=%s", files->directory);
	list[count++] = arena_printf(arena, "ZKQ_CPUS=%s", format_amount(arena, grant->need.slots));
	if (spec->has_index)
		list[count++] = arena_printf(arena, "ZKQ_INDEX=%d", spec->index);
	if (spec->job_id)
		list[count++] = arena_printf(arena, "ZKQ_JOB_ID=%s", spec->job_id);
	if (spec->job_size)
		list[count++] = arena_printf(arena, "ZKQ_JOB_SIZE=%d", spec->job_size);
	if (spec->final)
		list[count++] = arena_printf(arena, "ZKQ_JOB_FAILED=%d", claim->job_failed);
	if (spec->by)
		list[count++] = arena_printf(arena, "ZKQ_SUBMITTER=%s", spec->person ? spec->person : spec->by);
	if (spec->schedule) {
		list[count++] = arena_printf(arena, "ZKQ_SCHEDULE=%s", spec->schedule);
		list[count++] = arena_printf(arena, "ZKQ_MISSED=%lld", (long long)spec->missed);
	}
	count += template_time_variables(arena, spec, &list[count]);
	if (spec->hook_of && spec->hook_state) {
		list[count++] = arena_printf(arena, "ZKQ_HOOK_ID=%s", spec->hook_of);
		list[count++] = arena_printf(arena, "ZKQ_HOOK_NAME=%s", spec->hook_name ? spec->hook_name : "");
		list[count++] = arena_printf(arena, "ZKQ_HOOK_STATE=%s", spec->hook_state);
	}
	for (int i = 0; i < grant->need.resources.count; i++)
		list[count++] = format_resource(arena, &grant->need.resources.list[i], grant->units[i]);
	assert(count <= OWN_COUNT);
	size_t fixed = count;
	for (size_t i = 0; i < INHERITED_COUNT; i++) {
		const char *value =
		    user && i >= FIRST_USER_VARIABLE ? of_user[i - FIRST_USER_VARIABLE] : getenv(inherited[i]);
		if (!value && i == 0)
			value = PATH_DEFAULT;
		if (value)
			list[count++] = arena_printf(arena, "%s=%s", inherited[i], value);
	}
	if (!spec->image)
		add_worker_variables(arena, list, fixed, &count);
	for (size_t i = 0; i < wanted; i++)
		set_variable(list, fixed, &count, spec->env[i]);
	list[count] = NULL;
	*path = NULL;
	for (size_t i = 0; i < count; i++) {
		if (same_name(list[i], "PATH"))
			*path = list[i] + 5;
	}
	return list;
}

const char *const *
environment_override(struct arena *arena, const char *const *environment, const char *const *entries)
{
	size_t count = count_entries(environment);
	const char **list = arena_alloc(arena, (count + count_entries(entries) + 1) * sizeof *list);

	memcpy(list, environment, count * sizeof *list);
	for (; *entries; entries++)
		set_variable(list, 0, &count, *entries);
	return list;
}

const char *const *
environment_add_memory_limit(struct arena *arena, const char *const *environment, uint64_t bytes)
{
	const char *own = "";

	for (const char *const *entry = environment; *entry; entry++) {
		if (same_name(*entry, JAVA_OPTIONS))
			own = *entry + sizeof JAVA_OPTIONS;
	}
	/* The task's own options come last, so that they take precedence. */
	const char *entry =
	    arena_printf(arena, JAVA_OPTIONS "=-XX:MaxRAM=%llu%s%s", (unsigned long long)bytes, *own ? " " : "", own);
	return environment_override(arena, environment, (const char *[]){ entry, NULL });
}

/* Returns whether the entry is one of the inherited variables, and was not replaced by one that the task requested. */
static bool
is_inherited(const char *entry, const char *const *requested)
{
	for (; requested && *requested; requested++)
		if (*requested == entry)
			return false;
	for (size_t i = 0; i < INHERITED_COUNT; i++)
		if (same_name(entry, inherited[i]))
			return true;
	return false;
}

const char *const *
environment_of_container(struct arena *arena, const char *const *environment)
{
	const char **list = arena_alloc(arena, (count_entries(environment) + 1) * sizeof *list), **end = list;

	for (; *environment; environment++)
		if (!is_inherited(*environment, NULL))
			*end++ = *environment;
	return list;
}

const char *const *
environment_add_names(struct arena *arena, const char *const *environment, const char *const *requested)
{
	size_t size = sizeof NAMES_VARIABLE;

	for (const char *const *entry = environment; *entry; entry++)
		size += strcspn(*entry, "=") + 1;
	char *names = arena_alloc(arena, size), *end = stpcpy(names, NAMES_VARIABLE);
	for (const char *const *entry = environment; *entry; entry++)
		if (!is_inherited(*entry, requested))
			end += sprintf(end, "%.*s ", (int)strcspn(*entry, "="), *entry);
	end[-1] = '\0';
	return environment_override(arena, environment, (const char *[]){ names, NULL });
}

void
environment_add_zkq_to_path(void)
{
	const char *path = getenv("PATH") ? getenv("PATH") : PATH_DEFAULT;
	char own[PATH_MAX] = "", directory[PATH_MAX];
	struct arena arena = { 0 };

	if (realpath("/proc/self/exe", own))
		*strrchr(own, '/') = '\0';
	/* zkq is beside this program in a build directory, in ../bin in a relocated installation, or in BINDIR. */
	const char *const candidates[] = { own, arena_printf(&arena, "%s/../bin", own), BINDIR };
	for (size_t i = 0; i < sizeof candidates / sizeof *candidates; i++) {
		if (access(arena_printf(&arena, "%s/zkq", candidates[i]), X_OK) != 0 ||
		    !realpath(candidates[i], directory))
			continue;
		if (!strstr(arena_printf(&arena, ":%s:", path), arena_printf(&arena, ":%s:", directory)))
			setenv("PATH", arena_printf(&arena, "%s:%s", path, directory), 1);
		break;
	}
	arena_free(&arena);
}
