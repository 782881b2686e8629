#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that the tasks of one fault run were treated as their clients asked, according to the servers' transaction
log.

    runcheck.py RUN       prints the violations in a directory written by faults/run --keep

tests/audit checks the rest: lost and duplicated tasks, the ledger of their processes, and the rules of the protocol.
"""
import collections
import json
import os
import sys

if __name__ == "__main__":
    sys.path[0] = os.path.dirname(sys.path[0])  # the imports below start at tests/integration

from faults import jobcheck, timingcheck
from harness import placementcheck, tasklog, txnlog
from harness.txnlog import CREATE

CLOCK_SLACK_MS = (
    50  # the servers' clock is that of the same machine; its times are whole milliseconds of before the commit
)
STRANGE = "poison-"


def job_of(one):
    """The token of the job if the id or token is that of a member, else None."""
    job, member, _ = one.rpartition(".")[2].partition("_")
    return job if member else None


def read_history(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


class Submit:
    """One task of one submit, as the client saw it."""

    def __init__(self, say):
        self.say, self.name = say, say["name"]
        self.answer, self.id = "info", None


class Judge:
    """Look at wrong afterwards, and at the counters."""

    def __init__(self, root, records, history):
        self.root, self.history = root, history
        self.log = tasklog.TaskLog(records, root)
        self.places = placementcheck.judge(records, root)
        self.wrong = list(self.places.wrong)
        self.tasks = {task.id: task for task in self.log.tasks.values() if STRANGE not in task.id}
        self.names = {}  # id: the name in its payload
        self.retry_of = {}  # id: the task in whose place it is
        self.results = {}  # id: its record
        self.payloads = {}  # id: as it was accepted
        self.ends = {}  # id: a timingcheck.End
        self.submits = self.read_submits()
        self.read_payloads(records)
        self.check_names()
        self.check_results()
        self.check_cancels()
        self.check_holds()
        self.check_retries()
        self.check_timing()
        self.check_jobs()

    def fault(self, text):
        self.wrong.append(text)

    # ---- what was asked, and what is in the tree ----

    def read_submits(self):
        submits, operations = [], {}
        for line in self.history:
            if line["op"] != "submit":
                continue
            if line["type"] == "invoke":
                operations[line["n"]] = [Submit(say) for say in line["tasks"]]
                submits += operations[line["n"]]
                continue
            for i, submit in enumerate(operations[line["n"]]):
                submit.answer = line["type"]
                submit.id = line["ids"][i] if line.get("ids") and i < len(line["ids"]) else None
                if submit.id and submit.answer == "info":
                    submit.answer = "ok"
        return submits

    def read_payloads(self, records):
        batches = {}
        for record in records:
            for op in record.ops if record.applied else ():
                if op.kind != CREATE or not op.path.startswith(self.root + "/queues/"):
                    continue
                where = op.path[len(self.root) + 1 :].split("/")
                if len(where) != 5:
                    continue
                queue, place, seg, name = where[1:]
                if place == "tasks" and name.startswith("b."):
                    batches[queue, seg, name[2:]] = json.loads(op.data)
                match = tasklog.TASK.match(name) if place == "tasks" else None
                if match and not job_of(match[4]):
                    self.note_name("%s.%s.%s" % (queue, seg, match[4]), op.data, batches)
                elif place == "done" and "." not in name:
                    self.note_result("%s.%s.%s" % (queue, seg, name), op.data, record)

    def note_name(self, one, data, batches):
        if data:
            payload = json.loads(data)
        else:
            queue, seg, token = one.split(".")
            payload = batches[queue, seg, token[:12]][int(token[13:])] if len(token) > 12 else {}
        self.payloads.setdefault(one, payload)
        if "schedule" not in payload:
            self.names.setdefault(one, payload.get("name"))
        if "retry_of" in payload:
            self.retry_of[one] = payload["retry_of"]

    def note_result(self, one, data, record):
        try:
            self.results.setdefault(one, json.loads(data))
            self.ends.setdefault(one, timingcheck.End(self.results[one].get("state"), record.zxid, record.wall_ms))
        except ValueError:
            pass

    # ---- what must hold ----

    def check_names(self):
        """An id that a client received belongs to the task that it submitted. tests/audit ignores tasks without a
        name."""
        for submit in self.submits:
            if submit.id in self.tasks and self.names.get(submit.id) != submit.name:
                self.fault(
                    "name: %s was accepted as %s, which is %s" % (submit.name, submit.id, self.names.get(submit.id))
                )
        self.wrong += ["name: %s has none" % one for one, name in self.names.items() if name is None]

    def check_results(self):
        """The exit code is the one that the client chose for that attempt, and the state agrees with it."""
        by_name = {submit.name: submit.say for submit in self.submits}
        attempts = {claim.fence: claim.run for claim in self.log.claimed}
        for one, result in self.results.items():
            say = by_name.get(self.names.get(one))
            if say is None or say["noop"] or result.get("exit") is None:
                continue
            codes = say["exit"] if isinstance(say["exit"], list) else [say["exit"]]
            wanted = codes[min(attempts.get(result.get("fence"), 1), len(codes)) - 1]
            if result["exit"] != wanted:
                self.fault("result: %s was to end with %d, and is recorded with %s" % (one, wanted, result["exit"]))
            if result["state"] in ("done", "failed") and (result["state"] == "done") != (result["exit"] == 0):
                self.fault("result: %s is %s with exit code %d" % (one, result["state"], result["exit"]))

    def check_cancels(self):
        for line in self.history:
            if (line["op"], line["type"]) == ("cancel", "ok") and (
                state := self.results.get(line["id"], {}).get("state")
            ) != "cancelled":
                self.fault("cancel: %s was cancelled, and is %s" % (line["id"], state))

    def check_holds(self):
        """Between the answer that a task is held and the first request to release it, it is not assigned. The final
        member of a held job may also be assigned after a request to cancel the job (rule J1)."""
        held, invoked, final_numbers, finals, cancels = {}, {}, {}, {}, {}
        for line in self.history:
            if line["op"] == "submit" and line["type"] == "invoke":
                invoked[line["n"]] = [say.get("held") for say in line["tasks"]]
                final_numbers[line["n"]] = [say.get("job", {}).get("final") for say in line["tasks"]]
            elif line["op"] == "submit" and line["type"] == "ok" and line.get("ids"):
                held.update((one, [line, None]) for one, is_held in zip(line["ids"], invoked[line["n"]]) if is_held)
                finals.update(
                    ("%s_%d" % (one.rpartition(".")[2], number), one)
                    for one, number in zip(line["ids"], final_numbers[line["n"]])
                    if number
                )
            elif (line["op"], line["type"]) == ("cancel", "invoke"):
                cancels.setdefault(line.get("id"), line)
            elif (line["op"], line["type"]) == ("hold", "ok"):
                held.setdefault(line["id"], [line, None])
            elif (line["op"], line["type"]) == ("release", "invoke") and line["id"] in held:
                held[line["id"]][1] = held[line["id"]][1] or line
        self.held = len(held)
        held_jobs = {one.rpartition(".")[2]: span for one, span in held.items()}
        for claim in self.log.claimed:
            one = "%s.%s.%s" % (claim.queue, claim.seg, claim.token)
            since, until = held.get(one) or held_jobs.get(job_of(one), (None, None))
            cancel = cancels.get(finals[claim.token]) if claim.token in finals and one not in held else None
            if cancel and (until is None or cancel["walltime"] < until["walltime"]):
                until = cancel
            if (
                since
                and claim.wall_ms > since["walltime"] // 1000000 + CLOCK_SLACK_MS
                and (until is None or claim.wall_ms < until["walltime"] // 1000000 - CLOCK_SLACK_MS)
            ):
                self.fault("hold: %s was assigned while it was held" % one)

    def check_retries(self):
        """Without --again there is one retry of a task at most; and it is there when somebody was told so."""
        for one, count in collections.Counter(self.retry_of.values()).items():
            if count > 1:
                self.fault("twice: %s was retried %d times" % (one, count))
        for line in self.history:
            if (line["op"], line["type"]) == ("retry", "ok"):
                # The command also prints the retries of the tasks that were skipped because of this one.
                originals = [self.retry_of.get(one) for one in line["ids"]]
                if None in originals or (originals and line["id"] not in originals):
                    self.fault("lost: not all of %s, the retries for %s, are in the log" % (line["ids"], line["id"]))

    def check_timing(self):
        first = {"%s.%s.%s" % (claim.queue, claim.seg, claim.token): claim for claim in reversed(self.log.claimed)}
        self.timed = {
            one: timingcheck.Task(one, payload, self.tasks[one].created_ms, first.get(one), self.ends.get(one))
            for one, payload in self.payloads.items()
            if one in self.tasks
        }
        self.wrong += timingcheck.judge(self.timed)

    def check_jobs(self):
        claims, members = collections.defaultdict(list), collections.defaultdict(dict)
        for claim in self.log.claimed:
            claims[claim.token].append((claim.zxid, claim.ended_zxid))
        for one in filter(job_of, self.tasks):
            token = one.rpartition(".")[2]
            members[job_of(one)][int(token.partition("_")[2])] = jobcheck.Member(claims[token], self.ends.get(one))
        asked = {submit.name: submit.say["job"] for submit in self.submits if "job" in submit.say}
        self.jobs = [
            self.job(one, asked[name], members.pop(one.rpartition(".")[2], {}))
            for one, name in self.names.items()
            if name in asked
        ]
        self.abandoned = len(members)
        self.wrong += [text for job in self.jobs for text in jobcheck.judge(job)]

    def job(self, one, asked, members):
        requests = [line for line in self.history if line["type"] == "invoke" and line.get("id") == one]
        limits = [int(option[2:]) for line in requests for option in line.get("options", ()) if option.startswith("-j")]
        return jobcheck.Job(
            one,
            asked,
            self.ends.get(one),
            members,
            [asked.get("max_running", 0)] + limits,
            any(line["op"] == "cancel" for line in requests),
        )

    # ---- figures ----

    def recoveries(self):
        """n of a fault: ms from its end to the next assignment; without those after which nothing was to be
        assigned."""
        found = {}
        for line in self.history:
            if line["op"] == "fault" and line["type"] == "end":
                ms = self.log.next_assign_after(line["walltime"] // 1000000)
                if ms is not None:
                    found[line["n"]] = ms
        return found

    def figures(self):
        answers, states = {}, {}
        for submit in self.submits:
            answers[submit.answer] = answers.get(submit.answer, 0) + 1
        accepted = [one for one, task in self.tasks.items() if task.ended_ms is not None or task.znodes]
        for one in accepted:
            state = self.results.get(one, {}).get("state")
            states[state] = states.get(state, 0) + 1
        return {
            "tasks": len(accepted),
            "submits": answers,
            "states": states,
            "cancels": sum(line["op"] == "cancel" and line["type"] == "ok" for line in self.history),
            "holds": self.held,
            "most_taken": dict(self.places.most),
            "retried": len(self.retry_of),
            "resumed": sum(
                "paused_seconds" in result and result["state"] == "done" for result in self.results.values()
            ),
            "jobs": len(self.jobs),
            "abandoned": self.abandoned,
            **timingcheck.figures(self.timed),
        }


def judge(folder, root, logs):
    """logs: the version-2 folders. What faults, and this, call."""
    return Judge(root, txnlog.whole_history(logs), read_history(folder + "/history.jsonl"))


def main():
    folder = sys.argv[1]
    with open(folder + "/logs", encoding="utf-8") as file:
        logs = file.read().strip()
    root = next(line["root"] for line in read_history(folder + "/history.jsonl") if line["op"] == "run")
    try:
        found = judge(folder, root, [os.path.join(folder, logs)])
    except (txnlog.Damaged, ValueError) as error:
        print("unknown: %s" % error)
        return 2
    print(json.dumps(found.figures()))
    for text in found.wrong[:50]:
        print("WRONG " + text)
    if not found.tasks:
        print("unknown: no task was ever accepted")
        return 2
    return 1 if found.wrong else 0


if __name__ == "__main__":
    sys.exit(main())
