/* SPDX-License-Identifier: Apache-2.0 */
/* Parses test histories and writes them as transaction logs; script.h describes the language. */
#include "script.h"
#include "tests/audit/checker/client_log.h"
#include "tests/audit/checker/finding.h"
#include "tests/audit/checker/ledger.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <zlib.h>

#include "core/util/alloc.h"

#define NAMES_MAX 64
#define FIRST_MS 1763600000000LL

struct version { /* of a znode, while the text is read */
	char *path;
	int32_t version;
	UT_hash_handle hh;
};

struct reader {
	struct script *script;
	struct {
		char name[24], text[400];
	} names[NAMES_MAX];
	int name_count;
	struct version *versions;
	const char *path;
	int line;
};

static void __attribute__((noreturn, format(printf, 2, 3))) wrong(const struct reader *reader, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	fprintf(stderr, "%s: line %d: ", reader->path, reader->line);
	vfprintf(stderr, format, list);
	fputc('\n', stderr);
	exit(2);
}

/* ---- reading ---- */

/* New string with the names replaced; the longest name counts. */
static char *
replaced(const struct reader *reader, const char *line)
{
	char *text = xcalloc(1, strlen(line) + 16384);
	size_t at = 0;

	while (*line) {
		int best = -1;

		for (int i = 0; *line == '$' && i < reader->name_count; i++)
			if (strncmp(line + 1, reader->names[i].name, strlen(reader->names[i].name)) == 0 &&
			    (best < 0 || strlen(reader->names[i].name) > strlen(reader->names[best].name)))
				best = i;
		if (best < 0) {
			if (*line == '$')
				wrong(reader, "no such name: %s", line);
			text[at++] = *line++;
			continue;
		}
		strcpy(text + at, reader->names[best].text);
		at += strlen(reader->names[best].text);
		line += 1 + strlen(reader->names[best].name);
	}
	return text;
}

static struct version *
version_of(struct reader *reader, const char *path)
{
	struct version *version;

	HASH_FIND_STR(reader->versions, path, version);
	if (!version) {
		version = xcalloc(1, sizeof *version);
		version->path = xstrdup(path);
		HASH_ADD_KEYPTR(hh, reader->versions, version->path, strlen(version->path), version);
	}
	return version;
}

static struct script_txn *
last(struct reader *reader)
{
	if (!reader->script->count)
		wrong(reader, "a change before the first transaction");
	return &reader->script->txns[reader->script->count - 1];
}

static struct script_change *
add_change(struct script_txn *txn, enum change_kind kind, const char *path)
{
	txn->changes = xreallocarray(txn->changes, (size_t)txn->count + 1, sizeof *txn->changes);
	struct script_change *change = &txn->changes[txn->count++];

	memset(change, 0, sizeof *change);
	change->kind = kind;
	change->path = xstrdup(path);
	change->version = -1;
	return change;
}

static void
read_change(struct reader *reader, char *text)
{
	struct script_txn *txn = last(reader);
	char *word = strtok(text, " "), *path = strtok(NULL, " "), *data = strtok(NULL, "");
	struct script_change *change;

	if (!word)
		return;
	if (strcmp(word, "open") == 0) {
		txn->kind = TXN_OPEN;
		txn->timeout_ms = atoi(path ? path : "4000");
	} else if (strcmp(word, "close") == 0) {
		txn->kind = TXN_CLOSE;
		for (; path; path = data ? strtok(data, " ") : NULL, data = path ? strtok(NULL, "") : NULL)
			add_change(txn, CHANGE_DELETE, path);
	} else if (strcmp(word, "refused") == 0) {
		txn->kind = TXN_REFUSED;
		add_change(txn, CHANGE_ERROR, "")->error = atoi(path);
	} else if (!path) {
		wrong(reader, "a path is missing");
	} else if (strcmp(word, "create") == 0 || strcmp(word, "ephemeral") == 0) {
		change = add_change(txn, CHANGE_CREATE, path);
		change->data = xstrdup(data);
		change->ephemeral = *word == 'e';
		version_of(reader, path)->version = 0;
	} else if (strcmp(word, "acl") == 0) {
		add_change(txn, CHANGE_ACL, path)->version = 1;
	} else if (strcmp(word, "with") == 0 && txn->count) {
		txn->changes[txn->count - 1].acl = atoi(path);
	} else if (strcmp(word, "delete") == 0) {
		add_change(txn, CHANGE_DELETE, path);
	} else if (strcmp(word, "set") == 0) {
		change = add_change(txn, CHANGE_SET, path);
		change->data = xstrdup(data);
		change->version = ++version_of(reader, path)->version;
	} else if (strcmp(word, "check") == 0) {
		add_change(txn, CHANGE_CHECK, path)->version = data ? atoi(data) : version_of(reader, path)->version;
	} else {
		wrong(reader, "'%s' is no change", word);
	}
}

