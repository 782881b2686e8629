/* SPDX-License-Identifier: Apache-2.0 */
/*
 * configuration.c: zkq --check-config.
 */
#include "config.h"

#include "cli/configuration.h"

#include "base/credential.h"
#include "base/exit_codes.h"
#include "cli/common/call.h"

static void
add_setting(void *context, const struct option_row *row, const char *text, const char *from)
{
	json_t *item = add_value(context, json_object());

	put_string_or_null(item, "section", row->section);
	put_string(item, "key", row->name);
	put_string_or_null(item, "value", text);
	put_string_or_null(item, "from", from);
}

static void
print_json_configuration(const struct credential *keys)
{
	json_auto_t *reply = json_object();

	put_string(reply, "schema", "zkq.config/1");
	options_each(cli_options(), add_setting, put_value(reply, "items", json_array()));
	json_t *names = put_value(reply, "keys", json_array());
	for (int i = 0; i < keys->count; i++) {
		json_t *key = add_value(names, json_object());
		int len;
		const char *name = credential_name(keys, i, &len);

		put_bytes(key, "name", name, (size_t)len);
		put_string(key, "from", keys->from[i]);
	}

	cli_print_json(reply);
}

int
cli_check_configuration(void)
{
	struct credential keys;
	struct zkq *handle;
	char why[1024];
	/* Opening validates the servers, the root and the access keys, and does not wait for a connection. */
	const int error = cli_open_handle(&handle);

	if (error != ZKQ_OK) {
		json_auto_t *reply = cli_error_reply(zkq_error_code(error), NULL, true, zkq_last_error());

		return cli_report(reply);
	}

	zkq_close(handle);
	credential_read_for_url(&keys, settings.auth_file, options_directories(), why, sizeof why);
	if (settings.json) {
		print_json_configuration(&keys);
	} else {
		credential_print(&keys, stdout);
		options_print_effective(cli_options(), stdout);
	}
	return EXIT_OK;
}
