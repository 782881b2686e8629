# SPDX-License-Identifier: Apache-2.0
"""The part of tests/bench/run that checks that ten times the work costs at most fifteen times as much.

Each scenario runs on a new cluster at its usual size, and at ten times that size. It counts the requests that ZooKeeper
and the store receive during an operation, and the bytes that they transfer, including those of the daemons. The counts
hardly depend on the speed or the load of the machine. --rows selects scenarios; --quick uses a fifth of the sizes.
"""
import collections
import datetime
import json
import os
import re
import resource
import subprocess
import sys
import time
import urllib.request

import realwork
import year
from arena import stories
from harness import historyfiles
from harness.httpclient import Web
from harness.zkserver import wait_until

FACTOR = 10
# The most that the counts may grow if an operation does ten times the work, and if it does the same beside more data.
LINEAR, CONSTANT = {"requests": 15, "kB": 15}, {"requests": 2, "kB": 2}
# Each step reads or writes a list that is still growing at these sizes, but has a fixed limit: the 500 tasks of a
# segment, the 400 rows of a table of runs, or the 1,000 schedules of a queue.
BOUNDED = {"requests": 15, "kB": 45}
SLACK = {"requests": 100, "kB": 100}  # for what the daemons do meanwhile
QUIET_S, QUIET_REQUESTS = 0.15, 8
PATIENCE_S = 300
NOOP = {"noop": True}
NEVER = "0 0 29 2 *"

Cost = collections.namedtuple("Cost", "counts growth_max cpu_seconds")


class Site:
    """A cluster, a user's directory, and the costs of the operations that have been measured there."""

    def __init__(self, cluster, dispatcher_options):
        self.cluster, self.costs = cluster, {}
        cluster.log_level = "info"
        cluster.dispatcher("d1", extra=dispatcher_options)
        cluster.worker("w1", 4)
        self.store = cluster.ready(1).store(twin=False)
        self.web = Web(cluster)
        self.directory = cluster.folder + "/user"
        os.mkdir(self.directory)
        self.environment = dict(
            cluster.environment, PYTHONPATH=stories.OPTIONS.build + "/python", XDG_STATE_HOME=cluster.folder
        )

    # ---- the interfaces ----

    def run(self, command, status=0, text=""):
        """Returns the output without its final newline."""
        done = subprocess.run(
            command, input=text, capture_output=True, text=True, cwd=self.directory, env=self.environment, check=False
        )
        assert done.returncode == status, (command, done.returncode, done.stderr[-2000:])
        return done.stdout.rstrip("\n")

    def shell(self, command, status=0, text=""):
        return self.run(["sh", "-c", command], status, text)

    def write(self, name, text):
        with open(os.path.join(self.directory, name), "w", encoding="utf-8") as file:
            file.write(text)

    def get(self, path, body=None, **session):
        connection = self.web.send("POST" if body else "GET", "/v1" + path, body, **session)
        response = connection.getresponse()
        body = response.read()
        connection.close()
        assert response.status == 200, (path, body[:1000])
        return body

    def count_paged(self, query):
        count, cursor = 0, ""
        while cursor is not None:
            page = json.loads(self.get("/tasks?" + query + (cursor and "&cursor=" + cursor)))
            count, cursor = count + len(page["items"]), page.get("next_cursor")
        return count

    def browse(self, pages):
        """Makes the requests of the console for the first pages of its list of jobs."""
        session = self.web.sign_in()
        for offset in range(0, 100 * pages, 100):
            request = {"scope": "all", "count": 100, "offset": offset, "max_examined": 500, "auto_history": "optional"}
            self.get("/task.list", request, **session)

    # ---- measuring ----

    def read_counts(self):
        server = self.cluster.ensemble.counters()
        with urllib.request.urlopen("http://%s/metrics" % self.store.address, timeout=60) as reply:
            metrics = reply.read().decode()

        def add_up(name):
            return sum(map(float, re.findall(r"(?m)^zkq_store_%s_total\S* (\S+)$" % name, metrics)))

        size = server["zk_response_bytes"] + server["zk_bytes_received_count"] + add_up("transferred_bytes")
        return {"requests": server["zk_packets_received"] + add_up("requests"), "kB": size / 1000}

    def settle(self):
        """Waits until the daemons have finished what an operation has caused. Returns the counts."""
        counts, deadline = self.read_counts(), time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            time.sleep(QUIET_S)
            before, counts = counts, self.read_counts()
            if counts["requests"] - before["requests"] < QUIET_REQUESTS:
                return counts
        raise TimeoutError("the daemons keep sending requests")

    def measure(self, name, action, growth_max=LINEAR):
        """Returns what action() returns."""
        before, used = self.settle(), resource.getrusage(resource.RUSAGE_CHILDREN)
        result = action()
        cpu_seconds = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - sum(used[:2])
        counts = {unit: count - before[unit] for unit, count in self.settle().items()}
        assert name not in self.costs, name
        self.costs[name] = Cost(counts, growth_max, cpu_seconds)
        return result

    def command(self, words, growth_max=LINEAR, status=0, name=None, **variables):
        """Measures a command of zkq. Each variable replaces its name in upper case, which stays in the table."""
        line = re.sub(r"\b[A-Z]+\b", lambda match: str(variables.get(match[0].lower(), match[0])), words)
        return self.measure(name or words, lambda: self.shell("zkq " + line, status), growth_max)

    def http(self, path, growth_max=LINEAR, task=""):
        self.measure("GET " + path, lambda: self.get(path.replace("ID", task)), growth_max)

    def pages(self, query, count):
        assert self.measure("all pages of " + query, lambda: self.count_paged(query)) == count

    def python(self, name, code, growth_max=LINEAR):
        program = "import zkq\nclient = zkq.Client()\n" + code
        self.measure("Python: " + name, lambda: self.run([sys.executable, "-c", program]), growth_max)

    # ---- data ----

    def finish(self, tasks):
        """Returns the ids of the tasks when they have ended."""
        ids = self.cluster.submit_many(tasks)
        self.cluster.wait(lambda: not self.cluster.live(), 600, "the tasks have ended")
        return ids


