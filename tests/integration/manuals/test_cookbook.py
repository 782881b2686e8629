# SPDX-License-Identifier: Apache-2.0
"""Runs the text of each recipe of zkq-cookbook(7), and checks its effect and what the page says about failures.

harness/recipes.py is the fixture. tests/lint/recipes fails if a recipe has no test here.
"""
import csv
import glob
import json
import os
import random
import re
import shlex
import shutil
import unittest

from harness import SOURCE, conditions, manpages, nspawn, postgres, stories
from harness.hbase import SERVERS
from harness.recipes import KEY, read, recipe, split_session, tables_of, write
from manuals import regionservers
from worker import test_containers

# Runs until the test creates /srv/log/finish, and records the tasks that are running.
BLOCKING = "touch $SRV/log/run-$ZKQ_INDEX-$CUDA_VISIBLE_DEVICES\n" "until [ -e $SRV/log/finish ]; do sleep 0.05; done"

USERS_FILE_SETTINGS = "[web]\nhttp-address = 127.0.0.1:0\nusers-file = /etc/zkq/users\n"

# Behaves like hbase-daemon.sh. The daemon is a web server, and cannot be started while /opt/hbase/broken exists.
# The file jmx stands for the master's list of servers.
CONTROL_SCRIPT = """#!/bin/sh
cd /opt/hbase
if [ -e pid ] && kill $(cat pid); then
    while [ -e /proc/$(cat pid) ]; do sleep 0.1; done
fi
rm -f pid
echo '"tag.isActiveMaster" : "true"' >jmx
[ ! -e broken ] || { echo cannot start; exit 1; }
nohup python3 -m http.server -b 127.0.0.1 16030 </dev/null >/dev/null 2>&1 &
echo $! >pid
echo '"tag.liveRegionServers" : "localhost,16020,'$!'"' >>jmx
sleep 1
"""
CONTROL_SETTINGS = "others=0\nmasters=file:///opt/hbase\nserver=localhost\nhbase=true\nsettle_s=0\n"

# The hours that end on 5 October at 14:00 and on 10 October at 00:00 cannot be loaded, and a wrong total is an error.
WAREHOUSE = """
CREATE TABLE orders AS SELECT n AS id, timestamptz '2026-10-01 00:00Z' + n * interval '10 minutes' AS at, n AS amount
    FROM generate_series(0, 31 * 144 - 1) AS n;
CREATE TABLE sales (LIKE orders, CONSTRAINT broken CHECK (at NOT IN ('2026-10-05 13:00Z', '2026-10-09 23:00Z')));
CREATE FUNCTION true_total(date) RETURNS numeric
    RETURN (SELECT coalesce(sum(amount), 0) FROM orders WHERE (at AT TIME ZONE 'UTC')::date = $1);
CREATE TABLE totals (day date, amount numeric, CHECK (amount = true_total(day)));
"""


def require(*programs):
    for program in programs:
        if not shutil.which(program):
            raise unittest.SkipTest("needs %s in PATH" % program)


def state_of(site, selector="last"):
    return site.desk.output("zkq status -a --no-header -o state " + selector).strip()


