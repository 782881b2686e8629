/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reason_text.h: the sentences that users see in place of the codes of zkq-status(1), REASONS. The functions return
 * static text, or their argument if it is NULL or no such code. Any thread may call them.
 */
#pragma once

/* Returns why a task waits, such as "no worker is suitable" for "NoMatch". */
const char *reason_text_of_task(const char *code);
/* Returns why one worker does not take a task, such as "is not suitable". The worker's name precedes it. */
const char *reason_text_of_worker(const char *code);
