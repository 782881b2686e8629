/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Injects every error code at every call site. Each scene of replies_scenes.c first runs unchanged, which reveals the
 * call sites that it reaches: the caller, the purpose and, for a multi, the kinds of operations. The scene then runs
 * again for each call site and each possible failure, injected once and for half a minute. No invariant may be
 * violated, and all tasks must finish without intervention after the failures end.
 *
 * An injected error about the state of the tree ("no node", "bad version" ...) is called a lie. ZooKeeper never gives
 * such a false reply: its leader validates a multi against the newest tree, and no session reads an older tree than it
 * has seen. A process that gets a lie concludes that the tree was changed manually and acts accordingly; the table of
 * lies lists the permitted consequences. Even so, no process may crash or flood the servers, and a restart must clear
 * the false state.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "replies.h"
#include "requester.h"

#define SITES_MAX 2048
#define PAIRS_MAX 24 /* kinds of ops in a multi */
#define EVER_US (30 * SECOND_US)
#define PLAY_SECONDS 60    /* of CPU time, so that load does not matter; most plays take milliseconds */
#define STRIKES_MAX 150000 /* five thousand a second: who is refused waits before he asks again */
#define SEED 20261120
#define STUCK "stuck: not everything ends"
#define WITHOUT_PAUSE " without a pause"

/* An op of a multi without its names. */
struct pair {
	enum op_kind op;
	enum node_kind node;
};

struct site {
	const struct scene *scene;
	enum actor_kind who;
	enum zk_request_kind kind;
	uint32_t tag;        /* worker and submitter: which call; dispatcher: kind of it */
	enum node_kind node; /* reads */
	struct pair pairs[PAIRS_MAX];
	int pair_count;
	int times; /* in the scene as it is */
};

/* What becomes of a request. */
struct fate {
	const char *word;
	enum mishap_kind kind;
	enum rc rc;
	unsigned requests; /* bits: READS, MULTIS, SYNCS, and for which ops: CREATES ... */
	bool lie;
};

enum {
	READS = 1,
	SYNCS = 2,
	MULTIS = 4,
	CHECKS = 8,
	CREATES = 16,
	SETS = 32,
	DELETES = 64
};
#define ANY_OP (CHECKS | CREATES | SETS | DELETES)

static const struct fate fates[] = {
	{ "not sent", MISHAP_NOTSENT, RC_OK, READS | SYNCS | MULTIS, false },
	{ "connection lost before", MISHAP_CUT_BEFORE, RC_OK, READS | SYNCS | MULTIS, false },
	{ "connection lost after", MISHAP_CUT_AFTER, RC_OK, READS | SYNCS | MULTIS, false },
	{ "session expired before", MISHAP_EXPIRED_BEFORE, RC_OK, READS | SYNCS | MULTIS, false },
	{ "session expired after", MISHAP_EXPIRED_AFTER, RC_OK, SYNCS | MULTIS, false },
	{ "invalid", MISHAP_REFUSED, RC_INVALID, READS | SYNCS | MULTIS, false },
	{ "refused", MISHAP_REFUSED, RC_OTHER, READS | SYNCS | MULTIS, false },
	{ "refused", MISHAP_REFUSED, RC_OTHER, ANY_OP, false },
	{ "not allowed", MISHAP_REFUSED, RC_NOAUTH, READS | ANY_OP, false },
	{ "no node", MISHAP_REFUSED, RC_NONODE, READS | ANY_OP, true },
	{ "node exists", MISHAP_REFUSED, RC_NODEEXISTS, CREATES, true },
	{ "bad version", MISHAP_REFUSED, RC_BADVERSION, CHECKS | SETS | DELETES, true },
	{ "not empty", MISHAP_REFUSED, RC_NOTEMPTY, DELETES, true },
};
#define FATES ((int)(sizeof fates / sizeof *fates))

enum persistence {
	ONCE_FIRST,
	ONCE_LATER,
	EVER,
	PERSISTENCES
};

static const char *const persistence_words[] = { "once", "once, later", "for half a minute" };

