/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refusal_text.c: the messages that explain why workers refuse a task.
 */
#include "config.h"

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
	if (tenths % 10)
		return arena_printf(arena, "%lld.%d %s", (long long)(tenths / 10), (int)(tenths % 10), units[unit]);
	return arena_printf(arena, "%lld %s", (long long)(tenths / 10), units[unit]);
}

/* Formats an amount of a resource, e.g. "8 GiB" or "0.5". */
static const char *
format_amount(struct arena *arena, const char *name, int64_t amount)
{
	int digits = 3;
	int part = (int)(amount % UNIT);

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

/* name is that of a resource, or "cpus" for the slots. */
static int64_t
capacity_of(const struct place_worker *worker, const char *name)
{
	if (strcmp(name, "cpus") == 0)
		return worker->load.slots;
	return amount_of(worker->all, name);
}

static int64_t
need_of(const struct need *need, const char *name)
{
	if (strcmp(name, "cpus") == 0)
		return need->slots;
	return amount_of(&need->resources, name);
}

/* Compares what a task needs with all that the worker has. */
static const char *
describe_capacity(struct arena *arena, const struct place_worker *worker, const struct need *need, const char *name)
{
	const char *has = format_amount(arena, name, capacity_of(worker, name));
	const char *needs = format_amount(arena, name, need_of(need, name));

	return arena_printf(arena, "%s: has %s, needs %s", name, has, needs);
}

/* Compares what a task needs with what the worker has free. */
static const char *
describe_shortage(struct arena *arena, const struct place_worker *worker, const struct need *need, const char *name)
{
	const bool is_slots = strcmp(name, "cpus") == 0;
	const int64_t all = capacity_of(worker, name);
	const int64_t left = is_slots ? worker->load.free : all - amount_of(&worker->taken, name);
	const char *has = format_amount(arena, name, all);
	const char *unused = format_amount(arena, name, left);
	const char *needs = format_amount(arena, name, need_of(need, name));

	if (!is_slots && left >= need_of(need, name))
		return arena_printf(arena, "%s: %s of %s free, but split across partly used units; the task needs %s",
		    name, unused, has, needs);
	return arena_printf(arena, "%s: %s of %s free, needs %s", name, unused, has, needs);
}

static const char *
describe_spread(struct arena *arena, const struct place_worker *worker, const struct placing *placing)
{
	const char *value = label_value(worker->labels, placing->spread);

	return arena_printf(arena, "%s%s%s: %d similar %s there, at most %d allowed", placing->spread,
	    value && *value ? "=" : "", value ? value : "", worker->spread_count,
	    worker->spread_count == 1 ? "task" : "tasks", placing->spread_max);
}

static const char *
first_feature(struct arena *arena, const char *features)
{
	return arena_copy(arena, features, strcspn(features, ","));
}

/* Returns the name of the secret that is the first feature of the list, or NULL if that is no secret. */
static const char *
first_secret(struct arena *arena, const char *features)
{
	const size_t len = strlen(FEATURE_SECRET);

	if (strncmp(features, FEATURE_SECRET, len) == 0)
		return first_feature(arena, features) + len;
	return NULL;
}

static const char *
describe_feature(struct arena *arena, const char *queue, const char *features)
{
	const char *feature = first_feature(arena, features);
	const char *secret = first_secret(arena, features);

	if (secret)
		return arena_printf(arena, "has no secret %s for queue %s", secret, queue);
	if (strcmp(feature, FEATURE_IMAGE) == 0)
		return "cannot run containers: it has no image-command";
	return arena_printf(arena, "lacks the feature %s of a newer version of zkq", feature);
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
		return describe_capacity(arena, worker, &placing->need, about);
	case REFUSAL_RESOURCE:
		return describe_shortage(arena, worker, &placing->need, about);
	case REFUSAL_NO_SLOT:
		return describe_shortage(arena, worker, &placing->need, "cpus");
	case REFUSAL_SUSPECT:
		return arena_printf(arena, "has %d other task%s", worker->claims, plural(worker->claims));
	case REFUSAL_RESERVED:
		return "for another task";
	case REFUSAL_FAILING:
		return "the same job or command has failed there several times in a row";
	case REFUSAL_SPREAD:
		return describe_spread(arena, worker, placing);
	default:
		return NULL;
	}
}

