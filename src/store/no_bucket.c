/* SPDX-License-Identifier: Apache-2.0 */
/*
 * no_bucket.c: replaces bucket.c in a build without libcurl.
 */
#include "config.h"

#include "store/backend.h"

bool
backend_open_bucket(const char *url)
{
	backend_fail(BACKEND_FAILED, "%s: this build has no S3 support; configure it with --with-s3", url);
	return false;
}
