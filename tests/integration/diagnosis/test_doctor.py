# SPDX-License-Identifier: Apache-2.0
"""Tests zkq doctor and ping on real servers: they find problems, pass a healthy cluster, and clean up."""
import json
import os
import re
import shutil
import signal
import unittest

from harness import conditions, stories
from harness.stories import Cluster

ROOT = stories.ROOT
QUEUE = stories.QUEUE
# Debian's servers have a known bug, and a test cluster is alone and open.
EXPECTED = {"version", "open"}
OVERLOAD = "average latency|requests wait|took longer than a second"  # a busy machine causes these warnings


def examine(cluster, *arguments):
    """zkq doctor: exit code and findings."""
    done = cluster.zkq("doctor", "--json", *arguments)
    return done.returncode, json.loads(done.stdout)["items"]


def found(items, level, check, text=""):
    return [
        item
        for item in items
        if item["level"] == level and item["check"] == check and text in "%s: %s" % (item["object"], item["value"])
    ]


def tree(cluster, path="/"):
    """Returns every path below path, except for the records that the leader adds at its own pace."""
    paths = [path]
    for name in () if path in (ROOT + "/history", ROOT + "/roster") else cluster.children(path):
        paths += tree(cluster, path.rstrip("/") + "/" + name)
    return paths


