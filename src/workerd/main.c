/* SPDX-License-Identifier: Apache-2.0 */
/*
 * main.c: the entry point of zkq-worker(8). The first argument selects which of the worker's processes to run.
 */
#include "config.h"

#include <signal.h>
#include <string.h>

#include "base/exit_codes.h"
#include "base/notify.h"
#include "base/output.h"
#include "daemon/helper.h"
#include "daemon/http_process.h"
#include "io/loop.h"
#include "io/self.h"
#include "workerd/common/attach.h"
#include "workerd/common/options.h"
#include "workerd/common/processes.h"
#include "workerd/root/keeper/keeper.h"
#include "workerd/root/runner/attempt/environment.h"
#include "workerd/root/runner/service.h"
#include "workerd/root/user_lookup/users.h"
#include "workerd/root/watchdog/watchdog.h"
#include "workerd/unprivileged/coordinator/coordinator.h"
#include "workerd/unprivileged/http/log_server.h"
#include "workerd/unprivileged/stager/stager.h"
#include "workerd/unprivileged/transfer/transfer.h"

static int
start_worker(int argc, char **argv)
{
	const char *role = argc > 1 ? argv[1] : "";
	bool coordinator = strcmp(role, HELPER_COORDINATOR) == 0, attached = strcmp(role, HELPER_ATTACHED) == 0;
	bool http = strcmp(role, HELPER_HTTP) == 0, stager = strcmp(role, HELPER_STAGER) == 0;
	const bool helper = coordinator || http || stager;
	int code;

	if (strcmp(role, HELPER_KEEPER) == 0) {
		self_set_name("zkq-keeper");
		return keeper_run(HELPER_SOCKET, HELPER_LISTENER, HELPER_EXTRA);
	}
	if (strcmp(role, HELPER_WATCHDOG) == 0 && argc == 3) {
		self_set_name("zkq-watchdog");
		return watchdog_run(argv[2], HELPER_SOCKET, HELPER_LISTENER);
	}
	if (strcmp(role, HELPER_USERS) == 0)
		return users_print(argc - 2, argv + 2);
	if (strcmp(role, HELPER_TRANSFER) == 0) {
		self_set_name("zkq-transfer");
		transfer_run();
	}
	if (helper || attached) {
		argv[1] = argv[0];
		argv++;
		argc--;
	}
	if (coordinator || attached)
		self_set_name("zkq-coordinator");
	else if (helper)
		self_set_name(http ? "zkq-http" : "zkq-stager");
	if (!helper)
		loop_defer_signal(SIGHUP); /* a reload must not kill a worker that is starting */
	if (attached)
		/* Derive the default slots and memory from the runner's limits, which tasks inherit, not from ours. */
		self_use_limits_of(attach_peer(HELPER_SOCKET));
	/* Helpers read no configuration files. The runner passes its settings as options; see daemon/helper.c. */
	if ((code = worker_options_read(argc, argv, !helper, !http && !stager)) >= 0)
		return code;
	if (coordinator)
		return coordinator_run(HELPER_SOCKET);
	if (stager)
		return stager_run(HELPER_SOCKET);
	if (http)
		return log_server_run(worker_options.state_dir, HELPER_SOCKET, HELPER_LISTENER);
	if (worker_options.attach && !attached)
		return attach_exec(worker_options.attach, HELPER_ATTACHED, argv);
	environment_add_zkq_to_path();
	notify_open();
	return attached ? coordinator_run(HELPER_SOCKET) : service_run();
}

int
main(int argc, char **argv)
{
	output_open(); /* first, so that a socket cannot take the place of a closed stderr */
	return output_close("zkq-worker", start_worker(argc, argv), EXIT_IO);
}
