# One Makefile for the whole tree. Sections follow the rings of src/README, left to right.
ACLOCAL_AMFLAGS = -I m4
AM_CFLAGS = $(ZKQ_CFLAGS)
AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_srcdir)/include
# Nothing is looked up later: a child between fork and exec would do it each time, and copy pages for it.
AM_LDFLAGS = -Wl,-z,now
# Added, not replaced: files of several directories may have the same name.
ARFLAGS = cq
# Libtool makes libzkq and what stands on it, and nothing else: a script that runs for each file takes half the time of a build.
LINK = $(CCLD) $(AM_CFLAGS) $(CFLAGS) $(AM_LDFLAGS) $(LDFLAGS) -o $@

EXTRA_DIST = LICENSE README.md autogen.sh src/README src/core/README src/lib/README src/worker/README
CLEANFILES =
bin_PROGRAMS =
sbin_PROGRAMS =
lib_LTLIBRARIES =
noinst_LIBRARIES =
include_HEADERS =
check_PROGRAMS =
check_LIBRARIES =
dist_check_SCRIPTS =
dist_man_MANS =
# Without sanitizers also those that look at the source, or run a program so often that it would take too long.
TESTS =

# ---- core: decisions, no effects ----
noinst_LIBRARIES += libcore.a
libcore_a_SOURCES = \
	src/core/arena.c src/core/arena.h \
	src/core/array.c src/core/array.h \
	src/core/calendar.c src/core/calendar.h \
	src/core/date.c src/core/date.h \
	src/core/decimal.c src/core/decimal.h \
	src/core/histogram.c src/core/histogram.h \
	src/core/instant.c src/core/instant.h \
	src/core/limits.h \
	src/core/node.c src/core/node.h \
	src/core/plan.c src/core/plan.h \
	src/core/planted.h \
	src/core/reason.c src/core/reason.h \
	src/core/record.c src/core/record.h \
	src/core/retry.c src/core/retry.h \
	src/core/rng.c src/core/rng.h \
	src/core/schedule.c src/core/schedule.h \
	src/core/times.c src/core/times.h \
	src/core/when.c src/core/when.h \
	src/core/zone.c src/core/zone.h

# Built with --enable-coverage only: what a process that ends by _exit() has counted.
if COVERAGE
libcore_a_SOURCES += tests/coverage_exit.c
endif

# core: dispatcher
libcore_a_SOURCES += \
	src/core/leader/assign.c \
	src/core/leader/bootstrap.c \
	src/core/leader/bridge.c \
	src/core/leader/close.c \
	src/core/leader/condition.c \
	src/core/leader/create.c \
	src/core/leader/create.h \
	src/core/leader/deletion.c \
	src/core/leader/dismiss.c \
	src/core/leader/dispatcher.c \
	src/core/leader/election.c \
	src/core/leader/election.h \
	src/core/leader/end.c \
	src/core/leader/fence.c \
	src/core/leader/fulfil.c \
	src/core/leader/fulfil.h \
	src/core/leader/inbox.c \
	src/core/leader/leader.c \
	src/core/leader/leader.h \
	src/core/leader/mend.c \
	src/core/leader/migrate.c \
	src/core/leader/order.c \
	src/core/leader/parts.c \
	src/core/leader/predecessor.c \
	src/core/leader/preempt.c \
	src/core/leader/record.c \
	src/core/leader/release.c \
	src/core/leader/retention.c \
	src/core/leader/revoke.c \
	src/core/leader/roll.c \
	src/core/leader/settle.c \
	src/core/leader/scale.c \
	src/core/leader/schedule.c \
	src/core/leader/standby.c \
	src/core/leader/sweep.c \
	src/core/leader/sweep.h \
	src/core/leader/txn.c \
	src/core/leader/txn.h \
	src/core/leader/unused.c \
	src/core/leader/update.c \
	src/core/leader/view.c \
	src/core/tree/age.c \
	src/core/tree/ahead.c \
	src/core/tree/ahead.h \
	src/core/tree/awaited.h \
	src/core/tree/seek.h \
	src/core/tree/age.h \
	src/core/tree/alloc.c \
	src/core/tree/alloc.h \
	src/core/tree/awaited.c \
	src/core/tree/claim.c \
	src/core/tree/claim.h \
	src/core/tree/class.c \
	src/core/tree/class.h \
	src/core/tree/clock.c \
	src/core/tree/clock.h \
	src/core/tree/condition.c \
	src/core/tree/condition.h \
	src/core/tree/count.c \
	src/core/tree/count.h \
	src/core/tree/due.c \
	src/core/tree/due.h \
	src/core/tree/heap.c \
	src/core/tree/heap.h \
	src/core/tree/limit.c \
	src/core/tree/limit.h \
	src/core/tree/listing.c \
	src/core/tree/listing.h \
	src/core/tree/match.c \
	src/core/tree/match.h \
	src/core/tree/names.c \
	src/core/tree/names.h \
	src/core/tree/observer.c \
	src/core/tree/quarantine.c \
	src/core/tree/quarantine.h \
	src/core/tree/queue.c \
	src/core/tree/queue.h \
	src/core/tree/read.c \
	src/core/tree/read.h \
	src/core/tree/request.c \
	src/core/tree/request.h \
	src/core/tree/seek.c \
	src/core/tree/segment.c \
	src/core/tree/segment.h \
	src/core/tree/size.c \
	src/core/tree/size.h \
	src/core/tree/task.c \
	src/core/tree/task.h \
	src/core/tree/text.c \
	src/core/tree/text.h \
	src/core/tree/unreadable.c \
	src/core/tree/unreadable.h \
	src/core/tree/tree.c \
	src/core/tree/tree.h \
	src/core/tree/waiting.c \
	src/core/tree/waiting.h \
	src/core/tree/worker.c \
	src/core/tree/worker.h \
	src/core/dispatcher.h \
	src/core/observer.h \
	src/core/need.c src/core/need.h \
	src/core/location.c src/core/location.h \
	src/core/place.c src/core/place.h \
	src/core/policy.c src/core/policy.h \
	src/core/round.c src/core/round.h \
	src/core/simulate.c src/core/simulate.h \
	src/core/ring.c src/core/ring.h \
	src/core/where.c src/core/where.h

# core: worker and lease
libcore_a_SOURCES += \
	src/core/lease.c src/core/lease.h \
	src/core/worker/capacity.c src/core/worker/capacity.h \
	src/core/worker/claim.c src/core/worker/claim.h \
	src/core/worker/drain.c src/core/worker/drain.h \
	src/core/worker/earlier.c src/core/worker/earlier.h \
	src/core/worker/finish.c src/core/worker/finish.h \
	src/core/worker/health.c \
	src/core/worker/judge.c \
	src/core/worker/leave.c \
	src/core/worker/listing.c \
	src/core/worker/order.c \
	src/core/worker/payload.c src/core/worker/payload.h \
	src/core/worker/progress.c \
	src/core/worker/quarantine.c \
	src/core/worker/range.c \
	src/core/worker/fetch.c \
	src/core/worker/register.c src/core/worker/register.h \
	src/core/worker/renew.c \
	src/core/worker/report.c src/core/worker/report.h \
	src/core/worker/resolved.c src/core/worker/resolved.h \
	src/core/worker/start.c \
	src/core/worker/step.c src/core/worker/step.h \
	src/core/worker/worker.c src/core/worker.h src/core/worker/state.h \
	src/core/worker/streak.c

# core: submitter
libcore_a_SOURCES += \
	src/core/submitter/submitter.c src/core/submitter.h src/core/submitter/state.h \
	src/core/submitter/submit.c src/core/submitter/outcome.c \
	src/core/submitter/group.c src/core/submitter/group.h \
	src/core/submitter/submit_queue.c src/core/submitter/submit_queue.h \
	src/core/submitter/submission.c src/core/submitter/submission.h \
	src/core/submitter/wait.c src/core/submitter/task_request.c \
	src/core/submitter/answer.c src/core/submitter/answer.h src/core/submitter/series.c

