#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Checks one fault run against the servers' transaction log, the ledger of its tasks and the history of its clients.

    faultcheck.py RUN       prints the violations in a directory written by faults --keep

The rules of the protocol itself are checked by tests/audit.
"""
import collections
import json
import os
import sys

import faultjobs
import placementcheck
import tasklog
import timingcheck
import txnlog
from txnlog import CREATE

CLOCK_SLACK_MS = 50     # the servers' clock is that of the same machine; its times are whole milliseconds of before the commit
WAKE_NS = 10 ** 9       # in which a runner that goes on after a stop has ended what it should have ended before
STRANGE = "poison-"


class Attempt:
    """What the ledger says of one fence."""

    def __init__(self, line):
        self.id, self.number, self.fence, self.worker = line[2], int(line[3]), line[4], line[5]
        self.starts = 0
        self.began = self.last = int(line[9])
        self.wall_ms = int(line[10]) // 1000000
        self.code = None

    def see(self, line):
        self.starts += line[1] == "start"
        self.last = int(line[9])
        if line[1] == "end":
            self.code = int(line[11])


def read_ledger(path):
    """fence: Attempt. ValueError when a line is not as README says."""
    attempts = {}
    if not os.path.exists(path):
        return attempts
    with open(path, "rb") as file:
        data = file.read()
    for at in range(0, len(data), 384):
        text = data[at:at + 384].decode("ascii")
        line = text.split()
        if len(text) != 384 or text[-1] != "\n" or len(line) != 12 or line[0] != "zkq1":
            raise ValueError("line %d of the ledger is damaged: %r" % (at // 384 + 1, text[:80]))
        attempts.setdefault(line[4], Attempt(line)).see(line)
    return attempts


def joined(spans):
    """Those that overlap are one: what is stopped twice goes on when both are over."""
    found = []
    for begin, end in sorted(spans):
        if found and begin <= found[-1][1]:
            found[-1] = found[-1][0], max(end, found[-1][1])
        else:
            found.append((begin, end))
    return found


def job_of(one):
    """The token of the job if the id or token is that of a member, else None."""
    job, member, _ = one.rpartition(".")[2].partition("_")
    return job if member else None


def read_history(path):
    with open(path, encoding="utf-8") as file:
        return [json.loads(line) for line in file]


class Submit:
    """One task of one submit, as the client saw it."""

    def __init__(self, say, n, door):
        self.say, self.n, self.door = say, n, door
        self.name, self.key = say["name"], say.get("key")
        self.answer, self.id = "info", None


class Judge:
    """Look at wrong afterwards, and at the counters."""

    def __init__(self, root, records, ledger, history):
        self.root, self.history = root, history
        self.log = tasklog.TaskLog(records, root)
        self.places = placementcheck.judge(records, root)
        self.wrong = list(self.places.wrong)
        self.tasks = {task.id: task for task in self.log.tasks.values() if STRANGE not in task.id}
        self.attempts = ledger
        self.names = {}         # id: the name in its payload
        self.retry_of = {}      # id: the task in whose place it is
        self.results = {}       # id: its record
        self.payloads = {}      # id: as it was accepted
        self.ends = {}          # id: a timingcheck.End
        self.submits = self.read_submits()
        self.stops = self.read_stops()
        self.read_payloads(records)
        self.check_submits()
        self.check_keys()
        self.check_ends()
        self.check_attempts()
        self.check_overlap()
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
                operations[line["n"]] = [Submit(say, line["n"], line["door"]) for say in line["tasks"]]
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
                where = op.path[len(self.root) + 1:].split("/")
                if len(where) != 5:
                    continue
                queue, place, seg, name = where[1:]
                if place == "tasks" and name.startswith("b."):
                    batches[queue, seg, name[2:]] = json.loads(op.data)
                match = tasklog.TASK.match(name) if place == "tasks" else None
                if match and not job_of(match[4]):
                    self.note_name("%s.%s.%s" % (queue, seg, match[4]), op.data, batches)
                elif place in ("done", "dead") and "." not in name:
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

    def check_submits(self):
        ids = {}
        for one, name in self.names.items():
            if one not in self.retry_of:
                ids.setdefault(name, []).append(one)
        for submit in self.submits:
            found = ids.get(submit.name, [])
            if submit.id and submit.id not in self.tasks:
                self.fault("lost: %s was accepted as %s, which is not in the log" % (submit.name, submit.id))
            elif submit.id and submit.key is None and found != [submit.id]:
                self.fault("unexpected: %s was accepted as %s, and is %s" % (submit.name, submit.id, found))
            elif submit.answer == "ok" and not found and submit.key is None:
                self.fault("lost: %s was accepted, and is not in the log" % submit.name)
            elif submit.answer == "fail" and found and submit.key is None:
                self.fault("unexpected: %s was refused, and is %s" % (submit.name, found))
            elif len(found) > 1:
                self.fault("twice: %s is %s" % (submit.name, found))
        asked = {submit.name for submit in self.submits}
        for one, name in self.names.items():
            if name not in asked:
                self.fault("unexpected: %s, of the name %s, which nobody submitted" % (one, name))

    def check_keys(self):
        """Operations with the same key have the same name."""
        keys = {}
        for submit in self.submits:
            if submit.key is not None and submit.id:
                keys.setdefault(submit.key, set()).add(submit.id)
        for key, ids in keys.items():
            if len(ids) > 1:
                self.fault("twice: key %s gave %s" % (key, sorted(ids)))

    def check_ends(self):
        for task in self.tasks.values():
            if task.znodes:
                self.fault("stuck: %s has not ended" % task.id)
        self.wrong += ["stuck: %s is in the inbox" % path for path in sorted(self.log.inbox) if STRANGE not in path]

    def check_attempts(self):
        claims = {claim.fence: claim for claim in self.log.claimed}
        for attempt in self.attempts.values():
            claim = claims.get(attempt.fence)
            if attempt.starts != 1:
                self.fault("started: fence %s of %s was started %d times" % (attempt.fence, attempt.id, attempt.starts))
            if claim is None or "%s.%s.%s" % (claim.queue, claim.seg, claim.token) != attempt.id:
                self.fault("nowhere: %s ran under fence %s, which nobody assigned" % (attempt.id, attempt.fence))
                continue
            if claim.run != attempt.number:
                self.fault("attempt: %s of fence %s saw %d, its claim says %d" % (attempt.id, attempt.fence, attempt.number, claim.run))
            if claim.folder.rpartition("/")[2] != attempt.worker:
                self.fault("nowhere: fence %s of %s ran on %s" % (attempt.fence, claim.folder, attempt.worker))
            if attempt.wall_ms < claim.wall_ms - CLOCK_SLACK_MS:
                self.fault("nowhere: %s started %d ms before it was assigned" % (attempt.id, claim.wall_ms - attempt.wall_ms))

    def read_stops(self):
        """worker: [(from, to)] in boot-time ns, when it stood still as a whole."""
        found, ends = {}, {line["n"]: line["boottime"] for line in self.history if line["op"] == "fault" and line["type"] == "end"}
        for line in self.history:
            if line["op"] == "fault" and line["type"] == "begin":
                for name in line.get("stops", ()):
                    found.setdefault(name, []).append((line["boottime"], ends.get(line["n"], 2 ** 63)))
        return {name: joined(stops) for name, stops in found.items()}

    def check_overlap(self):
        """No two attempts of one task make progress at once, unless a whole worker stood still. A paused copy writes no
        beats, so it may exist beside its successor, but it must never be resumed."""
        self.overlaps_excused = 0
        of_task = {}
        modes = {submit.name: submit.say.get("mode") for submit in self.submits}
        for attempt in self.attempts.values():
            of_task.setdefault(attempt.id, []).append(attempt)
        for one, attempts in of_task.items():
            attempts.sort(key=lambda attempt: attempt.began)
            mode = modes.get(self.names.get(one))
            if mode == "at-most-once" and len(attempts) > 1:
                self.fault("at most once: %s started %d times" % (one, len(attempts)))
            for i, first in enumerate(attempts):
                for second in attempts[i + 1:]:
                    self.check_two(one, mode, *sorted((first, second), key=lambda attempt: attempt.fence))

    def check_two(self, one, mode, older, newer):
        """Nothing is seen of the older attempt when the newer one has begun. A worker that stood still then may need a moment to
        end the older one, even one that it had only just started."""
        if older.last < newer.began or mode == "non-exclusive":
            return
        stops = self.stops.get(older.worker.split(".")[0], ())
        if any(begin <= newer.began and end >= newer.began - WAKE_NS and older.last <= end + WAKE_NS for begin, end in stops):
            self.overlaps_excused += 1
        elif older.began > newer.began:
            self.fault("fence: %s started with %s after %s" % (one, older.fence, newer.fence))
        else:
            self.fault("overlap: %s ran twice at once, on %s and %s, for %.3f s" % (
                one, older.worker, newer.worker, (older.last - newer.began) / 1e9))

    def check_results(self):
        by_name = {submit.name: submit.say for submit in self.submits}
        for one, result in self.results.items():
            say = by_name.get(self.names.get(one))
            if say is None or say["noop"] or result.get("exit") is None:
                continue
            attempt = self.attempts.get(result.get("fence"))
            if attempt is None or attempt.code is None:
                self.fault("result: %s is %s, and did not run to its end under fence %s" % (one, result["state"], result.get("fence")))
                continue
            codes = say["exit"] if isinstance(say["exit"], list) else [say["exit"]]
            wanted = codes[min(attempt.number, len(codes)) - 1]
            if not result["exit"] == attempt.code == wanted:
                self.fault("result: %s ended with %d, was to end with %d, and is recorded with %s" % (one, attempt.code, wanted, result["exit"]))
            if result["state"] in ("done", "failed", "dead") and (result["state"] == "done") != (result["exit"] == 0):
                self.fault("result: %s is %s with exit code %d" % (one, result["state"], result["exit"]))

    def check_cancels(self):
        for line in self.history:
            if line["op"] != "cancel" or line["type"] != "ok":
                continue
            one = line["id"]
            if self.results.get(one, {}).get("state") != "cancelled":
                self.fault("cancel: %s was cancelled, and is %s" % (one, self.results.get(one, {}).get("state")))
            for attempt in self.attempts.values():
                if self.is_cancelled_with(attempt.id, one) and attempt.last > line["boottime"] and not self.excused(attempt, line["boottime"]):
                    self.fault("cancel: %s lived on after it was cancelled" % one)

    @staticmethod
    def is_cancelled_with(one, cancelled):
        """A cancel of a job is confirmed when all its members have ended, the final ones too."""
        return one == cancelled or job_of(one) == cancelled.rpartition(".")[2]

    def excused(self, attempt, when):
        return any(begin <= when and end >= attempt.began for begin, end in self.stops.get(attempt.worker.split(".")[0], ()))

    def check_holds(self):
        """Between the answer that a task is held and the first request to release it, it is not assigned. The final member
        of a held job may also be assigned after a request to cancel the job (rule J1)."""
        held, invoked, final_numbers, finals, cancels = {}, {}, {}, {}, {}
        for line in self.history:
            if line["op"] == "submit" and line["type"] == "invoke":
                invoked[line["n"]] = [say.get("held") for say in line["tasks"]]
                final_numbers[line["n"]] = [say.get("job", {}).get("final") for say in line["tasks"]]
            elif line["op"] == "submit" and line["type"] == "ok" and line.get("ids"):
                held.update((one, [line, None]) for one, is_held in zip(line["ids"], invoked[line["n"]]) if is_held)
                finals.update(("%s_%d" % (one.rpartition(".")[2], number), one)
                              for one, number in zip(line["ids"], final_numbers[line["n"]]) if number)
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
            if since and claim.wall_ms > since["walltime"] // 1000000 + CLOCK_SLACK_MS and (
                    until is None or claim.wall_ms < until["walltime"] // 1000000 - CLOCK_SLACK_MS):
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
        self.timed = {one: timingcheck.Task(one, payload, self.tasks[one].created_ms, first.get(one), self.ends.get(one))
                      for one, payload in self.payloads.items() if one in self.tasks}
        self.wrong += timingcheck.judge(self.timed)

    def check_jobs(self):
        claims, members = collections.defaultdict(list), collections.defaultdict(dict)
        for claim in self.log.claimed:
            claims[claim.token].append((claim.zxid, claim.ended_zxid))
        for one in filter(job_of, self.tasks):
            token = one.rpartition(".")[2]
            members[job_of(one)][int(token.partition("_")[2])] = faultjobs.Member(claims[token], self.ends.get(one))
        asked = {submit.name: submit.say["job"] for submit in self.submits if "job" in submit.say}
        self.jobs = [self.job(one, asked[name], members.pop(one.rpartition(".")[2], {})) for one, name in self.names.items() if name in asked]
        self.jobs += [faultjobs.Job(token, None, None, None, None, parts, [], False) for token, parts in members.items()]
        self.wrong += [text for job in self.jobs for text in faultjobs.judge(job)]

    def job(self, one, asked, members):
        requests = [line for line in self.history if line["type"] == "invoke" and line.get("id") == one]
        limits = [int(option[2:]) for line in requests for option in line.get("options", ()) if option.startswith("-j")]
        return faultjobs.Job(one, asked, self.tasks[one].created_zxid, self.ends.get(one), self.results.get(one), members,
                             [asked.get("max_running", 0)] + limits, any(line["op"] == "cancel" for line in requests))

    # ---- figures ----

    def recoveries(self):
        """n of a fault: ms from its end to the next assignment; without those after which nothing was to be assigned."""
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
        return {"tasks": len(accepted), "submits": answers, "states": states, "starts": len(self.attempts),
                "cancels": sum(line["op"] == "cancel" and line["type"] == "ok" for line in self.history),
                "holds": self.held, "most_taken": dict(self.places.most), "retried": len(self.retry_of), "overlaps_excused": self.overlaps_excused,
                "resumed": sum("paused_seconds" in result and result["state"] == "done" for result in self.results.values()),
                "jobs": sum(job.accepted is not None for job in self.jobs), "abandoned": sum(job.accepted is None for job in self.jobs),
                **timingcheck.figures(self.timed)}


def judge(folder, root, logs):
    """logs: the version-2 folders. What faults, and this, call."""
    return Judge(root, txnlog.whole_history(logs), read_ledger(folder + "/ledger"), read_history(folder + "/history.jsonl"))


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
