/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parent.h: the parent process of zkq-dispatcher, which immediately restarts a dispatcher that was killed. The parent
 * has reaped the old process, so it is certainly dead. The new dispatcher can therefore delete the old one's candidate
 * znode (its entry in the leader election) instead of waiting for that session to expire.
 */
#pragma once

/*
 * Forks the dispatcher and supervises it. Returns -1 in each dispatcher process. In the parent, returns the exit code
 * when a dispatcher exits; if the dispatcher is killed by a signal during shutdown, the parent dies by the same signal.
 * Call this before any other initialization, because each dispatcher starts with a copy of the current memory.
 */
int parent_run(void);

/*
 * In a dispatcher, returns the name of the killed predecessor's candidate znode, to be deleted when joining the
 * election, or NULL if there is none. The string is valid until parent_save_candidate() is called.
 */
const char *parent_candidate(void);
/* In a dispatcher, saves the name of its candidate znode for its successor. */
void parent_save_candidate(const char *candidate);
/* Logs the signal that killed the previous dispatcher, if any. */
void parent_log_restart(void);
