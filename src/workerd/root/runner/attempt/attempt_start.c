/* SPDX-License-Identifier: Apache-2.0 */
/*
 * attempt_start.c: turns the definition of a task into threads and processes; see attempt_start.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/attempt_start.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "codec/shell_text.h"
#include "codec/template.h"
#include "core/util/alloc.h"
#include "io/cgroup.h"
#include "io/clock.h"
#include "workerd/common/secrets.h"
#include "workerd/root/runner/attempt/attempt_outcome.h"
#include "workerd/root/runner/attempt/container.h"
#include "workerd/root/runner/attempt/environment.h"
#include "workerd/root/runner/attempt/gpus.h"
#include "workerd/root/runner/attempt/left_check.h"
#include "workerd/root/runner/attempt/scratch.h"
#include "workerd/root/runner/attempt/stager_client.h"
#include "workerd/root/runner/attempt/uploads.h"
#include "workerd/root/runner/attempt/watchdog_client.h"
#include "workerd/root/user_lookup/users.h"

static mode_t
umask_of(const struct task_spec *spec)
{
	return spec->umask ? (mode_t)strtoul(spec->umask, NULL, 8) : 022;
}

/* Finds the user that the task runs as; NULL = the runner's. Returns false after setting the outcome. */
static bool
find_user(struct attempt *attempt, const struct user **user)
{
	const char *why;

	*user = NULL;
	if (!attempt->host->users || users_get_for_queue(attempt->host->users, attempt->claim.queue, user, &why))
		return true;
	/* The queue cannot be served here: the leader's data is stale, or the claim was written by hand. */
	log_warning("task %s: not started, queue %s: %s", attempt->id, attempt->claim.queue, why);
	attempt_outcome_set(attempt, STATE_LOST, END_UNAVAILABLE);
	return false;
}

/* ---- files ---- */

static void
set_confinement(struct attempt *attempt, const struct user *user)
{
	struct confinement confinement = {
		.inc = attempt->host->inc,
		.parent = attempt->host->cgroup,
		.memory_bytes = (uint64_t)amount_of(&attempt->grant.need.resources, MEMORY),
		.slots = attempt->grant.need.slots ? attempt->grant.need.slots : UNIT, /* a notification has none */
		.nice = attempt->spec.nice,
	};

	if (user)
		confinement.identity = user->identity;
	/* Copy the user's groups, because a reload frees them. */
	attempt->confinement = confinement_copy(&attempt->spec_arena, &confinement);
}

static bool
compares_files(const struct task_spec *spec)
{
	if (spec->share || spec->has_only_scripts)
		return true;
	return spec->returns && !spec->cwd && (task_has_files(spec) || spec->receive);
}

/* A task that has changed a shared file has also changed it in the spare directories, which must then not be used. */
static uint64_t share_generation;

void
attempt_start_check_shared(const struct attempt *attempt)
{
	share_generation += attempt->spec.share && !(attempt->directory && attempt->directory->is_restored);
}

/*
 * Computes scratch_directory.key. A submitter can forge all of spec, so the key includes the segment from the claim,
 * whose number is not used again by a later queue with the same name.
 */