static void
begin(struct reader *reader, char *text)
{
	struct script *script = reader->script;
	char *session = strtok(text, " "), *word;

	if (script->count == script->room) {
		script->room = script->room ? script->room * 2 : 64;
		script->txns = xreallocarray(script->txns, (size_t)script->room, sizeof *script->txns);
	}
	struct script_txn *txn = &script->txns[script->count];
	const struct script_txn *before = script->count ? txn - 1 : NULL;
	*txn = (struct script_txn){ .zxid = before ? before->zxid + 1 : 1,
		.wall_ms = before ? before->wall_ms + 1 : FIRST_MS,
		.kind = TXN_CHANGES };
	script->count++;
	if (!session)
		wrong(reader, "by whom?");
	txn->session = (int64_t)strtoull(session, NULL, 0);
	while ((word = strtok(NULL, " "))) {
		if (*word == '+')
			txn->wall_ms = (before ? before->wall_ms : FIRST_MS) + atoll(word + 1);
		else if (*word == '=')
			txn->zxid = strtoll(word + 1, NULL, 0);
		else
			wrong(reader, "'%s' of a transaction", word);
	}
}

static void
append(char **text, const char *line)
{
	char *longer = xasprintf("%s%s\n", *text ? *text : "", line);

	free(*text);
	*text = longer;
}

static void read_file(struct reader *reader, const char *path);

static void
include(struct reader *reader, const char *name)
{
	const char *slash = strrchr(reader->path, '/'), *outer = reader->path;
	char *path = xasprintf("%.*s/%s", (int)(slash - outer), outer, name);
	int line = reader->line;

	read_file(reader, path);
	reader->path = outer;
	reader->line = line;
	reader->script->from = reader->script->count;
	free(path);
}

static void
expect(struct reader *reader, const char *text)
{
	struct script *script = reader->script;
	int at = script->expect_count++;

	if (at == SCRIPT_EXPECTS_MAX ||
	    sscanf(text, "%7s %159[^\n]", script->expects[at].rule, script->expects[at].words) < 1)
		wrong(reader, "what is expected?");
	if (!script->verdict[0] || strcmp(script->expects[at].rule, "server") == 0)
		strcpy(script->verdict, strcmp(script->expects[at].rule, "server") == 0 ? "server" : "invalid");
}

static void
let(struct reader *reader, char *text)
{
	char *equals = strchr(text, '=');
	int at = 0;

	if (!equals)
		wrong(reader, "let NAME=TEXT");
	*equals = '\0';
	while (at < reader->name_count && strcmp(reader->names[at].name, text) != 0)
		at++;
	if (at == NAMES_MAX)
		wrong(reader, "too many names");
	snprintf(reader->names[at].name, sizeof reader->names[at].name, "%s", text);
	snprintf(reader->names[at].text, sizeof reader->names[at].text, "%s", equals + 1);
	reader->name_count += at == reader->name_count;
}

