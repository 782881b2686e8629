# Trees of files, and the rules for their paths. They share the archive of base.
libbase_a_SOURCES += \
	%D%/confine.c %D%/confine.h \
	%D%/manifest.c %D%/manifest.h \
	%D%/manifest_contents.c \
	%D%/manifest_internal.h \
	%D%/manifest_merge.c %D%/manifest_merge.h \
	%D%/manifest_path.c \
	%D%/manifest_scan.c \
	%D%/manifest_tar.c %D%/manifest_tar.h \
	%D%/manifest_text.c \
	%D%/manifest_unpack.c \
	%D%/output_path.c %D%/output_path.h \
	%D%/return_pattern.c %D%/return_pattern.h
