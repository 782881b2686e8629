# SPDX-License-Identifier: Apache-2.0
"""Every option of every command of the preceding release works when the client and zkq-web differ in version.

The commands and options come from the help of the old client, so none can be forgotten. Each option is tried in a
command line of its own. The reference is a cluster on which everything is old: a command line that succeeds there
must also succeed with mixed versions, and no command line may cause a request that the server does not know.
"""
import concurrent.futures
import itertools
import json
import re
import shlex
import unittest

from harness import stories
from versions import mixed
from versions.mixed import NEW, OLD

# These commands cannot work through a URL, or contact no cluster.
LOCAL_COMMANDS = ("admin", "dev", "notify", "token", "web")

# The arguments of each command. A word such as %held is replaced with the result of that method of Objects.
ARGUMENTS = {
    "submit": "true",
    "run": "true",
    "status": "",
    "show": "%done",
    "explain": "%held",
    "logs": "%done",
    "get": "--force %done",
    "wait": "%done",
    "cancel": "--yes %held",
    "update": "-p 7 %held",
    "hold": "%waiting",
    "release": "%held",
    "migrate": "--to=w1 %held",
    "cron set": "%name --at=@yearly true",
    "cron list": "",
    "cron show": "%schedule",
    "cron run": "%schedule",
    "cron cancel": "%backfill",
    "cron pause": "%schedule",
    "cron resume": "%schedule",
    "cron remove": "%schedule",
    "cron apply": "-Q %queue schedules.yaml",
    "cron export": "--force %name",
    "cron import": "crontab",
    "retry": "%failed",
    "dismiss": "--yes %failed",
    "results": "%done",
    "usage": "",
    "worker list": "",
    "worker show": "w1",
    "worker drain": "spare",
    "worker resume": "%absent_worker",
    "worker remove": "%absent_worker",
    "queue list": "",
    "queue show": "default",
    "queue create": "%name",
    "queue pause": "%queue",
    "queue resume": "%queue",
    "queue set": "%queue --keep=2d",
    "queue remove": "--yes %queue",
    "prune": "%done",
    "limit list": "",
    "limit set": "licence 2",
    "limit remove": "%limit",
    "ping": "",
    "doctor": "",
}

# The argument of an option, by its name or else by its placeholder.
VALUES = {
    "CMD": "true",
    "CODE": "3",
    "DIR": "/tmp",
    "FILE": "lines",
    "GLOB": "out",
    "ID,...": "%done",
    "GROUP": "user",
    "LIST": "1-3",
    "N": "1",
    "NAME": "name",
    "PATTERN": "'*'",
    "PERIOD": "day",
    "QUEUE": "default",
    "SIZE": "64M",
    "TEXT": "text",
    "TIME": "1h",
    "WHEN": "2h",
    "WORKER": "w1",
    "WORKER,...": "w1",
    "--array": "1-2",
    "--at": "@yearly",
    "--catch-up": "all",
    "--date": "2024-01-01",
    "--directory": "%name",
    "--colsep": ",",
    "--env": "A=b",
    "--env-file": "variables",
    "--error": "abcd",
    "--file": "pipeline.yaml",
    "--follows": "%schedule",
    "--idempotency-key": "%name",
    "--keep-history": "400d",
    "--limit": "licence:1",
    "--lines": "5",
    "--max-fails": "10%",
    "--mode": "requeue",
    "--mutex": "lock",
    "--near": "/eu",
    "--notify": "mailto:root@localhost",
    "--on-lost": "fail",
    "--overlap": "skip",
    "--policy": "pack",
    "--receive-each": "%array",
    "--res": "gpu",
    "--restart": "always",
    "--script": "script",
    "--secret": "TOKEN",
    "--signal": "TERM",
    "--spread": "zone:1",
    "--state": "done,held,failed",
    "--stderr": "/dev/null",
    "--stdout": "/dev/null",
    "--stream": "tasks.json",
    "--then": "stay",
    "--tz": "Europe/Berlin",
    "--umask": "077",
    "--warn-signal": "USR1",
    "--where": "zone==eu",
}

