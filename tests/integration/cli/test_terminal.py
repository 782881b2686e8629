# SPDX-License-Identifier: Apache-2.0
"""What makes the commands convenient in a terminal: names, "last", the default queue, and output at 80 columns."""
import json
import signal
import subprocess
import sys
import unittest

from harness import stories
from harness.stories import Cluster
from harness.userdir import Client

import cases  # in tests/cli

ERROR = 'ERROR: relation "orders_2026" does not exist in the schema of the reporting database, so nothing was loaded'
LAST = """
submit() { zkq submit --hold -n "$1" true >/dev/null; }
last='zkq status --no-header -o name last'
if [ "$1" ]; then eval "$1"; exit; fi
$last || echo none
id=$(submit substitution; true); $last
submit pipeline | cat; timeout 60 sh -c "$last; true" | cat
sh "$0" 'submit helper'; $last
sh "$0" '$last || echo none'
setsid -w sh "$0" 'submit elsewhere'; $last
sh "$0" 'submit background' & wait; $last
{ submit group; true; } & wait; $last
sh -c 'zkq submit --hold -n inline true; true' >/dev/null & wait; $last
setsid -w bash -c "zkq submit --hold -n cron true >/dev/null; $last"
for name in p1 p2 p3 p4 p5 p6; do (submit $name; [ "$($last)" = $name ] || echo wrong) & done; wait
"""


