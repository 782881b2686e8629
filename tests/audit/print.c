/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prints a server's transaction log in the language of script.h, to be saved as a test history. Usage: print DIRECTORY
 */
#include <stdio.h>
#include <string.h>

#include "script.h"
#include "tests/audit/checker/txnlog.h"

int
main(int argc, char **argv)
{
	char *why = NULL;
	int number;
	struct txnlog *log = argc == 2 ? txnlog_open((const char *const *)argv + 1, 1, &why, &number) : NULL;
	struct txnlog_place place;
	enum txnlog_result result;
	struct txn txn, before = { 0 };

	if (!log) {
		fprintf(stderr, "%s\n", why ? why : "usage: print FOLDER");
		return 2;
	}
	while ((result = txnlog_next(log, &txn, &place)) == TXNLOG_TXN) {
		script_print(stdout, &txn, before.wall_ms, before.zxid);
		before = txn;
	}
	txnlog_close(log);
	return result == TXNLOG_END ? 0 : 1;
}