# ---- codec: spelling ----
noinst_LIBRARIES += libcodec.a
libcodec_a_SOURCES = \
	src/codec/connect.c src/codec/connect.h \
	src/codec/json.c src/codec/json.h \
	src/codec/dump.h \
	src/codec/json_dump.c \
	src/codec/json_fields.h \
	src/codec/json_placing.c \
	src/codec/json_policy.c \
	src/codec/json_queue.c \
	src/codec/json_memory.c \
	src/codec/json_read.c \
	src/codec/json_report.c \
	src/codec/json_result.c \
	src/codec/json_schedule.c \
	src/codec/json_simulation.c src/codec/simulation.h \
	src/codec/json_table.c \
	src/codec/json_task.c \
	src/codec/json_write.c \
	src/codec/grammar.c src/codec/grammar.h \
	src/codec/hash.c src/codec/hash.h \
	src/codec/path.c src/codec/path.h \
	src/codec/placing.c src/codec/placing.h \
	src/codec/signal.c src/codec/signal.h \
	src/codec/time.c src/codec/time.h \
	src/codec/utf8.c src/codec/utf8.h \
	src/codec/raw.h \
	src/codec/wire.c src/codec/wire.h \
	src/codec/zone_file.c src/codec/zone_file.h
libcodec_a_CPPFLAGS = $(AM_CPPFLAGS) $(JANSSON_CFLAGS)

# ---- zk: ZooKeeper sessions ----
noinst_LIBRARIES += libzk.a
libzk_a_SOURCES = \
	src/zk/acl.c src/zk/acl.h \
	src/zk/link.c src/zk/link.h \
	src/zk/mailbox.c src/zk/mailbox.h \
	src/zk/outage.c src/zk/outage.h \
	src/zk/request.c src/zk/request.h \
	src/zk/resolve.c src/zk/resolve.h \
	src/zk/session.c src/zk/session.h \
	src/zk/words.c src/zk/words.h \
	src/zk/zk.c src/zk/zk.h
libzk_a_CPPFLAGS = $(AM_CPPFLAGS) -DTHREADED

# ---- io: libevent loop, children, capture, HTTP ----
noinst_LIBRARIES += libio.a
libio_a_SOURCES = \
	src/io/alarm.c src/io/alarm.h \
	src/io/capture.c src/io/capture.h \
	src/io/cgroup.c src/io/cgroup.h \
	src/io/channel.c src/io/channel.h \
	src/io/clock.c src/io/clock.h \
	src/io/connections.c src/io/connections.h \
	src/io/errand.c src/io/errand.h \
	src/io/folder.c src/io/folder.h \
	src/io/growth.c src/io/growth.h \
	src/io/http.c src/io/http.h \
	src/io/listener.c src/io/listener.h \
	src/io/loop.c src/io/loop.h \
	src/io/machine.c src/io/machine.h \
	src/io/marker.c src/io/marker.h \
	src/io/marks.c src/io/marks.h \
	src/io/old_logs.c src/io/old_logs.h \
	src/io/pipes.c src/io/pipes.h \
	src/io/poller.c src/io/poller.h \
	src/io/process.c src/io/process.h \
	src/io/random.c src/io/random.h \
	src/io/self.c src/io/self.h \
	src/io/spawn.c src/io/spawn.h \
	src/io/timer.c src/io/timer.h \
	src/io/vfork.c src/io/vfork.h \
	src/io/writes.c src/io/writes.h
libio_a_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS)

# ---- base: what programs share ----
noinst_LIBRARIES += libbase.a
libbase_a_SOURCES = \
	src/base/conf.c src/base/conf.h \
	src/base/credential.c src/base/credential.h \
	src/base/duration.c src/base/duration.h \
	src/base/moment.c src/base/moment.h \
	src/base/exits.h \
	src/base/jsonout.c src/base/jsonout.h \
	src/base/last.c src/base/last.h \
	src/base/log.c src/base/log.h \
	src/base/memory.c src/base/memory.h \
	src/base/notify.c src/base/notify.h \
	src/base/options.c src/base/options.h \
	src/base/output.c src/base/output.h \
	src/base/size.c src/base/size.h \
	src/base/table.c src/base/table.h \
	src/base/terminal.c src/base/terminal.h
if COVERAGE
libbase_a_SOURCES += tests/coverage_exit.c
endif
libbase_a_CPPFLAGS = $(AM_CPPFLAGS) $(INIH_CFLAGS) -DSYSCONFDIR='"$(sysconfdir)"'

# ---- audit: ZooKeeper's transaction log, judged by a program of its own ----
noinst_LIBRARIES += libaudit.a
libaudit_a_SOURCES = \
	src/audit/agreement.c src/audit/agreement.h \
	src/audit/audit.c src/audit/audit.h \
	src/audit/candidate.c src/audit/candidate.h \
	src/audit/claim.c src/audit/claim.h \
	src/audit/condition.c src/audit/condition.h \
	src/audit/finding.c src/audit/finding.h \
	src/audit/history.c src/audit/history.h \
	src/audit/inbox.c src/audit/inbox.h \
	src/audit/schedule.c src/audit/schedule.h \
	src/audit/ledger.c src/audit/ledger.h \
	src/audit/order.c src/audit/order.h \
	src/audit/place.c src/audit/place.h \
	src/audit/queue.c src/audit/queue.h \
	src/audit/range.c src/audit/range.h \
	src/audit/record.c src/audit/record.h \
	src/audit/server.c src/audit/server.h \
	src/audit/session.c src/audit/session.h \
	src/audit/step.c src/audit/step.h \
	src/audit/story.c src/audit/story.h \
	src/audit/task.c src/audit/task.h \
	src/audit/tree.c src/audit/tree.h \
	src/audit/txn.c src/audit/txn.h \
	src/audit/txnlog.c src/audit/txnlog.h \
	src/audit/worker.c src/audit/worker.h
libaudit_a_CPPFLAGS = $(AM_CPPFLAGS) $(JANSSON_CFLAGS) $(ZLIB_CFLAGS)
# Of core and codec it takes the spelling of paths alone: tests/guards/walls looks at the map.
AUDIT_LIBS = libaudit.a libbase.a libcodec.a libcore.a
bin_PROGRAMS += zkq-audit
zkq_audit_SOURCES = \
	src/audit/main.c \
	src/audit/report.c src/audit/report.h src/audit/report_json.c
zkq_audit_LDADD = $(AUDIT_LIBS)
zkq_audit_LDFLAGS = $(AM_LDFLAGS) -Wl,-Map=$@.map
CLEANFILES += zkq-audit.map

# ---- lib: libzkq ----
include_HEADERS += include/zkq.h
noinst_LIBRARIES += libzkqall.a
libzkqall_a_SOURCES = \
	src/lib/check_access.c src/lib/check_servers.c src/lib/check_tree.c src/lib/checks.c \
	src/lib/judge.c src/lib/judge.h \
	src/lib/request.c \
	src/lib/reschedule.c \
	src/lib/bench.c \
	src/lib/pipeline.c src/lib/pipeline.h \
	src/lib/drain.c \
	src/lib/doctor.c \
	src/lib/ended.c \
	src/lib/error.c src/lib/error.h \
	src/lib/explain.c src/lib/explain.h \
	src/lib/export.c \
	src/lib/facts.c src/lib/facts.h \
	src/lib/batch.c \
	src/lib/find.c \
	src/lib/fetch.c src/lib/follow.c src/lib/follow.h src/lib/output.c src/lib/tail.c \
	src/lib/fsck.c \
	src/lib/get.c \
	src/lib/handle.h \
	src/lib/http.c src/lib/http.h \
	src/lib/call.c src/lib/call.h \
	src/lib/info.c src/lib/info.h \
	src/lib/keys.c \
	src/lib/limit.c \
	src/lib/shortage.c src/lib/shortage.h \
	src/lib/broken.c src/lib/broken.h src/lib/inspect_queue.c src/lib/inspect_znode.c src/lib/invariants.c src/lib/invariants.h \
	src/lib/list.c src/lib/list.h src/lib/wanted.c \
	src/lib/live.c src/lib/live.h \
	src/lib/import.c \
	src/lib/merge.c src/lib/merge.h \
	src/lib/ping.c \
	src/lib/query.c src/lib/query.h \
	src/lib/queue.c src/lib/queue.h src/lib/queue_create.c \
	src/lib/look.c src/lib/look.h \
	src/lib/loop.c src/lib/loop.h \
	src/lib/open.c \
	src/lib/reads.c src/lib/reads.h \
	src/lib/refs.c src/lib/refs.h \
	src/lib/retry.c \
	src/lib/restore.c src/lib/restore.h \
	src/lib/setting.c src/lib/setting.h \
	src/lib/stalled.c src/lib/stalled.h \
	src/lib/schedule.c \
	src/lib/simulate.c \
	src/lib/submit.c src/lib/submit.h \
	src/lib/tree.c src/lib/tree.h \
	src/lib/turn.c src/lib/turn.h \
	src/lib/wait.c \
	src/lib/worker.c src/lib/worker.h \
	src/lib/zones.c src/lib/zones.h
