/* SPDX-License-Identifier: Apache-2.0 */
/*
 * location.c: parsing of locations, and the distance between them.
 */
#include "core/placement/location.h"

#include <float.h>
#include <string.h>

#include "core/util/decimal.h"

#define DEGREE (3.14159265358979323846 / 180)

/*
 * Returns the sine of an angle from -90 to 90 degrees, by its Taylor series. libm is avoided because its rounding can
 * differ between machines, and a simulator seed must give the same run everywhere.
 */
static double
sine(double degrees)
{
	double x = degrees * DEGREE, series = 1;

	for (int n = 20; n > 0; n -= 2)
		series = 1 - x * x / (n * (n + 1)) * series;
	return x * series;
}

/* Returns the cosine of an angle from -180 to 180 degrees. */
static double
cosine(double degrees)
{
	return sine(90 - (degrees < 0 ? -degrees : degrees));
}

static const char *
parse_path(const char *text, struct location *location)
{
	for (const char *p = text; *p; p++) {
		if ((unsigned char)*p <= ' ' || *p == 0x7f)
			return "a path must not contain spaces or control characters";
		if (*p == '/' && (p[1] == '/' || !p[1]))
			return "expected a name after the slash";
	}
	*location = (struct location){ .path = text };
	return NULL;
}

const char *
location_parse(const char *text, struct location *location)
{
	double latitude, longitude;

	if (*text == '/')
		return parse_path(text, location);
	const char *rest = decimal_read(text, &latitude);
	if (!rest || *rest != ',' || !(rest = decimal_read(rest + 1, &longitude)) || *rest)
		return "expected a path (/eu/fr) or latitude and longitude (48.85,2.35)";
	if (latitude < -90 || latitude > 90)
		return "the latitude must be between -90 and 90";
	if (longitude < -180 || longitude > 180)
		return "the longitude must be between -180 and 180";
	/* sine() accepts only -90 to 90 degrees, so mirror the longitude into that range. */
	double mirrored = longitude;

	if (longitude > 90)
		mirrored = 180 - longitude;
	else if (longitude < -90)
		mirrored = -180 - longitude;
	*location = (struct location){
		.x = cosine(latitude) * cosine(longitude), .y = cosine(latitude) * sine(mirrored), .z = sine(latitude)
	};
	return NULL;
}

/* Returns the number of components of "to" that follow the prefix that it shares with "from". */
static double
path_distance(const char *to, const char *from)
{
	int left = 0;

	while (*to) {
		size_t len = 1 + strcspn(to + 1, "/");

		if (strncmp(to, from, len) != 0 || (from[len] && from[len] != '/'))
			break;
		to += len;
		from += len;
	}
	for (; *to; to++)
		left += *to == '/';
	return left;
}

double
location_distance(const struct location *to, const struct location *from)
{
	if (!to->path != !from->path)
		return DBL_MAX;
	if (to->path)
		return path_distance(to->path, from->path);
	/* The squared chord length, which increases with the great-circle distance. */
	double x = to->x - from->x, y = to->y - from->y, z = to->z - from->z;
	return x * x + y * y + z * z;
}
