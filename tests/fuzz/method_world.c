/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster of fuzz_method.c; see method_world.h. */
#include "config.h"

#include "method_world.h"

#include <errno.h>
#include <netdb.h>

#include "core/model/job.h"
#include "core/model/numbers.h"
#include "fuzz.h"
#include "lib/store_client/client.h"
#include "tests/lib/fixture.h"

#define PIPELINE \
	"{'tasks':[{'label':'a','argv':['a','{}'],'items':['x','y'],'return':['out']}," \
	"{'label':'b','argv':['b'],'after':['a']}]}"
#define PIECE_NAMES 3
#define INPUTS_PER_WORLD 200 /* the ensemble remembers every client */

static json_t *names;  /* what each @NAME stands for */
static json_t *pieces; /* the file store */

/* ---- functions that the linker puts in the place of others; see local.mk ---- */

__typeof__(_mark_point) __wrap__mark_point;
__typeof__(getaddrinfo) __wrap_getaddrinfo;
__typeof__(call_blocking) __wrap_call_blocking;
__typeof__(store_has_piece) __wrap_store_has_piece;
__typeof__(store_put_piece) __wrap_store_put_piece;
__typeof__(store_get_piece) __wrap_store_get_piece;

/* The assertions of the fixture would report their progress to a test runner. */
void
__wrap__mark_point(const char *file, int line)
{
	(void)file, (void)line;
}

/* No input may cause network traffic. */
int
__wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found)
{
	(void)host, (void)port, (void)hints, (void)found;
	return EAI_NONAME;
}

/* A thread would not keep pace with the virtual time. */
void
__wrap_call_blocking(struct zkq_call *call, void (*function)(void *context), void *context)
{
	(void)call;
	function(context);
}

int
__wrap_store_has_piece(struct store_client *client, const char *sha256)
{
	snprintf(client->why, sizeof client->why, "missing from the file store");
	return json_object_get(pieces, sha256) ? ZKQ_OK : ZKQ_ENOENT;
}

int
__wrap_store_put_piece(struct store_client *client, const char *sha256, const void *data, size_t size)
{
	(void)client;
	put_value(pieces, sha256, json_stringn_nocheck(data, size));
	return ZKQ_OK;
}

int
__wrap_store_get_piece(struct store_client *client, const char *sha256, void *buffer, size_t capacity, size_t *size)
{
	const json_t *piece = json_object_get(pieces, sha256);

	if (__wrap_store_has_piece(client, sha256) != ZKQ_OK)
		return ZKQ_ENOENT;
	*size = json_string_length(piece);
	if (*size > capacity)
		return ZKQ_EDAMAGED;
	memcpy(buffer, json_string_value(piece), *size);
	return ZKQ_OK;
}

/* ---- the tree ---- */

/* Deletes a znode, and returns its record. */
static struct record
take_record(struct arena *arena, struct node node, enum record_kind kind)
{
	char path[PATH_BUFFER];
	struct record record;
	const char *why;

	path_write("/zkq", &node, false, path, sizeof path);
	const struct znode *znode = tree_find(ensemble_tree(ensemble), path);
	MUST(znode && record_decode(arena, kind, znode->blob->data, znode->blob->len, &record, &why));
	MUST(do_op(OP_DELETE, path, NULL, 0) == RC_OK);
	return record;
}

/* The first member succeeds, and the others fail. */
static void
fail_job(const char *text)
{
	struct arena arena = { 0 };
	struct number_list failed = { 0 };
	struct task_id job;

	MUST(id_parse(text, &job));
	struct rec_job summary = take_record(&arena, node_job(NODE_JOB, "default", job.token), REC_JOB).job;
	summary.data = take_record(&arena, node_job(NODE_JOB_DATA, "default", job.token), REC_JOB_DATA).job_data;
	for (uint32_t number = 1; number <= (uint32_t)summary.size; number++) {
		const enum task_state state = number == 1 ? STATE_DONE : STATE_FAILED;
		struct task_id member = task_id_of("default", job_segment_of(&summary.data, number), "");
		char member_id[ID_MAX + 1];

		token_of_member(job.token, number, member.token);
		id_write(&member, member_id);
		finish(member_id, state, state == STATE_FAILED, "output\n", 1);
		summary.counts[state]++;
	}
	numbers_add(&arena, &failed, 2, summary.size);
	summary.has_members = true;
	summary.members[STATE_FAILED] = failed.text;
	const struct node node = node_of_token(NODE_RESULT, "default", job.seg, job.token);
	const struct record result = { .kind = REC_RESULT,
		.result = { .id = job,
		    .outcome.state = STATE_FAILED,
		    .task = take_record(&arena, find_task(text), REC_TASK).task.text,
		    .priority = -1,
		    .job = &summary } };
	make_record(&node, &result);
	arena_free(&arena);
}

static void
add_task(const char *name)
{
	submit_one();
	put_string(names, name, id);
}

static void
add_job(const char *name)
{
	MUST(invoke("job.submit", "{'job':" PIPELINE "}") == ZKQ_OK);
	put_string(names, name, get_string(reply, "id"));
}

static void
build_tree(void)
{
	reset_fixture();
	kept_task = "{\"argv\":[\"false\"],\"env\":{\"A\":\"1\"}}";
	make_queue("render", "{\"v\":1}");
	make_worker(NULL);
	add_task("@waiting");
	add_task("@running");
	claim(1);
	mark_started();
	add_task("@done");
	finish(id, STATE_DONE, 0, "one\ntwo\n", 1);
	add_task("@failed");
	finish(id, STATE_FAILED, 1, "error: no such file\n", 1);
	add_job("@job");
	add_job("@ended");
	fail_job(get_string(names, "@ended"));
	MUST(invoke("schedule.set", "{'name':'nightly','times':'@daily','zone':'UTC','task':{'shell':'a'}}") == ZKQ_OK);
	MUST(invoke("schedule.set", "{'name':'etl','times':'@hourly','zone':'UTC','job':" PIPELINE "}") == ZKQ_OK);
}

void
world_prepare(void)
{
	static int inputs_left;

	if (!names) {
		names = json_object();
		pieces = json_object();
		for (int i = 0; i < PIECE_NAMES; i++)
			put_format(names, (char[]){ '@', (char)('0' + i), '\0' }, "%064d", i);
	}
	if (writes_sent > 0 || inputs_left == 0) {
		build_tree();
		writes_sent = 0;
		inputs_left = INPUTS_PER_WORLD;
	}
	inputs_left--;
	json_object_clear(pieces);
	json_object_del(names, "@last");
}

/* ---- names ---- */

void
world_note_id(const char *text)
{
	if (text && id_parse(text, &(struct task_id){ 0 }))
		put_string(names, "@last", text);
}

char *
world_format_request(const json_t *request)
{
	char *text = json_dumps(request, JSON_COMPACT | JSON_ENCODE_ANY), *result;
	size_t size;
	FILE *out = open_memstream(&result, &size);

	MUST(text && out);
	for (const char *at = text; *at;) {
		const size_t len = 1 + strspn(at + 1, "abcdefghijklmnopqrstuvwxyz0123456789");
		const json_t *value = json_object_getn(names, at, len);

		if (value)
			fputs(json_string_value(value), out);
		else
			fwrite(at, 1, len, out);
		at += len;
	}
	MUST(fclose(out) == 0);
	free(text);
	return result;
}
