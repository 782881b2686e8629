/* SPDX-License-Identifier: Apache-2.0 */
/* The scenes for replies.c: actions of users, and faults of machines and networks, at fixed times. */
#include "replies.h"

#include <string.h>

#define DRAIN_US (6 * MINUTE_US) /* what was set aside is tried again after one */

static void
cue_due(void *context, void *object, uint64_t arg)
{
	const struct cue *cue = object;

	(void)arg;
	cue->act(context, cue->number);
}

void
scene_play(struct cluster *cluster, const struct cue *cues, int count)
{
	for (int i = 0; i < count; i++)
		agenda_at(&cluster->agenda, cues[i].at_ms * 1000, cue_due, cluster, (void *)(uintptr_t)&cues[i], 0);
}

static struct actor *
numbered(struct cluster *cluster, char letter, int number)
{
	char name[3] = { letter, (char)('0' + number), '\0' };

	return cluster_actor(cluster, name);
}

/* ---- users ---- */

struct actor *
scene_user(struct cluster *cluster, int number)
{
	struct actor *actor = numbered(cluster, 's', number);

	return actor_up(actor) ? actor : numbered(cluster, 's', number == 1 ? 2 : 1);
}

void
scene_run_ms(struct cluster *cluster, int ms)
{
	cluster->conf.task_min_us = ms * INT64_C(1000);
	cluster->conf.task_max_us = ms * INT64_C(2000);
}

