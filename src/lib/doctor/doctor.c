/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.c: gathers the facts that checks.c judges. First what the servers tell without a session, then the
 * library's own questions (dispatchers, workers, queues), then what only a doctor looks at: ACLs, clocks, long
 * folders, strangers, and what we may do.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/placement/reason.h"
#include "core/time/schedule.h"
#include "lib/api/method.h"
#include "lib/doctor/finding.h"
#include "lib/doctor/stalled.h"
#include "lib/handle/loop.h"
#include "lib/handle/pipeline.h"
#include "lib/schedule/zones.h"
#include "zk/four_letter.h"

#define WORDS_MS 4000       /* a server that has not answered by then will not answer */
#define QUORUM_MS 1000      /* a firewall usually drops the connection attempt without an answer */
#define WAITING_SAMPLES 100 /* of the waiting tasks of a queue, the first ones, are looked at */
#define INBOX_SAMPLES 8     /* of the oldest names of an inbox are looked at */
#define PORT_MS 2000        /* to connect to the output port of a worker */
#define PORTS_AT_ONCE 200   /* each takes a file descriptor */
#define ADDRESS_MAX 80
#define PROBE_NAME "doctor-probe-"

struct doctor {
	struct zkq *handle;
	struct pipeline pipeline;
	struct arena arena;
	struct facts facts;
	struct four_letter *words;
	int room_folders, room_clocks, room_rights, room_hosts, room_broken;
	int open_depth; /* slashes in facts.open_path */
	int64_t sent_wall_ms;
	char *probe; /* path of the ephemeral one */
	enum rc probe_rc;
	int64_t probe_ctime_ms;
	const char *quorum_ports; /* see facts_read_quorum_ports() */
	int error;
};

/* As array_add(), for a list in the arena. */
static void *
doctor_add(struct arena *arena, void *list, int *count, int *room, size_t size)
{
	char *elements;

	memcpy(&elements, list, sizeof elements);
	if (*count == *room) {
		const int more = *room ? *room * 2 : 16;
		char *grown = arena_alloc(arena, (size_t)more * size);

		if (!grown)
			return NULL;
		if (*count)
			memcpy(grown, elements, (size_t)*count * size);
		memcpy(list, &grown, sizeof grown);
		*room = more;
		elements = grown;
	}
	return elements + (size_t)(*count)++ * size;
}

/* ---- servers ---- */

static enum word_fact
four_letter_fact(enum four_letter_state state)
{
	return state == FOUR_LETTER_ANSWERED ? SAID : state == FOUR_LETTER_DENIED ? NOT_ALLOWED : NOT_SAID;
}

static void
take_server(struct doctor *doctor, const struct four_letter_server *said, struct fact_server *server)
{
	*server = (struct fact_server){ .name = said->name,
		.address = said->address,
		.why = said->why,
		.connect_ms = said->connect_ms,
		.srvr = four_letter_fact(said->state[FOUR_LETTER_SRVR]),
		.conf = four_letter_fact(said->state[FOUR_LETTER_CONF]),
		.mntr = four_letter_fact(said->state[FOUR_LETTER_MNTR]),
		.version = { UNKNOWN },
		.latency_avg_ms = UNKNOWN,
		.outstanding = UNKNOWN,
		.znodes = UNKNOWN,
		.tick_ms = UNKNOWN,
		.sync_limit = UNKNOWN,
		.max_connections = UNKNOWN,
		.max_session_ms = UNKNOWN,
		.data_bytes = UNKNOWN,
		.slow_syncs = UNKNOWN,
		.open_files = UNKNOWN,
		.max_files = UNKNOWN,
		.large_known = said->large_known,
		.large_ok = said->large_ok };
	if (server->srvr == SAID)
		facts_read_srvr(server, said->text[FOUR_LETTER_SRVR], &doctor->arena);
	if (server->conf == SAID)
		facts_read_conf(server, said->text[FOUR_LETTER_CONF]);
	if (server->mntr == SAID)
		facts_read_mntr(server, said->text[FOUR_LETTER_MNTR]);
}

static bool
fetch_servers(struct doctor *doctor, int timeout_ms)
{
	doctor->words =
	    four_letter_query(doctor->handle->hosts, timeout_ms < 0 || timeout_ms > WORDS_MS ? WORDS_MS : timeout_ms);
	if (!doctor->words)
		return false;
	doctor->facts.servers =
	    arena_alloc(&doctor->arena, (size_t)doctor->words->count * sizeof *doctor->facts.servers + 1);
	if (!doctor->facts.servers)
		return false;
	for (int i = 0; i < doctor->words->count; i++)
		take_server(doctor, &doctor->words->servers[i], &doctor->facts.servers[doctor->facts.server_count++]);
	return true;
}

/* ---- session ---- */

