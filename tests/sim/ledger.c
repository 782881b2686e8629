/* SPDX-License-Identifier: Apache-2.0 */
/* ledger.c: checks the rules of ledger.h. */
#include "ledger.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "cluster_parts.h"
#include "codec/json.h"
#include "codec/path.h"

#define BUDGET_TOLERANCE_PERCENT 115
/* Ages count only the time that leaders have recorded, which they do every two minutes. That is much of a short day. */
#define FAILOVER_LOSS_MS 135000
#define FAILOVERS_MAX 1000
#define UNFINISHED INT64_MAX

/* A task, a member or a job. */
struct entry {
	char token[TOKEN_MAX + 1];
	UT_hash_handle hh;
	uint32_t seg;
	int64_t ended_ms, removed_ms; /* UNFINISHED = not yet */
	bool is_job, succeeded;
	bool oversized; /* a job that has a successful result of more than the typical size */
	const struct entry *retry;
};

/* An idempotency key or an entry of moved/. */
struct alias {
	UT_hash_handle hh;
	const struct entry *task;
	int64_t created_ms, lifetime_ms;
	char path[];
};

struct ledger {
	struct cluster *cluster;
	int64_t keep_ms;
	struct entry *entries;
	struct alias *aliases;
	uint32_t last_seg;
	uint64_t writes;
	int64_t failovers_ms[FAILOVERS_MAX];
	int failover_count;
};

int64_t
ledger_measure_znode(const struct znode *znode)
{
	int64_t bytes = ZNODE_BYTES + (znode->blob ? (int64_t)znode->blob->len : 0);

	for (const struct znode *child = znode->children; child; child = child->next)
		bytes += ledger_measure_znode(child);
	return bytes;
}

int64_t
ledger_measure_tree(const struct cluster *cluster)
{
	return ledger_measure_znode(tree_find(ensemble_tree(cluster->ensemble), SIM_ROOT));
}

static struct entry *
get_entry(struct ledger *ledger, const char *token)
{
	struct entry *entry;

	HASH_FIND_STR(ledger->entries, token, entry);
	if (entry)
		return entry;
	entry = need(calloc(1, sizeof *entry));
	strcpy(entry->token, token);
	entry->ended_ms = entry->removed_ms = UNFINISHED;
	HASH_ADD_STR(ledger->entries, token, entry);
	return entry;
}

/* Returns the job that needs this result, or NULL. */
static const struct entry *
find_keeper(struct ledger *ledger, const struct entry *entry)
{
	char token[TOKEN_MAX + 1];
	const struct entry *job = entry->is_job ? entry : NULL;

	if (entry->succeeded && token_is_member(entry->token, token, NULL))
		job = get_entry(ledger, token);
	return job && job->retry ? job->retry : job;
}

static void
check_removal(struct ledger *ledger, const struct entry *entry, int64_t now_ms)
{
	const struct cluster *cluster = ledger->cluster;
	const struct entry *keeper = find_keeper(ledger, entry);
	const int64_t since_ms = keeper ? keeper->ended_ms : entry->ended_ms;

	if (keeper && keeper->oversized)
		return;
	if (since_ms == UNFINISHED)
		invariant_break(cluster->invariant, "B3: the result of %s is removed before job %s has ended",
		    entry->token, keeper->token);
	else if (now_ms < since_ms + ledger->keep_ms && cluster->conf.tree_bytes == TREE_BYTES)
		invariant_break(cluster->invariant, "B4: the result of %s is removed %lld ms early", entry->token,
		    (long long)(since_ms + ledger->keep_ms - now_ms));
}

static void
add_alias(struct ledger *ledger, const struct change *change, bool is_key, int64_t now_ms)
{
	struct alias *alias = need(calloc(1, sizeof *alias + strlen(change->path) + 1));
	struct arena arena = { 0 };
	struct record record;
	const char *why;

	if (!record_decode(&arena, is_key ? REC_KEY : REC_MOVED, change->blob->data, change->blob->len, &record, &why))
		abort();
	alias->task = get_entry(ledger, is_key ? record.key.token : record.moved.token);
	alias->created_ms = now_ms;
	if (is_key && (strstr(record.key.key, "zkq-request-") || strstr(record.key.key, "retry of ")))
		alias->lifetime_ms = sim_day_ms / 144;
	else if (is_key)
		alias->lifetime_ms = 7 * sim_day_ms;
	strcpy(alias->path, change->path);
	HASH_ADD_STR(ledger->aliases, path, alias);
	arena_free(&arena);
}

static void
remove_alias(struct ledger *ledger, const char *path, int64_t now_ms)
{
	struct alias *alias;

	HASH_FIND_STR(ledger->aliases, path, alias);
	if (alias->task->removed_ms == UNFINISHED)
		invariant_break(ledger->cluster->invariant, "B2: %s is removed before its task or result", path);
	if (now_ms < alias->created_ms + alias->lifetime_ms)
		invariant_break(ledger->cluster->invariant, "B2: %s is removed within its lifetime", path);
	HASH_DEL(ledger->aliases, alias);
	free(alias);
}

