# SPDX-License-Identifier: Apache-2.0
"""Makes the two stores of a fault run record the history while the faults last, and checks the files afterwards."""
import collections
import threading

from kazoo.exceptions import KazooException

from harness import backends, historyfiles

REQUEST_INTERVAL_S = 0.7  # the leader would ask only once for so few results


class Requester:
    """A context in which the queue has a history, and the stores keep being asked for passes."""

    def __init__(self, arena):
        self.arena = arena
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.request_passes, daemon=True)

    def __enter__(self):
        done = self.arena.zkq("queue", "set", "default", "--keep-history=400d")
        assert done.returncode == 0, done.stderr
        self.thread.start()

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join(historyfiles.DEADLINE_S)

    def request_passes(self):
        while not self.stop.wait(REQUEST_INTERVAL_S):
            try:
                historyfiles.request_pass(self.arena)
            except KazooException:
                pass  # a fault has hit this client's server


def finish(arena):
    """Waits until the stores have recorded all results. Returns the keys of the lines in their files."""
    zxid = arena.wait(lambda: historyfiles.request_pass(arena), historyfiles.DEADLINE_S, "a request")
    arena.wait(lambda: (historyfiles.mark(arena) or 0) >= zxid, historyfiles.DEADLINE_S, "the last pass")
    records = historyfiles.lines(backends.Directory(arena.folder + "/state-store"))
    return [(record["id"], record["result_hash"]) for record in records]


def judge(keys, results, lost_results=()):
    """Returns the violations. results has the ids of all results, and lost_results those from before a restore.

    No result is removed in a fault run, so no loss is acceptable."""
    wrong = ["history: %s is in two files" % key[0] for key, count in collections.Counter(keys).items() if count > 1]
    counts = collections.Counter(task for task, _ in keys)
    for task in sorted({*results, *counts}):
        least = int(task in results)
        if not least <= counts[task] <= least + (task in lost_results):
            wrong.append("history: %s has %d records" % (task, counts[task]))
    return wrong
