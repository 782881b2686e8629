# What the status of a task means to a client. These files share the archive of base.
libbase_a_SOURCES += \
	%D%/reason_text.c %D%/reason_text.h \
	%D%/result.c %D%/result.h