static void
compute_key(const struct task_spec *spec, unsigned segment, char key[SHA256_TEXT_SIZE])
{
	int trees = (spec->files != NULL) + (spec->receive != NULL);
	bool has_single_file = false; /* it is in no manifest, and therefore not in the record */

	key[0] = '\0';
	/* A container runtime may keep using the directory outside the task's processes. */
	if (!spec->job_id || spec->job_size < 2 || spec->image)
		return;
	char *text;
	size_t len;
	FILE *out = xcheck(open_memstream(&text, &len));

	fprintf(out, "%u %s %o %d %d %s\n", segment, spec->job_id, umask_of(spec), compares_files(spec),
	    spec->send_each != NULL, spec->receive ? spec->receive : "");
	for (const struct task_input *input = spec->inputs; input && input < spec->inputs + spec->input_count;
	     input++) {
		trees += input->as == INPUT_ARCHIVE;
		has_single_file |= input->as == INPUT_FILE;
		if (input->as == INPUT_ARCHIVE)
			fprintf(out, "%s\n", input->sha256);
	}
	for (const char *const *path = spec->share; path && *path; path++)
		fprintf(out, "%" PRIu64 " %s%c", share_generation, *path, '\0');
	/* The exclusions select among the files of earlier stages. */
	for (const char *const *pattern = spec->excluded; spec->receive && pattern && *pattern; pattern++)
		fprintf(out, "-%s%c", *pattern, '\0');
	if (spec->files)
		fwrite(spec->files, spec->files_len, 1, out);
	if (ferror(out) || fclose(out) != 0)
		out_of_memory();
	/*
	 * The files of a member are added last to a reused directory, which is right only if no other tree can replace
	 * them.
	 */
	if (!has_single_file && (trees == 1 || (trees > 1 && !spec->send_each)))
		sha256_hex(text, len, key);
	free(text);
}

static void
spare_pending_run(void *context, const struct upload_marker *marker)
{
	struct task_io_conf *conf = context;

	if (strcmp(marker->id, conf->id) == 0)
		conf->obsolete_run = MIN(conf->obsolete_run, marker->run - 1);
}

bool
attempt_start_io(struct attempt *attempt, void (*on_event)(void *context, enum task_io_event event))
{
	const struct attempt_host *host = attempt->host;
	const struct task_spec *spec = &attempt->spec;
	struct task_io_conf conf = {
		.logs_fd = host->logs_fd,
		.scratch_fd = host->scratch_fd,
		.scratch_path = host->scratch_path,
		.confinement = &attempt->confinement,
		.needs_cache = staging_is_needed(spec),
		.shares_files = spec->share != NULL,
		.queue = attempt->claim.queue,
		.needs_stdin = staging_has_stdin(spec),
		.returns_files = spec->returns != NULL,
		.compares_files = compares_files(spec),
		.id = attempt->id,
		.run = attempt->claim.run,
		.service = spec->restart != NULL,
		.on_event = on_event,
		.context = attempt,
	};

	assert(attempt->state.phase == ATTEMPT_PREPARING && !attempt->io);
	if (!find_user(attempt, &conf.user))
		return false;
	set_confinement(attempt, conf.user);
	if (spec->secrets)
		conf.secrets =
		    secrets_select(users_settings(host->users, attempt->claim.queue)->secrets, spec->secrets);
	if (spec->secrets && !conf.secrets) {
		attempt_outcome_refuse(attempt, END_UNAVAILABLE,
		    "one of its secrets is not configured for its queue on this worker");
		return false;
	}
	if (task_has_files(spec) || spec->receive || (spec->returns && !spec->cwd) || task_starts_empty(spec)) {
		char key[SHA256_TEXT_SIZE];

		compute_key(spec, attempt->claim.seg, key);
		conf.directory = scratch_take_directory(key, attempt->claim.queue, &attempt->confinement);
	}
	if (conf.service && conf.run > RESTART_LOGS_KEPT) {
		conf.obsolete_run = conf.run - RESTART_LOGS_KEPT;
		uploads_each(false, spare_pending_run, &conf);
	}
	attempt->directory = conf.directory;
	attempt->io = task_io_open(host->base, &conf);
	if (!attempt->io)
		attempt_outcome_refuse_errno(attempt, SPAWN_SETUP, errno);
	return attempt->io != NULL;
}

bool
attempt_start_unpacking(struct attempt *attempt, staging_callback *on_event)
{
	return staging_start(attempt, umask_of(&attempt->spec) & ~(mode_t)S_IRWXU, on_event);
}

static void
on_forwarded(void *id, int error, const char *message)
{
	if (error)
		log_warning("task %s: %s", (char *)id, message);
	free(id);
}