class Tasks(unittest.TestCase):
    @recipe("Running a local script")
    def test_script(self, site):
        site.workers("node07")
        write(site.desk.home + "/words.txt", "b\na\nb\n")
        site.save()
        site.run()
        site.run()
        for path in ("/counts.txt", "/results/counts.txt"):
            self.assertEqual(read(site.desk.home + path).split(), ["1", "a", "2", "b"])

    @recipe("Converting thousands of files")
    def test_converter(self, site):
        """With --all, the list of files is too long for the job's result, so the retry reads the members' results."""
        count = 2000 if stories.OPTIONS.all else 50
        site.replacements["1,998 done"] = "%s done" % format(count - 2, ",")
        site.workers("node07", "node08")
        log, names = site.share("log"), ["live/%04d" % number for number in range(1, count + 1)]
        names[-1] = "studio/take 2/it's $(late)"
        site.replacements["-o zkq-task"] = "-o " + site.task_user
        # This converter appends, so the result shows whether the remains of a failed attempt were removed.
        site.install(
            "lame",
            'echo "$2" >>$SRV/log/calls\nread -r sound <"$2" && echo "mp3 of $sound" >>"$3" && exit\n'
            'echo partial >"$3"; echo "lame: unsupported audio format" >&2; exit 1',
        )
        for name in names:
            write("%s/audio/%s.wav" % (site.srv, name), "" if name in ("live/0017", "live/0042") else name + "\n")
        site.save()
        site.run(failing=("zkq wait", 1))
        site.run()
        self.assertEqual(len(glob.glob(site.srv + "/mp3/**/*.mp3", recursive=True)), count - 2)
        created = os.stat(site.srv + "/mp3/studio/take 2")
        self.assertEqual((created.st_gid, created.st_mode & 0o777), (os.getegid(), 0o775))
        for name in ("live/0017", "live/0042"):
            write("%s/audio/%s.wav" % (site.srv, name), name + "\n")
        site.run_text(site.take().replace("2000", str(count)))
        self.assertEqual(
            [read("%s/mp3/%s.mp3" % (site.srv, name)) for name in names], ["mp3 of %s\n" % name for name in names]
        )
        self.assertEqual(len(read(log + "/calls").splitlines()), count + 2)

    @recipe("Large input files")
    def test_large_input(self, site):
        site.workers("node07")
        home, rng = site.desk.home, random.Random(1)
        rows = {name: [rng.randbytes(16).hex() + "\n" for _ in range(30000)] for name in ("may.csv", "june.csv")}
        for name, lines in rows.items():
            write("%s/input/%s" % (home, name), "".join(lines))
        for options in ("--send input/may.csv", "--stdin input/may.csv"):
            self.assertIn("zkq-store", site.desk.bash("zkq run %s true" % options)[1])
        site.store()
        site.run()
        for output, name in (("out.csv", "may.csv"), ("sorted-may.csv", "may.csv"), ("sorted-june.csv", "june.csv")):
            self.assertTrue(read("%s/%s" % (home, output)) == "".join(sorted(rows[name])), output)

    @recipe("Fanning out over a computed list")
    def test_fan_out(self, site):
        site.workers("node07")
        site.save()
        site.run()
        self.assertEqual(
            [line.split(":")[0] for line in read(site.desk.home + "/factors").splitlines()],
            list(map(str, range(2, 12))),
        )
        # More items than members, of which the last has no newline, and fewer items than members.
        path = site.desk.home + "/factors.yaml"
        text = read(path)
        for command, count in ('printf %s "$(seq 2 26)"', 25), ("seq 2 4", 3):
            write(path, text.replace("seq 2 11", command).replace("1-8", "1-5"))
            site.desk.output("zkq run -q factors.yaml")
            self.assertEqual(len(set(read(site.desk.home + "/factors").splitlines())), count)

    @stories.slow
    @recipe("An incremental load")
    def test_incremental_load(self, site):
        """A month with two failed hours, a cancelled one and a change of leader. The database checks each total."""
        site.workers("node07")
        with postgres.Server(site.share("database"), site.task_user) as database:
            site.install("psql", 'exec %s "$@"' % shlex.join(database.client))
            database.run(WAREHOUSE)
            site.save()
            site.save()
            site.run()
            totals = site.desk.output("zkq cron run -q --date 2026-10-02..2026-11-01 total").split()
            self.assertEqual(site.desk.bash("zkq cron run -q -w -j4 --date 2026-10-01..2026-10-12 hours")[0], 3)
            site.desk.output("zkq queue pause default")
            hours = site.desk.output("zkq cron run -q -j4 --date 2026-10-13..2026-11-01T00:00 hours").split()
            site.desk.output("zkq cancel %s && zkq queue resume default" % hours[300])
            site.desk.output("zkq wait " + hours[100])
            site.desk.units.pop("zkq-dispatcher").kill()
            site.desk.start("zkq-dispatcher")
            site.desk.bash("zkq wait " + " ".join(hours))
            site.until(lambda: database.run("SELECT count(*) FROM totals") == "27", "the complete days have totals")

            database.run("ALTER TABLE sales DROP CONSTRAINT broken")
            (command,) = re.findall(r"zkq cron run hours .*", site.desk.output("zkq cron show total"))
            self.assertEqual(len(site.desk.output(command + " -q").split()), 3)
            site.desk.output("zkq wait " + " ".join(totals))
            self.assertEqual(database.run("SELECT count(*), count(DISTINCT day) FROM totals"), "31|31")

            watermark = site.take()
            database.run("DELETE FROM sales WHERE id > 1000", watermark, watermark)
            self.assertEqual(database.run("SELECT (SELECT count(*) FROM sales) = count(*) FROM orders"), "t")

    @recipe("A nightly backup with an alert")
    def test_backup(self, site):
        site.workers("node07")
        db1, db2 = site.workers("db1", "db2")
        backups = site.share("backups")
        db1.install("pg_dump", "echo 'pg_dump: error: connection refused' >&2; exit 1")
        db2.install("pg_dump", '[ "$PGPASSWORD" = PASSWORD ] && echo dump >"$7"')
        site.replacements["--retries 3"] = "--retries 3 --retry-delay 10ms"
        site.configure(db1, db2)
        site.run(db1, db2)
        site.save()
        db1.stop("zkq-worker")
        site.run_text(site.take().replace("--all-workers", "--all-workers --not-on db1"))
        self.assertEqual([read(path) for path in glob.glob(backups + "/*")], ["dump\n"])
        self.assertEqual(len(site.mails("To: ops@example.org")), 2)

        # The database of db1 is down, but its worker is up. Whichever replica is tried first fails.
        db1.start("zkq-worker")
        db2.install("pg_dump", 'echo dump >>"$7"; [ $ZKQ_ATTEMPT != 1 ]')
        self.assertRegex(
            site.desk.output("zkq cron run --wait backup && zkq show last"), r"DONE .* on db2 +attempt [23]"
        )
        self.assertEqual([read(path) for path in glob.glob(backups + "/*")], ["dump\n"])
        db2.stop("zkq-worker")
        self.assertEqual(site.desk.bash("zkq cron run --wait backup")[0], 1)
        site.until(lambda: site.mails("connection refused"), "the failure is reported")

        db1.stop("zkq-worker")
        # A run must expire before the next is due, or a digest may report only that the next one was missed.
        site.desk.output("zkq cron set backup --every 6s --start-within 1s")
        site.until(lambda: site.mails("expired"), "the lack of a replica is reported")
        site.desk.output("zkq cron set backup --at @yearly")
        site.until(
            lambda: '"unfinished":["' not in site.desk.output("zkq cron show --json backup"), "the last run has expired"
        )
        site.run()

    @recipe("A sharded schedule")
    def test_shards(self, site):
        node = site.machine("node07")
        write(node.config, read(node.config) + "queues = shards\n")
        node.start("zkq-worker")
        site.save()
        site.run()

    @recipe("A rolling restart of region servers")
    def test_rolling_restart(self, site):
        """test_restart_script.py has the script's other failures, and test_hbase.py a real HBase."""
        site.workers("node07")
        with regionservers.ImitatedHBase(site.share("hbase")) as hbase:
            regionservers.follow_recipe(site, hbase)
            rs1, rs2, rs3 = SERVERS
            hbase.after["load", rs2] = lambda: hbase.stop(rs2)
            site.run(failing=("zkq run --all-workers", 1))
            site.run()
            self.assertEqual(hbase.restarts, [rs1, rs2, rs2, rs3])
            self.assertEqual(hbase.regions, {server: [server] for server in SERVERS})

            # A user who forgets --rolling still restarts one server at a time.
            hbase.calls.clear()
            site.desk.output("zkq run --all-workers --where role==hbase ./restart.sh")
            self.assertEqual([verb for verb, _ in hbase.calls], ["unload", "restart", "load"] * 3)

    @stories.slow
    @recipe("A rolling restart with a control script")
    def test_control_script(self, site):
        """Runs on a real systemd with the real sudo, and ends with the script's default restart command."""
        require("sudo")
        label, wrapper, setup, setting, session = (site.take() for _ in range(5))
        ((restart, _),) = split_session(session)
        with nspawn.Machine() as machine:

            def save(path, text):
                machine.run("printf %%s %s > %s; chmod 755 %s" % (shlex.quote(text), path, path))

            def daemon():
                """Returns the user and the cgroup of the daemon, which must be answering."""
                return machine.run(
                    "curl -fso /dev/null localhost:16030/rs-status && cd /proc/$(cat /opt/hbase/pid) && "
                    "stat -c %U . && grep -o '[^/]*$' cgroup | tail -n 1"
                ).split()

            def failure(command):
                return machine.run("! %s 2>&1" % command.strip())

            servers = machine.install()
            machine.run(
                "mkdir -p /etc/zkq /usr/local/etc /opt/hbase/bin /run/desk && ln -sfT /etc/zkq /usr/local/etc/zkq && "
                "useradd -r hbase && chown hbase /opt/hbase && echo Server Metrics >/opt/hbase/rs-status"
            )
            machine.before = "cd /run/desk; "
            save("/etc/zkq/zkq.conf", "[zookeeper]\nzk = %s\n%sname = rs1\nuser = zkq-task\n" % (servers, label))
            save("/opt/hbase/bin/hbase-daemon.sh", CONTROL_SCRIPT)
            save("restart-regionserver", wrapper)
            script = regionservers.edit_settings(read(regionservers.SCRIPT), CONTROL_SETTINGS)
            save("restart.sh", regionservers.edit_settings(script, setting))
            machine.run("zkq admin init && systemctl start zkq-dispatcher")
            for command, _ in split_session(setup):
                machine.run(command)
            site.until(lambda: "rs1" in machine.run("zkq worker list"), "the worker is up")

            # The first run replaces a daemon that was started by hand, and the second one that of the first.
            machine.run("runuser -u hbase /opt/hbase/bin/hbase-daemon.sh")
            seen = set()
            for _ in range(2):
                self.assertEqual(machine.run(restart), "rs1\thealthy\n")
                user, unit = daemon()
                self.assertRegex(user + " " + unit, r"^hbase regionserver-\d+\.service$")
                seen.add(unit)
            self.assertEqual(len(seen), 2)
            machine.run("systemctl stop zkq-worker; systemctl start zkq-worker")
            self.assertEqual(daemon(), [user, unit])
            site.until(lambda: " up " in machine.run("zkq worker list"), "the worker is up again")

            machine.run("touch /opt/hbase/broken")
            self.assertRegex(failure(restart), r"Job for regionserver-\d+\.service failed")
            site.until(
                lambda: "cannot start" in machine.run("journalctl -u 'regionserver-*'"), "the journal has the output"
            )
            machine.run("rm /opt/hbase/broken; zkq retry --wait restart.sh")
            self.assertEqual(daemon()[0], "hbase")

            save("/etc/sudoers.d/other", "zkq-task ALL=(ALL) NOPASSWD: ALL\n")
            machine.run("chmod 440 /etc/sudoers.d/other")
            self.assertIn(
                "let systemd start the daemon",
                failure("zkq run --all-workers --rolling 1 -- sudo -u hbase /opt/hbase/bin/hbase-daemon.sh"),
            )

            save(
                "/run/systemd/system/hbase-regionserver.service",
                "[Service]\nType=forking\nUser=hbase\nExecStart=/opt/hbase/bin/hbase-daemon.sh\n",
            )
            machine.run("sed -i /live/d /opt/hbase/jmx")  # zkq has killed that daemon
            save("restart.sh", script)
            machine.run(restart)
            self.assertEqual(daemon(), ["hbase", "hbase-regionserver.service"])

    @recipe("A timed run on every machine")
    def test_timed_run_on_all_workers(self, site):
        desk, workers = site.desk, site.workers("node07", "node08")
        desk.output("zkq admin key default --new && zkq admin key read --new")
        write(desk.root + "/etc/zkq/users", "")
        write(desk.config, read(desk.config) + desk.localize(USERS_FILE_SETTINGS))
        site.replacements["https://zkq.example.org"] = desk.web_url()
        site.replacements["find " + desk.task_home] = "find ."
        site.run()
        write(workers[0].root + "/etc/zkq/clean-token", read(desk.root + "/etc/zkq/clean-token"), 0o600)
        site.configure(workers[0])
        workers[0].systemctl("restart", "zkq-worker")
        for worker in workers:
            write(worker.task_home + "/old.tmp", "")
            os.utime(worker.task_home + "/old.tmp", (0, 0))
            write(worker.task_home + "/new.tmp", "")
            os.chmod(worker.task_home, 0o777)
        site.save()
        site.run()
        self.assertEqual([glob.glob("*.tmp", root_dir=worker.task_home) for worker in workers], [["new.tmp"]] * 2)

        desk.output("zkq worker drain node08")
        self.assertEqual(desk.bash("zkq cron run --wait start-clean")[0], 22)  # from curl
        site.until(lambda: site.mails("start-clean"), "the refused start is reported")

    @recipe("Exactly one copy of a service")
    def test_service(self, site):
        site.workers("node07")
        log = site.share("log")
        write(log + "/lock", "")
        site.desk.install(
            "relay",
            "exec 9</srv/log/lock; flock -n 9 || touch /srv/log/overlap\n"
            "echo $$ >/srv/log/pid; echo relay: ready; exec sleep 600",
        )
        submit = site.displays[0][1].partition("\ndefault.")[0][2:]
        site.run()
        site.workers("node08")
        site.run()
        second = site.desk.output(submit).strip()
        self.assertIn("a limit is reached", site.desk.output("zkq explain " + second))
        site.desk.output("zkq cancel " + second)
        site.until(lambda: "ready" in site.desk.bash("zkq logs --name relay -s running")[1], "it has started")
        site.run()
        self.assertFalse(stories.running(int(read(log + "/pid"))))
        self.assertFalse(os.path.exists(log + "/overlap"))

    @recipe("Limiting the load on a database")
    def test_limit(self, site):
        site.workers("node07", "node08")
        log = site.share("log")
        site.desk.install("import", "SRV=/srv\n" + BLOCKING)
        site.run()
        site.run()
        site.desk.output("zkq run true")  # the leader has seen the override by now
        write(log + "/finish", "")
        site.desk.output("zkq wait 'default.%s[1-2]'" % site.names["default.1.k3v9q7xa2m4t"].partition(".")[2])
        site.desk.output("zkq run true")
        self.assertEqual(len(glob.glob(log + "/run-*")), 2)
        site.run()
        site.desk.output("zkq wait " + site.names["default.1.k3v9q7xa2m4t"])

    @stories.slow
    @recipe("Containers")
    def test_containers(self, site):
        """The real podman, with private user databases. The image is imported from busybox instead of pulled."""
        uid = 54110
        conditions.require_other_users(uid)
        conditions.require_mounts()
        conditions.require_pausing()
        require("busybox", *test_containers.Podman.programs)
        node = site.machine("node07")
        write(
            node.root + "/passwd",
            "root:x:0:0::/root:/bin/sh\nzkq-task:x:%d:%d::%s:/bin/sh\n" % (uid, uid, node.task_home),
        )
        write(node.root + "/group", "root:x:0:\nzkq-task:x:%d:\n" % uid)
        write(node.root + "/subuid", "")
        write(node.root + "/subgid", "")
        node.worker_prefix = ["unshare", "-m", "sh", "-c", test_containers.PRIVATE.format(uid, "true"), "sh", node.root]
        node.worker_options.append("--user=zkq-task")
        node.install("apt-get", "shift 2; dpkg -s $* | grep ^Package")
        node.install(
            "usermod",
            "cd %s; for id in $2 $4; do echo $5:${id%%-*}:$((${id#*-} - ${id%%-*} + 1)); done |"
            "{ read -r u; read -r g; echo $u >subuid; echo $g >subgid; }" % node.root,
        )
        site.replacements["/usr/share/zkq"] = shutil.copytree(test_containers.COMMANDS, site.folder + "/commands")
        node.start("zkq-worker")
        site.configure(node)
        site.run(node)
        site.desk.output(
            "zkq run --shell 'mkdir -p image/bin && cp $(command -v busybox) image/bin/sort && tar -C image -c . |"
            "podman --cgroup-manager=cgroupfs import -q - registry.example.org/team/tools:1.4'"
        )
        write(site.desk.home + "/words.txt", "b\na\n")
        site.run()
        self.assertEqual(read(site.desk.home + "/sorted.txt"), "a\nb\n")
        self.assertNotEqual(site.desk.bash("zkq run --image registry.example.org/team/tools:1.4 sh -c :")[0], 0)

    @recipe("GPUs")
    def test_gpus(self, site):
        gpu1, _ = site.workers("gpu1", "node07")
        log = site.share("log")
        write(gpu1.config, read(gpu1.config) + "slots = 4\n")
        site.desk.install("train", "SRV=/srv\n" + BLOCKING)
        site.configure(gpu1)
        site.run(gpu1)
        site.run()
        site.until(lambda: len(os.listdir(log)) == 2, "two tasks run")
        self.assertEqual(sorted(name[-1] for name in os.listdir(log)), ["0", "1"])
        self.assertIn("resources are in use", site.desk.output("zkq explain 'last[3]'"))
        write(log + "/finish", "")
        site.desk.output("zkq wait last")


