/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zkq notify: delivers the events on its standard input by mail or to a webhook. The tasks that --notify creates run
 * this command, as the queue's user, so it needs neither ZooKeeper nor an access key. A failure is retried by the task.
 */
#include "config.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/members.h"
#include "base/words.h"
#include "cli/common/cli.h"
#include "cli/notify/text.h"
#include "core/util/alloc.h"

#define DELIVERY_TIMEOUT_S 60 /* longer than the greeting delay of a mail server */
/* subject bytes per encoded word, so that a header line fits into 76 columns (RFC 2047) */
#define ENCODED_WORD_BYTES 15
#define REPLY_SHOWN_BYTES 500 /* enough for the error of a chat service, but not for a whole web page */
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

/* ---- running sendmail and curl ---- */

/* Returns a file in memory that child processes inherit. Unlike a pipe, it can be written before they start. */
static FILE *
open_memory_file(void)
{
	return xcheck(fdopen(memfd_create("zkq-notify", 0), "w+"));
}

/* The signal only has to interrupt waitpid(). */
static void
on_alarm(int number)
{
}

/* Runs a program with input as its standard input. Returns 0, or the exit code after printing an error. */
static int
run_program(const char *const *argv, FILE *input, FILE *output, const char *package)
{
	posix_spawn_file_actions_t actions;
	char path[PATH_MAX];
	int status;
	pid_t pid;

	/* Only root usually has the directory of sendmail in its PATH. */
	if (!cli_in_path(argv[0], path))
		snprintf(path, sizeof path, "/usr/sbin/%s", argv[0]);
	if (fflush(input) != 0)
		out_of_memory();
	rewind(input);

	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, fileno(input), STDIN_FILENO);
	posix_spawn_file_actions_adddup2(&actions, fileno(output), STDOUT_FILENO);
	const int error = posix_spawn(&pid, path, &actions, NULL, (char *const *)argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	if (error)
		return cli_fail(EXIT_UNAVAILABLE, "NotInstalled", NULL, true,
		    "cannot run %s: %s; install %s on this machine", argv[0], strerror(error), package);

	sigaction(SIGALRM, &(struct sigaction){ .sa_handler = on_alarm }, NULL);
	alarm(DELIVERY_TIMEOUT_S);
	if (waitpid(pid, &status, 0) != pid) {
		kill(pid, SIGKILL);
		return cli_fail(EXIT_TEMPORARY, "Timeout", NULL, true,
		    "%s has not finished within %d s; the message may not have been delivered", argv[0],
		    DELIVERY_TIMEOUT_S);
	}

	if (status != 0)
		return cli_fail(EXIT_TEMPORARY, "NotDelivered", NULL, true,
		    "not delivered: %s has failed with exit status %d", argv[0],
		    WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_SIGNAL + WTERMSIG(status));
	return EXIT_OK;
}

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
send_mail(const char *address, const char *id, const char *subject, const char *body)
{
	/* -odi delivers in the foreground: a process that outlived this one would be killed with the task. */
	const char *const argv[] = { "sendmail", "-i", "-odi", "--", address, NULL };
	FILE *mail = dry_run ? stdout : open_memory_file();

	print_format(mail, "To: %s\n", address);
	write_subject(mail, subject);
	print_format(mail,
	    "Message-ID: <%s@zkq>\nAuto-Submitted: auto-generated\nMIME-Version: 1.0\n"
	    "Content-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\n\n",
	    id);
	fwrite(body, 1, strlen(body), mail);
	if (dry_run)
		return EXIT_OK;

	const int code = run_program(argv, mail, stderr, "a mail transfer agent such as postfix or msmtp-mta");
	if (code == EXIT_TEMPORARY && prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1)
		cli_message(
		    "note: set-user-ID programs, which postfix and exim need, are disabled here; see zkq-notify(1)");
	fclose(mail);
	return code;
}

/* ---- webhooks ---- */

/*
 * Neutralizes chat markup in place, so that task output cannot end the code block or mention a whole channel, as in
 * "<!channel>".
 */
static void
disarm_markup(char *text)
{
	for (char *at = text; *at; at++)
		if (*at == '`')
			*at = '\'';
		else if (*at == '<' && at[1] && strchr("!@#", at[1]))
			*at = '(';
}

/* Some services reject a message in the body of a reply with status 200. Only the user can interpret that. */
static void
print_reply(FILE *reply)
{
	char text[REPLY_SHOWN_BYTES + 1] = "";
	const ssize_t len = pread(fileno(reply), text, REPLY_SHOWN_BYTES, 0);

	for (ssize_t i = 0; i < len; i++)
		if ((unsigned char)text[i] < ' ')
			text[i] = ' ';
	if (len > 0)
		cli_message("the webhook has replied: %s%s", text, len == REPLY_SHOWN_BYTES ? "..." : "");
}

/* Returns 0 if the answer has a status of 2xx, or else the exit code after printing an error. */
static int
post_json(const char *url, const char *id, FILE *body)
{
	FILE *config = open_memory_file();
	FILE *answer = open_memory_file();
	FILE *reply = open_memory_file();
	char config_path[32];
	char reply_path[32] = "/dev/null";
	char status[4] = "";
	const char *const argv[] = { "curl", "--disable", "--silent", "--show-error", "--globoff", "--output",
		reply_path, "--write-out", "%{http_code}", "--header", "Content-Type: application/json", "--header",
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
	if (test)
		snprintf(reply_path, sizeof reply_path, "/dev/fd/%d", fileno(reply));

	int code = run_program(argv, body, answer, "curl");
	print_reply(reply);
	if (code == EXIT_OK && (pread(fileno(answer), status, 3, 0) != 3 || status[0] != '2'))
		code = cli_fail(EXIT_TEMPORARY, "NotDelivered", NULL, true,
		    "not delivered: the webhook has answered with HTTP status %s; check its URL", status);
	fclose(config);
	fclose(answer);
	fclose(reply);
	return code;
}

static int
send_to_webhook(const char *url, const char *id, char *subject, char *body, json_t *events)
{
	json_auto_t *message = json_pack("{ss sO}", "id", id, "events", events);
	FILE *file = dry_run ? stdout : open_memory_file();

	disarm_markup(subject);
	disarm_markup(body);
	put_format(message, "text", "%s\n```\n%s```", subject, body);
	json_dumpf(message, file, JSON_COMPACT | JSON_REAL_PRECISION(15));
	fputc('\n', file);
	if (dry_run)
		return EXIT_OK;

	const int code = post_json(url, id, file);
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
	char *subject = notification_subject(events);
	char *body = notification_body(events, console_url);
	int code;

	if (address)
		code = send_mail(address, id, subject, body);
	else
		code = send_to_webhook(target, id, subject, body, events);

	if (code == EXIT_OK && !dry_run && !settings.quiet)
		cli_message("message %s was passed to %s", id, address ? "sendmail" : "the webhook");
	free(body);
	free(subject);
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