static bool
connected(struct doctor *doctor, int64_t deadline)
{
	int64_t left = deadline == NEVER ? -1 : deadline - link_now_ms();

	doctor->facts.connected =
	    zkq_connect_sync(doctor->handle, left < 0 && deadline != NEVER ? 1 : (int)left) == ZKQ_OK;
	if (!doctor->facts.connected) {
		doctor->facts.trouble = arena_string(&doctor->arena, zkq_state_text(doctor->handle));
		return false;
	}
	doctor->facts.asked_ms = doctor->handle->asked_timeout_ms;
	doctor->facts.granted_ms = doctor->handle->session_timeout_ms;
	return true;
}

/* ---- dispatchers, workers, queues: the library's own questions ---- */

static void
add_host(struct doctor *doctor, const char *host)
{
	struct facts *facts = &doctor->facts;
	const char **added = host ? doctor_add(&doctor->arena, &facts->hosts_used, &facts->hosts_used_count,
					&doctor->room_hosts, sizeof *added)
				  : NULL;

	if (added)
		*added = arena_string(&doctor->arena, host);
}

static void
note_keys(struct doctor *doctor, const char *kind, const char *name, const char *marks)
{
	struct facts *facts = &doctor->facts;

	if (!facts->key || (marks && strstr(marks, facts->key)))
		return;
	if (!facts->keyless++)
		facts->keyless_name = arena_printf(&doctor->arena, "%s %s", kind, name);
}

static void
on_dispatcher(void *context, const struct zkq_dispatcher_info *info)
{
	struct doctor *doctor = context;
	struct facts *facts = &doctor->facts;

	add_host(doctor, info->host);
	note_keys(doctor, "dispatcher", info->name, info->keys);
	facts->candidates++;
	if (!info->leads)
		return;
	facts->leader = arena_string(&doctor->arena, info->name);
	facts->leader_unreadable = arena_string(&doctor->arena, info->unreadable);
	facts->leader_host = arena_string(&doctor->arena, info->host);
	facts->candidate_age_ms = link_wall_ms() - info->since_ms;
	if (facts->candidate_age_ms < 0)
		facts->candidate_age_ms = 0;
}

struct room_list {
	struct doctor *doctor;
	int room;
};

static void
on_worker(void *context, const struct zkq_worker_info *info)
{
	struct room_list *list = context;
	struct doctor *doctor = list->doctor;
	struct facts *facts = &doctor->facts;
	struct arena *arena = &doctor->arena;
	struct fact_worker *worker =
	    doctor_add(arena, &facts->workers, &facts->worker_count, &list->room, sizeof *worker);

	if (!worker)
		return;
	*worker = (struct fact_worker){ .name = arena_string(arena, info->name),
		.host = arena_string(arena, info->host),
		.version = arena_string(arena, info->version),
		.state = arena_string(arena, info->state),
		.queues = arena_string(arena, info->queues),
		.unfit = arena_string(arena, info->unfit),
		.failing = arena_string(arena, info->failing),
		.unserved = arena_string(arena, info->unserved),
		.unenforced = arena_string(arena, info->unenforced),
		.users = arena_string(arena, info->users),
		.output_address = arena_string(arena, info->log),
		.claims = info->claims };
	add_host(doctor, info->host);
	if (strcmp(info->state, "lost") != 0)
		note_keys(doctor, "worker", info->name, info->keys);
}

/* Whether the comma-separated list holds the name. */
static bool
doctor_listed(const char *list, const char *name)
{
	size_t len = strlen(name);

	for (const char *p = list; p && *p; p += strcspn(p, ","), p += *p == ',')
		if (strcspn(p, ",") == len && strncmp(p, name, len) == 0)
			return true;
	return false;
}

static void
on_queue(void *context, const struct zkq_queue_info *info)
{
	struct room_list *list = context;
	struct arena *arena = &list->doctor->arena;
	struct facts *facts = &list->doctor->facts;
	struct fact_queue *queue = doctor_add(arena, &facts->queues, &facts->queue_count, &list->room, sizeof *queue);
	struct record record;
	const char *why;

	if (!queue)
		return;
	*queue = (struct fact_queue){ .name = arena_string(arena, info->name),
		.paused = info->paused,
		.deleting = info->deleting,
		.unreadable = arena_string(arena, info->unreadable),
		.paused_by = arena_string(arena, info->paused_by),
		.paused_reason = arena_string(arena, info->paused_reason),
		.waiting = info->waiting,
		.running = info->running,
		.inbox = info->inbox,
		.dead = info->dead,
		.taken = info->workers > 0 };
	for (int i = 0; i < facts->worker_count; i++)
		queue->served = queue->served ||
		    (strcmp(facts->workers[i].state, "lost") != 0 &&
			doctor_listed(facts->workers[i].queues, info->name));
	if (info->json && record_decode(arena, REC_QUEUE, info->json, strlen(info->json), &record, &why))
		queue->waiting_max = record.queue.waiting_max;
}

static int
left_of(int64_t deadline)
{
	int64_t left = deadline == NEVER ? -1 : deadline - link_now_ms();

	return deadline == NEVER ? -1 : left < 1 ? 1 : left > INT32_MAX ? INT32_MAX : (int)left;
}

