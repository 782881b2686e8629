# SPDX-License-Identifier: Apache-2.0
"""The clients of a fault run. Their requests are derived from a seed, and the replies are recorded in the history."""
import datetime
import filecmp
import hashlib
import json
import os
import random
import subprocess
import threading
import time

from faults import timingcheck
from faults.arena import WORKERS
from harness import stories
from harness.proxy import DOWN, UP, Forwarder
from harness.stories import KazooException
from harness.tasklog import CONDITION

ANSWER_S = 4  # how long a command waits for the cluster
LONG_S = 9  # longer than the time after which a lost worker's tasks are given to others
PROCESS_MAX_S = 60  # a command that takes longer hangs
OK, NOTHING, UNKNOWN = 0, 69, 75
# Much output in a line without end; and a process that outlives its parent.
WAYS = {
    "loud": 'head -c 3000000 /dev/zero; exec "$@"',
    "leaves": 'setsid -f sleep 300 < /dev/null > /dev/null 2>&1; exec "$@"',
}
# On a machine with logind, su moves the command into a login session, so its task is killed instead of paused. It is
# not "su -", which also drops ZKQ_MARK: the command may then survive a runner that dies within seconds; see
# zkq-guarantees(7).
SU = ["su", "-s", "/bin/sh", "-c", 'exec "$@"', "--", "root", "sh"]
USES_SU = os.geteuid() == 0 and os.path.isdir("/run/systemd/system")

# What some tasks ask of their worker, and where they may run; harness/placementcheck.py judges whether they got it.
REQUESTS = (
    {"cpus": 2},
    {"cpus": 0.5},
    {"resources": {"licence": 1}},
    {"cpus": 2, "resources": {"licence": 0.5}},
    {"where": "zone==a"},
    {"where": "zone==b"},
    {"not_on": ["w1"]},
    {"limits": {"db": 2}},
    {"limits": {"net": 3}},
    {"spread": {"zone": 3}},
    {"group": "one"},
    {"group": "two"},
)
LARGE_JOB = 300  # members: two parts
LARGE_JOB_BYTES = 40000  # about what its submitter sends
# Exits with 9, which the checker does not expect, unless the input has the SHA-256 in $0.
COPIES_INPUT = 'cat state-files/* > copy; echo "$0  copy" | sha256sum -c --status || exit 9; seq 5000; exec "$@"'
CHANGED_LIMIT = "db"  # while the run lasts; the others are as the tasks say, and judged