struct scenario {
	const struct site *site;
	const struct fate *fate;
	int pair; /* of a multi: the op that is refused, or -1 */
	enum persistence persistence;
};

/* One play of a scene. */
struct play {
	const struct scenario *scenario; /* NULL: as it is, for the sites */
	struct cluster *cluster;
	int seen;
	int64_t first_us; /* when the fate struck first */
	uint64_t strikes;
};

static struct site sites[SITES_MAX];
static int site_count;
static uint64_t worker_tags, submitter_tags; /* reached, one bit each */

/* ---- words ---- */

static const char *
node_word(enum node_kind kind)
{
	static const char *const words[NODE_KINDS] = {
		[NODE_FOREIGN] = "stranger",
		[NODE_ROOT] = "root",
		[NODE_CANDIDATES] = "candidates",
		[NODE_CANDIDATE] = "candidate",
		[NODE_WORKERS] = "workers",
		[NODE_WORKER] = "worker",
		[NODE_DUPLICATE] = "duplicate",
		[NODE_LOGKEYS] = "logkeys",
		[NODE_LOGKEY] = "logkey",
		[NODE_FILEKEY] = "filekey",
		[NODE_STORE] = "store",
		[NODE_STOREKEYS] = "storekeys",
		[NODE_ASSIGN] = "assign",
		[NODE_ASSIGNMENT] = "folder",
		[NODE_LIVE] = "live",
		[NODE_CLAIM] = "claim",
		[NODE_ORDER] = "order",
		[NODE_QUEUES] = "queues",
		[NODE_QUEUE] = "queue",
		[NODE_SIGNING_KEY] = "signing-key",
		[NODE_QUEUE_PAUSE] = "pause",
		[NODE_CLASSES] = "classes",
		[NODE_CLASS] = "class",
		[NODE_INBOX] = "inbox",
		[NODE_INBOX_TASK] = "inbox-task",
		[NODE_MOVED] = "moved",
		[NODE_SHARD] = "shard",
		[NODE_MOVED_TASK] = "moved-task",
		[NODE_TASKS] = "tasks",
		[NODE_SEGMENT] = "segment",
		[NODE_TASK] = "task",
		[NODE_TASK_CHILD] = "child",
		[NODE_BATCH] = "batch",
		[NODE_RETRY_ALL] = "retries",
		[NODE_RETRY_SEG] = "retry-seg",
		[NODE_RETRY] = "retry",
		[NODE_DONE_ALL] = "results",
		[NODE_DONE_SEG] = "done-seg",
		[NODE_RESULT] = "result",
		[NODE_LABEL] = "label",
		[NODE_CONDITION] = "condition",
		[NODE_REQUESTS] = "requests",
		[NODE_REQUEST] = "request",
		[NODE_KEYS] = "keys",
		[NODE_KEY_DIR] = "key-dir",
		[NODE_KEY] = "key",
		[NODE_RETIRED_ALL] = "retireds",
		[NODE_RETIRED] = "retired",
		[NODE_DRAIN] = "drain",
		[NODE_DRAIN_WORKER] = "drain-worker",
		[NODE_ROSTER] = "roster",
		[NODE_ROSTER_WORKER] = "roster-worker",
		[NODE_ACTIVITY] = "history",
		[NODE_HOUR] = "hour",
		[NODE_LIMITS] = "limits",
		[NODE_LIMIT] = "limit",
		[NODE_SCHEDULES] = "schedules",
		[NODE_SCHEDULE] = "schedule",
		[NODE_CURSORS] = "cursors",
		[NODE_CURSOR] = "cursor",
		[NODE_SCHEDULE_PAUSE] = "schedule-pause",
	};

	return words[kind] ? words[kind] : "?";
}

static const char *
op_word(enum op_kind op)
{
	static const char *const words[] = {
		[OP_CHECK] = "check", [OP_CREATE] = "create", [OP_SET] = "set", [OP_DELETE] = "delete"
	};

	return words[op];
}

