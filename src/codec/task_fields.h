/* SPDX-License-Identifier: Apache-2.0 */
/*
 * task_fields.h: the fields of a task (zkq-task(5)), one row each. The rows define how the codec reads and writes a
 * field, and the option and help text of the zkq command. Their order is that of the JSON and of --help. This header
 * contains only macros, so that the command can include it. There are four kinds of rows:
 *
 * PLAIN(key, TYPE, member, min, max, (codec), option...)
 *     Also declares the member of struct task_spec and passes it to the runner. Use this for a new field.
 * BOUND(key, TYPE, member, min, max, (codec), option...)
 *     The same for a member that is declared in json.h, or in one of its structs.
 * CUSTOM(key, TYPE, convert, (codec), option...)
 *     A field whose TYPE, which may also be SIZE or LIST, applies only to the option. convert is NULL, or the function
 *     in cli/submit/task_options.c that adds one argument of the option to the JSON.
 * INTERNAL(key, (codec))
 *     A field without an option of its own.
 *
 * TYPE is FLAG, INTEGER, DURATION (in milliseconds) or TEXT; min and max apply to INTEGER and DURATION. (codec) holds
 * members of struct field (json_fields.h); it is empty in a CUSTOM row if the functions of an earlier row cover the
 * field. option holds members of struct option_row (base/options.h); a preset only appears in the help.
 */
#pragma once

#define TASK_DURATION_MAX 1000000000000
#define TASK_RETRIES_MAX 1000

