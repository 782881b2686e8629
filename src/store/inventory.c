/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inventory.c: the member "inventory" of storekeys, such as {"first_day":20513,"files":[2,0,31]}. It takes about three
 * bytes for each day.
 */
#include "config.h"

#include "store/inventory.h"

#include <sys/param.h>

/*
 * Returns the first day whose number is valid, if the files were counted when "history_since" had the given value.
 * Whoever deletes files on purpose raises that time first. The day that contains the time can get new files
 * afterwards.
 */
static int32_t
find_first_valid_day(const json_t *record, int64_t counted_since_ms)
{
	const int64_t since_ms = get_time(record, "history_since");

	return since_ms == counted_since_ms ? history_day_of(since_ms + 1) : history_day_of(since_ms) + 1;
}

static bool
covers(const struct inventory *inventory, int32_t day)
{
	return day >= inventory->first_day && day < inventory->first_day + INVENTORY_DAYS;
}

void
inventory_read(const json_t *record, struct inventory *inventory)
{
	const json_t *stored = json_object_get(record, "inventory");
	const int64_t stored_day = MAX(get_count(stored, "first_day"), 0);
	const int32_t valid_day = find_first_valid_day(record, get_time(stored, "since"));
	const int32_t today = history_day_of(link_wall_ms());

	*inventory = (struct inventory){ .since_ms = get_time(record, "history_since"),
		.first_day = MAX(today - INVENTORY_PAST_DAYS, 0) };
	for (int i = 0; i < INVENTORY_DAYS; i++) {
		const int32_t day = inventory->first_day + i;

		if (day >= valid_day && day >= stored_day)
			inventory->files[i] =
			    (uint32_t)json_integer_value(get_element(stored, "files", (size_t)(day - stored_day)));
	}
}

void
inventory_write(json_t *record, const struct inventory *inventory)
{
	json_t *stored = put_value(record, "inventory", json_object());
	json_t *files = put_value(stored, "files", json_array());
	int first = 0, end = INVENTORY_DAYS;

	while (end > 0 && inventory->files[end - 1] == 0)
		end--;
	while (first < end && inventory->files[first] == 0)
		first++;
	for (int i = first; i < end; i++)
		add_value(files, json_integer(inventory->files[i]));
	put_int(stored, "first_day", inventory->first_day + first);
	put_time(stored, "since", inventory->since_ms);
}

void
inventory_raise(json_t *record, const struct inventory *inventory)
{
	const int32_t valid_day = find_first_valid_day(record, inventory->since_ms);
	struct inventory raised;

	inventory_read(record, &raised);
	for (int i = MAX(valid_day - raised.first_day, 0); i < INVENTORY_DAYS; i++)
		raised.files[i] = MAX(raised.files[i], inventory_count(inventory, raised.first_day + i));
	inventory_write(record, &raised);
}

void
inventory_add_file(struct inventory *inventory, int32_t day)
{
	if (covers(inventory, day))
		inventory->files[day - inventory->first_day]++;
}

uint32_t
inventory_count(const struct inventory *inventory, int32_t day)
{
	return covers(inventory, day) ? inventory->files[day - inventory->first_day] : 0;
}
