# Code that the dispatcher and the worker share.
noinst_LIBRARIES += libdaemon.a
libdaemon_a_SOURCES = \
	%D%/connectivity.c %D%/connectivity.h \
	%D%/core_log.c %D%/core_log.h \
	%D%/driver.c %D%/driver.h \
	%D%/helper.c %D%/helper.h \
	%D%/http_process.c %D%/http_process.h \
	%D%/log_response.c %D%/log_response.h \
	%D%/metrics.c %D%/metrics.h \
	%D%/options.c %D%/options.h \
	%D%/service_manager.c %D%/service_manager.h \
	%D%/snapshot.c %D%/snapshot.h \
	%D%/stored_output.h \
	%D%/web.c %D%/web.h