class Guide(unittest.TestCase):
    @recipe(manpages.GUIDE)
    def test_pipelines(self, site):
        """A reader who saves the files and types the commands of zkq-pipelines(7) needs nothing else."""
        site.workers("node07", "node08")
        for _, text in list(site.displays):
            if text.startswith("$ "):
                site.run(failing=("zkq cron run -q --wait --date 2024-03-02", 3))
            else:
                site.save()


class Clients(unittest.TestCase):
    @recipe("Opening the HTTP API to other machines")
    def test_tls(self, site):
        require("openssl")
        desk = site.desk
        site.replacements.update({"zkq.example.org": "localhost", "= :8642": "= 127.0.0.1:0"})
        desk.install("apt-get", "echo installed")
        desk.install("chown", 'test -e "$2"')
        site.configure(desk)
        site.run()
        site.replacements["8642"] = desk.web_url().rpartition(":")[2]
        site.run()

    @recipe("Submitting from CI")
    def test_ci(self, site):
        site.workers("node07")
        desk = site.desk
        site.install("git", 'case $1 in clone) mkdir shop ;; checkout) echo "$3" >commit ;; esac')
        site.install(
            "make", "grep -q good commit && echo all 40 tests passed && exit; echo 2 of 40 tests failed; exit 2"
        )
        site.run()
        key = read(desk.root + "/etc/zkq/keys/default").strip()
        desk.environment.update(URL=desk.web_url(), KEY=key, CI_JOB_ID="1", CI_COMMIT_SHA="good")
        shutil.rmtree(desk.root + "/etc/zkq/keys")
        write(desk.config, "")
        site.save()
        step, client = site.take(), site.take()
        site.run_text(step)
        site.run_text(step.replace(": submitted", ": ..."))  # the same id
        site.run_text(client)

        desk.environment.update(CI_JOB_ID="2", CI_COMMIT_SHA="bad")
        site.run_text(
            step.partition("\nzkq: task")[0] + "\n...\nzkq: task ...: failed, exit code 2\n", failing=("curl", 1)
        )
        site.run_text(client.replace("all 40 tests passed", "2 of 40 tests failed"), failing=("zkq run", 2))

        # The recipe of zkq-http(7), which exits with the code of the script.
        (script,) = [
            sample.text
            for sample in manpages.samples_of(SOURCE + "/man/zkq-http.7.md")[0]
            if sample.text.startswith("curl ... |")
        ]
        query, curl = step.partition("\nzkq: task")[0][2:].split("\n$ ")
        script = "set +o pipefail\n%s\n%s" % (query, script.replace("curl ...", curl.partition(" | tee")[0]))
        for change, code in (
            ("CI_JOB_ID=3", 2),
            ("CI_JOB_ID=4 CI_COMMIT_SHA=good", 0),
            ("KEY=digest:admin:wrong", 125),
        ):
            self.assertEqual(desk.bash("%s\n%s" % (change, script))[0], code, change)

    @recipe("Submitting from Python")
    def test_python(self, site):
        site.workers("node07")
        desk = site.desk
        desk.environment.update(manpages.python_environment())
        site.save()
        site.run()
        for change, error in (
            ('s/"sort"/"false"/', "TaskFailed"),
            ("s/range(2, int/range(0, int/", "ZeroDivisionError"),
        ):
            code, output = desk.bash("sed '%s' primes.py >wrong.py && /usr/bin/python3 wrong.py" % change)
            self.assertEqual(code, 1)
            self.assertIn(error, output.splitlines()[-1])

    @stories.slow
    @recipe("Submitting from Java")
    def test_java(self, site):
        require("javac")
        site.workers("node07")
        desk = site.desk
        site.replacements["http://127.0.0.1:8642"] = desk.web_url()
        site.save()
        site.run()
        desk.environment.update(URL=desk.web_url(), KEY=KEY)
        write(desk.home + "/task.json", '{"argv":["sh","-c","exit 3"],"env":{"state":"done"},"start_in":0.5}')
        code, output = desk.bash("java Submit.java task.json")
        self.assertEqual((code, output.split("\n")[1]), (1, "failed, exit code 3"))

    @recipe("Submitting from a plain ZooKeeper client")
    def test_zookeeper_client(self, site):
        site.workers("node07")
        site.desk.environment["CLIENT_JVMFLAGS"] = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"  # zkCli starts faster
        site.run()
        site.save()
        site.run()
        invalid = site.desk.output("sed s/argv/args/ submit.py | /usr/bin/python3 -")
        self.assertEqual(invalid.split()[1], "failed")


