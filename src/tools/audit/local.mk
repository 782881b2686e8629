# zkq audit: checks ZooKeeper's transaction log. It is a separate program that takes only the path encoding from core
# and codec, so that it cannot share their bugs. tests/lint/run checks that in the link map.
noinst_LIBRARIES += libaudit.a
libaudit_a_SOURCES = \
	%D%/audit.c %D%/audit.h \
	%D%/candidate.c %D%/candidate.h \
	%D%/claim.c %D%/claim.h \
	%D%/compare.c %D%/compare.h \
	%D%/condition.c %D%/condition.h \
	%D%/finding.c %D%/finding.h \
	%D%/history.c %D%/history.h \
	%D%/hook.c %D%/hook.h \
	%D%/inbox.c %D%/inbox.h \
	%D%/job.c %D%/job.h \
	%D%/ledger.c %D%/ledger.h \
	%D%/order.c %D%/order.h \
	%D%/queue.c %D%/queue.h \
	%D%/range.c %D%/range.h \
	%D%/record.c %D%/record.h \
	%D%/schedule.c %D%/schedule.h \
	%D%/server.c %D%/server.h \
	%D%/session.c %D%/session.h \
	%D%/step.c %D%/step.h \
	%D%/task.c %D%/task.h \
	%D%/task_state.c %D%/task_state.h \
	%D%/timeline.c %D%/timeline.h \
	%D%/tree.c %D%/tree.h \
	%D%/txn.c %D%/txn.h \
	%D%/txnlog.c %D%/txnlog.h \
	%D%/worker.c %D%/worker.h

bin_PROGRAMS += zkq-audit
zkq_audit_SOURCES = \
	%D%/main.c \
	%D%/report.c %D%/report.h \
	%D%/report_json.c
zkq_audit_LDADD = libaudit.a libbase.a libcodec.a libcore.a
zkq_audit_LDFLAGS = $(AM_LDFLAGS) -Wl,-Map=$@.map
CLEANFILES += zkq-audit.map

libcli_a_SOURCES += %D%/command.c
