/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq notify: delivers the events on its standard input by mail or to a webhook. The tasks that --notify creates run
 * this command, as the queue's user, so it needs neither ZooKeeper nor an access key. The task retries a failure,
 * unless the exit code is EXIT_DATA.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/members.h"
#include "base/words.h"
#include "cli/common/cli.h"
#include "cli/notify/sender.h"
#include "cli/notify/text.h"
#include "cli/notify/webhook.h"
#include "core/util/alloc.h"

/* subject bytes per encoded word, so that a header line fits into 76 columns (RFC 2047) */
#define ENCODED_WORD_BYTES 15
#define ID_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

static bool test, dry_run;
static const char *console_url;

static const struct option_row options[] = {
	{ .name = "test", .kind = OPTION_FLAG, .into = &test, .help = "send a test message, and read no events" },
	{ .name = "dry-run", .kind = OPTION_FLAG, .into = &dry_run, .help = "print the message instead of sending it" },
	{ .name = "console-url",
	    .argument = "URL",
	    .kind = OPTION_TEXT,
	    .into = &console_url,
	    .last_wins = true,
	    .help = "link to the web console at this address" },
	{ 0 },
};

/* ---- mail ---- */

static void
write_subject(FILE *out, const char *subject)
{
	const unsigned char *at = (const unsigned char *)subject;

	while (*at && *at < 0x80)
		at++;

	/* A mail reader would decode "=?" in a plain subject. */
	if (!*at && !strstr(subject, "=?")) {
		print_format(out, "Subject: %s\n", subject);
		return;
	}

	/* An encoded word must not end before a continuation byte of UTF-8. */
	print_format(out, "Subject:");
	for (at = (const unsigned char *)subject; *at;) {
		print_format(out, " =?utf-8?q?");
		for (int i = 0; *at && (i < ENCODED_WORD_BYTES || (*at & 0xc0) == 0x80); i++)
			print_format(out, "=%02X", *at++);
		print_format(out, "?=\n");
	}
}

static int
send_mail(const char *address, const char *id, const json_t *events)
{
	/* -odi delivers in the foreground: a process that outlived this one would be killed with the task. */
	const char *const argv[] = { "sendmail", "-i", "-odi", "--", address, NULL };
	FILE *mail = dry_run ? stdout : sender_open_file();
	char *subject = notification_subject(events);
	char *body = notification_body(events, console_url);

	print_format(mail, "To: %s\n", address);
	write_subject(mail, subject);
	print_format(mail,
	    "Message-ID: <%s@zkq>\nAuto-Submitted: auto-generated\nMIME-Version: 1.0\n"
	    "Content-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\n\n",
	    id);
	fwrite(body, 1, strlen(body), mail);
	free(body);
	free(subject);
	if (dry_run)
		return EXIT_OK;

	const int code = sender_run(argv, mail, stderr, "a mail transfer agent such as postfix or msmtp-mta");
	if (code == EXIT_TEMPORARY && prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1)
		cli_message(
		    "note: set-user-ID programs, which postfix and exim need, are disabled here; see zkq-notify(1)");
	fclose(mail);
	return code;
}

/* ---- webhooks ---- */

static int
send_to_webhook(const char *url, const char *id, json_t *events)
{
	/* Without "parse", Slack would turn each URL and each name such as run.sh into a link. */
	json_auto_t *message = json_pack("{ss sO ss}", "id", id, "events", events, "parse", "none");
	FILE *file = dry_run ? stdout : sender_open_file();
	char *text = notification_chat_text(events, console_url);

	put_string(message, "text", text);
	free(text);
	json_dumpf(message, file, JSON_COMPACT | JSON_REAL_PRECISION(15));
	fputc('\n', file);
	if (dry_run)
		return EXIT_OK;

	const int code = webhook_post(url, id, file, test);
	fclose(file);
	return code;
}

/* ---- the command ---- */

/* Returns the address in a target, or NULL if the target is not for mail. */
static const char *
find_address(const char *target)
{
	return has_prefix(target, "mailto:") ? target + strlen("mailto:") : NULL;
}

/* Rejects whatever could add a header or a recipient, or that sendmail takes for an option, a program or a file. */
static bool
is_valid_target(const char *target)
{
	const char *address = find_address(target);

	for (const char *at = target; *at; at++)
		if ((unsigned char)*at <= ' ' || *at == 0x7f)
			return false;
	if (address)
		return address[0] && !strchr("-|/@", address[0]) && !strpbrk(address, "\"\\,;<>()?");
	return has_prefix(target, "https://") || has_prefix(target, "http://");
}

/* Returns 0, or the exit code after printing an error. */
static int
read_events(json_t *events)
{
	json_error_t error;

	for (int next; (next = getchar()) != EOF;) {
		if (next == '\n')
			continue;
		ungetc(next, stdin);
		json_t *event = json_loadf(stdin, JSON_DISABLE_EOF_CHECK, &error);
		if (event)
			add_value(events, event);
		if (!json_is_object(event))
			return cli_fail(EXIT_DATA, "Invalid", NULL, true,
			    "standard input: expected one JSON object for each event: %s",
			    event ? "found an array" : error.text);
	}

	if (json_array_size(events) == 0)
		return cli_fail(EXIT_DATA, "Invalid", NULL, true,
		    "no event on standard input; --test sends a test message");
	return EXIT_OK;
}

/* Returns the new id of the message. All attempts of a task use the same one, so a receiver can drop duplicates. */
static char *
make_message_id(void)
{
	const char *task_id = getenv("ZKQ_ID");

	if (task_id && *task_id && strspn(task_id, ID_CHARACTERS) == strlen(task_id))
		return xstrdup(task_id);
	return xasprintf("manual.%lld.%d", (long long)cli_wall(), getpid());
}

static int
deliver(const char *target, json_t *events)
{
	const char *address = find_address(target);
	char *id = make_message_id();
	const int code = address ? send_mail(address, id, events) : send_to_webhook(target, id, events);

	if (code == EXIT_OK && !dry_run && !settings.quiet)
		cli_message("message %s was passed to %s", id, address ? "sendmail" : "the webhook");
	free(id);
	return code;
}

static int
cmd_notify(int argc, char **argv)
{
	if (argc != 1)
		return cli_usage("expected one target: mailto:ADDRESS or https://URL");
	if (!is_valid_target(argv[0]))
		return cli_usage(
		    "'%s' is not a target: expected mailto:ADDRESS with one address, or an http:// or https:// URL",
		    argv[0]);
	if (!test && isatty(STDIN_FILENO))
		return cli_usage("events are expected on standard input; --test sends a test message");

	char *target = xstrdup(argv[0]);
	memset(argv[0], '*', strlen(target)); /* hides the URL from ps(1) */

	json_auto_t *events = json_array();
	int code = EXIT_OK;
	if (test)
		add_value(events, json_pack("{ss ss}", "event", "test", "name", "test"));
	else
		code = read_events(events);
	if (code == EXIT_OK)
		code = deliver(target, events);
	free(target);
	return code;
}

const struct command command_notify = {
	.name = "notify",
	.about = "send a notification by mail or to a webhook",
	.usage = "zkq notify [OPTIONS] mailto:ADDRESS|https://URL",
	.examples = "zkq run -- zkq notify --test mailto:ops@example.org",
	.notes = "Workers run this command for --notify. It reads events as JSON lines from standard input. The "
		 "example tests a target from a worker.",
	.options = options,
	.local = true,
	.run = cmd_notify,
};