# Tests reach into it; the library shows the names of libzkq.sym only.
LIB_LIBS = libzkqall.a libzk.a libcodec.a libcore.a

lib_LTLIBRARIES += libzkq.la
libzkq_la_SOURCES =
libzkq_la_DEPENDENCIES = $(LIB_LIBS) $(srcdir)/src/lib/libzkq.sym
# Interface 0 until 1.0.0. How to raise it: libtool's manual, "Updating library version information".
# Never unloaded: jansson is told of a function in it (json_memory.c).
# One word, or libtool warns of archives, which elsewhere may hold code that cannot be shared.
libzkq_la_LDFLAGS = $(AM_LDFLAGS) -version-info 0:0:0 -Wl,-z,nodelete -export-symbols $(srcdir)/src/lib/libzkq.sym \
	-Wl,--whole-archive,libzkqall.a,--no-whole-archive,libzk.a,libcodec.a,libcore.a,-lzookeeper_mt,-ljansson,-lnettle,-lpthread
EXTRA_DIST += src/lib/libzkq.sym
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = src/lib/zkq.pc

# ---- daemon: what both daemons share ----
noinst_LIBRARIES += libdaemon.a
libdaemon_a_SOURCES = \
	src/daemon/driver.c src/daemon/driver.h \
	src/daemon/feed.c src/daemon/feed.h \
	src/daemon/helper.c src/daemon/helper.h \
	src/daemon/manager.c src/daemon/manager.h \
	src/daemon/metrics.c src/daemon/metrics.h \
	src/daemon/note.c src/daemon/note.h \
	src/daemon/options.c src/daemon/options.h \
	src/daemon/reach.c src/daemon/reach.h \
	src/daemon/snapshot.c src/daemon/snapshot.h \
	src/daemon/web.c src/daemon/web.h

# ---- dispatcher ----
sbin_PROGRAMS += zkq-dispatcher
zkq_dispatcher_SOURCES = \
	src/dispatcher/main.c \
	src/dispatcher/parent.c src/dispatcher/parent.h \
	src/dispatcher/report.c src/dispatcher/report.h
zkq_dispatcher_LDADD = libdaemon.a libzk.a libio.a libbase.a libcodec.a libcore.a

# ---- worker ----
noinst_LIBRARIES += librunner.a
librunner_a_SOURCES = \
	src/worker/attempt.c src/worker/attempt.h \
	src/worker/attempts.c src/worker/attempts.h \
	src/worker/checkup.c src/worker/checkup.h \
	src/worker/counts.c src/worker/counts.h \
	src/worker/environment.c src/worker/environment.h \
	src/worker/folders.c src/worker/folders.h \
	src/worker/capacity.c src/worker/capacity.h \
	src/worker/progress.c src/worker/progress.h \
	src/worker/log_server.c src/worker/log_server.h \
	src/worker/message.c src/worker/message.h \
	src/worker/runner.c src/worker/runner.h \
	src/worker/users.c src/worker/users.h
sbin_PROGRAMS += zkq-worker
zkq_worker_SOURCES = \
	src/worker/attach.c src/worker/attach.h \
	src/worker/coordinator.c src/worker/coordinator.h \
	src/worker/coordinators.c src/worker/coordinators.h \
	src/worker/fitness.c src/worker/fitness.h \
	src/worker/keeper.c src/worker/keeper.h \
	src/worker/log_feed.c src/worker/log_feed.h \
	src/worker/main.c \
	src/worker/options.c src/worker/options.h \
	src/worker/service.c src/worker/service.h
zkq_worker_LDADD = librunner.a libdaemon.a libzk.a libio.a libbase.a libcodec.a libcore.a

# ---- cli ----
noinst_LIBRARIES += libcli.a
libcli_a_SOURCES = \
	src/cli/admin_export.c \
	src/cli/admin_fsck.c \
	src/cli/admin_import.c \
	src/cli/admin_key.c src/cli/key_file.c src/cli/key_file.h \
	src/cli/audit.c \
	src/cli/bench.c \
	src/cli/cancel.c \
	src/cli/again.c src/cli/again.h \
	src/cli/dead.c \
	src/cli/hold.c \
	src/cli/retry.c \
	src/cli/update.c \
	src/cli/choice.c src/cli/choice.h \
	src/cli/cli.c src/cli/cli.h \
	src/cli/conf_file.c src/cli/conf_file.h \
	src/cli/cron.c src/cli/cron.h src/cli/cron_import.c src/cli/cron_list.c \
	src/cli/cron_next.c src/cli/cron_pause.c src/cli/cron_run.c src/cli/cron_set.c src/cli/crontab.c src/cli/crontab.h \
	src/cli/dev.c \
	src/cli/doctor.c \
	src/cli/explain.c \
	src/cli/follow.c src/cli/follow.h \
	src/cli/ids.c \
	src/cli/info.c src/cli/info.h \
	src/cli/limit.c \
	src/cli/migrate.c \
	src/cli/line.c src/cli/line.h \
	src/cli/listing.c src/cli/listing.h \
	src/cli/logs.c \
	src/cli/needs.c src/cli/needs.h \
	src/cli/number.c src/cli/number.h \
	src/cli/parts.c src/cli/parts.h src/cli/plain.c src/cli/plain.h \
	src/cli/ping.c \
	src/cli/queue.c src/cli/queue_create.c src/cli/queue_delete.c src/cli/queue_pause.c src/cli/queue_set.c \
	src/cli/results.c \
	src/cli/run.c \
	src/cli/show.c \
	src/cli/simulate.c \
	src/cli/status.c \
	src/cli/stream.c src/cli/stream.h \
	src/cli/submit.c src/cli/submit.h \
	src/cli/submit_file.c \
	src/cli/task.c src/cli/task.h \
	src/cli/treatment.c src/cli/treatment.h \
	src/cli/wait.c \
	src/cli/request.c src/cli/request.h \
	src/cli/worker.c src/cli/worker_drain.c \
	src/cli/zkq.c
libcli_a_CPPFLAGS = $(AM_CPPFLAGS) -DSBINDIR='"$(sbindir)"'
# Nearly each function here is called back: few need all that they are given.
libcli_a_CFLAGS = $(AM_CFLAGS) -Wno-unused-parameter
bin_PROGRAMS += zkq
zkq_SOURCES =
zkq_LDADD = libcli.a libzkq.la libbase.a
zkq_LINK = $(LIBTOOL) $(AM_V_lt) --tag=CC $(AM_LIBTOOLFLAGS) $(LIBTOOLFLAGS) --mode=link $(LINK)

# zkq-submit and the others are zkq under another name; zkq-worker is the daemon. In the build tree libtool's wrapper
# hides the name it was called by, so there small scripts stand for the links.
ZKQ_LINKS = admin bench cancel cron dead dev doctor explain hold limit logs migrate ping queue release results retry run show simulate status submit update wait
all-local: links.stamp
links.stamp: Makefile
	@for c in $(ZKQ_LINKS); do \
		printf '#!/bin/sh\nexec "$${0%%/*}/zkq" %s "$$@"\n' $$c > zkq-$$c && chmod +x zkq-$$c || exit 1; \
	done; touch $@
