# Definitions of tasks. Programs reach the merge only through libzkq, and link the text forms themselves.
libclient_a_SOURCES += \
	%D%/merge/definition.c %D%/merge/definition.h \
	%D%/merge/digest.c \
	%D%/merge/request_layers.c

libbase_a_SOURCES += \
	%D%/text/describe.c %D%/text/describe.h \
	%D%/text/directive.c %D%/text/directive.h \
	%D%/text/foreign.c %D%/text/foreign.h \
	%D%/text/inherited.c %D%/text/inherited.h \
	%D%/text/task_text.c %D%/text/task_text.h \
	%D%/text/yaml_text.c %D%/text/yaml_text.h
