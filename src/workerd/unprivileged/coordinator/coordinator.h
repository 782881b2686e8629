/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coordinator.h: the worker process that communicates with ZooKeeper. It executes the decisions of the worker's state
 * machine (core/worker.h), and directs the runner, the parent process of all tasks, to start and stop them.
 */
#pragma once

/* Runs the coordinator, and returns its exit code. fd is a socket that is connected to the runner. */
int coordinator_run(int fd);
