# SPDX-License-Identifier: Apache-2.0
"""Tests the limits of a record with real results. tests/unit/test_history_record.c has forged ones."""
import json
import unittest

from harness import historyfiles, stories
from harness.stories import QUEUE, Cluster


class Record(unittest.TestCase):
    def test_no_field_of_a_task_makes_its_record_large(self):
        """The inbox takes any text, and the result of an invalid task has all of it."""
        fields = "name description by at schedule date retry_of label item item_base64 needs on removed_workers hook_of"
        fields += " return cpus resources lineage stdout job_name"
        long = "x" * 40000
        values = long, [long], {"kept": long}, {long: 1}, 1.7976931348623157e308
        with Cluster() as cluster:
            self.start(cluster)
            tasks = [{"v": 1, "argv": ["false"], field: value} for field in fields.split() for value in values]
            for task in tasks:
                cluster.client.create(QUEUE + "/inbox/t", json.dumps(task).encode(), sequence=True)
            cluster.wait(lambda: cluster.ended() == len(tasks), historyfiles.DEADLINE_S, "the tasks have ended")
            historyfiles.run_pass(cluster)
            records = historyfiles.lines(cluster.objects)
            self.assertEqual(len(records), len(tasks))
            lineages = [cluster.result(one["id"]).get("task", {}).get("lineage") for one in records]
            self.assertIn({"kept": long, "defaults": 2}, lineages, "unlike libzkq, the inbox does not drop it")
            self.assertEqual([key for one in records for key in one if len(json.dumps(one[key])) > 4096], [])

    @stories.slow
    def test_retry_of_the_largest_job_is_complete(self):
        """All rows of the table have the longest name, and keep the results of another definition."""
        with Cluster() as cluster:
            self.start(cluster)
            stages = {("s%d" % number).ljust(64, "x"): {"command": "true"} for number in range(520)}
            stages = {"bad": {"command": "false"}, **stages}
            with open(cluster.folder + "/job.yaml", "w", encoding="ascii") as file:
                json.dump({"stages": stages}, file)
            (job,) = cluster.submit("job.yaml")
            cluster.zkq("wait", job)
            done = cluster.zkq("retry", "-q", "--keep-results", "--env=A=b", "--skip=bad", job)
            self.assertEqual(done.returncode, 0, done.stderr)
            result = cluster.result(done.stdout.strip())
            historyfiles.run_pass(cluster)
            (record,) = [one for one in historyfiles.lines(cluster.objects) if one["id"] == result["id"]]
            whole, kept = result["task"]["lineage"], record["task_excerpt"]["lineage"]
            self.assertEqual(len(whole["kept"]), 500)
            self.assertEqual(kept["kept"], whole["kept"])
            self.assertEqual(
                [row.get("stage") for row in kept["digests"]], [row.get("stage") for row in whole["digests"]]
            )

    def start(self, cluster):
        cluster.dispatcher("d1")
        cluster.worker("w1", 4)
        cluster.ready(1)
        cluster.store()
        cluster.zkq("queue", "set", "default", "--keep-history=400d").check_returncode()
