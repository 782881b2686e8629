/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rule.h: forward declarations for the headers of the leader's rules. A rule is one duty of the leader, such as
 * assigning tasks.
 *
 * A rule NAME.c declares its state in NAME.h. leader.h embeds that state as the member NAME of struct rules (one per
 * leader), struct queue_rules or struct worker_rules. The state starts as zeros whenever a dispatcher takes over. Other
 * rules may read it, but only NAME.c writes it; tests/lint/rules checks that.
 */
#pragma once

#include "core/dispatcher.h"
#include "core/tree/tree.h"

struct claim;
struct class;
struct txn;
