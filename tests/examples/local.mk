# Example programs for libzkq, compiled the way a user would compile them. tests/integration/library/test_c_programs.py
# runs them.
if !SANITIZERS
TESTS += %D%/examples.py
endif
EXTRA_DIST += %D%/client.py %D%/examples.py %D%/load.c %D%/loop.c