class Terminal(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster().__enter__()
        cls.cluster.dispatcher("d1")
        cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        for queue in "render", "sales":
            cls.cluster.zkq("queue", "create", queue)

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def setUp(self):
        self.client = Client(self.cluster, self.id())
        self.zkq, self.submit = self.client.zkq, self.client.submit

    def column(self, field, *arguments):
        return self.zkq("status", "--no-header", "-o", field, *arguments).stdout.strip()

    def on_terminal(self, *arguments, typed="", columns=80):
        environment = dict(self.cluster.environment, COLUMNS=str(columns), NO_COLOR="1")
        return cases.on_terminal(
            self.cluster.program("zkq") + list(arguments), environment, b"", typed.encode()
        ).stdout.decode()

    @stories.sanitized
    def test_name_is_the_latest_task(self):
        for word in "old", "new":
            latest = self.submit("-w", "-n", "db-backup", "--shell", "echo %s | tee $ZKQ_RESULT_FILE" % word)
        for command in ["logs"], ["get", "--result"]:
            self.assertEqual(self.zkq(*command, "db-backup").stdout, "new\n")
        for command in "show", "explain", "status", "results", "wait":
            self.assertIn(latest, self.zkq(command, "--json", "db-backup").stdout)
        self.assertIn("no such task", self.zkq("show", "db-*", code=1).stderr)
        for name in "a[1]", "a b*", "db.2.sh", "dump.tar.gz", "x":
            self.assertEqual(self.submit("--hold", "-n", name, "true"), self.column("id", name))
        self.submit("-w", "-n", "frames", "--array=1-3", "echo", "{}")
        self.assertEqual(self.zkq("logs", "frames[2]").stdout, "2\n")
        self.zkq("cron", "set", "nightly", "--at=@yearly", "-n", "other", "echo", "run")
        self.zkq("cron", "run", "-w", "nightly")
        self.assertEqual(self.zkq("logs", "nightly").stdout, "run\n")

    @stories.sanitized
    @stories.direct  # zkq web does not let a task name another submitter
    def test_ambiguous_name(self):
        self.submit("-w", "-n", "twin", "true")
        first, second = (self.submit("--hold", "-Q", queue, "-n", "twin", "true") for queue in ("sales", "render"))
        for command in ["cancel", "-y"], ["hold"], ["release"], ["update", "-p1"], ["migrate", "--to=w1"]:
            self.assertIn("several tasks have this name", self.zkq(*command, first, "twin", code=65).stderr)
        self.zkq("submit", "--after=twin", "true", code=65)
        self.zkq("hold", "-Q", "sales", "twin")
        self.assertIn("nothing was changed", self.on_terminal("cancel", "twin", typed="\n"))
        self.assertIn(second + "  cancelled", self.on_terminal("cancel", "twin", typed="y\n"))
        self.assertIn(first, self.zkq("show", self.submit("--after=twin", "true")).stdout)

        prefix = first.split(".")[2][:5]
        self.assertEqual(self.submit("--hold", "--name=" + prefix, "true"), self.column("id", prefix))
        self.assertIn("beginning of an id", self.zkq("cancel", prefix, code=65).stderr)
        self.assertEqual(self.zkq("cancel", "twin").stdout, first + "  cancelled\n")
        foreign = b'{"argv":["true"],"name":"twin","by":"colleague@desk"}'
        self.cluster.client.create("/zkq/queues/sales/inbox/t-", foreign, sequence=True)
        self.cluster.wait(lambda: not self.cluster.children("/zkq/queues/sales/inbox"), 60, "the task is accepted")
        self.assertIn("another user", self.zkq("cancel", "twin", code=65).stderr)
        self.zkq("cancel", "-u", "colleague", "twin")

        self.zkq("run", "-n", "flaky", "false", code=1)
        for _ in range(2):
            self.zkq("retry", "-w", "flaky", code=1)
        self.zkq("run", "-n", "flaky", "true")
        for command in "retry", "dismiss":
            self.assertIn("does not apply to the latest", self.zkq(command, "flaky", code=65).stderr)

    @stories.sanitized
    def test_name_after_retry(self):
        job = self.submit("-n", "parts", "--array=1-3", "--shell", "echo {}; test -e " + self.client.path("ok{}"))
        self.zkq("wait", job, code=1)
        self.client.write("ok1", "")
        for member in 1, 2, 3:
            latest = self.cluster.zkq("retry", "-w", "parts[%d]" % member).stdout.strip()
            self.assertEqual(self.column("id", "parts"), latest)
            self.assertEqual(self.zkq("logs", "parts[%d]" % member).stdout, "%d\n" % member)

        for name, options in ("single", []), ("several", ["--array=1-2"]):
            failed = self.submit("-n", name, *options, "--shell", "test -e %s && sleep 600" % self.client.path(name))
            self.zkq("wait", failed, code=1)
            self.client.write(name, "")
            self.zkq("retry", name)
            self.zkq("cancel", name)
            self.assertIn(failed, self.zkq("dismiss", name).stdout)

    def test_long_name_and_list(self):
        name = "nightly-customer-database-backup-europe-west-1"
        numbers = ",".join(map(str, range(1001, 1040, 2)))
        self.zkq("wait", self.submit("-n", name, "--array=" + numbers, "false"), code=1)
        self.assertEqual(self.column("name", name), name)
        header, first, second = self.on_terminal("status", "-q", name).splitlines()[:3]
        self.assertIn(name, first)
        self.assertEqual(header.index("STATE"), second.index("FAILED"))
        shown = self.on_terminal("show", name)
        self.assertIn(numbers, "".join(shown.split()))
        self.assertLessEqual(max(map(len, shown.splitlines())), 80, shown)

    def test_last(self):
        self.client.write("script", LAST)
        for shell in "sh", "bash":
            done = subprocess.run(
                [shell, self.client.path("script")],
                env=self.cluster.environment,
                text=True,
                capture_output=True,
                timeout=300,
                check=True,
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )
            self.assertEqual(
                done.stdout.split(),
                "none substitution pipeline helper none helper helper helper helper cron".split(),
                done.stderr,
            )

    def test_default_queue(self):
        def queue_of(*options, **variables):
            return self.zkq("submit", "--hold", *options, "true", env=variables).stdout.split(".")[0]

        def keys(*names):
            return "\n".join("digest:%s:limited-%s" % (name, "s" * 32) for name in names)

        self.client.write("conf", "[client]\nqueue = sales\n")
        self.assertEqual(queue_of(ZKQ_CONFIG="conf"), "sales")
        self.assertEqual(queue_of("--array=1-2", ZKQ_CONFIG="conf", ZKQ_QUEUE="render"), "render")
        self.assertEqual(queue_of("-Q", "default", ZKQ_QUEUE="render"), "default")
        self.assertIn("default.", self.zkq("status", "last", env={"ZKQ_CONFIG": "conf", "ZKQ_QUEUE": "render"}).stdout)
        self.zkq("cancel", env={"ZKQ_QUEUE": "render"}, code=64)
        self.assertEqual(queue_of(ZKQ_AUTH=keys("sales", "render.read")), "sales")
        self.assertEqual(queue_of(ZKQ_AUTH=keys("sales", "render")), "default")
        self.zkq("cron", "set", "report", "--at=@yearly", "true", env={"ZKQ_QUEUE": "render"})
        self.assertIn(
            "zkq cron remove -Q render report", self.zkq("cron", "set", "report", "--at=@yearly", "true").stderr
        )

    @stories.sanitized
    def test_80_columns(self):
        name = "hbase-compaction-europe"
        self.zkq("run", "-n", name, "sh", "-c", 'echo "$0" >&2; exit 2', ERROR, code=2)
        stuck = self.submit("--gpus=4", "--where=rack==r17", "true")
        self.zkq("cron", "set", name, "--at=30 2 29 2 *", "--tz=America/Los_Angeles", "true")
        table = self.on_terminal("status", "-q", "--no-header", name).split()
        self.assertEqual(self.column("name", table[0]), table[1])
        self.assertEqual(table[1], name)
        self.assertIn(ERROR, " ".join(table))
        for command in (
            ["status"],
            ["status", "--failed"],
            ["show", name],
            ["explain", stuck],
            ["doctor", "-v"],
            ["cron", "list"],
            ["cron", "show", name],
            ["queue", "show", "default"],
            ["worker", "list"],
            ["status", "-o", "id,error,name,cpu", name],
            ["submit", "--time=1", "true"],
            ["logs", "a-name-that-no-task-has"],
        ):
            for line in self.on_terminal(*command).partition("End of output")[0].splitlines():
                self.assertLessEqual(len(line), 80, line)

    def test_totals(self):
        job = self.submit("-w", "--array=1-3", sys.executable, "-c", "b'x' * ({} * 10000000)")
        members = [json.loads(line) for line in self.zkq("results", "--json", job).stdout.splitlines()]
        totals = json.loads(self.zkq("show", "--json", job).stdout)["items"][0]["job"]["totals"]
        self.assertAlmostEqual(totals["cpu_seconds"], sum(member["cpu_seconds"] for member in members))
        peak = self.column("mem", job + "[3]")
        self.assertEqual(self.column("mem", job), peak)
        self.assertIn("in total, %s peak memory" % peak, self.zkq("show", job).stdout)
        self.assertRegex(self.on_terminal("status", job, columns=160), r"CPU +PEAK MEM.*\n.* " + peak)
        partial = self.submit("--array=0,600", "sleep", "{}")
        self.zkq("wait", partial + "[0]")
        self.assertRegex(self.column("cpu", partial), "^>")
        self.zkq("cancel", partial)
