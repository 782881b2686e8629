/* SPDX-License-Identifier: Apache-2.0 */
/* The method task.output, with a log server that sends scripted responses. */
#include "config.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>
#include <zlib.h>

#include "base/tls.h"
#include "tests/lib/fixture.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define NOT_FOUND NULL
#define FRAMES "Zkq-Frames: 1\r\n"
#define STAMPED "Zkq-Prefix: 25\r\n"
#define TIME1 "2026-11-20T08:31:02.114Z "
#define TIME2 "2026-11-20T08:31:03.000Z "

/* ---- the log server ---- */

struct exchange {
	const char *path;    /* expected, after the id */
	const char *headers; /* NOT_FOUND = status 404 */
	const char *body;
	size_t len;
	bool breaks;         /* the connection is closed before the announced end */
	void (*after)(void); /* may be NULL */
	int silence_ms;      /* before it closes the connection, the server does nothing for this long */
};
#define BODY(text) .body = text, .len = sizeof text - 1

static const struct exchange *script;
static size_t script_left;
static int listener = -1, peer = -1;
static struct tls *tls; /* of peer */
static char request[512];
static size_t request_len;
static const char *unsent;
static size_t unsent_len;
static size_t piece_size = SIZE_MAX; /* sent per virtual millisecond */

static int silent_ms; /* what is left of script->silence_ms */
static int finish_in_ms;
static const char *final_tail;
static uint32_t final_attempt = 1;

static void
start_response(void)
{
	char expected[256], head[256];

	ck_assert_msg(script_left > 0, "unexpected request: %s", request);
	snprintf(expected, sizeof expected, "GET /log/%s%s HTTP/1.1\r\n", id, script->path);
	ck_assert_msg(strncmp(request, expected, strlen(expected)) == 0, "expected %s, got %s", expected, request);
	ck_assert_ptr_nonnull(strstr(request, "Authorization: Bearer s3cret\r\n"));
	const int len = snprintf(head, sizeof head, "HTTP/1.1 %s\r\n%sContent-Length: %zu\r\n\r\n",
	    script->headers ? "200 OK" : "404 Not Found", script->headers ? script->headers : "",
	    script->len + script->breaks);
	ck_assert_int_eq(tls_send(tls, head, (size_t)len), len);
	unsent = script->len ? script->body : "";
	unsent_len = script->len;
}

static void
end_response(void)
{
	tls_free(tls);
	tls = NULL;
	close(peer);
	peer = -1;
	unsent = NULL;
	request_len = 0;
	if (script->after)
		script->after();
	script++;
	script_left--;
}

/* Resets the connections that the client has made during the silence. */
static void
end_silence(void)
{
	end_response();
	for (int fd; (fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0;)
		close(fd);
}

static void
continue_response(void)
{
	const ssize_t sent = tls_send(tls, unsent, unsent_len < piece_size ? unsent_len : piece_size);

	unsent += sent > 0 ? sent : 0;
	unsent_len -= sent > 0 ? (size_t)sent : 0;
	if (unsent_len > 0)
		return;
	silent_ms = script->silence_ms;
	if (silent_ms == 0)
		end_response();
}

static void
serve(void)
{
	if (finish_in_ms && --finish_in_ms == 0)
		finish(id, STATE_DONE, 0, final_tail, final_attempt);
	if (silent_ms > 0) {
		if (--silent_ms == 0)
			end_silence();
		return;
	}
	if (peer < 0 && (peer = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) < 0)
		return;
	if (!tls)
		tls = tls_accept(peer);
	if (!unsent) {
		const ssize_t got = tls_receive(tls, request + request_len, sizeof request - 1 - request_len);

		request_len += got > 0 ? (size_t)got : 0;
		request[request_len] = '\0';
		if (!strstr(request, "\r\n\r\n"))
			return;
		start_response();
	}
	continue_response();
}

static void
start_server(void)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof address;
	char text[64], pin[TLS_PIN_SIZE];

	ck_assert_ptr_null(tls_generate_key(pin));
	listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
	ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof address), 0);
	ck_assert_int_eq(listen(listener, 128), 0);
	ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &len), 0);
	snprintf(text, sizeof text, "127.0.0.1:%d", ntohs(address.sin_port));
	make_worker(text);
	char record[256];
	snprintf(record, sizeof record, "{\"v\":1,\"log\":\"%s\",\"pin\":\"%s\",\"token\":\"s3cret\"}", text, pin);
	make("/zkq/queues/default/logkeys/w1", record);
	world = serve;
}

