# SPDX-License-Identifier: Apache-2.0
"""Runs every example in the manual pages and the README, and compares the output with the documented output.

An example is a literal display (.Bd, .Dl, or between ``` in Markdown). Its text determines how it is tested:

    $ command, output           run by bash with ZKQ_ZK set to a private cluster; the output is compared
    a command                   must succeed; a daemon must start
    {"argv":...}                tasks; zkq submit --stream=- --dry-run must accept them
    create ..., get ...         entered into zkCli; the output is compared
    #include ...                C; compiled, linked with libzkq and run
    [section]                   configuration; checked by --check-config, or by systemd-analyze for a unit
    name:                       a pipeline in YAML; zkq submit --file=- --dry-run must accept it
    queue:                      schedules in YAML; zkq cron apply must accept them
    groups:, scrape_configs:    Prometheus configuration; checked by promtool

Only ids, times, sizes, process ids and host names may differ in the output (manpages.PATTERNS), and "..." matches any
text. An id in a later command on the same page is replaced by the id that was actually printed. EXCEPTIONS lists the
examples that cannot be run, with the reason.
"""
import concurrent.futures
import glob
import json
import os
import re
import shutil
import subprocess
import tempfile
import time
import unittest
import urllib.request

from harness import SOURCE, backends, democlusters, stories
from harness.manpages import (
    CLI,
    COOKBOOK,
    GUIDE,
    OTHER,
    TUTORIAL,
    Sample,
    Transcript,
    page_name,
    samples_of,
)
from harness.stories import Cluster, KazooException

GONE = "zk4:2181"  # a server that is down; zk1 ... zk3 are the ensemble
HTTP = r"10\.0\.0\.7:979[78]"  # of the daemon that the page describes
SECONDS = 60
CLI_LOG = "^(Connecting to|Welcome to|JLine support|.zk: |WATCHER::|WatchedEvent|SLF4J|[0-9]{4}-|$)"
UP = r": (on standby|elected leader|registered)\b"  # a daemon says so

