/* SPDX-License-Identifier: Apache-2.0 */
/*
 * logind.h: keeps su(1), sudo(8) and runuser(1) from opening a session of systemd-logind, which would move the caller
 * out of its cgroup and into that of the session.
 */
#pragma once

/*
 * Makes pam_systemd(8) do nothing in this process and its future descendants. If the machine has logind, the process
 * enters a new mount namespace, which still exchanges mounts and unmounts with the old one.
 *
 * Call it as root, before starting a thread or opening a directory. It blocks for some milliseconds, and processes that
 * call it at the same time take turns. Returns NULL on success or if there is no logind. Otherwise it returns the
 * reason for the failure in a static string, and the process can continue as before.
 */
const char *logind_hide(void);
