# SPDX-License-Identifier: Apache-2.0
"""Writes files into the history of a queue, for tests that need old or damaged records."""
import gzip
import json
import time


def name_day(days_ago):
    """Returns a past date in UTC, such as 2026-03-01."""
    return time.strftime("%Y-%m-%d", time.gmtime(time.time() - days_ago * 86400))


def make_line(task, day, **members):
    """Returns the record of a task that has succeeded at noon of a day, such as 2026-03-01."""
    record = {"v": 1, "id": task, "result_hash": "0" * 16, "state": "done", "exit": 0, "at": day + "T12:00:00.000Z"}
    return json.dumps(record | members, separators=(",", ":")).encode() + b"\n"


def name_file(cluster, name, queue="default"):
    """Returns the name in cluster.objects for one that is relative to the history."""
    path = "%s/queues/%s/storekeys" % (cluster.root, queue)
    space = cluster.wait(lambda: (cluster.record(path) or {}).get("id"), 120, "the queue has a directory in the store")
    return "%s.%s/history/%s" % (queue, space, name)


def plant(cluster, name, *lines, queue="default"):
    """Writes a file. name is SEGMENT/DAY.N."""
    cluster.objects.write(name_file(cluster, name + ".jsonl.gz", queue), gzip.compress(b"".join(lines)))
