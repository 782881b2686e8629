/* SPDX-License-Identifier: Apache-2.0 */
/* Floods a cluster, and checks that no task starves; see starvation.h. */
#include "starvation.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/util/alloc.h"
#include "core/util/array.h"
#include "needs.h"

#define FLOODS_MAX 10
#define STEP_MS 1000   /* the floods are refilled at this interval */
#define BACKLOG_MIN 16 /* tasks that each flood keeps waiting, at least */

struct line {
	struct flood flood;
	int waiting;
	uint64_t first;    /* the serial number of its first task that has not started, if any waits */
	int64_t passed_ms; /* since when that task is being passed over; 0 = it is not */
};

struct entry {
	struct line *line;
	int64_t run_ms, start_ms;
	int worker; /* 0 = the task has not started */
};

struct starvation {
	struct cluster *cluster;
	struct line lines[FLOODS_MAX];
	int line_count;
	struct entry *entries; /* by serial number; the first is unused */
	uint32_t count, room;
};

static int64_t
now_ms(const struct starvation *starvation)
{
	return starvation->cluster->agenda.now_us / 1000;
}

static bool
is_running(const struct starvation *starvation, const struct entry *entry)
{
	return entry->worker && now_ms(starvation) < entry->start_ms + entry->run_ms;
}

/* ---- the check ---- */

static bool
fits(const struct starvation *starvation, const struct flood *flood, int worker)
{
	int slots = flood->slots, gpus = flood->gpus;

	for (uint32_t i = 1; i < starvation->count; i++) {
		const struct entry *entry = &starvation->entries[i];
		const struct flood *other = &entry->line->flood;

		if (entry->worker == worker && is_running(starvation, entry) &&
		    (other->service || other->urgency > flood->urgency)) {
			slots += other->slots;
			gpus += other->gpus;
		}
	}
	return (!flood->only_on || flood->only_on == worker) && slots <= starvation->cluster->conf.slots &&
	    gpus <= NEEDS_GPUS;
}

static bool
is_exempt(const struct starvation *starvation, const struct line *line)
{
	for (uint32_t i = 1; i < starvation->count; i++) {
		const struct entry *entry = &starvation->entries[i];
		const struct flood *other = &entry->line->flood;

		if (!is_running(starvation, entry) || strcmp(other->queue, line->flood.queue) != 0)
			continue;
		if ((other->limited && line->flood.limited) || (i < line->first && !other->service))
			return true;
	}
	return false;
}

static void
check_line(struct starvation *starvation, struct line *line, const struct entry *started)
{
	const struct flood *flood = &line->flood, *other = &started->line->flood;

	if (!line->waiting || flood->urgency != other->urgency || strcmp(flood->queue, other->queue) == 0 ||
	    !fits(starvation, flood, started->worker))
		return;
	if (is_exempt(starvation, line))
		line->passed_ms = 0;
	else if (!line->passed_ms)
		line->passed_ms = now_ms(starvation);
	else if (now_ms(starvation) - line->passed_ms > STARVED_AFTER_MS)
		invariant_break(starvation->cluster->invariant,
		    "starvation: t%d of queue %s still waits, while w%d keeps starting tasks of other queues",
		    (int)line->first, flood->queue, started->worker);
}

static void
advance_line(struct starvation *starvation, struct line *line)
{
	while (line->first < starvation->count &&
	    (starvation->entries[line->first].line != line || starvation->entries[line->first].worker)) {
		line->first++;
		line->passed_ms = 0;
	}
}

static void
on_line(void *context, const char *text)
{
	struct starvation *starvation = context;
	unsigned serial;
	int worker;

	if (sscanf(text, "w%d: starts t%u", &worker, &serial) != 2)
		return;
	assert(serial < starvation->count);
	struct entry *entry = &starvation->entries[serial];

	entry->line->waiting -= !entry->worker; /* a preempted task starts again */
	entry->worker = worker;
	entry->start_ms = now_ms(starvation);
	for (int i = 0; i < starvation->line_count; i++) {
		advance_line(starvation, &starvation->lines[i]);
		check_line(starvation, &starvation->lines[i], entry);
	}
}

/* ---- the floods ---- */

