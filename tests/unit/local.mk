# Unit tests. To add one, write test_NAME.c and add it to this list; it is linked with the default LDADD.
UNIT_TESTS = \
	%D%/test_attempt_state \
	%D%/test_audit \
	%D%/test_calendar \
	%D%/test_capacity \
	%D%/test_capture \
	%D%/test_cgroup \
	%D%/test_cgroup_limits \
	%D%/test_changes \
	%D%/test_channel \
	%D%/test_checks \
	%D%/test_condition \
	%D%/test_conf \
	%D%/test_credential \
	%D%/test_crontab \
	%D%/test_deadlines \
	%D%/test_disk \
	%D%/test_dispatcher \
	%D%/test_download_cache \
	%D%/test_driver \
	%D%/test_duration \
	%D%/test_error_line \
	%D%/test_health \
	%D%/test_history_record \
	%D%/test_http_process \
	%D%/test_invariants \
	%D%/test_json \
	%D%/test_lease \
	%D%/test_link \
	%D%/test_listener \
	%D%/test_log \
	%D%/test_log_cleanup \
	%D%/test_log_server \
	%D%/test_loop \
	%D%/test_machine \
	%D%/test_mailbox \
	%D%/test_manifest \
	%D%/test_message \
	%D%/test_metrics \
	%D%/test_notify \
	%D%/test_options \
	%D%/test_outage \
	%D%/test_parent \
	%D%/test_patch \
	%D%/test_path \
	%D%/test_pattern \
	%D%/test_pins \
	%D%/test_place \
	%D%/test_plan \
	%D%/test_policy \
	%D%/test_print \
	%D%/test_process \
	%D%/test_read \
	%D%/test_read_ahead \
	%D%/test_reason \
	%D%/test_report \
	%D%/test_restore \
	%D%/test_retry \
	%D%/test_round \
	%D%/test_run_name \
	%D%/test_run_table \
	%D%/test_source_gaps \
	%D%/test_runner \
	%D%/test_sandbox \
	%D%/test_schedule_run \
	%D%/test_secrets \
	%D%/test_self_service \
	%D%/test_session \
	%D%/test_share \
	%D%/test_sigv4 \
	%D%/test_spawn \
	%D%/test_stage \
	%D%/test_submitter \
	%D%/test_terminal \
	%D%/test_thread_call \
	%D%/test_trust \
	%D%/test_trusted_path \
	%D%/test_txnlog \
	%D%/test_web_watch \
	%D%/test_where \
	%D%/test_wire \
	%D%/test_worker \
	%D%/test_write_back \
	%D%/test_zk

if HAVE_CHECK
check_PROGRAMS += $(UNIT_TESTS)
TESTS += $(UNIT_TESTS)
endif

EXTRA_DIST += %D%/support.h

# Tests that have more than one source file.
%C%_test_audit_SOURCES = %D%/test_audit.c tests/audit/mutants.c tests/audit/mutants.h tests/audit/script.c \
	tests/audit/script.h
%C%_test_cgroup_SOURCES = %D%/test_cgroup.c tests/integration/harness/hide_files.c
%C%_test_conf_SOURCES = %D%/test_conf.c src/base/conf.c
%C%_test_changes_SOURCES = %D%/test_changes.c src/workerd/unprivileged/transfer/changes.c
%C%_test_dispatcher_SOURCES = %D%/test_dispatcher.c %D%/end_task.c %D%/end_task.h
%C%_test_health_SOURCES = %D%/test_health.c src/workerd/root/runner/health.c
%C%_test_parent_SOURCES = %D%/test_parent.c src/dispatcher/parent.c
%C%_test_patch_SOURCES = %D%/test_patch.c src/web/patch.c
%C%_test_round_SOURCES = %D%/test_round.c tests/bench/engine.c tests/bench/engine.h tests/bench/workload.c \
	tests/bench/workload.h src/core/placement/place.c src/core/placement/policy.c \
	src/core/placement/reservation.c src/core/placement/round.c src/core/placement/round_state.c \
	src/core/placement/share.c
