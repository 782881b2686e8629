/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.c: uploads and checks stored inputs; the methods input.put, input.get and input.read.
 *
 * An upload keeps its first error, and starts no piece after it. An input is added to the task only when all of its
 * pieces and their list are stored.
 */
#include "config.h"

#include "lib/methods/store/input.h"

#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/util/alloc.h"
#include "core/util/utf8.h"
#include "files/confine.h"
#include "files/manifest_tar.h"
#include "lib/handle/connect.h"
#include "lib/handle/handle.h"
#include "lib/handle/method.h"
#include "lib/handle/silence.h"

#define LINE_SIZE (SHA256_HEX_SIZE + sizeof "8388608\n")
#define IDENTITY_SIZE (QUEUE_NAME_MAX + SHA256_HEX_SIZE + sizeof "/ -9223372036854775808 1")
#define CONFIRMED_MS 2000 /* the store keeps a piece for longer than this after a request for it */
#define UPLOADS_MAX 256   /* that a handle remembers */

/* ---- the fields of a task ---- */

static const char *const inline_fields[][3] = {
	[INPUT_ARCHIVE] = { "files_base64", "files_digest" },
	[INPUT_STDIN] = { "stdin", "stdin_base64" },
	[INPUT_FILE] = { NULL },
};

bool
input_is(const json_t *input, enum input_kind kind)
{
	return has_string(input, "as", input_kind_name(kind));
}

bool
inputs_include(const json_t *task, enum input_kind kind)
{
	bool found = false;

	for (const char *const *key = inline_fields[kind]; *key; key++)
		found |= json_object_get(task, *key) != NULL;
	EACH_ITEM (input, json_object_get(task, "inputs"))
		found |= input_is(input, kind);
	return found;
}

void
inputs_append(json_t *task, const json_t *inputs)
{
	const json_t *old = json_object_get(task, "inputs");

	/* An invalid field stays, so that the codec reports it. */
	if (!json_array_size(inputs) || (old && !json_is_array(old) && !json_is_null(old)))
		return;

	json_t *joined = json_array();
	EACH_ITEM (input, old) {
		bool repeated = false;

		for (size_t i = 0; i < INPUTS_MAX; i++)
			repeated |= json_equal(input, json_array_get(inputs, i));
		if (!repeated)
			json_array_append(joined, input);
	}
	json_array_extend(put_value(task, "inputs", joined), (json_t *)inputs);
}

void
inputs_move(json_t *task, enum input_kind kind, json_t *to)
{
	json_auto_t *kept = json_array();
	json_auto_t *moved = json_array();

	for (const char *const *key = inline_fields[kind]; *key; key++) {
		if (to)
			copy_members(to, task, *key);
		json_object_del(task, *key);
	}

	EACH_ITEM (input, json_object_get(task, "inputs"))
		json_array_append(input_is(input, kind) ? moved : kept, input);
	if (json_array_size(moved) == 0)
		return;

	json_object_del(task, "inputs");
	inputs_append(task, kept);
	if (to)
		inputs_append(to, moved);
}

/* ---- uploading ---- */

void
upload_init(struct upload *upload, struct zkq_call *call, const char *queue, bool dry_run)
{
	*upload = (struct upload){ .dry_run = dry_run, .list = "" };
	store_client_init(&upload->client, call, queue, STORE_INPUT);
	window_open(&upload->window, &upload->client, NULL, NULL);
}

void
upload_close(struct upload *upload)
{
	window_close(&upload->window);
}

void
upload_begin(struct upload *upload, const char *name, int64_t expected_size)
{
	utf8_copy(name, strlen(name), upload->name, sizeof upload->name);
	if (!utf8_printable(upload->name)) {
		for (char *at = upload->name; *at; at++)
			if (*at < ' ' || *at > '~')
				*at = '?';
	}
	upload->size = 0;
	upload->list_len = 0;
	upload->expected_size = expected_size;
	upload->began_ms = link_now_ms();
}