static void
find_foreign_znodes(struct doctor *doctor)
{
	const struct facts *facts = &doctor->facts;

	for (int i = 0; i < facts->worker_count; i++)
		for (const char *p = facts->workers[i].queues; p && *p && !facts->workers[i].stray;
		     p += strcspn(p, ","), p += *p == ',') {
			const char *name = arena_printf(&doctor->arena, "%.*s", (int)strcspn(p, ","), p);
			int k = 0;

			while (name && k < facts->queue_count && strcmp(facts->queues[k].name, name) != 0)
				k++;
			if (k == facts->queue_count)
				facts->workers[i].stray = name;
		}
}

struct waiting {
	struct doctor *doctor;
	struct fact_queue *queue;
};

static void
on_waiting(void *context, int index, int error, const struct zkq_info *info)
{
	const struct waiting *waiting = context;
	struct fact_queue *queue = waiting->queue;

	(void)index;
	if (error != ZKQ_OK)
		return;
	queue->looked++;
	if (!info->reason || strcmp(info->reason, reason_word(REASON_NO_MATCH)) != 0)
		return;
	if (!queue->misfits++)
		queue->misfit = arena_string(&waiting->doctor->arena, info->id);
}

static int
fetch_waiting(struct doctor *doctor, int64_t deadline)
{
	static const char *const states[] = { "waiting", NULL };
	int error = ZKQ_OK;

	for (int i = 0; i < doctor->facts.queue_count && error == ZKQ_OK; i++) {
		struct waiting waiting = { doctor, &doctor->facts.queues[i] };
		struct zkq_list_options options = {
			.size = sizeof options, .queue = waiting.queue->name, .states = states, .limit = WAITING_SAMPLES
		};

		if (waiting.queue->waiting && waiting.queue->served)
			error = zkq_list_sync(doctor->handle, &options, left_of(deadline), on_waiting, &waiting, NULL);
	}
	return error == ZKQ_ENOQUEUE ? ZKQ_OK : error;
}

static void
count_schedule(struct arena *arena, struct fact_schedules *some, const struct zkq_schedule_info *info,
    const char *detail)
{
	if (!some->count++)
		*some = (struct fact_schedules){ 1, arena_string(arena, info->queue), arena_string(arena, info->name),
			arena_string(arena, detail) };
}

static void
on_schedule(void *context, const struct zkq_schedule_info *info)
{
	struct doctor *doctor = context;
	struct facts *facts = &doctor->facts;
	struct arena arena = { 0 };
	char why[CRON_EXPR_WHY_SIZE];
	struct record record;
	struct cron_expr times;
	struct zone zone;
	const char *wrong;

	facts->schedules++;
	facts->schedules_paused += info->paused;
	if (info->wrong)
		count_schedule(&doctor->arena, &facts->schedules_broken, info, info->wrong);
	if (info->overdue_ms && info->overdue_ms <= link_wall_ms())
		count_schedule(&doctor->arena, &facts->schedules_overdue, info, NULL);
	if (record_decode(&arena, REC_SCHEDULE, info->json, strlen(info->json), &record, &wrong) &&
	    schedule_calendar(&record.schedule, info->name, &times, &zone, why) && !times.every_s &&
	    zones_differ(info->zone, &zone, link_wall_ms() / 1000))
		count_schedule(&doctor->arena, &facts->schedules_old_rules, info, info->zone);
	doctor->arena.failed |= arena.failed;
	arena_free(&arena);
}

/* A queue that may not be read is a finding by itself. */
static int
fetch_schedules(struct doctor *doctor, int64_t deadline)
{
	int error = zkq_schedules_sync(doctor->handle, NULL, NULL, -1, left_of(deadline), on_schedule, doctor);

	return error == ZKQ_ENOAUTH ? ZKQ_OK : error;
}

/* If there is no time for that, it stays unknown. */
static int
fetch_stalled(struct doctor *doctor, int64_t deadline)
{
	struct facts *facts = &doctor->facts;
	struct stalled stalled;
	char id[ID_MAX + 1];
	int error = stalled_find(doctor->handle, deadline, &stalled);

	if (error == ZKQ_OK && stalled.count) {
		id_write(&stalled.first, id);
		facts->stalled = stalled.count;
		facts->stalled_ms = stalled.for_ms;
		facts->stalled_id = arena_string(&doctor->arena, id);
	}
	return error == ZKQ_ETIMEOUT ? ZKQ_OK : error;
}

static int
fetch_cluster(struct doctor *doctor, int64_t deadline)
{
	struct zkq *handle = doctor->handle;
	struct room_list workers = { .doctor = doctor }, queues = { .doctor = doctor };
	int error = zkq_dispatchers_sync(handle, left_of(deadline), on_dispatcher, doctor);

	if (error == ZKQ_OK)
		error = zkq_workers_sync(handle, left_of(deadline), on_worker, &workers);
	if (error == ZKQ_OK)
		error = zkq_queues_sync(handle, left_of(deadline), on_queue, &queues);
	if (error == ZKQ_OK)
		find_foreign_znodes(doctor);
	if (error == ZKQ_OK)
		error = fetch_waiting(doctor, deadline);
	if (error == ZKQ_OK)
		error = fetch_schedules(doctor, deadline);
	return error == ZKQ_OK && doctor->facts.leader ? fetch_stalled(doctor, deadline) : error;
}

