# SPDX-License-Identifier: Apache-2.0
"""Fixtures and decorators for the integration tests, which tests/integration/run discovers and runs.

A test is a unittest.TestCase method. It creates a Cluster: real daemons in a temporary directory, connected to a real
ZooKeeper server. Processes are never killed by name; leftovers are found by their working directory.
"""
import argparse
import contextlib
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import unittest

from harness import SOURCE, audit, backends, claims, leakcheck, placementcheck, tasklog, zkserver
from harness.zkserver import TICK_MS, suspend, wait_until

import schema  # in tests/cli

try:
    from kazoo.client import KazooClient
    from kazoo.exceptions import KazooException, NoNodeError
    from kazoo.retry import KazooRetry
except ImportError:
    KazooClient = None

# Root says whose rights tasks have; what follows in a command line goes before it.
USER = ["--user=root"] if os.geteuid() == 0 else []
# Session timeout and --lost-after of Cluster(short_timeouts=True), for tests that wait until a worker is lost.
SESSION_S, LOST_AFTER_S = 2, 3
# The defaults: long enough that nothing expires merely because the machine is busy.
DEFAULT_SESSION_S, DEFAULT_LOST_AFTER_S = 15, 60
OPTIONS = argparse.Namespace(
    build=".", all=os.environ.get("ZKQ_TEST_ALL") == "1", wrap="", create_chroot=None, over_http=False
)
LSAN_OPTIONS = "suppressions=%s/tests/lsan.supp:print_suppressions=0" % SOURCE
ROOT = "/zkq"
QUEUE = ROOT + "/queues/default"


def wall_ms():
    return int(time.time() * 1000)


class Daemon:
    """One program of ours in the background. Its messages go to a file, or to the descriptor err."""

    def __init__(self, name, command, environment, folder, err=None):
        self.name, self.log_path = name, os.path.join(folder, "%s.%d.log" % (name, time.monotonic_ns()))
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log if err is None else err,
                env=environment,
                cwd=folder,
            )
        self.expected = False

    @property
    def pid(self):
        return self.process.pid

    def alive(self):
        return self.process.poll() is None

    def kill(self):
        """kill -9."""
        self.expected = True
        if self.alive():
            self.process.kill()
        self.process.wait()

    def terminate(self, seconds=120):
        """SIGTERM; the exit code."""
        self.expected = True
        if self.alive():
            self.process.terminate()
        return self.process.wait(seconds)

    def signal(self, number):
        self.process.send_signal(number)

    def suspend(self):
        suspend(self.pid)

    def log(self):
        with open(self.log_path, "rb") as file:
            return file.read().decode("utf-8", "replace")


class Dispatcher(Daemon):
    """zkq-dispatcher: process is the parent, which starts the one that works, pid, and again when that is killed.
    kill() ends both, as when a machine goes down."""

    @property
    def pid(self):
        """Of the one that works; of the parent while there is none."""
        main = self.process.pid
        try:
            with open("/proc/%d/task/%d/children" % (main, main), encoding="ascii") as file:
                return int((file.read().split() or [main])[0])
        except OSError:
            return main

    def signal(self, number):
        """The parent forwards all signals except SIGCONT, which must reach the process that suspend() has stopped."""
        if number == signal.SIGCONT:
            os.kill(self.pid, number)
        else:
            super().signal(number)

    def kill(self):
        pid = self.pid
        if self.alive() and pid != self.process.pid:
            suspend(pid)  # else it would leave in good order
            self.process.kill()
            os.kill(pid, signal.SIGKILL)
            wait_until(lambda: not running(pid), 10, "%s is dead" % self.name)
        super().kill()


