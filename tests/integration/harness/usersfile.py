# SPDX-License-Identifier: Apache-2.0
"""Fixtures for zkq-web with a users file and an audit file; see zkq-users(7)."""
import contextlib
import hashlib
import json
import os
import secrets
import subprocess

from harness import SOURCE, manpages, teamcase
from harness.httpclient import Response, Web

TOKEN_PREFIX = "digest:token.user:limited-"
# The name, the keys and the proof of each line; None stands for a token.
USERS = {
    "alice": ("alice@example.org", "render", None),
    "bob": ("bob", "render", None),
    "both": ("both", "render,sales", None),
    "reader": ("reader", "render.read", None),
    "ops": ("ops", "admin", None),
    "proxy": ("sso", "-", None),
    "carol": ("carol@example.org", "render,sales.read", "proxy"),
}


def new_token():
    return TOKEN_PREFIX + secrets.token_hex(16)


def proof(token):
    return "sha256:" + hashlib.sha256(token.encode()).hexdigest()


def replace_file(path, text):
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path + ".new", 0o640)
    os.rename(path + ".new", path)


def guide_example(part, page="zkq-users.7.md"):
    """Returns the only example of a guide that contains this text."""
    (text,) = [one.text for one in manpages.samples_of("%s/man/%s" % (SOURCE, page))[0] if part in one.text]
    return text


class UsersCase(teamcase.TeamCase):
    """The cluster of TeamCase with a dispatcher, and zkq-web with the lines of USERS."""

    @contextlib.contextmanager
    def serve(self, *options):
        with self.begin("render.read", "sales.read") as cluster:
            os.chmod(cluster.folder + "/conf", 0o755)
            self.users_file, self.audit_file = cluster.folder + "/conf/users", cluster.folder + "/audit"
            self.tokens = {who: new_token() for who, (_, _, fixed) in USERS.items() if not fixed}
            self.replies = []
            self.set_users()
            cluster.dispatcher("d1")
            cluster.ready(0)
            self.web = self.start_web(*options)
            yield cluster

    def restart_on_socket(self, path, *options):
        """Kills zkq-web, and starts it on a Unix socket."""
        self.web.kill()
        self.web = self.start_web(*options, socket_path=path)

    def start_web(self, *options, **more):
        files = "--users-file=" + self.users_file, "--audit-file=" + self.audit_file
        return Web(self.cluster, "--allow-actions", *files, *options, **more)

    def line(self, who, keys=None, expires="never"):
        name, own_keys, fixed = USERS[who]
        return " ".join((name, keys or own_keys, expires, fixed or proof(self.tokens[who])))

    def set_users(self, **changes):
        """Writes the lines of USERS. An argument replaces or adds a line, or with None removes it."""
        lines = {**{who: self.line(who) for who in USERS}, **changes}
        replace_file(self.users_file, "".join(line + "\n" for line in lines.values() if line))

    def audit(self):
        """Returns the complete lines of the audit file."""
        with open(self.audit_file, encoding="ascii") as file:
            return [json.loads(line) for line in file if line.endswith("\n")]

    def request(self, who, path, body=None, verb=None, web=None, **headers):
        """Makes a request without validating the response. who is a key of USERS, a bearer token, or None."""
        verb = verb or ("GET" if body is None else "POST")
        connection = (web or self.web).send(verb, path, body, self.tokens.get(who, who), **headers)
        with contextlib.closing(connection):
            response = Response(connection.getresponse())
        self.replies.append(response.body.decode(errors="replace"))
        return response

    def hold_task(self, who, queue="render", **task):
        """Submits a held task, and returns its id."""
        response = self.request(who, "/v1/queues/%s/tasks" % queue, {"argv": ["true"], "hold": True, **task})
        self.assertEqual(response.status, 201, response.body)
        return response["id"]

    def environment_of(self, who):
        environment = dict(self.cluster.environment, ZKQ_CONFIG="/dev/null", ZKQ_AUTH=self.tokens[who], ZKQ_ZK="")
        url = "" if self.web.socket_path else "http://127.0.0.1:%d" % self.web.port
        return dict(environment, **manpages.python_environment(), ZKQ_URL=url)

    def run_as(self, who, *arguments, code=0, program=None, **variables):
        """Runs zkq, or another program, with a token. Returns its output, and after a failure its messages."""
        done = subprocess.run(
            (program or self.cluster.program("zkq")) + list(arguments),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            cwd=self.cluster.folder,
            env={**self.environment_of(who), **variables},
            timeout=120,
            check=False,
        )
        self.replies.append(done.stdout + done.stderr)
        self.assertIn(code, (None, done.returncode), "%s: %s" % (arguments, done.stderr))
        return done.stderr if done.returncode else done.stdout.strip()
