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
 * A script's #ZKQ lines can give the option only if it has the member "directive".
 */
#pragma once

#include "core/util/keywords.h"

/* In an output path, this ends a directory that applies only if the item after it is a relative path. */
#define TEMPLATE_BASE_END "/./"

#define TASK_DURATION_MAX 1000000000000
#define TASK_RETRIES_MAX 1000

/* clang-format off */
#define TASK_FIELDS(PLAIN, BOUND, CUSTOM, INTERNAL) \
	INTERNAL("argv", (.write = write_argv, .read = read_argv)) \
	INTERNAL("noop", (MEMBER(FIELD_BOOL, noop))) \
	PLAIN("name", TEXT, name, 0, 0, \
	    (.ok = task_name_ok, .phrase = "must be at most 128 bytes without control characters"), \
	    .letter = 'n', .name = "name", .directive = DIRECTIVE_ALLOWED, .argument = "TEXT", \
	    .help = "name in lists (default: base name of COMMAND)") \
	INTERNAL("by", (MEMBER(FIELD_STRING, by))) \
	INTERNAL("at", (.write = write_submitted, .read = read_submitted)) \
	CUSTOM("cwd", TEXT, add_directory, \
	    (MEMBER(FIELD_STRING, cwd), .ok = cwd_ok, .phrase = "must be an absolute path of at most 4095 bytes"), \
	    .letter = 'C', .name = "chdir", .directive = DIRECTIVE_ALLOWED, .argument = "DIR", \
	    .help = "working directory on the worker: an absolute path, or . " \
		    "(default: the home of the task's user)") \
	CUSTOM("env", LIST, add_variable, (.write = write_env, .read = read_env), \
	    .letter = 'e', .name = "env", .directive = DIRECTIVE_ASSIGNS, .argument = "VARIABLE[=VALUE]", \
	    .help = "set an environment variable; without VALUE, copy it from your environment") \
	CUSTOM("secrets", LIST, add_words, (.write = write_secrets, .read = read_secrets), \
	    .name = "secret", .directive = DIRECTIVE_ALLOWED, .argument = "NAME", \
	    .help = "set the variable NAME to the secret of that name on the worker") \
	PLAIN("image", TEXT, image, 0, 0, (.ok = image_ok, .phrase = IMAGE_PHRASE), \
	    .name = "image", .directive = DIRECTIVE_ALLOWED, .argument = "NAME", \
	    .help = "run the command in a container of this image") \
	CUSTOM("stdin", TEXT, add_input_file, (.write = write_input, .read = read_input), \
	    .letter = 'i', .name = "stdin", .directive = DIRECTIVE_READS, .argument = "FILE", \
	    .help = "send FILE as standard input; '-' reads your standard input") \
	INTERNAL("inputs", (.write = write_inputs, .read = read_inputs)) \
	INTERNAL("files_digest", (MEMBER(FIELD_STRING, files_digest), .ok = sha256_ok, .phrase = SHA256_PHRASE)) \
	INTERNAL("files_base64", (.write = write_files, .read = read_files)) \
	INTERNAL("script", (MEMBER(FIELD_BOOL, script))) \
	CUSTOM("return", LIST, add_word, (.write = write_returns, .read = read_returns), \
	    .name = "return", .directive = DIRECTIVE_WRITES, .argument = "GLOB", \
	    .help = "return the output files that match GLOB") \
	INTERNAL("script_returns", (MEMBER(FIELD_INT, script_returns), .most = RETURN_PATTERNS_MAX)) \
	CUSTOM("receive", LIST, add_dependencies, (.write = encode_receive, .read = decode_receive), \
	    .name = "receive", .directive = DIRECTIVE_ALLOWED, .argument = "ID,...", \
	    .help = "start after these tasks have succeeded, with the files that they have returned") \
	CUSTOM("receive_each", LIST, add_dependencies, (), \
	    .name = "receive-each", .directive = DIRECTIVE_ALLOWED, .argument = "ID,...", \
	    .help = "like --receive, but each member of an array gets the files of the member with its index") \
	INTERNAL("receive_stages", ()) \
	PLAIN("stdout", TEXT, stdout_path, 0, 0, (.ok = output_path_ok, .phrase = OUTPUT_PATH_PHRASE), \
	    .name = "stdout", .directive = DIRECTIVE_ALLOWED, .argument = "FILE", \
	    .help = "write standard output to FILE on a shared file system: 'logs/{name}-{id}.out'") \
	PLAIN("stderr", TEXT, stderr_path, 0, 0, (.ok = output_path_ok, .phrase = OUTPUT_PATH_PHRASE), \
	    .name = "stderr", .directive = DIRECTIVE_ALLOWED, .argument = "FILE", \
	    .help = "write standard error to FILE, like --stdout") \
	PLAIN("time_limit", DURATION, time_limit_ms, 1, TASK_DURATION_MAX, (), \
	    .letter = 't', .name = "time-limit", .directive = DIRECTIVE_ALLOWED, .argument = "TIME", \
	    .check = note_bare_number, \
	    .help = "stop the task with SIGTERM after TIME") \
	PLAIN("kill_grace", DURATION, kill_grace_ms, 0, TASK_DURATION_MAX, (.absent = KILL_GRACE_MS), \
	    .name = "kill-grace", .directive = DIRECTIVE_ALLOWED, .argument = "TIME", .preset = "30s", \
	    .help = "time from SIGTERM to SIGKILL") \
	PLAIN("pause_limit", DURATION, pause_limit_ms, 0, TASK_DURATION_MAX, (.absent = PAUSE_LIMIT_MS), \
	    .name = "pause-limit", .directive = DIRECTIVE_ALLOWED, .argument = "TIME", .preset = "15m", \
	    .help = "how long the task may stay paused while its worker cannot reach ZooKeeper; 0 kills it instead") \
	PLAIN("nice", INTEGER, nice, -20, 19, (), \
	    .name = "nice", .directive = DIRECTIVE_ALLOWED, .argument = "N", .preset = "0", \
	    .help = "nice value; 19 is the lowest CPU priority") \
	PLAIN("umask", TEXT, umask, 0, 0, (.ok = umask_ok, .phrase = "must be octal, from 000 to 777"), \
	    .name = "umask", .directive = DIRECTIVE_ALLOWED, .argument = "MODE", \
	    .help = "file mode creation mask (default: 022)") \
	CUSTOM("warn_signal", TEXT, add_warning, (.write = write_warning, .read = read_warning), \
	    .name = "warn-signal", .directive = DIRECTIVE_ALLOWED, .argument = "SIGNAL[@TIME]", \
	    .help = "send SIGNAL this long before the time limit (default: 60s)") \
	PLAIN("restart", TEXT, restart, 0, 0, \
	    (.ok = restart_ok, .phrase = "must be always; to run a task again only after a failure, use retries"), \
	    .name = "restart", .directive = DIRECTIVE_ALLOWED, .argument = "always", .words = "always", \
	    .help = "run as a service: restart the command whenever it exits, until the task is cancelled") \
	BOUND("retries", INTEGER, policy.retries, 0, TASK_RETRIES_MAX, (), \
	    .letter = 'r', .name = "retries", .directive = DIRECTIVE_ALLOWED, .argument = "N", .preset = "0", \
	    .help = "number of retries after a failure") \
	CUSTOM("retry_on", LIST, add_words, (.write = write_retry_rules, .read = read_retry_rules), \
	    .name = "retry-on", .directive = DIRECTIVE_ALLOWED, .argument = "LIST", \
	    .help = "retry only after these failures: 1-3,75,SIGKILL,timeout") \
	CUSTOM("no_retry_on", LIST, add_words, (), \
	    .name = "no-retry-on", .directive = DIRECTIVE_ALLOWED, .argument = "LIST", \
	    .help = "do not retry after these failures") \
	CUSTOM("retry_delay", DURATION, NULL, (), .max = TASK_DURATION_MAX, \
	    .name = "retry-delay", .directive = DIRECTIVE_ALLOWED, .argument = "TIME", \
	    .help = "delay before the first retry, doubled for each further one (default: 10s)") \
	CUSTOM("retry_max_delay", DURATION, NULL, (), .max = TASK_DURATION_MAX, \
	    .name = "retry-max-delay", .directive = DIRECTIVE_ALLOWED, .argument = "TIME", \
	    .help = "longest delay between retries (default: 1h)") \
	CUSTOM("on_fail", TEXT, NULL, (.write = write_hooks, .read = read_hooks), \
	    .name = "on-fail", .directive = DIRECTIVE_ALLOWED, .argument = "CMD", .once = true, \
	    .help = "if the task fails, run this shell command as a new task, with the result on standard input") \
	CUSTOM("on_done", TEXT, NULL, (), \
	    .name = "on-done", .directive = DIRECTIVE_ALLOWED, .argument = "CMD", .once = true, \
	    .help = "like --on-fail, if the task succeeds") \
	CUSTOM("on_end", TEXT, NULL, (), \
	    .name = "on-end", .directive = DIRECTIVE_ALLOWED, .argument = "CMD", .once = true, \
	    .help = "like --on-fail, after success or failure") \
	CUSTOM("notify", LIST, add_word, (), \
	    .name = "notify", .directive = DIRECTIVE_ALLOWED, .argument = "TARGET", \
	    .help = "report failures and problems to mailto:ADDRESS or https://URL") \
	INTERNAL("mode", (MEMBER(FIELD_WORD, mode), .word = mode_name, .most = MODE_AT_MOST_ONCE, \
	    .omit_default = true, .phrase = "must be exclusive, non-exclusive or at-most-once")) \
	CUSTOM("on_lost", TEXT, NULL, (MEMBER(FIELD_WORD, on_lost), .word = on_lost_name, .most = ON_LOST_HOLD, \
	    .omit_default = true, .phrase = "must be requeue, fail or hold"), \
	    .name = "on-lost", .directive = DIRECTIVE_ALLOWED, .argument = "WHAT", \
	    .words = ON_LOST_KEYWORDS(KEYWORD_TEXT), \
	    .help = "what to do if the worker is lost: requeue, fail or hold (default: requeue)") \
	CUSTOM("cpus", TEXT, add_cpus, (.write = write_placement, .read = read_placement), \
	    .name = "cpus", .directive = DIRECTIVE_ALLOWED, .argument = "N", \
	    .help = "slots to reserve, such as 4 or 0.5 (default: 1)") \
	CUSTOM("mem", SIZE, NULL, (), .min = 1, .max = 1LL << 50, \
	    .name = "mem", .directive = DIRECTIVE_ALLOWED, .argument = "SIZE", \
	    .help = "memory to reserve, such as 512M or 16G") \
	CUSTOM("resources", LIST, add_resource, (), \
	    .name = "res", .directive = DIRECTIVE_ALLOWED, .argument = "NAME[=N]", \
	    .help = "reserve N units of a resource (default: 1)") \
	CUSTOM("resources", TEXT, add_gpus, (), \
	    .name = "gpus", .directive = DIRECTIVE_ALLOWED, .argument = "N", \
	    .help = "number of GPUs: 2, 0.5; the same as --res=gpu=N") \
	CUSTOM("where", LIST, add_expression, (), \
	    .name = "where", .directive = DIRECTIVE_ALLOWED, .argument = "EXPR", \
	    .help = "required worker labels: 'zone==eu && ssd'") \
	CUSTOM("not_on", LIST, add_words, (), \
	    .name = "not-on", .directive = DIRECTIVE_ALLOWED, .argument = "WORKER,...", \
	    .help = "do not run on this worker") \
	INTERNAL("on", (MEMBER(FIELD_STRING, when.on), .ok = worker_name_ok, \
	    .phrase = "must be the name of a worker")) \
	INTERNAL("drain", (MEMBER(FIELD_STRING, when.drain), .ok = worker_name_ok, \
	    .phrase = "must be at most 64 letters, digits, - and _")) \
	CUSTOM("spread", TEXT, add_count, (), \
	    .name = "spread", .directive = DIRECTIVE_ALLOWED, .argument = "LABEL:N", .once = true, \
	    .help = "run at most N such tasks at once on workers with the same value of LABEL") \
	CUSTOM("group", TEXT, NULL, (), \
	    .name = "group", .directive = DIRECTIVE_ALLOWED, .argument = "NAME", \
	    .help = "share the queue fairly between groups") \
	CUSTOM("limits", LIST, add_count, (), \
	    .name = "limit", .directive = DIRECTIVE_ALLOWED, .argument = "LIMIT:N", \
	    .help = "run at most N tasks of the queue with this named limit at once") \
	CUSTOM("mutex", LIST, add_words, (), \
	    .name = "mutex", .directive = DIRECTIVE_ALLOWED, .argument = "LIMIT,...", \
	    .help = "the same as --limit=LIMIT:1") \
	CUSTOM("policy", TEXT, NULL, (), \
	    .name = "policy", .directive = DIRECTIVE_ALLOWED, .argument = "WORD", \
	    .words = POLICY_KEYWORDS(KEYWORD_TEXT), \
	    .help = "placement policy (default: that of the queue)") \
	CUSTOM("near", TEXT, NULL, (), \
	    .name = "near", .directive = DIRECTIVE_ALLOWED, .argument = "PLACE", \
	    .help = "run on the nearest worker: /eu/fr or 48.85,2.35") \
	BOUND("preemptible", FLAG, placing.preemptible, 0, 0, (), \
	    .name = "preemptible", .directive = DIRECTIVE_ALLOWED, \
	    .help = "allow stopping and requeuing the task for one with a higher priority") \
	BOUND("affinity", TEXT, affinity, 0, 0, (.ok = affinity_ok, .phrase = "must be 1 to 256 bytes"), \
	    .name = "affinity", .directive = DIRECTIVE_ALLOWED, .argument = "TEXT", \
	    .help = "run tasks with the same TEXT on the same worker") \
	BOUND("priority", INTEGER, priority, 0, 9, (.absent = PRIORITY_DEFAULT, .write_zero = true), \
	    .letter = 'p', .name = "priority", .directive = DIRECTIVE_ALLOWED, .argument = "N", .preset = "5", \
	    .help = "0 to 9; 9 starts first") \
	CUSTOM("idempotency_key", TEXT, NULL, (.read = read_idempotency_key), \
	    .name = "idempotency-key", .directive = DIRECTIVE_ALLOWED, .argument = "TEXT", \
	    .help = "submit nothing if a task with this key exists") \
	INTERNAL("hold", (.read = read_hold)) \
	INTERNAL("index", (.write = write_index, .read = read_index)) \
	INTERNAL("item", (.write = write_task_item, .read = read_task_item)) \
	INTERNAL("label", (MEMBER(FIELD_STRING, label), .ok = task_name_ok, \
	    .phrase = "must be at most 128 bytes without control characters")) \
	INTERNAL("needs", (MEMBER(FIELD_STRING, needs), .ok = needs_ok, .phrase = NEEDS_PHRASE)) \
	INTERNAL("needs_any", (MEMBER(FIELD_STRING, needs_any), .ok = needs_ok, .phrase = NEEDS_PHRASE)) \
	INTERNAL("final", (MEMBER(FIELD_BOOL, final))) \
	INTERNAL("job_files", (MEMBER(FIELD_BOOL, job_files))) \
	INTERNAL("job_id", (MEMBER(FIELD_STRING, job_id))) \
	INTERNAL("job_size", (MEMBER(FIELD_INT, job_size), .most = INT32_MAX)) \
	INTERNAL("source", (MEMBER(FIELD_STRING, source))) \
	INTERNAL("retry_of", (MEMBER(FIELD_STRING, retry_of))) \
	INTERNAL("removed_workers", (MEMBER(FIELD_STRING, removed_workers))) \
	INTERNAL("hook_of", (MEMBER(FIELD_STRING, hook_of), .ok = task_name_ok, \
	    .phrase = "must be at most 128 bytes without control characters")) \
	INTERNAL("hook_name", (MEMBER(FIELD_STRING, hook_name))) \
	INTERNAL("hook_state", (MEMBER(FIELD_STRING, hook_state))) \
	INTERNAL("schedule", (MEMBER(FIELD_STRING, schedule))) \
	INTERNAL("scheduled_time", (MEMBER(FIELD_STRING, scheduled_time))) \
	INTERNAL("missed", (MEMBER(FIELD_INT64, missed))) \
	INTERNAL("turn", (MEMBER(FIELD_STRING, when.turn), .ok = worker_name_ok, \
	    .phrase = "must be the name of a schedule")) \
	INTERNAL("sig", (.read = read_signature))

