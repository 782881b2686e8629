/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h: the options of zkq-worker, in addition to those of daemon/options.h. The runner, the coordinator and the
 * HTTP process all parse the same options.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "codec/path.h"
#include "workerd/common/capacity.h"
#include "workerd/common/served.h"

#define NEW_VERSION "idle; exiting to restart with the newly installed version"

struct worker_options {
	char name[WORKER_NAME_MAX + 1];
	int slots;
	struct capacity capacity;
	int weight;                       /* share of tasks relative to other workers; 0 = not configured */
	const char *location;             /* NULL = none */
	struct served served[QUEUES_MAX]; /* the queues to serve; valid until worker_options_reload() */
	int served_count;
	int64_t lost_after_ms, session_timeout_ms;
	int64_t drain_deadline_ms; /* time from a stop request until running tasks are stopped; < 0 = none */
	int64_t idle_exit_ms;      /* exit after this long without a task; 0 = never */
	double max_load;           /* maximum load average per CPU; 0 = no limit */
	uint64_t cache_bytes;
	uint64_t min_memory_bytes, min_disk_bytes; /* free memory and disk space required to accept tasks */
	const char *env_file;                      /* NULL or "" = none */
	const char *health_command;                /* NULL = none */
	char state_dir[1024], work_dir[1024];      /* work_dir "" = the home directory of the task's user */
	const char *http_address;                  /* NULL = the local address of the ZooKeeper connection */
	char host[256];                            /* the host name of this machine */
	/* Paths of Unix sockets. Both are NULL if the runner starts its own coordinator. */
	const char *runner; /* set in a runner: the socket on which it accepts coordinators */
	const char *attach; /* set in a coordinator: the socket of the runner to attach to */
	int argc;           /* the command line, which is passed on to the helper processes */
	char **argv;
};

extern struct worker_options worker_options;

/*
 * Parses the options into worker_options and daemon_options. Configuration files are read only if with_files is set,
 * and access keys only if with_credential is set. Returns -1 to continue, or else the exit code.
 */
int worker_options_read(int argc, char **argv, bool with_files, bool with_credential);
/*
 * Reloads the configuration files. The log settings, the drain deadline, the name of the env-file, and the queues with
 * their users can change. Returns false if the files are invalid.
 */
bool worker_options_reload(void);
/* Returns the command line for helper processes, which do not read configuration files; see struct helper_conf. */
char **worker_options_arguments(void *context, int *count);
