# SPDX-License-Identifier: Apache-2.0
"""Reads the files of a queue's history without zkq, and takes the leader's part in the handshake."""
import calendar
import gzip
import json
import signal
import time

DEADLINE_S = 120


def names(objects, queue="default"):
    """Returns the files of the history in a backend of harness.backends."""
    return [name for name in objects.names() if name.startswith(queue + ".") and "/history/" in name]


def lines(objects, queue="default", labels=False):
    """Returns the decoded records of all files, or the labels."""
    chosen = [name for name in names(objects, queue) if ("/retried." in name) == labels]
    return [json.loads(line) for name in chosen for line in gzip.decompress(objects.read(name)).split(b"\n")[:-1]]


def ids(objects, queue="default"):
    """Returns the id of each record, sorted. A task with two records appears twice."""
    return sorted(record["id"] for record in lines(objects, queue))


def mark(cluster, queue="default"):
    """Returns the store's mark, or None."""
    return record(cluster, queue).get("archived")


def request_pass(cluster, queue="default"):
    """Asks the stores for a pass. Returns the mark that it will publish."""
    path = "%s/queues/%s/done" % (cluster.root, queue)
    return cluster.client.set(path, cluster.client.get(path)[0] or b"").mzxid


def run_pass(cluster, queue="default"):
    """Returns when all results that exist now have records."""
    zxid = request_pass(cluster, queue)
    cluster.wait(lambda: (mark(cluster, queue) or 0) >= zxid, DEADLINE_S, "the store has made a pass")


def mark_segment(cluster, path):
    """Raises the data version of done/<seg>, which tells clients with a cache that results may have been removed."""
    for _ in range(2):
        cluster.client.set(path, cluster.client.get(path)[0] or b"")


def remove_results(cluster, only="", queue="default"):
    """Does what retention would do, after the store has recorded the results. only is the token of a job."""
    run_pass(cluster, queue)
    done = "%s/queues/%s/done/" % (cluster.root, queue)
    cluster.client.set(done[:-1], b'{"v":1,"removed":[]}')
    for segment in cluster.children(done[:-1]):
        mark_segment(cluster, done + segment)
        for name in cluster.children(done + segment):
            if only in name:
                cluster.client.delete("%s%s/%s" % (done, segment, name))


def evict(cluster, task, field="evicted_ms"):
    """Does what the leader does when it evicts the result of an open failure, or with another field a skipped one."""
    path = cluster.result_path(task)
    segment, token = path.rsplit("/", 1)
    done = segment.rsplit("/", 1)[0]
    notes = json.loads(cluster.client.get(done)[0] or '{"v":1,"horizon_ms":0}')
    cluster.client.set(done, json.dumps(notes | {field: cluster.client.exists(path).ctime}).encode())
    mark_segment(cluster, segment)
    for name in sorted(cluster.children(segment)):
        if name.startswith(token):
            cluster.client.delete(segment + "/" + name)


def evict_run(cluster, schedule, run):
    """Like evict(), but first waits until the table of the schedule in the queue default has the failure."""

    def is_open():
        rows = cluster.record("%s/queues/default/cursors/%s" % (cluster.root, schedule)).get("last", [])
        return any(row.get("id") == run and row.get("open") for row in rows)

    cluster.wait(is_open, DEADLINE_S, "the failure is in the table")
    evict(cluster, run)


def record(cluster, queue="default"):
    """Returns the store's record of a queue."""
    return cluster.record("%s/queues/%s/storekeys" % (cluster.root, queue)) or {}


def compare(cluster, store):
    """Returns when a comparison of the files with ZooKeeper has begun and ended."""
    for _ in "one may have begun already", "this one is new":
        before = record(cluster).get("compared", 0), store.log().count("cleanup: finished")
        store.signal(signal.SIGHUP)
        cluster.wait(lambda: record(cluster).get("compared", 0) > before[0], DEADLINE_S, "a comparison")
        cluster.wait(lambda: store.log().count("cleanup: finished") > before[1], DEADLINE_S, "a cleanup")


def losses(cluster):
    """Returns the start and the end of each period that zkq usage reports as lost."""
    missing = json.loads(cluster.zkq("usage", "--json", "--since=0").stdout)["missing"]
    return [(one.get("since"), one["until"]) for one in missing if one.get("cause") == "lost"]


def set_horizon(cluster, day, queue="default"):
    """Notes that the removed results have ended before a day, such as 2026-03-01. No dispatcher may write meanwhile."""
    horizon_ms = 1000 * calendar.timegm(time.strptime(day, "%Y-%m-%d"))
    record = {"v": 1, "removed": [], "horizon_ms": horizon_ms}
    cluster.client.set("%s/queues/%s/done" % (cluster.root, queue), json.dumps(record).encode())


def gaps(cluster, queue="default"):
    """Returns the leader's note of the gaps."""
    return (cluster.record("%s/queues/%s/cursors" % (cluster.root, queue)) or {}).get("history_gaps", [])
