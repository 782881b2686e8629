# A model checker and four models of the protocol. They contain no product code.
check_PROGRAMS += %D%/history %D%/inventory %D%/jobs %D%/protocol
MODEL_CHECKER = \
	%D%/main.c \
	%D%/model.h \
	%D%/search.c %D%/search.h \
	%D%/store.c %D%/store.h
%C%_history_SOURCES = $(MODEL_CHECKER) %D%/history.c
%C%_history_LDADD =
%C%_inventory_SOURCES = $(MODEL_CHECKER) %D%/inventory.c
%C%_inventory_LDADD =
%C%_jobs_SOURCES = \
	$(MODEL_CHECKER) \
	%D%/jobs.c %D%/jobs.h \
	%D%/jobs_clients.c \
	%D%/jobs_leader.c
%C%_jobs_LDADD =
%C%_protocol_SOURCES = \
	$(MODEL_CHECKER) \
	%D%/assign.c \
	%D%/canonical.c %D%/canonical.h \
	%D%/dispatchers.c %D%/dispatchers.h \
	%D%/inbox.c \
	%D%/incarnations.c \
	%D%/invariant.c \
	%D%/protocol.c \
	%D%/requests.c \
	%D%/segments.c \
	%D%/setup.c %D%/setup.h \
	%D%/state.h \
	%D%/steps.h \
	%D%/submitters.c \
	%D%/tree.c %D%/tree.h \
	%D%/workers.c
%C%_protocol_LDADD =
EXTRA_DIST += %D%/README.md %D%/exhaust
