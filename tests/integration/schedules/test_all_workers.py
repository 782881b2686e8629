# SPDX-License-Identifier: Apache-2.0
"""Stored jobs for all workers: sentence 8 of the contract in zkq-runbooks(7), and their retries."""
import json
import os
import pty
import subprocess
import unittest

from harness import stories
from schedules.storedjobs import DEADLINE_S, start_team

# A run fails on the workers for which the team's directory has a file.
RESTART = {
    "parameters": {"SERVICE": {"choices": ["api", "web"], "default": "api"}},
    "all-workers": "true",
    "rolling": "1",
    "shell": 'test ! -e "$DIR/$ZKQ_WORKER"; echo "$ZKQ_WORKER $SERVICE" | tee -a "$DIR/ledger"',
}


def run_on_terminal(team, answer, *arguments, before_answer=lambda: None):
    """Answers the question of the command. Returns its exit status, and what it has shown up to the question."""
    main, side = pty.openpty()
    command = team.command() + list(arguments)
    with subprocess.Popen(command, stdin=side, stdout=subprocess.DEVNULL, stderr=side, env=team.environment()) as child:
        os.close(side)
        shown = ""
        while "[y/N]" not in shown:
            shown += os.read(main, 4096).decode()
        before_answer()
        os.write(main, answer.encode() + b"\n")
        code = child.wait(DEADLINE_S)
    os.close(main)
    return code, shown


class Confirmation(unittest.TestCase):
    @stories.sanitized
    def test_runs_only_on_confirmed_workers(self):
        with start_team(3) as team:
            team.apply(restart=RESTART, web={**RESTART, "where": "role==web"}, plain={"command": "true"})
            record = team.schedule("restart")["schedule"]
            self.assertEqual(record["all_workers"], {"drained": False, "max_running": 1, "max_fails": 0})
            self.assertNotIn('"on"', json.dumps(record))

            self.assertIn("restart runs on: w1 w2 w3\n", team.refusal("cron", "run", "restart", code=64))
            self.assertIn("web runs on: w1 w2\n", team.zkq("cron", "run", "--dry-run", "web").stderr)
            self.assertEqual(run_on_terminal(team, "n", "cron", "run", "restart")[0], 1)
            for name, option, message in (
                ("restart", "--on=w1,w9", "w9 is not one of the workers"),
                ("web", "--on=w3", "w3 is not one of the workers"),
                ("plain", "--on=w1", "not a job for all workers"),
                ("plain", "--all-workers", "not a job for all workers"),
            ):
                self.assertIn(message, team.refusal("cron", "run", name, option))
            self.assertIn("only a stored job", team.zkq("cron", "set", "restart", "--at=02:00", code=None).stderr)
            self.assertEqual(team.ledger(), [])

            self.assertRegex(team.output("restart", "--on=w3,w1,w3", SERVICE="web"), r"^w1\s+w1 web\nw3\s+w3 web\n$")
            team.start("web", "--wait", "--all-workers")
            self.assertEqual(team.ledger(), ["w1 web", "w3 web", "w1 api", "w2 api"])

    def test_new_and_unavailable_workers(self):
        with start_team(2) as team:
            team.apply(restart=RESTART)

            def add_worker():
                team.cluster.worker("w4")
                team.cluster.ready(3)

            code, _ = run_on_terminal(team, "y", "cron", "run", "--wait", "restart", before_answer=add_worker)
            self.assertEqual((code, team.ledger()), (0, ["w1 api", "w2 api"]))

            team.write("ledger", "")
            team.zkq("worker", "drain", "w2")
            for option in "--all-workers", "--on=w1,w2":
                self.assertIn("worker w2 is draining", team.refusal("cron", "run", "restart", option))
            code, shown = run_on_terminal(team, "y", "cron", "run", "--wait", "restart")
            self.assertRegex(shown, r"(?s)runs on: w1 w4.*unavailable: w2 \(draining\).*only the available 2 workers")
            self.assertEqual((code, team.ledger()), (0, ["w1 api", "w4 api"]))

    def test_changes_keep_the_job_on_all_workers(self):
        with start_team(2) as team:
            team.zkq("cron", "set", "each", "--at=never", "--all-workers", "--rolling=1", "--shell", 'echo "$A" "$@"')
            for option in "--overlap=queue", "--env=A=1", "--max-running=2":
                team.zkq("cron", "set", "each", option)
            self.assertIn("rolling: 2", team.schedule("each")["yaml"])
            self.assertEqual(
                team.zkq("cron", "run", "-qf", "--all-workers", "each", "--", "x").stdout.count("1 x\n"), 2
            )
            self.assertIn("not possible in a rolling run", team.zkq("cron", "set", "each", "-r2", code=None).stderr)
            usage = json.loads(team.zkq("usage", "--json", "--by=name").stdout)["groups"]
            self.assertEqual([(row["key"], row["tasks"]) for row in usage], [("each", 2)])


