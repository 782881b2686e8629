# Settings that all tests share. See README for the test tiers.

# The default for test programs. The linker takes only the objects that a program needs.
LDADD = tests/fuzz/libfuzz.a tests/sim/libensemble.a tests/audit/libaudit.a libworkerd.a libdaemon.a libclient.a \
	libzk.a libio.a libbase.a libcodec.a libcore.a $(CHECK_LIBS) $(FUZZER_LIBS) -lm

# The timeouts of libcheck (4 s by default) are there to catch a hang, so they are raised for busy machines.
AM_TESTS_ENVIRONMENT = \
	export top_srcdir='$(top_srcdir)' top_builddir='$(top_builddir)' CC='$(CC)' NM='$(NM)'; \
	export CK_TIMEOUT_MULTIPLIER=$${CK_TIMEOUT_MULTIPLIER:-15}; \
	export LSAN_OPTIONS='suppressions=$(abs_top_srcdir)/tests/lsan.supp:print_suppressions=0'; \
	export PYTHONDONTWRITEBYTECODE=1; \
	export UBSAN_OPTIONS=print_stacktrace=1;

# Builds what "make check" needs without running it. Do not combine it with "all" in a parallel make: "all" starts a
# second make, which would compile the same files at the same time.
test-programs: all-am $(check_LIBRARIES) $(check_PROGRAMS)
.PHONY: test-programs

# What "sh tests/run" builds and runs of "make check". Other tests belong to the full tier only.
SHORT_EXECUTABLES = $(UNIT_TESTS) $(LIBRARY_TESTS) %D%/cli/zkq_inject
SHORT_TESTS = %D%/cli/commands $(UNIT_TESTS) $(LIBRARY_TESTS)

TESTS += %D%/run-selftest
EXTRA_DIST += \
	%D%/README \
	%D%/environments/airflow.txt \
	%D%/environments/dask.txt \
	%D%/environments/hbase/pom.xml \
	%D%/environments/install \
	%D%/environments/libraries.txt \
	%D%/environments/snakemake-8.txt \
	%D%/environments/snakemake-9.txt \
	%D%/lsan.supp \
	%D%/run \
	%D%/run-selftest \
	%D%/tsan.supp \
	%D%/valgrind.supp

include %D%/audit/local.mk
include %D%/bad/local.mk
include %D%/bench/local.mk
include %D%/cli/local.mk
include %D%/client/local.mk
include %D%/conditions/local.mk
include %D%/examples/local.mk
include %D%/fuzz/local.mk
include %D%/integration/local.mk
include %D%/lib/local.mk
include %D%/lint/local.mk
include %D%/model/local.mk
include %D%/mutation/local.mk
include %D%/sim/local.mk
include %D%/unit/local.mk
include %D%/worlds/local.mk
