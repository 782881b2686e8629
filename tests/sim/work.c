/* SPDX-License-Identifier: Apache-2.0 */
/* The individual actions of users and of an operator with zkCli in a random run. */
#include <stdio.h>
#include <string.h>

#include "chaos_parts.h"
#include "codec/path.h"
#include "codec/time.h"
#include "instants.h"
#include "needs.h"

#define KEYS 40         /* idempotency keys that are used again and again */
#define STORM_TASKS 100 /* more failures than a digest lists */

/* What a task asks for when it fails, or takes too long. */
static void
draw_asks(struct rng *rng, char *text, size_t size)
{
	static const char *const sets[] = { "", ",\"retry_on\":[\"1-3\",\"timeout\"]", ",\"no_retry_on\":[\"2\"]",
		",\"retry_on\":[\"SIGSEGV\",\"75\"]" };
	int retries = (int)pick(rng, 0, 3), delay_ms = (int)pick(rng, 0, 5000),
	    limit_s = odds(rng, 20) ? (int)pick(rng, 1, 4) : 0;
	const char *set = sets[pick(rng, 0, 3)];
	size_t len = 0;

	text[0] = '\0';
	if (retries)
		len +=
		    (size_t)snprintf(text, size, ",\"retries\":%d,\"retry_delay\":%d.%03d,\"retry_max_delay\":%d.0%s",
			retries, delay_ms / 1000, delay_ms % 1000, (int)pick(rng, 5, 15), set);
	if (limit_s)
		snprintf(text + len, size - len, ",\"time_limit\":%d.0", limit_s);
}

/*
 * Some start later, or not after some time. Nothing is drawn for that: with it the other half of all runs would change.
 */
static void
draw_times(struct chaos *chaos, char *text, size_t size)
{
	const int64_t some_ms = (int64_t)(chaos->tasks * 7919 % 20000);
	char by[25];

	time_write(ensemble_time_ms(chaos->cluster->ensemble) + some_ms + 1, by);
	if (chaos->tasks % 7 == 2)
		snprintf(text, size, ",\"start_in\":%d.%03d", (int)some_ms / 1000, (int)some_ms % 1000 + 1);
	else if (chaos->tasks % 7 == 5)
		snprintf(text, size, ",\"start_by\":\"%s\"", by);
}

#define STAGES_MAX 4
#define STAGE_SIZE_MAX 14 /* enough members for a claim of many */

/* Appends to a text of JOB_TEXT_MAX bytes. */
#define JOB_TEXT_MAX 4096
#define ADD(text, ...) snprintf((text) + strlen(text), JOB_TEXT_MAX - strlen(text), __VA_ARGS__)

static void
draw_entry(struct chaos *chaos, struct rng *rng, char *job)
{
	const struct cluster *cluster = chaos->cluster;
	char id[64];

	if (odds(rng, 60))
		ADD(job, "'max_running':%d,", (int)pick(rng, 1, 3));
	if (odds(rng, 40))
		ADD(job, "'max_fails':%d,", (int)pick(rng, 0, 2));
	if (odds(rng, 10))
		ADD(job, odds(rng, 50) ? "'hold':true," : "'start_in':3,");
	if (odds(rng, 20))
		ADD(job, "'on_end':'E','notify':['mailto:t'],");
	if (odds(rng, 20) &&
	    invariant_accepted(cluster->invariant, (uint64_t)pick(rng, 0, (int64_t)cluster->next_serial), id))
		ADD(job, "'%s':['%s'],", odds(rng, 70) ? "after" : "after_any", id);
}

/* Stages that often span two blocks, and so two transactions. asks: further fields of its tasks. */
static void
submit_job(struct chaos *chaos, struct rng *rng, struct actor *actor, const char *asks)
{
	static const char *const classes[] = { "", "", ",'on_lost':'fail'", ",'on_lost':'hold'" };
	const int stages = (int)pick(rng, 1, STAGES_MAX);
	char job[JOB_TEXT_MAX] = "{";
	int next = (int)pick(rng, 240, 250);

	draw_entry(chaos, rng, job);
	ADD(job, "'shared':{'nice':1},'stages':[");
	for (int i = 0; i < stages; i++) {
		const int count = odds(rng, 50) ? 1 : (int)pick(rng, 2, STAGE_SIZE_MAX);

		ADD(job, "%s{'numbers':'%d-%d','task':{'job_files':%s%s%s", i ? "," : "", next, next + count - 1,
		    odds(rng, 30) ? "true" : "false", chaos->swarm.classes ? classes[pick(rng, 0, 3)] : "", asks);
		/* Some stages have nothing to do, at once or after a failure. */
		if (chaos->swarm.skips && count == 1 && chaos->tasks % 2 == 1)
			ADD(job, ",'skip_on':99,'ends':'%s'", chaos->tasks % 4 == 1 ? "1,99" : "99");
		if (i > 0 && i == stages - 1 && odds(rng, 40))
			ADD(job, ",'final':true");
		else if (i > 0 && odds(rng, 70))
			ADD(job, ",'%s':'%d-%d'", odds(rng, 70) ? "needs" : "needs_any", odds(rng, 50) ? 0 : next - 2,
			    next - 1);
		ADD(job, "}}");
		next += count + (odds(rng, 30) ? MULTI_TASKS_MAX : 0);
		chaos->tasks += (uint64_t)count;
	}
	ADD(job, "]}");
	user_submit_job(actor, job);
}

