# SPDX-License-Identifier: Apache-2.0
"""An installation of several machines on which the displays of zkq-cookbook(7) are run.

A Site is a secured tree with a dispatcher and the user's machine, "desk". A Machine is a directory with its own
/etc/zkq, which starts as the packaged one; the absolute paths in a display are redirected there. Only /srv is shared.
If the tests run as root, tasks run as an unprivileged user who can read neither the key nor the user's files.

zkq is always real. System programs such as systemctl, sudo and sendmail are stand-ins.
"""
import functools
import http.server
import os
import pwd
import re
import shlex
import subprocess
import textwrap
import threading

from harness import SOURCE, conditions, manpages, stories
from harness.stories import Cluster

PAGE = SOURCE + "/man/" + manpages.COOKBOOK
KEY = "digest:admin:SECRET"
SERVERS = r"\bzk1:2181(,zk\d:2181)*"
# These commands only read, so they are repeated until the cluster has reached the state that the page shows.
QUERIES = r"zkq (status|show|explain|logs|limit -o|worker list|worker show|queue list)\b"
SECONDS = 120

# Like the real one, "sudo -n" needs a rule. The user of the recipes may run anything.
SUDO = """[ "$1" = -n ] || exec "$@"
shift
grep -qsxF "zkq-task ALL=(root) NOPASSWD: /usr/bin/$*" {root}/etc/sudoers.d/* && exec "$@"
echo "sudo: a password is required" >&2; exit 1"""
SYSTEMCTL = 'exec curl -sS --fail-with-body --noproxy "*" --data-binary "{name} $*" {supervisor}'
SSH = 'machine=$1; shift; PATH={folder}/$machine/bin:$PATH exec "$@"'
SENDMAIL = "cat >{folder}/srv/mail/.$$ && mv {folder}/srv/mail/.$$ {folder}/srv/mail/$ZKQ_WORKER-$ZKQ_ID"


def text_of(title):
    """Returns the subsection of the cookbook with this title, or the whole guide if the title is its file name."""
    if title.endswith(".md"):
        return read(SOURCE + "/man/" + title)
    section = re.search(r"(?ms)^### %s\n(.*?)^###? " % re.escape(title), read(PAGE))
    if not section:
        raise AssertionError("%s has no recipe '%s'" % (manpages.COOKBOOK, title))
    return section[1]


def displays_of(title):
    """Returns the displays of a recipe, each with the text that precedes it."""
    return [
        (before, textwrap.dedent(text))
        for before, text in re.findall(r"(?ms)(.*?)^ *```\w+\n(.*?)^ *```\n", text_of(title))
    ]


def tables_of(title):
    """Returns the tables of a recipe without their headers. Each row is a list of the code in its cells."""
    bodies = re.findall(r"(?m)^\| ---.*\n((?:\|.*\n)+)", text_of(title))
    return [[re.findall("`(.*?)`", row) for row in body.splitlines()] for body in bodies]


def recipe(title, **options):
    """Decorator: the test gets a Site for the recipe with this title, and must use all its displays. options: of
    Cluster."""

    def decorate(test):
        @functools.wraps(test)
        def run(self):
            with Site(title, **options) as site:
                test(self, site)
                self.assertEqual([text for _, text in site.displays], [], "these displays were not run")

        return run

    return decorate


def split_session(text):
    """Yields the commands of a display that starts with a prompt, each with the output that is shown for it."""
    for part in re.split(r"(?m)^\$ ", text)[1:]:
        command = re.match(r"(?s).*?[^\\|]\n", part)[0]
        yield command, part[len(command) :].rstrip("\n")


def write(path, text, mode=0o644):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, mode)


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