class Failures(unittest.TestCase):
    def fail_on(self, team, worker, *options, **values):
        with team.marker(worker):
            return team.start("restart", "--wait", *options, code=1, **values)

    def test_retry_continues_a_rolling_run(self):
        with start_team(3) as team:
            team.apply(restart={**RESTART, "drained": "true"})
            failed = self.fail_on(team, "w2", "--all-workers", SERVICE="web")
            team.zkq("retry", "--wait", failed)
            self.assertEqual((team.ledger(), team.problems()), (["w1 web", "w2 web", "w3 web"], []))

            # A corrected script applies to the workers of the run, and not to one that is new.
            team.write("ledger", "")
            failed = self.fail_on(team, "w2", "--on=w1,w2")
            team.apply(restart={**RESTART, "drained": "true", "shell": RESTART["shell"].replace('" |', ' new" |')})
            team.zkq("retry", "--wait", "--reread", "--keep-results", failed)
            self.assertEqual(team.ledger(), ["w1 api", "w2 api new"])
            self.assertNotIn("drain", team.zkq("worker", "list").stdout.lower())

    def test_only_the_same_values_end_a_drain(self):
        parameters = {**RESTART["parameters"], "NOTE": {"default": "", "comment": True}}
        shell = 'while test -e "$DIR/hold"; do sleep 0.05; done; ' + RESTART["shell"]
        with start_team() as team:

            def is_drained():
                return "drain" in team.zkq("worker", "list").stdout.lower()

            team.apply(restart={**RESTART, "drained": "true", "parameters": parameters, "shell": shell})
            with team.marker("w1"):
                with team.marker("hold"):
                    failed = team.start("restart", "--on=w1", SERVICE="web")
                    team.cluster.wait(is_drained, DEADLINE_S, "the worker is drained")
                    waiting = team.start("restart", "--on=w1", SERVICE="api")
                team.zkq("wait", failed, code=1)
            self.assertNotEqual(team.zkq("wait", waiting, code=None).returncode, 0)
            self.assertIn("other values has failed", team.zkq("show", waiting + "[1]").stdout)
            self.assertIn("stays drained", team.refusal("cron", "run", "restart", "--on=w1"))
            self.assertEqual((team.ledger(), is_drained()), ([], True))

            team.start("restart", "--wait", "--on=w1", SERVICE="web", NOTE="repaired")
            team.cluster.wait(lambda: not is_drained(), DEADLINE_S, "the same values have ended the drain")
            team.zkq("retry", "--wait", "-eSERVICE=api", self.fail_on(team, "w1", "--on=w1", SERVICE="web"))
            team.cluster.wait(lambda: not is_drained(), DEADLINE_S, "the retry has ended the drain")
            self.assertEqual(team.ledger(), ["w1 web", "w1 api"])

    def test_other_workers_are_other_work(self):
        with start_team(3) as team:
            team.apply(restart=RESTART)
            failed = self.fail_on(team, "w2", "--on=w2")
            team.start("restart", "--wait", "--on=w1")
            team.start("restart", "--wait", "--on=w2", SERVICE="web")
            self.assertEqual(team.open_failures("restart"), [failed])
            team.zkq("retry", "--wait", failed)

            # The operator has repaired the worker, and has started the job there by hand.
            team.write("ledger", "")
            failed = self.fail_on(team, "w2", "--all-workers")
            redone = team.start("restart", "--wait", "--on=w2")
            self.assertIn("same values on w2 (%s)" % redone, team.refusal("retry", failed, code=1))
            team.start("restart", "--wait", "--on=w3,w2,w1")
            self.assertEqual(team.open_failures("restart"), [])
            self.assertEqual(team.ledger(), ["w1 api", "w2 api", "w1 api", "w2 api", "w3 api"])