static void
singles(struct cluster *cluster, int count)
{
	for (int i = 0; i < count; i++)
		user_submit(scene_user(cluster, 1), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
}

static void
batch(struct cluster *cluster, int count)
{
	user_submit(scene_user(cluster, 2), count, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
}

static void
low(struct cluster *cluster, int count)
{
	user_submit(scene_user(cluster, 2), count, true, 2, CLASS_EXCLUSIVE);
}

static void
urgent(struct cluster *cluster, int count)
{
	user_submit(scene_user(cluster, 1), count, false, 9, CLASS_EXCLUSIVE);
}

static void
once(struct cluster *cluster, int count)
{
	user_submit(scene_user(cluster, 1), count, false, PRIORITY_DEFAULT, CLASS_ONCE);
}

static void
overlap(struct cluster *cluster, int count)
{
	user_submit(scene_user(cluster, 1), count, false, PRIORITY_DEFAULT, CLASS_OVERLAP);
}

static void
keyed(struct cluster *cluster, int number)
{
	char key[8] = { 'K', (char)('0' + number % 10), '\0' };

	user_submit_key(scene_user(cluster, 1 + number / 10), key);
}

/* The newest task of the first user that is accepted and not known to have ended. */
static uint64_t
newest(struct cluster *cluster, int back)
{
	struct actor *actor = numbered(cluster, 's', 1);

	for (uint64_t serial = cluster->next_serial; serial > 0; serial--)
		if (strcmp(user_knows(actor, serial), "accepted") == 0 && back-- <= 0)
			return serial;
	return 0;
}

static void
cancel_newest(struct cluster *cluster, int back)
{
	uint64_t serial = newest(cluster, back + 1);

	if (serial)
		user_cancel_many(numbered(cluster, 's', 1), serial, 2);
}

static void
cancel_serial(struct cluster *cluster, int serial)
{
	user_cancel(scene_user(cluster, 1), (uint64_t)serial);
}

static void
update_newest(struct cluster *cluster, int back)
{
	uint64_t serial = newest(cluster, back);

	if (serial)
		user_update(numbered(cluster, 's', 1), serial, 7, -1);
}

static void
limit_newest(struct cluster *cluster, int back)
{
	uint64_t serial = newest(cluster, back);

	if (serial)
		user_update(numbered(cluster, 's', 1), serial, -1, 3600000);
}

static void
give_up(struct cluster *cluster, int number)
{
	user_give_up(scene_user(cluster, number), &cluster->agenda.rng);
}

/* ---- the person ---- */

static uint64_t inbox_last;

static void
inbox(struct cluster *cluster, int valid)
{
	inbox_last = person_inbox(cluster, valid);
}

static void
child(struct cluster *cluster, int number)
{
	(void)number;
	person_child(cluster, inbox_last);
}

static void
tidy(struct cluster *cluster, int number)
{
	(void)number;
	person_tidy(cluster);
}

static void
remove_newest(struct cluster *cluster, int back)
{
	uint64_t serial = newest(cluster, back);

	if (serial)
		person_remove(cluster, serial);
}

static void
strange_requests(struct cluster *cluster, int seg)
{
	char id[40] = "default.0.aaaaaaaaaaaa";

	id[8] = (char)('0' + seg);
	person_ask(cluster, id, "{\"v\":1,\"priority\":3}");
	id[strlen(id) - 1] = 'b';
	person_ask(cluster, id, "{\"v\":1,\"end\":\"cancelled\"}");
	person_ask(cluster, "default.0.aaaaaaaaaaac", "nonsense");
}

static void
configure(struct cluster *cluster, int which)
{
	static const char *const texts[] = {
		"{\"v\":1}",
		"{\"v\":1,\"retain_age\":5,\"retain_count\":10}",
		"{\"v\":1,\"waiting_max\":3}",
	};

	person_configure(cluster, "default", texts[which]);
}

/* seconds is the length of the pause, or 0 for no limit. */
static void
pause_queue(struct cluster *cluster, int seconds)
{
	char text[32];

	snprintf(text, sizeof text, "{\"for\":%d}", seconds);
	person_pause(cluster, text);
}

static void
delete_queue(struct cluster *cluster, int force)
{
	person_delete_queue(cluster, "default", force);
}

static void
create_queue(struct cluster *cluster, int number)
{
	(void)number;
	person_create_queue(cluster, "default");
}

/* ---- machines and networks ---- */

static void
start(struct cluster *cluster, int worker)
{
	actor_start(numbered(cluster, 'w', worker));
}

static void
drain(struct cluster *cluster, int worker)
{
	actor_stop(numbered(cluster, 'w', worker));
}

static void
kill_both(struct cluster *cluster, int worker)
{
	actor_kill_both(numbered(cluster, 'w', worker));
}

/*
 * Its next life cannot end what it ran. That is over before the leader may take the worker for lost, however early its
 * session has ended: who is kept from ZooKeeper cannot tell of it.
 */
static void
kill_but_tasks(struct cluster *cluster, int worker)
{
	actor_kill_but_tasks(numbered(cluster, 'w', worker), cluster->agenda.now_us + 3500000);
}

static void
kill_coordinator(struct cluster *cluster, int worker)
{
	actor_kill(numbered(cluster, 'w', worker));
}

static void
kill_runner(struct cluster *cluster, int worker)
{
	actor_kill_runner(numbered(cluster, 'w', worker));
}

static void
reboot(struct cluster *cluster, int worker)
{
	actor_reboot(numbered(cluster, 'w', worker));
}

static void
silence(struct cluster *cluster, int worker)
{
	struct actor *actor = numbered(cluster, 'w', worker);

	if (actor_up(actor))
		client_silence(actor_client(actor), cluster->agenda.now_us + 14 * SECOND_US);
}

static void
freeze(struct cluster *cluster, int worker)
{
	actor_freeze(numbered(cluster, 'w', worker), cluster->agenda.now_us + 9 * SECOND_US);
}

/* Everything on the way takes so many times as long. */
static void
slow(struct cluster *cluster, int by)
{
	ensemble_conf(cluster->ensemble)->slow_by = by;
}

static void
expire(struct cluster *cluster, int worker)
{
	struct actor *actor = numbered(cluster, 'w', worker);

	if (actor_up(actor))
		client_expire(actor_client(actor));
}

static void
freeze_leader(struct cluster *cluster, int seconds)
{
	struct actor *leader = cluster_leader(cluster);

	if (leader)
		actor_freeze(leader, cluster->agenda.now_us + seconds * SECOND_US);
}

static void
kill_leader(struct cluster *cluster, int number)
{
	struct actor *leader = cluster_leader(cluster);

	(void)number;
	if (leader)
		actor_kill(leader);
}

static void
stop_leader(struct cluster *cluster, int number)
{
	struct actor *leader = cluster_leader(cluster);

	(void)number;
	if (leader)
		actor_stop(leader);
}

static void
start_dispatchers(struct cluster *cluster, int count)
{
	for (int i = 1; i <= count; i++)
		actor_start(numbered(cluster, 'd', i));
}

static void
hand(struct cluster *cluster, int number)
{
	(void)number;
	person_delete_ephemeral(cluster, &cluster->agenda.rng);
}

/* Both die as soon as the worker runs anything, and are back a second later. */
static void
crash(struct cluster *cluster, int worker)
{
	static const struct cue back[] = { { 0, start, 0 }, { 0, start, 1 }, { 0, start, 2 } };

	kill_both(cluster, worker);
	agenda_at(&cluster->agenda, cluster->agenda.now_us + SECOND_US, cue_due, cluster,
	    (void *)(uintptr_t)&back[worker], 0);
}

/* ---- the scenes ---- */

static void
small_cluster(struct cluster_conf *conf)
{
	conf->submitters = 2;
	conf->session_timeout_ms = 4000;
	conf->lost_after_ms = 6000;
	conf->segment_size = 6;
	conf->failure_count = 2;
	conf->fail_ppm = 100000;
	conf->ensemble.reconnect_us = 300000;
}

static void
work(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 3000, singles, 3 },
		{ 3100, batch, 8 },
		{ 3500, keyed, 1 },
		{ 3600, keyed, 11 },
		{ 3700, keyed, 2 },
		{ 4000, configure, 1 },
		{ 4500, overlap, 3 },
		{ 4600, once, 3 },
		{ 5000, inbox, 1 },
		{ 5001, inbox, 1 },
		{ 5002, inbox, 0 },
		{ 5003, inbox, 0 },
		{ 5004, inbox, 0 },
		{ 5005, inbox, 0 },
		{ 6000, cancel_serial, 1 },
		/*
		 * Quick ones, so that workers want some ahead; long ones, that wait there; urgent ones, for which they
		 * are released.
		 */
		{ 6500, scene_run_ms, 5 },
		{ 6501, low, 40 },
		{ 9000, scene_run_ms, 3000 },
		{ 9001, low, 12 },
		{ 9800, urgent, 2 },
		{ 9900, singles, 6 },
		{ 10500, cancel_newest, 0 },
		{ 10501, update_newest, 1 },
		{ 10502, limit_newest, 2 },
		{ 10700, remove_newest, 3 },
		{ 11000, strange_requests, 0 },
		{ 11100, strange_requests, 9 },
		{ 12000, cancel_newest, 4 },
		{ 12300, cancel_newest, 5 },
		{ 14000, inbox, 1 },
		{ 14500, child, 0 },
		{ 15000, inbox, 1 },
		{ 15100, child, 0 },
		{ 16000, inbox, 1 },
		{ 16020, child, 0 },
		{ 18000, inbox, 1 },
		{ 19000, child, 0 },
		{ 24000, tidy, 0 },
		{ 25000, pause_queue, 0 },
		{ 25500, singles, 2 },
		{ 25600, limit_newest, 0 },
		{ 26000, scene_run_ms, 100 },
		{ 27000, pause_queue, 2 },
		{ 30000, configure, 1 },
		{ 31000, batch, 3 },
		{ 32000, configure, 2 },
		{ 32500, singles, 8 },
		{ 33000, drain, 2 },
		{ 34000, give_up, 1 },
		{ 36000, start, 2 },
		{ 38000, configure, 1 },
		{ 50000, singles, 4 },
		{ 55000, hand, 0 },
		{ 57000, hand, 0 },
		{ 60000, singles, 7 },
	};

	scene_run_ms(cluster, 150);
	PLAY(cluster, cues);
}

