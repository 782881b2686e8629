/* SPDX-License-Identifier: Apache-2.0 */
/*
 * webhook.c: posts a notification with curl, and evaluates the reply; see webhook.h.
 */
#include "config.h"

#include "cli/notify/webhook.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/members.h"
#include "cli/common/cli.h"
#include "cli/notify/sender.h"

#define REPLY_MASKED_BYTES 65536 /* holds any part of the URL that begins within the shown bytes */
#define REPLY_SHOWN_BYTES 500    /* enough for the error of a chat service, but not for a whole web page */
#define SECRET_BYTES_MIN 8       /* shorter parts of a URL are words such as "hooks" */
#define REQUESTS_MAX 3
#define WAIT_MAX_S 180 /* leaves time for the last request within NOTIFY_TIME_LIMIT_MS, the limit of the task */
#define HTTP_GONE 410

struct reply {
	int status;
	int64_t retry_after_s; /* at least 1, or 0 without a valid Retry-After */
	bool reports_error;    /* in its body */
	char text[REPLY_MASKED_BYTES + 1];
};

/* Returns the seconds that a value of Retry-After asks for, but at least 1. Returns 0 if the value is invalid. */
static int64_t
parse_retry_after(const char *value)
{
	/* The three forms of a date in RFC 9110. A space also matches the end of the line. */
	static const char *const forms[] = { " %a, %d %b %Y %T GMT ", " %a, %d-%b-%y %T GMT ", " %a %b %d %T %Y " };
	const char *digits = value + strspn(value, " \t");
	const int64_t now_s = cli_wall() / 1000;
	char *rest;
	const int64_t seconds = strtoll(digits, &rest, 10);

	if (isdigit((unsigned char)*digits) && !rest[strspn(rest, " \t\r\n")])
		return MAX(seconds, 1);
	for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
		struct tm date = { 0 };
		const char *end = strptime(value, forms[i], &date);

		if (end && !*end)
			return MAX(timegm(&date) - now_s, 1);
	}
	return 0;
}

/* Only the last response counts. Before it come those of a proxy, and interim ones. */
static void
read_headers(FILE *headers, struct reply *reply)
{
	static const char name[] = "Retry-After:";
	char *line = NULL;
	size_t size = 0;

	while (getline(&line, &size, headers) > 0) {
		if (sscanf(line, "HTTP/%*s %3d", &reply->status) == 1)
			reply->retry_after_s = 0;
		else if (strncasecmp(line, name, strlen(name)) == 0)
			reply->retry_after_s = parse_retry_after(line + strlen(name));
	}
	free(line);
}

/* Services use 0, 1 or 200 for success, so a code that is not zero does not prove an error. */
static bool
is_error_code(int64_t code)
{
	return code < 0 || code >= 400;
}

/* Many chat services reject a message with status 200, and report that in a JSON object. */
static bool
reports_error(const char *text, size_t len)
{
	json_error_t error;
	json_auto_t *body = parse_json_file(text, len, 0, &error);

	return json_is_false(json_object_get(body, "ok")) || json_is_false(json_object_get(body, "success")) ||
	    is_error_code(get_int(body, "errcode", 0)) || is_error_code(get_int(body, "code", 0));
}

/* An error page often quotes the URL, which is the webhook's credential and must stay out of the task's result. */
static void
mask_url(char *text, const char *url)
{
	static const char separators[] = ":/?&=@#";

	for (const char *part = url; *part; part += strspn(part, separators)) {
		const size_t len = strcspn(part, separators);

		for (char *at = text; len >= SECRET_BYTES_MIN && (at = memmem(at, strlen(at), part, len)); at += len)
			memset(at, '*', len);
		part += len;
	}
}

