#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints one checksum of all files below a directory. This is the task of the quickstart's job.
#
# usage: checksum.sh DIRECTORY
#
# If LEDGER names a directory, each start is recorded there, and a lock detects two copies of a task that run at once.
# The task then waits while the file "gate" in that directory is locked.
if [ -n "${LEDGER-}" ]; then
	echo "$ZKQ_ID" >> "$LEDGER/starts"
	exec 9> "$LEDGER/$ZKQ_ID"
	flock -n 9 || echo "$ZKQ_ID" >> "$LEDGER/overlaps"
	flock -s "$LEDGER/gate" true
fi
find "$1" -type f -print0 | sort -z | xargs -0r sha256sum | sha256sum