/* ---- znodes ---- */

enum doctor_request {
	ASK_ROOT,
	ASK_CONFIG,
	ASK_TRUST,
	ASK_ACL,
	ASK_QUEUE_ACL,
	ASK_CHILDREN,
	ASK_FOLDER,
	ASK_INBOX,
	ASK_INBOX_AGE,
	ASK_TAIL,
	ASK_REPORT,
	ASK_PROBE,
	ASK_RIGHT,
	ASK_PART
};

#define ARG(asked, index) ((uint64_t)(asked) << 32 | (uint32_t)(index))

static void
take_root(struct doctor *doctor, const struct raw_reply *reply)
{
	struct record record;
	const char *why;
	struct facts *facts = &doctor->facts;

	facts->root_state = reply->rc == RC_NONODE ? ROOT_ABSENT : reply->rc == RC_NOAUTH ? ROOT_DENIED : ROOT_UNKNOWN;
	if (reply->rc != RC_OK)
		return;
	facts->root_state = ROOT_FOREIGN;
	const char *data = arena_copy(&doctor->arena, reply->data, reply->len);
	if (!data || !record_decode(&doctor->arena, REC_ROOT, data, reply->len, &record, &why))
		return;
	facts->format = record.root.format;
	facts->cluster = record.root.cluster;
	if (record.root.key_count) {
		char mark[KEY_ID_MAX + 1];

		acl_key_mark(record.root.keys[0], mark, sizeof mark);
		facts->key = arena_string(&doctor->arena, mark);
	}
	facts->root_state = record.root.format ? ROOT_GOOD : ROOT_HALF;
}

static int
depth(const char *path)
{
	int count = 0;

	for (; *path; path++)
		count += *path == '/';
	return count;
}

/* Of an id "NAME:HASH" only the name is told: not everybody may see hashes. */
static void
add_submitter(struct doctor *doctor, struct fact_queue *queue, const struct raw_acl *entry)
{
	const char *before = queue->submitters;
	int len = (int)strcspn(entry->id, ":");

	if (strcmp(entry->scheme, "world") == 0)
		queue->submitters = EVERYBODY;
	else if (!before)
		queue->submitters = arena_printf(&doctor->arena, "key %.*s", len, entry->id);
	else if (strcmp(before, EVERYBODY) != 0 &&
	    !doctor_listed(before + strlen("key "), arena_printf(&doctor->arena, "%.*s", len, entry->id)))
		queue->submitters = arena_printf(&doctor->arena, "%s,%.*s", before, len, entry->id);
}

/* queue: what path is a part of, or NULL. */
static void
take_acl(struct doctor *doctor, struct fact_queue *queue, const char *path, const struct raw_reply *reply)
{
	struct facts *facts = &doctor->facts;

	for (int i = 0; reply->rc == RC_OK && i < reply->acl_count; i++) {
		const struct raw_acl *entry = &reply->acl[i];

		if (queue && entry->perms & PERM_CREATE)
			add_submitter(doctor, queue, entry);
		if (trust_checks_znodes(facts->trust) || strcmp(entry->scheme, "world") ||
		    !(entry->perms & (PERM_WRITE | PERM_CREATE | PERM_DELETE | PERM_ADMIN)))
			continue;
		if (facts->open_path && doctor->open_depth <= depth(path))
			continue;
		facts->open_path = arena_string(&doctor->arena, path);
		doctor->open_depth = depth(path);
	}
}

static void
take_trust(struct doctor *doctor, enum node_kind kind, const char *path, const struct raw_reply *reply)
{
	const enum znode_trust trust = reply->rc == RC_OK ? zk_trust_znode(link_zk(doctor->handle->link), kind, reply)
	    : reply->rc == RC_NOAUTH                      ? ZNODE_UNTRUSTED
							  : ZNODE_PROTECTED;
	struct fact_znodes *found = trust == ZNODE_UNTRUSTED     ? &doctor->facts.untrusted
	    : trust == ZNODE_AS_CREATED && kind == NODE_SCHEDULE ? &doctor->facts.open_schedules
								 : NULL;

	if (found && !found->count++)
		found->path = arena_string(&doctor->arena, path + strlen(doctor->handle->chroot));
}

static void
take_dir(struct doctor *doctor, const char *path, const struct raw_reply *reply)
{
	struct facts *facts = &doctor->facts;
	struct fact_folder *folder;

	if (reply->rc != RC_OK || reply->stat.children <= FOLDER_LONG)
		return;
	folder =
	    doctor_add(&doctor->arena, &facts->folders, &facts->folder_count, &doctor->room_folders, sizeof *folder);
	if (folder)
		*folder = (struct fact_folder){ arena_string(&doctor->arena, path), reply->stat.children };
}

