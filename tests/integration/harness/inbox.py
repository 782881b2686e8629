# SPDX-License-Identifier: Apache-2.0
"""Submits tasks through the inbox of the default queue, as any ZooKeeper client can."""
import json

from harness.stories import QUEUE


def put(cluster, task, name="t-", sequence=True):
    data = task if isinstance(task, bytes) else json.dumps(task).encode()
    return cluster.client.create("%s/inbox/%s" % (QUEUE, name), data, sequence=sequence).rpartition("/")[2]


def moved_id(cluster, name):
    """The id that an inbox task got."""
    digits = name[-10:]
    shard = str(int(digits) // 1000) if len(digits) == 10 and digits.isdigit() else "x"
    record = cluster.wait(lambda: cluster.record("%s/moved/%s/%s" % (QUEUE, shard, name)), 20, "%s is moved" % name)
    return record["id"]
