/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h: what the processes of a worker say to each other: runner and coordinator, runner and HTTP process.
 * Both ends are of one build, so the form is simply the fields in a row; message.c alone knows it.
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
	MSG_ATTACH,     /* attach: I am here; answered by MSG_HELLO */
	MSG_REGISTERED, /* lease.r: FX_REGISTERED */
	MSG_LEASE,      /* lease: FX_LEASE */
	MSG_THAW,       /* thaw: FX_THAW */
	MSG_START,      /* start: FX_START */
	MSG_KILL,       /* kill: FX_KILL */
	MSG_WARN,       /* warn: FX_WARN */
	MSG_LIMIT,      /* limit: FX_LIMIT */
	MSG_FORGET,     /* number: FX_FORGET of that claim */
	/* number, which MSG_PONG repeats; comes every few seconds, so that either end notices a hang of the other */
	MSG_PING,
	MSG_EXIT,     /* number: the worker is done, with this exit code */
	MSG_SETTINGS, /* settings: they have changed. Between the two, in the direction of who has not read the files */
	/* runner to coordinator */
	MSG_HELLO,      /* hello */
	MSG_STARTED,    /* number: of the claim */
	MSG_ENDED,      /* ended */
	MSG_PROGRESS,   /* progress: EV_RUNNER_SAID */
	MSG_PAUSED,     /* number: EV_RUNNER_PAUSED of that claim */
	MSG_UNKILLABLE, /* unkillable: EV_RUNNER_UNKILLABLE */
	MSG_HEALTH,     /* text: EV_HEALTH */
	MSG_PONG,
	MSG_QUEUES,    /* queues: EV_QUEUES; follows MSG_HELLO as soon as the runner knows, and whenever it changes */
	MSG_DISK_FREE, /* disk: the space where output is kept */
	/* somebody wants the worker to stop: EV_STOP; or, from an attached coordinator, number: 1 = drain, 2 = now */
	MSG_STOP,
	MSG_ASK, /* the HTTP process wants to know how you are; answered by MSG_SNAPSHOT */
	/* coordinator to runner, which passes it on, and runner to HTTP process */
	MSG_SNAPSHOT, /* snapshot */
	/* runner to HTTP process */
	MSG_SERVE,     /* serve; the first message. The coordinator sends each new token, which the runner passes on */
	MSG_LOG_BEGIN, /* log: an attempt has begun */
	MSG_LOG_FILE,  /* log: its file for log.stream exists now */
	MSG_LOG_END,   /* log: it has ended, its files are complete */
	MESSAGES
};

/* Strings live as long as the arena that the message was decoded into. */
/* 0 = unknown. */
struct disk_space {
	uint64_t free_bytes, total_bytes;
};

struct message {
	enum message_kind kind;
	union {
		uint64_t number;
		const char *text;
		struct {
			const char *address; /* our end towards ZooKeeper, to serve logs on; NULL = not known */
			const char *servers; /* of ZooKeeper, as the coordinator is configured; may be NULL */
		} attach;
		struct disk_space disk;
		struct fx_lease lease;
		struct fx_thaw thaw;
		struct {
			struct node claim;
			const struct grant *grant; /* NULL = one slot */
			bool exclusive;
			bool has_gpus; /* the worker has some, so the task must be restricted to those of its grant */
			const char *invalid; /* it cannot be started: why; then the rest of spec is zero */
			struct task_spec spec;
		} start;
		struct fx_kill kill;
		struct fx_warn warn;
		struct fx_limit limit;
		struct ev_unkillable unkillable;
		struct {
			char inc[INC_MAX + 1];
			const char *name; /* of the worker */
			uint32_t r;
			struct process_id process;
			const char *log;        /* address of the HTTP process, NULL = none */
			const char *log_token;  /* the secret for trust_output_token() */
			const char *unenforced; /* as in struct worker_conf */
			struct disk_space disk; /* as MSG_DISK_FREE */
			int gpus;               /* gpus_count() */
			bool stopping;          /* MSG_STOP was said to an earlier coordinator */
			const struct held_attempt *attempts;
			int count;
		} hello;
		struct ev_attempt ended;
		struct ev_progress progress;
		struct ev_queues queues;
		struct {
			const char *folder; /* id of the task */
			uint32_t run;
			uint32_t stream; /* enum capture_stream */
		} log;
		struct {
			const char *token; /* that readers of output show */
		} serve;
		struct {
			uint32_t source;  /* enum web_source */
			const char *data; /* of snapshot_encode() */
			size_t len;
		} snapshot;
		struct {
			uint32_t log_level, log_format; /* enums of base/log.h */
			int64_t drain_deadline_ms;      /* < 0 = none */
			const char *keys;               /* to be presented, a line each; NULL = as they are */
			bool open;                      /* daemon_options.open; applies together with keys */
		} settings;
	};
};

/* Encodes message in arena and sets *len. Returns NULL if the message is invalid. */
const char *message_encode(struct arena *arena, const struct message *message, size_t *len);
/* False when data is not a message, or has an invalid name or value. */
bool message_decode(struct arena *arena, const char *data, size_t len, struct message *message);
/* Encodes and queues. Returns -1 if the message is invalid or cannot be queued. */
int message_send(struct channel *channel, const struct message *message);
