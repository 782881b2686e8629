/* SPDX-License-Identifier: Apache-2.0 */
/* zkq ping: checks whether the cluster answers and a dispatcher leads. */
#include "config.h"

#include <sys/param.h>
#include <unistd.h>

#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/words.h"
#include "cli/common/call.h"

static int64_t wait_ms; /* 0 = do not wait */

static const struct option_row rows[] = {
	{ .letter = 'w',
	    .name = "wait",
	    .argument = "TIME",
	    .bare = "5m",
	    .kind = OPTION_TIME,
	    .into = &wait_ms,
	    .min = 1,
	    .max = INT_MAX,
	    .last_wins = true,
	    .help = "wait until the cluster is ready (default: 5m)" },
	{ 0 },
};

static void
print_status(const json_t *reply)
{
	const char *server = get_string(reply, "server");
	const char *host = get_string(reply, "leader_host");
	const int64_t age_ms = cli_wall() - get_time(reply, "candidate_since");
	const int64_t count = get_count(reply, "candidates");
	char time[DURATION_SIZE];

	print_out("ZooKeeper %s: %.1f ms, session timeout %s\n", server ? server : settings.zk,
	    get_real(reply, "round_trip_ms"), duration_exact(get_ms(reply, "session_timeout_seconds", 0), time));
	if (count == 0)
		return;
	print_out("leader ");
	terminal_print(get_string_or(reply, "leader", "?"));
	if (host) {
		print_out(" on ");
		terminal_print(host);
	}

	print_out(", connected for %s; %lld dispatcher%s\n", duration_short(MAX(age_ms, 0), time), (long long)count,
	    plural(count));
	if (wait_ms && isatty(STDOUT_FILENO))
		print_out("Next: zkq run -- uname -a\n");
}

static void
on_waiting(void *context, json_t *item)
{
	if (!settings.quiet)
		cli_message("waiting: %s", print_advice(get_string(item, "message")));
}

static int
cmd_ping(int argc, char **argv)
{
	json_t *request = json_object();
	json_t *reply;
	char time[DURATION_SIZE];

	put_ms(request, "wait_seconds", wait_ms);
	if (cli_try("cluster.ping", request, on_waiting, NULL, &reply) != ZKQ_OK)
		return cli_report(reply);

	const bool ready = get_bool(reply, "ready");
	if (!ready && wait_ms)
		return cli_fail_timeout(NULL, "not ready within %s: %s", duration_exact(wait_ms, time),
		    print_advice(get_string(reply, "message")));
	if (settings.json)
		cli_print_json(reply);
	else if (!settings.quiet)
		print_status(reply);
	if (!ready)
		cli_message("not ready: %s", print_advice(get_string(reply, "message")));
	return ready ? EXIT_OK : EXIT_UNAVAILABLE;
}

const struct command command_ping = {
	.name = "ping",
	.about = "check that ZooKeeper responds and a dispatcher is the leader",
	.usage = "zkq ping [--wait[=TIME]] [OPTIONS]",
	.everyday = "Options: wait zk json",
	.examples = "zkq ping\n"
		    "zkq ping --wait=1m",
	.options = rows,
	.reads = true,
	.operand = "",
	.run = cmd_ping,
};
