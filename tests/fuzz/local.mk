# Fuzz targets; see fuzz.h. A normal build links them with replay.c, and "make check" replays the stored corpora.
FUZZ_TARGETS = \
	%D%/fuzz_answer \
	%D%/fuzz_conf \
	%D%/fuzz_crontab \
	%D%/fuzz_dump \
	%D%/fuzz_duration \
	%D%/fuzz_http \
	%D%/fuzz_json \
	%D%/fuzz_message \
	%D%/fuzz_names \
	%D%/fuzz_notify \
	%D%/fuzz_options \
	%D%/fuzz_record \
	%D%/fuzz_report \
	%D%/fuzz_table \
	%D%/fuzz_tarball \
	%D%/fuzz_task \
	%D%/fuzz_terminal \
	%D%/fuzz_times \
	%D%/fuzz_txn \
	%D%/fuzz_where \
	%D%/fuzz_wire \
	%D%/fuzz_zone
check_PROGRAMS += $(FUZZ_TARGETS)
# libfuzz.a must come first, because libcli.a also defines main().
%C%_fuzz_crontab_LDADD = %D%/libfuzz.a libcli.a $(LDADD)
%C%_fuzz_notify_LDADD = %D%/libfuzz.a libcli.a $(LDADD)
%C%_fuzz_http_SOURCES = %D%/fuzz_http.c %D%/http_server.c %D%/http_server.h

check_LIBRARIES += %D%/libfuzz.a
%C%_libfuzz_a_SOURCES = %D%/fuzz.c %D%/fuzz.h
if !FUZZING
%C%_libfuzz_a_SOURCES += %D%/replay.c
endif

fuzzers: $(FUZZ_TARGETS)
.PHONY: fuzzers

TESTS += %D%/corpora
EXTRA_DIST += %D%/corpora %D%/corpus %D%/search.py %D%/words