static void
read_line(struct reader *reader, const char *line)
{
	struct script *script = reader->script;
	char *text = replaced(reader, line);
	char *space = strchr(text, ' '), *rest = space ? space + 1 : text + strlen(text);

	if (text[0] == ' ' || text[0] == '\t')
		read_change(reader, text + strspn(text, " \t"));
	else if (strncmp(text, "by ", 3) == 0)
		begin(reader, rest);
	else if (strncmp(text, "let ", 4) == 0)
		let(reader, rest);
	else if (strncmp(text, "include ", 8) == 0)
		include(reader, rest);
	else if (strncmp(text, "expect ", 7) == 0)
		expect(reader, rest);
	else if (strncmp(text, "verdict ", 8) == 0)
		snprintf(script->verdict, sizeof script->verdict, "%s", rest);
	else if (strncmp(text, "ledger ", 7) == 0)
		append(&script->ledger, rest);
	else if (strncmp(text, "history ", 8) == 0)
		append(&script->history, rest);
	else if (strcmp(text, "strict") == 0)
		script->strict = true;
	else if (strcmp(text, "drained") == 0)
		script->drained = true;
	else if (strcmp(text, "whole=no") == 0)
		script->not_whole = true;
	else if (text[0] && text[0] != '#')
		wrong(reader, "'%s'", text);
	free(text);
}

static void
read_file(struct reader *reader, const char *path)
{
	FILE *file = fopen(path, "r");
	char *line = NULL;
	size_t room = 0;
	ssize_t len;

	reader->path = path;
	reader->line = 0;
	if (!file)
		wrong(reader, "cannot be opened");
	while ((len = getline(&line, &room, file)) >= 0) {
		reader->line++;
		while (len && line[len - 1] == '\n')
			line[--len] = '\0';
		read_line(reader, line);
	}
	free(line);
	fclose(file);
}

struct script *
script_read(const char *path)
{
	struct reader reader = { .script = xcalloc(1, sizeof(struct script)) };
	struct version *version, *next;

	read_file(&reader, path);
	HASH_ITER (hh, reader.versions, version, next) {
		HASH_DEL(reader.versions, version);
		free(version->path);
		free(version);
	}
	if (!reader.script->verdict[0])
		strcpy(reader.script->verdict, "valid");
	return reader.script;
}

/* ---- changing ---- */

static void
copy_txn(struct script_txn *to, const struct script_txn *from)
{
	*to = *from;
	to->changes = xreallocarray(NULL, (size_t)from->count + 1, sizeof *to->changes);
	for (int i = 0; i < from->count; i++) {
		to->changes[i] = from->changes[i];
		to->changes[i].path = xstrdup(from->changes[i].path);
		to->changes[i].data = xstrdup(from->changes[i].data);
	}
}

static void
free_txn(struct script_txn *txn)
{
	for (int i = 0; i < txn->count; i++) {
		free(txn->changes[i].path);
		free(txn->changes[i].data);
	}
	free(txn->changes);
}

struct script *
script_copy(const struct script *script)
{
	struct script *copy = xcalloc(1, sizeof *copy);

	*copy = *script;
	copy->room = script->count + 1;
	copy->txns = xreallocarray(NULL, (size_t)copy->room, sizeof *copy->txns);
	for (int i = 0; i < script->count; i++)
		copy_txn(&copy->txns[i], &script->txns[i]);
	copy->ledger = xstrdup(script->ledger);
	copy->history = xstrdup(script->history);
	return copy;
}

void
script_free(struct script *script)
{
	for (int i = 0; i < script->count; i++)
		free_txn(&script->txns[i]);
	free(script->txns);
	free(script->ledger);
	free(script->history);
	free(script);
}

void
script_remove(struct script *script, int at)
{
	free_txn(&script->txns[at]);
	memmove(&script->txns[at], &script->txns[at + 1], (size_t)(script->count - at - 1) * sizeof *script->txns);
	script->count--;
}

void
script_insert(struct script *script, int at, const struct script_txn *txn)
{
	struct script_txn copy;

	copy_txn(&copy, txn);
	if (script->count == script->room) {
		script->room++;
		script->txns = xreallocarray(script->txns, (size_t)script->room, sizeof *script->txns);
	}
	memmove(&script->txns[at + 1], &script->txns[at], (size_t)(script->count - at) * sizeof *script->txns);
	script->txns[at] = copy;
	script->count++;
}

void
script_number(struct script *script)
{
	for (int i = 1; i < script->count; i++)
		script->txns[i].zxid = script->txns[i - 1].zxid + 1;
}

/* ---- bytes ---- */

