/* SPDX-License-Identifier: Apache-2.0 */
/*
 * share.h: divides a limited resource of a server, such as its connections, so that no owner can exhaust it. An owner
 * is a name, usually that of a queue. The empty name stands for clients that may use all of the resource.
 *
 * For connections, an owner can also be GROUP/MEMBER. The members of a group then divide one share among them.
 */
#pragma once

#include <stdbool.h>

#define SHARE_OWNER_SIZE 64 /* holds the name of a queue */

/*
 * Returns whether an owner that has "owned" units may take one of the "unused" ones. Beyond its first unit, it gets at
 * most three quarters of what the other owners do not use.
 */
static inline bool
share_has_room(const char *owner, int owned, int unused)
{
	if (!*owner || owned == 0)
		return unused > 0;
	return owned < (owned + unused) * 3 / 4;
}

/*
 * The same for a member of a group that has "in_group" units and room for another one. Beyond its first unit, a member
 * gets at most a quarter of what the other members leave of the group's share.
 */
static inline bool
share_has_room_in_group(int owned, int in_group, int unused)
{
	const int group_share = (in_group + unused) * 3 / 4;

	return owned == 0 || owned < (group_share - (in_group - owned)) / 4;
}
