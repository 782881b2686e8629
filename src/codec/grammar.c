/* SPDX-License-Identifier: Apache-2.0 */
/*
 * grammar.c: validates the names of queues, workers, tasks and znodes.
 */
#include "codec/grammar.h"

#include <limits.h>
#include <string.h>

#include "codec/path.h"
#include "core/model/limits.h"
#include "core/util/utf8.h"

/* Use a lookup table, because comparisons on random names would cause many branch mispredictions. */
static const unsigned char byte_kinds[UCHAR_MAX + 1] = {
	['0' ... '9'] = DIGITS,
	['a' ... 'f'] = A_TO_F,
	['g' ... 'z'] = G_TO_Z,
	['A' ... 'Z'] = CAPITALS,
	['_'] = UNDERSCORE,
	['-'] = HYPHEN,
};

bool
all_of(const char *name, size_t len, int set, size_t max)
{
	if (len < 1 || len > max)
		return false;
	for (size_t i = 0; i < len; i++)
		if (!(byte_kinds[(unsigned char)name[i]] & set))
			return false;
	return true;
}

bool
queue_ok(const char *name, size_t len)
{
	return all_of(name, len, LOWER_ALNUM | UNDERSCORE | HYPHEN, QUEUE_NAME_MAX) && name[0] != '_' && name[0] != '-';
}

bool
worker_ok(const char *name, size_t len)
{
	return all_of(name, len, LOWER_ALNUM | CAPITALS | UNDERSCORE | HYPHEN, WORKER_NAME_MAX) && name[0] != '_' &&
	    name[0] != '-';
}

bool
inc_ok(const char *inc, size_t len)
{
	return len == INC_MAX && all_of(inc, len, LOWER_ALNUM, INC_MAX);
}

bool
token_ok(const char *token, size_t len)
{
	if (len < TOKEN_LEN || len > TOKEN_MAX || !all_of(token, TOKEN_LEN, LOWER_ALNUM, TOKEN_LEN))
		return false;
	if (len == TOKEN_LEN)
		return true;
	const char *index = token + TOKEN_LEN + 1;
	size_t index_len = len - TOKEN_LEN - 1;
	const size_t digits = token[TOKEN_LEN] == '_' ? TOKEN_MAX - TOKEN_LEN - 1 : BATCH_INDEX_DIGITS;
	return (token[TOKEN_LEN] == 'x' || token[TOKEN_LEN] == '_') && all_of(index, index_len, DIGITS, digits) &&
	    (index[0] != '0' || index_len == 1);
}

/*
 * Follows ZooKeeper's PathUtils.validatePath: no control characters, surrogates, private-use characters or specials.
 * Java stores characters above U+FFFF as surrogates, so those are rejected too.
 */
bool
znode_name_ok(const char *name, size_t len, size_t max)
{
	if (len < 1 || len > max || (len == 1 && name[0] == '.') || (len == 2 && name[0] == '.' && name[1] == '.'))
		return false;
	for (size_t i = 0, step; i < len; i += step) {
		uint32_t code;

		step = utf8_read(name + i, len - i, &code);
		if (step == 0 || code == '/' || code < 0x20 || (code >= 0x7f && code <= 0x9f) ||
		    (code >= 0xd800 && code <= 0xf8ff) || code >= 0xfff0)
			return false;
	}
	return true;
}

bool
candidate_ok(const char *name, size_t len, bool digits)
{
	size_t base = UUID_LEN + strlen("-n_");

	return len == base + (digits ? SEQUENCE_DIGITS : 0) && all_of(name, UUID_LEN, HEX, UUID_LEN) &&
	    memcmp(name + UUID_LEN, "-n_", 3) == 0 &&
	    (!digits || all_of(name + base, SEQUENCE_DIGITS, DIGITS, SEQUENCE_DIGITS));
}

bool
queue_name_ok(const char *name)
{
	return queue_ok(name, strlen(name));
}

bool
worker_name_ok(const char *name)
{
	return worker_ok(name, strlen(name));
}

bool
resource_name_ok(const char *name)
{
	return all_of(name, strlen(name), LOWER_ALNUM | UNDERSCORE, RESOURCE_NAME_MAX) && name[0] >= 'a';
}

/* Returns true for a path such as "/a/b": a leading slash and one or more valid components. */
static bool
is_absolute_path(const char *path)
{
	if (path[0] != '/')
		return false;
	for (const char *part = path + 1;;) {
		size_t part_len = strcspn(part, "/");

		if (!znode_name_ok(part, part_len, SIZE_MAX))
			return false;
		if (!part[part_len])
			return true;
		part += part_len + 1;
	}
}

bool
path_ok(const char *path)
{
	return strcmp(path, "/") == 0 || is_absolute_path(path);
}

bool
root_ok(const char *root)
{
	static const char reserved[] = "/zookeeper";
	size_t len = sizeof reserved - 1;

	return strlen(root) <= ROOT_MAX && is_absolute_path(root) &&
	    (strncmp(root, reserved, len) != 0 || (root[len] && root[len] != '/'));
}