static void
removal(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 3000, singles, 8 },
		{ 3100, batch, 8 },
		{ 3200, keyed, 1 },
		{ 3300, inbox, 1 },
		{ 3301, inbox, 0 },
		{ 4000, limit_newest, 0 },
		{ 4100, cancel_newest, 1 },
		{ 4200, delete_queue, 1 },
		{ 4300, singles, 1 },
		{ 8500, singles, 1 },
		{ 9000, create_queue, 0 },
		{ 10000, create_queue, 0 },
		{ 11000, singles, 3 },
		{ 13000, inbox, 1 },
		{ 16000, delete_queue, 0 },
		{ 20000, create_queue, 0 },
		{ 25000, create_queue, 0 },
		{ 26000, singles, 3 },
	};

	scene_run_ms(cluster, 800);
	PLAY(cluster, cues);
}

static void
removal_tidy(struct cluster *cluster)
{
	person_create_queue(cluster, "default");
}

static void
losses(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 3000, singles, 2 },
		{ 3010, overlap, 1 },
		{ 3020, once, 2 },
		{ 5000, kill_but_tasks, 1 },
		{ 6000, start, 1 },
		{ 8000, singles, 2 },
		{ 9000, once, 1 },
		{ 10000, overlap, 1 },
		{ 12000, silence, 2 },
		{ 14000, kill_leader, 0 },
		{ 15000, start_dispatchers, 2 },
		{ 27000, kill_coordinator, 1 },
		{ 29000, singles, 3 },
		{ 31000, reboot, 1 },
		{ 33000, start, 1 },
		{ 45000, batch, 3 },
		{ 46000, freeze_leader, 6 },
		{ 54000, expire, 1 },
		{ 55000, singles, 2 },
		{ 57000, kill_runner, 2 },
		{ 58000, start, 2 },
		{ 60000, freeze, 1 },
		{ 72000, stop_leader, 0 },
		{ 73000, start_dispatchers, 2 },
		{ 75000, once, 1 },
		{ 76000, hand, 0 },
		{ 77000, kill_both, 2 },
		{ 95000, start, 2 },
		{ 96000, singles, 1 },
		{ 97000, drain, 1 },
		{ 97200, drain, 1 },
		{ 99000, start, 1 },
		/* They have nothing to do, and leave while tasks are on their way to them. */
		{ 97100, scene_run_ms, 1000 },
		{ 102900, slow, 100 },
		{ 103000, singles, 4 },
		{ 103010, drain, 2 },
		{ 103060, drain, 1 },
		{ 104500, slow, 0 },
		{ 104500, start, 1 },
		{ 104500, start, 2 },
	};

	scene_run_ms(cluster, 5000);
	PLAY(cluster, cues);
}