/* Returns a socket on which the stager takes pieces for the store, or 0. Its call ends when the socket is closed. */
static int
connect_stager(const struct attempt *attempt)
{
	int ends[2];

	if (!stager_client_has_store() || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
		return 0;
	const struct stager_request request = { .method = "forward",
		.params = json_pack("{ss}", "queue", attempt->claim.queue),
		.fd = ends[1],
		.on_done = on_forwarded,
		.context = xstrdup(attempt->id) };

	if (!stager_call_start(&request))
		free(request.context);
	return ends[0];
}

bool
attempt_start_may_pass_on(const struct attempt *attempt)
{
	/* Any process that has outlived the main one has raised the stop level. */
	return attempt->directory && attempt->directory->is_recorded && attempt->outcome.state == STATE_DONE &&
	    attempt->state.stop == STOP_NONE && !attempt->may_have_strays;
}

void
attempt_start_packing(struct attempt *attempt, transfer_callback *on_done)
{
	const struct main_process *process = &attempt->main;
	const bool interrupted = attempt->outcome.state == STATE_LOST && process->status != 0;
	const bool reads_output = attempt->outcome.state != STATE_DONE && process->error->stage == SPAWN_EXEC &&
	    (attempt->output_files[0] || attempt->output_files[1]);

	const struct scratch_directory *directory = attempt->directory;
	const bool restores = attempt_start_may_pass_on(attempt);
	const bool checks_shared = attempt->spec.share && attempt->outcome.state == STATE_DONE;
	const bool finds_left = left_check_applies(attempt);
	/* A stage that had nothing to do returns no files. */
	const char *const *patterns = attempt->outcome.state == STATE_SKIPPED ? NULL : attempt->spec.returns;

	assert(!attempt->transfer);
	if (process->error->error || interrupted ||
	    !(patterns || reads_output || restores || checks_shared || finds_left))
		return;
	const int stager_fd = patterns ? connect_stager(attempt) : 0;
	attempt->transfer = transfer_start(attempt->host->base,
	    &(struct transfer_conf){
		.kind = TRANSFER_COLLECT,
		.queue = attempt->claim.queue,
		.confinement = &attempt->confinement,
		.directory = patterns ? attempt->working_directory : "/",
		.scratch_directory = task_io_setup(attempt->io)->directory,
		.fds = { [TRANSFER_FEED] = stager_fd,
		    [TRANSFER_FILE] = task_io_setup(attempt->io)->archive_fd,
		    [TRANSFER_GIVEN] = directory ? directory->given_fd : 0,
		    [TRANSFER_RECORD] = restores ? directory->record_fd : 0 },
		.share = attempt->spec.share,
		.on_done = on_done,
		.context = attempt,
		.id = attempt->id,
		.patterns = patterns,
		.finds_left = finds_left,
		.runs_calls = attempt->spec.runs_calls,
		.script = finds_left ? left_check_script(attempt) : NULL,
		.excluded = finds_left ? attempt->spec.excluded : NULL,
		.output_files = { reads_output ? attempt->output_files[0] : NULL,
		    reads_output ? attempt->output_files[1] : NULL },
	    });
	if (stager_fd)
		close(stager_fd);
}

/* ---- the main process ---- */

/* Fails the task without starting a process. reason must be in the attempt's arena. Returns false. */
static bool
fail_before_start(struct attempt *attempt, const char *reason)
{
	attempt->outcome.reason = reason;
	attempt->outcome.has_exit = true;
	attempt->outcome.exit_code = 126;
	attempt_outcome_set(attempt, STATE_FAILED, END_CANNOT_EXECUTE);
	return false;
}

/* Replaces the references to variables in attempt->spec. Returns false after setting the outcome. */
static bool
expand_variables(struct attempt *attempt, const struct user *user)
{
	struct task_spec *spec = &attempt->spec, without_env = *spec;
	struct arena *arena = &attempt->spec_arena;
	const char *path;

	without_env.env = NULL;
	const char *const *others = environment_build(arena, &attempt->claim, &attempt->grant, &without_env, user,
	    task_io_setup(attempt->io), &path);
	if (attempt->has_gpus)
		others = environment_override(arena, others, gpus_variables(arena, &attempt->grant));
	const char *why =
	    template_expand_variables(arena, spec, spec->image ? environment_of_container(arena, others) : others);
	if (why)
		return fail_before_start(attempt, arena_string(&attempt->arena, why));
	for (const char *const *pattern = spec->returns; pattern && *pattern; pattern++)
		if ((why = task_return_error(arena, *pattern)))
			return fail_before_start(attempt,
			    arena_printf(&attempt->arena,
				"return: with the values of its variables, a pattern is invalid: %s", why));
	return true;
}

/* Adds secrets, GPUs and the container to the environment and command. Returns false after setting the outcome. */
static bool
apply_features(struct attempt *attempt, struct spawn *request)
{
	const struct task_io_setup *setup = task_io_setup(attempt->io);
	const struct task_spec *spec = &attempt->spec;
	struct arena *arena = &attempt->spec_arena;

	if (setup->secret_error) {
		log_error("task %s: %s", attempt->id, setup->secret_error);
		return fail_before_start(attempt,
		    arena_printf(&attempt->arena, "worker %s %s", attempt->claim.worker, setup->secret_error));
	}
	if (setup->secret_variables)
		request->environ = environment_override(arena, request->environ, setup->secret_variables);
	if (attempt->has_gpus)
		request->environ =
		    environment_override(arena, request->environ, gpus_variables(arena, &attempt->grant));
	if (!spec->image)
		return true;
	/*
	 * The leader assigns such a task only to a worker with an image-command, but the configuration may have been
	 * reloaded since.
	 */
	const char *image_command = users_settings(attempt->host->users, attempt->claim.queue)->image_command;
	if (!image_command) {
		attempt_outcome_refuse(attempt, END_UNAVAILABLE, "this worker has no image-command for its queue");
		return false;
	}
	request->environ = environment_add_names(arena, request->environ, spec->env);
	request->environ = environment_override(arena, request->environ,
	    (const char *[]){ arena_printf(arena, "ZKQ_IMAGE=%s", spec->image), NULL });
	request->argv = container_command(arena, image_command, spec->image, request->argv);
	return true;
}

static void
choose_directory(const struct attempt *attempt, const struct user *user, struct spawn *request)
{
	request->cwd = attempt->spec.cwd ? task_own_directory(&attempt->spec) : task_io_setup(attempt->io)->directory;
	if (request->cwd)
		return;
	if (attempt->host->work_dir[0]) {
		request->cwd = attempt->host->work_dir;
		request->make_cwd = !user;
	} else {
		request->cwd = user ? user->home : "/";
		request->may_lack_cwd = true;
	}
}

static void
choose_output_files(struct attempt *attempt, struct spawn *request)
{
	const struct node *claim = &attempt->claim;
	const struct task_id id = task_id_of(claim->queue, claim->seg, claim->task.token);

	task_output_files(&attempt->spec_arena, &attempt->spec, &id, claim->run, request->cwd, attempt->output_files);
	memcpy(request->output_paths, attempt->output_files, sizeof request->output_paths);
	if (attempt->spec.restart)
		request->existing_output = SPAWN_APPEND;
	else if (claim->run > 1 || attempt->spec.retry_of)
		request->existing_output = SPAWN_RENAME;
}

/* Returns false after setting the outcome. */
static bool
confine_process(struct attempt *attempt, struct spawn *request)
{
	struct confinement *confinement = &attempt->confinement;
	char group[PATH_MAX];

	confinement_choose_group(confinement, confinement_is_default(confinement));
	if (!confinement_apply(confinement, request)) {
		attempt_outcome_refuse_errno(attempt, SPAWN_SETUP, errno);
		return false;
	}
	if (request->memory_max)
		request->environ =
		    environment_add_memory_limit(&attempt->spec_arena, request->environ, confinement->memory_bytes);
	attempt->main.memory_max = request->memory_max;
	attempt->main.cpu_before_us = confinement_group_path(confinement, group) ? cgroup_read_cpu_us(group) : -1;
	attempt->main.only_uid = request->no_new_privileges ? confinement->identity.uid : (uid_t)-1;
	return true;
}

/*
 * Starts the process. The watchdog must know the attempt first, so that no delay lets it run without deadlines. Returns
 * false after setting the outcome.
 */
static bool
spawn_watched(struct attempt *attempt, const struct spawn *request)
{
	struct watchdog_client *watchdog = attempt->host->watchdog;
	struct watchdog_message order = {
		.kind = WATCHDOG_ADD,
		.n = attempt->claim.n,
		.exclusive = attempt->exclusive,
		.group = attempt->confinement.group_number,
		.only_uid = attempt->main.only_uid,
		.lease = attempt->host->lease,
		.at_ms = clock_boot_ms() + 1, /* rounded up */
		.time_limit_ms = attempt->spec.time_limit_ms,
		.grace_ms = attempt->spec.kill_grace_ms,
		.pause_limit_ms = attempt->spec.pause_limit_ms,
	};

	attempt->main.started = clock_boot_seconds();
	if (!watchdog_client_send(watchdog, &order) || !watchdog_client_flush(watchdog)) {
		attempt_outcome_refuse(attempt, END_UNAVAILABLE, "the watchdog is being restarted");
		attempt->failed_at = SPAWN_FORK;
	} else if ((order.pid = spawn(request, &attempt->main.error)) < 0) {
		attempt_outcome_refuse_errno(attempt, SPAWN_FORK, errno);
	} else {
		attempt->main.pid = order.pid;
		order.kind = WATCHDOG_STARTED;
		watchdog_client_send(watchdog, &order);
		return true;
	}
	watchdog_client_send(watchdog, &(struct watchdog_message){ .kind = WATCHDOG_REMOVE, .n = order.n });
	return false;
}

bool
attempt_start_process(struct attempt *attempt)
{
	const struct task_io_setup *setup = task_io_setup(attempt->io);
	const struct task_spec *spec = &attempt->spec;
	const struct user *user;
	struct spawn request = {
		.out = setup->fds[CAPTURE_STDOUT],
		.err = setup->fds[CAPTURE_STDERR],
		.mark = attempt->mark,
		.start_by_ms = attempt->start_by_ms,
		.umask = umask_of(spec),
		.is_expendable = true,
	};

	assert(!attempt->main.pid && !attempt->staging && !setup->error);
	if (!find_user(attempt, &user))
		return false;
	if ((user ? user->identity.uid : 0) != attempt->confinement.identity.uid) {
		attempt_outcome_refuse(attempt, END_UNAVAILABLE, "the user of its queue has just been changed");
		return false;
	}
	if (spec->expand_variables && !expand_variables(attempt, user))
		return false;
	/* Casting away const is safe, because the decoder has allocated argv in spec_arena. */
	if (spec->script && spec->cwd)
		((const char **)spec->argv)[0] =
		    arena_printf(&attempt->spec_arena, "%s/%s", setup->directory, spec->argv[0]);
	request.argv = spec->shell ? shell_text_command(&attempt->spec_arena, spec) : spec->argv;
	request.environ =
	    environment_build(&attempt->spec_arena, &attempt->claim, &attempt->grant, spec, user, setup, &request.path);
	if (!apply_features(attempt, &request))
		return false;
	if (setup->stdin_fd >= 0)
		request.in = fcntl(setup->stdin_fd, F_DUPFD_CLOEXEC, 0);
	else
		request.in = spawn_input(spec->input, spec->input ? spec->input_len : 0);
	if (request.in < 0) {
		attempt_outcome_refuse_errno(attempt, SPAWN_SETUP, errno);
		return false;
	}
	choose_directory(attempt, user, &request);
	attempt->working_directory = arena_string(&attempt->spec_arena, request.cwd);
	choose_output_files(attempt, &request);
	const bool started = confine_process(attempt, &request) && spawn_watched(attempt, &request);
	close(request.in);
	if (request.cgroup_fd >= 0)
		close(request.cgroup_fd);
	if (!started)
		confinement_remove_group(&attempt->confinement);
	return started;
}
