/* SPDX-License-Identifier: Apache-2.0 */
/* zkq worker list and show: workers, their slots and load. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf.h"
#include "base/duration.h"
#include "base/exit_codes.h"
#include "base/memory.h"
#include "base/size.h"
#include "cli/common/cli.h"
#include "cli/common/listing.h"
#include "cli/common/task_info.h"

static const struct table_column columns[] = {
	{ .title = "WORKER", .field = "name" },
	{ .title = "STATE", .field = "state" },
	{ .title = "SLOTS", .field = "slots", .right = true },
	{ .title = "CLAIMS", .field = "claims", .right = true, .drop = 8 },
	{ .title = "LOAD", .field = "load", .right = true, .drop = 6 },
	{ .title = "MEM", .field = "mem", .right = true, .drop = 4 },
	{ .title = "DISK FREE", .field = "disk", .right = true, .drop = 5 },
	{ .title = "REPORTED", .field = "reported", .right = true, .drop = 7 },
	{ .title = "AGE", .field = "age", .right = true, .drop = 3 },
	{ .title = "VERSION", .field = "version", .drop = 1 },
	{ .title = "HOST", .field = "host", .drop = 2 },
	{ .title = "QUEUES", .field = "queues" },
	{ .title = "NOTE", .field = "note" },
	{ .title = "LOG", .field = "log", .extra = true },
	{ .title = "RESOURCES", .field = "resources", .extra = true },
	{ .title = "LABELS", .field = "labels", .extra = true },
};

#define COLUMNS ((int)(sizeof columns / sizeof columns[0]))

static struct listing listing;

/* Of each worker that is drained: what its note says. */
static struct drained {
	struct drained *next;
	char name[80], mode[16], by[64], reason[128];
	bool leave, shown;
	int64_t since_ms;
} * drained;

static void
on_drain(void *context, const struct zkq_drain_info *info)
{
	struct drained *one = memory_new(sizeof *one);

	snprintf(one->name, sizeof one->name, "%s", info->worker);
	snprintf(one->mode, sizeof one->mode, "%s", info->mode);
	snprintf(one->by, sizeof one->by, "%s", info->by ? info->by : "somebody");
	snprintf(one->reason, sizeof one->reason, "%s", info->reason ? info->reason : "");
	one->leave = info->leave;
	one->since_ms = info->since_ms;
	one->next = drained;
	drained = one;
}

static struct drained *
drain_of(const char *name)
{
	struct drained *one = drained;

	while (one && strcmp(one->name, name) != 0)
		one = one->next;
	return one;
}

static void
add_drain_json(struct jsonout *json, const struct drained *drain)
{
	jsonout_object(json, "drain");
	jsonout_string(json, "mode", drain->mode);
	jsonout_string(json, "then", drain->leave ? "exit" : "stay");
	jsonout_string(json, "by", drain->by);
	if (drain->reason[0])
		jsonout_string(json, "reason", drain->reason);
	jsonout_time(json, "since", drain->since_ms);
	jsonout_end(json);
}

static void
add_absent_json(struct jsonout *json, const struct drained *drain)
{
	jsonout_object(json, NULL);
	jsonout_string(json, "name", drain->name);
	jsonout_string(json, "state", "absent");
	add_drain_json(json, drain);
	jsonout_end(json);
}

