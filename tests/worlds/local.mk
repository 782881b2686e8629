# Placement on random clusters; see README.
check_PROGRAMS += %D%/run
%C%_run_SOURCES = \
	%D%/judge.c %D%/judge.h \
	%D%/play.c %D%/play.h \
	%D%/run.c \
	%D%/text.c \
	%D%/world.c %D%/world.h
%C%_run_LDADD = libcore.a -lm
TESTS += %D%/check
EXTRA_DIST += %D%/README %D%/cases %D%/check %D%/compare-worlds