%C%_test_round_CFLAGS = $(AM_CFLAGS) -finstrument-functions
%C%_test_runner_SOURCES = %D%/test_runner.c %D%/test_runner_files.c
%C%_test_self_service_SOURCES = %D%/test_self_service.c src/web/exchange.c src/web/own_runs.c src/web/start.c \
	src/web/withdraw.c
%C%_test_share_SOURCES = %D%/test_share.c tests/bench/engine.c tests/bench/engine.h
%C%_test_sigv4_SOURCES = %D%/test_sigv4.c src/store/sigv4.c
%C%_test_web_watch_SOURCES = %D%/test_web_watch.c src/web/layout.c src/web/watch.c

# The zkq.conf of an installation on this machine must not affect the test.
%C%_test_conf_CPPFLAGS = $(AM_CPPFLAGS) -USYSCONFDIR -DSYSCONFDIR='"/nonexistent"'

# Tests that inject failures by wrapping library functions.
%C%_test_channel_LDFLAGS = -Wl,--wrap=evbuffer_expand \
	-Wl,--wrap=evbuffer_read,--wrap=evbuffer_write,--wrap=event_add,--wrap=poll
%C%_test_crontab_LDADD = libcli.a $(LDADD)
%C%_test_trusted_path_LDADD = libcli.a $(LDADD)
%C%_test_write_back_LDADD = libcli.a $(LDADD)
%C%_test_cgroup_limits_LDFLAGS = -Wl,--wrap=fopen,--wrap=statfs
%C%_test_changes_LDFLAGS = -Wl,--wrap=fstat,--wrap=futimens,--wrap=usleep
%C%_test_disk_LDFLAGS = -Wl,--wrap=close,--wrap=fcntl,--wrap=ftruncate \
	-Wl,--wrap=mkdir,--wrap=mkdirat,--wrap=open,--wrap=openat,--wrap=pipe2,--wrap=pread \
	-Wl,--wrap=read,--wrap=renameat,--wrap=statx,--wrap=unlinkat,--wrap=write
%C%_test_health_LDFLAGS = -Wl,--wrap=directories_open,--wrap=runner_send
%C%_test_http_process_LDFLAGS = -Wl,--wrap=clock_boot_ms,--wrap=event_add \
	-Wl,--wrap=kill,--wrap=spawn,--wrap=spawn_release
%C%_test_link_LDFLAGS = -Wl,--wrap=clock_gettime,--wrap=eventfd,--wrap=freeaddrinfo,--wrap=getaddrinfo,--wrap=pthread_create
%C%_test_log_cleanup_LDFLAGS = -Wl,--wrap=fdopendir
%C%_test_log_server_LDFLAGS = -Wl,--wrap=__pread_chk,--wrap=inotify_add_watch \
	-Wl,--wrap=inotify_init1,--wrap=openat,--wrap=pread
%C%_test_self_service_LDFLAGS = -Wl,--wrap=clock_wall_ms,--wrap=zkq_call_set_by
%C%_test_spawn_LDFLAGS = -Wl,--wrap=chdir,--wrap=clone,--wrap=dup2 \
	-Wl,--wrap=execve,--wrap=fcntl,--wrap=memfd_create,--wrap=open,--wrap=prctl,--wrap=setrlimit \
	-Wl,--wrap=setsid,--wrap=syscall,--wrap=write
%C%_test_thread_call_LDFLAGS = -Wl,--wrap=pthread_create
# The test replaces functions of ZooKeeper's client, which is a static library in a build with Kerberos.
%C%_test_session_LDFLAGS = -Wl,--allow-multiple-definition,--wrap=mailbox_post,--wrap=nanosleep
%C%_test_zk_LDFLAGS = -Wl,--wrap=clock_gettime
