# SPDX-License-Identifier: Apache-2.0
"""The files in etc/monitoring, checked with a real Prometheus that scrapes a real cluster."""
import glob
import json
import math
import os
import re
import shutil
import signal
import subprocess
import unittest
import unittest.mock
import urllib.parse

from harness import SOURCE, backends, daemonhttp, diskimage, storeclient, stories
from harness.proxy import Forwarder
from harness.stories import Cluster, Daemon
from harness.zkserver import free_port

HERE = os.path.dirname(os.path.abspath(__file__))
FAKETIME = "".join(glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[:1])
# The values that Grafana would substitute. Prometheus scrapes twice a second in these tests.
STORE_ALERTS = {"ZkqStoreDamaged", "ZkqStoreDiskLow", "ZkqStoreDown", "ZkqStoreFailing", "ZkqUploadBacklog"}
VARIABLES = {"$job": "zkq", "$queue": ".*", "$__rate_interval": "1m", "$__range": "1h"}


def read_shipped(name):
    with open(SOURCE + "/etc/monitoring/" + name, encoding="utf-8") as file:
        return file.read()


def alert_names():
    return set(re.findall(r"- alert: (\w+)", read_shipped("zkq-alerts.yml")))


def substitute(query):
    return re.sub(r"\$\w+", lambda match: VARIABLES[match[0]], query)


