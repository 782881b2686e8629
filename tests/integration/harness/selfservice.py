# SPDX-License-Identifier: Apache-2.0
"""Fixtures for stored jobs, and for the users who may only start them; see "Self-service" in zkq-users(7)."""
import contextlib
import json

from harness.httpclient import find_operation
from harness.usersfile import UsersCase, new_token, proof

DEADLINE_S = 60
# The entries of each user's line, in addition to the lines of usersfile.USERS. "bob" is a member of the team.
ENTRIES = {
    "anna": "render/refund,render/restart,render/s-*",
    "anna@example.org": "render/refund",
    "wide": "render/*",
    "mixed": "sales,render/refund",
}
REFUND = {
    "description": "Refund one order",
    "parameters": {
        "ORDER": {"description": "The order number", "pattern": "[0-9]{6}"},
        "MODE": {"choices": ["preview", "apply"], "default": "preview"},
        "NOTE": {"pattern": ".*", "default": ""},
    },
    "env": {"DB_HOST": "hidden-host"},
    "shell": 'echo "$MODE refund of $ORDER $NOTE"',
}
RESTART = {
    "description": "Restart a service, one machine at a time",
    "parameters": {"SERVICE": {"choices": ["api", "web"]}},
    "all-workers": "true",
    "rolling": "1",
    "shell": 'echo "restarting $SERVICE on $ZKQ_WORKER"',
}


def job_path(job, *parts):
    return "/".join(("/v1/start/render", job, *parts))


class SelfServiceCase(UsersCase):
    """The queue "render" has the stored jobs "refund" and "restart", and the workers w1, w2 and so on."""

    @contextlib.contextmanager
    def serve_jobs(self, *options, workers=1):
        with self.serve(*options) as cluster:
            for number in range(1, workers + 1):
                cluster.worker("w%d" % number, slots=4, queues="render")
            self.set_entries()
            cluster.ready(workers)
            self.store(refund=REFUND, restart=RESTART)
            yield cluster

    def set_entries(self, **changes):
        """Writes the users file. An argument replaces or adds the entries of a user, or with None removes the line."""
        lines = {}
        for name, entries in {**ENTRIES, **changes}.items():
            token = self.tokens.setdefault(name, new_token())
            lines[name] = entries and "%s %s never %s" % (name, entries, proof(token))
        self.set_users(**lines)

    def store(self, **jobs):
        """Stores jobs as a member of the team. An underscore in a name stands for a hyphen."""
        schedules = {name.replace("_", "-"): {"at": "never", **job} for name, job in jobs.items()}
        with open(self.cluster.folder + "/jobs.yaml", "w", encoding="utf-8") as file:
            json.dump({"schedules": schedules}, file)
        self.run_as("bob", "cron", "apply", "-Q", "render", "jobs.yaml")

    def ask(self, who, path, body=None, status=200, **more):
        """Returns a response that has this status, unless that is None, and that agrees with openapi.json."""
        response = self.request(who, path, body, **more)
        self.assertIn(status, (None, response.status), (who, path, str(body)[:200], response.body[:500]))
        response.validate(find_operation("GET" if body is None else "POST", path))
        return response

    def start_job(self, who, job, workers=None, **env):
        """Returns the id of the new run."""
        return self.ask(who, job_path(job), {"env": env, **({"workers": workers} if workers else {})}, 201)["id"]

    def finish_job(self, who, job, workers=None, **env):
        run = self.start_job(who, job, workers, **env)
        self.cluster.result(run, DEADLINE_S)
        return run

    def retry(self, run, *options, who="bob"):
        """Returns the id of the retry, once that has ended."""
        retry = self.run_as(who, "retry", run, *options).split()[-1]
        self.cluster.result(retry, DEADLINE_S)
        return retry

    def output(self, who, job, run, query=""):
        return self.ask(who, job_path(job, "runs", run, "output") + query).body.decode()

    def list_runs(self, who, job):
        return {run["id"]: run for run in self.ask(who, job_path(job, "runs"))["items"]}

    def list_tasks(self, **selector):
        """Returns the tasks and jobs of the queue as the team sees them."""
        selector = {"queue": "render", "scope": "all", "earlier_tries": True, **selector}
        return self.ask("bob", "/v1/task.list", selector)["items"]

    def await_file(self, name):
        """Returns a shell command that ends once create_file() has been called."""
        return "until test -e %s/%s; do sleep 0.1; done" % (self.cluster.folder, name)

    def create_file(self, name):
        open(self.cluster.folder + "/" + name, "wb").close()
