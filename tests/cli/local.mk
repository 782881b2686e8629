# Command line tests that need no ZooKeeper server.
TESTS += %D%/commands %D%/web.py
EXTRA_DIST += %D%/cases.py %D%/commands %D%/web.py

# The zkq command with injectable library failures.
check_PROGRAMS += %D%/zkq_inject
%C%_zkq_inject_SOURCES = %D%/inject.c
%C%_zkq_inject_LDADD = $(zkq_LDADD)
%C%_zkq_inject_LINK = $(LIBTOOL_LINK) \
	-Wl,--wrap=zkq_bench_sync \
	-Wl,--wrap=zkq_call_json \
	-Wl,--wrap=zkq_cancel_brief_sync \
	-Wl,--wrap=zkq_connect_sync \
	-Wl,--wrap=zkq_dispatchers_sync \
	-Wl,--wrap=zkq_doctor_sync \
	-Wl,--wrap=zkq_export_sync \
	-Wl,--wrap=zkq_find_sync \
	-Wl,--wrap=zkq_hold_sync \
	-Wl,--wrap=zkq_list \
	-Wl,--wrap=zkq_migrate_sync \
	-Wl,--wrap=zkq_ping_sync \
	-Wl,--wrap=zkq_queue_delete_sync \
	-Wl,--wrap=zkq_queues_sync \
	-Wl,--wrap=zkq_release_sync \
	-Wl,--wrap=zkq_retry_sync \
	-Wl,--wrap=zkq_schedule_remove_sync \
	-Wl,--wrap=zkq_schedule_run_sync \
	-Wl,--wrap=zkq_schedule_set_sync \
	-Wl,--wrap=zkq_schedules_sync \
	-Wl,--wrap=zkq_update_sync \
	-Wl,--wrap=zkq_workers_sync