/* The script lives until the end of the enclosing block. */
#define EXPECT(...) \
	(script = (const struct exchange[]){ __VA_ARGS__ }, \
	    script_left = COUNT(((const struct exchange[]){ __VA_ARGS__ })))

static void
finish_soon(void)
{
	finish_in_ms = 100;
}

/* ---- the client ---- */

/*
 * Calls task.output with further members, and returns "SOURCE CODE: OUTPUT". In the output, "<1>" and "<2>" mark a
 * change of the stream, and "<#N>" the start of an attempt.
 */
static const char *
output(const char *members)
{
	static char text[4096];
	FILE *out = fmemopen(text, sizeof text, "w");
	int previous = 1;

	ck_assert_int_eq(invoke("task.output", "{'id':'%s','timeout_seconds':60%s%s}", id, *members ? "," : "",
			     members),
	    ZKQ_OK);
	ck_assert_uint_eq(script_left, 0);
	ck_assert_pstr_eq(get_string(json_object_get(reply, "task"), "id"), id);
	const char *code = get_string(json_object_get(reply, "incomplete"), "code");
	fprintf(out, "%s%s%s: ", get_string(reply, "source"), code ? " " : "", code ? code : "");
	for (size_t i = 0; i < item_count(); i++) {
		const int stream = has_string(item_at(i), "stream", "stderr") ? 2 : 1;
		size_t len;
		char *data = get_bytes(item_at(i), "data", &len);

		if (data && stream != previous)
			fprintf(out, "<%d>", previous = stream);
		if (data)
			fputs(data, out);
		else
			fprintf(out, "<#%d>", (int)get_int(item_at(i), "attempt", 0));
		free(data);
	}
	fclose(out);
	return text;
}

static const char *
problem(void)
{
	return get_string(json_object_get(reply, "incomplete"), "message");
}

/* Submits a task and ends it. Beyond the tail, it wrote out bytes to standard output and both bytes to each stream. */
static void
make_ended(uint64_t out, uint64_t both, uint64_t dropped)
{
	submit_one();
	more_out = out;
	more_bytes = both;
	dropped_bytes = dropped;
	finish(id, STATE_FAILED, 1, "a\nb\n", 1);
	more_out = more_bytes = dropped_bytes = 0;
}

/* ---- tests ---- */

START_TEST(running_task)
{
	submit_one();
	start_server();
	ck_assert_str_eq(output(""), "none NotStarted: ");
	claim(5);
	EXPECT({ "/5/stdout?from=0&stderr=0", FRAMES, BODY("\1\0\0\4one\n\2\0\0\4err\n") });
	ck_assert_str_eq(output(""), "worker: one\n<2>err\n");
	EXPECT({ "/5/stderr?lines=1", "Zkq-From: 4\r\n", BODY("two\n") });
	ck_assert_str_eq(output("'lines':1,'stream':'stderr'"), "worker: <2>two\n");
	EXPECT({ "/1/stdout?from=0", "", BODY("earlier\n") });
	ck_assert_str_eq(output("'attempt':1,'stream':'stdout'"), "worker: earlier\n");
	EXPECT({ "/3/stdout?from=0&stderr=0", .headers = NOT_FOUND });
	ck_assert_str_eq(output("'attempt':3"), "none NotFound: ");
	ck_assert_str_eq(output("'attempt':7"), "none NotFound: ");
	EXPECT({ "/5/stdout?from=0", "", BODY("half"), .breaks = true });
	ck_assert_str_eq(output("'stream':'stdout'"), "partial OutputIncomplete: half");
	close(listener);
	ck_assert_str_eq(output(""), "none WorkerUnreachable: ");
	ck_assert_int_eq(invoke("task.output", "{'id':'%s','follow':true,'timeout_seconds':5}", id), ZKQ_ETIMEOUT);
}
END_TEST