static void
fetch_path(struct doctor *doctor, enum doctor_request asked, enum zk_request_kind kind, int index, const char *path)
{
	if (path)
		pipeline_request(&doctor->pipeline, kind, path, ARG(asked, index));
}

/* Children of a folder of ours: strangers are counted, folders below looked at. */
static void
take_children(struct doctor *doctor, const char *path, const struct raw_reply *reply)
{
	struct node folder, child;
	struct facts *facts = &doctor->facts;

	if (reply->rc != RC_OK || !path_parse(doctor->handle->root, path, &folder))
		return;
	take_dir(doctor, path, reply);
	for (int i = 0; i < reply->child_count; i++) {
		const char *below = arena_printf(&doctor->arena, "%s/%s", path, reply->children[i]);

		name_parse(&folder, reply->children[i], &child);
		if (child.kind != NODE_STRANGER && trust_checks_znodes(facts->trust))
			fetch_path(doctor, ASK_TRUST, REQ_ACL, (int)child.kind, below);
		switch (child.kind) {
		case NODE_STRANGER:
			if (folder.kind == NODE_ROOT &&
			    (!strcmp(child.text, "limits") || !strcmp(child.text, "events") ||
				!strcmp(child.text, "stats")))
				break; /* reserved */
			if (!facts->strangers++)
				facts->stranger = below;
			break;
		case NODE_QUEUES:
		case NODE_QUEUE:
		case NODE_TASKS:
		case NODE_DONE_ALL:
		case NODE_DEAD_ALL:
		case NODE_MOVED:
		case NODE_RETRY_ALL:
		case NODE_SCHEDULES:
		case NODE_REQUESTS:
		case NODE_ASSIGN:
			fetch_path(doctor, ASK_CHILDREN, REQ_LIST, 0, below);
			break;
		case NODE_FOLDER:
			fetch_path(doctor, ASK_REPORT, REQ_GET, 0, below);
			break;
		case NODE_INBOX:
		case NODE_SEGMENT:
		case NODE_DONE_SEG:
		case NODE_DEAD_SEG:
		case NODE_SHARD:
		case NODE_RETRY_SEG:
			fetch_path(doctor, ASK_FOLDER, REQ_EXISTS, 0, below);
			break;
		default:
			break;
		}
	}
}

/* Looks at the lowest names, which most likely are the oldest tasks. */
static void
take_inbox(struct doctor *doctor, int queue, const char *path, const struct raw_reply *reply)
{
	const char *least[INBOX_SAMPLES];
	int count = 0;

	for (int i = 0; reply->rc == RC_OK && i < reply->child_count; i++) {
		const char *name = reply->children[i];
		int at = count;

		while (at > 0 && strcmp(least[at - 1], name) > 0)
			at--;
		if (at == INBOX_SAMPLES)
			continue;
		count += count < INBOX_SAMPLES;
		memmove(&least[at + 1], &least[at], (size_t)(count - at - 1) * sizeof *least);
		least[at] = name;
	}
	for (int i = 0; i < count; i++)
		fetch_path(doctor, ASK_INBOX_AGE, REQ_EXISTS, queue,
		    arena_printf(&doctor->arena, "%s/%s", path, least[i]));
}

static void
take_inbox_age(struct doctor *doctor, int index, const struct raw_reply *reply)
{
	struct fact_queue *queue = &doctor->facts.queues[index];
	int64_t age = link_wall_ms() - reply->stat.ctime_ms;

	if (reply->rc == RC_OK && age > queue->inbox_age_ms)
		queue->inbox_age_ms = age;
}

static void
take_tail(struct doctor *doctor, int index, const struct raw_reply *reply)
{
	struct record record;
	const char *why;

	if (reply->rc == RC_OK && reply->data &&
	    record_decode(&doctor->arena, REC_TAIL, reply->data, reply->len, &record, &why))
		doctor->facts.queues[index].full = record.tail.full;
}

static void
take_report(struct doctor *doctor, const char *path, const struct raw_reply *reply)
{
	struct facts *facts = &doctor->facts;
	struct record record;
	struct node node;
	const char *why;

	if (reply->rc != RC_OK || !record_decode(&doctor->arena, REC_REPORT, reply->data, reply->len, &record, &why) ||
	    !record.report.at_wall_ms || !path_parse(doctor->handle->root, path, &node))
		return;
	struct fact_clock *clock =
	    doctor_add(&doctor->arena, &facts->clocks, &facts->clock_count, &doctor->room_clocks, sizeof *clock);
	if (clock)
		*clock = (struct fact_clock){ arena_string(&doctor->arena, node.worker),
			record.report.at_wall_ms + record.report.clock_ahead_ms - reply->stat.mtime_ms };
}

