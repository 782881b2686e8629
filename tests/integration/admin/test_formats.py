# SPDX-License-Identifier: Apache-2.0
"""Trees and exports of an unsupported format."""
import json
import unittest

from harness import stories


class Format(unittest.TestCase):
    """A tree or an export of a lower or a higher format is rejected with one message, and nothing is written."""

    @staticmethod
    def message(what, cluster, found):
        root = "".join(cluster.ensemble.connect_string.partition("/")[1:]) + cluster.root  # includes the chroot
        return (
            "%s %s has format %d, but this version of zkq supports only format 2; "
            "use a version that supports format %d" % (what, root, found, found)
        )

    @staticmethod
    def commands(task, folder):
        """Every command that uses the tree."""
        keys = " --auth-file=" + folder + "/keys"
        return [
            line.split()
            for line in (
                "submit true",
                "submit --stream=" + folder + "/tasks",
                "run true",
                "status",
                "status " + task,
                "show " + task,
                "explain " + task,
                "logs " + task,
                "wait " + task,
                "cancel " + task,
                "update --priority=9 " + task,
                "hold " + task,
                "release " + task,
                "migrate --to=w1 " + task,
                "retry " + task,
                "results " + task,
                "cron set nightly --at=@daily true",
                "cron list",
                "cron show nightly",
                "cron run nightly",
                "cron pause nightly",
                "cron resume nightly",
                "cron remove nightly",
                "cron export",
                "cron apply " + folder + "/schedules",
                "dismiss " + task,
                "worker list",
                "worker drain w1",
                "worker resume w1",
                "queue list",
                "queue show default",
                "queue create other",
                "queue pause default",
                "queue resume default",
                "queue set default --weight=2",
                "queue remove default",
                "limit list",
                "limit set db 1",
                "limit remove db",
                "prune",
                "ping",
                "doctor",
                "admin init" + keys,
                "admin secure" + keys,
                "admin key" + keys,
                "admin export",
                "admin fsck",
                "admin reset-store",
                "admin fsck --repair",
                "admin import --file=" + folder + "/export",
            )
        ]

    def snapshot(self, cluster, path):
        """Data and metadata of every znode at and below path."""
        znodes = {path: cluster.client.get(path)}
        for name in cluster.client.get_children(path):
            znodes.update(self.snapshot(cluster, path + "/" + name))
        return znodes

    def check_tree(self, cluster, task, found):
        message = self.message("the tree at", cluster, found)
        before = self.snapshot(cluster, cluster.root)
        for daemon in cluster.dispatcher("d%d" % found), cluster.worker("w%d" % found):
            daemon.expected = True
            self.assertEqual(daemon.process.wait(60), 78, daemon.log())
            self.assertIn(message, daemon.log())
        wrong = []
        for arguments in self.commands(task, cluster.folder):
            done = cluster.zkq(*arguments)
            # These two reserve the other exit statuses for the task.
            if done.returncode != (125 if arguments[0] in ("run", "wait") else 78) or message not in done.stderr:
                wrong.append("zkq %s: exit %d: %s" % (" ".join(arguments), done.returncode, done.stderr))
        self.assertFalse(wrong, "\n" + "\n".join(wrong))
        self.assertEqual(self.snapshot(cluster, cluster.root), before)

    def check_export(self, cluster, export, root, found):
        lines = [json.loads(line) for line in export.splitlines()]
        next(line for line in lines if line.get("path") == "")["data"] = root
        target = cluster.root + "-imported"
        text = "".join(json.dumps(line) + "\n" for line in lines)
        done = cluster.zkq("admin", "import", "--root=" + target, text=text)
        self.assertEqual(done.returncode, 78, done.stderr)
        self.assertIn(self.message("the export of", cluster, found), done.stderr)
        self.assertIsNone(cluster.client.exists(target))

    def test_unsupported_format_is_refused(self):
        with stories.Cluster() as cluster:
            dispatcher = cluster.dispatcher("d0")
            cluster.ready(0)
            (task,) = cluster.submit("true")
            for arguments in ("limit set db 2", "cron set nightly --at=@yearly true"):
                self.assertEqual(cluster.zkq(*arguments.split()).returncode, 0, arguments)
            dispatcher.expected = True
            dispatcher.process.terminate()
            dispatcher.process.wait(60)
            cluster.wait(lambda: not cluster.children(cluster.root + "/candidates"), 60, "the dispatcher has left")
            done = cluster.zkq("admin", "init", "--keep-tree", "--auth-file=" + cluster.folder + "/keys")
            self.assertEqual(done.returncode, 0, done.stderr)
            export = cluster.zkq("admin", "export").stdout
            for name, text in ("export", export), ("tasks", '{"argv":["true"]}\n'), ("schedules", "schedules: {}"):
                with open(cluster.folder + "/" + name, "w", encoding="utf-8") as file:
                    file.write(text)
            # A later format may also have a root record of a later version.
            for found, record_version in (1, 1), (99, 7):
                root = json.dumps({"v": record_version, "format": found, "cluster": "x"})
                cluster.client.set(cluster.root, root.encode())
                self.check_tree(cluster, task, found)
                self.check_export(cluster, export, root, found)