class Machine:
    """One machine of a Site. units maps the name of each running service to its Daemon."""

    def __init__(self, site, name):
        self.site, self.name, self.root, self.units = site, name, "%s/%s" % (site.folder, name), {}
        self.home, self.config, self.task_home = (self.root + path for path in ("/home", "/etc/zkq/zkq.conf", "/task"))
        self.worker_prefix = []  # a command that the worker is started with
        self.worker_options = ["--work-dir=" + self.task_home]
        self.environment = {key: value for key, value in site.environment.items() if not key.startswith("ZKQ_")}
        self.environment.update(
            ZKQ_CONFIG=self.config,
            HOME=self.home,
            XDG_STATE_HOME=self.home + "/.state",
            PATH="%s/bin:%s/bin:%s" % (self.root, site.folder, os.environ["PATH"]),
            no_proxy="*",
            LC_ALL="C.UTF-8",
        )
        config = read(SOURCE + "/etc/packaging/debian/zkq.conf").replace(";zk = ", "zk = ")
        write(self.config, self.localize(config).replace("user = zkq-task\n", site.user_setting))
        write(self.root + "/etc/zkq/keys/admin", KEY + "\n", 0o600)
        os.makedirs(self.root + "/etc/sudoers.d")
        os.mkdir(self.home, 0o700)
        self.install("sudo", SUDO.format(root=self.root))
        self.install("systemctl", SYSTEMCTL.format(name=name, supervisor=site.supervisor))

    def install(self, program, script):
        """Installs a stand-in, which is the text of a shell script."""
        write("%s/bin/%s" % (self.root, program), "#!/bin/sh\n%s\n" % self.localize(script), 0o755)

    def localize(self, text):
        """Returns the text with the page's paths and addresses replaced by those of this machine."""
        places = {
            "/etc/zkq": self.root + "/etc/zkq",
            "/etc/sudoers.d": self.root + "/etc/sudoers.d",
            "/etc/systemd": self.root + "/etc/systemd",
            "/usr/local/bin": self.root + "/bin",
            "/srv": self.site.srv,
            "/var/lib/zkq-task": self.task_home,
            "/usr/share/doc/zkq/examples": SOURCE + "/etc/examples",
        }
        text = re.sub(r"(?<![\w/}-])(%s)\b" % "|".join(map(re.escape, places)), lambda found: places[found[0]], text)
        for shown, real in self.site.replacements.items():
            text = text.replace(shown, real)
        return re.sub(SERVERS, self.site.ensemble.connect_string, text)

    def command_of(self, unit):
        site = self.site
        if unit == "zkq-worker":
            return (
                self.worker_prefix
                + site.program(unit)
                + [
                    "--name=" + self.name,
                    "--state-dir=%s/state" % self.root,
                    "--http-address=127.0.0.1:0",
                    "--session-timeout=%gs" % site.worker_session_s,
                    "--lost-after=%gs" % site.lost_after_s,
                    *self.worker_options,
                    *["--slots=2"] * ("slots =" not in read(self.config)),
                ]
            )
        if unit == "zkq-store":
            return site.program(unit) + ["--directory=%s/store" % self.root, "--http-address=127.0.0.1:0"]
        if unit in ("zkq-dispatcher", "zkq-web"):
            return site.program(unit) + ["--http-address=127.0.0.1:0"] * ("[web]" not in read(self.config))
        text = read("%s/etc/systemd/system/%s.service" % (self.root, unit)).replace("\\\n", "")
        return shlex.split(re.search(r"(?m)^ExecStart=(.*)", text)[1])

    def start(self, unit):
        if unit not in self.units or not self.units[unit].alive():
            self.units[unit] = daemon = stories.Daemon(
                "%s.%s" % (self.name, unit), self.command_of(unit), self.environment, self.root
            )
            daemon.expected = "idle-exit" in read(self.config)
            self.site.daemons.append(daemon)
            ready = {
                "zkq-worker": ": registered",
                "zkq-dispatcher": ": elected leader",
                "zkq-web": "/#key=",
                "zkq-store": "/store at 127.0.0.1:",
            }
            self.site.wait(lambda: ready.get(unit, "") in daemon.log(), SECONDS, daemon.name + " is ready")

    def stop(self, unit):
        if unit in self.units:
            self.units.pop(unit).terminate()

    def reload(self, unit):
        self.units[unit].signal(stories.signal.SIGHUP)

    def systemctl(self, verb, *units):
        actions = {
            "start": [self.start],
            "enable": [self.start],
            "stop": [self.stop],
            "disable": [self.stop],
            "restart": [self.stop, self.start],
            "reload": [self.reload],
        }
        for unit in units:
            for action in actions[verb] * (unit != "--now"):
                action(unit)

    def web_url(self):
        self.start("zkq-web")
        return re.search(r"(\S+)/#key=", self.units["zkq-web"].log())[1]

    def bash(self, command, timeout_s=SECONDS):
        """Returns the exit status and the output of a command that the user types on this machine."""
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=self.environment,
            cwd=self.home,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        return done.returncode, done.stdout

    def output(self, command):
        """Returns the output of a command, which is written as on the page and must succeed."""
        code, output = self.bash(self.localize(command))
        if code != 0:
            raise AssertionError("%s: %s: exit %d: %s" % (self.name, command, code, output))
        return output


