/* SPDX-License-Identifier: Apache-2.0 */
/*
 * error.c: the table of errors, and their conversion to JSON objects.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/credential.h"
#include "base/words.h"
#include "codec/path.h"
#include "core/model/record.h"
#include "lib/handle/error.h"
#include "lib/handle/handle.h"
#include "zk/trust.h"
#include "zk/zk.h"
#include "zkq.h"

static const struct error_row {
	int error;
	const char *code; /* stable; listed in zkq(3) */
	bool retry_safe;  /* nothing has changed, and the same request may succeed later */
	const char *message;
} errors[] = {
	{ ZKQ_OK, "OK", false, "done" },
	{ ZKQ_EAMBIGUOUS, "Ambiguous", false, "several task ids have this prefix" },
	{ ZKQ_EBUSY, "Busy", true, "in use: a worker has the task, or the queue is not empty" },
	{ ZKQ_ECANCELLED, "Cancelled", false, "the call was cancelled" },
	{ ZKQ_ECONFIG, "Config", true, "invalid configuration" },
	{ ZKQ_EDAMAGED, "Damaged", false, "the stored file does not match its checksum" },
	{ ZKQ_EENDED, "Ended", true, "the task has already ended" },
	{ ZKQ_EEXIST, "Exists", true, "already exists" },
	{ ZKQ_EFOREIGN, "ForeignTree", true, ZK_FOREIGN_MESSAGE },
	{ ZKQ_EFORMAT, "OtherFormat", true, "the tree has a format that this version of zkq does not support" },
	{ ZKQ_EFULL, "QueueFull", true, "the queue is full" },
	{ ZKQ_EINVAL, "Invalid", false, "invalid data or operation" },
	{ ZKQ_EIO, "IO", true, "cannot read a file" },
	{ ZKQ_EKEYREUSED, "KeyReused", false, "the idempotency key is already in use" },
	{ ZKQ_ENOAUTH, "NotAllowed", true, "not allowed" },
	{ ZKQ_ENOENT, "NotFound", true, "not found; a result may have been removed by retention" },
	{ ZKQ_ENOFILE, "NoInput", true, "cannot open a file" },
	{ ZKQ_ENOQUEUE, "NoQueue", true, "no such queue" },
	{ ZKQ_ENOSTORE, "NoStore", true,
	    "no file store is set up; start one with 'sudo systemctl enable --now zkq-store'" },
	{ ZKQ_ENOTREE, "NoTree", true, "no zkq tree here" },
	{ ZKQ_EQUOTA, "Quota", true,
	    "not accepted: a ZooKeeper quota is exhausted; see listquota and setquota in zkCli.sh" },
	{ ZKQ_EREQUEST, "Usage", false, "invalid request, or a synchronous call from a callback" },
	{ ZKQ_ESASL, "SaslRequired", true, ZK_SASL_MESSAGE },
	{ ZKQ_ESIZE, "TooLarge", false, "larger than the limit of 64 KiB of JSON" },
	{ ZKQ_ESTOREDOWN, "StoreDown", true, "the file store is unavailable" },
	{ ZKQ_ESTOREFULL, "StoreFull", true, "the file store is full" },
	{ ZKQ_ESYSTEM, "System", true, "out of system resources" },
	{ ZKQ_ETIMEOUT, "NoAnswer", false, "timed out waiting for an answer" },
	{ ZKQ_EUNKNOWN, "OutcomeUnknown", false, "outcome unknown: it was sent, but no answer was received" },
	{ ZKQ_EUNREACHABLE, "Unreachable", true, "cannot reach ZooKeeper; nothing was sent" },
	{ ZKQ_EUNTRUSTED, "Untrusted", true, "a client without an access key may have changed this queue or schedule" },
};

static _Thread_local char last_message[1024];

static const struct error_row *
find_error(int error)
{
	static const struct error_row unknown = { 0, "Internal", false, "unknown error" };

	for (size_t i = 0; i < sizeof errors / sizeof *errors; i++)
		if (errors[i].error == error)
			return &errors[i];
	return &unknown;
}

const char *
zkq_strerror(int error)
{
	return find_error(error)->message;
}

const char *
zkq_error_code(int error)
{
	return find_error(error)->code;
}

const char *
zkq_last_error(void)
{
	return last_message;
}

int
error_remember(int error, const char *format, ...)
{
	va_list list;

	va_start(list, format);
	vsnprintf(last_message, sizeof last_message, format, list);
	va_end(list);
	return error;
}

int
error_of_code(const char *code)
{
	for (size_t i = 0; i < sizeof errors / sizeof *errors; i++)
		if (strcmp(errors[i].code, code) == 0)
			return errors[i].error;
	return ZKQ_EINVAL;
}

bool
error_is_retry_safe(int error)
{
	return find_error(error)->retry_safe;
}

