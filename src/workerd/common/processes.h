/* SPDX-License-Identifier: Apache-2.0 */
/*
 * processes.h: what the worker's processes need to know in order to start and recognize each other.
 */
#pragma once

/* The first argument, which selects the kind of process. HELPER_HTTP is in daemon/http_process.h. */
#define HELPER_ATTACHED "--attached-coordinator" /* a coordinator that the runner did not start; see attach.h */
#define HELPER_COORDINATOR "--coordinator"
#define HELPER_KEEPER "--keeper"
#define HELPER_STAGER "--stager"
#define HELPER_TRANSFER "--transfer"
#define HELPER_USERS "--users"
#define HELPER_WATCHDOG "--watchdog"

/*
 * The service user that the worker's network-facing processes (coordinator, HTTP process and stager) run as. It can
 * read all task output, so tasks must not run as it.
 */
#define WORKER_USER "zkq-worker"
