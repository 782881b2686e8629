/* SPDX-License-Identifier: Apache-2.0 */
/*
 * limits.h: every limit and default of the system, by name, with its reason.
 * zkq(7) and zkq-znodes(7) quote these numbers; change them together.
 */
#pragma once

#define SIGN_OF_LIFE_MS 30000 /* a leader writes its candidate at least this often */

/* Names. The grammars are in codec/path.h. */
#define QUEUE_NAME_MAX 32    /* [a-z0-9][a-z0-9_-]* ; leaves room for id and claim names */
#define SCHEDULES_MAX 1000   /* of a queue: a new leader reads two records of each */
#define SCHEDULE_NAME_MAX 64 /* as names of workers */
#define INSTANTS_KEPT 20     /* the last ones of a schedule, with what became of each: 2 KB */
#define WORKER_NAME_MAX 64   /* a host name label, perhaps with a suffix */
#define INC_MAX 8            /* incarnation: exactly 8 of [a-z0-9], 41 bits, unique per worker name */
#define TOKEN_LEN 12         /* token of a single task: 12 of [a-z0-9], 62 bits */
#define TOKEN_MAX 20         /* a member of a job: 12, '_', its number; in a batch: 12, 'x', index below 250 */
#define BATCH_INDEX_DIGITS 3
#define UUID_LEN 32        /* hex digits of a candidate's or a session's uuid */
#define INBOX_NAME_MAX 128 /* longer names in the inbox are set aside */
#define SHARD_SIZE 1000    /* inbox names per moved/<shard>; keeps each folder short */

/* Sizes. A request above 1,048,575 bytes is cut off by the server and looks like connection loss. */
#define PAYLOAD_DEFAULT_MAX (64 * 1024) /* one task, as JSON */
#define PAYLOAD_HARD_MAX (512 * 1024)
#define SENT_FILES_MAX (64 * 1024)  /* the archive of a task's script and files, in addition to that */
#define BATCH_BYTES_MAX (64 * 1024) /* one b.<batch> znode: a worker reads it whole */
#define REQUEST_BYTES_MAX 900000    /* one multi */
/* what tasks and results say in it, unless one says more: servers keep the last 500 requests three times */
#define MULTI_DATA_MAX (32 * 1024)
#define MULTI_TASKS_MAX 250 /* tasks in one multi */
/* ... of a worker: two writes each, and all other requests to the ensemble wait behind it */
#define FINISH_TASKS_MAX 250

#ifndef TOGETHER_MIN /* tests/sim has fewer */
/* claims that share a znode; fewer are cheap, and easier to read and to undo one by one */
#define TOGETHER_MIN 10
#endif

/* Flow. */
#define REQUESTS_IN_FLIGHT_MAX 512 /* per process: below the server's global limit of 1,000 */
#define SUBMITS_IN_FLIGHT_MAX 2    /* submit multis of one process */
#define LIST_PAUSE_MIN_MS 2        /* between two listings of one folder, */
/* and a millisecond for each so many names: listing them costs the ensemble a hundredth of that */
#define LIST_PAUSE_NAMES 50
#define LIST_PAUSE_MAX_MS 1000
#define ASK_AGAIN_PAUSE_MS 20 /* after an answer that told nothing */

/* A leader numbers claims from its own candidate's sequence number times this on: a number of a claim that was
 * revoked stands neither in listing nor report, and must never be used again in that folder. */
#define CLAIMS_PER_LEADER 1000000000ULL

/* Queues. */
#ifndef SEGMENT_SIZE     /* tests/sim has shorter ones */
#define SEGMENT_SIZE 500 /* soft: a submitter that sees this sequence number rolls */
#endif
#define WAITING_DEFAULT_MAX 200000 /* per queue; 340-430 bytes of the ensemble's heap each */
#define ZNODE_BYTES 320            /* of a server's heap, beside its data */
/*
 * Of each server's heap, for tasks, results and dead letters: a quarter of 256 MB. It keeps the last 500 requests, too,
 * three times, which is 96 MB when each brings a task of 64 kB; and it needs room to work.
 */
