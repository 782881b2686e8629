/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h: the messages that the runner exchanges with the coordinator and with the HTTP process. Both ends run the
 * same build, so the encoding is simply the sequence of fields. It is private to message.c.
 *
 * The comment on each kind names the member of struct message that it uses, and what it carries: an effect (FX_) that
 * the worker's state machine has ordered, or an event (EV_) for that state machine. Both are described in
 * core/model/plan.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "codec/json.h"
#include "core/model/plan.h"
#include "core/util/arena.h"

struct channel;

enum message_kind {
	/* coordinator to runner */
	MSG_ATTACH,     /* attach: a new coordinator's first message; answered by MSG_HELLO */
	MSG_REGISTERED, /* lease.r: FX_REGISTERED, the number of the worker's new registration in ZooKeeper */
	MSG_LEASE,      /* lease: FX_LEASE, which extends the time for which exclusive tasks may run */
	MSG_THAW,       /* thaw: FX_THAW, which resumes a paused attempt */
	MSG_START,      /* start: FX_START */
	MSG_KILL,       /* kill: FX_KILL */
	MSG_WARN,       /* warn: FX_WARN, which schedules the warning signal of an attempt */
	MSG_LIMIT,      /* limit: FX_LIMIT, which changes the time limit of an attempt */
	MSG_FORGET,     /* number: FX_FORGET; the outcome of the attempt with that claim number is no longer needed */
	/* number, which MSG_PONG echoes. Sent every few seconds, so that each end notices when the other hangs. */
	MSG_PING,
	MSG_EXIT,     /* number: the exit code with which the worker must exit */
	MSG_SETTINGS, /* settings: the reloaded configuration; sent in either direction by the process that read it */
	/* runner to coordinator */
	MSG_HELLO,      /* hello: the runner's identity and all attempts that it holds */
	MSG_STARTED,    /* number: the claim number of an attempt whose process has started */
	MSG_ENDED,      /* ended: the outcome of an attempt */
	MSG_PROGRESS,   /* progress: EV_RUNNER_PROGRESS */
	MSG_PAUSED,     /* number: EV_RUNNER_PAUSED; the attempt with that claim number is frozen */
	MSG_UNKILLABLE, /* unkillable: EV_RUNNER_UNKILLABLE */
	MSG_HEALTH,     /* text: EV_HEALTH, whether this machine can accept tasks */
	MSG_PONG,
	MSG_QUEUES,    /* queues: EV_QUEUES; sent after MSG_HELLO once the users are known, and after each change */
	MSG_DISK_FREE, /* disk: the space on the disk that stores task output */
	/*
	 * A request to stop the worker (EV_STOP). A separately started coordinator (attach.h) also sends it to the
	 * runner, with number 1 = drain or 2 = stop immediately.
	 */
	MSG_STOP,
	MSG_GET_SNAPSHOT, /* requests metrics and health for the HTTP process; answered by MSG_SNAPSHOT */
	/* coordinator to runner, and runner to HTTP process */
	MSG_SNAPSHOT, /* snapshot */
	/* runner to HTTP process */
	/*
	 * serve: the token for reading task output. This is the first message to the HTTP process. The coordinator
	 * sends each new token to the runner, which forwards it.
	 */
	MSG_SERVE,
	MSG_LOG_BEGIN, /* log: an attempt has begun */
	MSG_LOG_FILE,  /* log: the attempt's file for log.stream has been created */
	MSG_LOG_END,   /* log: the attempt has ended, and its files are complete */
	/* coordinator to runner */
	MSG_STORE, /* store: sent in each new session, and after a change */
	MSG_KEEP,  /* keep: how long a queue keeps its results */
	/* runner to coordinator */
	MSG_UPLOADING, /* number: uploads_status(), which is UPLOADS_NONE for a new coordinator */
	MSG_SERVER,    /* server: the state of the HTTP process; precedes each MSG_QUEUES */
	/* runner to HTTP process */
	MSG_PROCESS, /* process: the main process of an attempt has been started or reaped */
	MESSAGES
};