class Worker(Daemon):
    """zkq-worker: its main process is the runner."""

    work_dir = state_dir = None

    def crash(self, *helpers):
        """Kills the runner and the helpers with these process ids, so that none of them can react to another's end."""
        self.suspend()
        for pid in helpers:
            os.kill(pid, signal.SIGKILL)
        self.kill()

    def watchdog_pid(self):
        return self.helper_pid(b"zkq-watchdog")

    def keeper_pid(self):
        return self.helper_pid(b"zkq-keeper")

    def helper_pid(self, name):
        """Returns the process id of its child with that name, or None."""
        for path in glob.glob("/proc/%d/task/*/children" % self.pid):
            try:
                with open(path, encoding="ascii") as file:
                    children = file.read().split()
                for child in children:
                    with open("/proc/%s/comm" % child, "rb") as file:
                        if file.read() == name + b"\n":
                            return int(child)
            except OSError:
                pass
        return None


class Store(Daemon):
    """zkq-store. On a bucket it has a twin, a second instance that gets the same signals."""

    twin = None

    @property
    def address(self):
        """The announced HOST:PORT, or None until it is ready."""
        found = re.search(r"store: serving .* at (\S+)\n", self.log())
        return found and found[1]

    def kill(self):
        if self.twin:
            self.twin.kill()
        super().kill()

    def terminate(self, seconds=120):
        if self.twin:
            self.twin.terminate(seconds)
        return super().terminate(seconds)

    def signal(self, number):
        if self.twin:
            self.twin.signal(number)
        super().signal(number)

    def suspend(self):
        if self.twin:
            self.twin.suspend()
        super().suspend()


def running(pid):
    """Whether a process is there and no zombie."""
    try:
        with open("/proc/%d/stat" % pid, "rb") as file:
            return file.read().rpartition(b")")[2].split()[0] not in (b"Z", b"X")
    except OSError:
        return False


def processes_in(folder):
    """Pids of all processes whose working directory is in folder."""
    found = []
    for entry in os.listdir("/proc"):
        if entry.isdigit() and int(entry) != os.getpid():
            try:
                where = os.readlink("/proc/%s/cwd" % entry)
            except OSError:
                continue
            if (where + "/").startswith(folder + "/") and running(int(entry)):
                found.append(int(entry))
    return found