START_TEST(unknown_task)
{
	ck_assert_int_eq(invoke("task.output", "{'id':'default.0.zzzzzzzzzzzz'}"), ZKQ_ENOENT);
	ck_assert_int_eq(invoke("task.output", "{'id':'default.0.zzzzzzzzzzzz','follow':true}"), ZKQ_ENOENT);
	ck_assert_int_eq(invoke("task.output", "{'id':'default.0.zzzzzzzzzzzz','follow':true,'attempt':1}"),
	    ZKQ_ENOENT);
	ck_assert_int_eq(invoke("task.output", "{'id':'no id'}"), ZKQ_ENOENT);
	ck_assert_int_eq(invoke("task.output", "{'id':'x','stream':'stdin'}"), ZKQ_EREQUEST);
}
END_TEST

/* The result holds all of the output, so no worker is needed. */
START_TEST(short_output)
{
	submit_one();
	final_tail = "a\nb\n";
	finish_in_ms = 10;
	world = serve;
	ck_assert_str_eq(output("'follow':true"), "worker: a\nb\n");
	ck_assert_int_eq(get_int(reply, "missed_attempts", -1), 0);
	ck_assert_str_eq(output("'follow':true"), "worker: a\nb\n");
	ck_assert_str_eq(output(""), "worker: a\nb\n");
	ck_assert_str_eq(output("'lines':1"), "worker: b\n");
	ck_assert_str_eq(output("'stream':'stderr'"), "worker: ");
}
END_TEST

static void
finish_without_serving(void)
{
	if (finish_in_ms && --finish_in_ms == 0)
		finish(id, STATE_DONE, 0, "a\n", 1);
}

START_TEST(whole_result_ends_the_handshake)
{
	submit_one();
	start_server();
	claim(1);
	finish_in_ms = 500;
	world = finish_without_serving;
	const int64_t start_ms = link_now_ms();
	ck_assert_str_eq(output("'follow':true"), "worker: a\n");
	ck_assert_int_lt(link_now_ms() - start_ms, 1000);
}
END_TEST