/* The free and total space of a file system; 0 = unknown. */
struct disk_space {
	uint64_t free_bytes, total_bytes;
};

/* What the stager (stager.h) needs in order to find the store. */
struct store_access {
	bool exists;
	const char *hosts, *root, *keys; /* as in struct daemon_options */
	bool open;
};

/* A decoded message. Its strings live as long as the arena that it was decoded into. */
struct message {
	enum message_kind kind;
	union {
		uint64_t number;
		const char *text;
		struct {
			const char *address; /* local address of the ZooKeeper connection, for HTTP; NULL = unknown */
			const char *servers; /* the ZooKeeper servers in the coordinator's configuration; may be NULL */
		} attach;
		struct disk_space disk;
		struct store_access store;
		struct {
			char queue[QUEUE_NAME_MAX + 1];
			int64_t age_ms;
		} keep;
		struct fx_lease lease;
		struct fx_thaw thaw;
		struct {
			struct node claim;
			const struct grant *grant; /* NULL = one slot */
			bool exclusive;
			bool has_gpus;       /* the worker has GPUs, so the task is restricted to those of its grant */
			const char *invalid; /* why the task is invalid, or NULL; if set, spec is zeroed */
			struct task_spec spec;
		} start;
		struct fx_kill kill;
		struct fx_warn warn;
		struct fx_limit limit;
		struct ev_unkillable unkillable;
		struct {
			char inc[INC_MAX + 1];
			const char *name; /* the worker's name */
			uint32_t r;       /* the highest registration number that any coordinator has used */
			struct process_id process;
			const char *log;        /* address of the HTTP process, NULL = none */
			const char *log_token;  /* the seed for trust_output_secret() */
			const char *unenforced; /* describes the limits that this machine cannot enforce */
			struct disk_space disk; /* space for task output, as in MSG_DISK_FREE */
			int open_files_max;     /* the runner's limit on descriptors */
			int gpus;               /* number of GPUs detected by gpus_count() */
			const char *given_gpus; /* the result of gpus_given() */
			bool stopping;          /* a stop was requested before this coordinator attached */
			const struct held_attempt *attempts;
			int count;
		} hello;
		struct ev_attempt ended;
		struct ev_progress progress;
		struct ev_queues queues;
		struct {
			const char *subdirectory; /* the task's id, which names its output directory */
			uint32_t run;             /* the attempt number */
			uint32_t stream;          /* enum capture_stream */
		} log;
		struct {
			const char *id;        /* of the task */
			uint32_t run;          /* the attempt number */
			int32_t pid;           /* 0 = the main process has been reaped */
			const char *cgroup;    /* the absolute path of the attempt's cgroup; NULL = none */
			int64_t cpu_before_us; /* as in struct main_process */
		} process;
		struct {
			const char *token; /* the secret for trust_output_token() */
		} serve;
		struct {
			const char *pin; /* these are as in struct rec_worker */
			int occupied_port;
		} server;
		struct {
			uint32_t source;  /* enum web_source */
			const char *data; /* the result of snapshot_encode() */
			size_t len;
		} snapshot;
		struct {
			uint32_t log_level, log_format; /* enums of base/log.h */
			int64_t drain_deadline_ms;      /* < 0 = none */
			const char *keys;               /* the access keys, one per line; NULL = unchanged */
			bool open; /* accept an unprotected tree (--open); valid only if keys is set */
		} settings;
	};
};

/* Encodes message in arena and sets *len. Returns NULL if the message is invalid. */
const char *message_encode(struct arena *arena, const struct message *message, size_t *len);
/*
 * Decodes data into message, allocating strings in arena. Returns false if data is malformed, or contains an invalid
 * name or value.
 */
bool message_decode(struct arena *arena, const char *data, size_t len, struct message *message);
/* Encodes message and queues it on channel. Returns -1 if the message is invalid or cannot be queued. */
int message_send(struct channel *channel, const struct message *message);