static void
submit(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	int most = chaos->conf->narrow.batch;
	char asks[320] = "";
	struct wanted wanted = { .count = (int)pick(rng, 1, chaos->swarm.batch_max),
		.batch = odds(rng, 50),
		.priority = odds(rng, 70) ? PRIORITY_DEFAULT : (int)pick(rng, 0, 9),
		.asks = asks };
	bool other = odds(rng, 40);
	enum task_class class = (enum task_class)pick(rng, CLASS_EXCLUSIVE + 1, CLASSES - 1);

	if (chaos->tasks >= chaos->swarm.tasks_max)
		return;
	if (chaos->swarm.asks && odds(rng, 60))
		draw_asks(rng, asks, sizeof asks);
	if (chaos->swarm.asks)
		draw_times(chaos, asks + strlen(asks), sizeof asks - strlen(asks));
	if (chaos->swarm.asks && chaos->tasks % 5 == 3)
		strcat(asks, chaos->tasks % 2 ? ",\"on_end\":\"E\"" : ",\"on_fail\":\"F\",\"notify\":[\"mailto:t\"]");
	if (chaos->swarm.jobs && odds(rng, 50)) {
		submit_job(chaos, rng, actor, asks);
		return;
	}
	if (chaos->swarm.crashes && odds(rng, 70))
		wanted.class = CLASS_FRAGILE;
	else if (chaos->swarm.classes && other)
		wanted.class = class;
	else if (chaos->swarm.needs && odds(rng, 60)) {
		size_t len = strlen(asks);

		needs_draw(rng, chaos->swarm.conf.slots, asks + len, sizeof asks - len);
		wanted.says_class = true;
	}
	if (most && wanted.count > most)
		wanted.count = most;
	user_submit_as(actor, &wanted);
	chaos->tasks += (uint64_t)wanted.count;
}

static void
submit_key(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	char key[16];

	if (chaos->tasks >= chaos->swarm.tasks_max)
		return;
	snprintf(key, sizeof key, "K%d", (int)pick(rng, 0, KEYS));
	user_submit_key(actor, key);
	chaos->tasks++;
}

static void
inbox(struct chaos *chaos, struct rng *rng)
{
	const char *fields = chaos->tasks % 5 ? "" : ",\"start_in\":4.5";

	if (chaos->tasks < chaos->swarm.tasks_max)
		chaos->inbox_last[chaos->tasks++ % INBOX_LAST] =
		    person_inbox_with(chaos->cluster, odds(rng, 80), fields);
}

static void
inbox_remove(struct chaos *chaos, struct rng *rng)
{
	uint64_t serial = chaos->inbox_last[pick(rng, 0, INBOX_LAST - 1)];

	/* A task that waits with a stranger's child cannot be cancelled: the leader sets it aside for good. */
	if (chaos->swarm.children) {
		person_child(chaos->cluster, serial);
		return;
	}
	if (odds(rng, 50))
		person_remove(chaos->cluster, serial);
	if (odds(rng, 50))
		person_cancel(chaos->cluster, serial);
	person_spoil(chaos->cluster);
}

/* Changes the limit of a job, which may have ended. */
static void
change_limit(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	char id[64], json[64];

	snprintf(json, sizeof json, "{\"max_running\":%d}", (int)pick(rng, 0, 3));
	if (invariant_accepted(chaos->cluster->invariant, user_pick_job(actor, rng), id))
		person_ask(chaos->cluster, id, json);
}

static void
update(struct rng *rng, struct actor *actor)
{
	uint64_t serial = user_pick(actor, rng);
	int priority = odds(rng, 70) ? (int)pick(rng, 0, 9) : -1;

	if (serial)
		user_update(actor, serial, priority, priority < 0 || odds(rng, 40) ? pick(rng, 0, 3) * 1000 : -1);
}