struct bytes {
	unsigned char *data;
	size_t len, room;
};

static void
put(struct bytes *bytes, const void *data, size_t len)
{
	if (bytes->len + len > bytes->room) {
		bytes->room = (bytes->len + len) * 2 + 256;
		bytes->data = xreallocarray(bytes->data, bytes->room, 1);
	}
	memcpy(bytes->data + bytes->len, data, len);
	bytes->len += len;
}

static void
put_number(struct bytes *bytes, int64_t value, int size)
{
	unsigned char data[8];

	for (int i = 0; i < size; i++)
		data[i] = (unsigned char)((uint64_t)value >> (size - 1 - i) * 8);
	put(bytes, data, (size_t)size);
}

static void
put_text(struct bytes *bytes, const char *text)
{
	put_number(bytes, text ? (int64_t)strlen(text) : -1, 4);
	if (text)
		put(bytes, text, strlen(text));
}

/* ACL 0 is empty, and any other has one entry with these permissions. */
static void
put_acl(struct bytes *bytes, int32_t acl)
{
	put_number(bytes, acl != 0, 4);
	if (!acl)
		return;
	put_number(bytes, acl, 4);
	put_text(bytes, "digest");
	put_text(bytes, "key");
}

static int
put_change(struct bytes *bytes, const struct script_change *change)
{
	static const int types[] = { [CHANGE_CREATE] = 1,
		[CHANGE_DELETE] = 2,
		[CHANGE_SET] = 5,
		[CHANGE_ACL] = 7,
		[CHANGE_CHECK] = 13,
		[CHANGE_ERROR] = -1 };

	if (change->kind == CHANGE_ERROR) {
		put_number(bytes, change->error, 4);
		return -1;
	}
	put_text(bytes, change->path);
	if (change->kind == CHANGE_CREATE || change->kind == CHANGE_SET)
		put_text(bytes, change->data ? change->data : "");
	if (change->kind == CHANGE_CREATE || change->kind == CHANGE_ACL)
		put_acl(bytes, change->acl);
	if (change->kind == CHANGE_CREATE)
		put_number(bytes, change->ephemeral, 1);
	if (change->kind != CHANGE_DELETE)
		put_number(bytes, change->version + (change->kind == CHANGE_CHECK), 4);
	return types[change->kind];
}

unsigned char *
script_encode(const struct script_txn *txn, size_t *len)
{
	struct bytes bytes = { 0 };

	put_number(&bytes, txn->session, 8);
	put_number(&bytes, 1, 4);
	put_number(&bytes, txn->zxid, 8);
	put_number(&bytes, txn->wall_ms, 8);
	if (txn->kind == TXN_OPEN) {
		put_number(&bytes, -10, 4);
		put_number(&bytes, txn->timeout_ms, 4);
	} else if (txn->kind == TXN_CLOSE) {
		put_number(&bytes, -11, 4);
		put_number(&bytes, txn->count, 4);
		for (int i = 0; i < txn->count; i++)
			put_text(&bytes, txn->changes[i].path);
	} else {
		put_number(&bytes, 14, 4);
		put_number(&bytes, txn->count, 4);
		for (int i = 0; i < txn->count; i++) {
			struct bytes part = { 0 };
			int type = put_change(&part, &txn->changes[i]);

			put_number(&bytes, type, 4);
			put_number(&bytes, (int64_t)part.len, 4);
			put(&bytes, part.data, part.len);
			free(part.data);
		}
	}
	*len = bytes.len;
	return bytes.data;
}

void
script_write(const struct script *script, const char *path)
{
	struct bytes bytes = { 0 };
	FILE *file = fopen(path, "w");

	put(&bytes, "ZKLG\0\0\0\2\0\0\0\0\0\0\0\0", 16);
	for (int i = 0; i < script->count; i++) {
		size_t len;
		unsigned char *body = script_encode(&script->txns[i], &len);

		put_number(&bytes, (int64_t)adler32(adler32(0, NULL, 0), body, (uInt)len), 8);
		put_number(&bytes, (int64_t)len, 4);
		put(&bytes, body, len);
		put(&bytes, "B", 1);
		free(body);
	}
	for (int i = 0; i < 64; i++)
		put_number(&bytes, 0, 8);
	if (!file || fwrite(bytes.data, 1, bytes.len, file) != bytes.len || fclose(file)) {
		fprintf(stderr, "%s: cannot be written\n", path);
		exit(2);
	}
	free(bytes.data);
}