static void
on_reply(void *context, uint64_t arg, const struct raw_request *request, const struct raw_reply *reply, bool repeated)
{
	struct doctor *doctor = context;
	int index = (int)(uint32_t)arg;

	(void)repeated;
	switch ((enum doctor_request)(arg >> 32)) {
	case ASK_ROOT:
		take_root(doctor, reply);
		break;
	case ASK_CONFIG:
		if (reply->rc == RC_OK && reply->data)
			doctor->quorum_ports = facts_read_quorum_ports(reply->data, &doctor->arena);
		break;
	case ASK_TRUST:
		take_trust(doctor, (enum node_kind)index, request->path, reply);
		break;
	case ASK_ACL:
		take_acl(doctor, NULL, request->path, reply);
		break;
	case ASK_QUEUE_ACL:
		take_acl(doctor, &doctor->facts.queues[index], request->path, reply);
		break;
	case ASK_CHILDREN:
		take_children(doctor, request->path, reply);
		break;
	case ASK_FOLDER:
		take_dir(doctor, request->path, reply);
		break;
	case ASK_INBOX:
		take_inbox(doctor, index, request->path, reply);
		break;
	case ASK_INBOX_AGE:
		take_inbox_age(doctor, index, reply);
		break;
	case ASK_TAIL:
		take_tail(doctor, index, reply);
		break;
	case ASK_REPORT:
		take_report(doctor, request->path, reply);
		break;
	case ASK_PROBE:
		doctor->probe_rc = reply->rc;
		if (reply->rc == RC_OK && request->kind == REQ_EXISTS)
			doctor->probe_ctime_ms = reply->stat.ctime_ms;
		break;
	case ASK_RIGHT:
		doctor->facts.rights[index].allowed = reply->rc == RC_OK;
		doctor->facts.rights[index].missing = reply->rc == RC_NONODE;
		doctor->facts.rights[index].full = reply->rc == RC_QUOTA;
		break;
	case ASK_PART:
		if (reply->rc == RC_NOAUTH && !doctor->facts.denied)
			doctor->facts.denied = arena_string(&doctor->arena, request->path);
		for (int i = 0; index && reply->rc == RC_OK && i < reply->child_count; i++)
			fetch_path(doctor, ASK_PART, REQ_LIST, 0,
			    arena_printf(&doctor->arena, "%s/%s", request->path, reply->children[i]));
	}
}

static const char *const parts[] = { "", "/queues", "/assign", "/workers", "/candidates", "/logkeys" };

/* Finds out which part of the tree may not be read; with index 1 the children of one are tried, too. */
static int
find_denied(struct doctor *doctor)
{
	const char *root = doctor->handle->root;

	for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
		fetch_path(doctor, ASK_PART, REQ_LIST, strcmp(parts[i], "/assign") == 0,
		    arena_printf(&doctor->arena, "%s%s", root, parts[i]));
	doctor->facts.root_state = ROOT_PARTLY;
	int error = pipeline_wait(&doctor->pipeline, 0);
	if (!doctor->facts.denied)
		doctor->facts.denied = arena_printf(&doctor->arena, "a queue or a worker below %s", root);
	return error;
}

static void
fetch_znodes(struct doctor *doctor)
{
	const char *root = doctor->handle->root;

	fetch_path(doctor, ASK_CHILDREN, REQ_LIST, 0, root);
	for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
		fetch_path(doctor, ASK_ACL, REQ_ACL, 0, arena_printf(&doctor->arena, "%s%s", root, parts[i]));
	for (int i = 0; i < doctor->facts.queue_count; i++) {
		const char *queue = arena_printf(&doctor->arena, "%s/queues/%s", root, doctor->facts.queues[i].name);

		fetch_path(doctor, ASK_QUEUE_ACL, REQ_ACL, i, queue);
		fetch_path(doctor, ASK_QUEUE_ACL, REQ_ACL, i, arena_printf(&doctor->arena, "%s/tasks", queue));
		fetch_path(doctor, ASK_QUEUE_ACL, REQ_ACL, i, arena_printf(&doctor->arena, "%s/inbox", queue));
		fetch_path(doctor, ASK_TAIL, REQ_GET, i, arena_printf(&doctor->arena, "%s/tasks", queue));
		if (doctor->facts.queues[i].inbox)
			fetch_path(doctor, ASK_INBOX, REQ_LIST, i, arena_printf(&doctor->arena, "%s/inbox", queue));
	}
}

static void
on_violation(void *context, const struct zkq_finding *finding)
{
	struct doctor *doctor = context;
	struct facts *facts = &doctor->facts;
	struct arena *arena = &doctor->arena;

	if (finding->level != ZKQ_LEVEL_ERROR)
		return;
	struct zkq_finding *broken =
	    doctor_add(arena, &facts->broken, &facts->broken_count, &doctor->room_broken, sizeof *broken);
	if (broken)
		*broken = (struct zkq_finding){ .level = finding->level,
			.what = arena_string(arena, finding->what),
			.value = arena_string(arena, finding->value),
			.next = arena_string(arena, finding->next) };
}