static void
site_text(const struct site *site, char *text, size_t size)
{
	static const char *const kinds[] = { [REQ_MULTI] = "multi",
		[REQ_GET] = "get",
		[REQ_LIST] = "list",
		[REQ_EXISTS] = "exists",
		[REQ_SYNC] = "sync",
		[REQ_ACL] = "acl" };
	static const char *const whos[] = { "dispatcher", "worker", "submitter", "person" };
	static const char *const dispatcher_tags[] = { "?", "election", "poll", "act" };
	const char *tag = site->who == ACTOR_WORKER ? worker_tag(site->tag)
	    : site->who == ACTOR_SUBMITTER          ? submitter_tag(site->tag)
	    : site->tag < 4                         ? dispatcher_tags[site->tag]
						    : NULL;
	const char *other = site->tag == TAG_REQUESTER ? "request" : "new call";
	int len = snprintf(text, size, "%s: %s: %s", whos[site->who], tag ? tag : other, kinds[site->kind]);

	if (site->kind != REQ_MULTI)
		snprintf(text + len, size - (size_t)len, " %s", node_word(site->node));
	for (int i = 0; i < site->pair_count && len < (int)size - 64; i++)
		len += snprintf(text + len, size - (size_t)len, "%s %s %s", i ? "," : "", op_word(site->pairs[i].op),
		    node_word(site->pairs[i].node));
}

static void
scenario_text(const struct scenario *scenario, char *text, size_t size)
{
	char site[1024], op[64] = "";

	site_text(scenario->site, site, sizeof site);
	if (scenario->pair >= 0)
		snprintf(op, sizeof op, " at %s %s", op_word(scenario->site->pairs[scenario->pair].op),
		    node_word(scenario->site->pairs[scenario->pair].node));
	snprintf(text, size, "%s: %s: %s%s, %s", scenario->site->scene->name, site, scenario->fate->word, op,
	    persistence_words[scenario->persistence]);
}

/* ---- call sites ---- */

static int
pair_of(const struct site *site, const struct op *op)
{
	for (int i = 0; i < site->pair_count; i++)
		if (site->pairs[i].op == op->kind && site->pairs[i].node == op->node.kind)
			return i;
	return -1;
}

static void
site_of(const struct scene *scene, const struct actor *actor, const struct zk_request *request, struct site *site)
{
	memset(site, 0, sizeof *site);
	site->scene = scene;
	site->who = actor_kind(actor);
	site->kind = request->kind;
	/* The rest of a dispatcher's is a number of its own. */
	site->tag = site->who == ACTOR_DISPATCHER ? request->tag & 15 : request->tag;
	site->node = request->kind == REQ_MULTI ? NODE_FOREIGN : request->node.kind;
	for (int i = 0; request->kind == REQ_MULTI && i < request->op_count; i++)
		if (pair_of(site, &request->ops[i]) < 0 && site->pair_count < PAIRS_MAX)
			site->pairs[site->pair_count++] =
			    (struct pair){ request->ops[i].kind, request->ops[i].node.kind };
}

static bool
same_site(const struct site *a, const struct site *b)
{
	return a->scene == b->scene && a->who == b->who && a->kind == b->kind && a->tag == b->tag &&
	    a->node == b->node && a->pair_count == b->pair_count && memcmp(a->pairs, b->pairs, sizeof a->pairs) == 0;
}

static void
site_seen(const struct site *site)
{
	if (site->who == ACTOR_WORKER && site->tag < 64)
		worker_tags |= UINT64_C(1) << site->tag;
	if (site->who == ACTOR_SUBMITTER && site->tag < 64)
		submitter_tags |= UINT64_C(1) << site->tag;
	for (int i = 0; i < site_count; i++)
		if (same_site(&sites[i], site)) {
			sites[i].times++;
			return;
		}
	if (site_count == SITES_MAX)
		abort();
	sites[site_count] = *site;
	sites[site_count++].times = 1;
}

/* ---- a play ---- */

static bool
strikes(struct play *play)
{
	const struct scenario *scenario = play->scenario;
	int64_t now_us = play->cluster->agenda.now_us;

	play->seen++;
	switch (scenario->persistence) {
	case ONCE_FIRST:
		return play->seen == 1;
	case ONCE_LATER:
		return play->seen == (scenario->site->times + 2) / 2;
	default:
		if (play->seen == 1)
			play->first_us = now_us;
		return now_us < play->first_us + EVER_US;
	}
}