/* ---- judging ---- */

static void
load(struct audit *audit, char *text, char *(*take)(struct audit *audit, FILE *file))
{
	FILE *file = text ? fmemopen(text, strlen(text), "r") : NULL;
	char *why = file ? take(audit, file) : NULL;

	if (why) {
		fprintf(stderr, "ledger or history: %s\n", why);
		exit(2);
	}
	if (file)
		fclose(file);
}

struct audit *
script_judge(const struct script *script)
{
	const struct audit_options options = {
		.root = "/zkq", .strict = script->strict, .drained = script->drained, .whole = !script->not_whole
	};
	struct audit *audit = audit_new(&options);
	struct txn txn = { 0 };
	int64_t before = 0;

	load(audit, script->ledger, ledger_read);
	load(audit, script->history, client_log_read);
	for (int i = 0; i < script->count; i++) {
		const char *why;
		size_t len;
		unsigned char *body = script_encode(&script->txns[i], &len);

		if (!txn_decode(body, len, &txn, &why)) {
			fprintf(stderr, "transaction %d: %s\n", i, why);
			exit(2);
		}
		if (before && txn.zxid != before + 1 &&
		    !(txn.zxid >> 32 > before >> 32 && (txn.zxid & 0xffffffff) == 1))
			audit_gap(audit, "the log has a gap");
		before = txn.zxid;
		audit_process(audit, &txn);
		free(body);
	}
	audit_end(audit);
	txn_free(&txn);
	return audit;
}

bool
script_found(const struct audit *audit, const char *rule, const char *words)
{
	for (int i = 0; i < audit->finding_count; i++) {
		const struct finding *finding = &audit->findings[i];

		if (strcmp(finding->rule, rule) == 0 && strstr(finding->text, words) && finding->blame != BLAME_HAND)
			return true;
	}
	return false;
}

/* ---- printing ---- */

const char *
change_word(enum change_kind kind)
{
	static const char *const words[] = { [CHANGE_CREATE] = "create",
		[CHANGE_DELETE] = "delete",
		[CHANGE_SET] = "set",
		[CHANGE_ACL] = "acl",
		[CHANGE_CHECK] = "check",
		[CHANGE_ERROR] = "error" };

	return words[kind];
}

static void
print_data(FILE *out, const struct change *change)
{
	if (change->len > 0)
		fprintf(out, " %.*s", change->len, change->data);
	fputc('\n', out);
}

void
script_print(FILE *out, const struct txn *txn, int64_t before_ms, int64_t before_zxid)
{
	fprintf(out, "by 0x%" PRIx64 " +%" PRId64, (uint64_t)txn->session, before_ms ? txn->wall_ms - before_ms : 0);
	if (before_zxid && txn->zxid != before_zxid + 1)
		fprintf(out, " =0x%" PRIx64, (uint64_t)txn->zxid);
	fputc('\n', out);
	if (txn->kind == TXN_OPEN)
		fprintf(out, "\topen %d\n", txn->timeout_ms);
	if (txn->kind == TXN_CLOSE) {
		fputs("\tclose", out);
		for (int i = 0; i < txn->count; i++)
			fprintf(out, " %s", txn->changes[i].path);
		fputc('\n', out);
	}
	for (int i = 0; i < txn->count && txn->kind != TXN_CLOSE; i++) {
		const struct change *change = &txn->changes[i];

		if (change->kind == CHANGE_ERROR) {
			fprintf(out, "\trefused %d\n", change->error);
			continue;
		}
		fprintf(out, "\t%s %s",
		    change->kind == CHANGE_CREATE && change->ephemeral ? "ephemeral" : change_word(change->kind),
		    change->path);
		if (change->kind == CHANGE_CREATE || change->kind == CHANGE_SET)
			print_data(out, change);
		else
			fputc('\n', out);
	}
}