/* ---- what we may do ---- */

/* Tries whether we may create there. The same transaction deletes the znode, so nobody sees it. */
static void
probe_permission(struct doctor *doctor, const char *what, const char *folder)
{
	struct facts *facts = &doctor->facts;
	char *path = folder ? arena_printf(&doctor->arena, "%s/%s%llx", folder, PROBE_NAME,
				  (unsigned long long)doctor->handle->session_id)
			    : NULL;
	struct fact_right *right = path
	    ? doctor_add(&doctor->arena, &facts->rights, &facts->right_count, &doctor->room_rights, sizeof *right)
	    : NULL;

	if (!right)
		return;
	struct raw_op ops[] = { { .kind = OP_CREATE, .path = path, .acl = NODE_STRANGER },
		{ .kind = OP_DELETE, .path = path, .version = ANY_VERSION } };
	struct raw_request request = { .kind = REQ_MULTI, .ops = ops, .op_count = 2 };
	*right = (struct fact_right){ .what = what, .path = folder };
	pipeline_send(&doctor->pipeline, &request, ARG(ASK_RIGHT, facts->right_count - 1));
}

static void
probe_permissions(struct doctor *doctor)
{
	const char *root = doctor->handle->root;

	probe_permission(doctor, "create parts of the tree, as a dispatcher must", root);
	probe_permission(doctor, "assign tasks, as a dispatcher must", arena_printf(&doctor->arena, "%s/assign", root));
	probe_permission(doctor, "register, as a worker must", arena_printf(&doctor->arena, "%s/workers", root));
	for (int i = 0; i < doctor->facts.queue_count; i++)
		if (!doctor->facts.queues[i].deleting) /* deleted queues have no inbox */
			probe_permission(doctor, "submit to it",
			    arena_printf(&doctor->arena, "%s/queues/%s/inbox", root, doctor->facts.queues[i].name));
}

static int
doctor_probe(struct doctor *doctor, const struct raw_request *request)
{
	pipeline_send(&doctor->pipeline, request, ARG(ASK_PROBE, 0));
	return pipeline_wait(&doctor->pipeline, 0);
}

/*
 * Reads the server's clock: the time at which it creates an ephemeral znode. The znode is deleted at once, or with our
 * session.
 */
static int
read_server_clock(struct doctor *doctor)
{
	char *path = arena_printf(&doctor->arena, "%s/%s%llx", doctor->handle->root, PROBE_NAME,
	    (unsigned long long)doctor->handle->session_id);
	struct raw_op create = { .kind = OP_CREATE, .path = path, .flags = CREATE_EPHEMERAL, .acl = NODE_STRANGER };
	struct raw_op delete = { .kind = OP_DELETE, .path = path, .version = ANY_VERSION };
	struct raw_request made = { .kind = REQ_MULTI, .ops = &create, .op_count = 1 };
	struct raw_request seen = { .kind = REQ_EXISTS, .path = path };
	struct raw_request gone = { .kind = REQ_MULTI, .ops = &delete, .op_count = 1 };

	if (!path)
		return ZKQ_ENOMEM;
	int64_t before = link_wall_ms();
	int error = doctor_probe(doctor, &made);
	int64_t after = link_wall_ms();
	if (error != ZKQ_OK || doctor->probe_rc != RC_OK)
		return error;
	error = doctor_probe(doctor, &seen);
	doctor->facts.clock_known = error == ZKQ_OK && doctor->probe_rc == RC_OK;
	doctor->facts.clock_off_ms = (before + after) / 2 - doctor->probe_ctime_ms;
	doctor->facts.clock_doubt_ms = (after - before + 1) / 2;
	return error == ZKQ_OK ? doctor_probe(doctor, &gone) : error;
}

/* ---- output ports ---- */

/* Connects to the output ports of the workers from first on, at most PORTS_AT_ONCE of them. */
static bool
probe_some_output_ports(struct doctor *doctor, int first, int timeout_ms)
{
	struct fact_worker *probed[PORTS_AT_ONCE];
	char list[PORTS_AT_ONCE * (ADDRESS_MAX + 1) + 1] = "", *end = list;
	int count = 0;

	for (int i = first; i < doctor->facts.worker_count && i < first + PORTS_AT_ONCE; i++) {
		struct fact_worker *worker = &doctor->facts.workers[i];
		const char *address = worker->output_address;

		if (!address || strcmp(worker->state, "lost") == 0)
			continue;
		if (!*address || strlen(address) > ADDRESS_MAX || strchr(address, ',')) {
			worker->output_error = "invalid address";
			continue;
		}
		probed[count++] = worker;
		end += sprintf(end, "%s,", address);
	}
	struct four_letter *ports = four_letter_probe(list, timeout_ms);
	if (!ports)
		return false;
	for (int i = 0; i < count; i++)
		probed[i]->output_error = ports->servers[i].why;
	four_letter_free(ports);
	return true;
}

