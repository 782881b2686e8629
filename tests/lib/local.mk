# libzkq on the simulated ensemble; see fixture.h.
if HAVE_CHECK
check_LIBRARIES += %D%/libfixture.a
%C%_libfixture_a_SOURCES = %D%/fixture.c %D%/fixture.h %D%/link.c %D%/runs.c %D%/runs.h \
	%D%/stored_jobs.c %D%/stored_jobs.h

LIBRARY_TESTS = \
	%D%/test_admin \
	%D%/test_call \
	%D%/test_cluster \
	%D%/test_definition \
	%D%/test_doctor \
	%D%/test_evicted \
	%D%/test_failures \
	%D%/test_get \
	%D%/test_job \
	%D%/test_job_size \
	%D%/test_limit \
	%D%/test_list \
	%D%/test_output \
	%D%/test_parameters \
	%D%/test_problems \
	%D%/test_race \
	%D%/test_receive \
	%D%/test_request \
	%D%/test_retry \
	%D%/test_schedule \
	%D%/test_spec \
	%D%/test_store_heartbeat \
	%D%/test_store_history \
	%D%/test_stored_change \
	%D%/test_stored_race \
	%D%/test_stored_retry \
	%D%/test_stored_start \
	%D%/test_submit \
	%D%/test_typed \
	%D%/test_usage \
	%D%/test_view \
	%D%/test_watch
check_PROGRAMS += $(LIBRARY_TESTS)
TESTS += $(LIBRARY_TESTS)
%C%_test_admin_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_call_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_cluster_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_definition_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_doctor_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_evicted_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_failures_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_get_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_job_SOURCES = %D%/test_job.c src/web/layout.c
%C%_test_job_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_job_size_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_limit_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_list_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_output_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_parameters_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_problems_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_race_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_receive_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_request_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_retry_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_schedule_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_spec_LDADD = %D%/libfixture.a $(LDADD)
SIMULATED_STORE = %D%/store.c %D%/store.h src/store/archiver.c src/store/backend.c src/store/cleanup.c \
	src/store/former_queues.c src/store/handshake.c src/store/heartbeat.c src/store/history_compare.c \
	src/store/history_expiry.c src/store/history_load.c src/store/history_references.c src/store/history_writer.c \
	src/store/inventory.c src/store/references.c src/store/spill_marks.c src/store/sweep.c
%C%_test_store_heartbeat_SOURCES = %D%/test_store_heartbeat.c $(SIMULATED_STORE)
%C%_test_store_heartbeat_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_store_history_SOURCES = %D%/test_store_history.c $(SIMULATED_STORE)
%C%_test_store_history_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_stored_change_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_stored_race_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_stored_retry_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_stored_start_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_submit_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_typed_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_usage_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_view_SOURCES = %D%/test_view.c src/web/layout.c
%C%_test_view_LDADD = %D%/libfixture.a $(LDADD)
%C%_test_watch_LDADD = %D%/libfixture.a $(LDADD)
endif
