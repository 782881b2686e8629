# SPDX-License-Identifier: Apache-2.0
"""No program writes below a root that belongs to another application, or proposes to delete anything there."""
import json
import os
import re
import shlex
import unittest

from harness import httpclient, stories, txnlog
from harness.stories import Cluster, Daemon

try:
    from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl
except ImportError:
    pass  # the runner then skips all tests

TASK = "default.0.k3v9q7xa2m4t"
# Every command of "zkq --help-all" has a row, with each set of arguments to try. None: it does not use the given root.
ARGUMENTS = {
    **dict.fromkeys(("submit", "run"), ["true", "--array=1-2 true", "--queue=new true"]),
    **dict.fromkeys(("show", "explain", "logs", "get", "wait", "hold", "release", "retry", "dismiss"), [TASK]),
    **dict.fromkeys(("status", "usage", "prune", "ping", "admin secure", "admin export"), [""]),
    **dict.fromkeys(("cron list", "cron export", "worker list", "queue list", "limit list"), [""]),
    **dict.fromkeys(("cron show", "cron run", "cron cancel", "cron pause", "cron resume", "cron remove"), ["nightly"]),
    **dict.fromkeys(("worker show", "worker drain", "worker resume", "worker remove"), ["server1"]),
    **dict.fromkeys(("queue show", "queue pause", "queue resume"), ["default"]),
    **dict.fromkeys(("cron import", "notify", "token", "dev", "web"), None),
    "cancel": [TASK, "--queue=default --yes"],
    "update": ["--priority=1 " + TASK],
    "migrate": ["--anywhere " + TASK],
    "results": ["--queue=default"],
    "cron set": ["nightly --at=@daily true"],
    "cron apply": ["--prune --queue=default schedules.yaml"],
    "queue create": ["new"],
    "queue set": ["default --max-running=1"],
    "queue remove": ["--force default"],
    "limit set": ["db 1"],
    "limit remove": ["db"],
    "doctor": ["--verbose"],
    "admin init": [""],
    "admin key": ["", "--new", "read --new", "read --remove"],
    "admin import": ["--file=export"],
    "admin fsck": ["", "--repair", "--delete={root}", "--delete={root}/rs"],
    "admin reset-store": [""],
}
# Some names are also zkq's, and prove nothing.
CHILDREN = "rs/server1 queues/default/tasks/0 queues/default/schedules/nightly workers/server1 drain limits/db store"
LACKS_KEY = "|the path of the key file|there is no access key"
PROPOSES_DELETION = re.compile(r"(?i)\bdelete\b|\brm\b|\bremove (it|th)")