# The options that an option requires.
REQUIRES = {
    "--colsep": "--each=lines",
    "--drained": "--all-workers",
    "--ignore-follows": "--date=2024-01-01",
    "--keep-order": "--array=1-2",
    "--max-fails": "--array=1-2",
    "--no-retry-on": "--retries=1",
    "--null": "--each=items",
    "--receive-each": "--array=1-2",
    "--restart": "--hold",
    "--retry-delay": "--retries=1",
    "--retry-max-delay": "--retries=1",
    "--retry-on": "--retries=1",
    "--rolling": "--all-workers",
    "--tag": "--array=1-2",
}

# All arguments, for the options of a command that fit neither its usual arguments nor the tables above.
SPECIAL_CASES = {
    ("submit", "--commands"): "--commands=lines",
    ("submit", "--drained"): "--drained --all-workers -Q spare true",
    ("submit", "--file"): "--file=pipeline.yaml",
    ("submit", "--max-running"): "--max-running=1 --array=1-2 true",
    ("submit", "--shell"): "--shell=true",
    ("submit", "--stream"): "--stream=tasks.json",
    ("status", "--outcome"): "--outcome %done",
    ("status", "--watch"): "--help",  # it never ends; test_work.py has it
    ("get", "--apply"): "--apply %done",
    ("update", "--max-running"): "--max-running=2 %held_array",
    ("migrate", "--anywhere"): "--anywhere %held",
    ("cancel", "--signal"): "--signal=TERM %running",
    ("cron set", "--every"): "--every=12h %name true",
    ("cron set", "--file"): "--file=pipeline.yaml %name --at=@yearly",
    ("cron run", "--all-workers"): "--all-workers %stored_job",
    ("cron run", "--on"): "--on=w1 %stored_job",
    ("cron run", "--max-running"): "--max-running=1 --date=2022-01-01..2024-01-01 %schedule",
    ("cron run", "--replace"): "--replace --date=2024-01-01 %schedule",
    ("retry", "--failed"): "--failed --dry-run",
    ("retry", "--from"): "--from=b %pipeline",
    ("retry", "--skip"): "--skip=a %failed_pipeline",
    ("dismiss", "--failed"): "--failed --yes",
}
# These commands share the options of "zkq submit". They are not tried again, because "zkq run" would wait for ever with
# many of them, and "zkq cron import" only converts them.
LIKE_SUBMIT = ("run", "cron import")


def list_commands(client):
    text = client.zkq("--help-all").stdout.partition("Commands:\n")[2].partition("\n\n")[0]
    commands = re.findall(r"(?m)^  (\S+(?: \S+)?)  ", text)
    return [command for command in commands if command.split()[0] not in LOCAL_COMMANDS]


def list_options(client, command):
    """Returns the pairs of an option and its placeholder, without the options that all commands have."""
    text = client.zkq(*command.split(), "--help-all").stdout.partition("\nConnection:\n")[0]
    return re.findall(r"(?m)^  (?:-., |    )(--[a-z0-9-]+)(?:=(\S+))?", text)