CLEANFILES += links.stamp zkq-admin zkq-bench zkq-cancel zkq-cron zkq-dead zkq-dev zkq-doctor zkq-explain zkq-hold zkq-limit zkq-logs zkq-migrate zkq-ping zkq-queue zkq-release zkq-results zkq-retry zkq-run zkq-show zkq-simulate zkq-status zkq-submit zkq-update zkq-wait
install-exec-hook:
	cd '$(DESTDIR)$(bindir)' && for c in $(ZKQ_LINKS); do rm -f zkq-$$c && $(LN_S) zkq zkq-$$c || exit 1; done
uninstall-hook:
	cd '$(DESTDIR)$(bindir)' && for c in $(ZKQ_LINKS); do rm -f zkq-$$c; done

# ---- tests: unit ----
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_plan
TESTS += tests/unit/test_plan
tests_unit_test_plan_SOURCES = tests/unit/test_plan.c
tests_unit_test_plan_CFLAGS = $(AM_CFLAGS) $(CHECK_CFLAGS)
tests_unit_test_plan_LDADD = libcore.a $(CHECK_LIBS)
endif

# tests: unit, codec
if HAVE_CHECK
CODEC_TESTS = tests/unit/test_codec_memory tests/unit/test_link tests/unit/test_session tests/unit/test_json tests/unit/test_mailbox tests/unit/test_outage tests/unit/test_path tests/unit/test_wire \
	tests/unit/test_zk
check_PROGRAMS += $(CODEC_TESTS)
TESTS += $(CODEC_TESTS)
# The arena once more: each allocation has a block of its own.
tests_unit_test_codec_memory_SOURCES = tests/unit/test_codec_memory.c tests/unit/nth.c tests/unit/nth.h src/core/arena.c
tests_unit_test_codec_memory_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) -DARENA_BLOCK_SIZE=0
tests_unit_test_codec_memory_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=free
tests_unit_test_codec_memory_LDADD = libcodec.a libcore.a $(CHECK_LIBS)
# What it defines of the client library takes the library's place.
tests_unit_test_session_SOURCES = tests/unit/test_session.c tests/unit/nth.c tests/unit/nth.h
tests_unit_test_session_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_session_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=free
tests_unit_test_session_LDADD = libzk.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_link_SOURCES = tests/unit/test_link.c tests/unit/nth.c tests/unit/nth.h
tests_unit_test_link_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_link_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=free \
	-Wl,--wrap=clock_gettime,--wrap=pthread_create,--wrap=eventfd,--wrap=getaddrinfo,--wrap=freeaddrinfo
tests_unit_test_link_LDADD = libzk.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_json_SOURCES = tests/unit/test_json.c
tests_unit_test_json_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_json_LDADD = libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_outage_SOURCES = tests/unit/test_outage.c
tests_unit_test_outage_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_outage_LDADD = libzk.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_mailbox_SOURCES = tests/unit/test_mailbox.c
tests_unit_test_mailbox_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_mailbox_LDADD = libzk.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_zk_SOURCES = tests/unit/test_zk.c
tests_unit_test_zk_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_zk_LDADD = libzk.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_wire_SOURCES = tests/unit/test_wire.c
tests_unit_test_wire_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_wire_LDADD = libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_path_SOURCES = tests/unit/test_path.c
tests_unit_test_path_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_path_LDADD = libcodec.a libcore.a $(CHECK_LIBS)
endif

# tests: unit, worker
if HAVE_CHECK
WORKER_TESTS = \
	tests/unit/test_lease \
	tests/unit/test_retry \
	tests/unit/test_report \
	tests/unit/test_worker
check_PROGRAMS += $(WORKER_TESTS)
TESTS += $(WORKER_TESTS)
tests_unit_test_lease_SOURCES = tests/unit/test_lease.c
tests_unit_test_lease_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lease_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_retry_SOURCES = tests/unit/test_retry.c
tests_unit_test_retry_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_retry_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_report_SOURCES = tests/unit/test_report.c
tests_unit_test_report_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_report_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_worker_SOURCES = tests/unit/test_worker.c
tests_unit_test_worker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_worker_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_worker_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup
endif

# tests: unit, base
if HAVE_CHECK
BASE_TESTS = \
	tests/unit/test_conf \
	tests/unit/test_credential \
	tests/unit/test_duration \
	tests/unit/test_jsonout \
	tests/unit/test_log \
	tests/unit/test_notify \
	tests/unit/test_parent \
	tests/unit/test_options \
	tests/unit/test_terminal
check_PROGRAMS += $(BASE_TESTS)
TESTS += $(BASE_TESTS)
tests_unit_test_duration_SOURCES = tests/unit/test_duration.c
tests_unit_test_duration_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_duration_LDADD = libbase.a $(CHECK_LIBS)
tests_unit_test_jsonout_SOURCES = tests/unit/test_jsonout.c
tests_unit_test_jsonout_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_jsonout_LDADD = libbase.a $(CHECK_LIBS)
tests_unit_test_conf_SOURCES = tests/unit/test_conf.c
tests_unit_test_conf_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_conf_LDADD = libbase.a $(CHECK_LIBS)
tests_unit_test_credential_SOURCES = tests/unit/test_credential.c
tests_unit_test_credential_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_credential_LDADD = libbase.a $(CHECK_LIBS)
tests_unit_test_log_SOURCES = tests/unit/test_log.c
tests_unit_test_log_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_log_LDADD = libbase.a $(CHECK_LIBS)
tests_unit_test_notify_SOURCES = tests/unit/test_notify.c
tests_unit_test_notify_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_notify_LDADD = libbase.a $(CHECK_LIBS)

tests_unit_test_parent_SOURCES = tests/unit/test_parent.c src/dispatcher/parent.c
tests_unit_test_parent_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_parent_LDADD = libio.a libbase.a $(CHECK_LIBS)
tests_unit_test_options_SOURCES = tests/unit/test_options.c
tests_unit_test_options_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_options_LDADD = libbase.a $(CHECK_LIBS)
tests_unit_test_terminal_SOURCES = tests/unit/test_terminal.c
tests_unit_test_terminal_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_terminal_LDADD = libbase.a $(CHECK_LIBS)
endif

# tests: unit, submitter
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_submitter
TESTS += tests/unit/test_submitter
tests_unit_test_submitter_SOURCES = tests/unit/test_submitter.c
tests_unit_test_submitter_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_submitter_LDADD = libcore.a $(CHECK_LIBS)
endif

# tests: unit, io and worker
if HAVE_CHECK
RUNNER_TESTS = \
	tests/unit/test_capture \
	tests/unit/test_channel \
	tests/unit/test_disk \
	tests/unit/test_feed \
	tests/unit/test_log_server \
	tests/unit/test_message \
	tests/unit/test_metrics \
	tests/unit/test_old_logs \
	tests/unit/test_capacity \
	tests/unit/test_process \
	tests/unit/test_runner \
	tests/unit/test_spawn \
	tests/unit/test_web
check_PROGRAMS += $(RUNNER_TESTS)
TESTS += $(RUNNER_TESTS)
tests_unit_test_capture_SOURCES = tests/unit/test_capture.c
tests_unit_test_capture_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) $(EVENT_CFLAGS)
tests_unit_test_capture_LDADD = libio.a $(CHECK_LIBS)
tests_unit_test_metrics_SOURCES = tests/unit/test_metrics.c
tests_unit_test_metrics_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_metrics_LDADD = libdaemon.a libbase.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_log_server_SOURCES = tests/unit/test_log_server.c
tests_unit_test_log_server_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_log_server_LDFLAGS = -Wl,--wrap=inotify_init1,--wrap=inotify_add_watch,--wrap=openat,--wrap=pread,--wrap=__pread_chk
tests_unit_test_log_server_LDADD = librunner.a libdaemon.a libzk.a libio.a libbase.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_message_SOURCES = tests/unit/test_message.c
tests_unit_test_message_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_message_LDADD = librunner.a libdaemon.a libzk.a libio.a libbase.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_old_logs_SOURCES = tests/unit/test_old_logs.c
tests_unit_test_old_logs_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_old_logs_LDFLAGS = -Wl,--wrap=fdopendir
tests_unit_test_old_logs_LDADD = libio.a $(CHECK_LIBS)
tests_unit_test_channel_SOURCES = tests/unit/test_channel.c
tests_unit_test_channel_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) $(EVENT_CFLAGS)
tests_unit_test_channel_LDFLAGS = -Wl,--wrap=calloc,--wrap=evbuffer_new,--wrap=event_new,--wrap=event_add,--wrap=evbuffer_expand \
	-Wl,--wrap=evbuffer_write,--wrap=evbuffer_read,--wrap=poll
