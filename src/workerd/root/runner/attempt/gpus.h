/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gpus.h: finds the GPUs of this machine, and selects those that a task may use.
 *
 * The runner finds the devices, because the coordinator's sandbox hides them (PrivateDevices=yes). Only /dev and /sys
 * are read, so these functions do not wait for a disk.
 */
#pragma once

#include "core/model/resources.h"
#include "core/util/arena.h"

/* Returns the number of NVIDIA GPUs or, if there is none, of AMD GPUs. */
int gpus_count(void);
/*
 * Returns the devices to which the environment of this process restricts it, such as "2,3", or "" for none. Returns
 * NULL if there is no restriction. detected is the result of gpus_count(); if it is 0, device numbers are not checked.
 * The list is in arena.
 */
const char *gpus_given(struct arena *arena, int detected);
/*
 * Returns the "NAME=VALUE" entries that restrict a task to the GPUs in grant, the resources assigned to it. If the
 * grant has no GPU, the entries hide all of them. They are AMD's variables if gpus_count() has found AMD GPUs, and
 * otherwise NVIDIA's. The list is in arena and ends with NULL.
 */
const char *const *gpus_variables(struct arena *arena, const struct grant *grant);
