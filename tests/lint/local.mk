# Checks of the source tree and the build products. "selftest" shows that each check can fail.
# Instrumented objects call their runtime library, which the checks would report.
if !SANITIZERS
TESTS += %D%/guides %D%/manual %D%/new-files-selftest %D%/releases %D%/run %D%/selftest %D%/version
endif

# The checks alone, without building the test programs.
lint: all
	top_srcdir='$(top_srcdir)' top_builddir=. NM='$(NM)' $(srcdir)/%D%/run
	$(srcdir)/%D%/python

format:
	$(srcdir)/%D%/format --fix
	$(srcdir)/%D%/python --fix
.PHONY: format lint

EXTRA_DIST += \
	%D%/analyze \
	%D%/calls \
	%D%/clocks \
	%D%/config \
	%D%/core.allowed \
	%D%/cppcheck.h \
	%D%/cppcheck.supp \
	%D%/eslint.json \
	%D%/exports \
	%D%/findings \
	%D%/format \
	%D%/guides \
	%D%/imports \
	%D%/includes \
	%D%/letters \
	%D%/library \
	%D%/links \
	%D%/manual \
	%D%/new-files \
	%D%/new-files-selftest \
	%D%/old-files.txt \
	%D%/options \
	%D%/purity \
	%D%/python \
	%D%/reasons \
	%D%/recipes \
	%D%/references \
	%D%/releases \
	%D%/rules \
	%D%/run \
	%D%/sample \
	%D%/selftest \
	%D%/sentences \
	%D%/transactions \
	%D%/units \
	%D%/version \
	%D%/words