/* Submits a task and ends it with this outcome. */
static void
make_outcome(struct outcome outcome, const char *worker, uint32_t attempt)
{
	struct record record = { .kind = REC_RESULT,
		.result = { .attempt = attempt, .worker = worker, .outcome = outcome } };
	const struct task_id *task = &record.result.id;
	char path[PATH_BUFFER];

	submit_one();
	ck_assert(id_parse(id, &record.result.id));
	const struct node live = find_task(id),
			  result = node_of_token(NODE_RESULT, task->queue, task->seg, task->token);
	make_record(&result, &record);
	path_write("/zkq", &live, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
}

/* Submits a task and ends it as the leader does, which does not know the sizes of the output. */
static void
make_result(enum task_state state, const char *worker, uint32_t attempt)
{
	make_outcome((struct outcome){ .state = state }, worker, attempt);
}

START_TEST(masked_text_is_never_delivered)
{
	start_server();
	make_outcome((struct outcome){ .state = STATE_DONE,
			 .log_complete = true,
			 .stdout_bytes = 6,
			 .tail = "9****5",
			 .tail_len = 6,
			 .tail_masked = true,
			 .result_withheld_bytes = 4 },
	    "w1", 1);
	EXPECT({ "/1/stdout?from=0", "", BODY("912345") });
	ck_assert_str_eq(output(""), "worker: 912345");
	EXPECT({ "/1/stdout?from=0", "", BODY("91"), .breaks = true });
	ck_assert_str_eq(output(""), "partial OutputIncomplete: 91");
	EXPECT({ "/1/result?from=0", "", BODY("1234") });
	ck_assert_str_eq(output("'stream':'result'"), "worker: 1234");
	EXPECT({ "/1/result?from=0", "", BODY("12") });
	ck_assert_str_eq(output("'stream':'result'"), "partial WorkerUnreachable: 12");
	close(listener);
	ck_assert_str_eq(output(""), "none OutputIncomplete: ");
	ck_assert_ptr_nonnull(strstr(problem(), "with secrets masked"));
	ck_assert_str_eq(output("'stream':'result'"), "none WorkerUnreachable: ");
	make_outcome((struct outcome){ .state = STATE_DONE, .result = "42", .result_len = 2 }, "w1", 1);
	ck_assert_str_eq(output("'stream':'result'"), "worker: 42");
}
END_TEST

/* The worker ends its response properly, but its file has another size than the output, or an unknown one. */
START_TEST(short_file_is_incomplete)
{
	start_server();
	make_ended(50, 0, 0);
	EXPECT({ "/1/stdout?from=0", "", BODY("half") });
	ck_assert_str_eq(output(""), "partial OutputIncomplete: half");
	EXPECT({ "/1/stdout?from=0", .headers = "" });
	ck_assert_str_eq(output(""), "tail OutputIncomplete: a\nb\n");
	make_ended(1, 0, 0);
	EXPECT({ "/1/stdout?from=0", "", BODY("too long") });
	ck_assert_str_eq(output(""), "partial OutputIncomplete: too long");
	make_outcome((struct outcome){ .state = STATE_DONE, .has_exit = true }, "w1", 1);
	EXPECT({ "/1/stdout?from=0&stderr=0", FRAMES, BODY("\1\0\0\4half") });
	ck_assert_str_eq(output(""), "partial OutputIncomplete: half");
}
END_TEST

START_TEST(lost_task)
{
	start_server();
	make_result(STATE_LOST, "w1", 1);
	EXPECT({ "/1/stdout?from=0&stderr=0", FRAMES, BODY("\1\0\0\4one\n") });
	ck_assert_str_eq(output(""), "worker: one\n");
	EXPECT({ "/1/stdout?from=0", "", BODY("half"), .breaks = true });
	ck_assert_str_eq(output("'stream':'stdout'"), "partial OutputIncomplete: half");
	close(listener);
	ck_assert_str_eq(output(""), "none NotFound: ");
	ck_assert_ptr_nonnull(strstr(problem(), "output is unavailable"));
	ck_assert_str_eq(output("'follow':true"), "none NotFound: ");
}
END_TEST

/* Such a result names no worker. */
START_TEST(cancelled_while_waiting)
{
	start_server();
	make_result(STATE_CANCELLED, NULL, 0);
	ck_assert_str_eq(output("'follow':true"), "none NotFound: ");
	ck_assert_ptr_nonnull(strstr(problem(), "never started"));
	make_result(STATE_CANCELLED, NULL, 1);
	EXPECT({ "/1/stdout?from=0&stderr=0&follow=1", FRAMES, BODY("\1\0\0\4one\n") });
	ck_assert_str_eq(output("'follow':true"), "worker: one\n");
	close(listener);
	ck_assert_str_eq(output("'follow':true"), "none NotFound: ");
}
END_TEST

START_TEST(only_the_tail_is_left)
{
	start_server();
	make_ended(0, 50, 0);
	EXPECT({ "/1/stderr?lines=1", "Zkq-From: 46\r\n", BODY("two\n") });
	ck_assert_str_eq(output("'lines':1,'stream':'stderr'"), "worker: <2>two\n");
	EXPECT({ "/1/stdout?from=0&stderr=0", FRAMES, BODY("\1\0\0\4half"), .breaks = true });
	ck_assert_str_eq(output(""), "partial OutputIncomplete: half");
	EXPECT({ "/1/stdout?from=0&stderr=0", .headers = NOT_FOUND });
	ck_assert_str_eq(output(""), "tail OutputIncomplete: a\nb\n");
	close(listener);
	/* The tail mixes both streams. */
	ck_assert_str_eq(output("'stream':'stderr'"), "tail NotFound: ");
	ck_assert_str_eq(output("'stream':'stdout'"), "tail NotFound: ");
	make_ended(50, 0, 0);
	ck_assert_str_eq(output("'stream':'stdout'"), "tail OutputIncomplete: a\nb\n");
	ck_assert_str_eq(output("'stream':'stderr'"), "worker: ");
}
END_TEST

/* The response breaks after four bytes. The tail starts before that point, at it, or after it. */
START_TEST(tail_completes_a_download)
{
	static const char *const expected[] = { "worker: half\nb\n", "worker: halfa\nb\n",
		"partial OutputIncomplete: half" };

	start_server();
	for (size_t i = 0; i < COUNT(expected); i++) {
		make_ended(3 + i, 0, 0);
		EXPECT({ "/1/stdout?from=0", "", BODY("half"), .breaks = true });
		ck_assert_str_eq(output(""), expected[i]);
		EXPECT({ "/1/stdout?from=0&follow=1", "", BODY("half"), .breaks = true });
		ck_assert_str_eq(output("'follow':true"), expected[i]);
	}
}
END_TEST

START_TEST(worker_dropped_output)
{
	start_server();
	make_ended(0, 1, 4);
	EXPECT({ "/1/stdout?from=0&stderr=0", .headers = FRAMES });
	ck_assert_str_eq(output(""), "tail OutputIncomplete: a\nb\n");
	EXPECT({ "/1/stdout?from=0&stderr=0&follow=1", .headers = FRAMES });
	ck_assert_str_eq(output("'follow':true"), "tail OutputIncomplete: a\nb\n");
	EXPECT({ "/1/stderr?from=0", .headers = "" });
	ck_assert_str_eq(output("'stream':'stderr'"), "tail NotFound: ");
	EXPECT({ "/1/stdout?from=0", "", BODY("a") });
	ck_assert_str_eq(output("'stream':'stdout'"), "dropped OutputIncomplete: a");
	ck_assert_ptr_nonnull(strstr(problem(), "worker w1 dropped 4 bytes of the output because the worker's disk"));
	make_ended(0, 0, 4);
	ck_assert_str_eq(output(""), "worker: a\nb\n");
	EXPECT({ "/1/stdout?from=0&ts=1", .headers = "" });
	ck_assert_str_eq(output("'stream':'stdout','timestamps':true"),
	    "worker: -                        a\n-                        b\n");
}
END_TEST

/* The znode of the first claim stays as long as other claims in it have not ended. */
static void
claim_again(void)
{
	claim(2);
}

START_TEST(follow_across_attempts)
{
	submit_one();
	start_server();
	claim(1);
	final_attempt = 2;
	final_tail = "second\n";
	EXPECT({ "/1/stdout?from=0&stderr=0&follow=1", FRAMES, BODY("\1\0\0\6first "), true, claim_again },
	    { "/2/stdout?from=0&stderr=0&follow=1", FRAMES, BODY("\1\0\0\7second\n"), false, finish_soon });
	ck_assert_str_eq(output("'follow':true"), "worker: first <#2>second\n");
	ck_assert_int_eq(get_int(reply, "missed_attempts", -1), 0);
	ck_assert_int_eq(get_int(json_object_get(reply, "task"), "attempt", 0), 2);
	/* This result has no fencing token, like that of a task that ended while it waited. */
	ck_assert_ptr_null(get_string(json_object_get(reply, "task"), "fence"));
}
END_TEST

static const char *
format_resume(const char *known)
{
	static char text[128];

	snprintf(text, sizeof text, "'follow':true,'resume':{'attempt':1,'stdout':{'bytes':%zu,'crc32':%lu}}",
	    strlen(known), crc32(0, (const Bytef *)known, (uInt)strlen(known)));
	return text;
}

START_TEST(resume_requires_the_same_beginning)
{
	make_ended(0, 0, 0);
	ck_assert_str_eq(output(format_resume("")), "worker: a\nb\n");
	ck_assert_str_eq(output(format_resume("a\nb")), "worker: \n");
	ck_assert_str_eq(output(format_resume("a\nb\n")), "worker: ");
	for (const char *const *known = (const char *[]){ "x", "a\nb!", "a\nb\nc", NULL }; *known; known++) {
		ck_assert_int_eq(invoke("task.output", "{'id':'%s',%s}", id, format_resume(*known)), ZKQ_EUNREACHABLE);
		ck_assert_uint_eq(item_count(), 0);
	}
}
END_TEST

START_TEST(resume_reports_output_that_is_gone)
{
	make_ended(100, 0, 0);
	ck_assert_str_eq(output(format_resume("x")), "partial OutputIncomplete: ");
	make_result(STATE_LOST, "w1", 1);
	ck_assert_str_eq(output(format_resume("x")), "none NotFound: ");
}
END_TEST

START_TEST(resume_counts_the_attempts_that_are_gone)
{
	submit_one();
	finish(id, STATE_DONE, 0, "third\n", 3);
	ck_assert_str_eq(output(format_resume("first")), "worker: <#3>third\n");
	ck_assert_int_eq(get_int(reply, "missed_attempts", -1), 2);
}
END_TEST

static void
reject_search(const struct zk_request *sent)
{
	ck_assert(sent->node.kind != NODE_ASSIGN && sent->node.kind != NODE_ASSIGNMENT);
}

START_TEST(waiting_task_is_not_searched_for)
{
	submit_one();
	make_worker(NULL);
	on_send = reject_search;
	ck_assert_int_eq(invoke("task.output", "{'id':'%s','follow':true,'timeout_seconds':60}", id), ZKQ_ETIMEOUT);
}
END_TEST

START_TEST(follow_misses_an_attempt)
{
	submit_one();
	make_worker(NULL);
	claim(1);
	final_attempt = 2;
	final_tail = "second\n";
	finish_in_ms = 500;
	world = serve;
	ck_assert_str_eq(output("'follow':true"), "worker: <#2>second\n");
	ck_assert_int_eq(get_int(reply, "missed_attempts", -1), 1);
}
END_TEST

static void
replace_claim(void)
{
	const struct node task = find_task(id);
	const struct node first =
	    node_claim("w1", "abcdefgh", 1, task.queue, task.seg, &task.task, 1, (struct fence){ 7, 1 });
	char path[PATH_BUFFER];

	path_write("/zkq", &first, false, path, sizeof path);
	ck_assert_int_eq(do_op(OP_DELETE, path, NULL, 0), RC_OK);
	claim(2);
}

START_TEST(follow_one_attempt)
{
	submit_one();
	start_server();
	claim(1);
	EXPECT({ "/1/stdout?from=0&follow=1", "", BODY("one\n"), false, replace_claim },
	    { "/1/stdout?from=4&follow=1", "", BODY("two\n") });
	ck_assert_str_eq(output("'follow':true,'attempt':1,'stream':'stdout'"), "worker: one\ntwo\n");
}
END_TEST

/* The connection breaks within a frame, within the header of a frame, and after a frame. */
START_TEST(frames_across_connections)
{
	submit_one();
	start_server();
	claim(1);
	final_tail = "wo\nend\n";
	more_bytes = 5; /* the result then has 12 bytes of standard output, and 5 of standard error */
	EXPECT({ "/1/stdout?from=0&stderr=0&follow=1", FRAMES, BODY("\1\0\0\4one\n\2\0\0\4er"), .breaks = true },
	    { "/1/stdout?from=4&stderr=2&follow=1", FRAMES, BODY("\2\0\0\2r\n\1\0"), .breaks = true },
	    { "/1/stdout?from=4&stderr=4&follow=1", FRAMES, BODY("\1\0\0\4two\n"), .breaks = true },
	    { "/1/stdout?from=8&stderr=4&follow=1", FRAMES, BODY("\2\0\0\1!\1\0\0\4end\n"), .after = finish_soon });
	ck_assert_str_eq(output("'follow':true"), "worker: one\n<2>err\n<1>two\n<2>!<1>end\n");
}
END_TEST

/* The connection breaks within a timestamp, after it, within a line, and after a line. */
START_TEST(timestamps_across_connections)
{
	submit_one();
	start_server();
	claim(1);
	final_tail = "one\ntwo\nthree\nend";
	EXPECT({ "/1/stdout?from=0&follow=1&ts=1", STAMPED, BODY("2026-11-20T08"), .breaks = true },
	    { "/1/stdout?from=0&follow=1&ts=1", STAMPED, BODY(TIME1), .breaks = true },
	    { "/1/stdout?from=0&follow=1&ts=1", STAMPED, BODY(TIME1 "on"), .breaks = true },
	    { "/1/stdout?from=2&follow=1&ts=1", STAMPED, BODY("2026-11-2"), .breaks = true },
	    { "/1/stdout?from=2&follow=1&ts=1", STAMPED, BODY(TIME1), .breaks = true },
	    { "/1/stdout?from=2&follow=1&ts=1", STAMPED, BODY(TIME1 "e\n"), .breaks = true },
	    { "/1/stdout?from=4&follow=1&ts=1", STAMPED, BODY(TIME2 "two\n" TIME2 "t"), .breaks = true },
	    { "/1/stdout?from=9&follow=1&ts=1", STAMPED, BODY(TIME2 "hree\n" TIME2 "end"), .after = finish_soon });
	ck_assert_str_eq(output("'follow':true,'timestamps':true,'stream':'stdout'"),
	    "worker: " TIME1 "one\n" TIME2 "two\n" TIME2 "three\n" TIME2 "end");
}
END_TEST

/* However the output is cut into pieces, only parts of lines that are not UTF-8 are encoded in base64. */
START_TEST(pieces_end_between_characters)
{
#define TEXT "\xc3\xa9\xe6\xbc\xa2\xf0\x9f\x98\x80 a\xc3\x9f\nnext\n"
	static const struct {
		const char *text, *binary;
	} rows[] = { { TEXT TEXT TEXT, "" }, { TEXT "l\xe9gende\n" TEXT, "l\xe9gende\n" }, { TEXT "\xc3", "\xc3" } };
	static const size_t sizes[] = { 1, 2, 3, 4, 5, 7, 11, 1000 };

	submit_one();
	start_server();
	claim(1);
	for (size_t i = 0; i < COUNT(rows) * COUNT(sizes); i++) {
		const char *text = rows[i % COUNT(rows)].text, *binary = rows[i % COUNT(rows)].binary;
		char encoded[64] = "";

		piece_size = sizes[i / COUNT(rows)];
		EXPECT({ "/1/stdout?from=0", "", text, .len = strlen(text) });
		ck_assert_str_eq(output("'stream':'stdout'") + strlen("worker: "), text);
		for (size_t k = 0, len; k < item_count(); k++) {
			char *data = get_bytes(item_at(k), "data", &len);

			if (!get_string(item_at(k), "data"))
				strncat(encoded, data, sizeof encoded - 1 - strlen(encoded));
			free(data);
		}
		ck_assert(strstr(binary, encoded) && !*encoded == !*binary);
	}
}
END_TEST

START_TEST(alternating_lines_need_few_items)
{
	char text[4001] = "";

	for (int i = 0; i < 1000; i++)
		strcpy(text + 4 * i, "a\n\xe9\n");
	submit_one();
	start_server();
	claim(1);
	EXPECT({ "/1/stdout?from=0", "", text, .len = strlen(text) });
	ck_assert(strcmp(output("'stream':'stdout'") + strlen("worker: "), text) == 0);
	ck_assert_uint_lt(item_count(), 100);
}
END_TEST

START_TEST(raw_pieces_are_not_split)
{
	submit_one();
	start_server();
	claim(1);
	EXPECT({ "/1/stdout?from=0", "", BODY("a\n\xe9\nb\n\xe9\n\xc3") });
	ck_assert_str_eq(output("'stream':'stdout','raw':true"), "worker: a\n\xe9\nb\n\xe9\n\xc3");
	ck_assert_uint_eq(item_count(), 1);
}
END_TEST

static size_t received;
static bool replied;

static void
count_bytes(void *context, json_t *item)
{
	(void)context;
	received += json_string_length(json_object_get(item, "data"));
}

static void
note_reply(void *context, int error, json_t *value)
{
	(void)context, (void)value;
	ck_assert_int_eq(error, ZKQ_OK);
	replied = true;
}

/* Each dispatch delivers at most one read, so a consumer that is slow to dispatch slows the download. */
START_TEST(large_output_is_not_buffered)
{
	static char body[8 << 20];

	submit_one();
	start_server();
	claim(1);
	memset(body, 'x', sizeof body);
	EXPECT({ "/1/stdout?from=0", "", body, .len = sizeof body });
	zkq_call_json(handle, "task.output", json_pack("{ss ss}", "id", id, "stream", "stdout"), count_bytes,
	    note_reply, NULL, NULL);
	while (!replied) {
		const size_t before = received;

		zkq_dispatch(handle);
		ck_assert_uint_le(received - before, 128 * 1024);
	}
	ck_assert_uint_eq(received, sizeof body);
}
END_TEST

/* Reads the output without a timeout. Returns how many virtual seconds that takes. */
static int64_t
time_download(const char *source)
{
	const int64_t began_ms = link_now_ms();

	ck_assert_int_eq(invoke("task.output", "{'id':'%s'}", id), ZKQ_OK);
	ck_assert_str_eq(get_string(reply, "source"), source);
	return (link_now_ms() - began_ms) / 1000;
}

START_TEST(download_outlasts_silence)
{
	start_server();
	make_ended(6, 0, 0);
	EXPECT({ "/1/stdout?from=0", "", BODY("half"), .breaks = true, .silence_ms = 300000 },
	    { "/1/stdout?from=4", "", BODY("..a\nb\n") });
	ck_assert_int_ge(time_download("worker"), 300);
	ck_assert_str_eq(items_as("data"), "half ..a\nb\n");
	ck_assert_str_eq(reported_wait, "worker w1 does not respond; waiting to continue the download");
}
END_TEST

START_TEST(dead_worker_is_awaited_once)
{
	start_server();
	make_ended(6, 0, 0);
	EXPECT({ "/1/stdout?from=0", "", BODY("half"), .breaks = true, .silence_ms = INT32_MAX });
	ck_assert_int_lt(time_download("partial"), 400);
	ck_assert_int_lt(time_download("tail"), 10);
}
END_TEST

START_TEST(silence_that_is_not_awaited)
{
	start_server();
	make_ended(4, 0, 0);
	EXPECT({ "/1/stdout?from=0", "", BODY("half"), .breaks = true, .silence_ms = INT32_MAX });
	ck_assert_int_lt(time_download("worker"), 10); /* the tail has the rest */

	ck_assert_int_eq(invoke("task.output", "{'id':'%s','timeout_seconds':60}", id), ZKQ_OK);
	ck_assert(get_bool(json_object_get(reply, "incomplete"), "retry_safe"));

	zkq_close(handle);
	handle = open_handle(NULL);
	ck_assert_int_lt(time_download("tail"), 10); /* the worker has never responded, as behind a firewall */
	ck_assert(!get_bool(json_object_get(reply, "incomplete"), "retry_safe"));
	ck_assert_str_eq(reported_wait, "");
}
END_TEST

int
main(void)
{
	return RUN_TESTS("output", running_task, unknown_task, short_output, whole_result_ends_the_handshake,
	    masked_text_is_never_delivered, short_file_is_incomplete, lost_task, cancelled_while_waiting,
	    only_the_tail_is_left, tail_completes_a_download, worker_dropped_output, follow_across_attempts,
	    resume_requires_the_same_beginning, resume_reports_output_that_is_gone,
	    resume_counts_the_attempts_that_are_gone, waiting_task_is_not_searched_for, follow_misses_an_attempt,
	    follow_one_attempt, frames_across_connections, timestamps_across_connections, pieces_end_between_characters,
	    alternating_lines_need_few_items, raw_pieces_are_not_split, large_output_is_not_buffered,
	    download_outlasts_silence, dead_worker_is_awaited_once, silence_that_is_not_awaited);
}
