/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The command that tasks execute in fault runs. It records its start, heartbeats and end in a ledger; see LEDGER in the
 * README.
 *
 * 	effect LEDGER [SECONDS [EXIT[,EXIT...]]]
 *
 * The exit codes apply to attempts 1, 2 and so on; the last code repeats. Clocks are read with raw system calls, so
 * that a preloaded library cannot alter them. The exit code is 70 if the ledger cannot be written.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum {
	LINE = 384,
	BEAT_MS = 100,
	CANNOT_TELL = 70
};

struct ledger {
	int fd;
	char boot[64], host[65];
};

static long long
clock_ns(clockid_t clock)
{
	struct timespec now;

	if (syscall(SYS_clock_gettime, clock, &now) != 0)
		exit(CANNOT_TELL);
	return now.tv_sec * 1000000000LL + now.tv_nsec;
}

static const char *
variable(const char *name)
{
	const char *value = getenv(name);

	return value && *value ? value : "-";
}

/* Appends one line in one write. code: of an end, else "-". */
static void
tell(const struct ledger *ledger, const char *what, const char *code)
{
	char line[LINE];
	int n = snprintf(line, sizeof line, "zkq1 %s %s %s %s %s.%s %s %s %d %lld %lld %s", what, variable("ZKQ_ID"),
	    variable("ZKQ_ATTEMPT"), variable("ZKQ_FENCE"), variable("ZKQ_WORKER"), variable("ZKQ_INC"), ledger->host,
	    ledger->boot, (int)getpid(), clock_ns(CLOCK_BOOTTIME), clock_ns(CLOCK_REALTIME), code);

	if (n < 0 || n >= LINE - 1)
		exit(CANNOT_TELL);
	memset(line + n, ' ', (size_t)(LINE - n));
	line[LINE - 1] = '\n';
	if (write(ledger->fd, line, LINE) != LINE)
		exit(CANNOT_TELL);
}

static void
open_ledger(struct ledger *ledger, const char *path)
{
	int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, ledger->boot, sizeof ledger->boot - 1);

	if (fd >= 0)
		close(fd);
	ledger->boot[n > 0 ? n : 0] = '\0';
	ledger->boot[strcspn(ledger->boot, "\n")] = '\0';
	if (gethostname(ledger->host, sizeof ledger->host - 1) != 0 || !*ledger->host)
		strcpy(ledger->host, "-");
	if (!*ledger->boot)
		strcpy(ledger->boot, "-");
	ledger->fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
	if (ledger->fd < 0)
		exit(CANNOT_TELL);
}

/* The exit code of this attempt; cuts the list at it. */
static const char *
code_of(char *list)
{
	int attempt = atoi(variable("ZKQ_ATTEMPT"));
	char *comma;

	while ((comma = strchr(list, ',')) && attempt-- > 1)
		list = comma + 1;
	if (comma)
		*comma = '\0';
	return list;
}

int
main(int argc, char **argv)
{
	struct ledger ledger = { 0 };
	const struct timespec pause = { 0, BEAT_MS * 1000000L };
	const char *code;
	long long until;

	if (argc < 2)
		return CANNOT_TELL;
	open_ledger(&ledger, argv[1]);
	tell(&ledger, "start", "-");
	until = clock_ns(CLOCK_BOOTTIME) + (long long)((argc > 2 ? atof(argv[2]) : 0) * 1e9);
	while (clock_ns(CLOCK_BOOTTIME) < until) {
		nanosleep(&pause, NULL);
		tell(&ledger, "beat", "-");
	}
	code = argc > 3 ? code_of(argv[3]) : "0";
	tell(&ledger, "end", code);
	return atoi(code);
}
