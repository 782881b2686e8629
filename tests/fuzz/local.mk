# Fuzz targets; see fuzz.h. A normal build links them with replay.c, and "make check" replays the stored corpora.
FUZZ_TARGETS = \
	%D%/fuzz_answer \
	%D%/fuzz_conf \
	%D%/fuzz_crontab \
	%D%/fuzz_dump \
	%D%/fuzz_duration \
	%D%/fuzz_history \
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
	%D%/fuzz_variables \
	%D%/fuzz_where \
	%D%/fuzz_wire \
	%D%/fuzz_zone
if HAVE_CHECK
FUZZ_TARGETS += %D%/fuzz_method
%C%_fuzz_method_SOURCES = %D%/fuzz_method.c %D%/method_mutator.c %D%/method_world.c %D%/method_world.h
%C%_fuzz_method_LDADD = %D%/libfuzz.a tests/lib/libfixture.a tests/sim/libensemble.a libclient.a libzk.a libbase.a \
	libcodec.a libcore.a $(CHECK_LIBS) $(FUZZER_LIBS) -lm
%C%_fuzz_method_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=_mark_point,--wrap=getaddrinfo,--wrap=call_blocking \
	-Wl,--wrap=store_has_piece,--wrap=store_put_piece,--wrap=store_get_piece
endif
%C%_fuzz_variables_LDADD = %D%/libfuzz.a libcodec.a libcore.a $(FUZZER_LIBS) -lm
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