#define TREE_BYTES (64LL * 1024 * 1024)
#define QUEUE_BYTES (TREE_BYTES * 7 / 10) /* ... of which tasks and dead letters of one queue */
/* per queue; as many more for those that ask for less: class_has_room(); scheduling costs per class */
#define CLASSES_MAX 1000
#define CLASSES_TEXT \
	"its tasks have %lld different requirements, and no more are allowed: use the same resources, places, " \
	"groups and limits for many tasks, or another queue"
#ifndef CLASSES_KEPT     /* tests/sim keeps fewer */
#define CLASSES_KEPT 500 /* with more of them, those go that no task names */
#endif
#define PRIORITY_MIN 0
#define PRIORITY_MAX 9 /* 9 first */
#define PRIORITY_DEFAULT 5

/* What tasks ask for and workers have. A class is read by the leader and by each worker that has a task of it. */
#define RESOURCE_NAME_MAX 32 /* [a-z][a-z0-9_]*, and of labels too: ZKQ_RES_<NAME> */
#define RESOURCES_MAX 16     /* of a task, of a worker */
#define INDICES_MAX 256      /* single things of a worker's indexed resource */
#define LABELS_MAX 32        /* of a worker, configured */
#define LABELS_ALWAYS 5      /* ... and what every worker has: core/placement/where.h */
#define LABEL_VALUE_MAX 64
#define SECRETS_MAX 16 /* of a task; its class lists their names */
#define SECRET_NAME_MAX 64
#define WHERE_MAX 256     /* bytes of an expression */
#define NOT_ON_MAX 8      /* workers that a task is to keep away from */
#define AFTER_MAX 100     /* tasks that one task waits for: each is a znode, and they come with it in one transaction */
#define LIMITS_MAX 4      /* named limits of one task */
#define LIMIT_NAME_MAX 32 /* as names of queues */
#define GROUP_MAX 64
#define REMARK_MAX 256 /* why somebody asks for something, and who: 100,000 waiting tasks may be held with one each */
#define LOCATION_MAX 128
#define KEYS_MAX 4        /* of one role: two during a change, and two that were left over */
#define KEY_MARKS_MAX 256 /* what a daemon says of the keys that it presents */
#define KEY_ID_MAX 128    /* "NAME:HASH" */
#define WEIGHT_MAX 1000   /* of queues and workers */

/* Hooks. Their text is stored with each task that has them. */
#define HOOK_COMMAND_MAX 4096
#define NOTIFY_TARGET_MAX 1024 /* URLs of webhooks contain long tokens */
#define NOTIFY_MAX 8           /* targets of a task, and of a queue: one transaction creates a task for each */
#define HOOK_TARGETS_MAX (2 * NOTIFY_MAX) /* for one event: those of the task and those of its queue */
#define HOOK_COMMANDS_MAX 4               /* for one event: on_end and one other, of the task and of its queue */
/* Notifications are retried for about a day, so that they outlast an outage of the receiver. */
#define NOTIFY_RETRIES 30
#define NOTIFY_TIME_LIMIT_MS (5 * 60 * 1000) /* of one attempt: a receiver that hangs must not occupy a slot */

/* Jobs. */
#define JOB_SIZE_MAX 1000000         /* members of one job: they take about 400 MB of each server's heap */
#define MEMBER_NUMBER_MAX 9999999    /* seven digits in a token */
#define MEMBER_LISTS_MAX (64 * 1024) /* bytes of numbers in the result of a job; longer lists are left out */
#define SCHEDULE_JOB_MAX 1200        /* members of the job of a schedule, which one transaction creates */

/* Retention of results, per queue. */
#define RETAIN_AGE_MS (7LL * 24 * 3600 * 1000)
#define RETAIN_COUNT 100000
#define RETAIN_BYTES (64LL * 1024 * 1024)
#define RETAIN_ANY 1000000000000LL /* results, and bytes of them: what the tree may take of the memory is less */
#define RETAIN_DEAD_AGE_MS (30LL * 24 * 3600 * 1000)
#ifndef RETAIN_DEAD_COUNT /* tests/sim keeps fewer */
#define RETAIN_DEAD_COUNT 10000
#endif
#define KEY_TTL_MS (7LL * 24 * 3600 * 1000)
#define ROSTER_AGE_MS (7LL * 24 * 3600 * 1000) /* a worker that is down is remembered over a week of repairs */
#define CHECKPOINTS_MAX 128                    /* core/tree/clock.h: enough for a year at full resolution */