tests_unit_test_channel_LDADD = libio.a $(CHECK_LIBS)
tests_unit_test_disk_SOURCES = tests/unit/test_disk.c
tests_unit_test_disk_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) $(EVENT_CFLAGS)
tests_unit_test_disk_LDFLAGS = -Wl,--wrap=mkdir,--wrap=mkdirat,--wrap=open,--wrap=openat,--wrap=unlinkat,--wrap=write,--wrap=close \
	-Wl,--wrap=ftruncate,--wrap=renameat,--wrap=read,--wrap=pipe2,--wrap=fcntl,--wrap=pread,--wrap=statx \
	-Wl,--wrap=malloc,--wrap=calloc,--wrap=strdup
tests_unit_test_disk_LDADD = libio.a $(CHECK_LIBS)
tests_unit_test_feed_SOURCES = tests/unit/test_feed.c tests/unit/nth.c tests/unit/nth.h
tests_unit_test_feed_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) $(EVENT_CFLAGS)
tests_unit_test_feed_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=free \
	-Wl,--wrap=evbuffer_new,--wrap=evbuffer_expand,--wrap=event_new,--wrap=event_add \
	-Wl,--wrap=spawn,--wrap=spawn_forget,--wrap=kill,--wrap=link_on_state,--wrap=clock_boot_ms
tests_unit_test_feed_LDADD = libdaemon.a libzk.a libio.a libbase.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_spawn_SOURCES = tests/unit/test_spawn.c
tests_unit_test_spawn_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_spawn_LDFLAGS = -Wl,--wrap=clone,--wrap=setsid,--wrap=open,--wrap=dup2,--wrap=fcntl,--wrap=close_range \
	-Wl,--wrap=setrlimit,--wrap=prctl,--wrap=chdir,--wrap=execve,--wrap=memfd_create,--wrap=write,--wrap=syscall
tests_unit_test_spawn_LDADD = libio.a libbase.a $(CHECK_LIBS)
tests_unit_test_web_SOURCES = tests/unit/test_web.c tests/unit/nth.c tests/unit/nth.h
tests_unit_test_web_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) $(EVENT_CFLAGS)
tests_unit_test_web_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=free \
	-Wl,--wrap=evbuffer_new,--wrap=evbuffer_add,--wrap=event_new,--wrap=event_add,--wrap=bufferevent_socket_new \
	-Wl,--wrap=evhttp_new,--wrap=evhttp_add_header,--wrap=evhttp_uridecode
tests_unit_test_web_LDADD = libdaemon.a libio.a libbase.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_runner_SOURCES = tests/unit/test_runner.c tests/unit/test_runner_files.c tests/unit/nth.c tests/unit/nth.h
tests_unit_test_runner_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=free
tests_unit_test_process_SOURCES = tests/unit/test_process.c
tests_unit_test_process_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_process_LDADD = libio.a $(CHECK_LIBS)
tests_unit_test_capacity_SOURCES = tests/unit/test_capacity.c
tests_unit_test_capacity_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_capacity_LDADD = librunner.a libio.a libbase.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_runner_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) $(EVENT_CFLAGS)
tests_unit_test_runner_LDADD = librunner.a libdaemon.a libzk.a libio.a libbase.a libcodec.a libcore.a $(CHECK_LIBS)
endif

# tests: commands, with a libzkq that needs no server
check_PROGRAMS += tests/cli/zkq_fake
tests_cli_zkq_fake_SOURCES = tests/cli/fake_zkq.c
tests_cli_zkq_fake_LDADD = libcli.a libbase.a
dist_check_SCRIPTS += tests/cli/commands
TESTS += tests/cli/commands

# tests: the HTTP process alone
dist_check_SCRIPTS += tests/cli/web.py
TESTS += tests/cli/web.py

# tests: bad input, one table; tests/real/bad.py runs the rows that need a server
dist_check_SCRIPTS += tests/bad/offline
EXTRA_DIST += tests/bad/acts.py tests/bad/rows.py tests/bad/table.py
TESTS += tests/bad/offline

# ---- tests: sim ----
PLANTED_SOURCES = tests/planted/planted.c tests/planted/planted.h
# The simulated ensemble, for the simulator and for tests that play with it.
check_LIBRARIES += tests/sim/libensemble.a
tests_sim_libensemble_a_SOURCES = \
	tests/sim/agenda.c tests/sim/agenda.h \
	tests/sim/ensemble.c tests/sim/ensemble.h tests/sim/ensemble_parts.h \
	tests/sim/ensemble_client.c \
	tests/sim/ensemble_conn.c \
	tests/sim/ensemble_order.c \
	tests/sim/ensemble_watch.c \
	tests/sim/tree.c tests/sim/tree.h
# The simulator has a copy of the core of its own, with short segments, and with the switches of core/planted.h.
check_LIBRARIES += tests/sim/libsim.a
tests_sim_libsim_a_SOURCES = $(libcore_a_SOURCES) $(PLANTED_SOURCES) \
	tests/sim/actor.c \
	tests/sim/chaos.c tests/sim/chaos.h tests/sim/chaos_parts.h \
	tests/sim/choice.c tests/sim/choice.h \
	tests/sim/cluster.c tests/sim/cluster.h tests/sim/cluster_parts.h \
	tests/sim/fault.c \
	tests/sim/instants.c tests/sim/instants.h \
	tests/sim/invariant.c tests/sim/invariant.h tests/sim/needs.c tests/sim/needs.h \
	tests/sim/person.c \
	tests/sim/reached.c tests/sim/reached.h \
	tests/sim/request.c \
	tests/sim/runner.c \
	tests/sim/small.h \
	tests/sim/swarm.c tests/sim/swarm.h \
	tests/sim/trace.c \
	tests/sim/truth.c tests/sim/truth.h tests/sim/truth_ask.c \
	tests/sim/user.c \
	tests/sim/work.c
tests_sim_libsim_a_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) -DZKQ_PLANTED -include $(top_srcdir)/tests/sim/small.h
# Last, libcore.a: for what nothing but codec uses.
SIM_LIBS = tests/sim/libsim.a tests/sim/libensemble.a libcodec.a tests/sim/libsim.a libcodec.a libcore.a
check_PROGRAMS += tests/sim/run
tests_sim_run_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)
tests_sim_run_SOURCES = tests/sim/run.c \
	tests/sim/campaign.c tests/sim/campaign.h \
	tests/sim/shrink.c tests/sim/shrink.h
tests_sim_run_LDADD = $(SIM_LIBS) -lm
# Every error code at every call site.
check_PROGRAMS += tests/sim/replies
tests_sim_replies_SOURCES = \
	tests/sim/replies.c tests/sim/replies.h \
	tests/sim/replies_patience.c \
	tests/sim/replies_scenes.c \
	tests/sim/replies_submitter.c \
	tests/sim/replies_worker.c
