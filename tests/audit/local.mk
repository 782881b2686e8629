# The checker of ZooKeeper's transaction logs; see README. Almost every integration test runs it, so "make all" builds
# it, but it is not installed.
noinst_LIBRARIES += %D%/libaudit.a
%C%_libaudit_a_SOURCES = \
	%D%/checker/audit.c %D%/checker/audit.h \
	%D%/checker/candidate.c %D%/checker/candidate.h \
	%D%/checker/claim.c %D%/checker/claim.h \
	%D%/checker/client_log.c %D%/checker/client_log.h \
	%D%/checker/compare.c %D%/checker/compare.h \
	%D%/checker/condition.c %D%/checker/condition.h \
	%D%/checker/finding.c %D%/checker/finding.h \
	%D%/checker/hook.c %D%/checker/hook.h \
	%D%/checker/inbox.c %D%/checker/inbox.h \
	%D%/checker/job.c %D%/checker/job.h \
	%D%/checker/ledger.c %D%/checker/ledger.h \
	%D%/checker/order.c %D%/checker/order.h \
	%D%/checker/pins.c %D%/checker/pins.h \
	%D%/checker/queue.c %D%/checker/queue.h \
	%D%/checker/range.c %D%/checker/range.h \
	%D%/checker/record.c %D%/checker/record.h \
	%D%/checker/schedule.c %D%/checker/schedule.h \
	%D%/checker/server.c %D%/checker/server.h \
	%D%/checker/session.c %D%/checker/session.h \
	%D%/checker/step.c %D%/checker/step.h \
	%D%/checker/task.c %D%/checker/task.h \
	%D%/checker/task_state.c %D%/checker/task_state.h \
	%D%/checker/tree.c %D%/checker/tree.h \
	%D%/checker/txn.c %D%/checker/txn.h \
	%D%/checker/txnlog.c %D%/checker/txnlog.h \
	%D%/checker/worker.c %D%/checker/worker.h

noinst_PROGRAMS += %D%/audit
%C%_audit_SOURCES = \
	%D%/checker/main.c \
	%D%/checker/report.c %D%/checker/report.h
%C%_audit_LDADD = %D%/libaudit.a libbase.a libcodec.a libcore.a
# "commands" checks in the link map that the checker shares no rules with the code that it checks.
%C%_audit_LDFLAGS = $(AM_LDFLAGS) -Wl,-Map=$@.map
CLEANFILES += %D%/audit.map
TESTS += %D%/commands

# Transaction logs for tests/unit/test_audit, written as scripts. "print" turns a real log into such a script.
check_PROGRAMS += %D%/print
%C%_print_SOURCES = %D%/print.c %D%/script.c %D%/script.h
EXTRA_DIST += \
	%D%/README \
	%D%/bad \
	%D%/commands \
	%D%/first.log \
	%D%/good \
	%D%/job \
	%D%/job-begun \
	%D%/many \
	%D%/pinned \
	%D%/start \
	%D%/world