class Operations(unittest.TestCase):
    @recipe("Keeping a lasting history")
    def test_history(self, site):
        """tests/cli/results runs the script with results that arrive late or expire."""
        desk = site.desk
        site.save()
        command = site.take()

        def append():
            site.run_text(command)
            with open(desk.home + "/history.csv", newline="", encoding="utf-8") as file:
                return list(csv.DictReader(file))

        self.assertEqual(append(), [])
        site.workers("node07")
        log = site.share("log")
        site.install("block", "until [ $1 = 1 -o -e $SRV/log/finish ]; do sleep 0.05; done")
        self.assertEqual(desk.bash("zkq run false")[0], 1)
        desk.output("zkq submit --array 1-2 -- %s/bin/block {}" % site.folder)
        site.until(lambda: len(append()) == 2, "the failure and the first member are in the history")
        write(log + "/finish", "")
        desk.output("zkq wait last")
        rows = append()
        self.assertEqual([row["state"] for row in rows], ["failed", "done", "done"])
        self.assertEqual(len({row["task_id"] for row in rows}), 3)
        # Only the members of a run have a date.
        self.assertEqual([[key for key in row if not row[key]] for row in rows], [[], ["date"], ["date"]])
        self.assertEqual(append(), rows)
        self.assertEqual(desk.output("zkq results --failed --csv --no-header -o task_id"), rows[0]["task_id"] + "\n")
        self.assertEqual(desk.output("zkq results --count 1 --csv --no-header -o task_id"), rows[2]["task_id"] + "\n")

    @recipe("Taking a worker out of service")
    def test_drain(self, site):
        site.workers("node07")
        site.desk.output("zkq submit --shell '[ $ZKQ_WORKER = node08 ] || exec sleep 600'")
        site.until(lambda: state_of(site) == "RUNNING", "the task runs")
        site.workers("node08")
        site.replacements["--deadline 30m"] = "--deadline 200ms"
        site.run()
        site.desk.output("zkq wait last")
        site.run()
        site.desk.output("zkq run --where worker==node07 true")

    @recipe("A pool that scales to zero")
    def test_scale_to_zero(self, site):
        _, *pool = site.workers("node07", "burst-1", "burst-2")
        site.replacements["idle-exit = 5m"] = "idle-exit = 2s"
        site.desk.environment["INTERVAL"] = "0.2"
        site.configure(*pool)
        site.run(*pool)
        site.save()
        site.save()
        if shutil.which("systemd-analyze"):
            site.desk.output("systemd-analyze verify --man=no /etc/systemd/system/zkq-scaler.service")
        site.run()
        started = [daemon for machine in pool for daemon in machine.units.values()]
        self.assertEqual({daemon.process.wait(60) for daemon in started}, {0})
        self.assertIn("burst-", site.desk.output("zkq run -q -Q burst printenv ZKQ_WORKER"))
        site.desk.output("systemctl disable --now zkq-scaler")

    @recipe("Keeping schedules in git")
    def test_schedules_in_git(self, site):
        site.workers("node07")
        site.save()
        site.save()
        site.run()
        site.run()

    @recipe("Moving from cron")
    def test_cron(self, site):
        site.workers("node07")
        desk = site.desk
        table = desk.localize(site.displays[0][1].split("$ ")[1].partition("\n")[2])
        write(desk.home + "/table", table)
        desk.install("crontab", 'case $1 in -l) cat ~/table ;; -r) rm ~/table ;; *) cp "$1" ~/table ;; esac')
        desk.install("report", '[ "$1" = --daily ] && echo report: 42 orders')
        desk.install("sync-stock", "[ ! -e /srv/broken ] || { echo no stock; exit 1; }")
        site.run()
        self.assertEqual(json.loads(desk.output("zkq cron list --json"))["items"], [])
        site.run()
        self.assertFalse(os.path.exists(desk.home + "/table"))
        write(site.srv + "/broken", "")
        self.assertIn("at-most-once", desk.output("zkq cron run sync-stock && zkq show --json last"))
        self.assertIn("To: ops@example.org", site.until(lambda: site.mails("no stock"), "the failure is reported")[0])
        site.run()
        self.assertEqual(
            (read(desk.home + "/table"), json.loads(desk.output("zkq cron list --json"))["items"]), (table, [])
        )

    @recipe("Moving from Slurm")
    def test_slurm(self, site):
        site.workers("node07")
        desk = site.desk
        site.share("lab")
        site.save()
        site.run()
        self.assertIn("To: ops@example.org", site.until(lambda: site.mails("years"), "the success is reported")[0])
        site.save()
        site.run()
        options, variables, commands = tables_of(site.title)
        (done,) = desk.output("zkq submit -q --wait true; zkq queue create -q render").split()

        self.assertEqual([theirs for theirs, _ in options], list(SBATCH))
        for theirs, ours in options:
            ours = ours.replace("ID", done)
            if theirs in ("--wait", "--partition=render", "--hold", "--nice=100"):  # not part of the task's JSON
                ours += " --start-at=1h" * (theirs != "--wait")
                output = desk.bash("zkq submit %s --shell 'exit 3'; echo exit $?; zkq show --json last" % ours)[1]
            else:
                output = desk.output(
                    "zkq submit %s %s"
                    % (ours if ours == "--dry-run" else "--dry-run " + ours, "" if "--shell" in ours else "true")
                )
            self.assertRegex(output, SBATCH[theirs].replace("ID", done), theirs)

        values = desk.output(
            "zkq run -q --name n --array 7 --cpus 2 -- printenv " + " ".join(ours for _, ours in variables)
        )
        self.assertRegex(values, r"^default\.\S+\nn\ndefault\ndefault\.\S+\n7\n1\n2\nnode07\n$")

        task = desk.output("zkq submit -q --start-at 1h true").strip()
        for _, ours in commands:
            desk.output(ours.replace("ID", task))

    @recipe("Moving to another ensemble")
    def test_other_ensemble(self, site):
        (node,) = site.workers("node07")
        desk = site.desk
        desk.start("zkq-store")
        desk.output("zkq cron set yearly --at @yearly true")
        _, done, held = desk.output(
            "zkq submit -w true; zkq submit -w echo before; zkq submit -q --hold echo after"
        ).split()
        with stories.zkserver.Ensemble(1, stories.TICK_MS, folder=site.folder + "/new") as new:
            site.replacements["new1,new2,new3"] = new.connect_string
            site.run(node)
            site.run(desk)
            site.run(desk, node)
            self.assertEqual(desk.bash("zkq submit true")[0], 78)
            site.run()
            site.run()
            node.start("zkq-worker")
            self.assertEqual(
                desk.output("zkq release -q %s >/dev/null; zkq logs -f --no-header %s %s" % (held, done, held)),
                "before\nafter\n",
            )
            self.assertIn("yearly", desk.output("zkq cron list"))
            self.assertEqual(site.children("/zkq/workers") + site.children("/zkq/store") + site.candidates(), [])
            for machine in (node, desk):
                machine.systemctl("stop", *machine.units)

    @recipe("Restoring ZooKeeper", restorable=True, lost_after_s=stories.LOST_AFTER_S)
    def test_restore(self, site):
        """The task needs a worker that is drained, so it does not start before the queue is paused."""
        (node,) = site.workers("node07")
        desk = site.desk
        desk.output("zkq worker drain node07 && zkq submit --name invoices true")
        site.ensemble.back_up()
        desk.output("zkq cancel invoices")
        site.ensemble.restore()
        site.ensemble.start()
        site.until(lambda: "was restored" in node.units["zkq-worker"].log(), "the worker notices")
        site.run()
        site.run()
        desk.output("zkq worker resume node07")
        site.run()
        site.run()
        self.assertEqual(state_of(site, "invoices"), "CANCELLED")