/* Sets the message for the result of a function of client.h, and returns that result. */
static int
explain_error(const struct upload *upload, int error)
{
	const struct store_client *client = &upload->client;

	if (error == ZKQ_ENOSTORE)
		return call_fail(client->call, error, "the input exceeds the 64 KiB that fit in a task, and %s",
		    client->why);

	/* Without a message, the error reply suggests a queue with a similar name. */
	if (error == ZKQ_OK || error == ZKQ_ENOQUEUE)
		return error;
	return call_fail(client->call, error, "cannot send %s: %s", upload->name, client->why);
}

static int
ensure_piece(struct upload *upload, const char *data, size_t len, const char *sha256)
{
	struct store_client *client = &upload->client;

	call_progress(client->call);
	if (upload->dry_run)
		return call_yield(client->call);

	int error = ZKQ_OK;
	if (client->count == 0)
		error = call_connect(client->call);
	if (error != ZKQ_OK)
		return error;
	return explain_error(upload, window_put(&upload->window, sha256, data, len, true));
}

/* Waits for the pieces that are on their way. Returns upload->error. */
static int
finish_pieces(struct upload *upload)
{
	if (upload->error == ZKQ_OK)
		upload->error = explain_error(upload, window_flush(&upload->window));
	return upload->error;
}

/* Like upload_contents(), for a piece that does not count towards the size of the input, such as a manifest. */
static bool
upload_uncounted(void *context, const char *data, size_t len, const char *sha256)
{
	struct upload *upload = context;

	if (upload->error == ZKQ_OK)
		upload->error = ensure_piece(upload, data, len, sha256);
	return upload->error == ZKQ_OK;
}

bool
upload_contents(void *context, const char *data, size_t len, const char *sha256)
{
	struct upload *upload = context;

	if (!upload_uncounted(upload, data, len, sha256))
		return false;
	upload->size += (int64_t)len;
	if (upload->progress)
		call_emit(upload->client.call,
		    json_pack("{ss sI sI}", "name", upload->name, "bytes", (json_int_t)upload->size, "expected_bytes",
			(json_int_t)upload->expected_size));
	return true;
}

static int
upload_piece(struct upload *upload, const char *data, size_t len, const char *sha256)
{
	struct zkq_call *call = upload->client.call;

	assert(len > 0 && len <= PIECE_MAX);
	if (upload->error == ZKQ_OK && upload->list_len + LINE_SIZE > PIECE_MAX)
		upload->error =
		    call_fail(call, ZKQ_ESIZE, "cannot send %s: it has too many pieces; split it", upload->name);
	if (!upload_contents(upload, data, len, sha256))
		return upload->error;
	if (upload->list_len + LINE_SIZE > upload->list_room) {
		upload->list_room = 2 * upload->list_room + LINE_SIZE;
		upload->list = memcpy(arena_alloc(&call->arena, upload->list_room), upload->list, upload->list_len);
	}
	upload->list_len += (size_t)sprintf(upload->list + upload->list_len, "%s %zu\n", sha256, len);
	return ZKQ_OK;
}

int
upload_bytes(struct upload *upload, const char *data, size_t len)
{
	char sha256[SHA256_HEX_SIZE];

	for (size_t part; len > 0 && upload->error == ZKQ_OK; data += part, len -= part) {
		part = MIN(len, PIECE_MAX);
		sha256_hex(data, part, sha256);
		upload_piece(upload, data, part, sha256);
	}
	return upload->error;
}

/* Returns a text that is equal for two inputs if checking one also checks the other. */
static const char *
format_identity(const char *queue, const json_t *input, char identity[IDENTITY_SIZE])
{
	snprintf(identity, IDENTITY_SIZE, "%s/%s %lld %d", queue, get_string(input, "sha256"), get_count(input, "size"),
	    input_is(input, INPUT_ARCHIVE));
	return identity;
}

