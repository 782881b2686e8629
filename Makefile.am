# A non-recursive build. Each directory describes itself in local.mk, where %D% stands for the directory and %C% for
# its name as a variable prefix. Keep file lists sorted.
ACLOCAL_AMFLAGS = -I m4

AM_CFLAGS = $(ZKQ_CFLAGS)
AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_srcdir)/include \
	-DBINDIR='"$(bindir)"' -DSBINDIR='"$(sbindir)"' -DSYSCONFDIR='"$(sysconfdir)"' -DTHREADED \
	$(ARCHIVE_CFLAGS) $(CHECK_CFLAGS) $(CURL_CFLAGS) $(EVENT_CFLAGS) $(INIH_CFLAGS) $(JANSSON_CFLAGS) $(NETTLE_CFLAGS) \
	$(TLS_CFLAGS) $(YAML_CFLAGS) $(ZLIB_CFLAGS)
# Resolve all symbols at startup. With lazy binding, every child would repeat the lookups between fork and exec.
AM_LDFLAGS = -Wl,-z,now
# Append archive members instead of replacing them, because files in different directories can have the same name.
ARFLAGS = cq

# Only libzkq and its users are linked with libtool, whose script would otherwise double the build time.
LINK = $(CCLD) $(AM_CFLAGS) $(CFLAGS) $(AM_LDFLAGS) $(LDFLAGS) -o $@
LIBTOOL_LINK = $(LIBTOOL) $(AM_V_lt) --tag=CC $(AM_LIBTOOLFLAGS) $(LIBTOOLFLAGS) --mode=link $(LINK)

# The layers of src/README.md, in link order.
CLIENT_LIBS = libclient.a libzk.a libbase.a libcodec.a libcore.a
DAEMON_LIBS = libdaemon.a libzk.a libio.a libbase.a libcodec.a libcore.a

bin_PROGRAMS =
check_LIBRARIES =
check_PROGRAMS =
dist_doc_DATA =
noinst_LIBRARIES =
noinst_PROGRAMS =
sbin_PROGRAMS =
CLEANFILES =
EXTRA_PROGRAMS =
TESTS =

EXTRA_DIST = \
	.clang-format \
	.editorconfig \
	CONTRIBUTING.md \
	LICENSE \
	NEWS \
	README.md \
	SECURITY.md \
	autogen.sh \
	src/PROTOCOL.md \
	src/README.md

include src/base/local.mk
include src/cli/local.mk
include src/codec/local.mk
include src/core/local.mk
include src/daemon/local.mk
include src/dispatcher/local.mk
include src/files/local.mk
include src/io/local.mk
include src/lib/local.mk
include src/python/local.mk
include src/status/local.mk
include src/store/local.mk
include src/web/local.mk
include src/workerd/local.mk
include src/zk/local.mk
# This one adds to the archives of base and lib.
include src/definition/local.mk

include etc/local.mk
include man/local.mk
include tests/local.mk