/* ---- a task that no worker can run ---- */

/* The first few distinct texts that a message offers in place of a misspelt one. */
struct choices {
	const char *texts[OTHERS_MAX];
	int count;
};

static void
add_choice(struct choices *choices, const char *text)
{
	for (int i = 0; i < choices->count; i++)
		if (strcmp(choices->texts[i], text) == 0)
			return;
	if (choices->count < OTHERS_MAX)
		choices->texts[choices->count++] = text;
}

static const char *
format_choices(struct arena *arena, const struct choices *choices)
{
	if (choices->count == 0)
		return "none";
	const char *text = choices->texts[0];

	for (int i = 1; i < choices->count; i++)
		text = arena_printf(arena, "%s, %s", text, choices->texts[i]);
	return text;
}

/*
 * Lists the labels of the workers, as in "zone, ssd", or with value, their values of the label name. Returns NULL if
 * the wanted name or value is among them.
 */
static const char *
available_labels(struct arena *arena, const struct place_worker *workers, int count, const char *name,
    const char *value)
{
	const char *wanted = value ? value : name;
	struct choices choices = { 0 };

	for (int i = 0; i < count; i++) {
		if (workers[i].lost)
			continue;
		for (int k = 0; k < workers[i].labels->count; k++) {
			const struct label *label = &workers[i].labels->list[k];
			const char *existing = value ? label->value : label->name;

			if (value && strcmp(label->name, name) != 0)
				continue;
			if (strcmp(existing, wanted) == 0)
				return NULL;
			add_choice(&choices, existing);
		}
	}
	return format_choices(arena, &choices);
}

/* If no worker has a label or value, it is probably misspelt, so this lists those that exist. */
static const char *
where_remedy(struct arena *arena, const struct place_worker *workers, int count, const struct place_class *class)
{
	for (int i = 0; i < class->where.count; i++) {
		const struct where_term *term = &class->where.terms[i];
		const bool is_operator = term->op < WHERE_EXISTS;
		/* The terms are in postfix order. */
		const bool is_negated = i + 1 < class->where.count && class->where.terms[i + 1].op == WHERE_NOT;
		const char *name = term->label.name;
		const char *value = term->label.value;

		if (is_operator || is_negated)
			continue;
		const char *names = available_labels(arena, workers, count, name, NULL);
		if (names)
			return arena_printf(arena, "a worker must have the label %s; the existing labels are %s", name,
			    names);

		if (term->op != WHERE_EQ)
			continue;
		const char *values = available_labels(arena, workers, count, name, value);
		if (values)
			return arena_printf(arena, "a worker must have %s=%s; the existing values are %s", name, value,
			    values);
	}
	return arena_printf(arena, "start a worker that matches: %s", class->placing.where);
}

static const char *
feature_remedy(struct arena *arena, const char *queue, const char *features)
{
	const char *feature = first_feature(arena, features);
	const char *secret = first_secret(arena, features);

	if (strcmp(feature, FEATURE_IMAGE) == 0)
		return "a worker must be able to run containers: set image-command in its zkq.conf; see zkq-worker(8)";
	if (!secret)
		return arena_printf(arena, "a worker must have the feature %s, which needs a newer version of zkq",
		    feature);
	return arena_printf(arena,
	    "a worker must have the secret %s: set 'secrets = %s=FILE' under [queue %s] in its zkq.conf", secret,
	    secret, queue);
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

		if (workers[i].lost)
			continue;
		const enum refusal refusal = place_match(class, &workers[i], &about);
		const bool both_too_small = refusal == REFUSAL_TOO_SMALL && best.refusal == REFUSAL_TOO_SMALL;
		const bool is_larger =
		    both_too_small && capacity_of(&workers[i], best.about) > capacity_of(best.worker, best.about);

		/* A higher refusal means that the worker has passed more of the checks. */
		if (refusal > best.refusal || is_larger)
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
	    format_amount(arena, best.about, need_of(need, best.about)),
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
