/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_server.h: the worker's HTTP process. It serves the output of tasks, metrics and health.
 */
#pragma once

/*
 * Serves HTTP requests on listener until the runner closes the socket fd, and returns the exit code. Task output is
 * read from the subdirectory "logs" of state_dir.
 */
int log_server_run(const char *state_dir, int fd, int listener);