class Objects:
    """Creates what a command line needs, and returns its name. Each result is new, so no case depends on another."""

    def __init__(self, client):
        self.client, self.numbers = client, itertools.count()
        client.write("lines", "true\n")
        client.write("items", "a\0")
        client.write("script", "#!/bin/sh\n")
        client.write("variables", "A=b\n")
        client.write("tasks.json", json.dumps({"argv": ["true"]}) + "\n")
        client.write("crontab", "0 0 1 1 * true\n")
        client.write("schedules.yaml", "schedules:\n  applied: {at: '@yearly', command: 'true'}\n")
        client.write("pipeline.yaml", "stages:\n  a: {command: 'true'}\n  b: {after: a, command: 'true'}\n")
        client.write("failing.yaml", "stages:\n  a: {command: 'false'}\n  b: {after: a, command: 'true'}\n")
        client.zkq("queue", "create", "spare")
        client.zkq("queue", "create", "unserved")

    def name(self):
        return "n%d" % next(self.numbers)

    def done(self):
        return self.client.submit("--wait", "--return=out", "--shell", "echo text | tee out $ZKQ_RESULT_FILE")

    def array(self):
        return self.client.submit("--wait", "--array=1-2", "--return=out{}", "touch", "out{}")

    def pipeline(self):
        return self.client.submit("--wait", "pipeline.yaml")

    def failed(self):
        """The task succeeds when it is retried."""
        text = "if mkdir %s; then false; fi" % self.client.path(self.name())
        return self.client.zkq("submit", "--wait", "--shell", text, code=1).stdout.strip()

    def failed_pipeline(self):
        return self.client.zkq("submit", "--wait", "failing.yaml", code=1).stdout.strip()

    def held(self):
        return self.client.submit("--hold", "true")

    def held_array(self):
        return self.client.submit("--hold", "--array=1-2", "true")

    def waiting(self):
        return self.client.submit("-Q", "unserved", "true")

    def running(self):
        task = self.client.submit("sleep", "600")
        self.client.cluster.wait(lambda: self.client.show(task)["state"] == "running", mixed.DEADLINE_S, "the start")
        return task

    def schedule(self, *options):
        name = self.name()
        self.client.zkq("cron", "set", name, "--at=@yearly", "--tz=UTC", *options, "true")
        return name

    def stored_job(self):
        name = self.name()
        self.client.zkq("cron", "set", name, "--at=never", "--all-workers", "true")
        return name

    def backfill(self):
        name = self.schedule("--where=nowhere")
        self.client.zkq("cron", "run", name, "--date=2022-01-01..2024-01-01")
        return name

    def queue(self):
        name = self.name()
        self.client.zkq("queue", "create", name)
        return name

    def limit(self):
        name = self.name()
        self.client.zkq("limit", "set", name, "1")
        return name

    def absent_worker(self):
        name = self.name()
        self.client.zkq("worker", "drain", "--absent", name)
        return name

    def expand(self, arguments):
        return shlex.split(re.sub(r"%([a-z_]+)", lambda word: getattr(self, word[1])(), arguments))


def make_cases(old_client):
    """Yields the pairs of a command and its arguments."""
    options_of_submit = list_options(old_client, "submit")
    for command in list_commands(old_client):
        yield command, ARGUMENTS[command]
        yield command, "--json " + ARGUMENTS[command]
        for option, placeholder in list_options(old_client, command):
            if command in LIKE_SUBMIT and (option, placeholder) in options_of_submit:
                continue
            if (command, option) == ("cron set", "--here"):  # refused on purpose; see NEWS
                continue
            value = placeholder and "=" + VALUES.get(option, VALUES.get(placeholder, "word"))
            arguments = "%s%s %s %s" % (option, value, REQUIRES.get(option, ""), ARGUMENTS[command])
            yield command, SPECIAL_CASES.get((command, option), arguments)


def run_cases(client_version, server_version):
    """Returns the finished process of each case, and the requests that the server has not known."""
    with mixed.Cluster(server_version) as cluster:
        cluster.start_all()
        cluster.worker("spare", queues="spare")
        client = mixed.Client(cluster, "user", client_version, by_url=True)
        objects = Objects(client)
        results = {
            (command, arguments): client.zkq(*command.split(), *objects.expand(arguments), code=None)
            for command, arguments in make_cases(mixed.Client(cluster, "help", OLD, by_url=True))
        }
        return results, cluster.refusals()


class Options(unittest.TestCase):
    maxDiff = None

    @stories.slow
    def test_all_options(self):
        # The commands wait most of the time, so the three clusters run at once.
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            runs = {pair: pool.submit(run_cases, *pair) for pair in ((OLD, OLD), (NEW, OLD), (OLD, NEW))}
        reference, _ = runs.pop((OLD, OLD)).result()
        successes = [case for case, done in reference.items() if done.returncode == 0]
        print("%d of %d command lines succeed with the old version; the others:" % (len(successes), len(reference)))
        print("".join(done.stderr for done in reference.values() if done.returncode != 0))
        self.assertEqual({command for command, _ in successes}, set(ARGUMENTS))

        for (client_version, server_version), run in runs.items():
            with self.subTest(client=client_version, server=server_version):
                results, refusals = run.result()
                self.assertEqual(refusals, set())
                self.assertEqual({case: results[case].stderr for case in successes if results[case].returncode}, {})
