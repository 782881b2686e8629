# SPDX-License-Identifier: Apache-2.0
"""Hook commands of tasks, queues and schedules, and the tasks that notifications become."""
import base64
import json
import socket
import unittest

from harness import stories
from harness.stories import QUEUE, Cluster, Ledger


def hash_class(text):
    """Returns the name of a class, like text_hash() in src/codec/hash.c."""
    value = 0xCBF29CE484222325
    for byte in text:
        value = (value ^ byte) * 0x100000001B3 % 2**64
    for shift, factor in (30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB), (31, 1):
        value = (value ^ value >> shift) * factor % 2**64
    return "%016x" % value


def record_event(ledger):
    """A hook command that appends its variables and its standard input to the ledger, as one line."""
    return 'echo "$ZKQ_HOOK_ID $ZKQ_HOOK_NAME $ZKQ_HOOK_STATE $ZKQ_ID $(cat | base64 -w0)" >> ' + ledger.path


class Hooks(unittest.TestCase):
    def events(self, cluster, ledger, count):
        """Waits for count hook commands; returns {name of the task: (id of the hook task, event)}."""
        cluster.wait(lambda: len(ledger.lines()) >= count, 30, "%d hooks" % count)
        found = {}
        for task_id, name, state, hook_id, data in ledger.lines():
            event = json.loads(base64.b64decode(data))
            self.assertEqual(
                (event["event"], event["id"], event["name"], event["state"]), ("ended", task_id, name, state)
            )
            self.assertNotIn(name, found)
            found[name] = hook_id, event
        return found

    def test_descriptions_are_displayed(self):
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            with open(cluster.folder + "/p.yaml", "w", encoding="ascii") as file:
                file.write(
                    "name: job\ndescription: Loads the orders\n"
                    "stages:\n  a: {command: 'true', description: Reads them}\n  b: {command: 'true'}\n"
                )
            options = "--on-end=" + record_event(ledger), "--at=@yearly", "--tz=UTC"
            self.assertEqual(cluster.zkq("cron", "set", "job", *options, "--file", file.name).returncode, 0)
            self.assertEqual(cluster.zkq("cron", "run", "job").returncode, 0)
            cluster.submit("--name=task", "--description=Copies the logs", options[0], "true")
            found = self.events(cluster, ledger, 2)
            for name, texts in ("task", ["Copies the logs"]), ("job", ["Loads the orders", "Reads them"]):
                event = found[name][1]
                self.assertEqual(event["description"], texts[0])
                for text in texts:
                    self.assertIn(text, cluster.zkq("show", event["id"]).stdout)
            self.assertIn("description: Loads the orders", cluster.zkq("cron", "show", "job").stdout)

    @stories.short
    def test_hook_commands_run(self):
        """One task kills the leader as it fails. The others end in a paused queue, which also limits its running
        tasks."""
        with Cluster() as cluster:
            ledger = Ledger(cluster.folder)
            hook = record_event(ledger)
            cluster.dispatcher("d1")
            cluster.worker("w1", 2)
            cluster.ready(1)
            cluster.submit(
                "--name=killer",
                "--on-fail=" + hook,
                "--shell=echo last words; echo 42 >$ZKQ_RESULT_FILE; kill -9 %d; exit 3" % cluster.leader_pid(),
            )
            hook_id, event = self.events(cluster, ledger, 1)["killer"]
            self.assertEqual(
                (event["exit"], event["tail"], event["result"], "task" in event), (3, "last words\n", "42\n", False)
            )
            self.assertEqual(cluster.result(hook_id)["state"], "done")
            self.assertIn("Hook of   " + event["id"], cluster.zkq("show", hook_id).stdout)

            self.assertEqual(
                cluster.zkq("queue", "set", "--max-running=1", "--on-end=" + hook, "default").returncode, 0
            )
            self.assertIn("on_end=echo", cluster.zkq("queue", "show", "default").stdout)
            cluster.submit("--name=good", "true")
            cluster.submit("--name=slow", "--time-limit=100ms", "sleep", "60")
            found = self.events(cluster, ledger, 3)
            self.assertEqual((found["good"][1]["state"], found["slow"][1]["state"]), ("done", "timeout"))

            self.assertEqual(cluster.zkq("queue", "pause", "default").returncode, 0)
            (cancelled,) = cluster.submit("--name=cancelled", "--hold", "true")
            self.assertEqual(cluster.zkq("cancel", cancelled).returncode, 0)
            cluster.submit("--name=late", "--hold", "--start-by=1s", "--where=gpu", "true")
            self.assertEqual(self.events(cluster, ledger, 4)["late"][1]["state"], "expired")

            self.assertEqual(cluster.zkq("queue", "set", "--on-end=", "default").returncode, 0)
            self.assertNotIn("on_end", cluster.zkq("queue", "show", "default").stdout)
            cluster.wait_ended(9, 30)
            self.assertEqual((cluster.live(), cluster.children(QUEUE + "/hooks"), len(ledger.lines())), ([], [], 4))
            cluster.judge()

    def test_notifications_and_the_limit(self):
        """A hanging delivery leaves the limit to other tasks, and nothing else can run in its class."""
        with Cluster() as cluster, socket.create_server(("127.0.0.1", 0)) as webhook:
            cluster.dispatcher("d1")
            cluster.worker("w1", 3)
            cluster.ready(1)
            webhook.settimeout(60)
            url = "http://127.0.0.1:%d/" % webhook.getsockname()[1]
            self.assertEqual(cluster.zkq("queue", "set", "default", "--max-running=1").returncode, 0)
            cluster.submit("--notify=" + url, "false")
            with webhook.accept()[0]:
                self.assertEqual(cluster.zkq("run", "--timeout=50s", "true").returncode, 0)
                (kind,) = (
                    name
                    for name in cluster.children(QUEUE + "/classes")
                    if cluster.record(QUEUE + "/classes/" + name).get("notification")
                )
                segment = max(cluster.children(QUEUE + "/tasks"), key=int)
                real = {"v": 1, "argv": ["zkq", "notify", url], "name": "notify", "hook_of": "x", "stdin": "{}"}
                for number, change in enumerate(
                    (
                        {"argv": ["true"]},
                        {"argv": ["zkq", "notify", url, "--config=/dev/tty"]},
                        {"hook_of": None},
                        {"cwd": "/tmp"},
                        {"env": {"A": "b"}},
                        {"stdout": "/dev/null"},
                        {"restart": "always"},
                        {"on_end": "true"},
                        {"return": ["*"]},
                    )
                ):
                    task = {key: value for key, value in {**real, **change}.items() if value}
                    token = "a" * 11 + "abcdefghjk"[number]
                    cluster.client.create(
                        "%s/tasks/%s/5.%s.-.%s-" % (QUEUE, segment, kind, token),
                        json.dumps(task).encode(),
                        sequence=True,
                    )
                    shown = cluster.zkq("wait", "--json", "--timeout=50s", "default.%s.%s" % (segment, token)).stdout
                    self.assertIn("reserved for the notifications", shown, change)

    def test_forged_classes_do_not_pass_the_limit(self):
        """The creator of a class can show the leader a record that the workers do not see."""
        with Cluster() as cluster:
            first = cluster.dispatcher("d1")
            cluster.ready(0)
            first.terminate()
            self.assertEqual(cluster.zkq("queue", "set", "default", "--max-running=1").returncode, 0)
            (blocker,) = cluster.submit("--priority=9", "sleep", "600")
            segment = blocker.split(".")[1]

            def forge(token, limit):
                text = b'{"v":1,"mode":"exclusive","on_lost":"requeue","crash_limit":%d,%s"notification":true}' % (
                    limit,
                    b'"hook":true,' if limit == 5 else b"",
                )
                cluster.client.create("%s/classes/%s" % (QUEUE, hash_class(text)), text)
                cluster.client.create(
                    "%s/tasks/%s/5.%s.-.%s-" % (QUEUE, segment, hash_class(text), token),
                    b'{"argv":["true"]}',
                    sequence=True,
                )
                return "default.%s.%s" % (segment, token)

            variant, real = forge("a" * 12, 6), forge("b" * 12, 5)
            (submitted,) = cluster.submit("--stream=-", text='{"argv":["true"],"hook_of":"x"}\n')
            cluster.client.create(QUEUE + "/inbox/t", b'{"argv":["true"],"hook_of":"x"}', sequence=True)
            cluster.dispatcher("d2")  # a new leader reads the classes before it moves a task
            cluster.wait(lambda: not cluster.size(QUEUE + "/inbox"), 60, "the task is moved")
            for name in cluster.children(QUEUE + "/classes"):
                if cluster.record(QUEUE + "/classes/" + name).get("notification"):
                    cluster.client.set(QUEUE + "/classes/" + name, b"")
            cluster.worker("w1", 8)
            self.assertIn("reserved for the notifications", cluster.zkq("wait", "--json", "--timeout=50s", real).stdout)
            shown = json.loads(cluster.zkq("show", "--json", variant, submitted).stdout)["items"]
            self.assertEqual([item["state"] for item in shown], ["waiting"] * 2)
            self.assertEqual(len(cluster.live()), 4)

    def test_notification_tasks(self):
        """No worker serves the queue, so its tasks expire and the hook tasks stay for inspection."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.ready(0)
            self.assertEqual(cluster.zkq("queue", "create", "--notify=ops@example.org", "other").returncode, 64)
            self.assertEqual(cluster.zkq("queue", "create", "--notify=mailto:ops", "other").returncode, 0)
            (task,) = cluster.submit(
                "--queue=other", "--start-by=1s", "--cpus=64", "--notify=mailto:ops", "--notify=https://host/x", "true"
            )

            def waiting():
                items = json.loads(cluster.zkq("status", "--json", "--name=notify").stdout)["items"]
                return len(items) == 2 and [item["id"] for item in items]

            shown = cluster.zkq("show", *cluster.wait(waiting, 30, "two hook tasks")).stdout
            for text, count in (
                ("zkq notify mailto:ops", 1),
                ("zkq notify https://host/...", 1),
                ("Hook of   " + task, 2),
                ("CPUs", 0),
            ):
                self.assertEqual(shown.count(text), count, shown)
            self.assertEqual(cluster.zkq("admin", "fsck").returncode, 0)
            self.assertEqual(cluster.zkq("queue", "remove", "--force", "other").returncode, 0)