static void
follow_result(struct ledger *ledger, const struct change *change, const struct node *node, int64_t now_ms)
{
	struct entry *entry = get_entry(ledger, node->task.token);
	char job[TOKEN_MAX + 1];

	if (change->kind == CHANGE_DELETE) {
		entry->removed_ms = now_ms;
		check_removal(ledger, entry, now_ms);
		return;
	}
	entry->seg = node->seg;
	entry->ended_ms = now_ms;
	entry->succeeded = strstr(change->blob->data, "\"state\":\"done\"") != NULL;
	if (entry->succeeded && token_is_member(entry->token, job, NULL))
		get_entry(ledger, job)->oversized |= ZNODE_BYTES + change->blob->len > RESULT_TYPICAL_BYTES;
	ledger->last_seg = MAX(ledger->last_seg, node->seg);
}

static void
on_txn(void *context, const struct txn *txn)
{
	struct ledger *ledger = context;

	for (const struct change *change = txn->changes; change < txn->changes + txn->change_count; change++) {
		struct node node;

		if (strcmp(change->path, SIM_ROOT) == 0 && ledger->failover_count < FAILOVERS_MAX)
			ledger->failovers_ms[ledger->failover_count++] = txn->time_ms;
		if (strncmp(change->path, SIM_ROOT "/queues", strlen(SIM_ROOT "/queues")) != 0)
			continue;
		ledger->writes++;
		path_parse(SIM_ROOT, change->path, &node);
		const bool is_alias = node.kind == NODE_KEY || node.kind == NODE_MOVED_TASK;

		if (node.kind == NODE_RESULT)
			follow_result(ledger, change, &node, txn->time_ms);
		else if (node.kind == NODE_JOB_DATA)
			get_entry(ledger, node.task.token)->is_job = true;
		else if (is_alias && change->kind == CHANGE_CREATE)
			add_alias(ledger, change, node.kind == NODE_KEY, txn->time_ms);
		else if (is_alias && change->kind == CHANGE_DELETE)
			remove_alias(ledger, change->path, txn->time_ms);
	}
}

/* Returns whether a lifetime that began at since_ms, which may be UNFINISHED, has been over for a day. */
static bool
is_overdue(const struct ledger *ledger, int64_t since_ms, int64_t lifetime_ms)
{
	int64_t age_ms = ensemble_time_ms(ledger->cluster->ensemble) - since_ms;

	for (int i = ledger->failover_count - 1; i >= 0 && ledger->failovers_ms[i] > since_ms; i--)
		age_ms -= FAILOVER_LOSS_MS;
	return age_ms > lifetime_ms + sim_day_ms;
}

static void
check_expiry(struct ledger *ledger)
{
	int64_t *kept_until_ms = need(calloc(ledger->last_seg + 1, sizeof *kept_until_ms));

	for (const struct entry *entry = ledger->entries; entry; entry = entry->hh.next) {
		const struct entry *keeper = entry->ended_ms == UNFINISHED ? NULL : find_keeper(ledger, entry);

		if (keeper)
			kept_until_ms[entry->seg] = MAX(kept_until_ms[entry->seg], keeper->ended_ms);
	}
	for (const struct entry *entry = ledger->entries; entry; entry = entry->hh.next) {
		if (!entry->succeeded || entry->removed_ms != UNFINISHED)
			continue;
		if (is_overdue(ledger, MAX(entry->ended_ms, kept_until_ms[entry->seg]), ledger->keep_ms))
			invariant_break(ledger->cluster->invariant, "B5: the result %u.%s has not expired", entry->seg,
			    entry->token);
	}
	for (const struct alias *alias = ledger->aliases; alias; alias = alias->hh.next)
		if (is_overdue(ledger, alias->created_ms, alias->lifetime_ms) &&
		    is_overdue(ledger, alias->task->removed_ms, 0))
			invariant_break(ledger->cluster->invariant, "B5: %s has not expired", alias->path);
	free(kept_until_ms);
}

void
ledger_check(struct ledger *ledger)
{
	const struct cluster *cluster = ledger->cluster;
	const long long percent = ledger_measure_tree(cluster) * 100 / cluster->conf.tree_bytes;

	if (percent > BUDGET_TOLERANCE_PERCENT)
		invariant_break(cluster->invariant, "B1: the tree takes %lld %% of its budget", percent);
	check_expiry(ledger);
}

void
ledger_add_retry(struct ledger *ledger, const char *job, const char *retry)
{
	get_entry(ledger, job)->retry = get_entry(ledger, retry);
}

uint64_t
ledger_count_writes(const struct ledger *ledger)
{
	return ledger->writes;
}

struct ledger *
ledger_new(struct cluster *cluster, int64_t keep_ms)
{
	struct ledger *ledger = need(calloc(1, sizeof *ledger));

	ledger->cluster = cluster;
	ledger->keep_ms = keep_ms;
	cluster->on_txn = on_txn;
	cluster->txn_context = ledger;
	return ledger;
}

void
ledger_free(struct ledger *ledger)
{
	struct entry *entry, *next_entry;
	struct alias *alias, *next_alias;

	ledger->cluster->on_txn = NULL;
	HASH_ITER (hh, ledger->entries, entry, next_entry) {
		HASH_DEL(ledger->entries, entry);
		free(entry);
	}
	HASH_ITER (hh, ledger->aliases, alias, next_alias) {
		HASH_DEL(ledger->aliases, alias);
		free(alias);
	}
	free(ledger);
}
