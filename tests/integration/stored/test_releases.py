# SPDX-License-Identifier: Apache-2.0
"""This version continues the work that each release has left in its fixture; make-fixture describes that work.

The worker of a fixture was called "old", and the one here is called "new". The output of a task names its worker, and
so shows whether the task has run again.
"""
import glob
import hashlib
import json
import os
import pathlib
import shutil
import tarfile
import time
import unittest

from harness import backends, stories, userdir

HERE = os.path.dirname(os.path.abspath(__file__))
DEADLINE_S = 120
LARGE = "".join("%d\n" % number for number in range(1, 40001))
NOT_ALLOWED = 77


def hash_directory(path):
    """Returns the name under which a note records a directory."""
    return hashlib.sha256(os.fsencode(path)).hexdigest()[:32]


def move_notes(state, old, new):
    """The notes are valid only in the directory in which the user has worked. Writing them also renews their age."""
    old_hash, new_hash = hash_directory(old), hash_directory(new)
    for path in [path for path in state.rglob("*") if path.is_file()]:
        data = path.read_bytes().replace(old_hash.encode(), new_hash.encode())
        path.write_bytes(data.replace(os.fsencode(old), os.fsencode(new)))
        path.rename(path.with_name(path.name.replace(old_hash[:16], new_hash[:16])))