/* clang-format off */
#define TASK_FIELDS(PLAIN, BOUND, CUSTOM, INTERNAL) \
	INTERNAL("argv", (.write = write_argv, .read = read_argv)) \
	INTERNAL("noop", (MEMBER(FIELD_BOOL, noop))) \
	PLAIN("name", TEXT, name, 0, 0, \
	    (.ok = name_ok, .phrase = "must be at most 128 bytes without control characters"), \
	    .letter = 'n', .name = "name", .argument = "TEXT", .help = "label shown in lists (base name of COMMAND)") \
	INTERNAL("by", (MEMBER(FIELD_STRING, by))) \
	INTERNAL("at", (.write = write_submitted, .read = read_submitted)) \
	CUSTOM("cwd", TEXT, add_directory, \
	    (MEMBER(FIELD_STRING, cwd), .ok = cwd_ok, .phrase = "must be an absolute path of at most 4095 bytes"), \
	    .letter = 'C', .name = "chdir", .argument = "DIR", \
	    .help = "working directory on the worker: an absolute path,\n" \
		    "or . for the current one (the task user's home)") \
	CUSTOM("env", LIST, add_variable, (.write = write_env, .read = read_env), \
	    .letter = 'e', .name = "env", .argument = "NAME[=VALUE]", \
	    .help = "set a variable; without a value, pass your own") \
	CUSTOM("secrets", LIST, add_words, (.write = write_secrets, .read = read_secrets), \
	    .name = "secret", .argument = "NAME", \
	    .help = "set the variable NAME to the secret that the\nworker has for the queue") \
	PLAIN("image", TEXT, image, 0, 0, (.ok = image_ok, .phrase = IMAGE_PHRASE), \
	    .name = "image", .argument = "NAME", .help = "run the command in a container of this image") \
	CUSTOM("stdin", TEXT, add_input_file, (.write = write_input, .read = read_input), \
	    .letter = 'i', .name = "stdin", .argument = "FILE", \
	    .help = "standard input, at most 64 KiB; '-' is your own") \
	INTERNAL("files_base64", (.write = write_files, .read = read_files)) \
	INTERNAL("script", (MEMBER(FIELD_BOOL, script))) \
	CUSTOM("return", LIST, add_word, (.write = write_returns, .read = read_returns), \
	    .name = "return", .argument = "GLOB", .help = "keep the files that match, for zkq run and zkq get") \
	PLAIN("stdout", TEXT, stdout_path, 0, 0, (.ok = output_path_ok, .phrase = OUTPUT_PATH_PHRASE), \
	    .name = "stdout", .argument = "FILE", \
	    .help = "write standard output to FILE on a shared file\nsystem: 'logs/{name}-{id}.out'") \
	PLAIN("stderr", TEXT, stderr_path, 0, 0, (.ok = output_path_ok, .phrase = OUTPUT_PATH_PHRASE), \
	    .name = "stderr", .argument = "FILE", .help = "the same for standard error") \
	PLAIN("time_limit", DURATION, time_limit_ms, 1, TASK_DURATION_MAX, (), \
	    .letter = 't', .name = "time-limit", .argument = "TIME", .check = note_bare_number, \
	    .help = "stop it with SIGTERM after TIME") \
	PLAIN("kill_grace", DURATION, kill_grace_ms, 0, TASK_DURATION_MAX, (.absent = KILL_GRACE_MS), \
	    .name = "kill-grace", .argument = "TIME", .preset = "30s", .help = "time from SIGTERM to SIGKILL") \
	PLAIN("pause_limit", DURATION, pause_limit_ms, 0, TASK_DURATION_MAX, (.absent = PAUSE_LIMIT_MS), \
	    .name = "pause-limit", .argument = "TIME", .preset = "15m", \
	    .help = "while its worker cannot reach ZooKeeper, pause it\nfor at most TIME; 0 kills it instead") \
	PLAIN("nice", INTEGER, nice, -20, 19, (), \
	    .name = "nice", .argument = "N", .preset = "0", \
	    .help = "niceness of its processes; 19 is the lowest priority") \
	PLAIN("umask", TEXT, umask, 0, 0, (.ok = umask_ok, .phrase = "must be octal, from 000 to 777"), \
	    .name = "umask", .argument = "MODE", .help = "permissions that its new files do not get: 077 (022)") \
	CUSTOM("warn_signal", TEXT, add_warning, (.write = write_warning, .read = read_warning), \
	    .name = "warn-signal", .argument = "SIGNAL[@TIME]", \
	    .help = "send it this signal TIME (60s) before the limit") \
	PLAIN("restart", TEXT, restart, 0, 0, \
	    (.ok = restart_ok, .phrase = "must be always; to run a task again only after a failure, use retries"), \
	    .name = "restart", .argument = "always", \
	    .help = "run it as a service: start it again whenever it\nends, until it is cancelled") \
	BOUND("retries", INTEGER, policy.retries, 0, TASK_RETRIES_MAX, (), \
	    .letter = 'r', .name = "retries", .argument = "N", .preset = "0", \
	    .help = "number of retries after a failure") \
	CUSTOM("retry_on", LIST, add_words, (.write = write_retry_rules, .read = read_retry_rules), \
	    .name = "retry-on", .argument = "LIST", \
	    .help = "retry only after these failures:\n1-3,75,SIGKILL,timeout") \
	CUSTOM("no_retry_on", LIST, add_words, (), \
	    .name = "no-retry-on", .argument = "LIST", .help = "do not retry after these failures") \
	CUSTOM("retry_delay", DURATION, NULL, (), .max = TASK_DURATION_MAX, \
	    .name = "retry-delay", .argument = "TIME", .help = "delay before the first retry, then doubled (10s)") \
	CUSTOM("retry_max_delay", DURATION, NULL, (), .max = TASK_DURATION_MAX, \
	    .name = "retry-max-delay", .argument = "TIME", .help = "longest delay between retries (1h)") \
	CUSTOM("snooze_on", LIST, add_snoozes, (), \
	    .name = "snooze-on", .argument = "CODE:TIME", \
	    .help = "run again after TIME when it exits with CODE") \
	CUSTOM("on_fail", TEXT, NULL, (.write = write_hooks, .read = read_hooks), \
	    .name = "on-fail", .argument = "CMD", .once = true, \
	    .help = "if it fails, run this shell command as a new task,\nwith the result as JSON on standard input") \
	CUSTOM("on_done", TEXT, NULL, (), \
	    .name = "on-done", .argument = "CMD", .once = true, .help = "the same if it succeeds") \
	CUSTOM("on_end", TEXT, NULL, (), \
	    .name = "on-end", .argument = "CMD", .once = true, .help = "the same in both cases") \
	CUSTOM("notify", LIST, add_word, (), \
	    .name = "notify", .argument = "TARGET", .help = "report a failure to mailto:ADDRESS or https://URL") \
	INTERNAL("mode", (MEMBER(FIELD_WORD, mode), .word = mode_name, .most = MODE_AT_MOST_ONCE, \
	    .omit_default = true, .phrase = "must be exclusive, non-exclusive or at-most-once")) \
	CUSTOM("on_lost", TEXT, NULL, (MEMBER(FIELD_WORD, on_lost), .word = on_lost_name, .most = ON_LOST_HOLD, \
	    .omit_default = true, .phrase = "must be requeue, fail or hold"), \
	    .name = "on-lost", .argument = "WHAT", \
	    .help = "if its worker is lost while it runs: requeue it,\nfail it, or hold it (requeue)") \
	CUSTOM("cpus", TEXT, add_cpus, (.write = write_placement, .read = read_placement), \
	    .name = "cpus", .argument = "N", .help = "number of slots: 2, 0.5 (1)") \
	CUSTOM("mem", SIZE, NULL, (), .min = 1, .max = 1LL << 50, \
	    .name = "mem", .argument = "SIZE", .help = "memory that it needs: 512M, 16G") \
	CUSTOM("resources", LIST, add_resource, (), \
	    .name = "res", .argument = "NAME[=N]", .help = "amount of another resource: gpu=2 (1)") \
	CUSTOM("resources", TEXT, add_gpus, (), \
	    .name = "gpus", .argument = "N", .help = "number of GPUs: 2, 0.5; the same as --res=gpu=N") \
	CUSTOM("where", LIST, add_expression, (), \
	    .name = "where", .argument = "EXPR", \
	    .help = "run only on such workers: 'zone==eu && ssd'") \
	CUSTOM("not_on", LIST, add_words, (), \
	    .name = "not-on", .argument = "WORKER", .help = "do not run on this worker") \
	INTERNAL("on", (MEMBER(FIELD_STRING, when.on), .ok = worker_name_ok, \
	    .phrase = "must be the name of a worker")) \
	INTERNAL("drain", (MEMBER(FIELD_STRING, when.drain), .ok = worker_name_ok, \
	    .phrase = "must be at most 64 letters, digits, - and _")) \
	CUSTOM("spread", TEXT, add_count, (), \
	    .name = "spread", .argument = "LABEL:N", .once = true, \
	    .help = "at most N at once on workers with the same LABEL") \
	CUSTOM("group", TEXT, NULL, (), \
	    .name = "group", .argument = "NAME", .help = "groups of a queue take turns") \
	CUSTOM("limits", LIST, add_count, (), \
	    .name = "limit", .argument = "NAME:N", \
	    .help = "at most N tasks with this limit at once, anywhere") \
	CUSTOM("mutex", LIST, add_words, (), \
	    .name = "mutex", .argument = "NAME", .help = "the same as --limit=NAME:1") \
	CUSTOM("policy", TEXT, NULL, (), \
	    .name = "policy", .argument = "WORD", .help = "how to choose its worker (as its queue does)") \
	CUSTOM("near", TEXT, NULL, (), \
	    .name = "near", .argument = "PLACE", .help = "run on the nearest worker: /eu/fr or 48.85,2.35") \
	BOUND("preemptible", FLAG, placing.preemptible, 0, 0, (), \
	    .name = "preemptible", .help = "may be stopped for more urgent tasks, and run later") \
	BOUND("affinity", TEXT, affinity, 0, 0, (.ok = affinity_ok, .phrase = "must be 1 to 256 bytes"), \
	    .name = "affinity", .argument = "TEXT", .help = "run tasks with the same TEXT on the same worker") \
	BOUND("priority", INTEGER, priority, 0, 9, (.absent = PRIORITY_DEFAULT, .zero_too = true), \
	    .letter = 'p', .name = "priority", .argument = "N", .preset = "5", .help = "0 to 9; 9 starts first") \
	CUSTOM("idempotency_key", TEXT, NULL, (.read = read_idempotency_key), \
	    .name = "idempotency-key", .argument = "TEXT", .help = "a second submit with the same TEXT adds nothing") \
	INTERNAL("hold", (.read = read_hold)) \
	INTERNAL("index", (.write = write_index, .read = read_index)) \
	INTERNAL("label", (MEMBER(FIELD_STRING, label), .ok = name_ok, \
	    .phrase = "must be at most 128 bytes without control characters")) \
	INTERNAL("needs", (MEMBER(FIELD_STRING, needs), .ok = needs_ok, .phrase = NEEDS_PHRASE)) \
	INTERNAL("needs_any", (MEMBER(FIELD_STRING, needs_any), .ok = needs_ok, .phrase = NEEDS_PHRASE)) \
	INTERNAL("final", (MEMBER(FIELD_BOOL, final))) \
	INTERNAL("job_files", (MEMBER(FIELD_BOOL, job_files))) \
	INTERNAL("retry_of", (MEMBER(FIELD_STRING, retry_of))) \
	INTERNAL("hook_of", (MEMBER(FIELD_STRING, hook_of), .ok = name_ok, \
	    .phrase = "must be at most 128 bytes without control characters")) \
	INTERNAL("hook_name", (MEMBER(FIELD_STRING, hook_name))) \
	INTERNAL("hook_state", (MEMBER(FIELD_STRING, hook_state))) \
	INTERNAL("schedule", (MEMBER(FIELD_STRING, schedule))) \
	INTERNAL("instant", (MEMBER(FIELD_STRING, instant))) \
	INTERNAL("missed", (MEMBER(FIELD_INT64, missed)))