tests_sim_replies_LDADD = $(SIM_LIBS)
# Every allocation of the core.
check_PROGRAMS += tests/sim/memory
tests_sim_memory_SOURCES = tests/sim/memory.c tests/sim/replies.h tests/sim/replies_patience.c tests/sim/replies_scenes.c tests/unit/nth.c tests/unit/nth.h
tests_sim_memory_CPPFLAGS = $(AM_CPPFLAGS) -I$(srcdir)/tests/unit
tests_sim_memory_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup,--wrap=free
tests_sim_memory_LDADD = $(SIM_LIBS)
dist_check_SCRIPTS += tests/sim/nth
TESTS += tests/sim/nth
dist_check_SCRIPTS += tests/sim/again tests/sim/fresh tests/sim/planted
TESTS += tests/sim/again tests/sim/fresh
if !SANITIZERS
TESTS += tests/sim/planted
endif
# A year of schedules, against another calculation.
check_PROGRAMS += tests/sim/calendar_year
tests_sim_calendar_year_SOURCES = tests/sim/calendar_year.c
tests_sim_calendar_year_LDADD = $(LIB_LIBS)
dist_check_SCRIPTS += tests/sim/calendar
TESTS += tests/sim/calendar
EXTRA_DIST += tests/sim/README tests/sim/RESULTS.md
if HAVE_CHECK
check_PROGRAMS += tests/sim/test_stories
TESTS += tests/sim/test_stories
tests_sim_test_stories_SOURCES = tests/sim/test_stories.c \
	tests/sim/story.c tests/sim/story.h \
	tests/sim/story_faults.c \
	tests/sim/story_others.c \
	tests/sim/story_planted.c \
	tests/sim/story_move.c \
	tests/sim/story_bridge.c \
	tests/sim/story_load.c \
	tests/sim/story_queue.c \
	tests/sim/story_submit.c \
	tests/sim/story_update.c \
	tests/sim/story_hold.c \
	tests/sim/story_later.c \
	tests/sim/story_after.c \
	tests/sim/story_retry.c \
	tests/sim/story_schedule.c \
	tests/sim/story_truth.c
tests_sim_test_stories_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) $(CHECK_CFLAGS)
tests_sim_test_stories_LDADD = $(SIM_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/sim/test_ensemble
TESTS += tests/sim/test_ensemble
tests_sim_test_ensemble_SOURCES = tests/sim/test_ensemble.c
tests_sim_test_ensemble_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_sim_test_ensemble_LDADD = tests/sim/libensemble.a libcore.a $(CHECK_LIBS)
endif

# tests: unit, where tasks go
if HAVE_CHECK
PLACING_TESTS = tests/unit/test_policy tests/unit/test_where
check_PROGRAMS += $(PLACING_TESTS)
TESTS += $(PLACING_TESTS)
tests_unit_test_policy_SOURCES = tests/unit/test_policy.c
tests_unit_test_policy_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_policy_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_where_SOURCES = tests/unit/test_where.c
tests_unit_test_where_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_where_LDADD = libcore.a $(CHECK_LIBS)
endif

# tests: unit, calendar
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_calendar
TESTS += tests/unit/test_calendar
tests_unit_test_calendar_SOURCES = tests/unit/test_calendar.c
tests_unit_test_calendar_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_calendar_LDADD = $(LIB_LIBS) $(CHECK_LIBS)
endif

# tests: unit, dispatcher
if HAVE_CHECK
DISPATCHER_TESTS = tests/unit/test_condition tests/unit/test_dispatcher tests/unit/test_place tests/unit/test_read tests/unit/test_reason \
	tests/unit/test_round tests/unit/test_instant
check_PROGRAMS += $(DISPATCHER_TESTS)
TESTS += $(DISPATCHER_TESTS)
tests_unit_test_dispatcher_SOURCES = tests/unit/test_dispatcher.c tests/unit/end_task.c tests/unit/end_task.h
tests_unit_test_dispatcher_CPPFLAGS = $(AM_CPPFLAGS) -I$(srcdir)/tests/sim -I$(srcdir)/tests/unit $(CHECK_CFLAGS)
tests_unit_test_dispatcher_LDADD = tests/sim/libensemble.a libcodec.a libcore.a $(CHECK_LIBS)
tests_unit_test_dispatcher_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc
tests_unit_test_condition_SOURCES = tests/unit/test_condition.c
tests_unit_test_condition_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_condition_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_read_SOURCES = tests/unit/test_read.c
tests_unit_test_read_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_read_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_place_SOURCES = tests/unit/test_place.c
tests_unit_test_place_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_place_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_round_SOURCES = tests/unit/test_round.c tests/bench/workload.c tests/bench/workload.h
tests_unit_test_round_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS) -I$(top_srcdir)/tests
tests_unit_test_round_LDADD = libcore.a $(CHECK_LIBS) -lm
tests_unit_test_instant_SOURCES = tests/unit/test_instant.c
tests_unit_test_instant_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_instant_LDADD = libcore.a $(CHECK_LIBS)
tests_unit_test_reason_SOURCES = tests/unit/test_reason.c
tests_unit_test_reason_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_reason_LDADD = libcore.a $(CHECK_LIBS)
endif

# What the leader's rounds cost, and what policies make of invented work: make tests/bench/round
EXTRA_PROGRAMS = tests/bench/round
tests_bench_round_SOURCES = tests/bench/round.c tests/bench/workload.c tests/bench/workload.h
tests_bench_round_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/tests
tests_bench_round_LDADD = libcore.a -lm
# Other queues, for comparison.
EXTRA_DIST += tests/bench/CuratorQueue.java tests/bench/peers.py

# ---- tests: bench ----
# What it all gives on real servers: tests/bench/run.
check_PROGRAMS += tests/bench/load tests/bench/stamp
tests_bench_load_SOURCES = tests/bench/load.c tests/bench/load.h tests/bench/raw.c tests/bench/tasks.c
tests_bench_load_CPPFLAGS = $(AM_CPPFLAGS) -DTHREADED
tests_bench_load_LDADD = libzkq.la $(ZOOKEEPER_LIBS)
tests_bench_load_LINK = $(zkq_LINK)
tests_bench_stamp_SOURCES = tests/bench/stamp.c
EXTRA_DIST += tests/bench/RESULTS.md tests/bench/arena.py tests/bench/large.py tests/bench/parts.py tests/bench/run

if HAVE_CHECK
check_PROGRAMS += tests/sim/test_lib
TESTS += tests/sim/test_lib
tests_sim_test_lib_SOURCES = tests/sim/test_lib.c
tests_sim_test_lib_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_sim_test_lib_LDFLAGS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup
tests_sim_test_lib_LDADD = tests/sim/libensemble.a $(LIB_LIBS) $(CHECK_LIBS)
endif

if HAVE_CHECK
check_PROGRAMS += tests/unit/test_checks tests/unit/test_invariants tests/unit/test_restore
TESTS += tests/unit/test_checks tests/unit/test_invariants tests/unit/test_restore
tests_unit_test_checks_SOURCES = tests/unit/test_checks.c
tests_unit_test_checks_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_checks_LDADD = $(LIB_LIBS) $(CHECK_LIBS)
tests_unit_test_invariants_SOURCES = tests/unit/test_invariants.c
tests_unit_test_invariants_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_invariants_LDADD = $(LIB_LIBS) $(CHECK_LIBS)
tests_unit_test_restore_SOURCES = tests/unit/test_restore.c
tests_unit_test_restore_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_restore_LDADD = $(LIB_LIBS) $(CHECK_LIBS)
endif

# tests: the audit, on histories written by hand and on mutants of good ones
check_PROGRAMS += tests/audit/print
tests_audit_print_SOURCES = tests/audit/print.c tests/audit/script.c tests/audit/script.h
tests_audit_print_CPPFLAGS = $(AM_CPPFLAGS) $(ZLIB_CFLAGS)
tests_audit_print_LDADD = $(AUDIT_LIBS) $(ZLIB_LIBS)
EXTRA_DIST += tests/audit/attempts tests/audit/bad tests/audit/first.log tests/audit/good tests/audit/many tests/audit/start tests/audit/world
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_audit tests/unit/test_txnlog
TESTS += tests/unit/test_audit tests/unit/test_txnlog
tests_unit_test_txnlog_SOURCES = tests/unit/test_txnlog.c
tests_unit_test_txnlog_CPPFLAGS = $(AM_CPPFLAGS) -I$(srcdir)/tests/audit $(CHECK_CFLAGS) $(ZLIB_CFLAGS)
tests_unit_test_txnlog_LDADD = $(AUDIT_LIBS) $(CHECK_LIBS) $(ZLIB_LIBS)
tests_unit_test_audit_SOURCES = tests/unit/test_audit.c tests/audit/mutants.c tests/audit/mutants.h \
	tests/audit/script.c tests/audit/script.h
tests_unit_test_audit_CPPFLAGS = $(AM_CPPFLAGS) -I$(srcdir)/tests/audit $(CHECK_CFLAGS) $(ZLIB_CFLAGS)
tests_unit_test_audit_LDADD = $(AUDIT_LIBS) $(CHECK_LIBS) $(ZLIB_LIBS)
endif

