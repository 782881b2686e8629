/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq_inject is the zkq command with the real libzkq, linked with --wrap so that tests can make single library calls
 * fail in ways that a server does not produce on demand.
 *
 * ZKQ_INJECT holds words of the form NAME=NUMBER, which are described at struct intercepted. If a word has had no
 * effect when the command ends, the exit code is EXIT_UNUSED, because the test has not tested what it was meant to.
 */
#include "config.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/members.h"
#include "zkq.h"

#define EXIT_UNUSED 99 /* also in cases.py */
#define WORDS_MAX 8
#define CONNECT_TIMEOUT_MS 60000

int __real_zkq_call_json(struct zkq *handle, const char *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context, struct zkq_call **started);
__typeof__(__real_zkq_call_json) __wrap_zkq_call_json;

static struct word {
	char name[64];
	int value;
	bool used;
} words[WORDS_MAX];
static int word_count;

static void
fail_on_word(const char *word)
{
	fprintf(stderr, "zkq_inject: '%s' is unknown or has had no effect\n", word);
	_exit(EXIT_UNUSED);
}

__attribute__((constructor)) static void
parse_words(void)
{
	int len;

	for (const char *text = getenv("ZKQ_INJECT"); text && *text; text += len, word_count++)
		if (word_count == WORDS_MAX ||
		    sscanf(text, "%63[^= ]=%d %n", words[word_count].name, &words[word_count].value, &len) != 2)
			fail_on_word(text);
}

__attribute__((destructor)) static void
check_words(void)
{
	for (int i = 0; i < word_count; i++)
		if (!words[i].used)
			fail_on_word(words[i].name);
}

static struct word *
find_word(const char *name)
{
	for (int i = 0; i < word_count; i++)
		if (strcmp(words[i].name, name) == 0)
			return &words[i];
	return NULL;
}

/* Returns the number of a word, or 0. The word counts as used, so call this only where it takes effect. */
static int
injected(const char *name)
{
	struct word *word = find_word(name);

	if (!word)
		return 0;
	word->used = true;
	return word->value;
}

/*
 * "METHOD=ERROR", as in "task.get=ETIMEOUT": the method fails without running.
 * "METHOD.after=ERROR": the method runs, and then fails.
 * "METHOD.signal=N": the process receives the signal when the method starts.
 * "METHOD.each=ERROR from=N": the method runs, and its items from the Nth on get the member "error".
 * "lose=N": the output of stream N is lost. "missed=N": task.output reports N attempts as missed.
 * "overdue=1": active schedules are overdue.
 * "connect=1": the first call waits for the session, so that a short --timeout expires in the method under test.
 */
struct intercepted {
	int error, item_error;
	zkq_json_item_fn *on_item;
	zkq_json_reply_fn *on_reply;
	void *context;
};

static int
injected_for(const char *method, const char *suffix)
{
	char name[64];

	snprintf(name, sizeof name, "%s%s", method, suffix);
	return injected(name);
}

static void
put_error(json_t *object, int error)
{
	json_t *member = put_value(object, "error", json_object());

	put_string(member, "code", zkq_error_code(error));
	put_string(member, "message", zkq_strerror(error));
	put_bool(member, "retry_safe", error != ZKQ_EUNKNOWN && error != ZKQ_ETIMEOUT);
}

static void
alter_item(const struct intercepted *call, json_t *item)
{
	static int items;

	if (get_string(item, "next") && injected("overdue"))
		put_bool(item, "overdue", true);
	if (call->item_error && ++items >= injected("from"))
		put_error(item, call->item_error);
}

static void
intercept_item(void *context, json_t *item)
{
	const struct intercepted *call = context;
	const struct word *lose = find_word("lose");

	alter_item(call, item);
	if (lose && has_string(item, "stream", lose->value == 1 ? "stdout" : "stderr") && injected("lose"))
		return;
	call->on_item(call->context, item);
}

static void
intercept_reply(void *context, int error, json_t *reply)
{
	struct intercepted *call = context;
	const json_t *items = json_object_get(reply, "items");

	for (size_t i = 0; i < json_array_size(items); i++)
		alter_item(call, json_array_get(items, i));
	/* An error that all tasks of task.submit share is also the error of the call. */
	const json_t *first = json_array_get(items, 0);
	if (call->item_error && json_object_get(first, "error") && has_string(reply, "schema", "zkq.task.submit/1")) {
		error = call->item_error;
		put_string(reply, "schema", "zkq.error/1");
		json_object_del(reply, "time");
		put_error(reply, error);
		put_string(json_object_get(reply, "error"), "id",
		    error == ZKQ_EUNKNOWN ? get_string(first, "id") : NULL);
	}
	if (has_string(reply, "schema", "zkq.task.output/1") && injected("missed"))
		put_int(reply, "missed_attempts", injected("missed"));
	if (call->error) {
		json_object_clear(reply);
		put_string(reply, "schema", "zkq.error/1");
		put_error(reply, call->error);
	}
	call->on_reply(call->context, call->error ? call->error : error, reply);
	free(call);
}

int
__wrap_zkq_call_json(struct zkq *handle, const char *method, json_t *request, zkq_json_item_fn *on_item,
    zkq_json_reply_fn *on_reply, void *context, struct zkq_call **started)
{
	static bool connected;
	struct intercepted *call = malloc(sizeof *call);

	if (!connected && injected("connect")) {
		connected = true;
		zkq_call_sync(handle, "cluster.ping", NULL, CONNECT_TIMEOUT_MS, NULL);
	}
	*call = (struct intercepted){ injected(method) ? injected(method) : injected_for(method, ".after"),
		get_bool(request, "dry_run") ? 0 : injected_for(method, ".each"), on_item, on_reply, context };
	if (injected_for(method, ".signal"))
		raise(injected_for(method, ".signal"));
	return __real_zkq_call_json(handle, injected(method) ? "" : method, request, on_item ? intercept_item : NULL,
	    intercept_reply, call, started);
}