class Cluster:
    """ZooKeeper, daemons and an independent client, in a directory of its own."""

    log_level = "debug"  # of the daemons

    def __init__(
        self,
        servers=1,
        session_s=None,
        lost_after_s=None,
        tick_ms=TICK_MS,
        ensemble=None,
        root=ROOT,
        folder=None,
        own_server=False,
        short_timeouts=False,
        java_options=(),
        restorable=False,
    ):
        """By default the cluster lives under a new chroot on the runner's shared server.

        own_server: start a private server, which the test may kill, pause, reconfigure or inspect. Several servers or
        another tick_ms imply it. ensemble: use this running ensemble, which outlives the cluster. root: the root of the
        tree. folder: create this directory and keep it afterwards. short_timeouts: use SESSION_S and LOST_AFTER_S. A
        test that only waits for a dispatcher's session to expire passes session_s=SESSION_S instead; session_s applies
        to workers only together with lost_after_s or short_timeouts. java_options: for a private server.
        restorable: a private server is a quorum of one, so that sessions survive ensemble.restore()."""
        self.keep = folder is not None
        self.folder = folder or tempfile.mkdtemp(prefix="zkq-test-")
        os.makedirs(self.folder + "/sanitizer")
        self.session_s = session_s or (SESSION_S if short_timeouts else DEFAULT_SESSION_S)
        self.worker_session_s = self.session_s if short_timeouts or lost_after_s else DEFAULT_SESSION_S
        self.lost_after_s = lost_after_s or (LOST_AFTER_S if short_timeouts else DEFAULT_LOST_AFTER_S)
        self.root = root
        self.open_options = ["--open"]  # of dispatchers and stores
        if (
            ensemble is None
            and OPTIONS.create_chroot
            and not (own_server or restorable)
            and (servers, tick_ms) == (1, TICK_MS)
        ):
            ensemble = OPTIONS.create_chroot()
        self.owns_ensemble = ensemble is None
        # A slow fsync on a busy disk could expire a short session. Killing a server does not lose unsynced data.
        properties = [] if OPTIONS.all else [zkserver.NO_FSYNC]
        properties += java_options
        self.ensemble = ensemble or zkserver.Ensemble(
            servers, tick_ms, folder=self.folder + "/zk", properties=properties
        )
        if restorable:
            self.ensemble.always_quorum = True
        self.daemons = []
        self.objects = backends.Bucket() if backends.BUCKET else backends.Directory(self.folder + "/store")
        self.gateways = {}  # for --over-http; not in daemons, where tests pick by position
        self.client = None
        self.people = set()  # sessions of clients that are not zkq's
        self.loses_pins = False  # the test deletes ACL pins on purpose
        self.environment = dict(
            os.environ,
            ZKQ_ROOT=root,
            ZKQ_LAST=self.folder + "/last",
            PATH="%s:%s" % (OPTIONS.build, os.environ["PATH"]),
            TZ="UTC",
            ASAN_OPTIONS="log_path=%s/sanitizer/asan:exitcode=99:%s" % (self.folder, leakcheck.asan_option()),
            UBSAN_OPTIONS="print_stacktrace=1:log_path=%s/sanitizer/ubsan" % self.folder,
            LSAN_OPTIONS=LSAN_OPTIONS,
        )
        self.environment.pop("ZKQ_AUTH", None)
        self.environment.pop("ZKQ_URL", None)
        self.environment["ZKQ_CONFIG"] = "/dev/null"  # nor the keys beside this machine's

    def __enter__(self):
        if self.owns_ensemble:
            os.makedirs(self.folder + "/zk", exist_ok=True)
            self.ensemble.start()
        self.environment["ZKQ_ZK"] = self.ensemble.connect_string
        self.client = self.connect()
        if OPTIONS.over_http:
            self.environment["ZKQ_URL"] = self.gateway(self.ensemble.connect_string)
        return self

    def gateway(self, hosts):
        """Returns the link of a zkq-web for these servers, which the first call starts."""
        if hosts not in self.gateways:
            self.gateways[hosts] = Daemon(
                "gateway",
                self.program("zkq-web") + ["--zk=" + hosts, "--http-address=127.0.0.1:0", "--allow-actions"],
                dict(self.environment, XDG_STATE_HOME=self.folder + "/gateway"),
                self.folder,
            )
        return self.wait(lambda: re.search(r"(?m)^(http://\S+#key=\S+)\n", self.gateways[hosts].log()), 60, "the link")[
            1
        ]

    def connect(self, session_s=10):
        client = KazooClient(
            hosts=self.ensemble.connect_string,
            timeout=session_s,
            connection_retry=KazooRetry(max_tries=-1, delay=0.05, max_delay=0.3),
        )
        client.add_listener(lambda _: client.client_id and self.people.add(client.client_id[0]))
        client.start(120)
        return client

    def __exit__(self, kind, value, trace):
        if kind is not None and kind is not unittest.SkipTest:
            self.show_logs()
        try:
            self.stop()
            if kind is None:
                self.check_sanitizers()
                if not self.loses_pins:
                    self.check_pins()
        finally:
            if not self.keep:
                shutil.rmtree(self.folder, ignore_errors=True)

    def stop(self):
        """Ends everything, by process id: the daemons in good order first, so that leak checks can speak."""
        self.daemons += self.gateways.values()
        self.gateways.clear()
        for daemon in self.daemons:
            if daemon.alive():
                daemon.expected = True
                for number in (signal.SIGCONT, signal.SIGTERM, signal.SIGTERM):
                    daemon.signal(number)
        deadline = time.monotonic() + 60
        for daemon in self.daemons:
            while daemon.alive() and time.monotonic() < deadline:
                try:
                    daemon.process.wait(2)
                except subprocess.TimeoutExpired:
                    daemon.signal(signal.SIGTERM)  # two pending signals merge into one, which only starts a drain
            if daemon.alive():
                daemon.kill()
        if self.client:
            self.client.stop()
            self.client.close()
            self.client = None
        if self.owns_ensemble:
            self.ensemble.halt()
        for pid in processes_in(self.folder):
            try:
                os.kill(pid, signal.SIGKILL)
            except OSError:
                pass

    def show_logs(self):
        for daemon in self.daemons:
            text = daemon.log().splitlines()
            print(
                "---- %s (pid %d, %s)"
                % (daemon.name, daemon.pid, "running" if daemon.alive() else "exit %s" % daemon.process.returncode)
            )
            for line in text[-20:]:
                print(line[:300])
        for name in sorted(os.listdir(self.folder + "/sanitizer")):
            with open(os.path.join(self.folder, "sanitizer", name), encoding="utf-8", errors="replace") as file:
                print("---- sanitizer: %s\n%s" % (name, file.read()[:6000]))

    def sanitizer_findings(self):
        """The reports that say something. A process killed during its leak check, as a runner's helpers are when the
        runner ends, leaves a report that only says that the check was cut off."""
        for name in sorted(os.listdir(self.folder + "/sanitizer")):
            with open(os.path.join(self.folder, "sanitizer", name), encoding="utf-8", errors="replace") as file:
                text = file.read()
            if [line for line in text.splitlines() if line and "Unable to get registers from thread" not in line]:
                yield name

    def check_sanitizers(self):
        reports = list(self.sanitizer_findings())
        if reports:
            self.show_logs()
            with open(os.path.join(self.folder, "sanitizer", reports[0]), encoding="utf-8", errors="replace") as file:
                raise AssertionError("sanitizers reported: %s\n%s" % (reports, file.read()[:6000]))
        for daemon in self.daemons:
            words = daemon.log()
            if "runtime error:" in words or "\n==" in "\n" + words or daemon.process.returncode == 99:
                self.show_logs()
                raise AssertionError("UBSan or valgrind reported in %s" % daemon.log_path)

    # ---- daemons ----

    def program(self, name, build=None):
        """Returns the words that run a program of a build directory, by default the one under test."""
        build = build or OPTIONS.build
        path = os.path.join(build, name)
        if not os.access(path, os.X_OK):
            raise AssertionError("%s is not built in %s" % (name, build))
        direct = os.path.join(build, ".libs", name)
        if os.access(direct, os.X_OK):
            # What libtool's script would do, seven times as fast.
            return ["env", "LD_LIBRARY_PATH=" + os.path.dirname(direct)] + OPTIONS.wrap.split() + [direct]
        return OPTIONS.wrap.split() + [path]

    def dispatcher(self, name, hosts=None, extra=(), err=None):
        daemon = Dispatcher(
            name,
            self.program("zkq-dispatcher")
            + [
                "--zk=%s" % (hosts or self.ensemble.connect_string),
                "--root=" + self.root,
                "--name=" + name,
                "--session-timeout=%gs" % self.session_s,
                "--log-level=" + self.log_level,
                *self.open_options,
                *extra,
            ],
            self.environment,
            self.folder,
            err,
        )
        self.daemons.append(daemon)
        return daemon

    def worker(self, name, slots=2, hosts=None, queues="default", extra=(), err=None):
        work, state = "%s/work-%s" % (self.folder, name), "%s/state-%s" % (self.folder, name)
        os.makedirs(work, exist_ok=True)
        daemon = Worker(
            name,
            self.program("zkq-worker")
            + [
                "--zk=%s" % (hosts or self.ensemble.connect_string),
                "--root=" + self.root,
                "--name=" + name,
                "--slots=%d" % slots,
                "--queues=" + queues,
                "--lost-after=%dms" % round(self.lost_after_s * 1000),
                "--session-timeout=%gs" % self.worker_session_s,
                "--state-dir=" + state,
                "--work-dir=" + work,
                "--log-level=" + self.log_level,
                *USER,
                *extra,
            ],
            self.environment,
            self.folder,
            err,
        )
        daemon.work_dir, daemon.state_dir = work, state
        self.daemons.append(daemon)
        return daemon

    def store(self, name="s1", hosts=None, extra=(), wait=True, twin=bool(backends.BUCKET)):
        """Starts zkq-store on self.objects. With wait, returns when it has published its tokens, which needs a tree."""
        has_address = any(option.startswith("--http-address=") for option in extra)
        address = [] if has_address else ["--http-address=127.0.0.1:0"]
        daemon = Store(
            name,
            self.program("zkq-store")
            + [
                "--zk=%s" % (hosts or self.ensemble.connect_string),
                "--root=" + self.root,
                self.objects.option,
                *self.open_options,
                *address,
                "--session-timeout=%gs" % self.session_s,
                "--log-level=" + self.log_level,
                *extra,
            ],
            self.environment,
            self.folder,
        )
        self.daemons.append(daemon)
        if wait:
            daemon.twin = self.store(name + "-twin", hosts, extra, twin=False) if twin else None
            self.wait(lambda: daemon.address, 60, "store %s is ready" % name)
        return daemon

    def ready(self, workers=1, seconds=40):
        """Waits until a leader is there and so many workers are registered."""
        self.wait(
            lambda: self.leader_pid()
            and self.client.exists(self.root + "/queues/default/inbox")
            and len(self.children(self.root + "/workers")) >= workers,
            seconds,
            "a leader and %d workers" % workers,
        )
        return self

    # ---- looking at the tree with another client ----

    def wait(self, condition, seconds, what):
        refused = []

        def guarded():
            for daemon in self.daemons:
                if not daemon.expected and not daemon.alive():
                    raise AssertionError("%s ended by itself: exit %d" % (daemon.name, daemon.process.returncode))
            refused.clear()
            try:
                return condition()
            except KazooException as error:
                refused.append(error)
                return None

        try:
            return wait_until(guarded, seconds * (4 if OPTIONS.wrap else 1), what)
        except TimeoutError as error:
            raise TimeoutError("%s%s" % (error, "; ZooKeeper said %r" % refused[0] if refused else "")) from None

    def children(self, path):
        try:
            return self.client.get_children(path)
        except NoNodeError:
            return []

    def record(self, path):
        """The JSON at path, or None."""
        try:
            data, _ = self.client.get(path)
        except NoNodeError:
            return None
        try:
            return json.loads(data)
        except ValueError:
            return None

    def size(self, path):
        stat = self.client.exists(path)
        return stat.numChildren if stat else 0

    def ended(self, queue="default"):
        """How many results there are."""
        done = "%s/queues/%s/done" % (self.root, queue)
        return sum(
            "." not in name  # A name with a dot is a label.
            for seg in self.children(done)
            for name in self.children("%s/%s" % (done, seg))
        )

    def live(self, queue="default"):
        """Names of all live tasks."""
        return [
            name
            for seg in self.children("%s/queues/%s/tasks" % (self.root, queue))
            for name in self.children("%s/queues/%s/tasks/%s" % (self.root, queue, seg))
            if name[:1].isdigit()
        ]

    def claim_znodes(self, worker=None):
        """Names of the znodes of all claims, or of one worker's; each may claim many tasks."""
        return [
            name
            for folder in self.children(self.root + "/assign")
            if not worker or folder.rpartition(".")[0] == worker
            for name in self.children("%s/assign/%s" % (self.root, folder))
            if name[:1].isdigit()
        ]

    def claims(self, worker=None):
        """Names of all claims, or of one worker's, as if each had a znode of its own."""
        return claims.held(self.claim_znodes(worker), self.root, self.children)

    def candidates(self):
        """Names of the dispatchers' znodes."""
        return self.children(self.root + "/candidates")

    def leader_pid(self):
        """Process id of the dispatcher that leads, from its candidate znode."""
        candidates = [name for name in self.candidates() if name[-10:].isdigit()]
        if not candidates:
            return None
        record = self.record("%s/candidates/%s" % (self.root, min(candidates, key=lambda name: int(name[-10:]))))
        return record and record.get("pid")

    def leader(self):
        """The dispatcher that leads."""
        pid = self.leader_pid()
        return next((daemon for daemon in self.daemons if daemon.alive() and daemon.pid == pid), None)

    def coordinator_pid(self, name):
        """Process id of a worker's coordinator, from its znode."""
        record = self.record("%s/workers/%s" % (self.root, name))
        return record and record.get("pid")

    def result_path(self, task_id):
        queue, seg, token = task_id.split(".")
        return "%s/queues/%s/done/%s/%s" % (self.root, queue, seg, token)

    def result(self, task_id, seconds=30):
        """Waits for the result of a task and returns it."""
        return self.wait(lambda: self.record(self.result_path(task_id)), seconds, "result of %s" % task_id)

    def state(self, task_id):
        """ "waiting", "claimed", or the state of its result."""
        result = self.record(self.result_path(task_id))
        if result:
            return result["state"]
        token = task_id.split(".")[2]
        return "claimed" if any(".%s-" % token in name for name in self.claims()) else "waiting"

    # ---- our own commands ----

    def zkq(self, *arguments, text=None, seconds=120):
        done = subprocess.run(
            self.program("zkq") + list(arguments),
            input=text,
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL if text is None else None,
            timeout=seconds,
            env=self.environment,
            cwd=self.folder,
            check=False,
        )
        if problems := schema.output_problems(done.stdout):
            raise AssertionError("zkq %s: %s" % (" ".join(arguments), "; ".join(problems)))
        return done

    def submit(self, *arguments, text=None):
        """zkq submit; the ids."""
        done = self.zkq("submit", *arguments, text=text)
        if done.returncode != 0:
            raise AssertionError("zkq submit %s: exit %d: %s" % (" ".join(arguments), done.returncode, done.stderr))
        return done.stdout.split()

    def submit_many(self, tasks, *options):
        ids = self.submit(*options, "--stream=-", text="".join(json.dumps(task) + "\n" for task in tasks))
        if len(set(ids)) != len(tasks):
            raise AssertionError("%d tasks, %d ids" % (len(tasks), len(set(ids))))
        return ids

    def wait_ended(self, count, seconds, queue="default"):
        try:
            self.wait(lambda: self.ended(queue) >= count, seconds, "%d tasks have ended" % count)
        except TimeoutError as error:
            raise AssertionError(
                "%s; there are %d, live %s, claims %s"
                % (error, self.ended(queue), self.live(queue)[:5], self.claims()[:5])
            ) from None

    # ---- the verdict ----

    def history(self):
        """The committed transactions of this cluster, with paths as its clients see them."""
        return self.ensemble.history()

    def judge(self, ids=None, states=None, strangers=()):
        """Stops the daemons and checks the transaction log. Every task in ids must have ended, in one of states.

        strangers are sessions that violate the rules on purpose. Returns a tasklog.TaskLog, with the checker's counters
        as "totals" and the result of placementcheck as "places".
        """
        self.stop()
        records = self.history()
        if os.environ.get("ZKQ_STORY_LOG"):  # for a person who looks for the reason of a failure
            with open(os.environ["ZKQ_STORY_LOG"], "w", encoding="utf-8", errors="replace") as file:
                file.writelines("%r\n" % record for record in records)
        found = tasklog.TaskLog(records, self.root)
        found.totals = audit.totals(self.audit(strangers))
        print("  log: " + ", ".join("%s %s" % item for item in found.totals.items() if item[1]))
        if not strangers:
            found.places = placementcheck.judge(records, self.root)
            if found.places.wrong:
                raise AssertionError(
                    "%d violations, first: %s" % (len(found.places.wrong), "\n".join(found.places.wrong[:10]))
                )
        if ids is not None:
            tasks = found.tasks
            lost = [one for one in ids if one not in tasks]
            stuck = [one for one in ids if one in tasks and tasks[one].ended_ms is None]
            other = [
                (one, tasks[one].state)
                for one in ids
                if one in tasks and states and tasks[one].state and tasks[one].state not in states
            ]
            if lost or stuck or other:
                raise AssertionError("lost %s, stuck %s, other states %s" % (lost[:5], stuck[:5], other[:5]))
        return found

    def check_pins(self):
        """Checks rule A1 of tests/audit/README. Returns the checker's report, or None if the tree never had pins."""
        if not self.ensemble.has_logged(self.root + "/stats/pins"):
            return None
        with self.ensemble.stable_logs() as directories:
            report = audit.run(OPTIONS.build, self.ensemble.chroot + self.root, directories)
        violations = [text for text in audit.violations(report, self.people) if text.startswith("A1: ")]
        if violations:
            raise AssertionError("audit: %d violations: %s" % (len(violations), "\n".join(violations[:10])))
        return report

    def audit(self, strangers=()):
        """Runs the checker on the servers' logs, and returns its report. Raises AssertionError for a violation."""
        with self.ensemble.stable_logs() as directories:
            report = audit.run(
                OPTIONS.build, self.ensemble.chroot + self.root, directories, environment=self.environment
            )
        violations = audit.violations(report, {*self.people, *strangers})
        if violations or (report["verdict"] != "valid" and not strangers):
            raise AssertionError(
                "audit: %s: %d violations: %s" % (report["verdict"], len(violations), "\n".join(violations[:10]))
            )
        return report


