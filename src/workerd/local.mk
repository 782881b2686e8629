# The zkq-worker daemon. Its code is in an archive so that unit tests can link it.
noinst_LIBRARIES += libworkerd.a
libworkerd_a_SOURCES = \
	%D%/attach.c %D%/attach.h \
	%D%/attempt.c %D%/attempt.h \
	%D%/attempt_outcome.c %D%/attempt_outcome.h \
	%D%/attempt_start.c %D%/attempt_start.h \
	%D%/attempt_state.c %D%/attempt_state.h \
	%D%/attempts.c %D%/attempts.h \
	%D%/cache.c %D%/cache.h \
	%D%/capacity.c %D%/capacity.h \
	%D%/changes.c %D%/changes.h \
	%D%/confinement.c %D%/confinement.h \
	%D%/container.c %D%/container.h \
	%D%/coordinator.c %D%/coordinator.h \
	%D%/coordinators.c %D%/coordinators.h \
	%D%/counters.c %D%/counters.h \
	%D%/directories.c %D%/directories.h \
	%D%/download.c \
	%D%/environment.c %D%/environment.h \
	%D%/feed.c %D%/feed.h \
	%D%/gpus.c %D%/gpus.h \
	%D%/health.c %D%/health.h \
	%D%/health_command.c %D%/health_command.h \
	%D%/keeper.c %D%/keeper.h \
	%D%/kept.c %D%/kept.h \
	%D%/log_feed.c %D%/log_feed.h \
	%D%/log_server.c %D%/log_server.h \
	%D%/message.c %D%/message.h \
	%D%/options.c %D%/options.h \
	%D%/pack.c %D%/pack.h \
	%D%/piece_file.c %D%/piece_file.h \
	%D%/processes.h \
	%D%/progress.c %D%/progress.h \
	%D%/receive.c %D%/receive.h \
	%D%/reuse.c %D%/reuse.h \
	%D%/runner.c %D%/runner.h \
	%D%/scratch.c %D%/scratch.h \
	%D%/secrets.c %D%/secrets.h \
	%D%/served.h \
	%D%/service.c %D%/service.h \
	%D%/stager.c %D%/stager.h \
	%D%/stager_client.c %D%/stager_client.h \
	%D%/stager_protocol.c %D%/stager_protocol.h \
	%D%/staging.c %D%/staging.h \
	%D%/strays.c %D%/strays.h \
	%D%/task_io.c %D%/task_io.h \
	%D%/terminate.c %D%/terminate.h \
	%D%/transfer.c %D%/transfer.h \
	%D%/transfer_client.c %D%/transfer_client.h \
	%D%/transfer_protocol.h \
	%D%/upload_marker.c %D%/upload_marker.h \
	%D%/uploader.c \
	%D%/uploads.c %D%/uploads.h \
	%D%/users.c %D%/users.h \
	%D%/watchdog.c %D%/watchdog.h \
	%D%/watchdog_client.c %D%/watchdog_client.h

sbin_PROGRAMS += zkq-worker
zkq_worker_SOURCES = %D%/main.c
zkq_worker_LDADD = libworkerd.a libclient.a $(DAEMON_LIBS)

EXTRA_DIST += %D%/README