const char *
error_outdated_key_source(const struct zkq *handle, const struct keys *keys, int i)
{
	int len;
	const char *name = credential_name(&handle->credential, i, &len);
	const char *source = NULL;

	for (int k = 0; k < keys->count; k++) {
		if (!acl_same_name(keys->list[k].id, name) || acl_is_placeholder(keys->list[k].id))
			continue;
		if (keys->list[k].ours)
			return NULL;
		source = handle->credential.from[i];
	}
	return source;
}

/* Returns whether the key file now contains a valid access key with this name. */
static bool
has_current_key(const char *path, const struct keys *keys, const char *name)
{
	struct credential current;
	struct stat status;
	char why[CREDENTIAL_SOURCE_SIZE];

	if (stat(path, &status) != 0 || !S_ISREG(status.st_mode) ||
	    credential_read(&current, path, NULL, why, sizeof why) != 0)
		return false;
	for (int i = 0; i < keys->count; i++)
		if (acl_same_name(keys->list[i].id, name) && acl_find_key(current.keys, keys->list[i].id))
			return true;
	return false;
}

/* Writes which file has received a new access key since the handle loaded a revoked one. Returns false if none has. */
static bool
explain_replaced_key(const struct zkq *handle, char *text, size_t size)
{
	const struct keys *keys = zk_keys(link_zk(handle->link));

	for (int i = 0, len; i < handle->credential.count; i++) {
		const char *source = error_outdated_key_source(handle, keys, i);

		if (source && has_current_key(source, keys, credential_name(&handle->credential, i, &len))) {
			snprintf(text, size,
			    "the key in %s was replaced while this program was running; the file is "
			    "current, and new commands will use it",
			    source);
			return true;
		}
	}
	return false;
}

/* Writes which file has an outdated access key with this name (NULL = any limited key). Returns false if none has. */
static bool
explain_outdated_key(const struct zkq *handle, const char *name, char *text, size_t size)
{
	for (int i = 0, len; i < handle->credential.count; i++) {
		const char *own = credential_name(&handle->credential, i, &len);
		const char *source = error_outdated_key_source(handle, zk_keys(link_zk(handle->link)), i);
		const bool is_wanted = name ? acl_same_name(own, name) : !acl_same_name(own, "admin");

		if (source && is_wanted) {
			snprintf(text, size, "the key in %s is outdated or from another tree: " OUTDATED_KEY_REMEDY,
			    source);
			return true;
		}
	}
	return false;
}

/* Writes why a key file on this machine does not provide the access key. Returns false if there is no such file. */
static bool
explain_unusable_key(const struct zkq *handle, const char *name, char *text, size_t size)
{
	char reader[QUEUE_NAME_MAX + sizeof ".read"];

	snprintf(reader, sizeof reader, "%s.read", name);
	if (explain_replaced_key(handle, text, size))
		return true;
	/* The operation may need only the reader's key. An admin key file hides the key files next to it. */
	return explain_outdated_key(handle, name, text, size) || explain_outdated_key(handle, reader, text, size) ||
	    explain_outdated_key(handle, "admin", text, size) ||
	    credential_explain_skipped(&handle->credential, name, text, size) ||
	    credential_explain_skipped(&handle->credential, reader, text, size);
}

const char *
error_key_advice(const struct zkq *handle)
{
	const struct zk *zk = link_zk(handle->link);

	if (zk_trust(zk) != TREE_CLOSED || acl_is_limited(zk_keys(zk)))
		return handle->key_advice;
	return "your admin key is valid, but a znode has a wrong ACL, which another ZooKeeper client may have set; "
	       "'zkq admin fsck' lists such znodes, and 'zkq admin secure' corrects their ACLs";
}

/* For a handle that has no valid limited key. */
static void
put_key_advice(const struct zkq *handle, json_t *error)
{
	const bool is_locked_out = zk_trust(link_zk(handle->link)) == TREE_LOCKED;
	char why[2 * CREDENTIAL_SOURCE_SIZE];
	bool explained = explain_replaced_key(handle, why, sizeof why);

	/* For a key directory, key_advice may name the unreadable file of another key. */
	if (!explained && handle->credential.directories && is_locked_out)
		explained = explain_outdated_key(handle, NULL, why, sizeof why);
	put_format(error, "hint", "%s", explained ? why : error_key_advice(handle));
}

static void
list_own_keys(const struct keys *keys, char *text, size_t size)
{
	text[0] = '\0';
	for (int i = 0; i < keys->count; i++) {
		const char *id = keys->list[i].id;
		const bool is_listed = i > 0 && keys->list[i - 1].ours && acl_same_name(keys->list[i - 1].id, id);

		if (keys->list[i].ours && !is_listed)
			append_format(text, size, ", ", "%.*s", (int)strcspn(id, ":"), id);
	}
}