class Ledger:
    """A file to which tasks write what they do: one line each, appended."""

    def __init__(self, folder, name="ledger"):
        self.path = os.path.join(folder, name)

    def lines(self):
        try:
            with open(self.path, encoding="utf-8", errors="replace") as file:
                return [line.split() for line in file.read().split("\n")[:-1]]
        except OSError:
            return []


def report_figure(what, value, unit, most, is_limit=False):
    """Reports a figure that depends on the machine, and its target. This never fails a test.

    "tests/bench/run --only=timings" runs the tests that are marked @timed, and replaces this function to list them. It
    fails if a figure with is_limit exceeds its target."""
    print("  %s: %.3g %s (target: at most %g)" % (what, value, unit, most))


@contextlib.contextmanager
def report_duration(what, most_s):
    """Reports the duration of a block with report_figure()."""
    began = time.monotonic()
    yield
    report_figure(what, time.monotonic() - began, "s", most_s)


def timed(test):
    """Decorator for a test that calls report_figure(): the benchmarks run it too."""
    test.is_timed = True
    return test


def seeded(test):
    """Decorator for a test or a class that calls seed(): it also belongs to the set "seeded"."""
    test.is_seeded = True
    return test


def seed():
    """Prints and returns the seed of a randomized test. "sh tests/run search" sets ZKQ_TEST_SEED to a fresh one."""
    number = int(os.environ.get("ZKQ_TEST_SEED") or 1)
    print("ZKQ_TEST_SEED=%d" % number, flush=True)
    return number


def short(test):
    """Decorator for a test or a class: it also belongs to the set "short", the fixed selection of "sh tests/run"."""
    test.is_short = True
    return test


def slow(test):
    """Decorator for a test or a class: it runs only in the sets "slow" and "all", or when it is named."""
    test.is_slow = True
    return test


def direct(test):
    """Decorator for a test or a class that concerns the client's own keys or connections: --over-http does not apply to
    it."""
    test.is_direct = True
    return test


def sanitized(test):
    """Decorator for a test or a class: it also belongs to the set "sanitizers"."""
    test.is_sanitized = True
    return test


def alone(test):
    """Decorator for a test or a class that overloads the machine, or needs an idle one: if OPTIONS.all is true, it
    runs by itself."""
    test.runs_alone = True
    return test