# What each row of the table of sbatch options must produce: a regular expression for the output of zkq submit.
SBATCH = {
    "--job-name=frames": '"name":"frames"',
    "--partition=render": r"(?m)^render\.",
    "--time=90": r'"time_limit":5400\b',
    "--cpus-per-task=4": r'"cpus":4\b',
    "--mem=16000": r'"mem":%d\b' % (16000 << 20),
    "--gres=gpu:2": r'"gpu":2\b',
    "--licenses=matlab:1": r'"limits":\{"matlab":5\}',
    "--constraint=ssd": '"where":"ssd"',
    "--nodelist=node07": '"where":"worker==node07"',
    "--exclude=node08": r'"not_on":\["node08"\]',
    "--array=0-99%8": "a job of 100 tasks",
    "--output=job-%j.log": r'"stdout":"/[^"]*/job-(%j|\{id\})\.log"',
    "--error=job-%j.err": r'"stderr":"/[^"]*/job-(%j|\{id\})\.err"',
    "--chdir=/data": '"cwd":"/data"',
    "--export=ALL": '"LC_ALL":"C.UTF-8"',
    "--export=MODE=fast": r'"env":\{"MODE":"fast"\}',
    "--dependency=afterok:ID": r'"after":\["ID"\]',
    "--dependency=afterany:ID": r'"after_any":\["ID"\]',
    "--dependency=afternotok:ID": r'"after_fail":\["ID"\]',
    "--dependency=singleton": r'"limits":\{"frames":1\}',
    "--begin=18:00": '"start_at":"[0-9-]*T18:00',
    "--hold": '"state":"held"',
    "--nice=100": r'"priority":4\b',
    "--no-requeue": '"on_lost":"fail"',
    "--signal=B:USR1@60": '"warn_signal":"(SIG)?USR1"',
    "--mail-type=FAIL": r'"notify":\["mailto:ops@example.org"\]',
    "--mail-type=END": '"on_end":"zkq notify mailto:ops@example.org"',
    "--wrap='date; uptime'": '"shell":"date; uptime"',
    "--wait": "(?m)^exit 3$",
    "--test-only": r'^\{"v":1,"argv":\["true"\]',
}


