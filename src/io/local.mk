# The event loop, child processes, output capture and the HTTP server.
noinst_LIBRARIES += libio.a
libio_a_SOURCES = \
	%D%/alarm.c %D%/alarm.h \
	%D%/capture.c %D%/capture.h \
	%D%/cgroup.c %D%/cgroup.h \
	%D%/channel.c %D%/channel.h \
	%D%/clock.c %D%/clock.h \
	%D%/connections.c %D%/connections.h \
	%D%/descriptors.c %D%/descriptors.h \
	%D%/directory.c %D%/directory.h \
	%D%/file_watch.c %D%/file_watch.h \
	%D%/http.c %D%/http.h \
	%D%/http_framing.c %D%/http_framing.h \
	%D%/kernel.c %D%/kernel.h \
	%D%/listener.c %D%/listener.h \
	%D%/log_cleanup.c %D%/log_cleanup.h \
	%D%/loop.c %D%/loop.h \
	%D%/machine.c %D%/machine.h \
	%D%/pipes.c %D%/pipes.h \
	%D%/poller.c %D%/poller.h \
	%D%/process.c %D%/process.h \
	%D%/process_mark.c %D%/process_mark.h \
	%D%/random.c %D%/random.h \
	%D%/sandbox.c %D%/sandbox.h \
	%D%/self.c %D%/self.h \
	%D%/share.h \
	%D%/spawn.c %D%/spawn.h \
	%D%/syscalls.h \
	%D%/thread_call.c %D%/thread_call.h \
	%D%/timer.c %D%/timer.h \
	%D%/timestamp_writer.c %D%/timestamp_writer.h \
	%D%/timestamps.c %D%/timestamps.h \
	%D%/tls_buffer.c %D%/tls_buffer.h \
	%D%/vfork.c %D%/vfork.h \
	%D%/write_order.c %D%/write_order.h
