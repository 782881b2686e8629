# SPDX-License-Identifier: Apache-2.0
"""The part of tests/bench/run that reads the year of history from year.py: a lookup, zkq usage, and a search.

The store first has a directory, and then a bucket that is imitated here, whose every request can be delayed.
"""
import bisect
import http.server
import json
import os
import resource
import statistics
import subprocess
import threading
import time
import urllib.parse

import year
from arena import stories

RECORDS, QUICK_RECORDS = 1000000, 50000
SHOW_ROUNDS = 21
DELAY_S = 0.03
PAGE_KEYS = 1000  # as in S3


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def list_page(self, query):
        bucket, prefix = self.server, query["prefix"]
        keys = bucket.keys[bisect.bisect_right(bucket.keys, query.get("continuation-token", prefix)) :][: PAGE_KEYS + 1]
        keys = [key for key in keys if key.startswith(prefix)]
        now = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime())
        text = "".join(
            "<Contents><Key>%s</Key><LastModified>%s</LastModified><Size>%d</Size></Contents>"
            % (key, now, len(bucket.objects[key]))
            for key in keys[:PAGE_KEYS]
        )
        if len(keys) <= PAGE_KEYS:
            return "<IsTruncated>false</IsTruncated>" + text
        return "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>%s" % (keys[-2], text)

    def answer(self, bucket):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path, _, query = self.path.partition("?")
        key = path.removeprefix("/bucket/")
        if query:
            return 200, self.list_page(dict(urllib.parse.parse_qsl(query, keep_blank_values=True))).encode()
        if self.command == "PUT":
            bucket.add(key, body)
        elif key not in bucket.objects:
            return 404, b"<Code>NoSuchKey</Code>"
        elif self.command == "GET":
            first, last = map(int, self.headers["Range"].partition("=")[2].split("-"))
            return 206, bucket.objects[key][first : last + 1]
        return 200, bucket.objects[key] if self.command == "HEAD" else b""

    def do_GET(self):
        time.sleep(self.server.delay_s)
        status, data = self.answer(self.server)
        self.send_response(status)
        self.send_header("Content-Length", len(data))
        self.send_header("Last-Modified", self.date_time_string())
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(data)

    do_HEAD = do_PUT = do_DELETE = do_GET


class Bucket(http.server.ThreadingHTTPServer):
    """A bucket with the files of a directory, which never deletes an object."""

    request_queue_size = 64  # each thread of the store has its own connection

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects, self.keys, self.delay_s = {}, [], 0
        self.option = "--bucket=http://127.0.0.1:%d/bucket" % self.server_port
        for name in ["id", *directory.names()]:
            self.add(name, directory.read(name))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def add(self, key, data):
        is_new = key not in self.objects
        self.objects[key] = data
        if is_new:
            bisect.insort(self.keys, key)


def run_timed(cluster, *arguments):
    """Returns the seconds and the output."""
    began = time.monotonic()
    done = cluster.zkq(*arguments, seconds=600)
    seconds = time.monotonic() - began
    assert done.returncode == 0, done.stderr
    return seconds, done.stdout


def measure_show(table, cluster, recent, old_ids):
    times = {"tree": [], "history": []}
    for number in range(SHOW_ROUNDS):
        old = old_ids[number * len(old_ids) // SHOW_ROUNDS]
        times["tree"].append(run_timed(cluster, "show", recent)[0])
        times["history"].append(run_timed(cluster, "show", old)[0])
    tree, recorded = statistics.median(times["tree"]), statistics.median(times["history"])
    table.add("zkq show of a result in ZooKeeper", tree * 1000, "ms")
    table.add("zkq show of a record, from a directory", recorded * 1000, "ms")
    table.add("  times as long", recorded / tree)


def measure_month(table, cluster, bucket):
    search = "status", "--history", "--worker=node07", "--since=200d", "--until=169d", "--count=0", "--output=id"
    seconds, outputs = [], set()
    for bucket.delay_s in 0, 0, DELAY_S:  # the first search opens the store's connections
        taken, output = run_timed(cluster, *search)
        seconds.append(taken)
        outputs.add(output.count("\n") // 10)  # the period moves with the clock
    assert min(outputs) > 0 and max(outputs) - min(outputs) <= 1, outputs
    table.add("search of one month in a bucket", seconds[1], "s")
    table.add("likewise with %d ms of delay" % (DELAY_S * 1000), seconds[2], "s")
    table.add("  longer by", seconds[2] - seconds[1], "s", most=3)


def measure_usage(table, cluster, space, records):
    """The reference prints one number for each line, which is about the least that a program can do with JSON."""
    began, before = time.monotonic(), resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run("zcat history/*/2*.gz | jq length", shell=True, cwd=space, stdout=subprocess.DEVNULL, check=True)
    reference, after = time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN)
    reference_cpu = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    # A child of this process would inherit its peak memory, so a small program measures the command.
    command = ["time", "--format=%e %U %S %M", *cluster.program("zkq"), "usage", "--since=0", "--by=user", "--json"]
    done = subprocess.run(command, env=cluster.environment, capture_output=True, text=True, check=True)
    seconds, user, system, peak_kib = map(float, done.stderr.split()[-4:])
    jobs = records // year.SEGMENT_RECORDS // 5
    assert json.loads(done.stdout)["total"]["tasks"] == records - jobs + 1, done.stdout
    table.add("zcat FILES | jq length", reference, "s")
    table.add("zkq usage for the whole year", seconds, "s")
    table.add("  times as long", seconds / reference, most=1.5)
    table.add("  times as much CPU time, without the store", (user + system) / reference_cpu)
    table.add("  peak memory", peak_kib / 1024, "MiB", most=100)


def history(table, quick):
    records = QUICK_RECORDS if quick else RECORDS
    with stories.Cluster() as cluster:
        cluster.log_level = "info"
        cluster.environment.update(AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="secret", no_proxy="127.0.0.1")
        cluster.dispatcher("d1")
        cluster.worker("w1")
        store = cluster.ready(1).store()
        run_timed(cluster, "queue", "set", "--keep-history=400d", "default")
        (recent,) = cluster.submit("--wait", "echo", "hello")
        space = "default." + cluster.record(cluster.root + "/queues/default/storekeys")["id"]
        ids = year.write_year(os.path.join(cluster.objects.path, space), "default", records)

        table.part("a year of history, %s records" % format(records, ",d"))
        measure_show(table, cluster, recent, [task for task in ids if "_" not in task])
        measure_usage(table, cluster, os.path.join(cluster.objects.path, space), records)
        store.terminate()
        with Bucket(cluster.objects) as cluster.objects:
            store = cluster.store()
            measure_month(table, cluster, cluster.objects)
            store.terminate()
            cluster.objects.shutdown()