static void
on_request(void *context, struct actor *actor, const struct zk_request *request, struct mishap *mishap)
{
	struct play *play = context;
	struct site site;

	if (!play->scenario) {
		site_of(NULL, actor, request, &site);
		site_seen(&site);
		return;
	}
	const struct site *wanted = play->scenario->site;
	if (actor_kind(actor) != wanted->who || request->kind != wanted->kind)
		return;
	site_of(wanted->scene, actor, request, &site);
	if (!same_site(&site, wanted) || !strikes(play))
		return;
	if (++play->strikes == STRIKES_MAX)
		invariant_break(play->cluster->invariant, "%s asks again and again" WITHOUT_PAUSE, actor_name(actor));
	*mishap =
	    (struct mishap){ .kind = play->scenario->fate->kind, .rc = play->scenario->fate->rc, .failed_op = -1 };
	for (int i = 0; i < request->op_count && request->kind == REQ_MULTI && play->scenario->pair >= 0; i++)
		if (pair_of(&site, &request->ops[i]) == play->scenario->pair) {
			mishap->failed_op = i;
			break;
		}
	if (play->cluster->conf.verbose) {
		char text[2048];

		scenario_text(play->scenario, text, sizeof text);
		cluster_say(play->cluster, "fate of %s: %s", actor_name(actor), text);
	}
}