/* A task that takes its worker with it, again and again, until it fails. */
static void
poison(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 2000, drain, 2 },
		{ 3000, singles, 1 },
		{ 3500, overlap, 1 },
		{ 5000, crash, 1 },
		{ 9000, crash, 1 },
		{ 13000, crash, 1 },
		{ 14000, kill_leader, 0 },
		{ 15000, start_dispatchers, 2 },
		{ 20000, crash, 1 },
		{ 24000, crash, 1 },
		{ 28000, crash, 1 },
		{ 32000, crash, 1 },
		{ 36000, crash, 1 },
		{ 40000, crash, 1 },
		{ 44000, crash, 1 },
		{ 50000, kill_both, 1 },
		{ 65000, start, 1 },
		{ 66000, start, 2 },
	};

	scene_run_ms(cluster, 20000);
	PLAY(cluster, cues);
}

static void
poison_end(struct cluster *cluster)
{
	scene_run_ms(cluster, 100);
}

static uint64_t commits; /* of the first user in "doubt" */

static void
strike(void *context, void *object, uint64_t arg)
{
	struct actor *actor = object;

	(void)context;
	if (!actor_up(actor))
		return;
	if (arg)
		client_expire(actor_client(actor));
	else
		client_cut(actor_client(actor));
}

/* The first user's connection breaks, or its session ends, right after every third multi that it commits. */
static void
on_commit(void *context, struct actor *actor)
{
	struct cluster *cluster = context;

	if (actor != numbered(cluster, 's', 1) || cluster->agenda.now_us > 40 * SECOND_US || ++commits % 3 != 2)
		return;
	agenda_at(&cluster->agenda, cluster->agenda.now_us, strike, NULL, actor, commits % 6 == 5);
}

static void
doubt(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 3000, singles, 3 },
		{ 4000, keyed, 1 },
		{ 5000, singles, 4 },
		{ 6000, keyed, 2 },
		{ 6500, keyed, 2 },
		{ 7000, batch, 8 },
		{ 8000, singles, 5 },
		{ 10000, keyed, 3 },
		{ 11000, keyed, 4 },
		{ 12000, singles, 6 },
		{ 14000, cancel_newest, 0 },
		{ 14500, update_newest, 1 },
		{ 16000, once, 4 },
		{ 18000, keyed, 5 },
		{ 18010, keyed, 6 },
		{ 18020, keyed, 7 },
		{ 20000, singles, 9 },
		{ 24000, kill_leader, 0 },
		{ 25000, singles, 9 },
		{ 26000, start_dispatchers, 2 },
		{ 30000, urgent, 8 },
	};

	scene_run_ms(cluster, 700);
	commits = 0;
	cluster->on_commit = on_commit;
	cluster->commit_context = cluster;
	PLAY(cluster, cues);
}

/* ---- schedules ---- */