class Prometheus:
    """A server with the shipped configuration and rules, but with short intervals and without the "for" delays."""

    def __init__(self, cluster, names):
        self.cluster = cluster
        self.addresses = {name: "127.0.0.1:%d" % free_port("127.0.0.1") for name in names}
        config = re.sub(
            r"targets: .*",
            "targets: " + json.dumps(list(self.addresses.values())),
            read_shipped("zkq-prometheus.yml").replace("15s", "500ms"),
        )
        rules = re.sub(r"(?m)^ +for: .*\n", "", read_shipped("zkq-alerts.yml"))
        rules = rules.replace("upload_seconds > 900", "upload_seconds > 1")
        for name, text in ("prometheus.yml", config), ("zkq-alerts.yml", rules):
            with open(os.path.join(cluster.folder, name), "w", encoding="utf-8") as file:
                file.write(text)
        self.address = "127.0.0.1:%d" % free_port("127.0.0.1")
        cluster.daemons.append(
            Daemon(
                "prometheus",
                [
                    "prometheus",
                    "--config.file=prometheus.yml",
                    "--storage.tsdb.path=tsdb",
                    "--web.listen-address=" + self.address,
                ],
                cluster.environment,
                cluster.folder,
            )
        )

    def option(self, name):
        """The option that makes a daemon serve its metrics where Prometheus expects them."""
        return "--http-address=" + self.addresses[name]

    def query(self, expression):
        """Returns the series that have a numeric value, as pairs of labels and value."""
        code, text = daemonhttp.ask(self.address, "/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
        if code in (0, 503):  # still starting
            return []
        if code != 200:
            raise AssertionError("%s: %s" % (expression, text))
        series = [(one["metric"], float(one["value"][1])) for one in json.loads(text)["data"]["result"]]
        return [one for one in series if math.isfinite(one[1])]

    def wait(self, expression):
        return self.cluster.wait(lambda: self.query(expression), 60, "Prometheus has data for " + expression)

    def firing(self):
        return {labels["alertname"] for labels, _ in self.query('ALERTS{alertstate="firing"}')}


@unittest.skipUnless(shutil.which("prometheus"), "Prometheus is missing (apt-get install prometheus)")
class Monitoring(unittest.TestCase):
    def test_alert_rules(self):
        """Every rule fires, with its delay, labels and summary, on the series in alerts.yml."""
        done = subprocess.run(
            ["promtool", "test", "rules", HERE + "/alerts.yml"], capture_output=True, text=True, check=False
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        with open(HERE + "/alerts.yml", encoding="utf-8") as file:
            self.assertEqual(set(re.findall(r"alertname: (\w+)\n +exp_alerts:\n", file.read())), alert_names())

    def test_dashboard(self):
        """Every query returns data with the labels that its legend uses, and nothing is counted twice."""
        dashboard = json.loads(read_shipped("zkq-dashboard.json"))
        with Cluster() as cluster:
            prometheus = Prometheus(cluster, ["d1", "d2", "w1", "w2"])
            for name in "d1", "d2":
                cluster.dispatcher(name, extra=[prometheus.option(name)])
            for name in "w1", "w2":
                cluster.worker(name, 3, extra=[prometheus.option(name)])
            cluster.ready(2)
            prometheus.wait('count(zkq_zookeeper_connected == 1) == 4 and on () zkq_workers{state="up"} == 2')
            prometheus.wait("count(zkq_task_run_seconds_count) == 2")
            cluster.submit_many([{"argv": ["true"]}] * 3 + [{"argv": ["sleep", "600"]}])
            cluster.submit("--retries=1", "--retry-delay=1ms", "false")
            prometheus.wait("sum(zkq_tasks_finished_total) == 4 and sum(zkq_worker_slots_used) == 2")
            values = {}
            for panel in dashboard["panels"]:
                for target in panel.get("targets", []):
                    for labels, value in prometheus.wait(substitute(target["expr"])):
                        legend = re.sub(
                            r"{{(\w+)}}", lambda match, labels=labels: labels[match[1]], target["legendFormat"]
                        )
                        values[panel["title"], legend] = value
            expected = {
                ("Leader", "Leader"): 1,
                ("Workers up", "Workers up"): 2,
                ("Daemons down", "Daemons down"): 0,
                ("Slots", "total"): 6,
                ("Slots", "used"): 1,
                ("Live tasks, by state", "running"): 1,
            }
            self.assertEqual({key: values[key] for key in expected}, expected)
            self.assertAlmostEqual(values["Failure ratio, by queue", "default"], 0.25, delta=0.15)
            self.assertGreater(values["Slot hours, by queue", "default"], 0)
            for variable, value in zip(dashboard["templating"]["list"][1:], ("zkq", "default")):
                series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
                self.assertEqual({labels[label] for labels, _ in prometheus.query(substitute(series))}, {value})
            cluster.wait(lambda: prometheus.firing() <= {"ZkqDiskLow"}, 30, "no alert fires")

    @stories.slow
    def test_faults_fire_alerts(self):
        """Each alert is silent until its fault occurs, and then fires."""
        fired = set()

        def expect_alerts(fault, *names):
            self.assertEqual(prometheus.firing() & set(names), set())
            fault()
            cluster.wait(
                lambda: fired.update(prometheus.firing() & set(names)) or fired >= set(names),
                60,
                "%s fires" % " and ".join(names),
            )

        def create_undeletable_task():
            transaction = cluster.client.transaction()
            transaction.create(stories.QUEUE + "/inbox/stuck", b'{"argv":["true"]}')
            transaction.create(stories.QUEUE + "/inbox/stuck/child")
            transaction.commit()

        def submit_many_keys():
            lines = "".join('{"noop":true,"idempotency_key":"%01000d"}\n' % number for number in range(150))
            cluster.zkq("submit", "--stream=-", text=lines)

        def crash_leader_repeatedly():
            for _ in range(6):
                ((_, epoch),) = prometheus.wait("zkq_dispatcher_leader_epoch")
                os.kill(dispatcher.pid, signal.SIGKILL)
                prometheus.wait("zkq_dispatcher_leader_epoch > %d" % epoch)

        with Cluster(session_s=stories.SESSION_S, lost_after_s=10) as cluster, Forwarder(
            cluster.ensemble.address
        ) as proxy:
            prometheus = Prometheus(cluster, ["d1", "w1"])
            dispatcher = cluster.dispatcher("d1", extra=[prometheus.option("d1"), "--tree-memory=1M"])
            worker = cluster.worker(
                "w1", hosts=proxy.endpoint + cluster.ensemble.chroot, extra=[prometheus.option("w1")]
            )
            cluster.ready(1)
            prometheus.wait('sum(zkq_zookeeper_connected) == 2 and on () zkq_workers{state="up"} == 1')
            cluster.wait(lambda: not prometheus.firing(), 60, "no alert fires")

            expect_alerts(lambda: cluster.submit("--where=absent", "true"), "ZkqNothingDispatched")
            expect_alerts(create_undeletable_task, "ZkqQuarantined")
            cluster.submit("--pause-limit=0", "sleep", "600")
            prometheus.wait("sum(zkq_worker_slots_used) == 2")
            expect_alerts(proxy.cut, "ZkqZooKeeperLost", "ZkqWorkerLost", "ZkqNoWorker", "ZkqWorkerFenced")
            expect_alerts(worker.kill, "ZkqDaemonDown")
            expect_alerts(submit_many_keys, "ZkqQueueNearlyFull")
            expect_alerts(crash_leader_repeatedly, "ZkqLeaderChanges")
            expect_alerts(dispatcher.terminate, "ZkqNoLeader")
        # See the tests below, and alerts.yml.
        self.assertEqual(
            alert_names() - fired - STORE_ALERTS,
            {"ZkqDiskLow", "ZkqHistoryIncomplete", "ZkqResultsStuck", "ZkqScheduleOverdue"},
        )

    @stories.slow
    def test_store_fires_alerts(self):
        with diskimage.mounted() as disk, Cluster(own_server=True, session_s=8) as cluster:
            prometheus, cluster.objects = Prometheus(cluster, ["d1", "s1", "w1"]), backends.Directory(disk)
            cluster.dispatcher("d1", extra=[prometheus.option("d1")])
            client = storeclient.Client(cluster, cluster.ready(0).store(extra=[prometheus.option("s1")]))
            cluster.wait(lambda: prometheus.firing() & STORE_ALERTS == {"ZkqStoreDiskLow"}, 60, "only one alert fires")
            client.put(b"data")
            cluster.objects.write(cluster.objects.names()[0], b"damaged")
            self.assertEqual(client.request("HEAD", client.path(b"data") + "?verify=1")[0], 404)
            cluster.zkq("queue", "create", "small")
            cluster.zkq("queue", "set", "small", "--max-stored=1M")
            cluster.worker("w1", queues="small", extra=[prometheus.option("w1")])
            cluster.result(cluster.submit("--queue=small", "--", "seq", "300000")[0])
            cluster.objects.remove("id")
            prometheus.wait("zkq_store_backend_up == 0")
            cluster.ensemble.halt()
            cluster.wait(lambda: prometheus.firing() >= STORE_ALERTS, 60, "all alerts of the store fire")

    @stories.slow
    def test_small_disk_fires_alert(self):
        with Cluster() as cluster:
            disk = cluster.folder + "/state-w1"
            os.mkdir(disk)
            if subprocess.run(
                ["mount", "-t", "tmpfs", "-o", "size=100m,mode=755", "tmpfs", disk], check=False
            ).returncode:
                self.skipTest("cannot mount a tmpfs")
            try:
                prometheus = Prometheus(cluster, ["w1"])
                cluster.worker("w1", extra=[prometheus.option("w1")])
                prometheus.wait('ALERTS{alertname="ZkqDiskLow", alertstate="firing"}')
            finally:
                subprocess.run(["umount", "--lazy", disk], check=True)

    @stories.slow
    @unittest.skipUnless(FAKETIME, "faketime is missing")
    def test_overdue_schedule_fires_alert(self):
        """Schedules follow the clock of the ZooKeeper server, which is three hours slow while this one is created."""
        past = {
            "LD_PRELOAD": FAKETIME,
            "FAKETIME": "-3h",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
        }
        with Cluster(own_server=True) as cluster:
            first = cluster.dispatcher("d1")
            cluster.ready(0)
            first.terminate()
            cluster.ensemble.halt()
            with unittest.mock.patch.dict(os.environ, past):
                cluster.ensemble.start()
            self.assertEqual(cluster.zkq("cron", "set", "hourly", "--at=@hourly", "false").returncode, 0)
            cluster.ensemble.halt()
            cluster.ensemble.start()
            prometheus = Prometheus(cluster, ["d1"])
            cluster.dispatcher("d1", extra=[prometheus.option("d1")])
            prometheus.wait('ALERTS{alertname="ZkqScheduleOverdue", alertstate="firing", queue="default"}')