DRAWING, NOTATION, BUILD = (
    "a drawing",
    "notation, no language",
    "installs or builds; tests/run does so in its own stages",
)
# page: a worker beside node07
SECOND = {"zkq-runbooks.7": "node08", "zkq-update.1": "node09", "zkq-worker.1": "node08"}
# The pages whose examples use zkq-web at $URL, with $KEY.
WEB = {"README.md", "zkq-console.7", "zkq-http.7", "zkq-web.1"}
CLOSED = WEB | {"zkq-znodes.7"}  # pages whose examples are for a tree with an access key
WITH_STORE = {"zkq-store.8", "zkq-prune.1", "zkq-history.7"}  # pages whose examples need a store
STORE_DIRECTORY = "/var/lib/zkq-store"  # in the examples
# page: the queues that its examples create
OWN_QUEUES = {"zkq-runbooks.7": "data", "zkq-sharing.7": "render,etl,reports"}
# These commands are repeated until their output matches.
READERS = ("curl ", "zcat ", "zkq status last", "zkq explain ", "zkq queue list")
ADDAUTH = "addauth digest admin:SECRET"
ETC = "writes to /etc and wants systemd; install/test_units.py and install/test_packages.py do it"
GENERATED = "needs OpenAPI Generator; http_api/test_generated_clients.py runs it"
KDC = "needs a KDC; test_ensemble.py runs it"
EXCEPTIONS = {  # page, begin of the sample: why it is not run
    ("README.md", "sh etc/quickstart"): BUILD,
    ("README.md", "sudo apt install"): ETC,
    ("README.md", "$ cp /usr/share/doc"): "needs HBase; test_hbase.py runs it",
    ("README.md", " zkq, libzkq, zkCli"): DRAWING,
    ("zkq-task.5", "TYPE FLAGS "): "the format of a line",
    ("zkq-show.1", "Process "): "one line of the output; worker/test_measuring.py checks it",
    ("zkq-http.7", "curl ... |"): "part of a script; test_cookbook.py runs it with the recipe for CI",
    ("zkq-http.7", 'curl -H "Authorization: Bearer $(cat'): "needs a users file; test_cookbook.py uses this route",
    ("zkq-http.7", "curl -fsSO "): GENERATED,
    ("zkq-http.7", "java -jar "): GENERATED,
    ("zkq-http.7", "import java."): GENERATED,
    ("zkq-http.7", "$ java "): GENERATED,
    ("zkq-http.7", '{"script":'): "a request body; http_api/test_routes.py sends such bodies",
    ("zkq-web.1", "$ zkq web\n"): "never ends, and uses a fixed port",
    ("zkq-web.1", "$ ssh "): "needs an SSH server",
    ("zkq-web.1", "location /"): "the configuration of nginx",
    ("zkq-queue.1", "setquota "): "a zkCli command that affects the whole server",
    ("zkq-queue.1", "addauth "): "zkCli commands that affect the whole server",
    (
        "zkq-admin.1",
        "sudo zkq admin key default",
    ): "needs Unix groups and writes to /etc; security/test_teams.py does it",
    ("zkq-store.8", "sudo systemctl"): ETC,
    ("zkq-ensemble.7", "maxClientCnxns"): "settings of ZooKeeper; test_ensemble.py uses them",
    ("zkq-ensemble.7", "sudo systemctl"): "needs systemd and cgroup controllers",
    ("zkq-ensemble.7", "#!/bin/sh"): KDC,
    ("zkq-ensemble.7", "$ sudo install"): KDC,
    ("zkq-ensemble.7", "module("): "needs rsyslog; test_ensemble.py runs it",
    ("zkq-install.7", "./autogen.sh"): BUILD,
    ("zkq-install.7", "sh etc/package\n"): BUILD,
    ("zkq-install.7", "sh etc/package --kerberos"): BUILD,
    ("zkq-install.7", "sh etc/packaging/install-packages"): BUILD,
    ("zkq-install.7", "tar xf zkq-"): BUILD,
    ("zkq-install.7", "kadmin "): "needs a KDC; security/test_secured_zookeeper.py has one",
    (
        "zkq-install.7",
        "[zookeeper]\nzk = zk1.example.org",
    ): "needs a build with Kerberos; security/test_secured_zookeeper.py uses these settings",
    ("zkq-install.7", 'run="sudo podman'): "needs the container image; install/test_images.py runs the daemons in it",
    ("zkq-install.7", "sudo apt install"): ETC,
    ("zkq-install.7", "sudo tar"): ETC,
    ("zkq-submit.1", "#!/bin/sh"): "part of a script; files/test_send_and_return.py runs such scripts",
    ("zkq-jobs.7", "$ zkq run --all-workers"): "needs workers with a role; jobs/test_rolling.py runs it",
    ("zkq-kubernetes.7", ""): "needs an API server; install/test_kubernetes.py takes these steps",
    ("zkq-notify.1", "zkq run -Q render"): "needs a mail server; tasks/test_notify.py has one",
    ("zkq-notify.1", "zkq show --name=notify"): "needs a notification that has failed; tasks/test_notify.py has one",
    ("zkq-python.7", ""): "src/python/tests/test_package.py runs these examples",
    ("zkq-runbooks.7", "# NAME"): ETC,
    ("zkq-runbooks.7", "$ sudo grep"): ETC,
    ("zkq-usage.1", "$ zkq usage"): "needs a month of work; tasks/test_usage.py checks the table",
    ("zkq-users.7", ""): "needs systemd and nginx; install/test_packages.py and http_api/test_proxies.py follow it",
    ("zkq-worker.8", "JAVA_HOME="): "a file of variables; admin/test_config.py uses such files",
    ("zkq-worker.8", "image-command = "): "needs a container runtime; worker/test_containers.py uses these commands",
    ("zkq-workflows.7", ""): "needs the workflow tools; the tests in workflows/ run these examples",
    ("zkq-znodes.7", "var curator"): "needs Curator; library/test_curator.py runs it",
    ("zkq.conf.5", "setting = value"): NOTATION,
}


def pages():
    written = set(glob.glob(SOURCE + "/man/*.[1358]") + glob.glob(SOURCE + "/man/*.7.md"))
    written -= {SOURCE + "/man/" + page for page in (COOKBOOK, GUIDE, TUTORIAL)}
    return [SOURCE + "/README.md", stories.OPTIONS.build + "/man/zkq-api.7"] + sorted(written)


