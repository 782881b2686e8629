/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces _exit() in coverage builds, so that the gcov counters are written before the process exits. */
#include <stdlib.h>
#include <unistd.h>

void __gcov_dump(void);

void
coverage_exit(int code)
{
	__gcov_dump();
	_Exit(code);
}
