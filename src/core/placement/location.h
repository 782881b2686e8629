/* SPDX-License-Identifier: Apache-2.0 */
/*
 * location.h: worker locations and the distance between them. A location is either a path from the largest area to the
 * smallest, such as "/eu/fr/par1/r7", or a latitude and longitude in degrees, such as "48.85,2.35".
 */
#pragma once

struct location {
	const char *path; /* borrowed; NULL = the location is given as coordinates */
	double x, y, z;   /* coordinates as a point on the unit sphere */
};

/* Parses text into *location. Returns NULL on success, or a static error message. */
const char *location_parse(const char *text, struct location *location);
/*
 * Returns a distance that is meaningful only for comparisons. For paths, it is the number of trailing components of
 * "to" that "from" does not share. For coordinates, it grows with the great-circle distance. The distance between a
 * path and coordinates is DBL_MAX.
 */
double location_distance(const struct location *to, const struct location *from);
