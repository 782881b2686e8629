# SPDX-License-Identifier: Apache-2.0
"""zkq-web on a Unix socket, whose place no other user can take, and the checks of its configuration."""
import http.client
import os
import re
import socket
import stat
import subprocess

from harness import stories
from harness.usersfile import UsersCase, replace_file

EXIT_USAGE, EXIT_SYSTEM, EXIT_CONFIG = 64, 71, 78


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@stories.direct
class Socket(UsersCase):
    def fail_to_listen(self, address, code=EXIT_SYSTEM):
        return self.zkq(None, "web", "--http-address=" + address, code=code)

    def test_socket(self):
        with self.serve() as cluster:
            directory = cluster.folder + "/run"
            path = directory + "/socket"
            self.assertIn("No such file", self.fail_to_listen("unix:" + path))
            os.mkdir(directory)
            for mode in 0o777, 0o1777, 0o775:
                os.chmod(directory, mode)
                self.assertIn("writable by other users", self.fail_to_listen("unix:" + path))
            os.chmod(directory, 0o755)
            for address in path, "unix:", "unix:socket", "unix:/run/", "unix:/" + "x" * 107:
                self.assertIn("socket", self.fail_to_listen(address, EXIT_USAGE))
            replace_file(path, "not a socket")
            self.assertIn("in use", self.fail_to_listen("unix:" + path))
            os.unlink(path)

            self.restart_on_socket(path)
            self.assertEqual(stat.S_IMODE(os.stat(path).st_mode), 0o666)
            self.assertIn("in use", self.fail_to_listen("unix:" + path))
            # The address of a client must not overflow a buffer that is meant for a port.
            with socket.socket(socket.AF_UNIX) as client:
                client.bind((directory + "/").ljust(107, "x"))
                client.connect(path)
                client.sendall(b"GET /v1/tasks HTTP/1.1\r\nHost: localhost\r\n\r\n")
                self.assertIn(b" 401 ", client.recv(100))
            self.hold_task("bob")
            self.assertEqual((self.audit()[-1]["user"], self.audit()[-1]["peer"]), ("bob", "localhost"))

            # The socket of a killed server is replaced, and browsers stay signed in.
            session = self.web.sign_in(self.tokens["bob"])
            self.restart_on_socket(path)
            self.web("GET", "/v1/tasks", **session)

    def test_inherited_socket(self):
        """The server uses the socket only if it has the configured address."""
        script = 'exec 3<&0 </dev/null; LISTEN_FDS=1 LISTEN_PID=$$ exec "$@"'
        with self.begin() as cluster, socket.create_server(("127.0.0.1", 0)) as held:
            port = held.getsockname()[1]
            address = "127.0.0.1:%d" % port
            other = "\n[::1]:%d" % port if has_ipv6() else ""
            for given, printed in (
                (address, address + other),
                (":%d" % port, "0.0.0.0:%d" % port + other),
                ("127.0.0.2:%d" % port, "127.0.0.2:%d" % port),
                ("127.0.0.1:0", "127.0.0.1:0"),
                ("unix:/a/b", "unix:/a/b"),
            ):
                options = "--http-address=" + given, "--behind-proxy", "--allow-host=zkq.example.org"
                self.assertEqual(self.zkq(None, "web", "--print-address", *options), printed + "\n")

            for configured in address, "127.0.0.1:0":
                command = ["sh", "-c", script, "sh", *cluster.program("zkq-web"), "--http-address=" + configured]
                environment = dict(cluster.environment, XDG_STATE_HOME=cluster.folder)
                options = {"stdin": held, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE, "text": True}
                with subprocess.Popen(command, env=environment, **options) as server:
                    try:
                        lines = [server.stderr.readline() for _ in range(1 if configured == address else 2)]
                        own_port = int(re.search(r"listening on \S+:(\d+)", lines[-1])[1])
                        connection = http.client.HTTPConnection("127.0.0.1", own_port, timeout=60)
                        connection.request("GET", "/")
                        self.assertEqual(connection.getresponse().status, 200)
                        connection.close()
                    finally:
                        server.terminate()
                self.assertEqual((own_port == port, "not using" not in lines[0]), (configured == address,) * 2)

    def test_both_addresses_of_localhost(self):
        """Clients of http://localhost try either address, so no other program may listen at one of them."""
        if not has_ipv6():
            self.skipTest("this machine lacks the address ::1")
        with self.begin() as cluster:
            environment = dict(cluster.environment, XDG_STATE_HOME=cluster.folder)
            for own, other, family in ("127.0.0.1", "::1", socket.AF_INET6), ("[::1]", "127.0.0.1", socket.AF_INET):
                with socket.create_server((other, 0), family=family) as impostor:
                    port = impostor.getsockname()[1]
                    command = [*cluster.program("zkq-web"), "--http-address=%s:%d" % (own, port)]
                    self.assertRegex(self.fail_to_listen("%s:%d" % (own, port)), re.escape(other) + ".*in use")
                options = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL, "text": True}
                with subprocess.Popen(command, env=environment, **options) as server:
                    try:
                        self.assertIn(own, server.stdout.readline())
                        for host in "127.0.0.1", "::1":
                            connection = http.client.HTTPConnection(host, port, timeout=60)
                            connection.request("GET", "/", headers={"Host": "localhost"})
                            self.assertEqual(connection.getresponse().status, 200)
                            connection.close()
                    finally:
                        server.terminate()

    def test_check_config(self):
        with self.serve() as cluster:

            def check(*options, code=0):
                done = self.run_with(
                    None, "web", "--check-config", "--log-level=warning", "--users-file=" + self.users_file, *options
                )
                self.assertEqual(done.returncode, code, done.stderr)
                return done.stderr

            proxy = "--behind-proxy", "--allow-host=zkq.example.org"
            for address in "127.0.0.1:8642", "localhost", "[::1]:9000", ":8642":
                self.assertIn("token of a proxy", check(*proxy, "--http-address=" + address))
            self.assertEqual(check(*proxy, "--http-address=unix:/run/zkq-web/socket"), "")
            self.set_users(proxy=None)
            self.assertEqual(check(*proxy), "")

            for path in cluster.folder + "/missing/audit", cluster.folder:
                self.assertIn("audit file", check("--audit-file=" + path, code=EXIT_CONFIG))
            check("--audit-file=%s/new" % cluster.folder)
            self.assertFalse(os.path.exists(cluster.folder + "/new"))
