# Benchmarks; see "run --help".
check_PROGRAMS += %D%/load %D%/replay %D%/round %D%/stamp
%C%_load_SOURCES = %D%/load.c %D%/load.h %D%/raw.c %D%/tasks.c
%C%_load_LDADD = libzkq.la
%C%_load_LINK = $(LIBTOOL_LINK)
%C%_replay_SOURCES = %D%/engine.c %D%/engine.h %D%/reference.c %D%/reference.h %D%/replay.c %D%/swf.c %D%/swf.h
%C%_round_SOURCES = %D%/engine.c %D%/engine.h %D%/round.c %D%/workload.c %D%/workload.h
TESTS += %D%/verdicttest.py
EXTRA_DIST += \
	%D%/CuratorQueue.java \
	%D%/RESULTS.md \
	%D%/arena.py \
	%D%/arrays.py \
	%D%/baselines.json \
	%D%/compare.py \
	%D%/distance.py \
	%D%/executor.py \
	%D%/growth.py \
	%D%/history.py \
	%D%/large.py \
	%D%/parts.py \
	%D%/peers.py \
	%D%/realwork.py \
	%D%/run \
	%D%/taskvine.py \
	%D%/timings.py \
	%D%/verdict.py \
	%D%/verdicttest.py \
	%D%/wide.py \
	%D%/window.py \
	%D%/year.py
