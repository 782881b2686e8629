/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keywords.h: the fixed sets of words that options accept. The parsers and shell completion are in different layers,
 * and both build their tables from these lists. This header contains only macros, so that every layer can include it.
 */
#pragma once

/* Pass KEYWORD_AT to a list to initialize an array that is indexed by value, and KEYWORD_TEXT to get "a b c ". */
#define KEYWORD_AT(value, word) [value] = word,
#define KEYWORD_TEXT(value, word) word " "

/* clang-format off */
#define CATCH_UP_KEYWORDS(X) X(CATCH_UP_LAST, "last") X(CATCH_UP_ALL, "all") X(CATCH_UP_NONE, "none")
#define COLOR_KEYWORDS(X) X(COLOR_AUTO, "auto") X(COLOR_ALWAYS, "always") X(COLOR_NEVER, "never")
#define DRAIN_KEYWORDS(X) X(DRAIN_FINISH, "finish") X(DRAIN_REQUEUE, "requeue") X(DRAIN_KILL, "kill")
#define LOG_FORMAT_KEYWORDS(X) X(LOG_TEXT, "text") X(LOG_JSON, "json")
#define LOG_LEVEL_KEYWORDS(X) \
	X(LEVEL_ERROR, "error") X(LEVEL_WARNING, "warning") X(LEVEL_INFO, "info") X(LEVEL_DEBUG, "debug")
#define ON_LOST_KEYWORDS(X) X(ON_LOST_REQUEUE, "requeue") X(ON_LOST_FAIL, "fail") X(ON_LOST_HOLD, "hold")
#define OVERLAP_KEYWORDS(X) \
	X(OVERLAP_SKIP, "skip") X(OVERLAP_ALLOW, "allow") X(OVERLAP_QUEUE, "queue") X(OVERLAP_REPLACE, "replace")
/* A user can also choose "report", which is stored as "skip" with "reports_overlap". */
#define OVERLAP_CHOICES "report " OVERLAP_KEYWORDS(KEYWORD_TEXT)
#define POLICY_KEYWORDS(X) \
	X(POLICY_RANDOM, "random") X(POLICY_ROUND_ROBIN, "round-robin") X(POLICY_WEIGHTED, "weighted") \
	X(POLICY_LEAST_LOADED, "least-loaded") X(POLICY_NEAREST, "nearest") X(POLICY_HASH, "hash") \
	X(POLICY_PACK, "pack")
#define USAGE_KEYWORDS(X) \
	X(USAGE_BY_QUEUE, "queue") X(USAGE_BY_USER, "user") X(USAGE_BY_NAME, "name") X(USAGE_BY_WORKER, "worker") \
	X(USAGE_BY_SCHEDULE, "schedule") X(USAGE_BY_JOB, "job")
/* The states that select tasks. The values are the bits of lib/reader/filter.c. */
#define STATE_KEYWORDS(X) \
	X(WAITING, "waiting") X(HELD, "held") X(BLOCKED, "blocked") X(DELAYED, "delayed") X(RUNNING, "running") \
	X(STOPPING, "stopping") X(DONE, "done") X(FAILED, "failed") X(TIMEOUT, "timeout") X(CANCELLED, "cancelled") \
	X(EXPIRED, "expired") X(SKIPPED, "skipped") X(LOST, "lost")
#define SIGNAL_KEYWORDS(X) \
	X(SIGHUP, "HUP") X(SIGINT, "INT") X(SIGQUIT, "QUIT") X(SIGILL, "ILL") X(SIGTRAP, "TRAP") \
	X(SIGABRT, "ABRT") X(SIGBUS, "BUS") X(SIGFPE, "FPE") X(SIGKILL, "KILL") X(SIGUSR1, "USR1") \
	X(SIGSEGV, "SEGV") X(SIGUSR2, "USR2") X(SIGPIPE, "PIPE") X(SIGALRM, "ALRM") X(SIGTERM, "TERM") \
	X(SIGSTKFLT, "STKFLT") X(SIGCHLD, "CHLD") X(SIGCONT, "CONT") X(SIGSTOP, "STOP") X(SIGTSTP, "TSTP") \
	X(SIGTTIN, "TTIN") X(SIGTTOU, "TTOU") X(SIGURG, "URG") X(SIGXCPU, "XCPU") X(SIGXFSZ, "XFSZ") \
	X(SIGVTALRM, "VTALRM") X(SIGPROF, "PROF") X(SIGWINCH, "WINCH") X(SIGPOLL, "POLL") X(SIGPWR, "PWR") \
	X(SIGSYS, "SYS")
/* clang-format on */

/* What a worker does when its drain is complete. These words have no enum. */
#define DRAIN_THEN_WORDS "stay exit"