class ForeignRoot(unittest.TestCase):
    def prepare(self, cluster, has_keys):
        """Creates a tree of zkq at the default root, for its keys and its export."""
        self.cluster = cluster
        if has_keys:
            os.mkdir(cluster.folder + "/conf")
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/conf/zkq.conf"
            open(cluster.environment["ZKQ_CONFIG"], "wb").close()
            self.zkq("admin init", 0)
        else:
            dispatcher = cluster.dispatcher("d1")
            cluster.wait(lambda: cluster.client.exists(stories.QUEUE), 60, "the tree exists")
            dispatcher.terminate()
        self.zkq("admin export --file=export", 0)
        with open(cluster.folder + "/schedules.yaml", "w", encoding="ascii") as file:
            file.write("schedules:\n  other: {at: '@daily', command: 'true'}\n")

    def zkq(self, line, status=None):
        done = self.cluster.zkq(*shlex.split(line))
        if status is not None:
            self.assertEqual(done.returncode, status, line + "\n" + done.stdout + done.stderr)
        return done.returncode, done.stdout + done.stderr

    def list_writes(self, root):
        """Returns what others than this test have sent for a root, including transactions that ZooKeeper refused."""
        records = [record for record in self.cluster.history() if record.session not in self.cluster.people]
        ops = [op for record in records for op in record.ops if op.kind != txnlog.CHECK]
        return [op for op in ops if (op.path + "/").startswith(root + "/")]

    def try_commands(self, root, has_keys):
        commands = re.findall(r"(?m)^  ([a-z-]+(?: [a-z-]+)?)  ", self.zkq("--help-all")[1].partition("Commands:")[2])
        self.assertEqual(sorted(commands), sorted(ARGUMENTS))
        for command in commands:
            for arguments in ARGUMENTS[command] or ():
                line = "%s --root=%s %s" % (command, root, arguments.format(root=root))
                status, output = self.zkq(line)
                with self.subTest(line):
                    self.assertNotRegex(output, PROPOSES_DELETION)
                    if command != "admin export":  # it only reads, and is the way to save a damaged tree
                        self.assertNotEqual(status, 0, output)
                        self.assertRegex(output, "another application|not a zkq tree" + LACKS_KEY * (not has_keys))

    def try_daemons(self, root, has_keys):
        cluster = self.cluster
        worker = [*stories.USER, "--state-dir=" + cluster.folder + "/state", "--work-dir=" + cluster.folder]
        store = ["--directory=" + cluster.folder + "/files", "--http-address=127.0.0.1:0"]
        for mode in [["--open"], []] if has_keys else [["--open"]]:
            daemons = [
                Daemon(
                    name, cluster.program(name) + ["--root=" + root, *mode, *more], cluster.environment, cluster.folder
                )
                for name, more in (("zkq-dispatcher", []), ("zkq-worker", worker), ("zkq-store", store))
            ]
            cluster.daemons += daemons
            daemons[2].expected = True  # the store exits if it has a key and does not accept the root
            for daemon in daemons:
                cluster.wait(lambda: "another application" in daemon.log(), 60, daemon.name + " refuses the root")
            for daemon in daemons:
                daemon.terminate()
                self.assertNotRegex(daemon.log(), PROPOSES_DELETION)
                self.assertNotIn("import", daemon.log())

    def try_web(self, root):
        web = httpclient.Web(self.cluster, "--root=" + root, "--allow-actions")
        for path, body in ("/v1/queues/default/tasks", {"argv": ["true"]}), ("/v1/queue.create", {"name": "new"}):
            reply = web.send("POST", path, body).getresponse()
            self.assertIn("another application", reply.read().decode())

    def check(self, has_keys, data, acl):
        with Cluster() as cluster:
            self.prepare(cluster, has_keys)
            cluster.client.create("/hbase", data, acl)
            for path in CHILDREN.split():
                cluster.client.create("/hbase/" + path, makepath=True)
            self.try_commands("/hbase", has_keys)
            self.try_daemons("/hbase", has_keys)
            if not has_keys:
                self.try_web("/hbase")
            self.assertEqual(self.list_writes("/hbase"), [])

    def test_without_keys(self):
        self.check(False, b"", OPEN_ACL_UNSAFE)

    def test_with_keys(self):
        self.check(True, b'{"v":1,"format":0}', OPEN_ACL_UNSAFE)

    def test_root_with_other_permissions(self):
        self.check(True, b"\xffPBUF", [make_acl("world", "anyone", read=True, write=True, create=True, delete=True)])

    def test_store_waits_for_an_import_into_an_empty_root(self):
        with Cluster() as cluster:
            self.prepare(cluster, False)
            cluster.root = cluster.environment["ZKQ_ROOT"] = cluster.client.create("/empty")
            store = cluster.store(wait=False)
            cluster.wait(lambda: "is not a zkq tree" in store.log(), 60, "the store waits")
            self.zkq("admin import --file=export", 0)
            cluster.dispatcher("d2")
            self.zkq("queue set default --keep-history=7d", 0)
            path = "/empty/queues/default/storekeys"
            cluster.wait(lambda: "archived" in (cluster.record(path) or {}), 60, "the store records the history")

    def test_import_keeps_a_znode_with_data(self):
        with Cluster() as cluster:
            self.prepare(cluster, False)
            cluster.client.create("/controller", b'{"brokerid":1}')
            self.assertIn("not a zkq tree", self.zkq("admin import --root=/controller --file=export", 1)[1])
            self.assertEqual(self.list_writes("/controller"), [])

    def test_damaged_record(self):
        """fsck reports nothing else, and a cluster that is running continues."""
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            self.cluster, client = cluster, cluster.client
            client.create(stories.ROOT + "/stray")
            export = self.zkq("admin export", 0)[1]
            client.set(stories.ROOT, client.get(stories.ROOT)[0][:10])
            items = json.loads(cluster.zkq("admin", "fsck", "--json", "--repair", "--delete=/zkq").stdout)["items"]
            self.assertEqual([(item["code"], item["path"]) for item in items], [("InvalidRecord", "/zkq")])
            self.assertTrue(client.exists(stories.ROOT + "/stray"))

            path = client.create(stories.QUEUE + "/inbox/t-", b'{"argv":["touch","%s/ran"]}' % cluster.folder.encode())
            cluster.wait(lambda: os.path.exists(cluster.folder + "/ran"), 60, "the task %s runs" % path)
            self.assertIn("an earlier export has it in the line with the empty path", items[0]["next"])
            client.set(stories.ROOT, b'{"v":1,"format":2,"cluster":7}')
            self.assertIn("an earlier export has it", self.zkq("admin fsck", 1)[1])
            (line,) = (line for line in export.splitlines() if '"path":""' in line)
            client.set(stories.ROOT, json.loads(line)["data"].encode())
            self.zkq("run true", 0)

    def follow_advice(self, output):
        (line,) = re.findall(r"zkq (admin init [^\n;']*--root \S*[a-z])", output)
        self.zkq(line, 0)
        self.zkq("queue show default --root " + line.split()[-1], 0)

    def test_init_explains_an_empty_root(self):
        with Cluster() as cluster:
            self.prepare(cluster, True)
            cluster.client.create("/empty")
            output = self.zkq("admin init --root=/empty", 78)[1]
            self.assertIn("/empty exists and is empty", output)
            self.try_daemons("/empty", False)
            self.assertEqual(self.list_writes("/empty"), [])
            self.follow_advice(output)

    def test_init_explains_a_protected_parent(self):
        with Cluster(own_server=True) as cluster:
            self.prepare(cluster, True)
            owner = cluster.client
            owner.add_auth("digest", "kafka:secret")
            acl = [make_digest_acl("kafka", "secret", all=True), make_acl("world", "anyone", read=True)]
            owner.create("/secured", acl=acl)
            for root in "/secured/zkq", "/secured/deep/zkq":
                output = self.zkq("admin init --root=" + root, 77)[1]
                self.assertIn("the ACL of /secured does not", output)
                self.assertNotIn("is not valid", output)
            path, permissions = re.search(r"create (\S+) \"\" world:anyone:(\w+)", output).groups()
            self.assertEqual(permissions, "cr")
            owner.create(path, acl=[make_acl("world", "anyone", create=True, read=True)])
            self.follow_advice(output)

            owner.create("/unreadable", acl=acl[:1])
            self.assertIn("may belong to another application", self.zkq("admin init --root=/unreadable", 77)[1])
            output = self.zkq("admin init --zk=%s/secured/chroot" % cluster.ensemble.connect_string, 77)[1]
            self.assertIn("create /secured/chroot ", output)
            output = self.zkq("admin init --zk=%s/secured --root=/other" % cluster.ensemble.connect_string, 77)[1]
            self.assertRegex(output, "create /secured/zkq-parent .*/secured --root /zkq-parent/zkq")

            # An existing tree is recognized, although ZooKeeper first checks the permission to create it.
            owner.set_acls("/", acl)
            self.assertIn("unchanged", self.zkq("admin init --root=/zkq", 0)[1])
            self.assertIn("the ACL of / does not", self.zkq("admin init --root=/other", 77)[1])