class Supervisor(http.server.BaseHTTPRequestHandler):
    """Carries out the requests of the stand-in for systemctl."""

    def do_POST(self):
        name, *arguments = self.rfile.read(int(self.headers["Content-Length"])).decode().split()
        self.server.site.machines[name].systemctl(*arguments)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Site(Cluster, manpages.Transcript):
    """The installation for one recipe. Each of configure(), save(), run() and take() uses its next display.

    replacements maps further text of the page to what the test uses instead, such as a free port."""

    def __init__(self, title, **options):
        super().__init__(**options)
        self.title, self.displays = title, displays_of(title)
        self.machines, self.replacements, self.names = {}, {}, {}
        self.srv = self.folder + "/srv"
        self.environment["ZKQ_AUTH"] = KEY
        self.server = http.server.HTTPServer(("127.0.0.1", 0), Supervisor)
        self.server.site, self.supervisor = self, "http://127.0.0.1:%d" % self.server.server_port
        os.umask(0o022)
        os.chmod(self.folder, 0o755)
        self.install("zkq", 'exec %s "$@"' % shlex.join(self.program("zkq")))
        self.install("ssh", SSH.format(folder=self.folder))
        self.install("sendmail", SENDMAIL.format(folder=self.folder))
        self.share("mail")
        # The build directory may be inaccessible to other users, and tasks need zkq to send notifications.
        isolated = conditions.succeeds(
            "setpriv", "--reuid=nobody", "--clear-groups", self.folder + "/bin/zkq", "--version"
        )
        self.task_user = "nobody" if isolated else pwd.getpwuid(os.geteuid()).pw_name
        self.user_setting = "user = %s\n" % self.task_user if os.geteuid() == 0 else ""

    def __enter__(self):
        super().__enter__()
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.desk = self.machine("desk")
        self.desk.output("zkq admin init")
        self.client.add_auth(*KEY.split(":", 1))
        self.desk.start("zkq-dispatcher")
        return self

    def machine(self, name):
        self.machines[name] = Machine(self, name)
        return self.machines[name]

    def workers(self, *names):
        """Returns new machines on which a worker runs."""
        machines = [self.machine(name) for name in names]
        for machine in machines:
            machine.start("zkq-worker")
        return machines

    def install(self, program, script):
        """Installs a stand-in on all machines. $SRV is the shared directory."""
        write("%s/bin/%s" % (self.folder, program), "#!/bin/sh\nSRV=%s\n%s\n" % (self.srv, script), 0o755)

    def share(self, name):
        """Creates a directory below /srv in which tasks can write, and returns its path."""
        os.makedirs("%s/%s" % (self.srv, name))
        os.chmod("%s/%s" % (self.srv, name), 0o777)
        return "%s/%s" % (self.srv, name)

    def mails(self, text=""):
        """Returns the mails that contain the text."""
        names = [name for name in os.listdir(self.srv + "/mail") if name[0] != "."]
        return [mail for mail in (read("%s/mail/%s" % (self.srv, name)) for name in names) if text in mail]

    def until(self, condition, what):
        return self.wait(condition, 30, what)

    # ---- the displays ----

    def take(self):
        """Returns the text of the next display."""
        return self.displays.pop(0)[1]

    def configure(self, *machines):
        """Adds the next display to zkq.conf on the machines."""
        text = self.take()
        for machine in machines:
            write(machine.config, read(machine.config) + machine.localize(text))

    def save(self):
        """Saves the next display on the desk, under the name that the text before it gives."""
        before, text = self.displays.pop(0)
        name = re.findall(r"[Ss]ave\sthis\sas\s`(\S+)`", before)[-1]
        write(os.path.join(self.desk.home, self.desk.localize(name)), self.desk.localize(text))

    def run(self, *machines, failing=None):
        """Runs the commands of the next display, by default on the desk, and compares their output with the page.

        Each command must succeed, except that failing is the beginning of one command and its exit status."""
        self.run_text(self.take(), *machines, failing=failing)

    def run_text(self, text, *machines, failing=None):
        for machine in machines or [self.desk]:
            setup = ""
            for command, shown in split_session(text):
                if re.match(r"(export )?\w+=|cd ", command):
                    setup += machine.localize(command)
                else:
                    status = failing[1] if failing and command.startswith(failing[0]) else 0
                    self.run_command(machine, setup, command, machine.localize(shown), status)

    def run_command(self, machine, setup, command, shown, status):
        errors = []

        def matches():
            code, output = machine.bash(setup + self.real_ids(machine.localize(command)))
            try:
                self.compare(self.title, command, shown, output)
                if code != status:
                    raise AssertionError("%s: $ %sexit status %d instead of %d" % (self.title, command, code, status))
            except AssertionError as error:
                errors.append(error)
                return False
            return True

        try:
            if self.wait(matches, 10, command) if re.match(QUERIES, command) else matches():
                return
        except TimeoutError:
            pass
        raise errors[-1]
