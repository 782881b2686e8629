/* SPDX-License-Identifier: Apache-2.0 */
/* The scene for waiting tasks: failed and retried attempts, held and released tasks, and failures. */
#include "replies.h"

#include <stdio.h>
#include <string.h>

static uint64_t commits; /* of the first worker */

/* ---- retries ---- */

static void
fails(struct cluster *cluster, int which)
{
	static const char *const fields[] = {
		"\"retries\":2,\"retry_delay\":1,\"ends\":\"2,t,0\"",
		"\"retries\":1,\"retry_delay\":2,\"ends\":\"k,1\"",
		"\"retries\":2,\"retry_delay\":3,\"ends\":\"75,75,0\"",
		"\"retries\":3,\"no_retry_on\":[\"2\"],\"ends\":\"1,2\"",
	};

	user_submit_fields(scene_user(cluster, 1), which > 1 ? 3 : 1, which > 1, fields[which]);
}

/* ---- holds ---- */

static struct actor *
holder(struct cluster *cluster)
{
	return cluster_actor(cluster, "s1");
}

/* The newest task that the first user knows to be so, but for back. */
static uint64_t
known(struct cluster *cluster, const char *state, int back)
{
	for (uint64_t serial = cluster->next_serial; serial > 0; serial--)
		if (strcmp(user_knows(holder(cluster), serial), state) == 0 && back-- <= 0)
			return serial;
	return 0;
}

static void
submit_held(struct cluster *cluster, int count)
{
	user_submit_held(scene_user(cluster, 1), count, count > 1);
}

static void
hold(struct cluster *cluster, int back)
{
	user_hold(holder(cluster), known(cluster, "accepted", back));
}

static void
release(struct cluster *cluster, int back)
{
	user_release(holder(cluster), known(cluster, "accepted", back));
}

static void
release_all(struct cluster *cluster, int number)
{
	(void)number;
	person_release_all(cluster);
}

/* It is held when its worker is lost. */
static void
held_if_lost(struct cluster *cluster, int count)
{
	user_submit(scene_user(cluster, 1), count, false, PRIORITY_DEFAULT, CLASS_HOLD);
}

static void
lose(struct cluster *cluster, int worker)
{
	actor_kill_both(cluster_actor(cluster, worker == 1 ? "w1" : "w2"));
}

static void
start(struct cluster *cluster, int worker)
{
	actor_start(cluster_actor(cluster, worker == 1 ? "w1" : "w2"));
}

static void
say(struct cluster *cluster, int worker)
{
	actor_says(cluster_actor(cluster, worker == 1 ? "w1" : "w2"), "half of it");
}

/* ---- failures ---- */

static void
retry_failure(struct cluster *cluster, int number)
{
	char id[64];

	(void)number;
	if (person_sees_failure(cluster, "default", &cluster->agenda.rng, id))
		user_retry(scene_user(cluster, 1), id);
}

static void
dismiss(struct cluster *cluster, int back)
{
	user_dismiss(holder(cluster), known(cluster, "failed", back));
}

/* It is none. */
static void
dismiss_live(struct cluster *cluster, int back)
{
	user_dismiss(holder(cluster), known(cluster, "accepted", back));
}

/* ---- workers ---- */

static void
cut(void *context, void *object, uint64_t arg)
{
	struct actor *actor = object;

	(void)context;
	(void)arg;
	if (actor_up(actor))
		client_cut(actor_client(actor));
}

/* The connection of the first worker breaks right after every fourth multi that it commits. */
static void
on_commit(void *context, struct actor *actor)
{
	struct cluster *cluster = context;

	if (actor == cluster_actor(cluster, "w1") && cluster->agenda.now_us < 40 * SECOND_US && ++commits % 4 == 3)
		agenda_at(&cluster->agenda, cluster->agenda.now_us, cut, NULL, actor, 0);
}

/* A person deletes the folders for retry records, as far as they are empty. */
static void
lose_folders(struct cluster *cluster, int segments)
{
	for (int seg = 0; seg < segments; seg++) {
		char path[64];

		snprintf(path, sizeof path, SIM_ROOT "/queues/default/retry/%d", seg);
		person_delete(cluster, path);
	}
}

static void
drain(struct cluster *cluster, int worker)
{
	actor_stop(cluster_actor(cluster, worker == 1 ? "w1" : "w2"));
}

static void
singles(struct cluster *cluster, int count)
{
	user_submit(scene_user(cluster, 1), count, false, PRIORITY_DEFAULT, CLASS_EXCLUSIVE);
}

void
scene_patience(struct cluster *cluster)
{
	static const struct cue cues[] = {
		{ 3000, fails, 0 },
		{ 3100, fails, 1 },
		{ 3200, fails, 2 },
		{ 3300, fails, 3 },
		{ 3400, submit_held, 1 },
		{ 3500, submit_held, 3 },
		{ 5000, release, 0 },
		{ 5500, release, 1 },
		{ 6000, release, 1 },
		{ 7000, dismiss, 0 },
		{ 8000, scene_run_ms, 4000 },
		{ 8100, fails, 2 },
		{ 8200, fails, 0 },
		{ 8300, submit_held, 3 },
		{ 9000, dismiss_live, 0 },
		{ 9500, hold, 3 },
		{ 9600, hold, 4 },
		{ 9700, hold, 5 },
		{ 9800, say, 1 },
		{ 9801, say, 2 },
		{ 11000, release, 3 },
		{ 12000, retry_failure, 0 },
		{ 12500, dismiss, 0 },
		{ 13000, dismiss, 1 },
		{ 16000, release_all, 0 },
		{ 20000, held_if_lost, 4 },
		{ 21500, lose, 1 },
		{ 22500, start, 1 },
		{ 30000, release, 0 },
		{ 30500, release, 1 },
		{ 31000, release_all, 0 },
		{ 32000, scene_run_ms, 100 },
		{ 33990, lose_folders, 20 },
		{ 34000, fails, 1 },
		{ 34100, fails, 1 },
		{ 34200, fails, 3 },
		{ 42000, retry_failure, 0 },
		{ 42500, dismiss, 0 },
		{ 43000, dismiss, 1 },
		{ 44000, submit_held, 6 },
		{ 46000, release, 2 },
		{ 50000, release_all, 0 },
		{ 52000, dismiss, 0 },
		/* They are given to it just when it leaves. */
		{ 56000, singles, 8 },
		{ 56001, drain, 1 },
		{ 58000, start, 1 },
	};

	scene_run_ms(cluster, 150);
	commits = 0;
	cluster->on_commit = on_commit;
	cluster->commit_context = cluster;
	PLAY(cluster, cues);
}