# ---- tests: planted ----
# Real daemons with the switches of core/planted.h; ZKQ_PLANTED=... takes one protection away. For tests/real only.
if !SANITIZERS
check_LIBRARIES += tests/planted/libplanted.a
tests_planted_libplanted_a_SOURCES = $(libcore_a_SOURCES) $(PLANTED_SOURCES)
tests_planted_libplanted_a_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) -DZKQ_PLANTED
PLANTED_LIBS = tests/planted/libplanted.a libdaemon.a libzk.a libio.a libbase.a libcodec.a tests/planted/libplanted.a
check_PROGRAMS += tests/planted/zkq-dispatcher tests/planted/zkq-worker
tests_planted_zkq_dispatcher_SOURCES = $(zkq_dispatcher_SOURCES) tests/planted/environment.c
tests_planted_zkq_dispatcher_CPPFLAGS = $(tests_planted_libplanted_a_CPPFLAGS)
tests_planted_zkq_dispatcher_LDADD = $(PLANTED_LIBS)
tests_planted_zkq_worker_SOURCES = $(zkq_worker_SOURCES) $(librunner_a_SOURCES) tests/planted/environment.c
tests_planted_zkq_worker_CPPFLAGS = $(tests_planted_libplanted_a_CPPFLAGS)
tests_planted_zkq_worker_LDADD = $(PLANTED_LIBS)
endif

# ---- tests: model ----
EXTRA_DIST += tests/tsan.supp
check_PROGRAMS += tests/model/sessions
TESTS += tests/model/sessions
tests_model_sessions_SOURCES = tests/model/server.c tests/model/server.h tests/model/sessions.c
tests_model_sessions_LDADD = libzk.a libcodec.a libcore.a

# libzkq on a real server
check_PROGRAMS += tests/model/library
TESTS += tests/model/library
tests_model_library_SOURCES = tests/model/library.c tests/model/server.c tests/model/server.h
tests_model_library_LDADD = $(LIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/model/compare
TESTS += tests/model/compare
tests_model_compare_SOURCES = tests/model/compare.c tests/model/server.c tests/model/server.h
tests_model_compare_CPPFLAGS = $(AM_CPPFLAGS) -I$(srcdir)/tests/sim
tests_model_compare_LDADD = tests/sim/libensemble.a libzk.a libcodec.a libcore.a
endif

# The protocol itself, every state of a small world.
EXTRA_DIST += tests/PLANTED.md tests/model/protocol/RESULTS.md
dist_check_SCRIPTS += tests/model/protocol/exhaust
if !SANITIZERS
TESTS += tests/model/protocol/exhaust
endif
check_PROGRAMS += tests/model/protocol/protocol
tests_model_protocol_protocol_SOURCES = \
	tests/model/protocol/assign.c \
	tests/model/protocol/canonical.c tests/model/protocol/canonical.h \
	tests/model/protocol/dispatchers.c tests/model/protocol/dispatchers.h \
	tests/model/protocol/folders.c \
	tests/model/protocol/inbox.c \
	tests/model/protocol/invariant.c tests/model/protocol/invariant.h \
	tests/model/protocol/protocol.c \
	tests/model/protocol/search.c tests/model/protocol/search.h \
	tests/model/protocol/segments.c \
	tests/model/protocol/setup.c tests/model/protocol/setup.h \
	tests/model/protocol/state.h \
	tests/model/protocol/steps.c tests/model/protocol/steps.h \
	tests/model/protocol/store.c tests/model/protocol/store.h \
	tests/model/protocol/submitters.c \
	tests/model/protocol/tree.c tests/model/protocol/tree.h \
	tests/model/protocol/requests.c \
	tests/model/protocol/workers.c

# ---- tests: examples ----
# Programs that use libzkq, built as their readers will build them.
dist_check_SCRIPTS += tests/examples/examples.py
if !SANITIZERS
TESTS += tests/examples/examples.py
endif
EXTRA_DIST += tests/examples/load.c tests/examples/loop.c

# ---- tests: fuzz ----
# The corpora, replayed; configured with --enable-fuzzing: programs that search (tests/fuzz/fuzz.h tells how).
FUZZ_TARGETS = \
	tests/fuzz/fuzz_answer \
	tests/fuzz/fuzz_conf \
	tests/fuzz/fuzz_crontab \
	tests/fuzz/fuzz_dump \
	tests/fuzz/fuzz_duration \
	tests/fuzz/fuzz_http \
	tests/fuzz/fuzz_json \
	tests/fuzz/fuzz_message \
	tests/fuzz/fuzz_names \
	tests/fuzz/fuzz_options \
	tests/fuzz/fuzz_record \
	tests/fuzz/fuzz_report \
	tests/fuzz/fuzz_table \
	tests/fuzz/fuzz_task \
	tests/fuzz/fuzz_terminal \
	tests/fuzz/fuzz_times \
	tests/fuzz/fuzz_txn \
	tests/fuzz/fuzz_where \
	tests/fuzz/fuzz_wire \
	tests/fuzz/fuzz_zone
check_PROGRAMS += $(FUZZ_TARGETS)
TESTS += tests/fuzz/corpora
FUZZ_SOURCES = tests/fuzz/fuzz.c tests/fuzz/fuzz.h
FUZZ_LIBS = libbase.a libcodec.a libcore.a
if FUZZING
FUZZ_LINK = $(AM_LDFLAGS) -fsanitize=fuzzer
else
FUZZ_SOURCES += tests/fuzz/replay.c
FUZZ_LINK = $(AM_LDFLAGS)
endif
fuzzers: $(FUZZ_TARGETS)
.PHONY: fuzzers
tests_fuzz_fuzz_answer_SOURCES = tests/fuzz/fuzz_answer.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_answer_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_answer_LDADD = $(LIB_LIBS) $(FUZZ_LIBS)
tests_fuzz_fuzz_conf_SOURCES = tests/fuzz/fuzz_conf.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_conf_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_conf_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_crontab_SOURCES = tests/fuzz/fuzz_crontab.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_crontab_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_crontab_LDADD = libcli.a $(FUZZ_LIBS)
tests_fuzz_fuzz_dump_SOURCES = tests/fuzz/fuzz_dump.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_dump_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_dump_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_duration_SOURCES = tests/fuzz/fuzz_duration.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_duration_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_duration_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_http_SOURCES = tests/fuzz/fuzz_http.c tests/fuzz/http_server.c tests/fuzz/http_server.h $(FUZZ_SOURCES)
tests_fuzz_fuzz_http_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS)
tests_fuzz_fuzz_http_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_http_LDADD = librunner.a libdaemon.a libzk.a libio.a $(FUZZ_LIBS)
tests_fuzz_fuzz_json_SOURCES = tests/fuzz/fuzz_json.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_json_CPPFLAGS = $(AM_CPPFLAGS) $(JANSSON_CFLAGS)
tests_fuzz_fuzz_json_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_json_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_message_SOURCES = tests/fuzz/fuzz_message.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_message_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_message_LDADD = librunner.a libdaemon.a libzk.a libio.a $(FUZZ_LIBS)
tests_fuzz_fuzz_names_SOURCES = tests/fuzz/fuzz_names.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_names_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_names_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_options_SOURCES = tests/fuzz/fuzz_options.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_options_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_options_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_record_SOURCES = tests/fuzz/fuzz_record.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_record_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_record_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_report_SOURCES = tests/fuzz/fuzz_report.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_report_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_report_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_table_SOURCES = tests/fuzz/fuzz_table.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_table_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_table_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_task_SOURCES = tests/fuzz/fuzz_task.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_task_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_task_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_terminal_SOURCES = tests/fuzz/fuzz_terminal.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_terminal_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_terminal_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_times_SOURCES = tests/fuzz/fuzz_times.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_times_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_times_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_txn_SOURCES = tests/fuzz/fuzz_txn.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_txn_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_txn_LDADD = libaudit.a $(FUZZ_LIBS)
tests_fuzz_fuzz_where_SOURCES = tests/fuzz/fuzz_where.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_where_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_where_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_wire_SOURCES = tests/fuzz/fuzz_wire.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_wire_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_wire_LDADD = $(FUZZ_LIBS)
tests_fuzz_fuzz_zone_SOURCES = tests/fuzz/fuzz_zone.c $(FUZZ_SOURCES)
tests_fuzz_fuzz_zone_LDFLAGS = $(FUZZ_LINK)
tests_fuzz_fuzz_zone_LDADD = $(FUZZ_LIBS)
EXTRA_DIST += tests/fuzz/corpora tests/fuzz/corpus tests/fuzz/search.py tests/fuzz/words

