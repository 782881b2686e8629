# SPDX-License-Identifier: Apache-2.0
"""Personal tokens work with clients of release 1.0.0, and do not disturb a client of its zkq-web."""
import itertools
import os
import pwd

from harness import usersfile
from versions import mixed
from versions.mixed import NEW, V1_0, V1_1
from versions.test_work import LARGE_FILE_BYTES, python_variables

PYTHON = ["/usr/bin/python3", "-B", "-c"]


class Tokens(usersfile.UsersCase):
    def test_old_client_with_token(self):
        old_build = mixed.build_of(V1_0)
        with self.serve() as cluster:
            cluster.worker("w1", queues="render")
            cluster.store()
            # The client finds the file that the new command has written.
            os.mkdir(cluster.folder + "/home")
            variables = {"ZKQ_AUTH": "", "ZKQ_CONFIG": cluster.folder + "/home/zkq.conf"}
            usersfile.replace_file(variables["ZKQ_CONFIG"], "")
            self.set_users(dave="dave render never " + self.run_as("bob", "token", "--new", **variables))
            with open(cluster.folder + "/in", "wb") as file:
                file.write(os.urandom(LARGE_FILE_BYTES))
            old = cluster.program("zkq", old_build)
            self.run_as("bob", *"run -Q render --send=in --return=out cp in out".split(), program=old, **variables)
            self.assertEqual(os.path.getsize(cluster.folder + "/out"), LARGE_FILE_BYTES)
            self.assertEqual({line["user"] for line in self.audit()}, {"dave"})

            for arguments in "", "os.environ['ZKQ_URL']":
                program = "import os, zkq; print(zkq.Client(%s).run(['true'], queue='render').state)" % arguments
                self.assertEqual(self.run_as("bob", program, program=PYTHON, **python_variables(V1_0, V1_0)), "done")
                self.assertEqual(self.audit()[-1]["user"], "bob")

    def test_old_client_retries_the_task_of_a_person(self):
        """The person does not keep an old client from correcting a task, and is not charged for that retry."""
        builds = [mixed.build_of(version) for version in (V1_0, V1_1)]
        with self.serve() as cluster:
            cluster.worker("w1", queues="render")
            direct = {
                "ZKQ_URL": "",
                "ZKQ_ZK": cluster.environment["ZKQ_ZK"],
                "ZKQ_AUTH": "digest:" + self.secret("render"),
            }
            for build, shape, correction in itertools.product(builds, ([], ["--array=1-1"]), ([], ["--env=A=1"])):
                task = self.run_as("alice", "submit", *shape, "false")
                cluster.result(task)
                self.run_as("bob", "retry", *correction, task, program=cluster.program("zkq", build), **direct)
            cluster.wait(lambda: not cluster.live("render"), 60, "all tasks have ended")
            groups = self.request("bob", "/v1/cluster.usage", {"by": "user"})["groups"]
            login = pwd.getpwuid(os.geteuid()).pw_name
            self.assertEqual({row["key"]: row["tasks"] for row in groups}, {"alice@example.org": 8, login: 8})

    def test_new_client_with_old_server(self):
        """Without a token, the client asks for nothing new. With a token beside its access key, it uses the key."""
        with mixed.Cluster(V1_0) as cluster:
            key = cluster.environment["ZKQ_AUTH"] = "digest:admin:secret-of-the-tests"
            cluster.client.add_auth("digest", key.partition(":")[2])
            self.assertEqual(cluster.zkq("admin", "init").returncode, 0)
            cluster.dispatcher("d1")
            cluster.ready(0)
            cluster.start_web()
            cluster.url = cluster.url.partition("#")[0]
            client = mixed.Client(cluster, "user", NEW, by_url=True)
            for auth, refusals in (key, set()), (key + "\n" + usersfile.new_token(), {("identity.get", None)}):
                cluster.environment["ZKQ_AUTH"] = auth
                client.submit("--hold", "--name=train", "true")
                client.zkq("cancel", "train")
                for arguments in "", "os.environ['ZKQ_URL']":
                    program = "import os, zkq; zkq.Client(%s).submit(['true'])" % arguments
                    client.run(*PYTHON, program, **python_variables(NEW, NEW))
                self.assertEqual(cluster.recorder.refusals, refusals)
            self.assertEqual(cluster.unexpected_refusals(), set())
            client.zkq("status", env={"ZKQ_AUTH": usersfile.new_token()}, code=77)
