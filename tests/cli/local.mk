# Command line tests that need no ZooKeeper server.
TESTS += %D%/commands %D%/completion %D%/confinement %D%/input %D%/jobs %D%/mistakes %D%/notify \
	%D%/older-web %D%/pipelines %D%/results %D%/scripts %D%/slurm %D%/web.py
EXTRA_DIST += %D%/cases.py %D%/commands %D%/completion %D%/confinement %D%/input %D%/jobs %D%/mistakes \
	%D%/notify %D%/older-web %D%/pipelines %D%/results %D%/schema.py %D%/scripts %D%/shells.py %D%/slurm %D%/web.py

# The zkq command with injectable library failures.
check_PROGRAMS += %D%/zkq_inject
%C%_zkq_inject_SOURCES = %D%/inject.c
%C%_zkq_inject_LDADD = $(zkq_LDADD)
%C%_zkq_inject_LINK = $(LIBTOOL_LINK) -Wl,--wrap=zkq_call_json