static bool
probe_output_ports(struct doctor *doctor)
{
	char host[256] = "";

	gethostname(host, sizeof host - 1);
	doctor->facts.own_host = arena_string(&doctor->arena, host);
	for (int first = 0; first < doctor->facts.worker_count; first += PORTS_AT_ONCE) {
		if (!probe_some_output_ports(doctor, first, PORT_MS))
			return false;
	}
	return true;
}

/* ---- the whole ---- */

static int
examine_tree(struct doctor *doctor, int64_t deadline)
{
	int error = fetch_cluster(doctor, deadline);

	if (error == ZKQ_ENOAUTH)
		return find_denied(doctor);
	if (error != ZKQ_OK)
		return error == ZKQ_ENOTREE ? ZKQ_OK : error;
	doctor->facts.frame_known = true;
	for (int i = 0; i < doctor->facts.queue_count; i++) /* what cannot be read would seem to be missing */
		doctor->facts.frame_known &= !doctor->facts.queues[i].unreadable;
	if (doctor->facts.frame_known &&
	    (error = fsck_frame(doctor->handle, left_of(deadline), on_violation, doctor)) != ZKQ_OK) {
		doctor->facts.frame_known = false;
		return error;
	}
	fetch_znodes(doctor);
	error = pipeline_wait(&doctor->pipeline, 0);
	if (error != ZKQ_OK || doctor->facts.no_write)
		return error;
	error = read_server_clock(doctor);
	probe_permissions(doctor);
	return error == ZKQ_OK ? pipeline_wait(&doctor->pipeline, 0) : error;
}

/* Tries to connect to the ports on which the servers talk to each other. Sends nothing. */
static int
probe_quorum_ports(struct doctor *doctor)
{
	struct facts *facts = &doctor->facts;

	if (!doctor->quorum_ports || !*doctor->quorum_ports)
		return ZKQ_OK;
	struct four_letter *ports = four_letter_probe(doctor->quorum_ports, QUORUM_MS);
	if (!ports)
		return ZKQ_ENOMEM;
	facts->quorum_ports = ports->count;
	for (int i = 0; i < ports->count; i++) {
		const struct four_letter_server *port = &ports->servers[i];
		const char *before = facts->quorum_reached;

		if (port->why)
			continue;
		facts->on_server |= port->local;
		facts->quorum_reached =
		    arena_printf(&doctor->arena, "%s%s%s", before ? before : "", before ? ", " : "", port->name);
	}
	four_letter_free(ports);
	return ZKQ_OK;
}

static int
doctor_examine(struct doctor *doctor, int timeout_ms)
{
	int64_t deadline = loop_deadline(timeout_ms);

	if (!fetch_servers(doctor, timeout_ms))
		return ZKQ_ENOMEM;
	if (!connected(doctor, deadline))
		return ZKQ_EUNREACHABLE;
	json_t *ping;
	int error = call_sync(doctor->handle, "cluster.ping", json_object(), left_of(deadline), &ping);
	doctor->facts.server = arena_string(&doctor->arena, get_string(ping, "server"));
	json_decref(ping);
	doctor->facts.trust = zk_trust(link_zk(doctor->handle->link));
	if (error == ZKQ_ESASL)
		doctor->facts.connected = false;
	if (error != ZKQ_OK && error != ZKQ_ENOAUTH)
		return error;
	pipeline_begin(&doctor->pipeline, doctor->handle, left_of(deadline), on_reply, doctor);
	fetch_path(doctor, ASK_ROOT, REQ_GET, 0, doctor->handle->root);
	fetch_path(doctor, ASK_CONFIG, REQ_GET, 0, "/zookeeper/config");
	error = pipeline_wait(&doctor->pipeline, 0);
	if (error == ZKQ_OK && doctor->facts.root_state == ROOT_GOOD)
		error = examine_tree(doctor, deadline);
	pipeline_end(&doctor->pipeline);
	return error == ZKQ_OK ? probe_quorum_ports(doctor) : error;
}

int
zkq_doctor_sync(struct zkq *handle, int flags, int timeout_ms, zkq_finding_fn *found, void *context)
{
	struct doctor doctor = { .handle = handle };

	if (handle->inside || !found)
		return ZKQ_EINVAL;
	doctor.facts = (struct facts){ .hosts = handle->hosts,
		.root = handle->root,
		.key_advice = handle->key_advice,
		.version = zkq_version(),
		.no_write = flags & ZKQ_DOCTOR_NO_WRITE };
	loop_accept_any_tree(handle, true);
	int error = doctor_examine(&doctor, timeout_ms);
	loop_accept_any_tree(handle, false);
	if (doctor.arena.failed || !probe_output_ports(&doctor))
		error = ZKQ_ENOMEM;
	if (error != ZKQ_ENOMEM)
		checks_run(&doctor.facts, &doctor.arena, found, context);
	if (doctor.arena.failed)
		error = ZKQ_ENOMEM;
	four_letter_free(doctor.words);
	arena_free(&doctor.arena);
	return error;
}