static void
pause_queue(struct chaos *chaos, struct rng *rng)
{
	static const char *const paused[] = { "{}", "{\"for\":7}" };

	chaos->paused = !chaos->paused;
	person_pause(chaos->cluster, chaos->paused ? paused[odds(rng, 50)] : "");
}

static void
configure(struct chaos *chaos, struct rng *rng)
{
	static const char *const configs[] = {
		"{\"v\":1,\"retain_age\":30,\"retain_count\":1000}",
		"{\"v\":1,\"retain_age\":5,\"retain_count\":10}",
		"{\"v\":1,\"retain_count\":5}",
		"{\"v\":1,\"waiting_max\":20,\"notify\":[\"mailto:q\"]}",
	};

	person_configure(chaos->cluster, "default", configs[pick(rng, 0, 3)]);
}

static void
hold(struct rng *rng, struct actor *actor, bool release)
{
	uint64_t serial = user_pick(actor, rng);

	if (serial && release)
		user_release(actor, serial);
	else if (serial)
		user_hold(actor, serial);
}

/* To one of the workers; or it may run anywhere again. */
static void
migrate(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	uint64_t serial = user_pick(actor, rng);

	if (serial)
		user_migrate(actor, serial, odds(rng, 15) ? NULL : actor_name(any(chaos, rng, ACTOR_WORKER)));
}

static void
submit_held(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	int count = 1 + odds(rng, 50);
	bool batch = odds(rng, 50);

	if (chaos->tasks >= chaos->swarm.tasks_max)
		return;
	user_submit_held(actor, count, batch);
	chaos->tasks += (uint64_t)count;
}

/*
 * A task that waits for some of the last ones, or for any: they may have ended long ago, and their results may be gone.
 */
static void
submit_after(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	static const char *const words[] = { "after", "after_any", "after_fail" };
	const struct cluster *cluster = chaos->cluster;
	const int64_t last = (int64_t)cluster->next_serial, from = odds(rng, 80) && last > 8 ? last - 8 : 1;
	char fields[400] = "", id[64], second[64];

	if (!last || chaos->tasks >= chaos->swarm.tasks_max)
		return;
	for (int i = 0; i < 3; i++) {
		if (!odds(rng, 50) || !invariant_accepted(cluster->invariant, (uint64_t)pick(rng, from, last), id))
			continue;
		/* after_fail is a condition on all of its tasks together, so it also gets the newest task. */
		const bool two = i == 2 && invariant_accepted(cluster->invariant, (uint64_t)last, second);
		snprintf(fields + strlen(fields), sizeof fields - strlen(fields), "%s\"%s\":[\"%s%s%s\"]",
		    *fields ? "," : "", words[i], id, two ? "\",\"" : "", two ? second : "");
	}
	if (!*fields)
		return;
	user_submit_fields(actor, 1, false, fields);
	chaos->tasks++;
}

/* A user retries one of the failed tasks. */
static void
retry_failure(struct chaos *chaos, struct rng *rng, struct actor *actor)
{
	char id[64];

	if (chaos->library) /* its programs retry, and check that no other retry replaces their tasks */
		return;
	if (chaos->tasks < chaos->swarm.tasks_max && person_sees_failure(chaos->cluster, "default", rng, id)) {
		user_retry(actor, id);
		chaos->tasks++;
	}
}

/* Makes, changes, pauses, resumes or removes one of three schedules. */
static void
schedule(struct chaos *chaos, struct rng *rng)
{
	char name[8], path[64], json[300];
	int what = (int)pick(rng, 0, 9);

	snprintf(name, sizeof name, "s%d", (int)pick(rng, 0, 2));
	snprintf(path, sizeof path, SIM_ROOT "/queues/default/schedules/%s.paused", name);
	snprintf(json, sizeof json,
	    "{\"v\":1,\"times\":\"@every "
	    "%ds\",\"overlap\":\"%s\",\"catch_up\":\"%s\"%s,\"task\":{\"argv\":[\"true\"]%s}}",
	    (int)pick(rng, 20, 60), overlap_word((enum overlap)pick(rng, 0, OVERLAPS - 1)),
	    catch_up_word((enum catch_up)pick(rng, 0, 2)),
	    what == 0                         ? ",\"removed\":true"
		: what == 2 && name[1] != '0' ? ",\"start_within\":15,\"follows\":\"s0\""
		: what <= 2                   ? ",\"start_within\":3"
		: what == 3 && name[1] != '0' ? ",\"follows\":\"s0\""
					      : "",
	    what % 2 ? ",\"notify\":[\"mailto:slow\"]" : ",\"notify\":[\"mailto:slow\"],\"ends\":\"1\"");
	if (what <= 6)
		person_schedule(chaos->cluster, name, json);
	else if (what == 7)
		person_make(chaos->cluster, path, "");
	else
		person_delete(chaos->cluster, path);
}

