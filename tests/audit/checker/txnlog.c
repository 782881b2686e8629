/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txnlog.c: reads the log.<zxid> files of a ZooKeeper server; see txnlog.h.
 */
#include "tests/audit/checker/txnlog.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <zlib.h>

#include "core/util/alloc.h"

#define MAGIC "ZKLG\0\0\0\2" /* includes the format version, 2 */
#define HEADER_SIZE 16       /* magic, version, database id */
#define RECORD_HEADER 12     /* long checksum, int length */
#define FILES_MAX 100000

struct file {
	char *path;
	int64_t begin; /* zxid in the file name */
};

/* Recent transactions are remembered to detect duplicates, because a restarted server may log some again. */
#define RECENT 16384 /* a power of two; a follower catches up with at most 500 transactions */
struct recent {
	int64_t zxid, session;
	int32_t cxid;
	uint32_t sum;
	bool refused;
};

struct txnlog {
	struct recent recent[RECENT];
	struct file *files;
	int count, room;
	int at; /* index of the current file */
	FILE *file;
	int64_t offset;        /* read position in the current file */
	unsigned char *buffer; /* the bytes read last */
	size_t size;
	bool fresh; /* no transaction of the current file has been returned yet */
	struct txn txn;
	struct txnlog_totals totals;
	int64_t snapshot; /* zxid of the oldest snapshot; 0 = none */
	bool keeper;      /* a directory contains the log of a ClickHouse Keeper */
};

/* ---- files ---- */

static int
file_order(const void *a, const void *b)
{
	const struct file *left = a, *right = b;

	if (left->begin != right->begin)
		return left->begin < right->begin ? -1 : 1;
	return strcmp(left->path, right->path);
}

/* Returns the zxid in a file name that starts with prefix, or -1 if the name has another form. */
static int64_t
name_zxid(const char *name, const char *prefix)
{
	size_t len = strlen(prefix);
	char *end;

	if (strncmp(name, prefix, len) != 0 || !name[len] || strlen(name + len) > 16 ||
	    strspn(name + len, "0123456789abcdef") != strlen(name + len))
		return -1;
	errno = 0;
	unsigned long long zxid = strtoull(name + len, &end, 16);
	return errno || zxid > INT64_MAX ? -1 : (int64_t)zxid;
}

static void
add_file(struct txnlog *log, const char *directory, const char *name, int64_t begin)
{
	if (log->count == log->room) {
		log->room = log->room ? log->room * 2 : 16;
		log->files = xreallocarray(log->files, (size_t)log->room, sizeof *log->files);
	}
	log->files[log->count++] = (struct file){ .path = xasprintf("%s/%s", directory, name), .begin = begin };
}

static bool
add_directory(struct txnlog *log, const char *directory, char **why, int *number)
{
	struct dirent *entry;
	DIR *dir = opendir(directory);

	if (!dir) {
		*number = errno;
		*why = xasprintf("%s: %s", directory, strerror(errno));
		return false;
	}
	while ((entry = readdir(dir)) && log->count < FILES_MAX) {
		int64_t begin = name_zxid(entry->d_name, "log."), snapshot = name_zxid(entry->d_name, "snapshot.");

		if (begin >= 0)
			add_file(log, directory, entry->d_name, begin);
		log->keeper |= strncmp(entry->d_name, "changelog_", sizeof "changelog_" - 1) == 0;
		if (snapshot > 0 && (!log->snapshot || snapshot < log->snapshot))
			log->snapshot = snapshot;
	}
	closedir(dir);
	return true;
}

static bool
add_path(struct txnlog *log, const char *path, char **why, int *number)
{
	struct stat stat;
	int before = log->count;

	*number = 0;
	char *inner = xasprintf("%s/version-2", path);
	bool deeper = lstat(inner, &stat) == 0 && S_ISDIR(stat.st_mode);
	bool good = add_directory(log, deeper ? inner : path, why, number);
	free(inner);
	if (good && log->count == before) {
		*why = xasprintf(log->keeper
			? "%s: this is the log of a ClickHouse Keeper, which the checker cannot read"
			: "%s: no files log.<zxid>; specify a server's dataLogDir or its version-2 subdirectory",
		    path);
		good = false;
	}
	return good;
}

