# SPDX-License-Identifier: Apache-2.0
"""Tests that tasks run as the users named in the worker's configuration, with only those users' permissions.

The worker has a private /etc/passwd in a mount namespace. The tests need root.
"""
import glob
import json
import os
import re
import signal
import subprocess
import unittest

from harness import claims, conditions, stories, userdir
from harness.accounts import ANNA, BERT, CARL, OWN, PEOPLE, PID_MAX, ROOMS, SECRET, Machine
from harness.stories import Cluster


class Users(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        conditions.require_other_users(ANNA)
        conditions.require_mounts()
        cls.cluster = Machine().__enter__()
        cls.cluster.zkq("admin", "init")
        assert cls.cluster.zkq("admin", "init").returncode == 0
        cls.cluster.dispatcher("d1")
        cls.worker = cls.cluster.worker("w1", 4)
        cls.cluster.ready(1)
        for queue in ("studio", "twins", "later", "alien", "second"):
            cls.cluster.zkq("queue", "create", queue)

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def test_default_groups_of_keys(self):
        """The users of the worker, the store and zkq-web are not in the group zkq, which can read the admin key."""
        with Machine() as cluster:
            del cluster.environment["ZKQ_AUTH"]
            program = cluster.program
            cluster.program = lambda name: ["unshare", "-m", "sh", "-c", ROOMS, "sh", cluster.folder] + program(name)
            cluster.environment["ZKQ_CONFIG"] = cluster.folder + "/zkq.conf"
            self.assertEqual(cluster.zkq("admin", "init", "--keep-tree").returncode, 0)
            groups = {
                name: os.stat(cluster.folder + "/keys/" + name).st_gid for name in ("admin", "read", "store", "worker")
            }
            self.assertEqual(groups, {"admin": 54020, "read": 54022, "store": 54021, "worker": OWN})

    def run_task(self, script, queue="studio", *arguments):
        """What a shell line prints as a task."""
        done = self.cluster.zkq("run", "-Q", queue, *arguments, "--", "sh", "-c", script)
        return done.stdout + re.sub("(?m)^zkq run: .*\n", "", done.stderr)

    def begin(self, script, queue="studio"):
        (one,) = self.cluster.submit("-Q", queue, "--", "sh", "-c", script)
        self.cluster.wait(lambda: "RUNNING" in self.cluster.zkq("show", one).stdout, 20, "the task runs")
        return one

    def own_processes(self):
        """The runner and its helpers."""
        helpers = subprocess.run(
            ["pgrep", "-P", str(self.worker.pid), "zkq-"], capture_output=True, text=True, check=True
        ).stdout.split()
        self.assertGreaterEqual(len(helpers), 3)
        return [str(self.worker.pid), *helpers]

    def test_task_has_groups_of_its_user(self):
        text = self.run_task(
            "id -u; id -G; grep -E '^Cap(Inh|Prm|Eff|Amb)' /proc/self/status | cut -f2 | sort -u; umask; pwd; "
            "echo $HOME $USER $LOGNAME $SHELL; setpriv --reuid=0 true 2>/dev/null || echo refused"
        )
        self.assertEqual(
            text.split("\n")[:8],
            [
                "%d" % ANNA,
                "%d 54010" % ANNA,
                "0000000000000000",
                "0022",
                self.cluster.folder + "/anna",
                self.cluster.folder + "/anna anna anna /bin/bash",
                "refused",
                "",
            ],
        )
        # Of another queue, and without a home.
        self.assertEqual(self.run_task("id -u; pwd", "default").split("\n")[:2], ["%d" % BERT, "/"])

    def test_umask(self):
        self.assertEqual(self.run_task("umask; touch x; stat -c %a x; rm x", "studio", "--umask=27"), "0027\n640\n")

    def test_task_has_niceness_of_its_user(self):
        # The worker inherits the niceness of the test, and every user may raise it.
        allowed, refused = max(7, os.nice(0)), min(0, os.nice(0)) - 1
        self.assertEqual(self.run_task("nice", "studio", "--nice=%d" % allowed), "%d\n" % allowed)
        done = self.cluster.zkq("run", "-Q", "studio", "--nice=%d" % refused, "echo", "started")
        self.assertEqual((done.returncode, done.stdout), (126, ""))
        self.assertIn(
            "cannot set niceness %d on w1: Permission denied; a negative value requires root" % refused, done.stderr
        )

    def test_task_cannot_read_worker_key(self):
        key = self.cluster.folder + "/key"
        with open(os.open(key, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write(SECRET)
        found = self.run_task(
            "for p in %s; do for f in environ mem maps fd/0 fd/3 fd/4; do (: < /proc/$p/$f) 2>/dev/null && echo open $p $f; done; done; "
            'for p in /proc/[0-9]*; do cat $p/environ $p/cmdline; for f in $p/fd/*; do [ -f "$f" ] && head -c 99999 "$f"; done; done '
            '2>/dev/null | tr "\\0" "\\n" | grep "sesame-47[1]1"; cat %s 2>&1 | grep -o denied; set | grep -c "sesame-47[1]1"'
            % (" ".join(self.own_processes()), key)
        )
        self.assertEqual(found.split("\n")[:3], ["denied", "0", ""])

    def test_http_process_cannot_read_key(self):
        """Of the two processes exposed to the network, only the coordinator is in the group of the worker's key."""
        groups = {}
        for pid in self.own_processes():
            with open("/proc/%s/status" % pid, encoding="ascii") as file:
                status = dict(line.rstrip("\n").split(":\t", 1) for line in file if ":\t" in line)
            groups[status["Name"]] = (
                status["Uid"].split()[0],
                str(OWN) in (status["Gid"] + " " + status["Groups"]).split(),
            )
        self.assertEqual((groups["zkq-coordinator"], groups["zkq-http"]), ((str(OWN), True), (str(OWN), False)))

    def test_task_binds_server_port(self):
        """A task that listens on the port of a stopped server would receive the access key."""
        if not conditions.can_create_cgroup() or "cannot block tasks from listening" in self.worker.log():
            self.skipTest("needs permission to create cgroups (version 2) and to attach BPF programs to them")
        port = str(self.cluster.ensemble.address[1])
        script = "import socket, sys; socket.socket(int(sys.argv[1])).bind((sys.argv[2], int(sys.argv[3])))"
        for family, address in (2, "127.0.0.77"), (2, "0.0.0.0"), (10, "::"):
            found = self.run_task("/usr/bin/python3 -c '%s' %d %s %s 2>&1 | tail -1" % (script, family, address, port))
            self.assertIn("Operation not permitted", found)
        self.assertEqual(self.run_task("/usr/bin/python3 -c '%s' 2 127.0.0.77 0" % script), "")

    def test_task_cannot_read_other_team(self):
        one = self.begin(
            'MINE=berts-secret; export MINE; echo out; echo half $$ >"$ZKQ_MESSAGE_FILE"; exec sleep 1000', "default"
        )
        folder = "%s/logs/%s" % (self.worker.state_dir, one)
        self.cluster.wait(lambda: self.cluster.zkq("logs", one).stdout, 10, "it has written")
        (message,) = self.cluster.wait(
            lambda: [path for path in glob.glob(self.worker.state_dir + "/scratch/*.message") if os.path.getsize(path)],
            10,
            "it has written its message",
        )
        _, pid = self.cluster.wait(stories.Ledger(*os.path.split(message)).lines, 10, "it has written its message")[0]
        text = self.run_task(
            "cat /proc/%s/environ %s/1.stdout %s; ls %s; echo x >%s; kill %s; echo end"
            % (pid, folder, message, folder, message, pid)
        )
        self.assertNotRegex(text, "berts-secret|half|\nout")
        self.assertEqual(len(re.findall("denied|not permitted", text)), 6, text)
        # Its own people read it, and the HTTP process; nobody but root changes it.
        self.assertEqual(
            self.run_task("cat %s/1.stdout; rm -f %s/1.stdout 2>&1 | grep -o denied" % (folder, folder), "default"),
            "out\ndenied\n",
        )
        self.assertEqual(self.cluster.zkq("logs", one).stdout, "out\n")
        self.assertEqual(os.stat(folder).st_uid, 0)  # its owner could place links for root to follow
        self.cluster.zkq("cancel", one)

    def test_users_with_shared_group_are_isolated(self):
        """If all users share one group, their tasks are still isolated from each other and can report progress."""
        one = self.begin('echo annas; echo half >"$ZKQ_MESSAGE_FILE"; exec sleep 1000')
        output = "%s/logs/%s/1.stdout" % (self.worker.state_dir, one)
        self.cluster.wait(lambda: os.path.exists(output), 10, "it has written")
        self.assertEqual(self.run_task("id -g; cat %s 2>&1 | grep -o denied" % output, "twins"), "%d\ndenied\n" % ANNA)
        self.cluster.wait(lambda: "half" in self.cluster.zkq("show", one).stdout, 10, "its message is heard")
        self.cluster.zkq("cancel", one)

    def test_message_file_becomes_link(self):
        (one,) = self.cluster.submit(
            "-Q",
            "studio",
            "--",
            "sh",
            "-c",
            'rm -f "$ZKQ_MESSAGE_FILE"; ln -sf /etc/shadow "$ZKQ_MESSAGE_FILE"; echo mine >"$ZKQ_MESSAGE_FILE"; exit 0',
        )
        result = self.cluster.result(one)
        self.assertEqual((result["state"], result.get("message")), ("done", "mine"))

    def test_stderr_can_be_reopened(self):
        self.assertEqual(
            self.run_task("echo one >/dev/stdout; echo two >/dev/stderr; echo three | cat /dev/stdin"),
            "one\nthree\ntwo\n",
        )

    def test_no_such_user(self):
        """The user does not exist at first, is then created, and is later removed."""
        (one,) = self.cluster.submit("-Q", "later", "--", "id", "-u")
        why = 'queue later: no user "carl"'
        self.cluster.wait(lambda: why in self.cluster.zkq("worker", "list").stdout, 10, "the user has been looked up")
        self.assertIn(why, self.cluster.zkq("explain", one).stdout)
        self.assertIn(why, json.loads(self.cluster.zkq("explain", "--json", one).stdout)["items"][0]["remedy"])
        self.assertIn(why, self.cluster.zkq("doctor").stdout)
        self.cluster.write_people(PEOPLE % self.cluster.folder + CARL)
        self.worker.signal(signal.SIGHUP)
        result = self.cluster.result(one)
        self.assertEqual((result["state"], result["attempt"], result["tail"]), ("done", 1, "54003\n"))
        self.cluster.write_people(PEOPLE % self.cluster.folder)
        self.worker.signal(signal.SIGHUP)
        self.cluster.wait(
            lambda: why in self.cluster.zkq("worker", "list").stdout, 10, "the queue is not served any more"
        )

    def test_state_directory_with_noexec(self):
        with Cluster() as cluster:
            cluster.dispatcher("d1")
            program, state = cluster.program, cluster.folder + "/state-w1"
            mount = 'mkdir "$0" && mount -t tmpfs -o noexec,mode=755 none "$0" && exec "$@"'
            cluster.program = lambda name: ["unshare", "-m", "sh", "-c", mount, state] + program(name)
            cluster.worker("w1")
            cluster.program = program
            cluster.ready(1)
            client = userdir.Client(cluster, "user")
            client.write("job.sh", "#!/bin/sh\n")
            self.assertRegex(client.zkq("run", "./job.sh", code=126).stderr, "mounted with noexec; .*--state-dir")

    def test_fork_bomb_stays_inside(self):
        # The limit counts all processes of a user id, so no test that runs at the same time may use this one.
        cluster, uid = self.cluster, 55000 + os.getpid() % 5000
        cluster.write_people(PEOPLE % cluster.folder + "bomber:x:%d:%d::/:/bin/sh\n" % (uid, uid))
        with open(cluster.folder + "/zkq.conf", "a", encoding="ascii") as file:
            file.write("\n[queue bomb]\nuser = bomber\n")
        cluster.zkq("queue", "create", "bomb")
        self.worker.signal(signal.SIGHUP)
        # The loop is bounded in case the limit is missing. The subshell exits when it cannot fork.
        bomb = self.begin(
            "(for i in $(seq %d); do sleep 600 & done); echo stopped $?; exec sleep 600" % PID_MAX, "bomb"
        )
        cluster.wait(lambda: "stopped 2" in cluster.zkq("logs", bomb).stdout, 60, "the task can fork no more")
        others = [cluster.submit("-Q", "bomb", "sleep", "600")[0] for _ in range(3)]
        cluster.wait(lambda: "too many processes" in self.worker.log(), 30, "a task of the same user cannot start")
        self.assertEqual(self.run_task("id -u; true | cat", "default"), "%d\n" % BERT)
        self.assertNotIn("cannot start tasks", cluster.zkq("worker", "list").stdout)
        self.assertEqual(cluster.zkq("cancel", bomb, *others).returncode, 0)

    def test_claim_for_unserved_queue(self):
        cluster = self.cluster
        worker = cluster.worker("w3", 1, "second")  # nobody gives it anything after such a claim
        cluster.wait(lambda: cluster.client.exists("/zkq/workers/w3"), 20, "w3 is registered")
        (one,) = cluster.submit("-Q", "alien", "--", "touch", cluster.folder + "/anna/alien")
        segment = one.split(".")[1]
        (task,) = [name for name in cluster.children("/zkq/queues/alien/tasks/" + segment) if one.split(".")[2] in name]
        (folder,) = [name for name in cluster.children("/zkq/assign") if name.startswith("w3.")]
        claim = "%d:alien:%s:%s:1:%032x" % (10**9 + 999999, segment, task, 99)
        self.assertRegex(claim, claims.ONE)
        cluster.client.create("/zkq/assign/%s/%s" % (folder, claim))
        cluster.wait(lambda: "queue alien: this worker does not serve it" in worker.log(), 20, "the runner refuses it")
        cluster.zkq("cancel", one)
        worker.kill()

    @stories.timed
    def test_task_dies_with_killed_runner(self):
        """This includes processes that became root (through sudo, for example) and no longer carry any zkq marker."""
        sudo = self.cluster.folder + "/sudo"
        subprocess.run(["install", "-m", "4755", "/usr/bin/setpriv", sudo], check=True)
        with open(self.cluster.folder + "/zkq.conf", "a", encoding="ascii") as file:
            file.write("\n[queue second]\nuser = anna\n")  # w1 has not read it
        worker = self.cluster.worker("w2", 1, "second")
        sleep = "sleep 12321.%d" % os.getpid()  # no other test has this command line
        self.begin(
            "%s --reuid=0 --regid=0 --clear-groups env -i prlimit --locks=unlimited setsid -f %s; exec %s"
            % (sudo, sleep, sleep),
            "second",
        )

        def found():
            return subprocess.run(["pgrep", "-xaf", sleep], capture_output=True, text=True, check=False).stdout.split(
                "\n"
            )[:-1]

        self.cluster.wait(lambda: len(found()) == 2, 10, "both run")
        worker.kill()
        with stories.report_duration("a task's processes die with the runner", 3):
            self.cluster.wait(lambda: not found(), 10, "both are gone: %s" % found())

    def refusal(self, *arguments, **environment):
        """How a worker ends that root starts so."""
        done = subprocess.run(
            Cluster.program(self.cluster, "zkq-worker")
            + ["--zk=127.0.0.1:1", "--state-dir=%s/none" % self.cluster.folder, *arguments],
            env=dict(self.cluster.environment, **environment),
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        self.assertEqual(done.returncode, 78, done.stderr)
        return done.stderr

    def test_root_must_be_configured_explicitly(self):
        self.assertIn("set user = NAME under [worker]", self.refusal())

    def test_config_writable_by_others(self):
        path = self.cluster.folder + "/open.conf"
        with open(path, "w", encoding="ascii") as file:
            file.write("[worker]\nuser = anna\n")
        os.chown(path, ANNA, 0)
        self.assertIn("open.conf belongs to user %d" % ANNA, self.refusal("--config=" + path))
        os.rename(path, self.cluster.folder + "/anna/open.conf")
        os.chown(self.cluster.folder + "/anna/open.conf", 0, 0)
        self.assertIn(
            "/anna belongs to user %d" % ANNA, self.refusal("--config=%s/anna/open.conf" % self.cluster.folder)
        )

    def test_paths_prepared_by_others(self):
        folder = self.cluster.folder
        os.makedirs(folder + "/canary/old", 0o700)
        os.utime(folder + "/canary/old", (0, 0))
        os.mkdir(folder + "/prepared")
        os.symlink(folder + "/canary", folder + "/prepared/logs")
        self.assertIn(
            "must not be a file or a symbolic link", self.refusal("--user=root", "--state-dir=%s/prepared" % folder)
        )
        with open(os.open(folder + "/anna/key", os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write("digest:anna:hers\n")
        for option in (
            "--state-dir=%s/anna",
            "--state-dir=%s/anna/new",
            "--work-dir=%s/anna/new",
            "--auth-file=%s/anna/key",
        ):
            self.assertIn("/anna belongs to user", self.refusal("--user=root", option % folder))
        self.assertEqual(self.cluster.zkq("admin", "init", "--auth-file=%s/anna/key" % folder).returncode, 78)
        self.assertTrue(os.path.exists(folder + "/canary/old"))
        self.assertFalse(os.path.exists(folder + "/anna/new"))

    def test_worker_without_root_needs_a_queue_for_its_user(self):
        """Otherwise it would look healthy while all tasks wait."""
        cluster = self.cluster
        cluster.write_people(PEOPLE % cluster.folder + "alias:x:%d:%d::/:/bin/sh\n" % (ANNA, ANNA))

        def start(name, *options):
            state = "%s/anna/%s" % (cluster.folder, name)
            words = cluster.program("zkq-worker")
            at = words.index(cluster.folder) + 1  # after the mounts, which need root
            words[at:at] = ["setpriv", "--reuid=%d" % ANNA, "--regid=%d" % ANNA, "--clear-groups"]
            words += ["--zk=" + cluster.ensemble.connect_string, "--name=" + name, "--state-dir=" + state]
            worker = stories.Worker(name, [*words, "--queues=alien", *options], cluster.environment, cluster.folder)
            worker.expected = True
            cluster.daemons.append(worker)
            return worker

        for user in "bert", "unknown":
            worker = start("refused", "--user=" + user)
            self.assertEqual(worker.process.wait(60), 78)
            self.assertIn("not root, so it cannot run tasks as %s; start it as root" % user, worker.log())
        for options in [], ["--user=anna"], ["--user=alias"]:
            worker = start("accepted", *options)
            cluster.wait(lambda: "registered as" in worker.log(), 30, "the worker runs")
            worker.terminate()

    def test_work_directory(self):
        """Root creates it for the user of the tasks, and the worker is unhealthy while its file system fails."""
        cluster, work = self.cluster, self.cluster.folder + "/srv/work"
        os.mkdir(cluster.folder + "/closed", 0o700)
        self.assertIn(
            "user nobody cannot enter the work directory",
            self.refusal("--user=nobody", "--work-dir=%s/closed" % cluster.folder),
        )
        cluster.zkq("queue", "create", "scratch")
        worker = cluster.worker(
            "w4",
            1,
            "scratch",
            ["--user=anna", "--work-dir=" + work, "--state-dir=%s/lib/zkq/w4" % cluster.folder],
            config="/dev/null",
        )
        self.assertEqual(self.run_task('touch file && echo x >"$ZKQ_MESSAGE_FILE" && pwd', "scratch"), work + "\n")

        def mount(options):
            subprocess.run(
                ["nsenter", "-t", str(worker.pid), "-m", "-r", "mount", "-t", "tmpfs", "-o", options, "none", work],
                check=True,
            )

        # Only a write reveals this fault: the file system is mounted read-write.
        mount("nr_inodes=1")
        cluster.submit("-Q", "scratch", "touch", "file")
        cluster.wait(
            lambda: "cannot use the work directory %s: No space left" % work in worker.log(), 60, "w4 is unhealthy"
        )
        worker.kill()

    def test_messages_name_the_real_cause(self):
        """bert has no home, and may not enter anna's."""
        self.assertIn("./job: No such file in / on w1", self.cluster.zkq("run", "./job").stderr)
        self.assertIn(
            "cannot enter a directory in this path", self.cluster.zkq("run", self.cluster.folder + "/anna/job").stderr
        )

    def test_home_config_ignored(self):
        os.makedirs(self.cluster.folder + "/home/.config/zkq")
        with open(self.cluster.folder + "/home/.config/zkq/zkq.conf", "w", encoding="ascii") as file:
            file.write("[worker]\nname = from-home\n")
        # This reads the zkq.conf of an installation, if the machine has one.
        done = subprocess.run(
            Cluster.program(self.cluster, "zkq-worker") + ["--check-config", "--user=nobody"],
            text=True,
            env=dict(self.cluster.environment, HOME=self.cluster.folder + "/home", ZKQ_CONFIG=""),
            capture_output=True,
            timeout=120,
            check=False,
        )
        self.assertIn("[worker]", done.stdout, done.stderr)
        self.assertNotIn("from-home", done.stdout)
