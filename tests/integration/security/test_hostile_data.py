#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Text and JSON in the tree are not trusted: no string forges output, and no nesting makes a record unreadable."""
import concurrent.futures
import contextlib
import json
import re
import subprocess
import unittest

from kazoo.exceptions import NoChildrenForEphemeralsError, NoNodeError
from kazoo.security import CREATOR_ALL_ACL

from harness import stories
from harness.httpclient import serve
from harness.stories import QUEUE, Cluster

# The second is valid in more members, and in the name of a znode.
HOSTILE = "a\nFORGED\rFORGED\x1b[2J\x9b\x07\u202e;b", "a\u2028FORGED\u202e\u2066;b"
# A forged line, a proposed command that would run another one, or a control character.
FORGED = re.compile("^FORGED|zkq [a-z]+ [^':;]*FORGED[^' ]*;b|[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u202e\u2066]")
COPY = "/copy"


def plant(value, member, text, name=None):
    """Returns a copy of value in which text replaces each string below a member with that name, or is added to that
    object."""
    if isinstance(value, list):
        return [plant(item, member, text, name) for item in value]
    if isinstance(value, dict):
        copy = {key: plant(item, member, text, key) for key, item in value.items()}
        return {**copy, text: next(iter(copy.values()), text)} if name == member else copy
    return text if isinstance(value, str) and name == member else value


def list_members(value):
    """Returns the names of the members that are not numbers, at any depth."""
    if isinstance(value, dict):
        return {key for key, item in value.items() if not isinstance(item, (int, float))} | list_members(
            list(value.values())
        )
    return set().union(*map(list_members, value)) if isinstance(value, list) else set()


def nested(depth):
    return "[" * depth + "]" * depth