class Traffic:
    """Submitters and a person who cancels. goal: how many tasks are to be accepted."""

    def __init__(self, arena, rng, goal, long_ones):
        """long_ones: so many tasks of LONG_S run from the beginning on, so that whoever loses a worker for long loses
        one."""
        self.arena, self.history, self.goal, self.long_ones = arena, arena.history, goal, long_ones
        self.seed = rng.getrandbits(32)
        self.pace_s = 8.0  # in which the goal is reached when nothing is broken
        self.accepted = set()  # ids, and names of the inbox
        self.recent = []  # ids of late
        self.sent = {}  # id: the file that was sent with it
        self.odd = []  # answers that no fault explains
        self.restored = False
        self.closing = threading.Event()
        self.reached = threading.Event()
        self.lock = threading.Lock()
        effect = os.path.join(stories.OPTIONS.build, "tests/integration/faults/effect")
        self.effect = [effect, arena.ledger]
        self.threads = [
            threading.Thread(target=self.guarded, args=(work, "s%d" % (number + 1)), daemon=True)
            for number, work in enumerate(
                (
                    self.batches,
                    self.batches,
                    self.singles,
                    self.singles,
                    self.inbox,
                    self.cancels,
                    self.persons,
                    self.longest,
                    self.operator,
                    self.waiters,
                    self.schedules,
                    self.jobs,
                    self.broken_submitters,
                    self.senders,
                )
            )
        ]

    def start(self):
        for thread in self.threads:
            thread.start()

    def finish(self, seconds):
        """Waits until the goal is reached, then ends the clients: until then they go on."""
        if not self.reached.wait(seconds):
            self.odd.append("only %d of %d tasks were accepted in time" % (len(self.accepted), self.goal))
        self.closing.set()
        for thread in self.threads:
            thread.join(PROCESS_MAX_S)

    def guarded(self, work, who):
        try:
            work(who, random.Random("%d %s" % (self.seed, who)))
        except Exception as error:  # pylint: disable=broad-except
            self.odd.append("%s: %s: %s" % (who, type(error).__name__, error))

    def count(self, ids):
        with self.lock:
            self.accepted.update(ids)
            self.recent = (self.recent + [one for one in ids if "." in one])[-60:]
            if len(self.accepted) >= self.goal:
                self.reached.set()

    def copy_accepted(self):
        with self.lock:
            return set(self.accepted)

    def forget_since(self, accepted):
        """ZooKeeper was restored: only these tasks count towards the goal. Clients still ask about the others."""
        with self.lock:
            self.accepted, self.restored = accepted, True
            self.reached.clear()

    def pause(self, seconds):
        return self.closing.wait(seconds)

    # ---- tasks ----

    def draw_effect(self, rng):
        """Returns the command that writes to the ledger, without its duration and exit code."""
        return SU + self.effect if USES_SU and rng.random() < 0.4 else self.effect

    def process(self, rng, code):
        """A command that writes to the ledger."""
        seconds = (
            rng.uniform(3, 5) if rng.random() < 0.04 else rng.choice([0, 0, 0, 0.05, 0.1, 0.2, rng.uniform(0.3, 2)])
        )
        return self.draw_effect(rng) + ["%.3f" % seconds, code]

    def draw(self, rng, n, i, processes):
        """(the task, what the history says of it)."""
        name = "%d-%d" % (n, i)
        if rng.random() >= processes:
            return {"noop": True, "name": name}, {"name": name, "noop": True}
        code = rng.choice([0, 0, 0, 0, 0, 3])
        return {"argv": self.process(rng, str(code)), "name": name}, {"name": name, "noop": False, "exit": code}

    def draw_special(self, rng, n, i, processes):
        """As draw(), but a task may ask for a place, and a process for more, or behave badly."""
        task, say = self.draw(rng, n, i, processes)
        if rng.random() < 0.3:
            request = rng.choice(REQUESTS)
            task.update(request)
            say.update(request)
        if say["noop"] or rng.random() < 0.4:
            return task, say
        more = rng.choice(
            (
                "retries",
                "flaky",
                "non-exclusive",
                "at-most-once",
                "fail",
                "hold",
                "stubborn",
                "loud",
                "leaves",
                "preemptible",
            )
        )
        if more in ("retries", "flaky"):
            codes = [3] if more == "retries" else [3, 0]
            more = {"retries": 2, "retry_delay": 0.3}
            task["argv"][-2:] = ["%.3f" % rng.uniform(0, 0.5), ",".join(map(str, codes))]
            say["exit"] = codes
        elif more in ("non-exclusive", "at-most-once"):
            more = {"mode": more}
        elif more in ("fail", "hold"):
            more = {"on_lost": more}
        elif more == "preemptible":
            more = {"preemptible": True, "priority": 1}
        elif more == "stubborn":
            task["argv"] = ["sh", "-c", 'trap "" TERM; exec "$@"', "sh"] + self.effect + ["60", "0"]
            more = {"time_limit": 0.4, "kill_grace": 0.3}
        else:
            task["argv"] = ["sh", "-c", WAYS[more], "sh"] + task["argv"]
            more = {}
        task.update(more)
        say.update(more)
        return task, say

    # ---- the doors ----

    def batches(self, who, rng):
        while not self.closing.is_set():
            began = time.monotonic()
            n = self.history.number()
            drawn = [self.draw_special(rng, n, i, 0.07) for i in range(rng.randint(10, 50))]
            self.history.tell(
                who, "submit", "invoke", n, door="batch", queue="default", tasks=[say for _, say in drawn]
            )
            done = self.zkq("submit", "--stream=-", text="".join(json.dumps(task) + "\n" for task, _ in drawn))
            self.answer_of_submit(who, n, done, len(drawn))
            if self.pause(max(0, 2 * self.pace_s * len(drawn) / self.goal - (time.monotonic() - began))):
                break

    def longest(self, who, rng):
        if self.long_ones:
            n = self.history.number()
            says = [{"name": "%d-%d" % (n, i), "noop": False, "exit": 0} for i in range(self.long_ones)]
            self.history.tell(who, "submit", "invoke", n, door="batch", queue="default", tasks=says)
            lines = [
                json.dumps({"argv": self.draw_effect(rng) + ["%.1f" % LONG_S, "0"], "name": say["name"], "priority": 9})
                for say in says
            ]
            self.answer_of_submit(who, n, self.zkq("submit", "--stream=-", text="\n".join(lines) + "\n"), len(says))

    def singles(self, who, rng):
        while not self.closing.is_set():
            n = self.history.number()
            ((task, say),) = [self.draw(rng, n, 0, 1)]
            options = ["--name=" + task["name"]]
            again = None
            if rng.random() < 0.3:
                say["key"] = "k%d" % n
                options.append("--idempotency-key=k%d" % n)
                again = self.twice(who + "'", n, task, say, options) if rng.random() < 0.6 else None
            self.history.tell(who, "submit", "invoke", n, door="single", queue="default", tasks=[say])
            self.answer_of_submit(who, n, self.zkq("submit", *options, "--", *task["argv"]), 1)
            if again:
                again.join(PROCESS_MAX_S)
            if self.pause(rng.uniform(0.05, 0.25)):
                break

    def twice(self, who, first, task, say, options):
        """The same submit at the same time, under the same key."""

        def other():
            n = self.history.number()
            self.history.tell(who, "submit", "invoke", n, door="single", queue="default", tasks=[dict(say)], twin=first)
            self.answer_of_submit(who, n, self.zkq("submit", *options, "--", *task["argv"]), 1)

        thread = threading.Thread(target=self.guarded, args=(lambda *_: other(), who), daemon=True)
        thread.start()
        return thread

    def inbox(self, who, rng):
        client = self.arena.client
        while not self.closing.is_set():
            n = self.history.number()
            task, say = self.draw_special(rng, n, 0, 0.3)
            self.history.tell(who, "submit", "invoke", n, door="inbox", queue="default", tasks=[say])
            try:
                path = client.create_async(
                    self.arena.root + "/queues/default/inbox/t-", json.dumps(task).encode(), sequence=True
                ).get(15)
                name = path.rpartition("/")[2]
                self.history.tell(who, "submit", "ok", n, inbox=[name])
                self.count([name])
            except stories.NoNodeError:
                self.history.tell(who, "submit", "fail", n)
            except (KazooException, client.handler.timeout_exception) as error:
                self.history.tell(who, "submit", "info", n, why=type(error).__name__)
            if self.pause(rng.uniform(0.03, 0.15)):
                break

    def cancels(self, who, rng):
        """Of what was submitted of late; most of it has ended before."""
        while not self.pause(rng.uniform(0.3, 0.9)):
            self.of_late(who, rng, "cancel")

    def of_late(self, who, rng, what, *options):
        with self.lock:
            one = rng.choice(self.recent[-20:]) if self.recent else None
        if one:
            self.ask(who, what, one, *options)

    def persons(self, who, rng):
        """Somebody who submits one task after another and changes his mind."""
        while not self.closing.is_set():
            if rng.random() < 0.25:
                self.retry(who, rng)
                continue
            n = self.history.number()
            held = rng.random() < 0.5
            say = {"name": "%d-0" % n, "noop": False, "exit": 0, **({"held": True} if held else {})}
            self.history.tell(who, "submit", "invoke", n, door="single", queue="default", tasks=[say])
            done = self.zkq(
                "submit",
                "--name=" + say["name"],
                *(["--hold"] if held else []),
                "--",
                *self.draw_effect(rng),
                "%.3f" % (0.1 if held else rng.uniform(1, 6)),
                "0",
            )
            self.answer_of_submit(who, n, done, 1)
            if done.returncode != OK:
                continue
            (one,) = done.stdout.split()
            self.pause(rng.uniform(0, 1.2))
            if not held and rng.random() < 0.3:
                held = self.ask(who, "hold", one) == OK
                self.pause(rng.uniform(0, 0.5))
            if held and rng.random() < 0.8:
                self.ask(who, "release", one)  # if that fails it is released at the end
            elif rng.random() < 0.8:
                self.ask(who, "cancel", one)

    def retry(self, who, rng):
        """A task that fails is retried, by two people at once: there is one new task at most."""
        n = self.history.number()
        say = {
            "name": "%d-0" % n,
            "noop": False,
            "exit": 3,
            **({"retries": 1, "retry_delay": 0.1} if rng.random() < 0.5 else {}),
        }
        task = {
            "argv": self.process(rng, "3"),
            **{field: value for field, value in say.items() if field not in ("noop", "exit")},
        }
        self.history.tell(who, "submit", "invoke", n, door="batch", queue="default", tasks=[say])
        done = self.zkq("submit", "--stream=-", text=json.dumps(task) + "\n")
        self.answer_of_submit(who, n, done, 1)
        if done.returncode != OK:
            return
        (one,) = done.stdout.split()
        for _ in range(20):  # most often that is long enough; else it is told that the task has not ended
            if self.pause(0.2) or self.has_ended(one):
                break
        other = threading.Thread(
            target=self.guarded, args=(lambda *_: self.ask(who + "'", "retry", one), who), daemon=True
        )
        other.start()
        self.ask(who, "retry", one)
        other.join(PROCESS_MAX_S)

    def has_ended(self, one):
        try:
            return bool(self.arena.record(self.arena.result_path(one)))
        except KazooException:
            return False

    def ask(self, who, what, one, *options):
        """A request about one task, worker or limit; the exit code."""
        n = self.history.number()
        self.history.tell(who, what, "invoke", n, id=one, **({"options": options} if options else {}))
        done = self.zkq(what, one, *options)
        answer = {OK: "ok", 1: "fail", NOTHING: "fail", UNKNOWN: "info"}.get(done.returncode)
        if answer:
            more = {"running": "was on" in done.stdout} if what == "cancel" and answer == "ok" else {}
            if what == "retry":
                more["ids"] = done.stdout.split()
            self.history.tell(who, what, answer, n, id=one, exit=done.returncode, **more)
        else:
            self.odd.append("zkq %s: exit %d: %s" % (what, done.returncode, done.stderr[-300:]))
        return done.returncode

    # ---- at a time, and after each other: timingcheck.py judges it ----

    def waiters(self, who, rng):
        """Tasks that start at a time, by a time, or after some that were submitted of late, these among them."""
        while not self.pause(rng.uniform(0.1, 0.4)):
            n = self.history.number()
            drawn = [self.draw(rng, n, i, 0.5) for i in range(rng.randint(1, 4))]
            for task, _ in drawn:
                task.update(self.draw_when(rng))
            self.history.tell(
                who, "submit", "invoke", n, door="batch", queue="default", tasks=[say for _, say in drawn]
            )
            done = self.zkq("submit", "--stream=-", text="".join(json.dumps(task) + "\n" for task, _ in drawn))
            self.answer_of_submit(who, n, done, len(drawn))

    def draw_when(self, rng):
        with self.lock:
            recent = sorted(set(self.recent[-10:]))  # an idempotency key can return the same id twice
        when, now = {}, datetime.datetime.now(datetime.timezone.utc)
        if rng.random() < 0.3:
            when["start_in"] = round(rng.uniform(0.1, 2), 3)
        if rng.random() < 0.3:
            when["start_by"] = (now + datetime.timedelta(seconds=rng.uniform(2.5, 4))).strftime("%Y-%m-%dT%H:%M:%S.%f")[
                :-3
            ] + "Z"
        for other in rng.sample(recent, min(len(recent), rng.choice((0, 1, 1, 2)))):
            when.setdefault(rng.choice(("after", "after", "after_any", "after_any", "after_fail")), []).append(other)
        return when

    def schedules(self, who, rng):
        """One that stays as it is, and one that somebody changes, pauses and resumes all the time."""
        each = ["--at=@every 1s", "--overlap=allow", "--catch-up=all", "--", *self.effect, "0.1", "0"]
        while self.ask(who, "cron set", timingcheck.EVERY_SECOND, *each) != OK and not self.closing.is_set():
            pass
        while not self.closing.is_set():
            self.ask(
                who,
                "cron set",
                "changing",
                "--at=@every %ds" % rng.choice((1, 1, 2)),
                "--catch-up=" + rng.choice(("last", "all", "none")),
                "--overlap=" + rng.choice(("skip", "queue", "replace")),
                *rng.choice(([], ["--start-within=1s"])),
                "--",
                *self.effect,
                rng.choice(("0.2", "1.5", "3")),
                "0",
            )
            if not self.pause(rng.uniform(2, 5)) and rng.random() < 0.3:
                self.ask(who, "cron pause", "changing")
                self.pause(rng.uniform(0, 1.5))
                self.ask(who, "cron resume", "changing")

    def remove_schedules(self):
        """Whether none is left."""
        names = [name for name in self.arena.children(self.arena.root + "/queues/default/schedules") if "." not in name]
        for name in names:
            self.ask("run", "cron remove", name)
        return not names

    # ---- jobs: jobcheck.py checks them ----

    def jobs(self, who, rng):
        """Submits arrays, graphs and rolling runs, and cancels, holds or changes some of them while they run."""
        while not self.closing.is_set():
            n = self.history.number()
            options, text, job = rng.choice((self.draw_array, self.draw_graph, self.draw_rolling))(rng)
            if "max_running" not in job and rng.random() < 0.7:
                job["max_running"] = rng.choice((1, 1, 2, 3))
                options.insert(0, "-j%d" % job["max_running"])
            if "max_fails" not in job and rng.random() < 0.4:
                job["max_fails"] = rng.choice((0, 0, 1))
                options.insert(0, "--max-fails=%d" % job["max_fails"])
            name = self.tell_job(who, n, job)
            done = self.zkq("submit", "--name=" + name, *options, text=text)
            self.answer_of_submit(who, n, done, 1)
            self.pause(rng.uniform(0.1, 0.6))
            if done.returncode == OK:
                self.disturb_job(who, rng, done.stdout.strip())

    def tell_job(self, who, n, job):
        """Returns its name."""
        self.history.tell(
            who,
            "submit",
            "invoke",
            n,
            door="job",
            queue="default",
            tasks=[{"name": "%d-0" % n, "noop": True, "job": job}],
        )
        return "%d-0" % n

    def draw_array(self, rng):
        """(options, standard input, what the history says of the job). The items are exit codes."""
        codes = [rng.choice("000003") for _ in range(rng.randint(3, 10))]
        return (
            ["--each=-", "--", *self.effect, "%.3f" % rng.uniform(0, 0.3), "{}"],
            "\n".join(codes) + "\n",
            {"size": len(codes)},
        )

    def draw_graph(self, rng):
        """An array of three, two tasks in a row, one that runs however the array ends, and a final one."""
        stages = [
            {"label": "a", "array": "1-3"},
            {"label": "b", "after": ["a"]},
            {"label": "c", "after": ["b"]},
            {"label": "d", "after_any": ["a"]},
            {"final": True},
        ]
        for stage in stages:
            stage["argv"] = self.effect + ["%.3f" % rng.uniform(0, 0.3), rng.choice("0000003")]
        job = {"size": 7, "needs": {"4": [1, 2, 3], "5": [4]}, "needs_any": {"6": [1, 2, 3]}, "final": 7}
        return ["--file=-"], "".join(json.dumps(stage) + "\n" for stage in stages), job

    def draw_rolling(self, rng):
        """The workers are named, because --all-workers would depend on which of them are up."""
        tasks = [{"on": name, "on_lost": "fail", "argv": self.process(rng, rng.choice("000003"))} for name in WORKERS]
        job = {"size": len(tasks), "max_running": 1, "max_fails": 0}
        return ["-j1", "--max-fails=0", "--file=-"], "".join(json.dumps(task) + "\n" for task in tasks), job

    def disturb_job(self, who, rng, one):
        if rng.random() < 0.25:
            self.ask(who, "update", one, "-j%d" % rng.randint(1, 3))
        held = rng.random() < 0.25 and self.ask(who, "hold", one) == OK
        if rng.random() < 0.25:
            self.ask(who, "cancel", one)
        elif held:
            self.pause(rng.uniform(0, 0.5))
            self.ask(who, "release", one)  # if that fails it is released at the end

    def broken_submitters(self, who, rng):
        """Submits large jobs. In the middle of each the submitter is killed, or it loses its connection once."""
        while not self.pause(rng.uniform(0.5, 2.5)):
            n, server = self.history.number(), rng.choice(self.arena.ensemble.servers)
            with Forwarder((server.address, server.port), server.address) as forwarder:
                if rng.random() < 0.7:
                    forwarder.swallow_after(rng.randrange(LARGE_JOB_BYTES // 2, LARGE_JOB_BYTES), UP)
                else:
                    forwarder.reset_after(rng.randrange(LARGE_JOB_BYTES), rng.choice((UP, DOWN)))
                done = self.submit_until_swallowed(forwarder, self.tell_job(who, n, {"size": LARGE_JOB}))
            self.answer_of_submit(who, n, done, 1)

    def submit_until_swallowed(self, forwarder, name):
        # Not through a pipe: communicate() never sends its input if its first call times out before the write.
        path = "%s/job-%s.jsonl" % (self.arena.folder, name)
        with open(path, "w", encoding="utf-8") as file:
            print(json.dumps({"noop": True, "array": "1-%d" % LARGE_JOB}), file=file)
        command = self.arena.program("zkq") + [
            "submit",
            "--zk=" + forwarder.endpoint,
            "--timeout=%ds" % ANSWER_S,
            "--name=" + name,
            "--file=" + path,
        ]
        deadline = time.monotonic() + PROCESS_MAX_S
        with subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=self.arena.environment,
            cwd=self.arena.folder,
        ) as process:
            while not forwarder.swallowed and time.monotonic() < deadline:
                try:
                    out, err = process.communicate(timeout=0.05)
                    return subprocess.CompletedProcess(command, process.returncode, out, err)
                except subprocess.TimeoutExpired:
                    pass
            process.kill()
        assert forwarder.swallowed, "zkq submit hangs"
        return subprocess.CompletedProcess(command, UNKNOWN, "", "killed")

    # ---- files ----

    def senders(self, who, rng):
        """Submits tasks whose input, output and returned file are too large for ZooKeeper."""
        os.mkdir(self.arena.folder + "/state-files")
        while not self.pause(rng.uniform(0.1, 0.5)):
            n, data = self.history.number(), rng.randbytes(rng.choice((100000, 100000, 400000, 1500000)))
            path, say = "state-files/%d" % n, {"name": "%d-0" % n, "noop": False, "exit": 0}
            with open(os.path.join(self.arena.folder, path), "wb") as file:
                file.write(data)
            self.history.tell(who, "submit", "invoke", n, door="single", queue="default", tasks=[say])
            done = self.zkq(
                "submit",
                "--name=" + say["name"],
                "--send=" + path,
                "--return=copy",
                "--priority=8",
                "--",
                "sh",
                "-c",
                COPIES_INPUT,
                hashlib.sha256(data).hexdigest(),
                *self.effect,
                "%.3f" % rng.uniform(0, 0.5),
                "0",
            )
            self.answer_of_submit(who, n, done, 1)
            self.sent.update(dict.fromkeys(done.stdout.split(), file.name))

    def check_transfers(self):
        """Compares the output and the returned file of each such task that has succeeded. Returns their number."""
        results = {one: self.arena.record(self.arena.result_path(one)) or {} for one in self.sent}
        self.odd += [
            "%s: %s" % (one, result["reason"])
            for one, result in results.items()
            if result.get("reason_code") == "InputLost"
        ]
        done = [one for one, result in results.items() if result.get("state") == "done"]
        for one in done:
            directory = self.sent[one] + ".returned"
            got, logs = self.arena.zkq("get", "--directory=" + directory, one), self.arena.zkq("logs", one)
            if got.returncode != OK or not filecmp.cmp(self.sent[one], directory + "/copy", shallow=False):
                self.odd.append("%s: its returned file is missing or differs: %s" % (one, got.stderr[-300:]))
            if results[one]["log_complete"] and logs.stdout.split() != [str(number) for number in range(1, 5001)]:
                self.odd.append("%s: its output is incomplete: %s" % (one, logs.stderr[-300:]))
        return len(done)

    # ---- who runs the cluster ----

    def operator(self, who, rng):
        """Drains workers for a moment, changes a limit, moves tasks and changes their priority."""
        while not self.pause(rng.uniform(0.2, 1.5)):
            rng.choice((self.drain, self.change_limit, self.migrate, self.migrate, self.update))(who, rng)

    def drain(self, who, rng):
        """What runs goes on where the run has long tasks: from their beginning they would take too long."""
        name = rng.choice(WORKERS)
        mode = "finish" if self.long_ones else rng.choice(("finish", "requeue", "kill"))
        if self.ask(who, "worker drain", name, "--mode=" + mode) != NOTHING:
            self.pause(rng.uniform(0.2, 1.5))
            self.ask(who, "worker resume", name)  # if that fails, restore() does it

    def change_limit(self, who, rng):
        if rng.random() < 0.3:
            self.ask(who, "limit remove", CHANGED_LIMIT)
        else:
            self.ask(who, "limit set", CHANGED_LIMIT, str(rng.randint(0, 4)))

    def migrate(self, who, rng):
        self.of_late(who, rng, "migrate", "--anywhere" if rng.random() < 0.2 else "--to=" + rng.choice(WORKERS))

    def update(self, who, rng):
        self.of_late(who, rng, "update", "--priority=%d" % rng.randint(0, 9))

    def restore(self):
        """What an operator has left behind, so that everything can end."""
        for name in self.arena.children(self.arena.root + "/drain"):
            self.ask("run", "worker resume", name)
        for name in self.arena.children(self.arena.root + "/limits"):
            self.ask("run", "limit remove", name)

    def release_all(self):
        """What is held still, by a person or because its worker was lost."""
        folder = self.arena.root + "/queues/default/tasks"
        for seg in self.arena.children(folder):
            for condition in map(CONDITION.match, self.arena.children("%s/%s" % (folder, seg))):
                if condition and condition[2] == "hold":
                    self.ask("run", "release", "default.%s.%s" % (seg, condition[1]))

    def zkq(self, command, *arguments, text=None):
        try:
            return self.arena.zkq(
                *command.split(), "--timeout=%ds" % ANSWER_S, *arguments, text=text, seconds=PROCESS_MAX_S
            )
        except subprocess.TimeoutExpired:
            raise AssertionError("zkq %s hangs" % command) from None

    def answer_of_submit(self, who, n, done, count):
        ids = done.stdout.split()
        if done.returncode == OK:
            self.history.tell(who, "submit", "ok", n, ids=ids)
            if len(ids) != count:
                self.odd.append("zkq submit: %d tasks, %d ids" % (count, len(ids)))
            self.count(ids)
        elif done.returncode == NOTHING and not ids:
            self.history.tell(who, "submit", "fail", n, why=done.stderr[-200:])
        elif self.restored and "no such task" in done.stderr:  # one that it was to wait for
            self.history.tell(who, "submit", "info", n, why=done.stderr[-200:])
        elif done.returncode == UNKNOWN:
            self.history.tell(who, "submit", "info", n, ids=ids + [None] * (count - len(ids)), why=done.stderr[-200:])
            self.count(ids)
        else:
            self.odd.append("zkq submit: exit %d, %d ids: %s" % (done.returncode, len(ids), done.stderr[-300:]))