/* Adds a complete input to the task, and records that the store has it. */
static void
add_input(const struct upload *upload, enum input_kind kind, int64_t size, const char *sha256, json_t *task)
{
	struct zkq *handle = upload->client.call->handle;
	json_auto_t *inputs = json_pack("[{ss ss sI ss}]", "name", upload->name, "as", input_kind_name(kind), "size",
	    (json_int_t)size, "sha256", sha256);
	char identity[IDENTITY_SIZE];

	inputs_append(task, inputs);
	if (upload->dry_run)
		return;
	if (!handle->uploads || json_object_size(handle->uploads) == UPLOADS_MAX) {
		json_decref(handle->uploads);
		handle->uploads = json_object();
	}
	put_int(handle->uploads, format_identity(upload->client.queue, json_array_get(inputs, 0), identity),
	    upload->began_ms);
}

int
upload_end(struct upload *upload, enum input_kind kind, json_t *task)
{
	char sha256[SHA256_HEX_SIZE];

	if (upload->error != ZKQ_OK)
		return upload->error;
	sha256_hex(upload->list, upload->list_len, sha256);
	if (upload_uncounted(upload, upload->list, upload->list_len, sha256) && finish_pieces(upload) == ZKQ_OK)
		add_input(upload, kind, upload->size, sha256, task);
	return upload->error;
}

int
upload_end_tree(struct upload *upload, const struct manifest *manifest, json_t *task)
{
	struct manifest_report report = { 0 };
	char sha256[SHA256_HEX_SIZE];

	if (!manifest_store(manifest, upload_uncounted, upload, sha256, &report)) {
		if (upload->error != ZKQ_OK)
			return upload->error;
		return call_fail(upload->client.call, ZKQ_ESIZE, "cannot send the files: %s", report.message);
	}
	if (finish_pieces(upload) != ZKQ_OK)
		return upload->error;
	add_input(upload, INPUT_ARCHIVE, (int64_t)manifest_size(manifest), sha256, task);
	manifest_digest(manifest, sha256);
	put_string(task, "files_digest", sha256);
	return ZKQ_OK;
}

/* ---- reading trees ---- */

static bool
charge_call(void *context, uint64_t bytes)
{
	struct zkq_call *call = context;

	call->json_bytes += bytes;
	/* The caller would take a timeout or a cancellation for a damaged manifest. Its next request notices them. */
	call_check_memory(call);
	return call->failure == ZKQ_OK;
}

struct manifest_budget
input_budget(struct zkq_call *call)
{
	return (struct manifest_budget){ charge_call, call };
}

struct piece_reader {
	struct store_window *window;
	struct manifest_report report;
	json_t *names; /* unless NULL, a set to which the pieces are added */
	char *piece;
	int error;
};

/* Call finish_reading() afterwards. */
static struct piece_reader
begin_reading(struct store_window *window)
{
	return (struct piece_reader){ .window = window,
		.report = { .budget = input_budget(window->client->call),
		    .on_parts = window_announce_parts,
		    .parts_context = window } };
}

static const char *
download_piece(void *context, const char *sha256, size_t *len)
{
	struct piece_reader *reader = context;
	struct store_client *client = reader->window->client;

	if (!reader->piece)
		reader->piece = xmalloc(PIECE_MAX);
	reader->error = sha256_ok(sha256) ? call_connect(client->call) : ZKQ_EDAMAGED;
	snprintf(client->why, sizeof client->why, "cannot request its list of files");
	if (reader->error == ZKQ_OK && reader->names)
		put_bool(reader->names, sha256, true);
	if (reader->error == ZKQ_OK)
		reader->error = window_get(reader->window, sha256, reader->piece, PIECE_MAX, len);
	return reader->error ? NULL : reader->piece;
}

/* Frees the memory of the reader, and returns as the functions of client.h do. */
static int
finish_reading(struct piece_reader *reader)
{
	struct store_client *client = reader->window->client;

	free(reader->piece);
	if (client->call->failure)
		return client->call->failure;
	if (reader->error || reader->report.status == MANIFEST_OK)
		return reader->error;
	snprintf(client->why, sizeof client->why, "%s", reader->report.message);
	return ZKQ_EDAMAGED;
}

