/* SPDX-License-Identifier: Apache-2.0 */
/*
 * descriptors.c: passes file descriptors over a Unix socket; see descriptors.h.
 */
#include "config.h"

#include "io/descriptors.h"

#include <assert.h>
#include <string.h>
#include <sys/socket.h>

#define FDS_SIZE sizeof(int[DESCRIPTORS_MAX])

bool
descriptors_send(int socket, const int *fds, int count)
{
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(FDS_SIZE)] = { 0 };
	const size_t size = (size_t)count * sizeof *fds;
	char zero = 0;
	struct iovec piece = { &zero, 1 };
	const struct msghdr message = {
		.msg_iov = &piece, .msg_iovlen = 1, .msg_control = control, .msg_controllen = CMSG_SPACE(size)
	};

	assert(count > 0 && count <= DESCRIPTORS_MAX);
	struct cmsghdr *head = CMSG_FIRSTHDR(&message);
	*head = (struct cmsghdr){ .cmsg_len = CMSG_LEN(size), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS };
	memcpy(CMSG_DATA(head), fds, size);
	return sendmsg(socket, &message, MSG_NOSIGNAL) == 1;
}

ssize_t
descriptors_receive(int socket, void *buffer, size_t size, int fds[DESCRIPTORS_MAX])
{
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(FDS_SIZE)];
	struct iovec piece = { buffer, size };
	struct msghdr message = {
		.msg_iov = &piece, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control
	};
	const ssize_t len = recvmsg(socket, &message, MSG_CMSG_CLOEXEC);
	const struct cmsghdr *head = len > 0 ? CMSG_FIRSTHDR(&message) : NULL;

	if (head && head->cmsg_type == SCM_RIGHTS && head->cmsg_len <= CMSG_LEN(FDS_SIZE))
		memcpy(fds, CMSG_DATA(head), head->cmsg_len - CMSG_LEN(0));
	return len;
}