/* The fields that determine when a task may start. A schedule's task has none of them, and a retry replaces them. */
#define TASK_START_FIELDS(CUSTOM, INTERNAL) \
	CUSTOM("start_at", TEXT, add_time, (MEMBER(FIELD_TIME, when.at_ms)), \
	    .name = "start-at", .directive = DIRECTIVE_ALLOWED, .argument = "WHEN", \
	    .help = "start time, such as 2h, 18:00 or 'tomorrow 03:00'") \
	INTERNAL("start_in", (AS_DURATION(when.in_ms, 1, TASK_DURATION_MAX))) \
	CUSTOM("start_by", TEXT, add_time, (MEMBER(FIELD_TIME, when.by_ms)), \
	    .name = "start-by", .directive = DIRECTIVE_ALLOWED, .argument = "WHEN", \
	    .help = "expire the task if it has not started by WHEN, such as 20:00 or 2h") \
	CUSTOM("after", LIST, add_dependencies, (.write = write_after, .read = read_after), \
	    .name = "after", .directive = DIRECTIVE_ALLOWED, .argument = "ID,...", \
	    .help = "start after these tasks have succeeded") \
	CUSTOM("after_any", LIST, add_dependencies, (), \
	    .name = "after-any", .directive = DIRECTIVE_ALLOWED, .argument = "ID,...", \
	    .help = "start after these tasks have ended") \
	CUSTOM("after_fail", LIST, add_dependencies, (), \
	    .name = "after-fail", .directive = DIRECTIVE_ALLOWED, .argument = "ID,...", \
	    .help = "start after these tasks have ended, if at least one failed")
/* clang-format on */

/* Pass this macro to TASK_FIELDS for the kinds of rows that should expand to nothing. */
#define TASK_SKIP(...)
