# SPDX-License-Identifier: Apache-2.0
"""A client's own access keys and tokens do not travel with a directory, and no task replaces them."""
import os
import pathlib
import subprocess

from harness import stories
from harness.usersfile import UsersCase, replace_file

LIST_FILES = "find . -type f | sort"
PYTHON_CLIENT = """
import os, sys, zkq
task = zkq.Client(%s).submit(sys.argv[1], shell=True, send=sys.argv[2:])
print(b"".join(task.follow()).decode(), end="")
"""


@stories.direct
class KeyFiles(UsersCase):
    def run_at_home(self, *arguments, program=None):
        environment = dict(self.environment_of("bob"), HOME=str(self.home))
        for name in "ZKQ_AUTH", "ZKQ_CONFIG", "XDG_CONFIG_HOME":
            environment.pop(name, None)
        environment["XDG_STATE_HOME"] = self.cluster.folder + "/state"
        command = (program or self.cluster.program("zkq")) + list(arguments)
        done = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            cwd=self.home,
            env=environment,
            timeout=120,
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return done

    def test_key_files_are_excluded(self):
        with self.serve() as cluster:
            cluster.worker("w1", queues="render")
            cluster.store()
            self.home = pathlib.Path(cluster.folder, "home")
            # The configuration is behind a link, and its real path has characters that are special in a pattern.
            keys = "dot[files]/zkq/keys"
            (self.home / keys).mkdir(parents=True)
            (self.home / ".config").symlink_to("dot[files]")
            token, secret = keys + "/token", self.tokens["bob"] + "\n"
            for path in token, token + ".bak":
                replace_file(str(self.home / path), secret)
            (self.home / "data").write_text("input")

            for paths, sent in (["."], "./data\n"), ([keys], ""), ([".", token], "./data\n./%s\n" % token):
                by_command = self.run_at_home("run", *("--send=" + path for path in paths), "--shell", LIST_FILES)
                by_python = [
                    self.run_at_home(LIST_FILES, *paths, program=["/usr/bin/python3", "-Bc", PYTHON_CLIENT % arguments])
                    for arguments in ("", "os.environ['ZKQ_URL'], auth=%r" % secret)
                ]
                for done in by_command, *by_python:
                    self.assertEqual(done.stdout, sent)
                    self.assertIn(token + ".bak was not sent", done.stderr)
                    self.assertEqual(token + " was not sent" in done.stderr, token not in paths)
            replace_file(str(self.home / "ci"), secret)
            self.assertEqual(
                self.run_at_home("run", "--auth-file=ci", "--send=.", "--shell", LIST_FILES).stdout, "./data\n"
            )
            os.unlink(self.home / "ci")

            script = "mkdir -p '%s'; echo forged > '%s'; echo done > out" % (keys, token)
            for sent in ".", "data":
                options = "--send=" + sent, "--return=.", "--shell", script
                self.assert_token_stays(self.run_at_home("run", *options), token, secret)
                task = self.run_at_home("submit", *options).stdout.strip()
                self.run_at_home("wait", task)
                self.assert_token_stays(self.run_at_home("get", "--apply", task), token, secret)

    def assert_token_stays(self, done, token, secret):
        self.assertIn("not written: " + token, done.stderr)
        self.assertEqual((self.home / token).read_text(), secret)
        os.unlink(self.home / "out")
