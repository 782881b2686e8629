# The cluster simulator; see README.md.

# A simulated ZooKeeper ensemble. Some unit tests use it too.
check_LIBRARIES += %D%/libensemble.a
%C%_libensemble_a_SOURCES = \
	%D%/agenda.c %D%/agenda.h \
	%D%/ensemble.c %D%/ensemble.h \
	%D%/ensemble_acl.c \
	%D%/ensemble_client.c \
	%D%/ensemble_conn.c \
	%D%/ensemble_order.c \
	%D%/ensemble_parts.h \
	%D%/ensemble_watch.c \
	%D%/tree.c %D%/tree.h

# The simulator has its own build of the core, with the smaller limits of small.h.
check_LIBRARIES += %D%/libsim.a
%C%_libsim_a_SOURCES = $(libcore_a_SOURCES) \
	%D%/actor.c \
	%D%/alerts.c %D%/alerts.h \
	%D%/chaos.c %D%/chaos.h \
	%D%/chaos_parts.h \
	%D%/choice.c %D%/choice.h \
	%D%/cluster.c %D%/cluster.h \
	%D%/cluster_parts.h \
	%D%/fault.c \
	%D%/hooks.c %D%/hooks.h \
	%D%/instants.c %D%/instants.h \
	%D%/invariant.c %D%/invariant.h \
	%D%/needs.c %D%/needs.h \
	%D%/person.c \
	%D%/reached.c %D%/reached.h \
	%D%/request.c \
	%D%/requester.c %D%/requester.h \
	%D%/runner.c \
	%D%/signatures.c %D%/signatures.h \
	%D%/small.h \
	%D%/swarm.c %D%/swarm.h \
	%D%/trace.c \
	%D%/truth.c %D%/truth.h \
	%D%/truth_ask.c \
	%D%/user.c \
	%D%/work.c
%C%_libsim_a_CPPFLAGS = $(AM_CPPFLAGS) -include $(top_srcdir)/%D%/small.h
# libcore.a comes last and supplies only what codec needs and the simulator does not.
SIM_LIBS = %D%/libsim.a %D%/libensemble.a libcodec.a %D%/libsim.a libcodec.a libcore.a

# Programs that use libzkq. session.c takes the place of two members of libzk.a.
check_LIBRARIES += %D%/libprograms.a
%C%_libprograms_a_SOURCES = \
	%D%/library/import.c \
	%D%/library/keys.c \
	%D%/library/library.c %D%/library/library.h \
	%D%/library/parts.h \
	%D%/library/program.c %D%/library/program.h \
	%D%/library/reads.c \
	%D%/library/requests.c \
	%D%/library/retry.c \
	%D%/library/runs.c \
	%D%/library/schedules.c \
	%D%/library/session.c \
	%D%/library/submit.c \
	%D%/library/tasks.c
%C%_libprograms_a_CFLAGS = $(AM_CFLAGS) -Wno-unused-parameter

check_PROGRAMS += %D%/calendar_year %D%/replies %D%/run
%C%_replies_SOURCES = \
	%D%/replies.c %D%/replies.h \
	%D%/replies_patience.c \
	%D%/replies_scenes.c \
	%D%/replies_submitter.c \
	%D%/replies_worker.c
%C%_replies_LDADD = $(SIM_LIBS)
%C%_run_SOURCES = \
	%D%/campaign.c %D%/campaign.h \
	%D%/run.c \
	%D%/shrink.c %D%/shrink.h
%C%_run_LDADD = %D%/libprograms.a libclient.a libzk.a libbase.a $(SIM_LIBS) -lm
%C%_run_LDFLAGS = $(AM_LDFLAGS) -Wl,-u,library_new,-u,session_open,--wrap=clock_gettime,--wrap=getrandom

if HAVE_CHECK
check_PROGRAMS += %D%/test_ensemble %D%/test_stories
TESTS += %D%/test_ensemble %D%/test_stories
endif
%C%_test_stories_SOURCES = \
	%D%/ledger.c %D%/ledger.h \
	%D%/removals.c %D%/removals.h \
	%D%/starvation.c %D%/starvation.h \
	%D%/store.c %D%/store.h \
	%D%/story.c %D%/story.h \
	%D%/story_activity.c \
	%D%/story_after.c \
	%D%/story_archive.c \
	%D%/story_bridge.c \
	%D%/story_budget.c \
	%D%/story_faults.c \
	%D%/story_flood.c \
	%D%/story_following.c \
	%D%/story_health.c \
	%D%/story_hold.c \
	%D%/story_hook.c \
	%D%/story_job.c \
	%D%/story_later.c \
	%D%/story_load.c \
	%D%/story_move.c \
	%D%/story_others.c \
	%D%/story_pause.c \
	%D%/story_peak.c \
	%D%/story_pinned.c \
	%D%/story_preempt.c \
	%D%/story_priority.c \
	%D%/story_queue.c \
	%D%/story_races.c \
	%D%/story_recall.c \
	%D%/story_refused.c \
	%D%/story_restore.c \
	%D%/story_retention.c \
	%D%/story_retry.c \
	%D%/story_scale.c \
	%D%/story_schedule.c \
	%D%/story_service.c \
	%D%/story_share.c \
	%D%/story_spill.c \
	%D%/story_stuck.c \
	%D%/story_submit.c \
	%D%/story_truth.c \
	%D%/story_update.c \
	%D%/test_stories.c
%C%_test_stories_LDADD = $(SIM_LIBS) $(CHECK_LIBS)
%C%_test_stories_LDFLAGS = -Wl,--wrap=_tcase_add_test

TESTS += %D%/calendar %D%/inject-failures %D%/replay-seeds %D%/resume-campaign
EXTRA_DIST += %D%/README.md %D%/calendar %D%/explore %D%/inject-failures %D%/replay-seeds %D%/seeds \
	%D%/resume-campaign