def format_days(count, age=2):
    """Returns a range for --date that ends age days ago."""
    last = datetime.datetime.now(datetime.timezone.utc).date() - datetime.timedelta(age)
    return "%s..%s" % (last - datetime.timedelta(count - 1), last)


# ---- the scenarios ----


def results(site, count):
    site.shell("zkq cron set -q daily --at 02:00 true && zkq cron run -w --date yesterday daily")
    old = site.finish([NOOP | {"name": "old"}] + [NOOP | {"name": "other"}] * (count - 3))[0]
    site.shell("zkq submit --wait --name new false", status=1)
    new = site.shell("zkq status --no-header -o id last")
    for words in "status -a", "results --ended", "usage", "status", "status -a --schedule daily", "logs daily":
        site.command(words)
    site.measure("doctor", lambda: site.shell("zkq doctor || true"))
    site.pages("scope=all", count)
    site.http("/tasks?scope=all&limit=10", CONSTANT)
    site.http("/tasks?state=done&name=old")
    site.measure("console: a fifth of the pages", lambda: site.browse(max(count // 500, 1)))
    site.python("tasks()", "client.tasks(states='done')")
    for verb in "status", "show", "wait", "logs":
        site.command(verb + " old")
        site.command(verb + " ID", CONSTANT, id=old)
    site.http("/tasks/ID", CONSTANT, old)
    site.python("task()", "client.task(%r)" % old, CONSTANT)
    site.command("--complete=0 show ol", name="completion of a name")
    site.command("--complete=0 show default.", name="completion of an id")
    site.command("show new")
    site.command("retry ID", id=new)
    site.command("submit --hold --name held true", CONSTANT)
    site.command("cancel held")
    site.shell("zkq submit --wait --name newest false", status=1)
    site.command("retry newest")


def live(site, count):
    site.shell("zkq queue pause default")
    site.write("tasks", "".join(json.dumps(NOOP | {"idempotency_key": str(key)}) + "\n" for key in range(count)))
    first = site.command("submit -q --stream - <tasks").split()[0]
    site.command("status -a")
    site.pages("scope=all", count)
    site.http("/tasks?limit=10", CONSTANT)
    site.python("tasks()", "client.tasks()")
    site.command("explain ID", id=first)
    site.command("cancel -Q default --yes --timeout=10m")


def history(site, count):
    site.shell("zkq queue set --keep-history=400d default")
    historyfiles.run_pass(site.cluster)
    space = "%s/default.%s" % (site.cluster.objects.path, historyfiles.record(site.cluster)["id"])
    ids = year.write_year(space, "default", max(count, year.SEGMENT_RECORDS))
    listed = site.command("status --history --count=0 --no-header -o id").split()
    site.pages("history=true", len(listed))
    site.measure("one page", lambda: site.get("/tasks?history=true&limit=10&cursor=" + min(listed)), CONSTANT)
    site.python("tasks(history=True)", "client.tasks(history=True)")
    site.command("usage --since=0")
    site.command("show ID", CONSTANT, id=ids[0])


def displaced(site, count):
    """The tree is too small for the results, so they move to the store."""

    def submit_array():
        return site.cluster.zkq("submit", "--wait", "--array=1-100", "true").returncode != os.EX_TEMPFAIL

    def flood():
        for _ in range(count // 100):
            wait_until(submit_array, PATIENCE_S, "the queue has room")

    first = site.shell("zkq submit -q --wait echo first")
    site.measure("run arrays of 100", flood)
    site.command("results --since=1h")
    site.command("logs ID", id=first)


def failures(site, count):
    site.measure("run tasks that fail", lambda: site.finish([{"argv": ["false"]}] * count), BOUNDED)
    site.command("status --failed")
    site.pages("scope=failed", count)
    site.command("retry --failed --shell true --wait")


def queues(site, count):
    for number in range(count):
        site.shell("zkq queue create q%d && zkq submit -Q q%d --name task%d true" % ((number,) * 3))
    site.shell("zkq cron set -q -Q q0 report --at '%s' true" % NEVER)
    for words in "status", "status -a", "status -Q q0", "show task0", "explain task0", "queue show q0", "queue list":
        site.command(words)
    site.command("usage")
    site.command("cron show report")
    site.command("--complete=0 status -Q q", name="completion of a queue")
    site.measure("doctor", lambda: site.shell("zkq doctor || true"))
    site.http("/tasks?queue=q0")
    site.http("/tasks?queue=q0&state=done", CONSTANT)
    site.pages("scope=all", count)
    site.http("/queues")


def schedules(site, count):
    entries = ["  report-%d: {at: '%s', shell: echo %d}\n" % (number, NEVER, number) for number in range(count)]
    site.write("all.yaml", "queue: default\nschedules:\n" + "".join(entries))
    site.write("one.yaml", "queue: default\nschedules:\n" + entries[0])
    site.command("cron apply -q all.yaml", BOUNDED, name="cron apply, new")
    site.command("cron apply -q all.yaml", name="cron apply, unchanged")
    site.command("cron list")
    site.command("cron export")
    site.command("--complete=0 cron show rep", name="completion of a schedule")
    site.http("/queues/default/schedules")
    site.python("schedules()", "client.schedules()")
    site.command("cron show report-0")
    site.http("/queues/default/schedules/report-0")
    site.python("schedule()", "client.schedule('report-0')")
    site.command("cron apply -q --prune one.yaml", BOUNDED)


def backfills(site, count):
    days = format_days(count)
    site.shell("zkq cron set -q good --at 02:00 true && zkq cron set -q bad --at 02:00 -- test -e $PWD/fixed")
    site.command("cron run -w --date DAYS good", BOUNDED, days=days)
    site.command("cron run -w -j 4 --date DAYS bad", BOUNDED, status=1, days=days)
    site.write("fixed", "")
    site.command("retry -w --failed --schedule bad", BOUNDED)
    dates = "import datetime\ndates = map(datetime.date.fromisoformat, %r)\n" % days.split("..")
    site.python(
        "backfill()", dates + "for run in client.schedule('good').backfill(*dates, again=True): run.wait()", BOUNDED
    )


def following(site, count):
    """A daily schedule follows an hourly one."""
    site.shell("zkq cron set -q hours --at @hourly true")
    site.shell("zkq cron set -q total --at 00:30 --follows hours@yesterday true")
    site.command("cron run -w -j 4 --date DAYS hours", BOUNDED, days=format_days(count + 2, 1))
    site.command("cron run -w -j 4 --date DAYS total", BOUNDED, days=format_days(count))
    site.command("cron show total")


def arrays(site, count):
    site.command("run --array 1-N --return 'out{}' --shell 'echo {} | tee out{}'", n=count, name="run")
    job = site.shell("zkq status --no-header -o id last").split()[0]
    for words in "get --directory got ID", "logs ID", "show ID", "results ID":
        site.command(words, id=job)
    site.http("/tasks/ID/files", task=job)
    site.http("/tasks/ID/manifest", task=job)
    site.pages("scope=all&members=true", count)
    site.python("each member()", "job = client.task(%r)\nfor i in range(%d): job.member(i + 1)" % (job, count))
    site.python("each output()", "for member in client.task(%r).members(): member.output()" % job)
    site.python("download()", "client.task(%r).download('downloaded')" % job)
    site.command("logs 'ID[1]'", CONSTANT, id=job)
    site.command("get --directory one 'ID[1]'", CONSTANT, id=job)
    site.command("run --job-time-limit 1s --array 1-N sleep 60", status=143, n=count, name="--job-time-limit")
    site.python("map()", "client.map(['echo', '{}'], range(%d)).wait()" % count)


def pipelines(site, count):
    def write(name, find_sources):
        stages = {
            "s%d" % number: {"shell": "echo >f%d" % number, "return": "f%d" % number, "after": []}
            | ({"receive": ["s%d" % one for one in sources]} if (sources := find_sources(number)) else {})
            for number in range(count)
        }
        site.write(name, json.dumps({"stages": stages}))

    width = min(count // 2, 10)
    write("wide.yaml", lambda number: [])
    write("deep.yaml", lambda number: range(max(number - 1, 0), number))
    write("layers.yaml", lambda number: range(max(number // width - 1, 0) * width, number // width * width))
    for name in "wide", "deep", "layers":
        site.command("submit -q --wait %s.yaml" % name, BOUNDED)
    for words in "show last", "logs last", "get --directory got last":
        site.command(words)
    site.command("retry -w --from s0 last", BOUNDED)
    site.write(
        "left.yaml", json.dumps({"stages": {"s%d" % n: {"shell": "echo >f", "after": []} for n in range(count)}})
    )
    site.command("submit -q --wait left.yaml", name="stages that leave files")


def trees(site, count):
    for number in range(count):
        realwork.write_text("%s/tree/%d/%d" % (site.directory, number // 100, number), 1000)
    site.command("run --send tree true")
    site.python("send", "client.run(['true'], send='tree', check=True)")
    site.command("run --send tree --return tree --shell 'find tree -type f | xargs sed -i s/^/x/'", name="change all")
    site.command("run --send tree --return copy cp -r tree copy", name="send and return")
    task = site.shell("zkq status --no-header -o id last")
    site.command("get --directory got ID", id=task)
    site.http("/tasks/ID/files", task=task)
    site.python("download()", "client.task(%r).download('downloaded')" % task)
    site.shell("zkq run --send tree false", status=1)
    site.command("retry last", name="retry, with its check of changed files")
    site.command("run --send copy --return copy --shell 'rm -r copy/*'", name="delete all")


def output(site, count):
    site.command("run -- seq -f %09.0f N", n=count * 100000, name="run")
    task = site.shell("zkq status --no-header -o id last")
    site.command("logs ID", id=task)
    site.command("logs --lines 10 ID", CONSTANT, id=task)
    site.http("/tasks/ID/output", task=task)
    site.python("output()", "client.task(%r).output()" % task)


def variables(site, count):
    site.write("env", "".join("NAME%d=value-%d\n" % (number, number) for number in range(count)))
    site.write("stages.yaml", json.dumps({"stages": {"s%d" % number: {"shell": "true"} for number in range(50)}}))
    site.command("run --env-file env stages.yaml", name="in 50 stages")
    site.command("run --env-file env --array 1-200 true", name="in an array of 200")


def executor(site, count):
    start = "with zkq.Executor(client=client) as pool:\n    "
    site.python("map()", start + "list(pool.map(abs, range(%d)))" % count)
    site.python("submit()", start + "[one.result() for one in [pool.submit(abs, n) for n in range(%d)]]" % count)


# Each has its usual size, the unit of that size, and the options of the dispatcher.
SCENARIOS = {
    "results": (results, 1000, "results"),
    "live": (live, 1500, "waiting tasks"),  # a page reads fewer segments if the queue has only two
    "history": (history, 2500, "records"),
    "displaced": (displaced, 1000, "members", "--tree-memory=1M"),
    "failures": (failures, 100, "failures"),
    "queues": (queues, 10, "queues"),
    "schedules": (schedules, 100, "schedules"),
    "backfills": (backfills, 30, "days"),
    "following": (following, 2, "days"),
    "arrays": (arrays, 100, "members"),
    "pipelines": (pipelines, 20, "stages"),
    "trees": (trees, 1000, "files"),
    "output": (output, 6, "MB"),
    "variables": (variables, 50, "variables"),
    "executor": (executor, 1000, "calls"),
}


def run_scenario(table, name, quick):
    function, size, unit, *dispatcher_options = SCENARIOS[name]
    # The options of a dispatcher are chosen for the full size.
    size = max(size // 5, min(size, 4)) if quick and not dispatcher_options else size
    costs = {}
    for count in size, FACTOR * size:
        with stories.Cluster(own_server=True) as cluster:
            site = Site(cluster, dispatcher_options)
            function(site, count)
            costs[count] = site.costs
    table.part("growth: " + name)
    table.steps(unit, costs)
    for operation, usual in costs[size].items():
        for what, slack in SLACK.items():
            counts = {count: costs[count][operation].counts[what] for count in costs}
            table.add(operation, counts, what, most=round(usual.growth_max[what] * counts[size]) + slack, counted=True)
    if name == "trees":
        python, command = (costs[count][one].cpu_seconds for one in ("Python: download()", "get --directory got ID"))
        table.add("CPU time of download(), in multiples of zkq get", python / command, most=None if quick else 3)


def growth(table, quick):
    for name in realwork.OPTIONS.get("rows", SCENARIOS):
        run_scenario(table, name, quick)