class Opening:
    """The tests of one release. A subclass sets "archive"."""

    archive = None

    def test_tree(self):
        """ZooKeeper has kept its data, as in an ordinary upgrade."""
        cluster = stories.Cluster(own_server=True)
        self.unpack(cluster)
        shutil.move(cluster.folder + "/zookeeper", cluster.ensemble.servers[0].data)
        with cluster:
            self.continue_work(is_imported=False)

    def test_export(self):
        with stories.Cluster() as cluster:
            self.unpack(cluster)
            self.zkq("admin", "import", "--file=" + cluster.folder + "/export")
            self.continue_work(is_imported=True)

    def unpack(self, cluster):
        self.cluster, self.user = cluster, userdir.Client(cluster, "user")
        self.zkq, top = self.user.zkq, pathlib.Path(cluster.folder)
        with tarfile.open(self.archive) as archive:
            archive.extractall(top)
        facts = json.loads((top / "facts.json").read_text("ascii"))
        self.ids, self.series_day = facts["ids"], facts.get("series_day")
        self.exported = json.loads((top / "export").read_text("utf-8").partition("\n")[0])["at"]

        move_notes(top / "state", facts["directory"], os.path.realpath(self.user.directory))
        # The store's files would expire one day. Results do not, because they age only while a leader runs.
        an_hour_ago = time.time() - 3600
        for path in top.glob("store/**/*"):
            os.utime(path, (an_hour_ago, an_hour_ago))

        (top / "conf/zkq.conf").touch()
        cluster.environment.update(ZKQ_CONFIG=str(top / "conf/zkq.conf"), ZKQ_LAST=str(top / "state/last"))
        cluster.open_options = []
        cluster.objects = backends.Directory(str(top / "store"))

    def read_json(self, *arguments):
        return json.loads(self.zkq(*arguments, "--json").stdout)

    def read_key(self, name):
        return pathlib.Path(self.cluster.folder, "conf/keys", name).read_text("ascii").split(":", 1)[1].strip()

    def continue_work(self, is_imported):
        # The leader adds the ACL pins to a tree of version 1.
        self.check_tree([] if is_imported or not os.path.basename(self.archive).startswith("1.") else ["NoPins"])
        self.cluster.client.add_auth("digest", self.read_key("admin"))
        self.cluster.store(twin=False)
        self.cluster.dispatcher("d1")
        self.cluster.ready(0)
        # The cleanup must recognize the files that are still needed.
        for queue in "default", "team":
            self.zkq("prune", "--queue=" + queue)
        self.cluster.worker("new", 4, queues="default,team")

        self.check_waiting_tasks()
        self.check_files()
        self.check_retries()
        self.check_schedules()
        self.check_write_back()
        if "stored_run" in self.ids:
            self.check_stored_job()
        if "defaults_run" in self.ids:
            self.check_defaults()
        if "whole_directory" in self.ids:
            self.check_whole_directory()
        if self.series_day:
            self.check_series()
        if "displaced" in self.ids:
            self.check_displaced()
        self.check_history(is_imported)
        self.check_tree([])

    def check_tree(self, notes):
        self.assertEqual([item["code"] for item in self.read_json("admin", "fsck")["items"]], notes)
        self.assertEqual(self.read_json("admin", "secure", "--dry-run")["changed"], 0)
        team_key = "--auth-file=%s/conf/keys/team" % self.cluster.folder
        self.zkq("show", team_key, self.ids["waiting"])
        self.zkq("submit", team_key, "--queue=default", "true", code=NOT_ALLOWED)

    def check_waiting_tasks(self):
        """The leader runs a hook, and a client retries a task, only if its signature is valid."""

        def read_hook_states():
            items = self.read_json("status", "--all", "--queue=team")["items"]
            return [item["state"] for item in items if item["id"] not in self.ids.values()]

        task = self.ids["waiting"]
        self.zkq("wait", task, code=3)
        self.assertEqual(self.zkq("logs", task).stdout, "waited 40000\n")
        self.cluster.wait(lambda: set(read_hook_states()) & {"done", "failed"}, DEADLINE_S, "the hook has ended")
        self.assertEqual(read_hook_states(), ["done"])
        options = ["--follow"]
        if os.path.isdir(self.cluster.folder + "/state/last-records"):
            self.assertIn("changed or removed sent", self.zkq("retry", "--follow", task, code=125).stderr)
            options.append("--as-submitted")
        self.assertEqual(self.zkq("retry", *options, task, code=3).stdout, "waited 40000\n")

        self.zkq("wait", self.ids["waiting_array"])
        self.assertEqual(self.zkq("logs", self.ids["waiting_array"] + "[2]").stdout, "member 2\n")

    def check_files(self):
        self.assertEqual(self.zkq("logs", self.ids["done"]).stdout, LARGE)
        self.zkq("get", "--directory=copy", self.ids["done"])
        self.assertEqual(self.user.read("copy/large"), LARGE)

    def check_retries(self):
        """Without the user's notes, a retry would neither read nor write local files."""
        self.assertEqual(self.zkq("retry", "--follow", self.ids["failed"]).stdout, "again\n")

        self.zkq("retry", "--follow", self.ids["array"])
        self.assertEqual([self.user.read("member%d" % number) for number in (1, 2, 3)], ["old\n", "new\n", "old\n"])

        # A job that has succeeded no longer has its stages, so only the stored digests show that they are unchanged.
        retry = self.zkq("retry", "--reread", "--from=last", "--wait", self.ids["done_pipeline"]).stdout.strip()
        self.zkq("get", "--directory=again", retry + "/last")
        self.assertEqual(self.user.read("again/report"), "first old text\nA old\nB old\nlast new\n")

        self.user.write("parts/b", "corrected")
        self.zkq("retry", "--reread", "--follow", self.ids["pipeline"])
        self.assertEqual(self.user.read("report"), "first old text\nA old\ncorrected new\nlast new\n")

    def check_schedules(self):
        def read_daily_output():
            runs = self.read_json("status", "--all", "--name=daily")["items"]
            return {self.zkq("logs", run["id"]).stdout for run in runs if run["state"] == "done"}

        self.zkq("cron", "run", "--follow", "yearly")
        self.assertEqual(self.user.read("yearly"), "new text\n")

        self.cluster.wait(lambda: "new text\n" in read_daily_output(), DEADLINE_S, "the leader has caught up")

    def check_write_back(self):
        """The old trash stays, gets further files, and is not sent."""
        (old_file,) = pathlib.Path(self.user.path(userdir.TRASH)).glob("*/logs/monday*")
        if os.path.basename(self.archive).startswith("1.0."):
            # The notes of that version do not have the options that --apply needs.
            self.assertIn("zkq 1.0 leave none", self.zkq("get", "--apply", self.ids["unapplied"], code=1).stderr)
            self.zkq("run", "--send=inbox", "--return=inbox", "mv", "inbox/letter", "inbox/read")
        else:
            self.zkq("get", "--apply", self.ids["unapplied"])
        self.assertEqual(os.listdir(self.user.path("inbox")), ["read"])
        self.assertIn(("inbox/letter", b"letter\n"), userdir.read_trash(self.user.directory))
        self.assertEqual(old_file.read_bytes(), b"monday\n")
        self.zkq("run", "--send=.", "test", "-d", "logs", "-a", "!", "-e", userdir.TRASH)

    def check_stored_job(self):
        self.assertEqual(self.zkq("retry", "--follow", self.ids["stored_run"]).stdout, "preview 7\n")
        self.assertEqual(self.zkq("cron", "run", "-f", "refund", "-eORDER=8", "-eMODE=apply").stdout, "apply 8\n")
        self.assertIn("ORDER", self.zkq("cron", "run", "refund", "-eORDER=x", code=65).stderr)

    def check_defaults(self):
        failed = self.ids["defaults_run"]
        self.assertEqual(self.read_json("show", failed + "/leave")["items"][0]["left_files"]["names"], ["left"])
        run = self.zkq("cron", "run", "defaults", "--wait", "-eREASON=second").stdout.strip()
        self.assertEqual(self.zkq("logs", run + "/plain").stdout, "a b\n")
        self.assertEqual(self.read_json("show", run + "/plain")["items"][0]["result"], "waited\n")
        # A run with another comment has done the same work.
        self.assertIn(run, self.zkq("retry", failed, code=1).stderr)
        self.zkq("cron", "export", "--queue=default", "exported.yaml")
        for line in "job-time-limit: 1h", "orphans: kill", "chdir: '~'":
            self.assertIn(line, self.user.read("exported.yaml"))

    def check_whole_directory(self):
        """The repeated stage gets the kept result, and not the sent file of the same name."""
        retry = self.zkq("retry", "--as-submitted", "--follow", self.ids["whole_directory"])
        self.assertEqual((retry.stdout, self.user.read("version")), ("bumped old\n", "bumped old\n"))

    def check_series(self):
        """A backfill finds nothing to do, although the table has dropped the first times of the day."""
        self.assertEqual(self.zkq("cron", "run", "frequent", "--date={0}..{0}".format(self.series_day)).stdout, "")

    def check_displaced(self):
        task = self.ids["displaced"]
        self.assertIsNone(self.cluster.client.exists(self.cluster.result_path(task)))
        self.zkq("prune", "--queue=busy")
        self.assertEqual(self.zkq("logs", task).stdout, LARGE)
        self.zkq("get", "--directory=copy", task)
        self.assertEqual(self.user.read("copy/displaced"), LARGE)

    def check_history(self, is_imported):
        def read_usage(queue):
            return self.read_json("usage", "--since=0", "--until=" + self.exported, "--queue=" + queue)

        further_failures = self.ids.keys() & {"stored_run", "defaults_run", "whole_directory"}
        self.assertEqual(read_usage("default")["total"]["failures"], 3 + len(further_failures))
        if "recorded" not in self.ids:
            return  # version 1.0 has no history
        self.assertEqual(read_usage("team")["total"]["tasks"], 1)
        # Only an import loses a period: the one since the export.
        missing = self.read_json("usage", "--since=0", "--queue=team")["missing"]
        self.assertEqual([one.get("cause") for one in missing].count("lost"), int(is_imported), missing)

        task = self.ids["recorded"]
        self.assertIsNone(self.cluster.client.exists(self.cluster.result_path(task)))
        self.assertEqual(self.read_json("show", task)["items"][0]["state"], "done")
        self.assertEqual(self.zkq("logs", task).stdout, "only in the history\n")
        found = self.read_json("status", "--history", "--since=0", "--queue=team", "--name=recorded")["items"]
        self.assertEqual([item["id"] for item in found], [task])


for fixture in sorted(glob.glob(HERE + "/fixtures/*.tar.xz")):
    title = "Release_" + os.path.basename(fixture).removesuffix(".tar.xz").replace(".", "_")
    globals()[title] = stories.direct(type(title, (Opening, unittest.TestCase), {"archive": fixture}))
