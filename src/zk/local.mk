# ZooKeeper sessions.
noinst_LIBRARIES += libzk.a
libzk_a_SOURCES = \
	%D%/acl.c %D%/acl.h \
	%D%/acl_probe.c %D%/acl_probe.h \
	%D%/four_letter.c %D%/four_letter.h \
	%D%/kerberos.c %D%/kerberos.h \
	%D%/link.c %D%/link.h \
	%D%/mailbox.c %D%/mailbox.h \
	%D%/outage.c %D%/outage.h \
	%D%/pin_set.c %D%/pin_set.h \
	%D%/pin_update.c %D%/pin_update.h \
	%D%/request.c %D%/request.h \
	%D%/resolve.c %D%/resolve.h \
	%D%/session.c %D%/session.h \
	%D%/trust.c %D%/trust.h \
	%D%/zk.c %D%/zk.h
