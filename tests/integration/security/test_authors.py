# SPDX-License-Identifier: Apache-2.0
"""The submitter is the caller, whatever a request claims, and reports keep people apart."""
import copy
import itertools
import json

from kazoo.exceptions import NoNodeError

from harness import stories
from harness.httpclient import Web
from harness.stories import schema
from harness.usersfile import UsersCase, new_token, proof
from security.test_users import read_methods

FOREIGN = "mallory"
CALLER = "ops"
FORGED_LINEAGE = {"person": FOREIGN, "person_of": CALLER, "kept": [{"numbers": "0", "by": FOREIGN}]}
CLAIMS = {"by": FOREIGN}, {"lineage": FORGED_LINEAGE}, {"job_shared": {"by": FOREIGN}}
AUTHOR_MEMBERS = {"by", "submitter", "person", "cancelled_by"}
# These keep a copy of a request, from which a later request makes a task again. That task is examined in its turn.
COPIES = {"given", "options", "corrections"}

TASK = {"argv": ["true"]}
LAYERS = {"defaults": [{"retries": 1}], "options": {"retries": 2}}
PIPELINE = {"defaults": [{"retries": 1}], "tasks": [{"label": "a", **TASK}]}
NUMBERED = {"stages": [{"numbers": "0", "task": TASK}], "shared": {}}
SCHEDULE = {"name": "$new", "times": "0 0 1 1 *"}
# Valid requests for each method that changes something. Authors.resolve() replaces the words that begin with $.
REQUESTS = {
    "job.submit": [{"job": {**PIPELINE, **LAYERS}}, {"job": NUMBERED}],
    "limit.remove": [{"name": "$limit"}],
    "limit.set": [{"name": "$new", "max": 1}],
    "queue.create": [{"queue": "$new"}],
    "queue.pause": [{"queue": "sales"}],
    "queue.remove": [{"queue": "$queue"}],
    "queue.resume": [{"queue": "sales"}],
    "queue.set": [{"queue": "sales", "weight": 2}],
    "schedule.pause": [{"name": "$schedule"}],
    "schedule.remove": [{"name": "$schedule"}],
    "schedule.resume": [{"name": "$schedule"}],
    "schedule.run": [{"name": "$schedule"}],
    "schedule.set": [
        {**SCHEDULE, "task": TASK, "options": {"retries": 1}},
        {**SCHEDULE, "job": PIPELINE, "options": {"retries": 1}},
        {**SCHEDULE, "job": NUMBERED},
    ],
    "task.cancel": [{"ids": ["$task"]}],
    "task.dismiss": [{"ids": ["$ended_task"]}],
    "task.hold": [{"ids": ["$task"]}],
    "task.migrate": [{"ids": ["$task"], "anywhere": True}],
    "task.release": [{"ids": ["$task"]}],
    "task.retry": [
        {"ids": ["$ended_task"], "changes": {"retries": 1}},
        {"ids": ["$ended_task"], "definitions": {"$same": TASK}},
        {"ids": ["$ended_job"], "changes": {"retries": 1}},
        {"ids": ["$ended_job"], "job": PIPELINE},
        {"ids": ["$ended_numbered_job"], "job": NUMBERED},
    ],
    "task.signal": [{"ids": ["$task"], "signal": "USR1"}],
    "task.submit": [{"tasks": [TASK]}, {"tasks": [TASK], **LAYERS}],
    "task.update": [{"ids": ["$task"], "priority": 1}],
    "worker.drain": [{"workers": ["w1"]}],
    "worker.resume": [{"workers": ["w1"]}],
}
# These need a store or a lost worker, and store no author.
WITHOUT_AUTHOR = {"input.put", "store.prune", "worker.remove"}


def plant(value, claim):
    """Yields each copy of a value in which one object has the claim, as an object and as JSON text."""
    if isinstance(value, dict):
        yield {**value, **claim}
        yield json.dumps({**value, **claim})
    if isinstance(value, (dict, list)):
        for key in value if isinstance(value, dict) else range(len(value)):
            for planted in plant(value[key], claim):
                changed = copy.copy(value)
                changed[key] = planted
                yield changed


def find_authors(value, place):
    """Yields the place and the name of each author in a JSON value."""
    if isinstance(value, list):
        for element in value:
            yield from find_authors(element, place)
    elif isinstance(value, dict):
        for key, member in value.items():
            if key in AUTHOR_MEMBERS:
                yield place + " " + key, member
            elif key not in COPIES:
                yield from find_authors(member, place + " " + key)