static void
add_json(struct jsonout *json, const struct zkq_worker_info *info)
{
	jsonout_object(json, NULL);
	jsonout_string(json, "name", info->name);
	jsonout_string(json, "state", info->state);
	if (info->unfit)
		jsonout_string(json, "unfit", info->unfit);
	if (info->failing)
		jsonout_string(json, "failing", info->failing);
	if (info->unserved)
		jsonout_string(json, "unserved", info->unserved);
	if (info->unenforced)
		jsonout_string(json, "unenforced", info->unenforced);
	if (drain_of(info->name))
		add_drain_json(json, drain_of(info->name));
	jsonout_number(json, "slots", info->slots);
	jsonout_real(json, "slots_used", info->slots_used);
	jsonout_number(json, "running", info->running);
	jsonout_number(json, "claims", info->claims);
	if (info->host)
		jsonout_string(json, "host", info->host);
	if (info->version)
		jsonout_string(json, "version", info->version);
	if (info->log)
		jsonout_string(json, "log", info->log);
	if (info->queues)
		jsonout_string(json, "queues", info->queues);
	if (info->labels)
		jsonout_string(json, "labels", info->labels);
	jsonout_object(json, "resources");
	for (int i = 0; i < info->resource_count; i++) {
		jsonout_object(json, info->resources[i].name);
		jsonout_real(json, "all", info->resources[i].all);
		jsonout_real(json, "free", info->resources[i].free);
		jsonout_end(json);
	}
	jsonout_end(json);
	if (info->load1 >= 0)
		jsonout_real(json, "load1", info->load1);
	if (info->mem_total_bytes)
		jsonout_number(json, "mem_total_bytes", (int64_t)info->mem_total_bytes);
	if (info->mem_total_bytes)
		jsonout_number(json, "mem_free_bytes", (int64_t)info->mem_free_bytes);
	if (info->disk_free_bytes)
		jsonout_number(json, "disk_free_bytes", (int64_t)info->disk_free_bytes);
	if (info->reported_ms >= 0)
		jsonout_seconds(json, "reported_seconds", info->reported_ms);
	if (info->since_ms > 0)
		jsonout_time(json, "since", info->since_ms);
	if (info->lost_after_ms > 0)
		jsonout_seconds(json, "lost_after_seconds", info->lost_after_ms);
	jsonout_end(json);
}

/* "drained 5m ago by anna@desk3: new disk" */
static void
drain_note(const struct drained *drain, char *note, size_t size)
{
	char ago[DURATION_SIZE];

	snprintf(note, size, "drained %s ago by %s%s%s%s", task_info_age(drain->since_ms, ago), drain->by,
	    drain->reason[0] ? ": " : "", drain->reason, drain->leave ? "; then it ends" : "");
}

/* "gpu 1/2, mem 3.0 GiB/12 GiB": what its tasks take, and all. taken: only where they do. */
static void
resources_of(const struct zkq_worker_info *info, bool taken, char *text, size_t size)
{
	size_t len = 0;

	text[0] = '\0';
	for (int i = 0; i < info->resource_count && len < size; i++) {
		const struct zkq_resource *one = &info->resources[i];
		char used_size[SIZE_TEXT], all_size[SIZE_TEXT];
		double used = one->all - one->free;
		int more;

		if (taken && used <= 0)
			continue;
		if (strcmp(one->name, "mem") == 0)
			more = snprintf(text + len, size - len, "%s%s %s/%s", len ? ", " : "", one->name,
			    size_short(used > 0 ? (uint64_t)used : 0, used_size),
			    size_short((uint64_t)one->all, all_size));
		else
			more =
			    snprintf(text + len, size - len, "%s%s %g/%g", len ? ", " : "", one->name, used, one->all);
		len += more > 0 ? (size_t)more : 0;
	}
}

/* Why it takes nothing, or what its tasks take beside slots. */
static void
note_of(const struct zkq_worker_info *info, char *note, size_t size)
{
	char after[DURATION_SIZE];

	struct drained *drain = drain_of(info->name);

	note[0] = '\0';
	if (drain)
		drain->shown = true;
	if (drain && strcmp(info->state, "lost") != 0)
		drain_note(drain, note, size);
	else if (strcmp(info->state, "draining") == 0)
		snprintf(note, size, "takes no new tasks");
	else if (strcmp(info->state, "degraded") == 0)
		snprintf(note, size, "%s: takes no new tasks", info->unfit ? info->unfit : "?");
	else if (strcmp(info->state, "lost") == 0 && info->unfit)
		snprintf(note, size, "%s: its claims stay", info->unfit);
	else if (strcmp(info->state, "lost") == 0 && info->claims && info->lost_after_ms)
		snprintf(note, size, "session gone; its %d claim%s to other workers after %s", info->claims,
		    info->claims == 1 ? " goes" : "s go", duration_short(info->lost_after_ms, after));
	else if (strcmp(info->state, "lost") == 0)
		snprintf(note, size, "session gone");
	else if (info->failing)
		snprintf(note, size, "tasks of queue %s keep failing here", info->failing);
	else if (info->unserved)
		snprintf(note, size, "does not serve %s", info->unserved);
	else
		resources_of(info, true, note, size);
}

