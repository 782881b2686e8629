# The zkq-dispatcher daemon.
sbin_PROGRAMS += zkq-dispatcher
zkq_dispatcher_SOURCES = \
	%D%/main.c \
	%D%/parent.c %D%/parent.h \
	%D%/pins.c %D%/pins.h \
	%D%/report.c %D%/report.h
zkq_dispatcher_LDADD = $(DAEMON_LIBS)