class Text(unittest.TestCase):
    def populate(self, cluster):
        """Creates every kind of record, and returns the ids of the tasks."""
        cluster.dispatcher("d1")
        cluster.worker("w1", 4, extra=["--label=zone=a"])
        cluster.ready(1).store()
        for command in (
            ("queue", "create", "--notify=mailto:a", "other"),
            ("queue", "pause", "--reason=r", "other"),
            ("limit", "set", "db", "3"),
            ("cron", "set", "nightly", "--at=02:30", "--env=A=b", "--", "true"),
            ("cron", "pause", "--reason=r", "nightly"),
        ):
            self.assertEqual(cluster.zkq(*command).returncode, 0, command)
        ended = [
            *cluster.submit("--name=n", "--shell=echo error >&2; exit 3"),
            *cluster.submit("--array=1-2", "false"),
            *cluster.submit("true"),
            *cluster.zkq("cron", "run", "nightly").stdout.split(),
        ]
        cluster.zkq("wait", *ended)
        live = [
            *cluster.submit("sleep", "600"),
            *cluster.submit("--hold", "--limit=db:1", "--group=g", "--env=A=b", "true"),
            *cluster.submit("--where=zone==b", "--array=1-2", "true"),
            *cluster.submit("--retries=1", "--retry-delay=1h", "false"),
        ]
        cluster.wait(
            lambda: cluster.claims()
            and any(map(cluster.size, (QUEUE + "/retry/" + segment for segment in cluster.children(QUEUE + "/retry")))),
            60,
            "the attempts",
        )
        self.assertEqual(cluster.zkq("worker", "drain", "--reason=r", "w1").returncode, 0)
        return ended + live

    def copy_tree(self, cluster, path=""):
        """Copies the tree to where no daemon repairs it. Yields the path and the data of each copy."""
        try:
            data, stat = cluster.client.get(stories.ROOT + path)
        except NoNodeError:
            return
        cluster.client.create(COPY + path, data, ephemeral=bool(stat.ephemeralOwner))
        yield COPY + path, data
        for child in cluster.children(stories.ROOT + path):
            yield from self.copy_tree(cluster, path + "/" + child)

    def run_zkq(self, cluster, *arguments):
        done = subprocess.run(
            [*cluster.program("zkq"), *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=120,
            env={**cluster.environment, "ZKQ_ROOT": COPY},
            cwd=cluster.folder,
            check=False,
        )
        self.assertGreaterEqual(done.returncode, 0, (arguments, done.stderr))
        return (done.stdout + done.stderr).decode()

    def check_commands(self, cluster, ids):
        """Returns how many commands have printed the hostile text."""
        commands = [
            *map(
                str.split,
                (
                    "status",
                    "status --all -v",
                    "status --failed",
                    "results -Q default -o id,name,state,worker,reason",
                    "worker list --all",
                    "worker show w1",
                    "queue list",
                    "queue show default",
                    "queue show other",
                    "cron list",
                    "cron show nightly",
                    "limit list",
                    "ping --timeout=1s",
                    "doctor -v --dry-run",
                    "admin fsck",
                    "cancel --dry-run -Q default",
                    "retry --dry-run --failed",
                    "status --all --json",
                ),
            ),
            ["show", "-v", *ids],
            ["explain", *ids],
            ["wait", "--timeout=1s", *ids],
            *(
                ["--complete=0", *words, ""]
                for words in (["show"], ["worker", "show"], ["cron", "show"], ["queue", "show"])
            ),
        ]
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            outputs = list(pool.map(lambda command: self.run_zkq(cluster, *command), commands))
        for command, output in zip(commands, outputs):
            self.assertEqual([line for line in output.split("\n") if FORGED.search(line)], [], command)
        return sum("FORGED" in output for output in outputs)

    def test_no_string_forges_output(self):
        with Cluster() as cluster:
            ids = self.populate(cluster)
            znodes = dict(self.copy_tree(cluster))
            records = {
                path: json.loads(data) for path, data in znodes.items() if data[:1] in (b"{", b"[") and path != COPY
            }
            members = sorted(list_members(list(records.values())) - {"tail"})  # that is output, which has lines

            def write(changed):
                transaction = cluster.client.transaction()
                for path, record in changed.items():
                    transaction.set_data(path, json.dumps(record).encode())
                transaction.commit()

            def find_invalid():
                return {item["path"] for item in json.loads(self.run_zkq(cluster, "admin", "fsck", "--json"))["items"]}

            # Each member gets the worst text that leaves its record valid, so that all of them are still printed.
            for member in members:
                changed = records
                for text in HOSTILE:
                    changed = {
                        path: new for path in changed if (new := plant(records[path], member, text)) != records[path]
                    }
                    write(changed)
                    invalid = find_invalid() if changed else set()
                    records.update((path, changed.pop(path)) for path in changed.keys() - invalid)
                write({path: records[path] for path in changed})
            self.assertGreater(self.check_commands(cluster, ids), 10)

            # Now the records become invalid and get foreign children, and the messages about them are printed.
            for member in members:
                records = {path: plant(record, member, HOSTILE[0]) for path, record in records.items()}
            write(records)
            for path in znodes:
                with contextlib.suppress(NoChildrenForEphemeralsError):
                    cluster.client.create(path + "/" + HOSTILE[1], HOSTILE[0].encode())
            self.assertGreater(self.check_commands(cluster, ids), 1)

    def test_daemon_with_an_old_key(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            (name,) = cluster.ready(0).candidates()
            record = dict(cluster.record(stories.ROOT + "/candidates/" + name), name=HOSTILE[0], keys="admin:00000000")
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "w", encoding="ascii").close()
            self.run_zkq(cluster, "admin", "init")
            with open(cluster.folder + "/keys/admin", encoding="ascii") as file:
                cluster.client.add_auth(*re.search(r"(?m)^(digest):(.*)", file.read()).groups())
            cluster.client.create(
                COPY + "/candidates/" + name, json.dumps(record).encode(), CREATOR_ALL_ACL, ephemeral=True
            )
            self.assertIn("not by dispatcher a\\x0aFORGED", self.run_zkq(cluster, "admin", "key"))


class Depth(unittest.TestCase):
    def test_accepted_json_stays_readable(self):
        with serve() as (cluster, web):
            depths = 30, 31, 32, 46, 47, 48, 2045, 2046, 2047, 50000
            for depth in depths:
                task = '{"argv":["false"],"name":"n%d","lineage":{"x":%s}}' % (depth, nested(depth - 1))
                cluster.client.create(QUEUE + "/inbox/t", task.encode(), sequence=True)
                web("POST", "/v1/task.submit", '{"tasks":[%s]}' % task, status=None)
            cluster.wait(lambda: not cluster.size(QUEUE + "/inbox") and not cluster.live(), 60, "all tasks have ended")
            items = json.loads(cluster.zkq("status", "--all", "--json").stdout)["items"]
            shown = json.loads(cluster.zkq("show", "--json", *(item["id"] for item in items)).stdout)["items"]
            self.assertEqual(
                sorted(item["name"] for item in shown if item.get("exit") == 1), ["n30", "n30", "n31", "n31"]
            )  # from the inbox and over HTTP
            self.assertEqual(
                sum("nested more than 32 levels" in str(item.get("reason")) for item in shown), len(depths) - 2
            )
            for command in ("admin", "fsck"), ("admin", "export"), ("retry", "--name=n31", "--failed"):
                done = cluster.zkq(*command)
                self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            self.assertIn(
                "nested more than 48", str(web("POST", "/v1/task.list", '{"x":%s}' % nested(48), 400)["error"])
            )
