/* SPDX-License-Identifier: Apache-2.0 */
/* test_sigv4: the signatures of requests to S3 (store/sigv4.c). The expected ones are those of botocore 1.29. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "store/sigv4.h"

#define EMPTY_SHA256 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define TIME "20260301T235959Z"
#define TEN "ssssssssss"

static const struct {
	const char *secret, *method, *path, *query, *range, *token;
	const char *names, *signature;
} cases[] = {
	{ "se/cr+et", "GET", "/b/p/id", "", "bytes=0-9", NULL, "host;range;x-amz-content-sha256;x-amz-date",
	    "ba72a4e0b9bd076d3e46f5d85c4f93d567cae9defd06805e74fa36eeb55f5d8f" },
	{ "se/cr+et", "GET", "/b", "continuation-token=%2B%2Fa%3D&list-type=2&prefix=p%2F", NULL, NULL,
	    "host;x-amz-content-sha256;x-amz-date",
	    "3df16acd2808bd025814c9f2fdb8d7ea8a098dd325c35befaf446a7bcc473fd9" },
	/* This secret is longer than a block of SHA-256. */
	{ TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN, "PUT", "/b/p/id", "", NULL,
	    "to+ken=", "host;x-amz-content-sha256;x-amz-date;x-amz-security-token",
	    "98c95e66b1fec6c93b85cec94d3bd58e7ce9998472638e584bdad67635dbb391" },
};

START_TEST(signature_matches_the_reference)
{
	const struct sigv4_credentials credentials = { "id", cases[_i].secret, "eu-west-1" };
	const struct sigv4_header headers[] = {
		{ "host", "s3.example.com" },
		{ "range", cases[_i].range },
		{ "x-amz-content-sha256", EMPTY_SHA256 },
		{ "x-amz-date", TIME },
		{ "x-amz-security-token", cases[_i].token },
		{ 0 },
	};
	const struct sigv4_request request = { cases[_i].method, cases[_i].path, cases[_i].query, headers, EMPTY_SHA256,
		TIME };
	struct arena arena = { 0 };
	const char *expected = arena_printf(&arena,
	    "AWS4-HMAC-SHA256 Credential=id/20260301/eu-west-1/s3/aws4_request, SignedHeaders=%s, Signature=%s",
	    cases[_i].names, cases[_i].signature);

	ck_assert_str_eq(sigv4_authorize(&arena, &credentials, &request), expected);
	arena_free(&arena);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("sigv4");
	TCase *tcase = tcase_create("sigv4");
	SRunner *runner = srunner_create(suite);

	suite_add_tcase(suite, tcase);
	tcase_set_timeout(tcase, 60);
	tcase_add_loop_test(tcase, signature_matches_the_reference, 0, sizeof cases / sizeof *cases);
	srunner_run_all(runner, CK_NORMAL);
	const int failed = srunner_ntests_failed(runner);

	srunner_free(runner);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