def check_config(folder, text, environment):
    path = os.path.join(folder, "checked.conf")
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    environment = {name: value for name, value in environment.items() if not name.startswith("ZKQ_")}
    for program in ("zkq", "zkq-dispatcher", "zkq-worker", "zkq-store"):
        done = subprocess.run(
            [os.path.join(stories.OPTIONS.build, program), "--check-config", "--config=" + path],
            env=environment,
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
        )
        if done.returncode != 0:
            raise AssertionError("%s: %s" % (program, done.stderr))


def described_metrics(page):
    """Returns the metrics that zkq-metrics(7) lists for the daemon of this page, such as zkq-store.8."""
    daemon = page.removeprefix("zkq-").removesuffix(".8").upper()
    with open(stories.OPTIONS.build + "/man/zkq-metrics.7", encoding="utf-8") as file:
        sections = [text for text in file.read().split("\n.Sh ") if daemon in text.partition("\n")[0]]
    return set(re.findall(r"(?m)^\.It Ic (\w+)", "\n".join(sections)))


def check_prometheus(folder, text):
    """promtool takes it, where it is there, and every metric in it is described."""
    used = set(re.findall(r"\bzkq_\w+", text))
    known = described_metrics("zkq-dispatcher.8") | described_metrics("zkq-worker.8") | described_metrics("zkq-store.8")
    unknown = [name for name in used if name not in known and re.sub(r"_(bucket|sum|count)$", "", name) not in known]
    if unknown:
        raise AssertionError("no such metrics: %s" % sorted(unknown))
    if shutil.which("promtool"):
        path = os.path.join(folder, "checked.yml")
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        done = subprocess.run(
            ["promtool", "check", "rules" if re.search("(?m)^groups:", text) else "config", path],
            capture_output=True,
            text=True,
            timeout=SECONDS,
            check=False,
        )
        if done.returncode != 0:
            raise AssertionError("promtool: %s%s" % (done.stdout, done.stderr))


