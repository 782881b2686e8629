# SPDX-License-Identifier: Apache-2.0
"""Self-service beside the clients and the zkq-web of earlier releases."""
import re

from harness import stories
from harness.selfservice import DEADLINE_S, SelfServiceCase, job_path
from versions import mixed
from versions.mixed import V1_0, V1_1
from versions.test_tokens import PYTHON
from versions.test_work import python_variables


class SelfService(SelfServiceCase):
    def test_old_clients(self):
        builds = {version: mixed.build_of(version) for version in (V1_0, V1_1)}
        with self.serve_jobs() as cluster:
            self.store(s_fail={"parameters": {"N": {}}, "shell": 'echo "x=$X"; test -n "$X"'})
            for version, build in builds.items():
                old = cluster.program("zkq", build)
                self.check_referral(version, old)
                refusal = self.run_as("bob", "cron", "run", "-Q", "render", "refund", program=old, code=None)
                self.assertRegex(refusal, "ORDER.* required")
                self.check_retry(version, old)

    def check_referral(self, version, old):
        for arguments in ["status"], ["cron", "run", "-Q", "render", "refund", "-eORDER=400001"]:
            self.assertRegex(self.run_as("anna", *arguments, program=old, code=None), "page /start .* curl")
        for arguments in "", "os.environ['ZKQ_URL']":
            program = "import os, zkq; zkq.Client(%s).run(['true'], queue='render')" % arguments
            message = self.run_as("anna", program, program=PYTHON, code=1, **python_variables(version, version))
            self.assertRegex(message, "page /start .* curl")

    def check_retry(self, version, old):
        """
        An old client keeps the person of the first try in its retry, which must not make it the user's own run. The
        leader skips that retry, because the client has not checked it.
        """
        direct = {
            "ZKQ_URL": "",
            "ZKQ_ZK": self.cluster.environment["ZKQ_ZK"],
            "ZKQ_AUTH": "digest:" + self.secret("render"),
        }
        run = self.finish_job("anna", "s-fail", N=version)
        retry = self.run_as("bob", "retry", "-eX=correction", run, program=old, **direct).split()[-1]
        self.cluster.result(retry, DEADLINE_S)
        runs = self.list_runs("anna", "s-fail")
        self.assertEqual((runs[run]["retry_state"], retry in runs), ("skipped", False))
        self.ask("anna", job_path("s-fail", "runs", retry, "output"), status=404)

    def test_old_server(self):
        """zkq-web 1.1.0 takes a line with QUEUE/JOB for an invalid one, which grants nothing."""
        build = mixed.build_of(V1_1)
        with self.serve_jobs(workers=0) as cluster:
            options = ["--http-address=127.0.0.1:0", "--allow-actions", "--users-file=" + self.users_file]
            environment = dict(cluster.environment, XDG_STATE_HOME=cluster.folder + "/old")
            old = stories.Daemon("old-web", cluster.program("zkq-web", build) + options, environment, cluster.folder)
            cluster.daemons.append(old)
            self.web.port = int(
                cluster.wait(lambda: re.search(r"listening on \S+:(\d+)", old.log()), 60, "its port")[1]
            )
            for who, status in ("wide", 401), ("mixed", 401), ("bob", 201):
                self.ask(who, "/v1/queues/render/tasks", {"argv": ["true"], "hold": True}, status)
