# SPDX-License-Identifier: Apache-2.0
"""zkq retry --skip while other programs are still of 1.0.0."""
import unittest

from versions import mixed
from versions.mixed import NEW, V1_0

PIPELINE = """
name: sums
stages:
  part: {array: 1-3, shell: 'test {} != 2 || test -e %s; echo {} >{}.sum', return: '{}.sum'}
  merge: {receive: part, shell: 'cat *.sum'}
"""


class GiveUp(unittest.TestCase):
    def test_old_daemons_and_clients(self):
        with mixed.Cluster(V1_0) as cluster:
            cluster.start_all()
            new, remote = (mixed.Client(cluster, name, NEW, name == "remote") for name in ("new", "remote"))
            old = mixed.Client(cluster, "old", V1_0, False)
            old.write("p.yaml", PIPELINE % old.path("repaired"))
            failed = old.zkq("submit", "--wait", "p.yaml", code=1).stdout.strip()

            refusal = remote.zkq("retry", "--skip=part", failed, code=None)
            self.assertIn("too old for the parameter 'skip'; upgrade zkq-web", refusal.stderr)
            self.assertNotIn("retried_as", new.show(failed))

            self.assertEqual(new.zkq("retry", "--follow", "--skip=part", failed).stdout, "1\n3\n")
            job = new.show("last")["id"]
            self.assertEqual(new.show(job)["job"]["given_up_members"], "part[2]")
            self.assertEqual(new.show(job + "/part[2]")["reason_code"], "GivenUp")
            self.assertRegex(remote.zkq("show", job).stdout, r"Given up +part\[2\]")
            self.assertRegex(old.zkq("show", job).stdout, "Kept +the results of 1 member of stage part")
            self.assertIn("given up", old.zkq("show", job + "/part[2]").stdout)

            # The old client runs exactly that member, and leaves no record that it was given up.
            old.write("repaired", "")
            done = old.zkq("retry", "--follow", "--rerun-changed", job)
            self.assertEqual(done.stdout, "1\n2\n3\n")
            self.assertIn("part (1), merge (1)", done.stderr)
            self.assertNotIn("given_up", new.show(old.show("last")["id"]))
            self.assertEqual(cluster.unexpected_refusals(), {("task.retry", "skip")})
