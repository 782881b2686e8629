# SPDX-License-Identifier: Apache-2.0
"""A task that writes heartbeats, which show whether two of its attempts have overlapped."""
import itertools

BEAT = (
    'while :; do read up rest < /proc/uptime; echo "$ZKQ_FENCE" "$ZKQ_WORKER" "$up" >> "$1"; '
    '[ -e "$1.go" ] && exit 0; sleep 0.02; done'
)
PAUSE_LOST_AFTER_S = 20


def assert_no_overlap(ledger):
    """Fails if an attempt has written a beat after a later one had begun. Returns the number of attempts."""
    fences = [fence for fence, _ in itertools.groupby(line[0] for line in ledger.lines())]
    if fences != sorted(set(fences)):
        raise AssertionError("two copies ran at once: %s" % fences[:6])
    return len(fences)
