# SPDX-License-Identifier: Apache-2.0
"""Jobs on every worker: --all-workers, --rolling and --drained. Schedules that start jobs."""
import json
import os
import re
import signal
import subprocess
import unittest

from harness import stories
from harness.stories import Cluster, Ledger, slow

# Logs its start and its end. In between it waits while the file LEDGER.WORKER.wait exists, and fails if .fail does.
RESTART = (
    'echo start $ZKQ_WORKER >> "$0"; while [ -e "$0.$ZKQ_WORKER.wait" ]; do sleep 0.05; done; '
    'echo end $ZKQ_WORKER >> "$0"; echo restarted; [ ! -e "$0.$ZKQ_WORKER.fail" ]'
)


def touch(path):
    with open(path, "w", encoding="ascii"):
        return path


def start(cluster, *arguments):
    return subprocess.Popen(
        cluster.program("zkq") + list(arguments),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=cluster.environment,
        cwd=cluster.folder,
    )


def retry(cluster, job):
    done = cluster.zkq("retry", job)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def in_turn(*workers):
    return [[what, worker] for worker in workers for what in ("start", "end")]


def states(cluster):
    return {
        one["name"]: one["state"]
        for one in json.loads(cluster.zkq("worker", "list", "--all", "--json").stdout)["items"]
    }


def drains(cluster):
    return cluster.children(cluster.root + "/drain")


def kill_leader(cluster):
    """Its parent process starts another one."""
    pid = cluster.leader_pid()
    os.kill(pid, signal.SIGKILL)
    cluster.wait(lambda: cluster.leader_pid() not in (None, pid), 30, "another dispatcher leads")


