/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spill.c: buffers text in memory, and moves it to a temporary file when it grows.
 */
#include "config.h"

#include "cli/common/spill.h"

#include <stdlib.h>

#include "base/exit_codes.h"
#include "cli/common/cli.h"
#include "core/util/alloc.h"

/* About 10,000 tasks, so that ordinary commands need no temporary directory. */
#define MEMORY_MAX (8 * 1024 * 1024)

static void
check_file(FILE *file)
{
	if (!file || fflush(file) != 0 || ferror(file))
		exit(cli_fail_file(EXIT_IO, "write", "a temporary file in /tmp"));
}

FILE *
spill_file(struct spill *spill)
{
	if (!spill->file)
		spill->file = xcheck(open_memstream(&spill->text, &spill->size));
	if (spill->on_disk || ftell(spill->file) < MEMORY_MAX)
		return spill->file;
	FILE *file = tmpfile();

	check_file(file);
	if (fflush(spill->file) != 0)
		out_of_memory();
	fwrite(spill->text, 1, spill->size, file);
	spill_free(spill);
	*spill = (struct spill){ .file = file, .on_disk = true };
	return file;
}

FILE *
spill_rewind(struct spill *spill)
{
	if (spill->on_disk) {
		check_file(spill->file);
		rewind(spill->file);
		return spill->file;
	}
	if (fclose(spill->file) != 0)
		out_of_memory();
	spill->file = xcheck(fmemopen(spill->text, spill->size, "r"));
	return spill->file;
}

void
spill_free(struct spill *spill)
{
	if (spill->file)
		fclose(spill->file);
	free(spill->text);
	*spill = (struct spill){ 0 };
}