static void
submit(struct starvation *starvation, struct line *line, int count)
{
	const struct flood *flood = &line->flood;
	struct cluster *cluster = starvation->cluster;
	const int64_t run_ms = agenda_between(&cluster->agenda, flood->run_ms * 9 / 10, flood->run_ms * 11 / 10);
	char gpus[40] = "", where[40] = "", fields[300];

	if (flood->gpus)
		snprintf(gpus, sizeof gpus, ",\"resources\":{\"gpu\":%d}", flood->gpus);
	if (flood->only_on)
		snprintf(where, sizeof where, ",\"where\":\"worker==w%d\"", flood->only_on);
	snprintf(fields, sizeof fields, ",\"ends\":\"d%lld\",\"cpus\":%d%s%s%s%s%s", (long long)run_ms, flood->slots,
	    gpus, where, flood->service ? ",\"restart\":\"always\"" : "",
	    flood->limited ? ",\"limits\":{\"db\":1}" : "", flood->fields ? flood->fields : "");
	const struct wanted wanted = { .count = count,
		.batch = count > 1,
		.priority = PRIORITY_DEFAULT + flood->urgency,
		.queue = flood->queue,
		.asks = fields,
		.says_class = true };
	const uint64_t serial = user_submit_as(cluster_actor(cluster, "s1"), &wanted);

	if (serial != starvation->count)
		abort();
	for (int i = 0; i < count; i++) {
		array_reserve(&starvation->entries, starvation->count, &starvation->room, sizeof *starvation->entries);
		starvation->entries[starvation->count++] = (struct entry){ .line = line, .run_ms = run_ms };
	}
	line->waiting += count;
}

/* Short tasks come in a batch, which lasts for two steps even on the whole cluster. */
static void
refill(struct starvation *starvation, struct line *line)
{
	const struct cluster_conf *conf = &starvation->cluster->conf;
	const int batch = (int)(2 * STEP_MS * conf->workers * conf->slots / line->flood.run_ms);

	while (line->waiting < MAX(BACKLOG_MIN, batch))
		submit(starvation, line, batch > BACKLOG_MIN ? batch : 1);
}

struct starvation *
starvation_new(struct cluster *cluster)
{
	struct starvation *starvation = xcalloc(1, sizeof *starvation);

	assert(cluster->conf.several_queues && cluster->next_serial == 0);
	starvation->cluster = cluster;
	array_reserve(&starvation->entries, 0, &starvation->room, sizeof *starvation->entries);
	starvation->count = 1;
	cluster->on_line = on_line;
	cluster->line_context = starvation;
	person_create_queue(cluster, "second");
	person_create_queue(cluster, "third");
	starvation_run_ms(starvation, STEP_MS);
	return starvation;
}

void
starvation_free(struct starvation *starvation)
{
	starvation->cluster->on_line = NULL;
	free(starvation->entries);
	free(starvation);
}

uint64_t
starvation_add(struct starvation *starvation, struct flood flood)
{
	const uint64_t first = starvation->count;

	assert(starvation->line_count < FLOODS_MAX);
	struct line *line = &starvation->lines[starvation->line_count++];

	*line = (struct line){ .flood = flood, .first = first };
	for (int i = 0; i < flood.count; i++)
		submit(starvation, line, 1);
	if (!flood.count)
		refill(starvation, line);
	return first;
}

void
starvation_run_ms(struct starvation *starvation, int64_t ms)
{
	const int64_t until_ms = now_ms(starvation) + ms;

	while (now_ms(starvation) < until_ms) {
		for (int i = 0; i < starvation->line_count; i++)
			if (!starvation->lines[i].flood.count)
				refill(starvation, &starvation->lines[i]);
		if (!cluster_run(starvation->cluster, MIN(until_ms, now_ms(starvation) + STEP_MS) * 1000))
			return;
	}
}

double
starvation_mean_slots(const struct starvation *starvation, const char *queue, int64_t ms)
{
	const int64_t to_ms = now_ms(starvation);
	double sum = 0;

	for (uint32_t i = 1; i < starvation->count; i++) {
		const struct entry *entry = &starvation->entries[i];
		const int64_t held_ms = MIN(entry->start_ms + entry->run_ms, to_ms) - MAX(entry->start_ms, to_ms - ms);

		if (entry->worker && held_ms > 0 && strcmp(entry->line->flood.queue, queue) == 0)
			sum += (double)held_ms * entry->line->flood.slots;
	}
	return sum / (double)ms;
}

bool
starvation_has_started(const struct starvation *starvation, uint64_t serial)
{
	assert(serial > 0 && serial < starvation->count);
	return starvation->entries[serial].worker != 0;
}
