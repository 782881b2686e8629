# Transaction logs for tests/unit/test_audit, written as scripts. "print" turns a real log into such a script.
check_PROGRAMS += %D%/print
%C%_print_SOURCES = %D%/print.c %D%/script.c %D%/script.h
EXTRA_DIST += \
	%D%/attempts \
	%D%/bad \
	%D%/first.log \
	%D%/good \
	%D%/job \
	%D%/job-begun \
	%D%/many \
	%D%/start \
	%D%/world
