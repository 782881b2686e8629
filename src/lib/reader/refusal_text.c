/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refusal_text.c: the messages that explain why workers refuse a task.
 */
#include "lib/reader/refusal_text.h"

#include <string.h>

#include "base/words.h"

#define OTHERS_MAX 10 /* labels or values in a message */

static const char *
format_bytes(struct arena *arena, int64_t amount)
{
	static const char *const units[] = { "B", "KiB", "MiB", "GiB", "TiB" };
	int unit = 0;
	int64_t tenths = amount * 10;

	for (; tenths >= 10240 && unit < 4; unit++)
		tenths /= 1024;
	return tenths % 10
	    ? arena_printf(arena, "%lld.%d %s", (long long)(tenths / 10), (int)(tenths % 10), units[unit])
	    : arena_printf(arena, "%lld %s", (long long)(tenths / 10), units[unit]);
}

/* Formats an amount of a resource, e.g. "8 GiB" or "0.5". */
static const char *
format_amount(struct arena *arena, const char *name, int64_t amount)
{
	int digits = 3, part = (int)(amount % UNIT);

	if (amount <= 0)
		return "0";
	if (strcmp(name, MEMORY) == 0)
		return format_bytes(arena, amount);
	if (!part)
		return arena_printf(arena, "%lld", (long long)(amount / UNIT));
	for (; part % 10 == 0; digits--)
		part /= 10;
	return arena_printf(arena, "%lld.%0*d", (long long)(amount / UNIT), digits, part);
}

static const char *
queues_of(struct arena *arena, const struct place_worker *worker)
{
	const char *text = "queue: it serves ";

	for (int i = 0; i < worker->queue_count; i++)
		text = arena_printf(arena, "%s%s%s", text, i ? ", " : "", worker->queues[i]);
	return worker->queue_count ? text : NULL;
}

/* Compares the slots or resource that a task needs with what the worker has or, with taken, has free. */
static const char *
describe_capacity(struct arena *arena, const struct place_worker *worker, const struct need *need, const char *name,
    bool taken)
{
	bool cpus = strcmp(name, "cpus") == 0;
	int64_t all = cpus ? worker->load.slots : amount_of(worker->all, name);
	int64_t left = cpus ? worker->load.free : all - amount_of(&worker->taken, name);
	const char *has = format_amount(arena, name, all), *free = format_amount(arena, name, left);
	const char *needs = format_amount(arena, name, cpus ? need->slots : amount_of(&need->resources, name));

	if (taken && !cpus && left >= amount_of(&need->resources, name))
		return arena_printf(arena, "%s: %s of %s free, but split across partly used units; the task needs %s",
		    name, free, has, needs);
	return taken ? arena_printf(arena, "%s: %s of %s free, needs %s", name, free, has, needs)
		     : arena_printf(arena, "%s: has %s, needs %s", name, has, needs);
}

static const char *
describe_spread(struct arena *arena, const struct place_worker *worker, const struct placing *placing)
{
	const char *value = label_value(worker->labels, placing->spread);

	return arena_printf(arena, "%s%s%s: %d similar %s there, at most %d allowed", placing->spread,
	    value && *value ? "=" : "", value ? value : "", worker->spread_count,
	    worker->spread_count == 1 ? "task" : "tasks", placing->spread_max);
}

/* Returns the name of the secret that is the first feature of the list, or NULL if that is FEATURE_IMAGE. */
static const char *
first_secret(struct arena *arena, const char *features)
{
	const size_t len = strlen(FEATURE_SECRET);

	return strncmp(features, FEATURE_SECRET, len) == 0
	    ? arena_copy(arena, features + len, strcspn(features + len, ","))
	    : NULL;
}

static const char *
describe_feature(struct arena *arena, const char *queue, const char *features)
{
	const char *secret = first_secret(arena, features);

	return secret ? arena_printf(arena, "has no secret %s for queue %s", secret, queue)
		      : "cannot run containers: it has no image-command";
}

const char *
refusal_text(struct arena *arena, const struct place_worker *worker, const struct place_class *class,
    enum refusal refusal, const char *about)
{
	const struct placing *placing = &class->placing;

	switch (refusal) {
	case REFUSAL_QUEUE:
		return queues_of(arena, worker);
	case REFUSAL_NOT_ON:
		return "not-on: the task excludes this worker";
	case REFUSAL_WHERE:
		return arena_printf(arena, "where: wants %s", placing->where);
	case REFUSAL_FEATURE:
		return describe_feature(arena, class->queue, about);
	case REFUSAL_TOO_SMALL:
		return describe_capacity(arena, worker, &placing->need, about, false);
	case REFUSAL_RESOURCE:
		return describe_capacity(arena, worker, &placing->need, about, true);
	case REFUSAL_NO_SLOT:
		return describe_capacity(arena, worker, &placing->need, "cpus", true);
	case REFUSAL_SUSPECT:
		return arena_printf(arena, "has %d other task%s", worker->claims, plural(worker->claims));
	case REFUSAL_RESERVED:
		return "for a task that has waited longer";
	case REFUSAL_FAILING:
		return "the same job or command has failed there several times in a row";
	case REFUSAL_SPREAD:
		return describe_spread(arena, worker, placing);
	default:
		return NULL;
	}
}

