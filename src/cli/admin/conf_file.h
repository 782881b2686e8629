/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conf_file.h: records the cluster's address in the configuration file of this machine or user, for zkq admin init.
 */
#pragma once

/*
 * Writes the servers that this command uses, and the root unless it is the default, to the [zookeeper] section of the
 * file, which is created if necessary. A file that already names servers is left unchanged, with a warning if they
 * differ. Prints what was done. Returns 0, or the exit code after printing an error.
 */
int conf_file_set_servers(const char *path);
