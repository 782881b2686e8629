/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Swarm testing: the seed determines the cluster size, the ensemble's latency, the kinds and rates of faults, and the
 * users' actions. Each run enables only a subset of these, so that rare combinations become common; enabling everything
 * at once would hide the bugs that only a few features expose.
 */
#ifndef ZKQ_SIM_SWARM_H
#define ZKQ_SIM_SWARM_H

#include <stdbool.h>
#include <stdint.h>

#include "choice.h"
#include "cluster.h"

enum fault {
	FAULT_CUT,      /* a connection breaks */
	FAULT_SILENCE,  /* a network is silent, in both directions */
	FAULT_DEAF,     /* ... towards the client only */
	FAULT_MUTE,     /* ... towards the server only */
	FAULT_EXPIRE,   /* a session is ended */
	FAULT_STALL,    /* a server is cut off from the others */
	FAULT_ELECTION, /* the servers' leader changes */
	FAULT_OUTAGE,   /* no quorum */
	FAULT_SLOW,     /* everything takes much longer; followers lag */
	FAULT_KILL_DISPATCHER,
	FAULT_STOP_DISPATCHER,
	FAULT_ALL_DISPATCHERS,
	FAULT_KILL_COORDINATOR,
	FAULT_KILL_RUNNER,
	FAULT_KILL_BOTH,
	FAULT_REBOOT,
	FAULT_DRAIN,
	FAULT_KILL_SUBMITTER,
	FAULT_FREEZE, /* a process is stopped */
	FAULT_FREEZE_RUNNER,
	FAULT_FREEZE_HOST, /* coordinator and runner */
	FAULT_WALL,        /* the wall clock of a machine jumps, or that of the servers */
	FAULT_LATE_RETURN, /* a worker comes back when it is about to be given up */
	FAULT_BY_HAND,     /* somebody deletes an ephemeral znode */
	FAULT_RESTORE,     /* ZooKeeper's data is copied, and restored later */
	FAULT_KINDS
};

/* "cut" ... */
const char *fault_word(enum fault fault);

enum work {
	WORK_SUBMIT,
	WORK_KEY,
	WORK_INBOX,
	WORK_INBOX_REMOVE,
	WORK_CANCEL,
	WORK_UPDATE,
	WORK_GIVE_UP,
	WORK_PAUSE,
	WORK_RETENTION,
	WORK_DELETE_QUEUE,
	WORK_CREATE_QUEUE,
	WORK_HOLD,
	WORK_RELEASE,
	WORK_RELEASE_ALL,
	WORK_SUBMIT_HELD,
	WORK_RETRY,
	WORK_MIGRATE,
	WORK_SCHEDULE,
	WORK_SUBMIT_AFTER,
	WORK_DISMISS,
	WORK_STORM,
	WORK_KINDS
};

const char *work_word(enum work work);

enum swarm_mode {
	SWARM_ANY,     /* short runs of every size */
	SWARM_CALM,    /* no faults: first starts must be in order */
	SWARM_DENSE,   /* at least DENSE_* of each, for an hour's worth of tasks and faults in every hour */
	SWARM_LIBRARY, /* most actions are calls of the real libzkq */
};

/* What a simulated hour must hold to count as one. */
#define DENSE_DISPATCHERS 2
#define DENSE_WORKERS 4
#define DENSE_SUBMITTERS 3
#define DENSE_TASKS 2000
#define DENSE_FAULTS 60

/* A part of a run: the rest is left out. All 0: nothing is. */
struct narrow {
	int servers, dispatchers, workers, submitters; /* no more than so many; 0 = as drawn */
	int batch;                                     /* no submit of more tasks; 0 = as drawn */
	int64_t end_us;                                /* the last moment of faults and users; 0 = as drawn */
	uint64_t kinds_off;                            /* of faults: bits */
	struct choice faults;                          /* by number, in the order in which they are due */
	struct choice strikes;                         /* those that hit the author of a commit, in their order */
	struct choice losses;                          /* requests and replies */
	struct choice work;
};

void narrow_copy(const struct narrow *narrow, struct narrow *copy);
void narrow_free(struct narrow *narrow);
/* The options of tests/sim/run that say it, each with a blank before it. */
void narrow_print(const struct narrow *narrow, char *text, size_t size);

struct swarm {
	struct cluster_conf conf;
	bool kinds[FAULT_KINDS];
	int64_t fault_gap_us;    /* mean time between faults */
	uint32_t strike_ppm;     /* of the commits: a fault hits their author then and there */
	int longest_s;           /* pause of a process, silence of a network */
	int weights[WORK_KINDS]; /* of what users do */
	int64_t work_gap_us;     /* between these things */
	int batch_max;
	uint64_t tasks_max;
	int64_t end_us;
	bool children; /* strangers put children below tasks */
	bool classes;  /* tasks of other modes, other ways to treat a lost worker */
	bool crashes;  /* most tasks are long and not worth many lost workers, of which there are many */
	bool asks;     /* retries, time limits */
	bool needs;    /* slots, resources, places, limits */
	bool is_long;  /* hours with few actions and faults, for the rules of alerts */
	bool jobs;     /* some submits are jobs */
	bool skips;    /* some stages of jobs have skip_on */
};

void swarm_draw(uint64_t seed, enum swarm_mode mode, const struct narrow *narrow, struct swarm *swarm);

#endif
