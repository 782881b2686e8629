/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backend.h: where zkq-store keeps its objects: a directory, or an S3 bucket. Several instances may share a backend.
 *
 * The name of an object is a relative path, which the caller has built from validated parts. The operations block, so
 * they must not run on the thread of the event loop. They are thread-safe and do not log.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define OBJECT_NAME_SIZE 256             /* holds a space, a task's segment and token, an attempt and a file name */
#define BACKEND_ERROR_SIZE 512           /* holds a location and a sentence */
#define BACKEND_IDENTITY "id"            /* the object that identifies the backend; see session.h */
#define BACKEND_SCRATCH "zkq-unfinished" /* the prefix of objects that are being written; spaces have a dot */

enum backend_status {
	BACKEND_OK,
	BACKEND_MISSING, /* the backend works, and has no such object */
	BACKEND_EXISTS,
	BACKEND_FULL,   /* see backend_error() */
	BACKEND_FAILED, /* see backend_error(); a write may have taken effect */
};

/* Whether put() keeps an object that another write creates at the same time, or that arrives late after a failure. */
enum put_safety {
	PUT_EXCLUSIVE,
	PUT_UNTESTED, /* see test_put() */
	PUT_MAY_REPLACE,
};

struct object_info {
	uint64_t size;
	int64_t modified_s; /* Unix time of the last put or touch, by the clock of the backend */
};

typedef void object_visit_fn(void *context, const char *name, const struct object_info *info);

struct backend {
	const char *location; /* the directory or URL, for messages */
	bool shared;          /* the objects outlive this machine */
	int touch_slack_s; /* a request does not touch a piece that is younger, so its time can be this much too old */
	size_t read_size;  /* the number of bytes at which a read is efficient */
	_Atomic enum put_safety put_safety;
	_Atomic bool keeps_versions; /* a remove() has shown that removed objects still take space */

	/* Creates an object atomically and durably, or returns BACKEND_EXISTS; see also put_safety. */
	enum backend_status (*put)(const char *name, const void *data, size_t len);
	/* Replaces PUT_UNTESTED with the answer, unless writes fail. May be NULL if put_safety has another value. */
	void (*test_put)(void);
	/* Like put(), but returns BACKEND_MISSING if data does not have this checksum in hexadecimal. May be NULL. */
	enum backend_status (*put_verified)(const char *name, const void *data, size_t len, const char *sha256);
	/* Like put(), but may use the space that free_bytes() keeps in reserve. May be NULL. */
	enum backend_status (*put_in_reserve)(const char *name, const void *data, size_t len);
	/* Reads exactly len bytes. A range beyond the end of the object is BACKEND_FAILED. */
	enum backend_status (*read)(const char *name, uint64_t offset, void *data, size_t len);
	enum backend_status (*stat)(const char *name, struct object_info *info);
	/* Sets the modification time to the current time. */
	enum backend_status (*touch)(const char *name);
	/* Also succeeds if the object is missing. */
	enum backend_status (*remove)(const char *name);
	/*
	 * Visits the objects at any depth below prefix, which is "" or ends with a slash, in any order. visit()
	 * receives full names, and may call the other operations. Only BACKEND_OK means that the list was complete.
	 */
	enum backend_status (*list)(const char *prefix, object_visit_fn *visit, void *context);
	/* Returns how many more bytes put() would accept, or -1 if that is unknown. May be NULL. */
	int64_t (*free_bytes)(void);
};

extern struct backend backend;
/* Whether the last failure of this thread was a request to slow down. backend_fail() clears it. */
extern _Thread_local bool backend_throttled;

/* Each of these sets up the backend before any thread uses it, or returns false; see backend_error(). */
bool backend_open_directory(const char *path);
bool backend_open_bucket(const char *url); /* takes the credentials from the environment */

/*
 * Like put(), but also succeeds if the object exists with the same contents, so that it can be repeated. Sets *created
 * to whether this call has written the object.
 */
enum backend_status backend_put_once(const char *name, const void *data, size_t len, bool *created);

/* Returns why the last operation of this thread failed. The text names no object, so any client may see it. */
const char *backend_error(void);
/* For the backends: sets the text of backend_error(), and returns status. */
enum backend_status backend_fail(enum backend_status status, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