/* The fields that say when one task starts. A schedule has none of them, and a retry replaces them. */
#define TASK_START_FIELDS(BOUND, CUSTOM) \
	CUSTOM("start_at", TEXT, add_time, (MEMBER(FIELD_TIME, when.at_ms)), \
	    .name = "start-at", .argument = "WHEN", \
	    .help = "start it at this time: 18:00, tomorrow 03:00,\n2026-12-24 18:00") \
	BOUND("start_in", DURATION, when.in_ms, 1, TASK_DURATION_MAX, (), \
	    .name = "in", .argument = "TIME", .help = "start it after TIME, not before: 2h") \
	CUSTOM("start_by", TEXT, add_time, (MEMBER(FIELD_TIME, when.by_ms)), \
	    .name = "start-by", .argument = "WHEN", \
	    .help = "if it has not started by this time, or in 2h,\nit ends as expired") \
	CUSTOM("after", LIST, add_dependencies, (.write = write_after, .read = read_after), \
	    .name = "after", .argument = "ID,...", .help = "start it when these tasks are done") \
	CUSTOM("after_any", LIST, add_dependencies, (), \
	    .name = "after-any", .argument = "ID,...", .help = "... when they have ended") \
	CUSTOM("after_fail", LIST, add_dependencies, (), \
	    .name = "after-fail", .argument = "ID,...", \
	    .help = "... when they have ended, if at least one failed")
/* clang-format on */

/* For the kinds of rows that a user of the table does not need. */
#define TASK_SKIP(...)