class Place(Transcript):
    """A cluster of its own for a page: below a chroot of the ensemble, with a folder in which its files lie."""

    def __init__(self, cluster, page):
        self.cluster, self.page = cluster, page
        self.hosts = "%s/%s" % (cluster.ensemble.connect_string, page)
        self.folder = os.path.join(cluster.folder, page)
        self.environment = dict(
            cluster.environment,
            ZKQ_ZK=self.hosts,
            HOME=self.folder,
            TMPDIR=self.folder,
            CLIENT_JVMFLAGS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",  # zkCli starts faster
            PATH="%s/bin:%s" % (cluster.folder, cluster.environment["PATH"]),
        )
        self.names = {}  # of the sample: of the cluster
        self.daemons = []
        os.makedirs(self.folder)
        for name, text in (
            ("frame.sh", "#!/bin/sh\necho frame $1\n"),
            ("import.sh", "#!/bin/sh\nexec sleep 600\n"),
            *[("job.sh", "#!/bin/sh\necho 2 of 40 tests failed; exit 3\n")] * (page == "zkq-http.7"),
            ("tasks.jsonl", '{"argv":["true"]}\n' * 20),
            ("pipeline.yaml", "command: 'true'\nstages: {a: {}, b: {after: a}}\n"),
            ("frames.jsonl", "".join('{"argv":["./frame.sh","%d"]}\n' % i for i in (17, 18))),
        ):
            with open(os.path.join(self.folder, name), "w", encoding="utf-8") as file:
                file.write(text)
        for name in ("frame.sh", "import.sh"):
            os.chmod("%s/%s" % (self.folder, name), 0o755)

    def start(self):
        self.cluster.client.ensure_path("/" + self.page)
        self.cluster.client.ensure_path("/%s-other" % self.page)
        key = ()
        if self.page in CLOSED:
            self.environment["ZKQ_AUTH"] = "digest:admin:SECRET"
            code, output = self.bash("umask 077; echo $ZKQ_AUTH >key; zkq admin init")
            if code != 0:
                raise AssertionError("%s: zkq admin init: %s" % (self.page, output))
            self.cluster.client.add_auth("digest", "admin:SECRET")
            key = ("--auth-file=%s/key" % self.folder,)
        self.daemons.append(self.cluster.dispatcher("d1", hosts=self.hosts, extra=key))
        if self.page in WEB:
            self.environment["KEY"] = self.environment["ZKQ_AUTH"]
            self.environment["URL"] = democlusters.start_web(
                self.cluster, "--zk=" + self.hosts, *key, name=self.page
            ).origin
            self.environment["ZKQ_WEB_LINK"] = self.environment["URL"]  # the key is in ZKQ_AUTH
        for name in filter(None, ("node07", SECOND.get(self.page))):
            extra = ("--state-dir=%s/%s" % (self.folder, name), "--work-dir=" + self.folder, *key)
            queues = OWN_QUEUES.get(self.page, "default,render")
            self.daemons.append(self.cluster.worker(name, slots=4, hosts=self.hosts, queues=queues, extra=extra))
        if self.page in WITH_STORE:
            self.cluster.objects = backends.Directory(self.folder + "-store")
            self.daemons.append(self.cluster.store(hosts=self.hosts, wait=False))

    def prepare(self):
        commands = ["zkq ping --wait=30s"]
        if self.page not in OWN_QUEUES:
            commands.append("zkq queue create render")
        if self.page == "zkq-dispatcher.8":
            commands.append("zkq cron set yearly --at @yearly -- true")  # else the metrics of schedules are not served
        for command in commands:
            code, output = self.bash(command)
            if code != 0:
                raise AssertionError("%s: %s: %s" % (self.page, command, output))
        if self.page in WITH_STORE:
            self.cluster.wait(lambda: self.daemons[-1].address, SECONDS, "the store is ready")

    def real(self, text):
        """The sample's servers and ids replaced with ours."""
        text = re.sub(
            r"\bzk\d:2181(,zk\d:2181)*",
            lambda found: "127.0.0.1:1," * (GONE in found[0]) + self.hosts if found[0] != GONE else "127.0.0.1:1",
            text,
        )
        text = text.replace(OTHER, self.hosts + "-other")
        text = text.replace(STORE_DIRECTORY + "/", self.folder + "-store/")
        text = re.sub(HTTP, lambda _: self.address(self.page[:-2]), text)
        return self.real_ids(text)

    def address(self, program):
        """Where a daemon serves HTTP, from its znode."""
        where, field = {"zkq-worker": ("workers", "log"), "zkq-store": ("store", "address")}.get(
            program, ("candidates", "http")
        )
        client, folder = self.cluster.client, "/%s/zkq/%s" % (self.page, where)
        return json.loads(client.get("%s/%s" % (folder, min(client.get_children(folder))))[0])[field]

    def bash(self, command, text=None):
        done = subprocess.run(
            ["bash", "-c", command],
            input=text,
            stdin=None if text else subprocess.DEVNULL,
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            cwd=self.folder,
            text=True,
            timeout=SECONDS,
            check=False,
        )
        return done.returncode, done.stdout

    def compare_soon(self, sample, command, shown, real, times):
        """What looks at others may have to look again until they have done their part."""
        for again in range(times, 0, -1):
            _, output = self.bash(real)
            try:
                self.compare(sample, command, shown, output)
                return
            except AssertionError:
                if again == 1:
                    raise
                time.sleep(0.3)

    # ---- a sample of each kind ----

    def session(self, sample):
        variables = ""
        for part in re.split(r"(?m)^\$ ", sample.text)[1:]:
            command, _, shown = part.partition("\n")
            while command.endswith("\\"):
                more, _, shown = shown.partition("\n")
                command = command[:-1] + more.lstrip("> ")
            if re.match(r"\w+=", command):
                variables += self.real(command) + "\n"
                continue
            only_reads = command.startswith(READERS) and "--data" not in command
            self.compare_soon(
                sample, command, shown.rstrip("\n"), variables + self.real(command), 200 if only_reads else 1
            )
            if command.startswith("zkq submit"):
                self.settle()
                if re.search(r"sleep 600|import\.sh", command):  # the next command expects a running task
                    started = "task %s: started, attempt" % self.names[shown.strip()]
                    stories.wait_until(lambda: any(started in daemon.log() for daemon in self.daemons), 15, started)

    def settle(self):
        """People do not type as fast as this: what was submitted runs by then, if it can."""
        for _ in range(20):
            code, output = self.bash("zkq status --json")
            if code != 0 or '"waiting":0' in output:
                break

    def commands(self, sample):
        for command in sample.text.split("\n"):
            if re.match(r"(sudo )?zkq-(dispatcher|worker)\b", command) and "--check-config" not in command:
                self.daemon(sample, command)
                continue
            code, output = self.bash(self.real(command))
            if code != 0:
                raise AssertionError("%s: %s: exit %d: %s" % (sample, command, code, output))

    def daemon(self, sample, command):
        """Up, and down again by SIGTERM. It is for people who are not root."""
        command += "".join(" " + word for word in stories.USER if "zkq-worker" in command)
        process = subprocess.Popen(
            ["bash", "-c", "exec " + self.real(command)],
            cwd=self.folder,
            text=True,
            env=dict(self.environment, STATE_DIRECTORY=tempfile.mkdtemp(dir=self.folder)),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        )
        said, up = [], False
        try:
            for line in process.stderr:
                said.append(line)
                up = re.search(UP, line)
                if up:
                    break
            process.terminate()
            said += process.communicate(timeout=SECONDS)[1].splitlines(True)
        finally:
            process.kill()
        if not up or process.returncode != 0:
            raise AssertionError("%s: %s: exit %d: %s" % (sample, command, process.returncode, "".join(said)))

    def tasks(self, sample):
        code, output = self.bash("zkq submit --stream=- --dry-run", sample.text + "\n")
        if code != 0:
            raise AssertionError("%s: %s" % (sample, output))

    def schedules(self, sample):
        self.pipeline(sample, "zkq cron apply -")

    def pipeline(self, sample, command="zkq submit --file=- --dry-run"):
        code, output = self.bash(command, sample.text + "\n")
        if code != 0:
            raise AssertionError("%s: %s" % (sample, output))

    def real_tokens(self, text):
        """Replaces the tokens of the sample's ids within the names of task and condition znodes."""
        tokens = {shown.rpartition(".")[2]: name.rpartition(".")[2] for shown, name in self.names.items()}
        return re.sub(r"(?<=[-c]\.)[a-z0-9]{12}\b", lambda found: tokens.get(found[0], found[0]), text)

    def cli(self, sample):
        for part in re.split(r"(?m)^(?=(?:create|get|ls|set|delete) )", sample.text.replace(ADDAUTH + "\n", "")):
            command, _, shown = self.real_tokens(part).partition("\n")
            if command:
                typed = "zkCli.sh <<'END'\n%s\n%s\nEND" % (ADDAUTH, self.real(command))
                self.compare_soon(sample, command, shown.rstrip("\n"), typed, 10)

    def conf(self, sample):
        check_config(self.folder, sample.text + "\n", self.environment)

    def program(self, sample):
        base = tempfile.mktemp(dir=self.folder)
        with open(base + ".c", "w", encoding="utf-8") as file:
            file.write(self.real(sample.text.replace("127.0.0.1:2181", self.hosts)))
        code, output = self.bash(
            "cc -Wall -Wextra -Werror -I%s/include -o %s %s.c -L%s/.libs -lzkq"
            % (SOURCE, base, base, stories.OPTIONS.build)
        )
        if code == 0:
            code, output = self.bash("LD_LIBRARY_PATH=%s/.libs %s" % (stories.OPTIONS.build, base))
        if code != 0:
            raise AssertionError("%s: %s" % (sample, output))

    def prometheus(self, sample):
        check_prometheus(self.folder, sample.text + "\n")

    def unknown(self, sample):
        raise AssertionError("%s: what is it? %s" % (sample, sample.text))

    def metrics(self):
        """The page of a daemon names what it serves, and nothing else."""
        wrong, until = None, time.monotonic() + 120
        while wrong is None or (wrong and time.monotonic() < until):  # a leader needs a moment to read its schedules
            time.sleep(0.3 if wrong else 0)
            with urllib.request.urlopen("http://%s/metrics" % self.address(self.page[:-2]), timeout=SECONDS) as answer:
                served = set(re.findall(r"(?m)^# TYPE (\S+)", answer.read().decode()))
            wrong = served ^ described_metrics(self.page)
        if wrong:
            raise AssertionError("%s: metrics served, or described, only: %s" % (self.page, " ".join(sorted(wrong))))

    def run(self, todo):
        for sample in todo:
            getattr(self, sample.kind())(sample)
        if self.page.endswith(".8"):
            self.metrics()


