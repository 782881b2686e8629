/* SPDX-License-Identifier: Apache-2.0 */
/*
 * service.h: the main process of zkq-worker, which runs the tasks and supervises the helper processes.
 */
#pragma once

/* Runs the worker with worker_options until it is stopped, and returns the exit code. */
int service_run(void);
