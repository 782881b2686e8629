/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fatal.c: the end of a command, whether it returns to main() or not.
 */
#include "config.h"

#include "cli/common/fatal.h"

#include <assert.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/output.h"
#include "cli/common/call.h"
#include "cli/common/output_stream.h"

int
cli_finish(int code)
{
	cli_close();
	if (output_stream_lost_stderr())
		code = cli_error_exit_code(EXIT_IO);
	return output_close("zkq", code, cli_error_exit_code(EXIT_IO));
}

_Noreturn void
cli_exit(int code)
{
	assert(code != EXIT_OK && !cli_has_accepted());

	/*
	 * The compiler discards the pointers of callers that will not continue, so after exit(), LeakSanitizer would
	 * report their memory. All output has been written, and zkq has no exit handlers.
	 */
	_exit(cli_finish(code));
}

void
cli_exit_on_error(int code)
{
	if (code != EXIT_OK)
		cli_exit(code);
}

_Noreturn void
cli_fatal_usage(const char *format, ...)
{
	va_list list;

	va_start(list, format);
	const int code = cli_vusage(NULL, format, list);
	va_end(list);
	cli_exit(code);
}
