# libzkq, the client library. Tests link the archive; the shared library exports only the names in libzkq.sym.
noinst_LIBRARIES += libclient.a
libclient_a_CFLAGS = $(AM_CFLAGS) -Wno-unused-parameter
libclient_a_SOURCES = \
	%D%/admin/acl_sweep.c %D%/admin/acl_sweep.h \
	%D%/admin/export.c \
	%D%/admin/fsck.c %D%/admin/fsck.h \
	%D%/admin/import.c \
	%D%/admin/inspect_queue.c \
	%D%/admin/inspect_znode.c \
	%D%/admin/invariants.c %D%/admin/invariants.h \
	%D%/admin/key_change.c %D%/admin/key_change.h \
	%D%/admin/key_daemons.c %D%/admin/key_daemons.h \
	%D%/admin/key_root.c %D%/admin/key_root.h \
	%D%/admin/keys.c %D%/admin/keys.h \
	%D%/admin/refs.c %D%/admin/refs.h \
	%D%/admin/restore.c %D%/admin/restore.h \
	%D%/admin/single.c %D%/admin/single.h \
	%D%/admin/tree.c %D%/admin/tree.h \
	%D%/admin/violation.c %D%/admin/violation.h \
	%D%/api/invoke.c \
	%D%/api/method.h \
	%D%/api/methods.c \
	%D%/api/params.c \
	%D%/api/typed.c \
	%D%/cluster/history.c %D%/cluster/history.h \
	%D%/cluster/limit.c \
	%D%/cluster/ping.c \
	%D%/cluster/queue.c %D%/cluster/queue.h \
	%D%/cluster/queue_edit.c \
	%D%/cluster/setting.c %D%/cluster/setting.h \
	%D%/cluster/watch.c \
	%D%/cluster/worker.c %D%/cluster/worker.h \
	%D%/doctor/check_access.c \
	%D%/doctor/check_output.c \
	%D%/doctor/check_quotas.c \
	%D%/doctor/check_servers.c \
	%D%/doctor/check_tree.c \
	%D%/doctor/checks.c \
	%D%/doctor/doctor.c %D%/doctor/doctor.h \
	%D%/doctor/facts.c %D%/doctor/facts.h \
	%D%/doctor/finding.c %D%/doctor/finding.h \
	%D%/doctor/tasks.c \
	%D%/doctor/znodes.c \
	%D%/handle/cache.c %D%/handle/cache.h \
	%D%/handle/call.c %D%/handle/call.h \
	%D%/handle/connect.c %D%/handle/connect.h \
	%D%/handle/coroutine.c %D%/handle/coroutine.h \
	%D%/handle/ensemble_clock.c %D%/handle/ensemble_clock.h \
	%D%/handle/error.c %D%/handle/error.h \
	%D%/handle/handle.h \
	%D%/handle/loop.c %D%/handle/loop.h \
	%D%/handle/open.c \
	%D%/handle/requests.c %D%/handle/requests.h \
	%D%/handle/snapshot.c %D%/handle/snapshot.h \
	%D%/handle/submission.c %D%/handle/submission.h \
	%D%/job/graph.c %D%/job/graph.h \
	%D%/job/members.c %D%/job/members.h \
	%D%/job/output_files.c %D%/job/output_files.h \
	%D%/job/retry.c %D%/job/retry.h \
	%D%/job/submit.c %D%/job/submit.h \
	%D%/job/workers.c %D%/job/workers.h \
	%D%/output/fetch.c %D%/output/fetch.h \
	%D%/output/http.c %D%/output/http.h \
	%D%/output/items.c %D%/output/items.h \
	%D%/output/lines.c %D%/output/lines.h \
	%D%/output/output.c \
	%D%/schedule/edit.c \
	%D%/schedule/list.c %D%/schedule/list.h \
	%D%/schedule/record.c %D%/schedule/record.h \
	%D%/schedule/workers.c %D%/schedule/workers.h \
	%D%/schedule/zones.c %D%/schedule/zones.h \
	%D%/task/dependencies.c %D%/task/dependencies.h \
	%D%/task/describe.c %D%/task/describe.h \
	%D%/task/explain.c \
	%D%/task/failure_index.c %D%/task/failure_index.h \
	%D%/task/failures.c %D%/task/failures.h \
	%D%/task/filter.c %D%/task/filter.h \
	%D%/task/get.c %D%/task/get.h \
	%D%/task/get_selected.c \
	%D%/task/list.c %D%/task/list.h \
	%D%/task/list_ended.c \
	%D%/task/list_live.c \
	%D%/task/overview.c %D%/task/overview.h \
	%D%/task/position.c %D%/task/position.h \
	%D%/task/prepare.c \
	%D%/task/refusal_text.c %D%/task/refusal_text.h \
	%D%/task/request.c \
	%D%/task/resolve.c %D%/task/resolve.h \
	%D%/task/retry.c \
	%D%/task/retry_key.c %D%/task/retry_key.h \
	%D%/task/retry_set.c \
	%D%/task/retry_set.h \
	%D%/task/select.c %D%/task/select.h \
	%D%/task/submit.c %D%/task/submit.h \
	%D%/task/wait.c \
	%D%/view/job.c \
	%D%/view/overview.c \
	%D%/view/problems.c %D%/view/problems.h \
	%D%/view/progress.c %D%/view/progress.h \
	%D%/view/row.c %D%/view/row.h \
	%D%/view/schedules.c %D%/view/schedules.h \
	%D%/view/workers.c %D%/view/workers.h

dist_doc_DATA += %D%/api/openapi.json
EXTRA_DIST += %D%/api/console.json
include_HEADERS = include/zkq.h
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = %D%/zkq.pc

lib_LTLIBRARIES = libzkq.la
libzkq_la_SOURCES =
libzkq_la_DEPENDENCIES = $(CLIENT_LIBS) $(srcdir)/%D%/libzkq.sym
# The soname is libzkq.so.0 in all 1.x versions, so a release that adds to the interface raises both the first and the
# last number; see "Updating library version information" in the libtool manual.
# The library must never be unloaded, because a detached thread that resolves names can outlive its handle.
# The archives are passed inside -Wl because libtool warns about static archives in a shared library.
libzkq_la_LDFLAGS = $(AM_LDFLAGS) -version-info 0:0:0 -Wl,-z,nodelete -export-symbols $(srcdir)/%D%/libzkq.sym \
	-Wl,--whole-archive,libclient.a,--no-whole-archive,libzk.a,libbase.a,libcodec.a,libcore.a \
	-Wl,$(ZOOKEEPER_LINKER_ARGS),-linih,-ljansson,-lnettle,-lz

EXTRA_DIST += %D%/README %D%/libzkq.sym
