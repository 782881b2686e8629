/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.c: defines the settings apart from main.c, so that no other file depends on that one.
 */
#include "config.h"

#include "web/settings.h"

struct web_settings settings;
