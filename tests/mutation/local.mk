# Mutation tests; see README.md. "make check" only verifies that the patches apply.
TESTS += %D%/check
EXTRA_DIST += \
	%D%/README.md \
	%D%/check \
	%D%/patches \
	%D%/run
