/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sandbox.h: a seccomp filter for HTTP processes, which parse requests from unauthenticated clients. An HTTP process
 * shares its user with a daemon that holds the access key, so the user alone does not contain it.
 */
#pragma once

#include <stdbool.h>

/* Sanitizers need files, threads and ptrace when the process exits, so their builds have no sandbox. */
#if defined(__has_feature)
#if __has_feature(address_sanitizer)
#define SANDBOX_DISABLED
#endif
#endif
#ifdef __SANITIZE_ADDRESS__
#define SANDBOX_DISABLED
#endif

/*
 * Restricts all threads of this process, permanently, to serving the descriptors that it has and the connections that
 * it accepts. It can no longer create sockets, connect, send signals, execute programs or change the file system. With
 * read_files it can still open files for reading. Forbidden calls fail with EPERM. Returns false with errno if the
 * kernel or the architecture has no support.
 */
bool sandbox_enter(bool read_files);
