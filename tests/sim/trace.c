/* SPDX-License-Identifier: Apache-2.0 */
/* Formats transactions as readable trace lines. */
#include "cluster_parts.h"

#include <stdlib.h>
#include <string.h>

#include "alerts.h"
#include "codec/json.h"
#include "codec/path.h"
#include "hooks.h"
#include "instants.h"
#include "signatures.h"

/* Incarnations by number, for traces. */
struct sim_inc {
	struct sim_inc *next;
	char worker[WORKER_NAME_MAX + 1], inc[INC_MAX + 1];
	int number;
};

static int
inc_number(struct cluster *cluster, const char *worker, const char *inc)
{
	int last = 0;

	for (struct sim_inc *at = cluster->incs; at; at = at->next)
		if (strcmp(at->worker, worker) == 0) {
			if (strcmp(at->inc, inc) == 0)
				return at->number;
			if (at->number > last)
				last = at->number;
		}
	struct sim_inc *new = need(calloc(1, sizeof *new));
	snprintf(new->worker, sizeof new->worker, "%s", worker);
	snprintf(new->inc, sizeof new->inc, "%s", inc);
	new->number = last + 1;
	new->next = cluster->incs;
	cluster->incs = new;
	return new->number;
}

static void
word_of(const struct change *change, const char *field, char *word, size_t size)
{
	char quoted[40];
	const char *at;

	word[0] = '\0';
	snprintf(quoted, sizeof quoted, "\"%s\":\"", field);
	if (change->blob && (at = strstr(change->blob->data, quoted))) {
		at += strlen(quoted);
		snprintf(word, size, " %.*s", (int)strcspn(at, "\""), at);
	}
}

/* "+request t3 cancel", "-request t3"; of several tasks the first. */
static void
spell_request(struct cluster *cluster, const struct change *change, const struct node *node, char sign, char *to,
    size_t size)
{
	static const struct {
		const char *field, *word;
	} rows[] = { { "\"end\":", " cancel" }, { "\"hold\":true", " hold" }, { "\"hold\":false", " release" },
		{ "\"worker\":", " move" }, { "\"priority\":", " priority" }, { "\"time_limit\":", " limit" } };
	const struct blob *blob = sign == '-' ? change->old : change->blob;
	char token[TOKEN_MAX + 1], first[TOKEN_MAX + 1] = "", words[80] = "";
	int count = 0;

	for (const char *at = NULL; invariant_asked(node, blob, &at, token); count++)
		if (!count)
			strcpy(first, token);
	for (size_t i = 0; i < sizeof rows / sizeof *rows && sign != '-'; i++)
		if (blob && strstr(blob->data, rows[i].field))
			strcat(words, rows[i].word);
	int len = snprintf(to, size, " %crequest %s", sign,
	    invariant_task_name(cluster->invariant, node->queue, node->seg, first));
	snprintf(to + len, size - (size_t)len, count > 1 ? "...%d%s" : "%.0d%s", count > 1 ? count : 0, words);
}

