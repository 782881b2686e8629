# The zkq-worker daemon. Its code is in an archive so that unit tests can link it.
noinst_LIBRARIES += libworkerd.a
libworkerd_a_SOURCES = \
	%D%/common/attach.c %D%/common/attach.h \
	%D%/common/cache.c %D%/common/cache.h \
	%D%/common/capacity.c %D%/common/capacity.h \
	%D%/common/message.c %D%/common/message.h \
	%D%/common/options.c %D%/common/options.h \
	%D%/common/piece_file.c %D%/common/piece_file.h \
	%D%/common/processes.h \
	%D%/common/secrets.c %D%/common/secrets.h \
	%D%/common/served.h \
	%D%/common/stager_protocol.c %D%/common/stager_protocol.h \
	%D%/common/transfer_protocol.h \
	%D%/common/upload_marker.c %D%/common/upload_marker.h \
	%D%/common/variables.c %D%/common/variables.h \
	%D%/root/keeper/keeper.c %D%/root/keeper/keeper.h \
	%D%/root/runner/attempt/attempt.c %D%/root/runner/attempt/attempt.h \
	%D%/root/runner/attempt/attempt_outcome.c %D%/root/runner/attempt/attempt_outcome.h \
	%D%/root/runner/attempt/attempt_start.c %D%/root/runner/attempt/attempt_start.h \
	%D%/root/runner/attempt/attempt_state.c %D%/root/runner/attempt/attempt_state.h \
	%D%/root/runner/attempt/background.c %D%/root/runner/attempt/background.h \
	%D%/root/runner/attempt/confinement.c %D%/root/runner/attempt/confinement.h \
	%D%/root/runner/attempt/container.c %D%/root/runner/attempt/container.h \
	%D%/root/runner/attempt/environment.c %D%/root/runner/attempt/environment.h \
	%D%/root/runner/attempt/gpus.c %D%/root/runner/attempt/gpus.h \
	%D%/root/runner/attempt/left_check.c %D%/root/runner/attempt/left_check.h \
	%D%/root/runner/attempt/left_directories.c %D%/root/runner/attempt/left_directories.h \
	%D%/root/runner/attempt/progress.c %D%/root/runner/attempt/progress.h \
	%D%/root/runner/attempt/scratch.c %D%/root/runner/attempt/scratch.h \
	%D%/root/runner/attempt/stager_client.c %D%/root/runner/attempt/stager_client.h \
	%D%/root/runner/attempt/staging.c %D%/root/runner/attempt/staging.h \
	%D%/root/runner/attempt/task_io.c %D%/root/runner/attempt/task_io.h \
	%D%/root/runner/attempt/terminate.c %D%/root/runner/attempt/terminate.h \
	%D%/root/runner/attempt/transfer_client.c %D%/root/runner/attempt/transfer_client.h \
	%D%/root/runner/attempt/uploads.c %D%/root/runner/attempt/uploads.h \
	%D%/root/runner/attempt/watchdog_client.c %D%/root/runner/attempt/watchdog_client.h \
	%D%/root/runner/attempts.c %D%/root/runner/attempts.h \
	%D%/root/runner/coordinators.c %D%/root/runner/coordinators.h \
	%D%/root/runner/counters.c %D%/root/runner/counters.h \
	%D%/root/runner/directories.c %D%/root/runner/directories.h \
	%D%/root/runner/health.c %D%/root/runner/health.h \
	%D%/root/runner/health_command.c %D%/root/runner/health_command.h \
	%D%/root/runner/log_feed.c %D%/root/runner/log_feed.h \
	%D%/root/runner/runner.c %D%/root/runner/runner.h \
	%D%/root/runner/service.c %D%/root/runner/service.h \
	%D%/root/user_lookup/users.c %D%/root/user_lookup/users.h \
	%D%/root/watchdog/strays.c %D%/root/watchdog/strays.h \
	%D%/root/watchdog/watchdog.c %D%/root/watchdog/watchdog.h \
	%D%/unprivileged/coordinator/coordinator.c %D%/unprivileged/coordinator/coordinator.h \
	%D%/unprivileged/http/log_server.c %D%/unprivileged/http/log_server.h \
	%D%/unprivileged/stager/download.c \
	%D%/unprivileged/stager/feed.c %D%/unprivileged/stager/feed.h \
	%D%/unprivileged/stager/receive.c %D%/unprivileged/stager/receive.h \
	%D%/unprivileged/stager/stager.c %D%/unprivileged/stager/stager.h \
	%D%/unprivileged/stager/uploader.c \
	%D%/unprivileged/stager/verified.c %D%/unprivileged/stager/verified.h \
	%D%/unprivileged/transfer/changes.c %D%/unprivileged/transfer/changes.h \
	%D%/unprivileged/transfer/kept.c %D%/unprivileged/transfer/kept.h \
	%D%/unprivileged/transfer/left.c %D%/unprivileged/transfer/left.h \
	%D%/unprivileged/transfer/pack.c %D%/unprivileged/transfer/pack.h \
	%D%/unprivileged/transfer/reuse.c %D%/unprivileged/transfer/reuse.h \
	%D%/unprivileged/transfer/transfer.c %D%/unprivileged/transfer/transfer.h

sbin_PROGRAMS += zkq-worker
zkq_worker_SOURCES = %D%/main.c
zkq_worker_LDADD = libworkerd.a libclient.a $(DAEMON_LIBS)

EXTRA_DIST += %D%/README