class Doctor(unittest.TestCase):
    def none_but(self, items, expected):
        wrong = [item for item in items if item["level"] in ("warning", "error") and item["check"] not in expected]
        # The workers of other tests compete for the default port.
        self.assertEqual(
            [item for item in wrong if not re.search(OVERLOAD, item["value"]) and item["code"] != "PortMoved"], []
        )

    def one(self, items, level, check, text):
        self.assertEqual(len(found(items, level, check, text)), 1, items)

    def test_detects_stopped_leader(self):
        """A stopped leader keeps its session and prevents a failover, so only the lack of progress reveals it."""
        with Cluster(session_s=40, tick_ms=2000) as cluster:
            leader = cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready()
            cluster.result(*cluster.submit("true"))
            self.assertEqual(found(examine(cluster)[1], "error", "leader"), [])
            leader.suspend()
            try:
                (task_id,) = cluster.submit("true")
                self.one(examine(cluster)[1], "error", "leader", task_id)
            finally:
                leader.signal(signal.SIGCONT)
            cluster.result(task_id)
            self.assertEqual(found(examine(cluster)[1], "error", "leader"), [])

    @stories.short
    def test_guides_initial_setup(self):
        with Cluster(own_server=True) as cluster:
            code, items = examine(cluster)
            self.assertEqual(code, 1)
            self.one(items, "error", "root", "there is no zkq tree")
            self.assertIn(
                "sudo zkq admin init --zk " + cluster.ensemble.connect_string, found(items, "error", "root")[0]["next"]
            )
            self.assertEqual(cluster.zkq("ping").returncode, 69)
            done = conditions.with_short_timeout(
                lambda timeout: cluster.zkq("ping", "--wait=" + timeout), lambda done: done.returncode == 124
            )
            self.assertEqual(done.returncode, 124)
            self.assertEqual(cluster.children(ROOT), [])
            cluster.dispatcher("d1")
            self.assertEqual(cluster.zkq("ping", "--wait=100s").returncode, 0)
            cluster.wait(lambda: cluster.children(ROOT + "/queues"), 20, "the first queue")
            code, items = examine(cluster)
            self.assertEqual(code, 0)
            self.one(items, "warning", "problems", "No worker is running")
            cluster.dispatcher("d2")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.wait(lambda: len(cluster.candidates()) == 2, 20, "two dispatchers")
            before = tree(cluster)
            code, items = examine(cluster)
            self.assertEqual(code, 0)
            self.none_but(items, EXPECTED)
            self.one(items, "ok", "clock", "within")
            self.one(items, "ok", "leader", "1 on standby")
            self.one(items, "ok", "requests", "900000")
            self.assertEqual([path for path in tree(cluster) if "probe" in path], [])
            self.assertEqual(before, tree(cluster))
            log = cluster.client.get_children(ROOT, include_data=True)[1].cversion
            code, items = examine(cluster, "--dry-run")
            self.assertEqual((code, cluster.client.exists(ROOT).cversion), (0, log))
            self.one(items, "note", "permissions", "not checked")

    def test_reports_problems(self):
        with Cluster(session_s=stories.SESSION_S) as cluster:
            first = cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            cluster.submit("true")
            first.kill()
            client = cluster.client
            cluster.wait(lambda: not cluster.candidates(), 20, "the leader is gone")
            cluster.zkq("queue", "pause", "--reason=swap", "default")
            cluster.submit("true")
            cluster.zkq("queue", "create", "lonely")
            cluster.submit("-Q", "lonely", "true")
            client.create(QUEUE + "/inbox/t-", b"{}", sequence=True)
            client.create(ROOT + "/junk", b"")
            code, items = examine(cluster)
            self.assertEqual(code, 1)
            self.one(items, "error", "problems", "No dispatcher is running")
            self.one(items, "warning", "problems", "paused by")
            self.one(items, "warning", "problems", "No worker takes tasks of queue lonely: 1 task cannot start")
            self.one(items, "note", "foreign", ROOT + "/junk")
            self.one(items, "warning", "open", "any client")

    def test_restrictive_server_settings(self):
        """The server has four-letter words disabled (the default), a small jute.maxbuffer and short session
        timeouts."""
        with Cluster(own_server=True) as cluster:
            cluster.ensemble.halt()
            server = cluster.ensemble.servers[0]
            cluster.ensemble.four_letter_words = "srvr"
            cluster.ensemble.max_session_ms = 5000
            cluster.ensemble.properties.append("-Djute.maxbuffer=500000")
            cluster.ensemble.start()
            _, items = examine(cluster)
            self.one(items, "note", "words", server.endpoint)
            self.assertIn("purging must be on", " ".join(cluster.zkq("doctor").stdout.split()))
            self.assertNotIn("purging", cluster.zkq("doctor", "--quiet").stdout)
            self.one(items, "error", "requests", "refuses requests of 900000 bytes")
            self.one(items, "warning", "session", "5.0 s granted instead of 10.0 s")
            server_alive = server.mode()
            self.assertEqual(server_alive, "standalone")

    @stories.short
    def test_access_checks(self):
        """On a closed tree, doctor checks the users that tasks run as, and reports an access key that the daemons
        lack."""
        root = os.geteuid() == 0
        with Cluster() as cluster:
            os.mkdir(cluster.folder + "/conf")
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/conf/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "w", encoding="ascii").close()
            self.assertEqual(cluster.zkq("admin", "init").returncode, 0)
            cluster.dispatcher("d1")
            os.chmod(cluster.folder, 0o711)  # the user of tasks must be able to enter the work directory
            cluster.worker("w1", extra=["--user=nobody"] if root else [])
            cluster.worker("w2")
            self.assertEqual(cluster.zkq("queue", "create", "lonely").returncode, 0)
            with open(cluster.folder + "/conf/keys/admin", encoding="ascii") as file:
                cluster.client.add_auth("digest", file.read().strip().partition(":")[2])
            cluster.ready(2)
            code, items = examine(cluster)
            self.assertEqual(code, 0)
            self.assertEqual(found(items, "warning", "permissions"), [])
            rows = [
                tuple(item["values"][key] for key in ("queue", "submitters", "user", "workers"))
                for item in found(items, "ok", "access")
                if item["code"] == "Access"
            ]
            self.assertEqual(
                sorted(item["values"]["name"] for item in items if item["code"] == "AccessKey"),
                ["admin", "read", "store", "worker"],
            )
            served = [("nobody", ["w1"]), ("root", ["w2"])] if root else [("", ["w1", "w2"])]
            self.assertEqual(
                rows, [("default", "key admin", *row) for row in served] + [("lonely", "key admin", None, [])]
            )
            opened = [item["value"] for item in items if item["check"] == "open"]
            self.assertEqual(
                opened,
                [
                    "anyone who can submit to this queue can run commands as root on worker w2"
                    if root
                    else "its tasks run as the worker's own user on 2 workers, and can read the worker's access key"
                ],
            )
            rotated = cluster.zkq("admin", "key", "--new")
            self.assertEqual(rotated.returncode, 0, rotated.stderr)
            affected = bool(found(items, "warning", "version", "ZOOKEEPER-4846"))
            self.assertEqual("a change of keys can trigger that bug" in rotated.stdout, affected, rotated.stdout)
            secure = "admin", "secure", "--dry-run"
            self.assertEqual("ZOOKEEPER-4846" in cluster.zkq(*secure).stdout, affected)
            self.assertEqual("server_warning" in json.loads(cluster.zkq(*secure, "--json").stdout), affected)
            self.assertEqual(cluster.zkq(*secure, "--quiet").stdout, "")
            self.assertNotIn("ZOOKEEPER-4846", cluster.zkq("admin", "key").stdout)
            self.one(examine(cluster)[1], "warning", "open", "dispatcher d1 does not have the newest key")
            cluster.environment["ZKQ_CONFIG"] = "/dev/null"
            code, items = examine(cluster)
            self.assertEqual(code, 1)
            self.one(items, "error", "root", "permission denied")
            self.assertEqual(cluster.zkq("ping").returncode, 77)

    @unittest.skipUnless(shutil.which("faketime"), "faketime is missing")
    def test_detects_clock_skew(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            self.assertEqual(cluster.zkq("ping", "--wait=100s").returncode, 0)
            program = cluster.program
            cluster.environment["ASAN_OPTIONS"] += ":verify_asan_link_order=0"  # faketime's library comes first
            cluster.program = lambda name: ["faketime", "-f", "-90s"] + program(name)
            _, items = examine(cluster)
            self.one(items, "warning", "clock", "behind the server's")

    @unittest.skipUnless(shutil.which("faketime"), "faketime is missing")
    def test_schedules(self):
        with Cluster(own_server=True) as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            for name in ("nightly", "old"):
                self.assertEqual(
                    cluster.zkq("cron", "set", name, "--at=@daily", "--tz=Europe/Berlin", "true").returncode, 0
                )
            self.none_but([item for item in examine(cluster)[1] if item["code"] != "NoWorker"], EXPECTED)
            cluster.client.set(
                QUEUE + "/schedules/old",
                json.dumps(dict(cluster.record(QUEUE + "/schedules/old"), rule="CET-1")).encode(),
            )
            cluster.client.create(QUEUE + "/schedules/hand", b"{}")
            _, items = examine(cluster)
            self.one(items, "warning", "schedules", "schedule old: stores time zone rules for Europe/Berlin")
            self.one(items, "warning", "problems", "Schedule hand is invalid")
            program = cluster.program
            cluster.environment["ASAN_OPTIONS"] += ":verify_asan_link_order=0"
            cluster.program = lambda name: ["faketime", "-f", "+3d"] + program(name)
            self.one(examine(cluster)[1], "warning", "problems", "Schedule nightly is overdue")
            self.assertIn("3 schedules (3 overdue); next: nightly, ", cluster.zkq("status").stdout)

    @stories.slow
    @stories.timed
    def test_three_servers(self):
        with Cluster(3) as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            _, items = examine(cluster)
            self.one(items, "ok", "ensemble", "3 servers listed, 3 reachable")
            self.assertEqual(len(found(items, "ok", "server")), 3)
            stopped = next(one for one in cluster.ensemble.servers if one.mode() == "follower")
            cluster.ensemble.kill_server(stopped)
            cluster.wait(lambda: cluster.zkq("ping").returncode == 0, 20, "the others serve")
            code, items = examine(cluster)
            self.assertEqual(code, 0)
            self.one(items, "warning", "server", stopped.endpoint + ": connection refused")
            paused = next(one for one in cluster.ensemble.servers if one is not stopped and one.mode() == "follower")
            cluster.ensemble.pause_server(paused)
            with stories.report_duration("zkq doctor --timeout=6s without a quorum", 15):
                code, items = examine(cluster, "--timeout=6s")
            self.assertEqual(code, 69)
            self.one(items, "warning", "server", paused.endpoint + ": accepts connections, but does not answer")
            self.assertEqual(len(found(items, "error", "session")), 1)
            cluster.ensemble.resume_server(paused)
            cluster.wait(lambda: cluster.zkq("ping").returncode == 0, 30, "they serve again")

    @stories.slow
    @stories.direct
    def test_prepared_ensemble(self):
        """After the checklist of zkq-ensemble(7), the only warnings are of the version and of the single machine."""
        cluster = Cluster(3)
        cluster.ensemble.max_connections = 300
        cluster.ensemble.four_letter_words = "srvr,ruok,conf,mntr"
        with cluster:
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "w", encoding="utf-8").close()
            self.assertEqual(cluster.zkq("admin", "init").returncode, 0)
            cluster.open_options = []
            cluster.dispatcher("d1")
            cluster.dispatcher("d2")
            for path, mode in (cluster.folder, 0o711), (os.path.dirname(cluster.folder), 0o711):
                os.chmod(path, mode)
            cluster.worker("w1", extra=["--user=nobody"] if os.geteuid() == 0 else [])
            cluster.wait(lambda: found(examine(cluster)[1], "ok", "workers"), 60, "the worker is up")
            self.none_but(examine(cluster)[1], ["version"])

            # The three servers share one entry for their version, and it counts once.
            text = cluster.zkq("doctor").stdout
            self.assertRegex(text, "\n0 errors, %d warning" % len(re.findall("(?m)^warning ", text)))
            self.assertIn("any local user can join the ensemble", text)
            self.assertNotIn("any local user", cluster.zkq("doctor", "--quiet").stdout)

    def test_daemon_logs_an_unknown_error(self):
        """Only a server with a quorum has local sessions, in which it refuses ephemeral znodes."""
        cluster = Cluster(restorable=True)
        cluster.ensemble.servers[0].settings.append("localSessionsEnabled=true")
        with cluster:
            dispatcher = cluster.dispatcher("d1")
            cluster.wait(lambda: "ephemeral node on a local session" in dispatcher.log(), 60, "the cause is logged")