/* Three of them, one after the other: each number is a new life of one. */
static void
schedule(struct cluster *cluster, int number)
{
	static const char *const texts[] = {
		"{\"v\":1,\"times\":\"@every 2s\",\"overlap\":\"allow\",\"task\":{\"argv\":[\"true\"]}}",
		"{\"v\":1,\"times\":\"@every "
		"3s\",\"start_within\":60,\"task\":{\"argv\":[\"true\"],\"mode\":\"non-exclusive\"}}",
		"{\"v\":1,\"times\":\"@every 5s\",\"catch_up\":\"all\",\"task\":{\"argv\":[\"true\"]}}",
		"{\"v\":1,\"times\":\"@every 2s\",\"removed\":true,\"task\":{\"argv\":[\"true\"]}}",
	};
	static const char *const names[] = { "a", "b", "c" };

	person_schedule(cluster, names[number % 3], texts[number / 3]);
}

static void
pause_schedule(struct cluster *cluster, int paused)
{
	const char *path = SIM_ROOT "/queues/default/schedules/a.paused";

	if (paused)
		person_make(cluster, path, "");
	else
		person_delete(cluster, path);
}

static void
schedules(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 3000, schedule, 0 },
		{ 3500, schedule, 4 },
		{ 4000, schedule, 8 },
		{ 8000, schedule, 5 },
		{ 9000, pause_schedule, 1 },
		{ 12000, kill_leader, 0 },
		{ 13000, start_dispatchers, 2 },
		{ 18000, pause_schedule, 0 },
		{ 20000, pause_schedule, 1 },
		{ 22000, schedule, 9 },
		{ 24000, schedule, 11 },
		{ 26000, schedule, 0 },
		/* The queue may be full: who submits counts what waits. */
		{ 27000, configure, 2 },
		{ 28000, singles, 1 },
		{ 29000, configure, 0 },
	};

	scene_run_ms(cluster, 700);
	PLAY(cluster, cues);
}

static void
schedules_tidy(struct cluster *cluster)
{
	for (int i = 0; i < 3; i++)
		schedule(cluster, 9 + i);
}

/* ---- tasks that wait for others ---- */

/* Two tasks that wait for the newest one. */
static void
waiting_for_newest(struct cluster *cluster, int word)
{
	static const char *const words[] = { "after", "after_any", "after_fail" };
	char fields[100], id[64];

	if (!invariant_accepted(cluster->invariant, cluster->next_serial, id))
		return;
	snprintf(fields, sizeof fields, "\"%s\":[\"%s\"]", words[word], id);
	user_submit_fields(scene_user(cluster, 1), 2, false, fields);
}

static void
waits(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 3000, singles, 1 },
		{ 3030, waiting_for_newest, 0 },
		{ 3100, waiting_for_newest, 1 },
		{ 4000, singles, 3 },
		{ 4030, waiting_for_newest, 2 },
		{ 4100, waiting_for_newest, 0 },
		{ 4200, waiting_for_newest, 0 },
		{ 6000, kill_leader, 0 },
		{ 6500, singles, 3 },
		{ 6600, waiting_for_newest, 0 },
		{ 6700, waiting_for_newest, 2 },
		{ 7000, start_dispatchers, 2 },
	};

	scene_run_ms(cluster, 700);
	PLAY(cluster, cues);
}

const struct scene scenes[] = {
	{ "work", small_cluster, work, 70 * SECOND_US, person_tidy },
	{ "removal", small_cluster, removal, 30 * SECOND_US, removal_tidy },
	{ "losses", small_cluster, losses, 105 * SECOND_US, NULL },
	{ "poison", small_cluster, poison, 70 * SECOND_US, poison_end },
	{ "doubt", small_cluster, doubt, 45 * SECOND_US, NULL },
	{ "patience", small_cluster, scene_patience, 70 * SECOND_US, person_release_all },
	{ "schedules", small_cluster, schedules, 30 * SECOND_US, schedules_tidy },
	{ "waits", small_cluster, waits, 25 * SECOND_US, NULL },
};
const int scene_count = sizeof scenes / sizeof *scenes;

/* ---- the end ---- */

static void
submit_again(struct cluster *cluster)
{
	user_submit(cluster_actor(cluster, "s1"), 1, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
	user_submit(cluster_actor(cluster, "s2"), 2, true, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
}

bool
scene_drains(struct cluster *cluster, const struct scene *scene)
{
	int64_t limit_us = cluster->agenda.now_us + DRAIN_US;

	cluster_heal(cluster);
	if (scene->tidy)
		scene->tidy(cluster);
	submit_again(cluster);
	while (cluster->agenda.now_us < limit_us) {
		if (!cluster_run(cluster, cluster->agenda.now_us + 5 * SECOND_US) || cluster_drained(cluster, NULL))
			return true;
		cluster_heal(cluster);
		if (scene->tidy)
			scene->tidy(cluster);
	}
	return false;
}