class Rolling(unittest.TestCase):
    def test_no_unsuitable_worker_is_left_out_unasked(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("boxed", 2, extra=["--image-command=env --chdir"])
            cluster.worker("plain", 1)
            cluster.worker("other", 1, queues="other")
            cluster.ready(3)
            for option, message in (
                ("--image=/usr", "worker plain is not configured for image; to leave it out, add --not-on=plain"),
                ("--cpus=2", "worker plain is too small (cpus); to leave it out, add --not-on=plain"),
                ("--secret=DB", "worker boxed is not configured for secret:DB, and 1 more cannot run the task"),
            ):
                done = cluster.zkq("submit", "--all-workers", option, "true")
                self.assertEqual((done.returncode, done.stdout), (1, ""))
                self.assertIn(message, done.stderr)
            done = cluster.zkq("run", "--all-workers", "--image=/usr", "--not-on=plain", "pwd")
            self.assertEqual((done.returncode, done.stdout), (0, "boxed\t/usr\n"), done.stderr)

            cluster.zkq("cron", "set", "wide", "--at=never", "--all-workers", "--cpus=2", "echo", "ran")
            for option in "--all-workers", "--on=plain":
                done = cluster.zkq("cron", "run", "wide", option)
                self.assertEqual((done.returncode, done.stdout), (65, ""))
                self.assertIn("worker plain does not meet", done.stderr)
            self.assertIn("unavailable: plain (too small (cpus))", cluster.zkq("cron", "run", "wide").stderr)
            self.assertEqual(cluster.zkq("cron", "run", "wide", "--on=boxed", "--follow").stdout, "boxed\tran\n")

    def test_restart_stops_at_the_third_worker_and_is_continued(self):
        """The leader is killed during the run and during its retry. tests/audit checks the limit at the end."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            for name in "n1", "n2", "n9", "n10", "n11":
                cluster.worker(name, extra=["--label=role=hbase"])
            cluster.worker("other")
            cluster.ready(6)
            ledger = Ledger(cluster.folder)
            broken, slow_one = touch(ledger.path + ".n9.fail"), touch(ledger.path + ".n2.wait")
            run = start(
                cluster,
                "run",
                "--all-workers",
                "--where=role==hbase",
                "--rolling=1",
                "--",
                "sh",
                "-c",
                RESTART,
                ledger.path,
            )
            cluster.wait(lambda: ["start", "n2"] in ledger.lines(), 30, "the second worker has begun")
            kill_leader(cluster)
            os.unlink(slow_one)
            out, err = run.communicate(timeout=60)
            self.assertEqual((run.returncode, out), (1, "n1\trestarted\nn2\trestarted\nn9\trestarted\n"), err)
            self.assertEqual(ledger.lines(), in_turn("n1", "n2", "n9"))
            self.assertIn("n9", err)
            job = err.split("zkq retry ")[1].split()[0]

            os.unlink(broken)
            slow_one = touch(ledger.path + ".n10.wait")
            job = retry(cluster, job)
            cluster.wait(lambda: ["start", "n10"] in ledger.lines(), 30, "the fourth worker has begun")
            kill_leader(cluster)
            os.unlink(slow_one)
            self.assertEqual(cluster.zkq("wait", job).returncode, 0)
            self.assertEqual(ledger.lines(), in_turn("n1", "n2", "n9", "n9", "n10", "n11"))
            cluster.judge()

    def test_killed_daemon_stops_the_run(self):
        """The script starts a daemon as hbase-daemon.sh does. Retries of the job and of its member fail too."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            for name in "w1", "w2":
                cluster.worker(name)
            cluster.ready(2)
            ledger = Ledger(cluster.folder)
            command = [
                "--kill-grace=0",
                "--",
                "sh",
                "-c",
                'echo $ZKQ_WORKER >> "$0"; nohup setsid sleep 1000 &',
                ledger.path,
            ]
            done = cluster.zkq("submit", "--wait", "--all-workers", "--rolling=1", *command)
            job = done.stdout.strip()
            self.assertEqual(
                (done.returncode, cluster.result(job)["job"]["members"]), (125, {"failed": "1", "skipped": "2"})
            )
            self.assertRegex(done.stderr, "FAILED .*let systemd start the daemon, with systemctl or systemd-run")
            for members in "[1]", "":
                job = retry(cluster, job + members)
                self.assertEqual(cluster.zkq("wait", job).returncode, 125)
            self.assertEqual(ledger.lines(), [["w1"]] * 3)
            done = cluster.zkq("run", "--quiet", "--all-workers", *command)
            self.assertEqual(
                (done.returncode, len(re.findall("warning: .*systemd-run", done.stderr))), (125, 2), done.stderr
            )
            cluster.judge()

    def test_reason_for_waiting(self):
        """Services fill the second and the third worker. Each wait is reported, although the run has begun."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            for name in "w1", "w2", "w3":
                cluster.worker(name, 1)
            cluster.ready(3)
            services = {
                name: cluster.submit("--restart=always", "--where=worker==" + name, "sleep", "1000")[0]
                for name in ("w2", "w3")
            }
            cluster.wait(lambda: cluster.zkq("status").stdout.count("RUNNING") == 2, 30, "the services run")
            run = stories.Daemon(
                "run",
                cluster.program("zkq") + ["run", "--all-workers", "--rolling=1", "echo", "restarted"],
                cluster.environment,
                cluster.folder,
            )
            job = cluster.wait(lambda: re.search(r"default\.\S+", run.log()), 30, "the run is accepted")[0]
            wait = stories.Daemon("wait", cluster.program("zkq") + ["wait", job], cluster.environment, cluster.folder)
            for client in run, wait:
                client.expected = True
                cluster.daemons.append(client)
            for name, service in services.items():
                remedy = "does not fit beside the services, such as %s on %s; cancel or migrate" % (service, name)
                cluster.wait(
                    lambda: remedy in run.log() and remedy in wait.log(), 60, "both commands report: " + remedy
                )
                self.assertIn(
                    "w1  is not suitable: on: the task runs only on " + name, cluster.zkq("explain", job).stdout
                )
                self.assertEqual(cluster.zkq("cancel", service).returncode, 0)
            self.assertEqual([client.process.wait(60) for client in (run, wait)], [0, 0])
            cluster.judge()

    def test_continued_without_a_removed_worker(self):
        """The machine on which the run failed is given up. Its name is kept through a further retry."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            workers = [cluster.worker(name) for name in ("w1", "w2", "w3")]
            cluster.ready(3)
            ledger = Ledger(cluster.folder)
            touch(ledger.path + ".w1.fail")
            broken = touch(ledger.path + ".w3.fail")
            (job,) = cluster.submit("--all-workers", "--rolling=1", "--", "sh", "-c", RESTART, ledger.path)
            self.assertEqual(cluster.zkq("wait", job).returncode, 1)
            cluster.wait(lambda: "w1" in cluster.children(cluster.root + "/roster"), 30, "the leader knows w1")
            self.assertEqual(workers[0].terminate(), 0)
            self.assertEqual(cluster.zkq("worker", "remove", "w1").returncode, 0)
            done = cluster.zkq("retry", "--wait", job)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn("warning: leaving out removed workers: w1\n", done.stderr)
            os.unlink(broken)
            job = retry(cluster, done.stdout.strip())
            done = cluster.zkq("wait", "--quiet", job)
            self.assertEqual((done.returncode, cluster.result(job)["reason_code"]), (0, "WorkersRemoved"))
            for text in done.stderr, cluster.zkq("show", job).stdout, cluster.zkq("status", "-a", job).stdout:
                self.assertRegex(text, "DONE.*removed workers were left out: w1")
            self.assertEqual(ledger.lines(), in_turn("w1", "w2", "w3", "w3"))
            cluster.judge()

    def test_drained(self):
        """The command waits for the task of its worker. Only the worker on which it fails stays drained."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            for name in "w1", "w2", "w3":
                cluster.worker(name)
            cluster.ready(3)
            ledger = Ledger(cluster.folder)
            command = ["--", "sh", "-c", RESTART, ledger.path]
            broken, busy = touch(ledger.path + ".w2.fail"), touch(ledger.path + ".w1.wait")
            cluster.submit("--where=worker==w1", *command)
            cluster.wait(ledger.lines, 30, "w1 is busy")
            (job,) = cluster.submit("--all-workers", "--rolling=1", "--drained", *command)
            cluster.wait(lambda: drains(cluster), 30, "w1 is drained")
            self.assertEqual(cluster.zkq("cancel", job).returncode, 0)
            self.assertNotIn("stays drained", cluster.zkq("wait", job).stderr)
            cluster.wait(lambda: set(states(cluster).values()) == {"up"}, 30, "w1 is untouched and returns to service")
            job = retry(cluster, job)
            cluster.wait(lambda: states(cluster) == {"w1": "draining", "w2": "up", "w3": "up"}, 30, "w1 drains")
            kill_leader(cluster)
            os.unlink(busy)
            done = cluster.zkq("wait", job)
            self.assertEqual(
                (done.returncode, re.findall(r"(\w+) stays drained", done.stderr)), (1, ["w2"]), done.stderr
            )
            self.assertEqual((ledger.lines(), drains(cluster)), (in_turn("w1", "w1", "w2"), ["w2"]))
            self.assertIn("w2", cluster.zkq("run", "--all-workers", "true").stderr)
            os.unlink(broken)
            self.assertEqual(cluster.zkq("wait", retry(cluster, job)).returncode, 0)
            self.assertEqual(ledger.lines(), in_turn("w1", "w1", "w2", "w2", "w3"))
            cluster.wait(lambda: set(states(cluster).values()) == {"up"}, 30, "all workers are in service")
            cluster.judge()

    def test_requests_for_members_keep_the_limit(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            for name in "w1", "w2", "w3":
                cluster.worker(name)
            cluster.ready(3)
            ledger = Ledger(cluster.folder)
            busy = touch(ledger.path + ".w1.wait")
            (job,) = cluster.submit("--all-workers", "--rolling=1", "--drained", "--", "sh", "-c", RESTART, ledger.path)
            cluster.wait(ledger.lines, 30, "the first worker has begun")
            done = cluster.zkq("cancel", job + "[1]")
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("zkq hold " + job, done.stdout + done.stderr)
            self.assertEqual(cluster.zkq("cancel", job + "[3]").returncode, 0)
            self.assertEqual(cluster.zkq("hold", job).returncode, 0)
            self.assertEqual(cluster.zkq("cancel", job + "[1]").returncode, 0)
            self.assertEqual(cluster.zkq("cancel", job).returncode, 0)
            self.assertIn("w1 stays drained", cluster.zkq("wait", job).stderr)
            os.unlink(busy)
            held = retry(cluster, job + "[1]")
            self.assertEqual(cluster.zkq("release", held).returncode, 0)
            self.assertEqual(cluster.result(held)["job"]["counts"], {"done": 1, "skipped": 2})
            self.assertEqual(ledger.lines(), [["start", "w1"]] + in_turn("w1"))
            self.assertEqual(cluster.zkq("worker", "drain", "--wait", "w2").returncode, 0)
            job = retry(cluster, job)
            cluster.wait(
                lambda: "zkq worker resume" in cluster.zkq("explain", job).stdout, 30, "explain names the remedy"
            )
            self.assertEqual(cluster.zkq("worker", "resume", "w2").returncode, 0)
            self.assertEqual(cluster.zkq("wait", job).returncode, 0)
            cluster.judge()

    @stories.short
    def test_excluded_workers(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            self.assertIn("no worker is running", cluster.zkq("submit", "--all-workers", "true").stderr)
            self.assertEqual(cluster.zkq("queue", "create", "other").returncode, 0)
            role = ["--label=role=db"]
            cluster.worker("up", extra=role)
            cluster.worker("drained", extra=role)
            cluster.worker("elsewhere", queues="other", extra=role)
            stopped = [cluster.worker("stopped", extra=role), cluster.worker("web")]
            cluster.wait(lambda: len(cluster.children(cluster.root + "/roster")) == 5, 30, "the leader knows all")
            idle = cluster.worker("idle", extra=role + ["--idle-exit=1s"])
            idle.expected = True
            self.assertEqual([worker.terminate() for worker in stopped] + [idle.process.wait(60)], [0, 0, 0])
            self.assertEqual(cluster.zkq("worker", "drain", "--wait", "drained").returncode, 0)
            kill_leader(cluster)
            self.assertEqual(
                states(cluster),
                {"up": "up", "drained": "draining", "elsewhere": "up", "stopped": "down", "web": "down"},
            )
            self.assertIn("and 1 more are down", cluster.zkq("worker", "list").stderr)

            command = ["run", "--all-workers", "--where=role==db", "--", "echo", "hello"]
            done = cluster.zkq(*command)
            self.assertEqual(done.returncode, 125)
            self.assertIn("worker drained is draining; resume or repair it, or add --not-on=drained", done.stderr)
            command.insert(1, "--not-on=drained")
            # The job cannot succeed without the worker that is down, which comes last.
            (job,) = cluster.submit("--rolling=1", *command[1:])
            cluster.wait(lambda: "hello" in cluster.zkq("logs", job + "[1]").stdout, 10, "the first member has run")
            self.assertIn("stopped", cluster.zkq("show", "--json", job + "[2]").stdout)
            cluster.zkq("cancel", job)
            done = cluster.zkq("run", "--not-on=stopped", *command[1:])
            self.assertEqual((done.returncode, done.stdout), (0, "up\thello\n"), done.stderr)
            self.assertIn("not serving queue default: elsewhere", done.stderr)
            self.assertNotRegex(done.stderr, "web|idle")
            self.assertIn("is running", cluster.zkq("worker", "remove", "up").stderr)
            self.assertEqual(cluster.zkq("worker", "remove", "nosuch").returncode, 1)
            self.assertEqual(cluster.zkq("worker", "remove", "stopped").returncode, 0)
            self.assertNotIn("stopped", cluster.zkq(*command).stderr)
            cluster.judge()

    @slow
    def test_lost_worker_stops_the_run(self):
        with Cluster(short_timeouts=True) as cluster:
            cluster.dispatcher("d1")
            workers = [cluster.worker(name) for name in ("w1", "w2", "w3")]
            cluster.ready(3)
            ledger = Ledger(cluster.folder)
            touch(ledger.path + ".w2.wait")
            (job,) = cluster.submit("--all-workers", "--rolling=1", "--", "sh", "-c", RESTART, ledger.path)
            cluster.wait(lambda: ["start", "w2"] in ledger.lines(), 30, "the second worker has begun")
            workers[1].kill()
            self.assertEqual(cluster.result(job, 90)["job"]["members"], {"lost": "2", "skipped": "3"})
            self.assertEqual(ledger.lines(), in_turn("w1") + [["start", "w2"]])
            self.assertNotEqual(cluster.zkq("run", "--all-workers", "true", seconds=90).returncode, 0)
            advice = "zkq worker remove w2 && zkq retry " + job
            self.assertIn(advice, cluster.zkq("wait", job).stderr)
            self.assertEqual(cluster.zkq("worker", "remove", "w2").returncode, 0)
            self.assertEqual(cluster.zkq("retry", "--wait", job).returncode, 0)
            self.assertEqual(ledger.lines(), in_turn("w1") + [["start", "w2"]] + in_turn("w3"))
            cluster.judge()


class ScheduledJobs(unittest.TestCase):
    def test_pipeline(self):
        """Each run is complete and in order, also when the leader is killed, and its members know their run."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1", 4)
            cluster.ready(1)
            ledger = Ledger(cluster.folder)
            log = ["sh", "-c", 'echo $ZKQ_SCHEDULE $ZKQ_INSTANT "$1" >> "$0"; echo ok', ledger.path]
            tasks = [
                {"label": "part", "array": "1-3", "argv": log + ["{}"], "cpus": 2},
                {"after": ["part"], "argv": log + ["merge"]},
            ]
            text = "".join(json.dumps(task) + "\n" for task in tasks)
            done = cluster.zkq("cron", "set", "nightly", "--at=@yearly", "--tz=UTC", "--file=-", text=text)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn(
                "unchanged",
                cluster.zkq("cron", "set", "nightly", "--at=@yearly", "--tz=UTC", "--file=-", text=text).stderr,
            )
            self.assertIn("array: 1-3", cluster.zkq("cron", "show", "nightly").stdout)
            self.assertEqual(cluster.zkq("cron", "run", "--wait", "nightly").returncode, 0)
            self.assertEqual(cluster.zkq("logs", "nightly").stdout.count("==> "), 4)
            self.assertEqual(cluster.zkq("cron", "set", "nightly", "--every=1s").returncode, 0)
            cluster.wait(lambda: len(ledger.lines()) > 4, 30, "the leader has started the job")
            kill_leader(cluster)
            cluster.wait(lambda: len(ledger.lines()) > 12, 30, "the next leader has started it")
            self.assertEqual(cluster.zkq("cron", "remove", "nightly").returncode, 0)
            cluster.wait(lambda: not cluster.live(), 30, "the last run has ended")
            lines = ledger.lines()
            for run in (lines[first : first + 4] for first in range(0, len(lines), 4)):
                self.assertEqual(
                    sorted(run[:3]) + run[3:], [["nightly", run[0][1], what] for what in ("1", "2", "3", "merge")]
                )
            done = cluster.zkq("cron", "set", "large", "--at=@daily", "--array=1-5000", "true")
            self.assertIn("too large for a schedule", done.stderr)
            cluster.judge()
