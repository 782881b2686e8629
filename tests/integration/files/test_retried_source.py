# SPDX-License-Identifier: Apache-2.0
"""Property: if a job receives from another job, and both are retried, all its results come from the latest input."""
import re
import shlex
import unittest

from harness import randomized
from harness.randomized import Wrong, strategies as st
from harness.stories import Cluster

MEMBERS = [1, 2, 3]
SOURCE = "stages: {prepare: {array: 1-3, send: in, shell: 'cp in data{}', return: 'data{}'}}"
RECEIVER = 'test ! -e "$FAULTS/"{} && cp data{} out{}'


def retries():
    # The last member fails until the last retry, so that there is always something to retry.
    failing = st.lists(st.sampled_from(MEMBERS[:-1]), unique=True).map(lambda members: members + MEMBERS[-1:])
    retry = st.fixed_dictionaries({"corrections": st.integers(0, 2), "failing": failing, "follows": st.booleans()})
    return st.fixed_dictionaries(
        {
            "option": st.sampled_from(["--receive", "--receive-each"]),
            "failing": failing,
            "retries": st.lists(retry, min_size=1, max_size=3),
        }
    )


def set_faults(directory, failing):
    for path in list(directory.iterdir()):
        path.unlink()
    for member in failing:
        (directory / str(member)).touch()


def run_retries(trial, case):
    local, faults = trial.directory / "local", trial.directory / "faults"
    local.mkdir()
    faults.mkdir()

    def zkq(job, *arguments):
        """Each job has its own meaning of "last"."""
        return trial.zkq(*arguments, cwd=local, env={"ZKQ_LAST": str(trial.directory / job)})

    version = 0
    (local / "in").write_text(str(version))
    (local / "source.yaml").write_text(SOURCE)
    source = zkq("source", "submit", "--wait", "source.yaml").stdout.strip()
    set_faults(faults, case["failing"])
    zkq(
        "receiver",
        "submit",
        "--wait",
        "--array=1-3",
        case["option"],
        source,
        "--return=out{}",
        "-eFAULTS=%s" % faults,
        "--shell",
        RECEIVER,
    )

    for retry in [*case["retries"][:-1], dict(case["retries"][-1], failing=[], follows=True)]:
        for _ in range(retry["corrections"]):
            version += 1
            (local / "in").write_text(str(version))
            if zkq("source", "retry", "--wait", "--from=prepare", "last").returncode != 0:
                raise Wrong("the correction of the source was refused")
        set_faults(faults, retry["failing"])
        done = zkq("receiver", "retry", "--follow" if retry["follows"] else "--wait", "last")
        proposal = re.search("to run that work again: zkq (.*)", done.stderr)
        if proposal:
            if not retry["corrections"]:
                raise Wrong("a retry with the same source was refused")
            trial.refused("kept results come from an earlier source")
            done = zkq("receiver", *shlex.split(proposal[1]))

    if done.returncode != 0:
        raise Wrong("the last retry has failed")
    results = [(local / ("out%d" % member)).read_text() for member in MEMBERS]
    if set(results) != {str(version)}:
        raise Wrong("a result comes from an earlier source", results, version)


@randomized.needs_hypothesis
class RetriedSource(unittest.TestCase):
    def test_results_come_from_the_latest_source(self):
        with Cluster() as cluster:
            cluster.log_level = "warning"
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1).store(extra=["--log-level=info"])
            randomized.check(cluster, retries(), run_retries, cases=5, all_cases=50)
