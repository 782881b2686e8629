/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h: what the command line of zkq-worker says beside daemon/options.h; the same for its three processes.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "codec/path.h"
#include "workerd/capacity.h"
#include "workerd/users.h"

#define NEW_VERSION "idle, and another version is installed: ends to be started as that"

struct worker_options {
	char name[WORKER_NAME_MAX + 1];
	int slots;
	struct capacity capacity;
	int weight;                       /* 0 = not said */
	const char *location;             /* NULL = none */
	struct served served[QUEUES_MAX]; /* valid until worker_options_reload() */
	int served_count;
	int64_t lost_after_ms, session_timeout_ms;
	int64_t drain_deadline_ms;                 /* < 0 = none */
	int64_t idle_exit_ms;                      /* 0 = never */
	double max_load;                           /* for each processor; 0 = any */
	uint64_t min_memory_bytes, min_disk_bytes; /* free */
	const char *health_command;                /* NULL = none */
	char state_dir[1024], work_dir[1024];      /* work_dir "" = the home of a task's user */
	const char *http_address;                  /* NULL = the address used towards ZooKeeper */
	char host[256];                            /* of this machine,  */
	/* Unix sockets; NULL = runner and coordinator are one service: */
	const char *runner; /* ... where coordinators attach to the runner that we are */
	const char *attach; /* ... where the runner is that we coordinate */
	int argc;           /* the command line, for the other processes */
	char **argv;
};

extern struct worker_options worker_options;

/*
 * Fills worker_options, and daemon_options; files and keys are read only where these are wanted. -1 = go on, else the
 * exit code.
 */
int worker_options_read(int argc, char **argv, bool with_files, bool with_credential);
/*
 * Reads the configuration files again: log, drain deadline, queues and their users may change. False when they are
 * wrong.
 */
bool worker_options_reload(void);
/* The command line for the other processes, which read no files; for struct helper_conf. */
char **worker_options_arguments(void *context, int *count);