class Questions(unittest.TestCase):
    @recipe("Where are my files?")
    def test_files(self, site):
        (node,) = site.workers("node07")
        site.replacements["zkq-task on"] = site.task_user + " on"
        site.run_text(node.localize(site.take()))
        site.desk.output("zkq run touch plain && zkq run --return kept touch kept deleted")
        self.assertEqual(
            [[name for name in os.listdir(home) if name[0] != "."] for home in (node.task_home, site.desk.home)],
            [["plain"], ["kept"]],
        )

    @recipe("Which ports must be open?")
    def test_ports(self, site):
        for daemon in "zkq-store", "zkq-web", "zkq-worker":
            usage = site.desk.bash(shlex.join(site.program(daemon)) + " --help-all")[1]
            port = re.search(r"(?s)--http-address=.*?\b(\d{4})\b", usage)[1]
            self.assertIn("| %s |" % port, site.displays[0][0], daemon)
        site.workers("node07")
        site.run()

    @recipe("How do I set a timeout?")
    def test_timeout(self, site):
        site.workers("node07")
        site.run(failing=("zkq run", 143))

    @recipe("Why does my task wait?")
    def test_waiting(self, site):
        site.workers("node07")
        site.run()

    @recipe("Why did my task run twice?")
    def test_twice(self, site):
        node, desk, log = site.machine("node07"), site.desk, site.share("log")
        node.worker_options.append("--drain-deadline=1ms")  # stopping the worker stops its tasks, as in a reboot
        node.start("zkq-worker")
        desk.install("send-invoices", "echo $ZKQ_NAME >>/srv/log/starts; [ $ZKQ_ATTEMPT = 2 ] || exec sleep 600")
        show, submit = site.take(), site.take()
        site.run_text(submit)
        site.run_text(submit + "... nothing was added\n")
        desk.output("zkq submit --name again /usr/local/bin/send-invoices")
        site.until(lambda: os.path.exists(log + "/starts") and len(read(log + "/starts").split()) == 2, "both run")
        node.systemctl("restart", "zkq-worker")
        desk.output("zkq wait last")
        site.run_text(show)
        self.assertEqual(site.result(site.names["default.1.q8w2e5r1ty0u"])["state"], "lost")
        self.assertEqual(sorted(read(log + "/starts").split()), ["again", "again", "send-invoices"])