/* Leaves the start of the body in reply->text, as one line. */
static void
read_body(FILE *body, const char *url, struct reply *reply)
{
	char *whole = NULL;
	const ssize_t whole_len = getdelim(&whole, &(size_t){ 0 }, '\0', body);

	/* Some services quote the whole message before they report their error. */
	reply->reports_error = whole_len > 0 && reports_error(whole, (size_t)whole_len);
	free(whole);
	rewind(body);
	const size_t len = fread(reply->text, 1, REPLY_MASKED_BYTES, body);

	for (size_t i = 0; i < len; i++)
		if ((unsigned char)reply->text[i] < ' ')
			reply->text[i] = ' ';
	mask_url(reply->text, url);
	if (len > REPLY_SHOWN_BYTES)
		strcpy(reply->text + REPLY_SHOWN_BYTES, "...");
}

/* Returns 0 if there is a reply, or else the exit code after printing an error. */
static int
send_request(const char *url, const char *id, FILE *body, struct reply *reply)
{
	FILE *config = sender_open_file();
	FILE *headers = sender_open_file();
	FILE *output = sender_open_file();
	char config_path[32], headers_path[32];
	/* The rate bounds the memory that an endless reply can fill before the timeout. */
	const char *const argv[] = { "curl", "--disable", "--silent", "--show-error", "--globoff", "--limit-rate", "1M",
		"--dump-header", headers_path, "--header", "Content-Type: application/json", "--header",
		"Expect:", "--data-binary", "@-", "--config", config_path, NULL };

	/*
	 * Pass the URL to curl in a configuration file: it is the webhook's credential, and every user can read a
	 * command line.
	 */
	print_format(config, "url = \"");
	for (const char *at = url; *at; at++)
		print_format(config, "%s%c", *at == '"' || *at == '\\' ? "\\" : "", *at);
	print_format(config, "\"\nheader = \"Idempotency-Key: %s\"\n", id);
	fflush(config);
	snprintf(config_path, sizeof config_path, "/dev/fd/%d", fileno(config));
	snprintf(headers_path, sizeof headers_path, "/dev/fd/%d", fileno(headers));

	const int code = sender_run(argv, body, output, "curl");

	*reply = (struct reply){ 0 };
	read_headers(headers, reply);
	rewind(output);
	read_body(output, url, reply);
	fclose(config);
	fclose(headers);
	fclose(output);
	return code;
}

/* Returns whether another request would get the same answer. */
static bool
is_final(const struct reply *reply)
{
	return reply->status / 100 == 2 || reply->status == HTTP_GONE;
}

/* Waits as the reply asks, but at most until deadline_ms of cli_now(). Returns whether that was long enough. */
static bool
follow_retry_after(const struct reply *reply, int64_t deadline_ms)
{
	const int64_t left_ms = deadline_ms - cli_now();
	const int64_t wait_s = MIN(reply->retry_after_s, MAX(left_ms, 0) / 1000);

	cli_message("note: waiting %d s after HTTP status %d with Retry-After", (int)wait_s, reply->status);
	sleep((unsigned)wait_s);
	return wait_s == reply->retry_after_s;
}

int
webhook_post(const char *url, const char *id, FILE *body, bool is_test)
{
	const int64_t deadline_ms = cli_now() + WAIT_MAX_S * 1000;
	struct reply reply;

	/* The last request is followed by a wait too, because the task's next attempt can start within seconds. */
	for (int requests = 0; requests < REQUESTS_MAX; requests++) {
		const int code = send_request(url, id, body, &reply);

		if (code != EXIT_OK)
			return code;
		if (is_final(&reply) || !reply.retry_after_s || is_test || !follow_retry_after(&reply, deadline_ms))
			break;
	}

	/* The list of problems shows one line of the output, so the reply is part of the error. */
	if (reply.status / 100 != 2 || reply.reports_error)
		return cli_fail(is_final(&reply) ? EXIT_DATA : EXIT_TEMPORARY, "NotDelivered", NULL, true,
		    "not delivered: the webhook has %s with HTTP status %d%s%s",
		    is_final(&reply) ? "rejected the message" : "answered", reply.status, *reply.text ? ": " : "",
		    reply.text);
	if (is_test && *reply.text)
		cli_message("the webhook has replied: %s", reply.text);
	return EXIT_OK;
}
