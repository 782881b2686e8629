# SPDX-License-Identifier: Apache-2.0
"""A team that keeps stored jobs in a file, for the tests of the contract in zkq-runbooks(7)."""
import concurrent.futures
import contextlib
import json
import os

from harness import stories, userdir

DEADLINE_S = 60
# The ledger gets a line when the work is done. The files in the team's directory decide when a run ends, and how.
WORK = 'while test -e "$DIR/hold"; do sleep 0.05; done; test ! -e "$DIR/fail"; echo "$ORDER $MODE" >>"$DIR/ledger"'
REFUND = {
    "description": "Refund one order",
    "parameters": {
        "ORDER": {"description": "The order number", "pattern": r"\d{1,6}"},
        "MODE": {"choices": ["preview", "apply"], "default": "preview"},
        "NOTE": {"pattern": ".*", "default": ""},
    },
    "shell": WORK,
}


def in_parallel(function, count):
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        return list(pool.map(function, range(count)))


def to_options(values):
    return ["--env=%s=%s" % pair for pair in values.items()]


class TeamCommands:
    """The commands of a userdir.Client for stored jobs."""

    def apply(self, code=0, **jobs):
        """Stores the jobs, which have no times unless they say so, and get this directory in $DIR."""
        schedules = {name: {"at": "never", **fields} for name, fields in jobs.items()}
        self.write("jobs.yaml", json.dumps({"env": {"DIR": self.directory}, "schedules": schedules}))
        return self.zkq("cron", "apply", "jobs.yaml", code=code)

    def start(self, name, *options, code=0, **values):
        """Returns the id of the new run."""
        return self.zkq("cron", "run", name, *options, *to_options(values), code=code).stdout.strip()

    def output(self, name, *options, **values):
        return self.zkq("cron", "run", "-qf", name, *options, *to_options(values)).stdout

    def refusal(self, *arguments, code=65):
        return self.zkq(*arguments, code=code).stderr

    def fail_run(self, name, *options, **values):
        """Returns the id of a run of WORK that has failed."""
        with self.marker("fail"):
            return self.start(name, "--wait", *options, code=1, **values)

    @contextlib.contextmanager
    def marker(self, name):
        self.write(name, "")
        yield
        os.remove(self.path(name))

    def ledger(self):
        return self.read("ledger").splitlines() if os.path.exists(self.path("ledger")) else []

    def task(self, task_id):
        return json.loads(self.zkq("show", "--json", task_id).stdout)["items"][0]

    def schedule(self, name):
        return json.loads(self.zkq("cron", "show", "--json", name).stdout)["items"][0]

    def open_failures(self, name):
        return [row["id"] for row in self.schedule(name).get("open_failures", [])]

    def problems(self):
        return json.loads(self.zkq("status", "--json").stdout).get("problems", [])

    def await_state(self, task_id, state):
        self.cluster.wait(lambda: self.task(task_id)["state"] == state, DEADLINE_S, "%s is %s" % (task_id, state))


class Team(TeamCommands, userdir.Client):
    pass


@contextlib.contextmanager
def start_team(workers=1):
    """Yields a Team on a new cluster, whose transaction log is checked afterwards. Only w3 has the role db."""
    with stories.Cluster() as cluster:
        cluster.dispatcher("d1")
        for number in range(1, workers + 1):
            cluster.worker("w%d" % number, 4, extra=["--label=role=%s" % ("db" if number == 3 else "web")])
        cluster.ready(workers)
        yield Team(cluster, "team")
        cluster.judge()
