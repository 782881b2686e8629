/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the history. The input is used as a result, as the text of a file, as a compressed file, and as a file's name.
 * Whatever a worker has written, its record is one line that names its own task, and decodes as a result.
 */
#include <string.h>

#include "codec/json.h"
#include "fuzz.h"
#include "lib/history/file.h"

#define ID "q.1.aaaaaaaaaaaa"

static void
on_line(void *count, const struct history_key *key, const char *text, size_t len)
{
	struct task_id successor;

	MUST(text[len] == '\0' && !memchr(text, '\n', len) && strlen(key->hash) == HISTORY_HASH_SIZE - 1);
	if (history_parse_label(text, len, key, &successor))
		MUST(strcmp(successor.queue, key->id.queue) == 0);
	++*(int *)count;
}

/* Returns the number of lines, or -1 if the file is damaged. */
static int
count_lines(const char *data, size_t size, size_t piece)
{
	int count = 0;
	struct history_decompressor *decompressor = history_decompressor_new(on_line, &count);

	for (size_t at = 0; at < size; at += piece)
		history_decompress(decompressor, data + at, size - at < piece ? size - at : piece);
	return history_decompressor_finish(decompressor) ? count : -1;
}

static int
check_text(const char *text, size_t len)
{
	size_t size;
	char *data = history_compress(text, len, &size);
	const int count = count_lines(data, size, size);

	MUST(count_lines(data, size, 3) == count);
	MUST(count_lines(data, size - 1, size) == -1);
	free(data);
	return count;
}

static void
check_record(const char *data, size_t size)
{
	struct arena arena = { 0 };
	struct history_line line;
	struct history_key key;
	struct record record;
	struct task_id id;
	char text[ID_MAX + 1];
	const char *why;

	MUST(id_parse(ID, &id));
	if (!history_make_record(&id, data, size, &line))
		return;
	MUST(history_parse_key(line.text, line.len, &key) && strcmp(key.hash, line.key.hash) == 0);
	MUST(record_decode(&arena, REC_RESULT, line.text, line.len, &record, &why));
	id_write(&record.result.id, text);
	MUST(strcmp(text, ID) == 0);
	MUST(!record.result.job || (!record.result.job->data.shared && !record.result.job->data.stages));
	line.text[line.len] = '\n';
	MUST(check_text(line.text, line.len + 1) == 1);
	free(line.text);
	arena_free(&arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = fuzz_text(data, size);
	char name[HISTORY_NAME_SIZE];
	struct history_file file;

	check_record((const char *)data, size);
	check_text((const char *)data, size);
	count_lines((const char *)data, size, size);
	if (history_parse_name(text, &file))
		MUST(strcmp(history_write_name(&file, name), text) == 0 && !strstr(text, ".."));
	free(text);
	return 0;
}