static void
on_worker(void *context, const struct zkq_worker_info *info)
{
	char slots[32], claims[16], load[32], memory[16], disk[SIZE_TEXT], reported[DURATION_SIZE], age[DURATION_SIZE];
	char note[320], resources[1024];
	bool lost = strcmp(info->state, "lost") == 0;

	if (settings.json) {
		if (drain_of(info->name))
			drain_of(info->name)->shown = true;
		add_json(&listing.json, info);
		return;
	}
	snprintf(slots, sizeof slots, "%g/%d", info->slots_used, info->slots);
	snprintf(claims, sizeof claims, "%d", info->claims);
	snprintf(load, sizeof load, "%.1f", info->load1);
	if (info->mem_total_bytes)
		snprintf(memory, sizeof memory, "%.0f%%",
		    100.0 - 100.0 * (double)info->mem_free_bytes / (double)info->mem_total_bytes);
	note_of(info, note, sizeof note);
	resources_of(info, false, resources, sizeof resources);
	table_row(listing.table,
	    (const char *[COLUMNS]){ info->name, info->state, lost ? NULL : slots, claims,
		info->load1 < 0 || lost ? NULL : load, info->mem_total_bytes && !lost ? memory : NULL,
		info->disk_free_bytes && !lost ? size_short(info->disk_free_bytes, disk) : NULL,
		info->reported_ms < 0 ? NULL : duration_age(info->reported_ms, reported),
		task_info_age(info->since_ms, age), info->version, info->host, info->queues, note, info->log,
		resources[0] ? resources : NULL, info->labels });
	table_color(listing.table, 1, lost ? 31 : strcmp(info->state, "up") == 0 ? 32 : 33);
}

/* Those that are not there now: when they are, they will take nothing. */
static void
add_absent_workers(void)
{
	char note[320];

	for (struct drained *one = drained, *next; one; one = next) {
		next = one->next;
		if (!one->shown && !settings.json) {
			drain_note(one, note, sizeof note);
			table_row(listing.table, (const char *[COLUMNS]){ one->name, "absent", [12] = note });
		} else if (settings.json && !one->shown) {
			add_absent_json(&listing.json, one);
		}
		free(one);
	}
	drained = NULL;
}

static int
fetch_workers(struct zkq *handle)
{
	int error = zkq_drains_sync(handle, cli_left(), on_drain, NULL);

	if (error == ZKQ_OK)
		error = zkq_workers_sync(handle, cli_left(), on_worker, NULL);
	if (error == ZKQ_OK)
		add_absent_workers();
	return error;
}

static int
cmd_worker_list(int argc, char **argv)
{
	char daemon[CLI_DAEMON_OPTIONS], none[CLI_DAEMON_OPTIONS + 64];

	snprintf(none, sizeof none, "no workers yet; on a worker's host: zkq-worker %s", cli_daemon_options(daemon));
	return listing_run(&listing, "zkq.worker.list/1", columns, COLUMNS, fetch_workers, none);
}

/* ---- zkq worker show ---- */

struct worker_search {
	struct nearest nearest; /* its member wanted is the name of the worker */
	int found;              /* a lost incarnation may be listed beside the current one */
};

static void
print_field(const char *label, const char *value)
{
	if (!value || !*value)
		return;
	printf("%-10s", label);
	terminal_print(value);
	putchar('\n');
}

