# The tool that lists the conditions that no test decides; see CONTRIBUTING.md.
TESTS += %D%/selftest
EXTRA_DIST += \
	%D%/instrument.py \
	%D%/mutant.h \
	%D%/run \
	%D%/selftest \
	%D%/trials.py