int
sent_load(struct zkq_call *call, const char *queue, const json_t *task, struct manifest *manifest)
{
	struct store_client client;
	struct store_window window;

	store_client_init(&client, call, queue, STORE_READ);
	window_open(&window, &client, NULL, NULL);
	struct piece_reader reader = begin_reading(&window);

	manifest_load_sent(manifest, task, download_piece, &reader, &reader.report);
	window_close(&window);
	const int error = finish_reading(&reader);
	if (error != ZKQ_OK)
		return store_fail(&client, error, "the sent files");
	return ZKQ_OK;
}

/* ---- checking ---- */

static void
find_in_value(json_t *value, json_t *found)
{
	char identity[IDENTITY_SIZE];
	const char *key;
	json_t *member;

	EACH_ITEM (input, json_object_get(value, "inputs")) {
		if (!sha256_ok(get_string_or(input, "sha256", "")))
			continue;
		json_object_set(found, format_identity("", input, identity), input);
	}
	EACH_ITEM (element, value)
		find_in_value(element, found);
	json_object_foreach (value, key, member)
		find_in_value(member, found);
}

void
inputs_find(const char *text, json_t *found)
{
	/* Most tasks have no inputs, and need not be parsed again. */
	if (!text || !strstr(text, "\"inputs\""))
		return;

	json_auto_t *value = parse_json(text, JSON_ALLOW_NUL, NULL);
	if (value)
		find_in_value(value, found);
}

int
input_read_pieces(struct store_client *client, const json_t *input, struct piece **pieces, int *count)
{
	char *text = xmalloc(PIECE_MAX);
	size_t len;
	const int error = store_get_piece(client, get_string(input, "sha256"), text, PIECE_MAX, &len);

	*count = 0;
	if (error == ZKQ_OK)
		*count = piece_list_parse(&client->call->arena, text, len, get_count(input, "size"), pieces);
	free(text);
	if (*count >= 0)
		return error;
	snprintf(client->why, sizeof client->why, "sha256 does not name a piece list of this size");
	return ZKQ_EINVAL;
}

/* Each of these two functions adds the names of all pieces of an input to a set. */
static int
list_file_pieces(struct store_client *client, const json_t *input, json_t *names)
{
	const struct arena_mark mark = arena_mark(&client->call->arena);
	struct piece *pieces = NULL;
	int count = 0;
	const int error = input_read_pieces(client, input, &pieces, &count);

	put_bool(names, get_string(input, "sha256"), true);
	for (int i = 0; i < count; i++)
		put_bool(names, pieces[i].sha256, true);
	arena_release(&client->call->arena, mark);
	return error;
}

static int
list_tree_pieces(struct store_window *window, const json_t *input, json_t *names)
{
	struct zkq_call *call = window->client->call;
	struct piece_reader reader = begin_reading(window);
	const uint64_t bytes_before = call->json_bytes;
	struct manifest manifest = { 0 };

	reader.names = names;
	manifest_load(&manifest, get_string(input, "sha256"), NULL, download_piece, &reader, &reader.report);
	EACH_ENTRY (entry, &manifest)
		for (size_t i = 0; i < entry->extent_count; i++)
			put_bool(names, entry->extents[i].piece, true);
	manifest_free(&manifest);
	call->json_bytes = bytes_before;
	return finish_reading(&reader);
}

static int
check_pieces(struct store_client *client, const json_t *input)
{
	json_auto_t *names = json_object();
	struct store_window window;
	const char *sha256;
	json_t *unused;

	window_open(&window, client, NULL, NULL);
	int error = input_is(input, INPUT_ARCHIVE) ? list_tree_pieces(&window, input, names)
						   : list_file_pieces(client, input, names);

	json_object_foreach (names, sha256, unused)
		window_announce_check(&window, sha256);
	json_object_foreach (names, sha256, unused)
		if (error == ZKQ_OK)
			error = window_has(&window, sha256);
	window_close(&window);
	return error;
}