class Samples(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.exceptions = dict(EXCEPTIONS)
        cls.todo, cls.without = {}, []
        for path in pages():
            page = page_name(path)
            found, examples = samples_of(path)
            if page.endswith((".1", ".8")) and not examples:
                cls.without.append(page)
            for sample in found:
                excepted = [key for key in EXCEPTIONS if key[0] == page and sample.text.startswith(key[1])]
                for key in excepted:
                    cls.exceptions.pop(key, None)
                if not excepted:
                    cls.todo.setdefault(page, []).append(sample)

    def test_no_stale_exceptions(self):
        self.assertEqual(self.exceptions, {}, "not in the pages any more")

    def test_every_command_has_an_example(self):
        self.assertEqual(self.without, [], "no sample in EXAMPLES")

    def test_wrong_example_is_detected(self):
        place = Transcript()
        place.names = {}
        sample = Sample("page", 1, "")
        place.compare(
            sample, "", "default.1.k3v9q7xa2m4t  DONE  3 s\n...", "default.7.aaaabbbbcccc   DONE  4.25 s\nxyz\n"
        )
        self.assertEqual(place.names, {"default.1.k3v9q7xa2m4t": "default.7.aaaabbbbcccc"})
        for shown, output in (
            ("good", "bad"),
            ("3 tasks", "4 tasks"),
            ("default.1.k3v9q7xa2m4t", "default.7.aaaabbbbcccd"),
            ("a\nb", "a"),
            ("a", "a\nb"),
            ("exit 1", "exit 2"),
            ("DONE", "DONE " "x"),
        ):
            with self.assertRaises(AssertionError, msg=shown):
                place.compare(sample, "", shown, output)

    def test_configuration_file(self):
        """etc/zkq.conf is valid with every setting uncommented."""
        with open(SOURCE + "/etc/zkq.conf", encoding="utf-8") as file:
            text = re.sub(r"(?m)^;(\[|[a-z-]+ = *\S)", r"\1", file.read())
        self.assertGreater(len(re.findall(r"(?m)^[a-z-]+ =", text)), 10)
        with tempfile.TemporaryDirectory() as folder:
            check_config(folder, text, os.environ)

    def test_alert_rules(self):
        with open(
            SOURCE + "/etc/monitoring/zkq-alerts.yml", encoding="utf-8"
        ) as file, tempfile.TemporaryDirectory() as folder:
            check_prometheus(folder, file.read())

    def test_examples_run(self):
        pages_to_run = {page: todo for page, todo in self.todo.items() if page in ONLY} if ONLY else self.todo
        with Cluster(own_server=True) as cluster:
            tools(cluster)
            places = [Place(cluster, page) for page in pages_to_run]
            for place in places:
                place.start()

            def run(place):
                begin = time.monotonic()
                try:
                    place.prepare()
                    place.run(pages_to_run[place.page])
                except (AssertionError, subprocess.SubprocessError, OSError, KazooException) as error:
                    return "%s: %s" % (type(error).__name__, error)
                print("  %-20s %.1f s" % (place.page, time.monotonic() - begin))
                return None

            with concurrent.futures.ThreadPoolExecutor(3) as pool:
                faults = [fault for fault in pool.map(run, places) if fault]
            print(
                "  %d samples of %d pages, %d exceptions"
                % (sum(map(len, pages_to_run.values())), len(places), len(EXCEPTIONS))
            )
            # Nothing that they did is to be kept: no time for an end in good order.
            for daemon in cluster.daemons:
                daemon.kill()
        if faults:
            self.fail("\n" + "\n".join(faults))


def tools(cluster):
    """What samples call: the links that an installation makes, zkCli without its log, mail."""
    folder = cluster.folder + "/bin"
    os.makedirs(folder)
    # The name zkq-worker is the daemon's, although "zkq worker" has a page. The build has its own zkq-submit.
    for path in set(glob.glob(SOURCE + "/man/zkq-*.1")) - {SOURCE + "/man/zkq-worker.1", SOURCE + "/man/zkq-submit.1"}:
        os.symlink(stories.OPTIONS.build + "/zkq", os.path.join(folder, os.path.basename(path)[:-2]))
    for name, text in (
        ("zkCli.sh", '%s -server "$ZKQ_ZK" "$@" 2>&1 | grep -v -E "%s"' % (CLI, CLI_LOG)),
        ("mail", "cat > mail"),
        ("sudo", 'exec "$@"'),
    ):
        with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
            file.write("#!/bin/sh\n%s\n" % text)
        os.chmod(os.path.join(folder, name), 0o755)


ONLY = [word for word in os.environ.get("ZKQ_PAGES", "").split()]  # for a person who mends one page
