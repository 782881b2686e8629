/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pins.h: checks rule A1. In a tree with access keys, every znode is created with an ACL that a pin holds.
 */
#pragma once

#include "tests/audit/checker/step.h"

/* Checks and records every change of a transaction that ZooKeeper has applied. */
void pins_check(const struct step *step);
void pins_forget_all(struct audit *audit);