struct txnlog *
txnlog_open(const char *const *paths, int count, char **why, int *number)
{
	struct txnlog *log = xcalloc(1, sizeof *log);
	bool good = true;

	for (int i = 0; i < count && good; i++)
		good = add_path(log, paths[i], why, number);
	if (!good) {
		txnlog_close(log);
		return NULL;
	}
	qsort(log->files, (size_t)log->count, sizeof *log->files, file_order);
	log->totals.files = log->count;
	log->at = -1;
	return log;
}

void
txnlog_close(struct txnlog *log)
{
	if (!log)
		return;
	if (log->file)
		fclose(log->file);
	for (int i = 0; i < log->count; i++)
		free(log->files[i].path);
	free(log->files);
	free(log->buffer);
	txn_free(&log->txn);
	free(log);
}

const struct txnlog_totals *
txnlog_totals(const struct txnlog *log)
{
	return &log->totals;
}

/* ---- records ---- */

/* Reads want bytes into the buffer. Returns false at the end of the file or on a read error. */
static bool
txnlog_take(struct txnlog *log, size_t want)
{
	if (want > log->size) {
		log->size = want * 2;
		log->buffer = xreallocarray(log->buffer, log->size, 1);
	}
	const size_t got = fread(log->buffer, 1, want, log->file);
	log->offset += (int64_t)got;
	log->totals.bytes += (int64_t)got;
	return got == want;
}

static uint64_t
big_endian(const unsigned char *bytes, int size)
{
	uint64_t value = 0;

	for (int i = 0; i < size; i++)
		value = value << 8 | bytes[i];
	return value;
}

static enum txnlog_result
leave_file(struct txnlog *log, enum txnlog_result result)
{
	fclose(log->file);
	log->file = NULL;
	return result;
}

static enum txnlog_result
report_damage(struct txnlog *log, struct txnlog_place *place, const char *why)
{
	place->why = why;
	return leave_file(log, TXNLOG_DAMAGED);
}

/* Returns true if the file contains only zeros, as when a server stopped just after creating it. */
static bool
only_zeros(FILE *file)
{
	int byte;

	rewind(file);
	while ((byte = getc(file)) == 0)
		;
	return byte == EOF && !ferror(file);
}

/* Opens the next file and checks its header. Returns TXNLOG_TXN on success. */
static enum txnlog_result
next_file(struct txnlog *log, struct txnlog_place *place)
{
	while (++log->at < log->count) {
		place->file = log->files[log->at].path;
		place->offset = log->offset = 0;
		log->totals.torn = false;
		log->file = fopen(place->file, "re");
		if (!log->file) {
			place->why = strerror(errno);
			return TXNLOG_DAMAGED;
		}
		log->fresh = true;
		if (txnlog_take(log, HEADER_SIZE) && memcmp(log->buffer, MAGIC, 8) == 0)
			return TXNLOG_TXN;
		if (ferror(log->file))
			return report_damage(log, place, strerror(errno));
		if (!only_zeros(log->file))
			return report_damage(log, place, "not a transaction log of version 2");
		leave_file(log, TXNLOG_END);
	}
	log->at = log->count;
	return TXNLOG_END;
}

/* Reads the next record of the open file into the buffer. TXNLOG_END means the end of this file. */
static enum txnlog_result
next_record(struct txnlog *log, size_t *len, struct txnlog_place *place)
{
	place->offset = log->offset;
	if (!txnlog_take(log, RECORD_HEADER))
		return ferror(log->file) ? report_damage(log, place, strerror(errno)) : leave_file(log, TXNLOG_END);
	const uint64_t sum = big_endian(log->buffer, 8);
	const int32_t size = (int32_t)(uint32_t)big_endian(log->buffer + 8, 4);
	if (size == 0) /* servers preallocate the rest of the file with zeros */
		return leave_file(log, TXNLOG_END);
	if (size < 0 || size > TXNLOG_RECORD_MAX)
		return report_damage(log, place, "invalid record size");
	if (!txnlog_take(log, (size_t)size + 1) || log->buffer[size] != 'B') {
		log->totals.torn = !ferror(log->file);
		return log->totals.torn ? leave_file(log, TXNLOG_END) : report_damage(log, place, strerror(errno));
	}
	*len = (size_t)size;
	place->sum = (uint32_t)sum;
	return sum == adler32(adler32(0, NULL, 0), log->buffer, (uInt)size)
	    ? TXNLOG_TXN
	    : report_damage(log, place, "checksum mismatch");
}