void
error_put_missing_key(const struct zkq *handle, json_t *error, const char *name)
{
	const struct keys *keys = zk_keys(link_zk(handle->link));
	char own[200], why[2 * CREDENTIAL_SOURCE_SIZE];

	if (!acl_is_limited(keys)) {
		put_key_advice(handle, error);
		return;
	}

	put_string(error, "missing_key", name);
	if (explain_unusable_key(handle, name, why, sizeof why)) {
		put_format(error, "hint", "this needs the access key '%s'; %s", name, why);
	} else {
		list_own_keys(keys, own, sizeof own);
		put_format(error, "hint", "this needs the access key '%s', and you have only: %s", name, own);
	}
}

void
error_put_suggestion(json_t *error, const struct nearest *nearest, const char *noun)
{
	if (nearest->name[0])
		put_format(error, "hint", "did you mean '%s'?", nearest->name);
	else
		put_format(error, "hint", "see 'zkq %s list'", noun);
}

/* An empty znode can also be another application's, such as a list of servers of which none is up. */
static void
explain_other_root(const struct zkq *handle, json_t *error)
{
	const char *root = handle->relative_root;

	put_string(error, "message", zkq_strerror(ZKQ_ENOTREE));
	if (handle->root_state == ZK_ROOT_FOREIGN)
		put_format(error, "hint", "%s " ZK_OTHER_ROOT_MESSAGE, root);
	else
		put_format(error, "hint",
		    "%s exists and is empty, but zkq must create its root itself. If that znode belongs to another "
		    "application, choose another root. If it was made for zkq, use it as the parent: "
		    "zkq admin init --zk %s --root %s/zkq",
		    root, handle->connect_string, root);
}

json_t *
error_object(const struct zkq *handle, int error)
{
	const int format = zk_other_format(link_zk(handle->link));
	const bool default_root = strcmp(handle->relative_root, "/zkq") == 0;
	json_t *object = json_object();

	put_string(object, "code", zkq_error_code(error));
	put_string(object, "message", zkq_strerror(error));
	put_bool(object, "retry_safe", error_is_retry_safe(error));
	if (error == ZKQ_EFORMAT && format)
		put_format(object, "message", OTHER_FORMAT_MESSAGE("the tree at", handle->root, format));
	else if (error == ZKQ_ENOAUTH)
		error_put_missing_key(handle, object, link_missing_key(handle->link));
	else if ((error == ZKQ_ENOTREE || error == ZKQ_EFOREIGN) && handle->root_state != ZK_ROOT_USABLE)
		explain_other_root(handle, object);
	else if (error == ZKQ_ENOTREE)
		put_format(object, "hint", "create it with zkq admin init --zk %s%s%s", handle->connect_string,
		    default_root ? "" : " --root ", default_root ? "" : handle->relative_root);
	return object;
}

json_t *
error_item(const struct zkq *handle, const char *id, int error, const char *message)
{
	json_t *item = json_object();
	struct task_id parsed;

	put_string(item, "id", id);
	json_t *object = put_value(item, "error", error_object(handle, error));
	if (message)
		put_format(object, "message", "%s", message);
	/* Commands print only the message of an item. */
	if (error == ZKQ_ENOAUTH && id && id_parse(id, &parsed)) {
		error_put_missing_key(handle, object,
		    acl_missing_key(zk_keys(link_zk(handle->link)), NODE_TASK, parsed.queue, false));
		put_format(object, "message", "%s: %s", get_string(object, "message"), get_string(object, "hint"));
	}
	return item;
}

const char *
zkq_version(void)
{
	return PACKAGE_VERSION;
}

void
zkq_free(void *memory)
{
	free(memory);
}

int
error_of_refusal(const struct answer *answer)
{
	switch (answer->code) {
	case REFUSED_NOQUEUE:
		return ZKQ_ENOQUEUE;
	case REFUSED_FULL:
	case REFUSED_CLASSES:
		return ZKQ_EFULL;
	case REFUSED_NOAUTH:
		return ZKQ_ENOAUTH;
	case REFUSED_QUOTA:
		return ZKQ_EQUOTA;
	case REFUSED_SIZE:
		return ZKQ_ESIZE;
	case REFUSED_NOTREE:
		return ZKQ_ENOTREE;
	case REFUSED_KEY:
	case REFUSED_KEY_HASH:
		return ZKQ_EKEYREUSED;
	case REFUSED_NOTSENT:
		return ZKQ_EUNREACHABLE;
	default:
		return ZKQ_EINVAL;
	}
}

int
error_of_rc(enum rc rc)
{
	switch (rc) {
	case RC_OK:
		return ZKQ_OK;
	case RC_NONODE:
		return ZKQ_ENOENT;
	case RC_NOAUTH:
		return ZKQ_ENOAUTH;
	case RC_UNKNOWN:
		return ZKQ_EUNKNOWN;
	case RC_NOTSENT:
		return ZKQ_EUNREACHABLE;
	case RC_QUOTA:
		return ZKQ_EQUOTA;
	case RC_UNTRUSTED:
		return ZKQ_EUNTRUSTED;
	default:
		return ZKQ_EINVAL;
	}
}