/* Dismisses one of the open failures of a schedule. */
static void
dismiss(struct chaos *chaos, struct rng *rng)
{
	char name[8], path[PATH_BUFFER];
	struct task_id id;
	int count = 0;

	snprintf(name, sizeof name, "s%d", (int)pick(rng, 0, 2));
	const struct rec_cursor table = instants_cursor(ensemble_tree(chaos->cluster->ensemble), SIM_ROOT, name);

	for (int i = 0; i < table.run_count; i++)
		if (table.runs[i].open && table.runs[i].id && pick(rng, 1, ++count) == 1)
			id_parse(table.runs[i].id, &id);
	if (count == 0)
		return;
	const struct node label = node_label(&id, LABEL_DISMISSED);

	path_write(SIM_ROOT, &label, false, path, sizeof path);
	person_make(chaos->cluster, path, "");
}

static enum work
draw(const struct chaos *chaos, struct rng *rng)
{
	const int *weights = chaos->swarm.weights;
	int all = 0, at;

	for (int i = 0; i < WORK_KINDS; i++)
		all += weights[i];
	at = (int)rng_below(rng, (uint64_t)all);
	for (int i = 0; i < WORK_KINDS; i++)
		if ((at -= weights[i]) < 0)
			return (enum work)i;
	return WORK_SUBMIT;
}

static void
by_person(struct chaos *chaos, struct rng *rng, enum work work)
{
	switch (work) {
	case WORK_INBOX:
		inbox(chaos, rng);
		break;
	case WORK_INBOX_REMOVE:
		inbox_remove(chaos, rng);
		break;
	case WORK_PAUSE:
		pause_queue(chaos, rng);
		break;
	case WORK_RETENTION:
		configure(chaos, rng);
		break;
	case WORK_RELEASE_ALL:
		person_release_all(chaos->cluster);
		break;
	case WORK_SCHEDULE:
		schedule(chaos, rng);
		break;
	case WORK_DISMISS:
		dismiss(chaos, rng);
		break;
	case WORK_DELETE_QUEUE:
		person_delete_queue(chaos->cluster, "default", odds(rng, 70));
		break;
	default:
		person_create_queue(chaos->cluster, "default");
		break;
	}
}

static void
by_user(struct chaos *chaos, struct rng *rng, enum work work, struct actor *actor)
{
	uint64_t serial;

	switch (work) {
	case WORK_KEY:
		submit_key(chaos, rng, actor);
		break;
	case WORK_CANCEL:
		serial = user_pick(actor, rng);
		if (serial)
			user_cancel_many(actor, serial, 1 + (int)rng_below(rng, 8));
		break;
	case WORK_UPDATE:
		update(rng, actor);
		if (chaos->swarm.jobs)
			change_limit(chaos, rng, actor);
		break;
	case WORK_GIVE_UP:
		user_give_up(actor, rng);
		break;
	case WORK_HOLD:
	case WORK_RELEASE:
		hold(rng, actor, work == WORK_RELEASE);
		break;
	case WORK_RETRY:
		retry_failure(chaos, rng, actor);
		break;
	case WORK_SUBMIT_HELD:
		submit_held(chaos, rng, actor);
		break;
	case WORK_MIGRATE:
		migrate(chaos, rng, actor);
		break;
	case WORK_SUBMIT_AFTER:
		submit_after(chaos, rng, actor);
		break;
	case WORK_STORM:
		user_submit_fields(actor, STORM_TASKS, true, "\"ends\":\"1\",\"notify\":[\"mailto:t\"]");
		chaos->tasks += STORM_TASKS;
		break;
	default:
		submit(chaos, rng, actor);
		break;
	}
}

void
work_do(struct chaos *chaos, struct rng *rng)
{
	struct actor *actor = any(chaos, rng, ACTOR_SUBMITTER);
	enum work work = draw(chaos, rng);

	switch (work) {
	case WORK_SUBMIT:
	case WORK_KEY:
	case WORK_CANCEL:
	case WORK_UPDATE:
	case WORK_GIVE_UP:
	case WORK_HOLD:
	case WORK_RELEASE:
	case WORK_SUBMIT_HELD:
	case WORK_SUBMIT_AFTER:
	case WORK_RETRY:
	case WORK_MIGRATE:
	case WORK_STORM:
		if (actor_up(actor))
			by_user(chaos, rng, work, actor);
		break;
	default:
		by_person(chaos, rng, work);
		break;
	}
}
