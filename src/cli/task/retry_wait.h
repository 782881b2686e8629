/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retry_wait.h: the options --wait and --follow of "zkq retry".
 */
#pragma once

/* Waits for retry.created, and returns the exit code. code is that of the retry, whose failure takes precedence. */
int retry_wait(int code);
