/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kernel.h: checks for the system calls that have no fallback. Every supported kernel has them, but a seccomp filter or
 * a sandbox may refuse them. KERNEL REQUIREMENTS in zkq-worker(8) describes the optional features.
 */
#pragma once

/* Tries each call. Returns the static name of the first one that fails, with errno, or NULL if all work. */
const char *kernel_find_missing_call(void);