# ---- tests: guards ----
# The walls of src/README, and proof that each guard fails when its wall is broken.
# libcheck gives a test 4 s, which are for one that hangs and not for a busy machine.
AM_TESTS_ENVIRONMENT = top_srcdir='$(top_srcdir)'; top_builddir='$(top_builddir)'; CC='$(CC)'; NM='$(NM)'; \
	LSAN_OPTIONS="suppressions=$(abs_top_srcdir)/tests/lsan.supp:print_suppressions=0"; \
	UBSAN_OPTIONS=print_stacktrace=1; PYTHONDONTWRITEBYTECODE=1; CK_TIMEOUT_MULTIPLIER=$${CK_TIMEOUT_MULTIPLIER:-15}; \
	export top_srcdir top_builddir CC NM LSAN_OPTIONS UBSAN_OPTIONS PYTHONDONTWRITEBYTECODE CK_TIMEOUT_MULTIPLIER;
if !SANITIZERS
TESTS += tests/guards/selftest tests/guards/walls tests/guards/manual
endif
EXTRA_DIST += \
	tests/guards/calls \
	tests/guards/completion \
	tests/guards/core.allowed \
	tests/guards/exports \
	tests/guards/includes \
	tests/guards/library \
	tests/guards/manual \
	tests/guards/names \
	tests/guards/options \
	tests/guards/planted \
	tests/guards/purity \
	tests/guards/reasons \
	tests/guards/transactions \
	tests/guards/sample \
	tests/guards/selftest \
	tests/guards/units \
	tests/guards/walls

# ---- tests: real ----
# Real daemons on real ZooKeeper servers; run by tests/run, not by make check. What judges them is tested here.
TESTS += tests/real/logtest.py tests/real/faultstest.py
# What the tasks of fault runs run.
check_PROGRAMS += tests/real/effect
tests_real_effect_SOURCES = tests/real/effect.c
EXTRA_DIST += \
	tests/lsan.supp \
	tests/real/README \
	tests/real/RESULTS.md \
	tests/real/admin.py \
	tests/real/keys.py \
	tests/real/bad.py \
	tests/real/cancel.py \
	tests/real/claims.py \
	tests/real/retries.py \
	tests/real/dead.py \
	tests/real/holds.py \
	tests/real/failover.py \
	tests/real/later.py \
	tests/real/rights.py \
	tests/real/commands.py \
	tests/real/config.py \
	tests/real/cron.py \
	tests/real/croncli.py \
	tests/real/doctor.py \
	tests/real/faultarena.py \
	tests/real/faultjudge.py \
	tests/real/timing.py \
	tests/real/faultkinds.py \
	tests/real/faultresults.py \
	tests/real/faults \
	tests/real/faultstest.py \
	tests/real/faulttraffic.py \
	tests/real/guest.py \
	tests/real/kills.py \
	tests/real/lease.py \
	tests/real/drain.py \
	tests/real/leaving.py \
	tests/real/leftovers.py \
	tests/real/logs.py \
	tests/real/logtest.py \
	tests/real/many.py \
	tests/real/others.py \
	tests/real/outage.py \
	tests/real/packages.py \
	tests/real/places.py \
	tests/real/planted.py \
	tests/real/priority.py \
	tests/real/proxy.py \
	tests/real/recovery.py \
	tests/real/resources.py \
	tests/real/samples.py \
	tests/real/stories.py \
	tests/real/status.py \
	tests/real/strangers.py \
	tests/real/txnlog.py \
	tests/real/units.py \
	tests/real/users.py \
	tests/real/verdict.py \
	tests/real/versions.py \
	tests/real/web.py \
	tests/real/zkserver.py \
	tests/real/zkservertest.py \
	tests/coverage \
	tests/coverage_exit.c \
	tests/run \
	tests/valgrind.supp

# ---- etc ----
dist_doc_DATA = etc/zkq-alerts.yml
EXTRA_DIST += \
	etc/debian \
	etc/install-packages \
	etc/package \
	etc/packages \
	etc/quickstart \
	etc/tour.py

# systemd: the units name the directory of the programs, which configure leaves to make.
systemdsystemunit_DATA = etc/zkq-dispatcher.service etc/zkq-runner.service etc/zkq-worker.service
EXTRA_DIST += etc/zkq-dispatcher.service.in etc/zkq-runner.service.in etc/zkq-worker.service.in etc/zkq.sysusers
CLEANFILES += $(systemdsystemunit_DATA)
etc/zkq-dispatcher.service etc/zkq-runner.service etc/zkq-worker.service: Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && sed 's|@sbindir[@]|$(sbindir)|; s|@sysconfdir[@]|$(sysconfdir)|' '$(srcdir)/$@.in' > $@.tmp && mv $@.tmp $@
etc/zkq-dispatcher.service: $(srcdir)/etc/zkq-dispatcher.service.in
etc/zkq-runner.service: $(srcdir)/etc/zkq-runner.service.in
etc/zkq-worker.service: $(srcdir)/etc/zkq-worker.service.in

bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = etc/completion/zkq.bash
# bash-completion looks for a file of the command's name.
install-data-hook:
	cd '$(DESTDIR)$(bashcompletiondir)' && for c in $(ZKQ_LINKS) dispatcher worker; do \
		rm -f zkq-$$c && ln -s zkq.bash zkq-$$c || exit 1; done
zshcompletiondir = $(datadir)/zsh/site-functions
dist_zshcompletion_DATA = etc/completion/_zkq

exampledir = $(docdir)/examples
dist_example_DATA = etc/zkq.conf
# A file of the administrator's own stays.
install-data-local:
	$(MKDIR_P) '$(DESTDIR)$(sysusersdir)'
	$(INSTALL_DATA) '$(srcdir)/etc/zkq.sysusers' '$(DESTDIR)$(sysusersdir)/zkq.conf'
	$(MKDIR_P) '$(DESTDIR)$(sysconfdir)/zkq'
	test -e '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf' || \
	    $(INSTALL_DATA) '$(srcdir)/etc/debian/zkq.conf' '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf'
uninstall-local:
	rm -f '$(DESTDIR)$(sysusersdir)/zkq.conf'
	for c in $(ZKQ_LINKS) dispatcher worker; do rm -f '$(DESTDIR)$(bashcompletiondir)'/zkq-$$c; done
	if cmp -s '$(srcdir)/etc/debian/zkq.conf' '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf'; then \
		rm -f '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf'; \
	fi

# ---- manual pages ----
dist_man_MANS += \
	man/zkq.1 \
	man/zkq-admin.1 \
	man/zkq-audit.1 \
	man/zkq-bench.1 \
	man/zkq-cancel.1 \
	man/zkq-cron.1 \
	man/zkq-dead.1 \
	man/zkq-dev.1 \
	man/zkq-doctor.1 \
	man/zkq-explain.1 \
	man/zkq-hold.1 \
	man/zkq-limit.1 \
	man/zkq-logs.1 \
	man/zkq-migrate.1 \
	man/zkq-ping.1 \
	man/zkq-queue.1 \
	man/zkq-release.1 \
	man/zkq-results.1 \
	man/zkq-retry.1 \
	man/zkq-run.1 \
	man/zkq-show.1 \
	man/zkq-simulate.1 \
	man/zkq-status.1 \
	man/zkq-submit.1 \
	man/zkq-update.1 \
	man/zkq-wait.1 \
	man/zkq-worker.1 \
	man/zkq.3 \
	man/zkq-task.5 \
	man/zkq.conf.5 \
	man/zkq.7 \
	man/zkq-znodes.7 \
	man/zkq-dispatcher.8 \
	man/zkq-worker.8