/* ---- a task that no worker can run ---- */

/*
 * Lists the labels of the workers, as in "zone, ssd", or with value, their values of the label name. Returns NULL if
 * the wanted name or value is among them.
 */
static const char *
available_labels(struct arena *arena, const struct place_worker *workers, int count, const char *name,
    const char *value)
{
	const char *list[OTHERS_MAX], *text = "none";
	int known = 0;

	for (int i = 0; i < count; i++)
		for (int k = 0; !workers[i].lost && k < workers[i].labels->count; k++) {
			const struct label *label = &workers[i].labels->list[k];
			const char *one = value ? label->value : label->name;
			int at = 0;

			if (value && strcmp(label->name, name) != 0)
				continue;
			if (!strcmp(one, value ? value : name))
				return NULL;
			while (at < known && strcmp(list[at], one) != 0)
				at++;
			if (at == known && known < OTHERS_MAX)
				list[known++] = one;
		}
	for (int i = 0; i < known; i++)
		text = i ? arena_printf(arena, "%s, %s", text, list[i]) : list[i];
	return text;
}

/* If no worker has a label or value, it is probably misspelt, so this lists those that exist. */
static const char *
where_remedy(struct arena *arena, const struct place_worker *workers, int count, const struct place_class *class)
{
	for (int i = 0; i < class->where.count; i++) {
		const struct where_term *term = &class->where.terms[i];
		bool denied = i + 1 < class->where.count && class->where.terms[i + 1].op == WHERE_NOT;
		const char *name = term->label.name, *value = term->label.value, *there;

		if (term->op < WHERE_EXISTS || denied)
			continue;
		if ((there = available_labels(arena, workers, count, name, NULL)))
			return arena_printf(arena, "a worker must have the label %s; the existing labels are %s", name,
			    there);
		if (term->op == WHERE_EQ && (there = available_labels(arena, workers, count, name, value)))
			return arena_printf(arena, "a worker must have %s=%s; the existing values are %s", name, value,
			    there);
	}
	return arena_printf(arena, "start a worker that matches: %s", class->placing.where);
}

static const char *
feature_remedy(struct arena *arena, const char *queue, const char *features)
{
	const char *secret = first_secret(arena, features);

	if (!secret)
		return "a worker must be able to run containers: set image-command in its zkq.conf; see zkq-worker(8)";
	return arena_printf(arena,
	    "a worker must have the secret %s: set 'secrets = %s=FILE' under [queue %s] in its zkq.conf", secret,
	    secret, queue);
}

static int64_t
capacity_of(const struct place_worker *worker, const char *name)
{
	return strcmp(name, "cpus") == 0 ? worker->load.slots : amount_of(worker->all, name);
}

/* The worker that comes closest to running a class. */
struct closest {
	enum refusal refusal;
	const struct place_worker *worker; /* NULL = none serves the queue */
	const char *about;
};

static struct closest
find_closest(const struct place_worker *workers, int count, const struct place_class *class)
{
	struct closest best = { .refusal = REFUSAL_QUEUE };

	for (int i = 0; i < count; i++) {
		const char *about = NULL;
		const enum refusal refusal = workers[i].lost ? REFUSAL_QUEUE : place_match(class, &workers[i], &about);

		if (refusal > best.refusal ||
		    (refusal == REFUSAL_TOO_SMALL && best.refusal == refusal &&
			capacity_of(&workers[i], best.about) > capacity_of(best.worker, best.about)))
			best = (struct closest){ refusal, &workers[i], about };
	}
	return best;
}

const char *
refusal_text_mismatch(struct arena *arena, const struct place_worker *workers, int count,
    const struct place_class *class)
{
	const struct closest best = find_closest(workers, count, class);
	const struct need *need = &class->placing.need;

	if (best.refusal != REFUSAL_TOO_SMALL)
		return refusal_text_remedy(arena, workers, count, class);
	return arena_printf(arena, "it needs %s=%s, but the largest worker has %s", best.about,
	    format_amount(arena, best.about,
		strcmp(best.about, "cpus") == 0 ? need->slots : amount_of(&need->resources, best.about)),
	    format_amount(arena, best.about, capacity_of(best.worker, best.about)));
}

const char *
refusal_text_remedy(struct arena *arena, const struct place_worker *workers, int count, const struct place_class *class)
{
	const struct closest best = find_closest(workers, count, class);
	const enum refusal nearest = best.refusal;

	if (nearest == REFUSAL_NOT_ON)
		return "start another worker: the task excludes all workers that serve its queue";
	if (nearest == REFUSAL_WHERE)
		return where_remedy(arena, workers, count, class);
	if (nearest == REFUSAL_FEATURE)
		return feature_remedy(arena, class->queue, best.about);
	const char *lacks = best.worker ? refusal_text(arena, best.worker, class, nearest, best.about) : NULL;
	return arena_printf(arena, "start a larger worker, or let the task ask for less (%s)",
	    lacks ? lacks : "no worker is suitable");
}
