/* SPDX-License-Identifier: Apache-2.0 */
/* Declarations shared by the files of tests/bench/load. Any error terminates the program. */
#ifndef ZKQ_BENCH_LOAD_H
#define ZKQ_BENCH_LOAD_H

#include <stddef.h>
#include <zookeeper/zookeeper.h>

#define PATH_SIZE 128

extern zhandle_t *zk; /* connected; on servers of ZKQ_ZK */

double now(void); /* seconds, monotonic */
void fail(const char *what, const char *why) __attribute__((noreturn));
void must(int rc, const char *what);
void *room_for(size_t number, size_t size); /* zeroed */
/* Prints "name": {"p50": ...}, in milliseconds, with a comma before it; sorts them. */
void print_times(const char *name, double *seconds, int times);
/*
 * Everything is ready: says so, and waits for a line. So what is counted elsewhere can begin and end with what is
 * measured here.
 */
void wait_for_start(void);
/*
 * Makes a folder for creates, then the same. Returns its path. ZooKeeper counts writes by first names, so all of ours
 * begin alike.
 */
const char *raw_start(void);

/* Commands of load.c; each prints one object of JSON. total is a multiple of 100. */
void raw_create(int total, char **arguments);
void raw_multi(int total, char **arguments);
void raw_pace(int total, char **arguments);
void raw_sync(int total, char **arguments);
void tasks_run(int total, char **arguments);
void tasks_depth(int total, char **arguments);
void tasks_latency(int total, char **arguments);

#endif