static int
check_input(struct store_client *client, const json_t *input)
{
	const char *name = get_string_or(input, "name", "");
	char identity[IDENTITY_SIZE];

	format_identity(client->queue, input, identity);
	const int64_t uploaded_ms = get_int(client->call->handle->uploads, identity, -CONFIRMED_MS);
	if (link_now_ms() < uploaded_ms + CONFIRMED_MS)
		return ZKQ_OK;
	const int error = check_pieces(client, input);

	if (error == ZKQ_ENOENT || error == ZKQ_EDAMAGED)
		return call_fail(client->call, ZKQ_EINVAL, "input %s: %s; submit the task with its files again", name,
		    client->why);
	if (error != ZKQ_OK)
		return call_fail(client->call, error, "input %s: %s", name, client->why);
	return ZKQ_OK;
}

int
inputs_check(struct zkq_call *call, const char *queue, json_t *found)
{
	struct store_client client;
	const json_t *input;
	const char *key;

	if (json_object_size(found) == 0)
		return ZKQ_OK;
	int error = call_connect(call);
	store_client_init(&client, call, queue, STORE_INPUT);
	json_object_foreach (found, key, input)
		if (error == ZKQ_OK)
			error = check_input(&client, input);
	return error;
}

int
inputs_check_text(struct zkq_call *call, const char *queue, const char *text)
{
	json_auto_t *found = json_object();

	inputs_find(text, found);
	return inputs_check(call, queue, found);
}

/* ---- the methods ---- */

#define READ_MAX (1 << 20) /* enough for a script, and small enough for one reply */

static const char *
check_sha256(const char *text)
{
	return sha256_ok(text) ? NULL : "64 lowercase hexadecimal digits";
}

static int
run_put(struct zkq_call *call, const json_t *request)
{
	const char *sha256 = get_string(request, "sha256");
	struct store_client client;
	size_t len;
	char *data = get_bytes(request, "data", &len);
	const bool is_invalid = !data && get_string(request, "data_base64");

	if (is_invalid || (data && len > PIECE_MAX)) {
		free(data);
		return call_fail(call, ZKQ_EREQUEST, "the piece is larger than 8 MiB, or data_base64 is invalid");
	}

	store_client_init(&client, call, get_string_or(request, "queue", "default"), STORE_INPUT);
	client.emits_waits = get_bool(request, "report_waits");
	int error;
	if (data)
		error = store_put_piece(&client, sha256, data, len);
	else
		error = store_has_piece(&client, sha256);
	free(data);
	put_bool(call->reply, "stored", error == ZKQ_OK);
	if (error == ZKQ_OK || error == ZKQ_ENOENT)
		return ZKQ_OK;
	if (error == ZKQ_ENOQUEUE)
		return error; /* the standard message suggests a queue with a similar name */
	return store_fail(&client, error == ZKQ_EDAMAGED ? ZKQ_EINVAL : error, "cannot send input of more than 64 KiB");
}

const struct method method_input_put = {
	.name = "input.put",
	.params =
	    (const struct param[]){
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "sha256", PARAM_STRING, .required = true, .check = check_sha256 },
		{ "data", .type = PARAM_BYTES },
		{ "data_base64", .type = PARAM_STRING },
		{ "report_waits", PARAM_BOOLEAN, .console = true },
		{ 0 },
	    },
	.run = run_put,
};

static int
run_get(struct zkq_call *call, const json_t *request)
{
	struct store_client client;
	struct store_window window;
	struct piece only = { .size = PIECE_MAX };
	struct piece *pieces = &only;
	char *data = xmalloc(PIECE_MAX);
	bool written = confine_has_room((int)get_count(request, "fd"), 0, (uint64_t)get_count(request, "size"));
	size_t len;
	int count = 1;

	store_client_init(&client, call, get_string_or(request, "queue", "default"), STORE_READ);
	memcpy(only.sha256, get_string(request, "sha256"), sizeof only.sha256);

	/* With a size, sha256 names a list of pieces instead of the only one. */
	int error = ZKQ_OK;
	if (json_object_get(request, "size"))
		error = input_read_pieces(&client, request, &pieces, &count);
	window_open(&window, &client, NULL, NULL);
	for (int i = 0; i < count; i++)
		window_announce(&window, 0, pieces[i].sha256, pieces[i].size);
	for (int i = 0; error == ZKQ_OK && written && i < count; i++) {
		do
			error = window_get(&window, pieces[i].sha256, data, pieces[i].size, &len);
		while ((error == ZKQ_ESTOREDOWN || error == ZKQ_EUNREACHABLE) && silence_extends(call, STORE_SOURCE));
		if (error == ZKQ_OK)
			written = write((int)get_count(request, "fd"), data, len) == (ssize_t)len;
	}

	window_close(&window);
	free(data);
	if (!written)
		return call_fail(call, ZKQ_EIO, "cannot write the downloaded input; check that the disk has room");
	if (error != ZKQ_OK)
		return store_fail(&client, error, get_string_or(request, "name", "input"));
	return ZKQ_OK;
}

