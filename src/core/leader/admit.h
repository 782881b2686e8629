/* SPDX-License-Identifier: Apache-2.0 */
/* admit.h: creates the assignment znodes of workers whose access key is valid for only one queue. */
#pragma once

#include "core/leader/rule.h"

struct admit_rule {
	struct read *list; /* the listing of R/workers */
};

void admit_run(struct dispatcher *d);
/* Handles a watch notification for any znode. */
void admit_notify(struct dispatcher *d, const struct node *node);