/* All that runs starts anew, and knows what the tree tells and nothing else. */
static void
start_anew(struct cluster *cluster)
{
	static const char *const names[] = { "d1", "d2", "w1", "w2" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		actor_kill(cluster_actor(cluster, names[i]));
}

static bool
drains(struct cluster *cluster, const struct scene *scene, const struct scenario *scenario)
{
	if (scene_drains(cluster, scene))
		return true;
	if (!scenario || !scenario->fate->lie)
		return false;
	start_anew(cluster);
	if (scene_drains(cluster, scene))
		return true;
	/*
	 * Who was told that no task is there has deleted their classes, and set them aside when they were there after
	 * all.
	 */
	person_remove_classless(cluster);
	return scene_drains(cluster, scene);
}

/* "" when nothing is wrong. */
static void
play(const struct scene *scene, const struct scenario *scenario, bool verbose, char *why, size_t size, uint64_t *struck)
{
	struct play play = { .scenario = scenario };
	struct cluster_conf conf;

	*why = '\0';
	cluster_conf_default(&conf, SEED);
	scene->configure(&conf);
	conf.verbose = verbose;
	struct cluster *cluster = play.cluster = cluster_new(&conf);
	cluster->on_request = on_request;
	cluster->request_context = &play;
	scene->begin(cluster);
	bool fine = cluster_run(cluster, scene->end_us);
	invariant_scan(cluster->invariant);
	cluster->on_commit = NULL;
	if (play.scenario)
		cluster->on_request = NULL;
	if (fine && !drains(cluster, scene, scenario)) {
		snprintf(why, size, STUCK);
		if (verbose) {
			cluster_drained(cluster, stdout);
			cluster_print(cluster, stdout);
		}
	}
	invariant_scan(cluster->invariant);
	for (int i = 1; i <= 2; i++)
		user_check(cluster_actor(cluster, i == 1 ? "s1" : "s2"));
	if (cluster_broken(cluster))
		snprintf(why, size, "%s", cluster_broken(cluster));
	*struck = play.strikes;
	cluster_free(cluster);
}

/* ---- all of them ---- */

/* What is right although it looks wrong. */
static bool
expected(const struct scenario *scenario, const char *why)
{
	static const struct {
		const char *site, *why;
	} rows[] = {
		/*
		 * A worker that cannot read a class treats its tasks as exclusive; the leader can, and revokes one that
		 * may overlap at once.
		 */
		{ "worker: class: get class", "goes away while its exclusive attempt runs" },
		/* Requests that a leader is not allowed to read do not stop the queue. */
		{ "dispatcher: poll: list requests", "is assigned, and was cancelled before its leader led" },
		/* Of a retry record that cannot be read the worse is taken: every run was a failure. */
		{ "worker: retry: get retry", "asks for 0 retries and gets more" },
	};
	char site[1024];

	site_text(scenario->site, site, sizeof site);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		if (strcmp(site, rows[i].site) == 0 && strstr(why, rows[i].why))
			return scenario->fate->rc == RC_NOAUTH || scenario->fate->rc == RC_INVALID || i == 0;
	return false;
}

/*
 * The table of lies: who is told this of such a node (listing it: of what lies in it) believes what stands here, and
 * that may break any promise about the task; but not that everything ends.
 */
static bool
believed(const struct scenario *scenario, const char *why)
{
	static const struct {
		enum rc rc;
		enum node_kind node;
	} lies[] = {
		/* The claim was taken away: its task waits again, and nobody knows of this run. */
		{ RC_NONODE, NODE_CLAIM },
		{ RC_NONODE, NODE_ASSIGNMENT },
		/* "started" stands in the claim, and not by this worker: it is given back. */
		{ RC_BADVERSION, NODE_CLAIM },
		/*
		 * The task was removed: its claim goes, and what people asked for it; a queue without tasks may be
		 * deleted.
		 */
		{ RC_NONODE, NODE_TASK },
		{ RC_NONODE, NODE_SEGMENT },
		/* Its result is there: the task can go. */
		{ RC_NODEEXISTS, NODE_RESULT },
		/* Retention has removed the folder of the results. */
		{ RC_NONODE, NODE_RESULT },
		{ RC_NONODE, NODE_DONE_SEG },
		/* It has never run. */
		{ RC_NONODE, NODE_RETRY },
		{ RC_NONODE, NODE_RETRY_SEG },
		/* It was released; or it is held already. */
		{ RC_NONODE, NODE_CONDITION },
		{ RC_NODEEXISTS, NODE_CONDITION },
		/* Somebody has taken back what he asked for. */
		{ RC_NONODE, NODE_REQUESTS },
		{ RC_NONODE, NODE_REQUEST },
		/* Its class is gone: the worker takes it as exclusive; the leader has read that it may overlap. */
		{ RC_NONODE, NODE_CLASS },
	};
	const struct site *site = scenario->site;
	enum node_kind node = scenario->pair >= 0 ? site->pairs[scenario->pair].node : site->node;

	/* The retried result seems to have been removed with its segment, so its label is omitted. */
	if (scenario->fate->rc == RC_NONODE && node == NODE_LABEL)
		return strstr(why, "is retried, and its result has no label") != NULL;
	for (size_t i = 0; i < sizeof lies / sizeof *lies; i++)
		if (lies[i].rc == scenario->fate->rc && lies[i].node == node)
			return strcmp(why, STUCK) != 0 && !strstr(why, WITHOUT_PAUSE);
	return false;
}

struct totals {
	uint64_t plays, strikes, failed, never;
	int scenarios;
};

static char now_playing[2048];

static void
died(int number)
{
	static const char before[] = "crashed, or never ends: ";

	if (write(1, before, sizeof before - 1) < 0 || write(1, now_playing, strlen(now_playing)) < 0 ||
	    write(1, "\n", 1) < 0)
		_exit(99);
	signal(number, SIG_DFL);
	raise(number);
}

static bool
applies(const struct site *site, const struct fate *fate, int pair)
{
	static const unsigned ops[] = {
		[OP_CHECK] = CHECKS, [OP_CREATE] = CREATES, [OP_SET] = SETS, [OP_DELETE] = DELETES
	};

	if (pair >= 0)
		return (fate->requests & ops[site->pairs[pair].op]) != 0;
	return (fate->requests & (site->kind == REQ_MULTI ? MULTIS : site->kind == REQ_SYNC ? SYNCS : READS)) != 0;
}

static void
try(const struct scenario *scenario, bool verbose, struct totals *totals)
{
	char why[4400];
	uint64_t struck;

	scenario_text(scenario, now_playing, sizeof now_playing);
	fflush(stdout);
	setitimer(ITIMER_PROF, &(struct itimerval){ .it_value.tv_sec = PLAY_SECONDS }, NULL);
	play(scenario->site->scene, scenario, verbose, why, sizeof why, &struck);
	totals->plays++;
	totals->strikes += struck;
	if (!struck)
		totals->never++;
	if (*why && !(scenario->fate->lie ? believed : expected)(scenario, why)) {
		totals->failed++;
		printf("%d %s\n    %s\n", totals->scenarios, now_playing, why);
	}
}

struct options {
	const char *scene; /* NULL = all */
	int stride, only;
	bool verbose, list;
};

static void
try_all(const struct options *options, struct totals *totals)
{
	for (int i = 0; i < site_count; i++)
		for (int f = 0; f < FATES; f++)
			for (int pair = -1; pair < sites[i].pair_count; pair++)
				for (int p = 0; p < PERSISTENCES; p++) {
					struct scenario scenario = { &sites[i], &fates[f], pair, (enum persistence)p };

					if (!applies(&sites[i], &fates[f], pair) ||
					    (p == ONCE_LATER && sites[i].times < 3))
						continue;
					totals->scenarios++;
					if (options->scene && strcmp(options->scene, sites[i].scene->name) != 0)
						continue;
					if (options->only ? totals->scenarios == options->only
							  : totals->scenarios % options->stride == 0)
						try(&scenario, options->verbose, totals);
				}
}

static bool
find_sites(bool verbose)
{
	for (int i = 0; i < scene_count; i++) {
		char why[4400];
		uint64_t struck;
		int before = site_count;

		play(&scenes[i], NULL, verbose, why, sizeof why, &struck);
		for (int s = before; s < site_count; s++)
			sites[s].scene = &scenes[i];
		printf("scene %s: %d call sites\n", scenes[i].name, site_count - before);
		if (*why) {
			printf("scene %s as it is: %s\n", scenes[i].name, why);
			return false;
		}
	}
	return true;
}

static int
print_tags(const char *who, const char *word(uint32_t tag), uint64_t reached)
{
	int missing = 0;

	for (uint32_t tag = 0; tag < 64 && word(tag); tag++)
		if (!(reached & UINT64_C(1) << tag)) {
			printf("not reached: %s: %s\n", who, word(tag));
			missing++;
		}
	return missing;
}

static void
usage(void)
{
	fprintf(stderr,
	    "usage: replies [-lv] [-s STRIDE] [-S SCENE] [-n NUMBER]\n"
	    "-s plays every STRIDEth scenario only; -n plays one; -v with its trace; -l lists\n");
	exit(64);
}

int
main(int argc, char **argv)
{
	struct options options = { .stride = 1 };
	struct totals totals = { 0 };
	int option;

	while ((option = getopt(argc, argv, "lvn:s:S:")) != -1) {
		switch (option) {
		case 'l':
			options.list = true;
			break;
		case 'v':
			options.verbose = true;
			break;
		case 'n':
			options.only = atoi(optarg);
			break;
		case 's':
			options.stride = atoi(optarg);
			break;
		case 'S':
			options.scene = optarg;
			break;
		default:
			usage();
		}
	}
	if (optind != argc || options.stride < 1)
		usage();
	signal(SIGABRT, died);
	signal(SIGSEGV, died);
	signal(SIGPROF, died);
	if (!find_sites(false))
		return 1;
	int missing =
	    print_tags("worker", worker_tag, worker_tags) + print_tags("submitter", submitter_tag, submitter_tags);
	for (int i = 0; options.list && i < site_count; i++) {
		char text[1024];

		site_text(&sites[i], text, sizeof text);
		printf("%s: %s: %d times\n", sites[i].scene->name, text, sites[i].times);
	}
	if (options.list)
		return 0;
	try_all(&options, &totals);
	printf("%d call sites in %d scenes, %d scenarios: %" PRIu64 " played, %" PRIu64 " replies replaced, %" PRIu64
	       " failed\n",
	    site_count, scene_count, totals.scenarios, totals.plays, totals.strikes, totals.failed);
	return totals.failed > 0 || missing > 0;
}