@stories.direct
class Authors(UsersCase):
    def call(self, method, **request):
        response = self.request(CALLER, "/v1/" + method, request)
        self.assertEqual(response.status, 200, (method, request, response.body))
        return response

    def create(self, kind):
        """Creates an object, and returns its name or id."""
        name = "n%d" % next(self.numbers)
        if kind == "limit":
            self.call("limit.set", name=name, max=1)
        elif kind == "queue":
            self.call("queue.create", queue=name)
        elif kind == "schedule":
            self.call("schedule.set", name=name, times=SCHEDULE["times"], task=TASK)
        elif kind.endswith("task"):
            name = self.call("task.submit", tasks=[TASK])["items"][0]["id"]
        elif kind.endswith("job"):
            name = self.call("job.submit", job=NUMBERED if "numbered" in kind else PIPELINE)["id"]
        if kind.startswith("ended"):
            self.call("task.cancel", ids=[name])
            self.cluster.result(name)
        return name

    def resolve(self, request):
        text = json.dumps(request)
        for kind in "new", "limit", "queue", "schedule", "task", "ended_task", "ended_job", "ended_numbered_job":
            if "$" + kind in text:
                name = self.create(kind)
                text = text.replace("$" + kind, name).replace("$same", name)
        return json.loads(text)

    def list_authors(self, path):
        """Like find_authors(), for a znode and its descendants."""
        try:
            data, children = self.cluster.client.get(path)[0], self.cluster.client.get_children(path)
        except NoNodeError:
            return
        for line in (data or b"").splitlines():
            if line.startswith(b"{"):
                yield from find_authors(json.loads(line), path)
        for child in children:
            yield from self.list_authors(path + "/" + child)

    def test_no_request_names_another_author(self):
        served = {name for name, reads in read_methods().items() if not reads and "/" + name in schema.SPEC["paths"]}
        self.assertEqual(served - WITHOUT_AUTHOR, set(REQUESTS))
        self.numbers = itertools.count()
        with self.serve() as cluster:
            cluster.worker("w1", queues="render")
            cluster.ready(1)
            accepted = set()
            for method, requests in REQUESTS.items():
                for request in requests:
                    reply = self.call(method, **self.resolve(request))
                    if method == "task.retry":
                        self.assertNotIn("error", reply["items"][0], request)
                    for planted in (one for claim in CLAIMS for one in plant(request, claim) if isinstance(one, dict)):
                        planted = self.resolve(planted)
                        if self.request(CALLER, "/v1/" + method, planted).status != 200:
                            continue
                        accepted.add(method)
                        if method == "schedule.set":
                            self.call("schedule.run", name=planted["name"])
            self.assertEqual(accepted, {"job.submit", "schedule.set", "task.retry", "task.submit"})
            # Only libzkq takes single tasks as text.
            cluster.submit_many([{**TASK, **claim} for claim in CLAIMS[:2]])

            authors = list(self.list_authors(self.root))
            self.assertGreater(sum(name == CALLER for _, name in authors), 100)
            self.assertFalse([place for place, name in authors if name == FOREIGN])

    def test_reports_keep_people_apart(self):
        """Each task is charged to the person who has started it, and a search for that person finds the same tasks."""
        with self.serve("--behind-proxy", "--allow-host=localhost") as cluster:
            self.tokens["twin"] = new_token()
            self.set_users(twin="alice@o'neil.example render never " + proof(self.tokens["twin"]))
            cluster.worker("w1", queues="render")
            cluster.ready(1)
            failed = self.run_as("alice", "submit", "false")
            cluster.result(failed)
            self.run_as("alice", "cancel", self.hold_task("alice"))
            self.run_as("twin", "retry", failed)
            self.run_as("twin", "submit", "--array=1-2", "true")
            self.run_as("alice", "cron", "set", "yearly", "--at=0 0 1 1 *", "--array=1-4", "true")
            self.run_as("bob", "cron", "run", "yearly")

            key = "digest:" + self.secret("render")
            # The header of a proxy names the person only if there is no users file.
            plain = Web(cluster, "--allow-actions", "--behind-proxy", "--allow-host=localhost")
            for web, name in (plain, "ben"), (plain, "carla@example.org"), (self.web, "bob"):
                web("POST", "/v1/queues/render/tasks", TASK, 201, **web.sign_in(key), X_Forwarded_User=name)
            for host in "desk", "laptop":
                body = "C 0 %s\n" % json.dumps({"queue": "render", "tasks": [TASK]})
                self.request(key, "/v1/calls/task.submit", body, Zkq_User="dora@" + host)
            cluster.wait(lambda: not cluster.live("render"), 60, "all tasks have ended")

            expected = {"alice@example.org": 2, "alice@o'neil.example": 3, "bob": 4}
            expected.update({"ben": 1, "carla@example.org": 1, "dora": 2, "render": 1})
            self.assertEqual(
                {row["key"]: row["tasks"] for row in self.call("cluster.usage", by="user")["groups"]}, expected
            )
            expected["render"] += 2  # a search for the key also finds the people who have used it
            for name, count in expected.items():
                found = self.call("task.list", scope="all", members=True, submitter=name)["items"]
                self.assertEqual(len(found), count, name)