/* Appends what a change means; nothing for what does not matter. */
static void
spell(struct cluster *cluster, const struct change *change, char *line, size_t size)
{
	static const char *const verbs[] = { "kill", "signal", "release", "requeue", "limit" };
	struct node node;
	char sign = change->kind == CHANGE_CREATE ? '+' : change->kind == CHANGE_SET ? '=' : '-', word[64];
	const struct blob *data = sign == '-' ? change->old : change->blob;
	size_t len = strlen(line);
	char *to = line + len, many[16] = "";

	size -= len;
	if (!path_parse(SIM_ROOT, change->path, &node))
		return;
	const char *name =
	    node.task.token[0] ? invariant_task_name(cluster->invariant, node.queue, node.seg, node.task.token) : "";
	switch (node.kind) {
	case NODE_CANDIDATE:
		if (sign != '=')
			snprintf(to, size, " %ccandidate", sign);
		break;
	case NODE_WORKER:
		snprintf(to, size, " %cworker %s", sign, node.worker);
		break;
	case NODE_DUPLICATE:
		snprintf(to, size, " %cduplicate %s", sign, node.worker);
		break;
	case NODE_ASSIGNMENT:
		if (sign != '=')
			snprintf(to, size, " %cfolder %s#%d", sign, node.worker,
			    inc_number(cluster, node.worker, node.inc));
		break;
	case NODE_LIVE:
		snprintf(to, size, " %clive %s#%d-%u", sign, node.worker, inc_number(cluster, node.worker, node.inc),
		    node.r);
		break;
	case NODE_CLAIM:
		word_of(change, "message", word, sizeof word);
		if (node.range_size > 1)
			snprintf(many, sizeof many, "...%u", node.range_size);
		snprintf(to, size, " %cclaim %s#%d %s%s%s%s", sign, node.worker,
		    inc_number(cluster, node.worker, node.inc), name, many,
		    sign != '=' ? ""
			: *word ? " says"
				: " started",
		    sign == '=' ? word : "");
		break;
	case NODE_ORDER:
		snprintf(to, size, " %corder %s#%d %s", sign, node.worker, inc_number(cluster, node.worker, node.inc),
		    verbs[node.verb]);
		break;
	case NODE_TASK:
		snprintf(to, size,
		    sign == '+' && node.task.priority != PRIORITY_DEFAULT ? " %ctask %s!%d" : " %ctask %s", sign, name,
		    node.task.priority);
		break;
	case NODE_RESULT:
		word_of(change, "state", word, sizeof word);
		snprintf(to, size, " %cresult %s%s", sign, name, word);
		break;
	case NODE_RETRY:
		snprintf(to, size, " %cretry %s", sign, name);
		break;
	case NODE_REQUEST:
		spell_request(cluster, change, &node, sign, to, size);
		break;
	case NODE_CONDITION:
		snprintf(to, size, " %c%s %s", sign, strchr(strrchr(change->path, '/') + sizeof "/c.", '.') + 1, name);
		break;
	case NODE_QUEUE:
		if (change->blob && strstr(change->blob->data, "\"deleted\":true"))
			snprintf(to, size, " deleted %s", node.queue);
		else if (change->blob && strstr(change->blob->data, "\"deleting\":true"))
			snprintf(to, size, " deleting %s", node.queue);
		else if (sign != '=')
			snprintf(to, size, " %cqueue %s", sign, node.queue);
		break;
	case NODE_SEGMENT:
		if (sign == '=')
			snprintf(to, size, " close %s/%u", node.queue, node.seg);
		else
			snprintf(to, size, " %csegment %s/%u", sign, node.queue, node.seg);
		break;
	case NODE_DONE_SEG:
		if (sign == '=')
			snprintf(to, size, " %s done %s/%u", change->version == 1 ? "stamp" : "mark", node.queue,
			    node.seg);
		else if (sign == '-')
			snprintf(to, size, " -done %s/%u", node.queue, node.seg);
		break;
	case NODE_INBOX_TASK:
		snprintf(to, size, " %cinbox", sign);
		break;
	case NODE_MOVED_TASK:
		snprintf(to, size, " %cmoved %s", sign, name);
		break;
	case NODE_SCHEDULE:
	case NODE_CURSOR:
	case NODE_SCHEDULE_PAUSE:
	case NODE_REPORTED:
		snprintf(to, size, " %c%s", sign, strrchr(change->path, '/') + 1);
		break;
	case NODE_JOB:
		if (change->owner && cluster->on_txn) /* only in runs with libzkq */
			snprintf(to, size, " %cjob %s", sign, strrchr(change->path, '/') + 1);
		break;
	case NODE_HOOK:
		snprintf(to, size, " %chook", sign);
		break;
	case NODE_DRAIN_WORKER:
		if (data && strstr(data->data, "\"tag\"")) /* only those of the leader */
			snprintf(to, size, " %cdrain %s", sign, node.worker);
		break;
	case NODE_KEY:
		snprintf(to, size, " %ckey", sign);
		break;
	default:
		break;
	}
}

void
trace_txn(void *context, const struct txn *txn)
{
	struct cluster *cluster = context;
	struct actor *actor = txn->client ? client_context(txn->client) : NULL;

	reached_txn(cluster, txn, actor);
	invariant_txn(cluster->invariant, txn, actor && actor->kind == ACTOR_DISPATCHER);
	/* Manual runs and retries have the name of a schedule, but do not move its cursor. */
	if (!actor || actor->kind != ACTOR_PROGRAM)
		instants_txn(cluster->invariant, ensemble_tree(cluster->ensemble), SIM_ROOT, txn,
		    invariant_has_jumped(cluster->invariant));
	hooks_txn(cluster->invariant, ensemble_tree(cluster->ensemble), SIM_ROOT, txn);
	alerts_txn(cluster, txn);
	signatures_txn(cluster->invariant, ensemble_tree(cluster->ensemble), SIM_ROOT, txn);
	if (txn->rc == RC_OK && cluster->on_txn)
		cluster->on_txn(cluster->txn_context, txn);
	if (actor && txn->rc == RC_OK && cluster->on_commit)
		cluster->on_commit(cluster->commit_context, actor);
	if (!cluster->on_line && !cluster->conf.verbose)
		return;
	char line[65536];
	if (txn->rc != RC_OK) {
		cluster_say(cluster, "z%lld %s: refused: %s at op %d: %s", (long long)txn->zxid,
		    actor ? actor->name : "-", rc_word(txn->rc), txn->failed_op,
		    txn->request->ops[txn->failed_op].path);
		return;
	}
	snprintf(line, sizeof line, "%s:", actor ? actor->name : "end of session");
	size_t len = strlen(line);
	for (int i = 0; i < txn->change_count; i++)
		spell(cluster, &txn->changes[i], line, sizeof line);
	if (strlen(line) == len)
		return;
	cluster_say(cluster, "z%lld %s", (long long)txn->zxid, line);
	if (cluster->on_line)
		cluster->on_line(cluster->line_context, line);
}

void
trace_free(struct cluster *cluster)
{
	for (struct sim_inc *next; cluster->incs; cluster->incs = next) {
		next = cluster->incs->next;
		free(cluster->incs);
	}
}