/* ---- transactions ---- */

/*
 * Returns true if another file replaces this record: the server truncated its log and started a new file, or the same
 * file was given twice.
 */
static bool
is_superseded(const struct txnlog *log, int64_t zxid)
{
	const struct file *file = &log->files[log->at];

	if (log->at + 1 < log->count && file[1].begin > file->begin && zxid >= file[1].begin)
		return true;
	return zxid <= log->totals.last_zxid && log->fresh;
}

static struct recent *
recent_of(struct txnlog *log, int64_t zxid)
{
	/* The counter restarts in each epoch, so mix the epoch into the index. */
	return &log->recent[(zxid + (zxid >> 32) * 4099) & (RECENT - 1)];
}

/* Returns true if the server logged this transaction before. A refused one may be encoded differently. */
static bool
is_repeated(struct txnlog *log, const struct txn *txn, uint32_t sum)
{
	const struct recent *recent = recent_of(log, txn->zxid);

	return txn->zxid <= log->totals.last_zxid && recent->zxid == txn->zxid && recent->session == txn->session &&
	    recent->cxid == txn->cxid && (recent->sum == sum || (recent->refused && txn->kind == TXN_REFUSED));
}

static bool
is_next(int64_t before, int64_t zxid)
{
	if (zxid >> 32 == before >> 32)
		return zxid == before + 1;
	return zxid >> 32 > before >> 32 && (zxid & 0xffffffff) == 1;
}

static enum txnlog_result
accept_record(struct txnlog *log, const struct txn *txn, struct txnlog_place *place)
{
	struct txnlog_totals *totals = &log->totals;
	const int64_t before = totals->last_zxid;

	if (!totals->txns) {
		totals->first_zxid = txn->zxid;
		totals->first_ms = txn->wall_ms;
		/*
		 * A snapshot at the very start of the first epoch is empty, so it does not imply earlier transactions.
		 */
		totals->began_before = txn->zxid >> 32 > 1 || (txn->zxid & 0xffffffff) != 1 ||
		    (log->snapshot && log->snapshot < txn->zxid && log->snapshot != INT64_C(1) << 32);
	} else if (txn->zxid <= before) {
		return report_damage(log, place, "zxid does not increase");
	} else if (!is_next(before, txn->zxid)) {
		place->gap_after = before;
	}
	*recent_of(log, txn->zxid) = (struct recent){ .zxid = txn->zxid,
		.session = txn->session,
		.cxid = txn->cxid,
		.sum = place->sum,
		.refused = txn->kind == TXN_REFUSED };
	log->fresh = false;
	totals->txns++;
	totals->last_zxid = txn->zxid;
	totals->last_ms = txn->wall_ms;
	return TXNLOG_TXN;
}

enum txnlog_result
txnlog_next(struct txnlog *log, struct txn *txn, struct txnlog_place *place)
{
	size_t len;

	*place =
	    (struct txnlog_place){ .file = log->at >= 0 && log->at < log->count ? log->files[log->at].path : NULL };
	for (;;) {
		enum txnlog_result result = log->file ? TXNLOG_TXN : next_file(log, place);

		if (result == TXNLOG_TXN)
			result = next_record(log, &len, place);
		else if (result == TXNLOG_END)
			return result;
		if (result == TXNLOG_END)
			continue;
		if (result == TXNLOG_DAMAGED)
			return result;
		if (!txn_decode(log->buffer, len, &log->txn, &place->why))
			return report_damage(log, place, place->why);
		*txn = log->txn;
		if (is_superseded(log, txn->zxid) || is_repeated(log, txn, place->sum)) {
			log->totals.superseded++;
			continue;
		}
		return accept_record(log, txn, place);
	}
}