static void
print_worker(const struct zkq_worker_info *info)
{
	char text[1024], time[32], sizes[2][SIZE_TEXT];

	print_field("Worker", info->name);
	print_field("State", info->state);
	note_of(info, text, sizeof text);
	print_field("Note", text);
	print_field("Host", info->host);
	print_field("Version", info->version);
	print_field("Since", info->since_ms > 0 ? task_info_time(info->since_ms, time) : NULL);
	print_field("Queues", info->queues);
	print_field("Users", info->users);
	print_field("Unserved", info->unserved);
	print_field("Warning", info->unenforced);
	print_field("Labels", info->labels);
	resources_of(info, false, text, sizeof text);
	print_field("Resources", text);
	print_field("Output", info->log);
	printf("%-10s%g of %d in use\n", "Slots", info->slots_used, info->slots);
	if (info->load1 >= 0)
		printf("%-10s%.1f\n", "Load", info->load1);
	if (info->mem_total_bytes)
		printf("%-10s%s of %s free\n", "Memory", size_short(info->mem_free_bytes, sizes[0]),
		    size_short(info->mem_total_bytes, sizes[1]));
	if (info->disk_free_bytes)
		printf("%-10s%s free\n", "Disk", size_short(info->disk_free_bytes, sizes[0]));
	if (info->reported_ms >= 0)
		printf("%-10s%s ago\n", "Reported", duration_age(info->reported_ms, time));
	printf("%-10s%d assigned, %d running; see 'zkq status -W %s'\n", "Tasks", info->claims, info->running,
	    info->name);
}

static void
on_shown_worker(void *context, const struct zkq_worker_info *info)
{
	struct worker_search *search = context;

	nearest_consider(&search->nearest, info->name);
	if (strcmp(info->name, search->nearest.wanted) != 0)
		return;
	if (settings.json) {
		add_json(&listing.json, info);
	} else {
		if (search->found)
			putchar('\n');
		print_worker(info);
	}
	search->found++;
}

static void
show_absent_worker(const struct drained *drain)
{
	char note[320];

	if (settings.json) {
		add_absent_json(&listing.json, drain);
		return;
	}
	drain_note(drain, note, sizeof note);
	print_field("Worker", drain->name);
	print_field("State", "absent");
	print_field("Note", note);
}

static int
cmd_worker_show(int argc, char **argv)
{
	struct worker_search search = { .nearest.wanted = argv[0] };
	struct zkq *handle;
	int code = cli_check_worker(argv[0]);

	if (code == 0)
		code = cli_open(&handle, true);
	if (code)
		return code;
	if (settings.json)
		task_info_json_begin(&listing.json, "zkq.worker.show/1");
	int error = zkq_drains_sync(handle, cli_left(), on_drain, NULL);
	if (error == ZKQ_OK)
		error = zkq_workers_sync(handle, cli_left(), on_shown_worker, &search);
	if (error == ZKQ_OK && !search.found && drain_of(argv[0])) {
		show_absent_worker(drain_of(argv[0]));
		search.found++;
	}
	if (settings.json) {
		jsonout_end(&listing.json);
		task_info_json_finish(&listing.json, error == ZKQ_OK && search.found);
	}
	if (error != ZKQ_OK)
		code = cli_fail_error(error, NULL, NULL);
	else if (!search.found && search.nearest.name[0])
		code = cli_fail(EXIT_NO, "NotFound", NULL, true, "%s: no such worker; is '%s' meant?", argv[0],
		    search.nearest.name);
	else if (!search.found)
		code = cli_fail(EXIT_NO, "NotFound", NULL, true, "%s: no such worker; see 'zkq worker list'", argv[0]);
	zkq_close(handle);
	return code;
}

const struct command command_worker_show = {
	.name = "worker show",
	.program = "zkq worker",
	.about = "show everything about a worker",
	.usage = "zkq worker show [OPTIONS] WORKER",
	.reads = true,
	.operand = "worker",
	.run = cmd_worker_show,
};

const struct command command_worker_list = {
	.name = "worker list",
	.program = "zkq worker",
	.about = "list workers with their state, slots and load",
	.usage = "zkq worker list [OPTIONS]",
	.reads = true,
	.lists = true,
	.operand = "",
	.run = cmd_worker_list,
};