const struct method method_input_get = {
	.name = "input.get",
	.params =
	    (const struct param[]){
		{ "queue", PARAM_STRING, .check = check_queue_name },
		{ "name", .type = PARAM_STRING },
		{ "sha256", PARAM_STRING, .required = true, .check = check_sha256 },
		{ "size", PARAM_INTEGER, .max = INT64_C(1) << 53 },
		{ "fd", PARAM_INTEGER, .required = true, .max = INT_MAX },
		{ 0 },
	    },
	.run = run_get,
	.local = true,
	.reads = true,
};

static bool
append_data(void *out, const char *data, size_t len)
{
	return fwrite(data, 1, len, out) == len;
}

static int
read_file(struct zkq_call *call, const json_t *request)
{
	char *path = path_normalize(get_string(request, "path"));
	char *data;
	struct store_client client;
	struct store_window window;
	struct manifest manifest = { 0 };
	size_t len;
	FILE *out = xcheck(open_memstream(&data, &len));

	store_client_init(&client, call, get_string(request, "queue"), STORE_READ);
	window_open(&window, &client, NULL, NULL);
	struct piece_reader reader = begin_reading(&window);
	struct piece_cache cache = { .get = download_piece, .context = &reader };

	manifest_load(&manifest, get_string(request, "sha256"), &(struct manifest_selection){ 0 }, download_piece,
	    &reader, &reader.report);
	struct manifest_entry *entry = manifest_find(&manifest, path);
	if (entry && entry->type == ENTRY_FILE && entry->size <= READ_MAX)
		manifest_read_contents(entry, &(struct extent_source){ .get = piece_cache_get, .context = &cache },
		    append_data, out, &reader.report);
	else
		manifest_fail(&reader.report, MANIFEST_INVALID, "it has no such file of at most 1 MiB");
	if (fclose(out) != 0)
		out_of_memory();
	window_close(&window);
	const int error = finish_reading(&reader);
	if (error == ZKQ_OK)
		put_value(call->reply, "data_base64", encode_base64(data, len));
	manifest_free(&manifest);
	free(data);
	free(path);
	if (error != ZKQ_OK)
		return store_fail(&client, error, "input");
	return ZKQ_OK;
}

static int
run_read(struct zkq_call *call, const json_t *request)
{
	struct store_client client;
	size_t len;

	if (get_string(request, "path"))
		return read_file(call, request);
	char *piece = xmalloc(PIECE_MAX);

	store_client_init(&client, call, get_string(request, "queue"), STORE_READ);
	const int error = store_get_piece(&client, get_string(request, "sha256"), piece, PIECE_MAX, &len);

	if (error == ZKQ_OK)
		put_value(call->reply, "data_base64", encode_base64(piece, len));
	free(piece);
	if (error != ZKQ_OK)
		return store_fail(&client, error, "input");
	return ZKQ_OK;
}

const struct method method_input_read = {
	.name = "input.read",
	.params =
	    (const struct param[]){
		{ "queue", PARAM_STRING, .required = true, .check = check_queue_name },
		{ "sha256", PARAM_STRING, .required = true, .check = check_sha256 },
		{ "path", .type = PARAM_STRING },
		{ 0 },
	    },
	.run = run_read,
	.reads = true,
	.console = true,
};