/* Sessions and leases; see core/model/lease.h. */
#define SESSION_TIMEOUT_MS 10000 /* rides out a rolling restart */
#define LOST_AFTER_MS 30000
#define REPORT_AHEAD_MS 300000 /* a report that is dated later than its znode by more than this is from the future */
/* a worker whose clock is ahead of the servers' by more than this takes it off its reports' dates */
#define CLOCK_WRONG_MS 60000
#define RETURNED_LAST_MAX 256 /* returned claim numbers that a report lists */
#define LOSSES_FORGIVEN 1     /* a machine that goes down must not make its tasks run one at a time afterwards */
#define CRASH_LIMIT 5         /* losses of a worker while the task ran there, the last ones alone */

/* Tasks. */
#define KILL_GRACE_MS 30000
/* A paused task keeps its locks, so a worker that stays unreachable kills it after this time. */
#define PAUSE_LIMIT_MS (15 * 60 * 1000)
/* Processes that outlive the main one may finish for this long (at most the kill grace), as in "tee >(gzip >f)". */
#define ORPHAN_GRACE_MS 3000
#define COMMAND_BYTES 200      /* of the command line in a result: enough to recognize it, and results are numerous */
#define MESSAGE_BYTES 1024     /* of ZKQ_MESSAGE_FILE: in a claim, then in the result */
#define RESULT_FILE_BYTES 4096 /* of ZKQ_RESULT_FILE: it is stored in the result */
#define RETURN_PATTERNS_MAX 64 /* of a task; a pattern can match any number of files */
#define MESSAGE_EVERY_MS 5000  /* of one task at most; each is a write of the ensemble */
#define WARN_BEFORE_MS 60000   /* as sbatch's --signal: time to write a checkpoint */
#define RETRIES_MAX 1000
#define RETRY_DELAY_MS 10000 /* before the first retry: what failed for a moment's reason has a chance */
#define RETRY_MAX_DELAY_MS (3600LL * 1000)
/* A service should be back at once after a single crash, and within a minute after a lasting cause has been fixed. */
#define RESTART_DELAY_MS 1000
#define RESTART_MAX_DELAY_MS 60000
#define RESTART_RESET_MS 60000  /* a run of this length is not part of a crash loop, and resets the backoff */
#define RESTART_LOGS_KEPT 10    /* attempts of a service whose output a worker keeps: it may restart without end */
#define RETRY_JITTER_PERCENT 25 /* either way: tasks that failed together must not come back together */
#define SNOOZE_RULES_MAX 8      /* exit codes that mean "later" */
#define SNOOZES_MAX 100         /* of a task; one more counts as a failure: */
#define SNOOZED_MAX_MS (24LL * 3600 * 1000) /* nothing waits for ever for what never comes */
#define ATTEMPTS_KEPT 8                     /* first and last attempts in a record: 16 of them are about 3 KB */
#define TAIL_DONE_BYTES 512                 /* end of output in a result: a million results share a heap */
#define TAIL_OTHER_BYTES 4096
#define DISK_FULL_BYTES (1024 * 1024)     /* less room than this for output: a worker takes no new tasks */
#define DISK_ROOM_BYTES (2 * 1024 * 1024) /* ... until it has this much again */
#define STREAK_MIN 4   /* after this many consecutive failures of a class, the worker may be at fault */
#define STREAK_MAX 12  /* no longer one is counted */
#define STREAKS_MAX 32 /* classes that a report names for that: 2 KB */
/* unstarted claims of one worker: half as many leave the ensemble idle between two rounds */
#define AHEAD_MAX 1000
#define UNSTARTED_MAX 50   /* ranges of these that its report names, for people */
#define AHEAD_WORK_MS 1000 /* at most this much work waits at a worker */
