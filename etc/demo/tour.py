#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""tour: the part of quickstart that runs inside zkq dev. Every figure it prints is measured in this run."""
import csv
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time

BUILD = sys.argv[1]
ZK = os.environ["ZKQ_ZK"]
ROOT = os.environ.get("ZKQ_ROOT", "/zkq")
TASKS_MAX = int(os.environ.get("ZKQ_QUICKSTART_TASKS", "200"))
ZKCLI = "/usr/share/zookeeper/bin/zkCli.sh"
SUM = 'find "$1" -type f -print0 | sort -z | xargs -0r sha256sum | sha256sum'
# Each start is written down, and the lock shows if ever two copies of a task run at once.
TASK = 'echo "$ZKQ_ID" >> "$2/starts"; exec 9> "$2/$ZKQ_ID"; flock -n 9 || echo "$ZKQ_ID" >> "$2/at-once"; ' + SUM


def say(text=""):
    print(text, flush=True)


def fail(text):
    print("quickstart: " + text, file=sys.stderr, flush=True)
    sys.exit(1)


def zkq(*arguments, check=True, **more):
    done = subprocess.run(["zkq", *arguments], capture_output=True, text=True, check=False, **more)
    if check and done.returncode != 0:
        fail("zkq %s: exit %d: %s" % (" ".join(arguments), done.returncode, done.stderr.strip()))
    return done


def shown(line):
    """Prints a command line and runs it in a shell; the exit code."""
    say("$ " + line)
    return subprocess.run(line, shell=True, check=False).returncode


def wait_for(condition, seconds, what):
    deadline = time.monotonic() + seconds
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            fail("not within %d s: %s" % (seconds, what))
        threading.Event().wait(0.05)


def parts():
    """Name and process id of each part of the cluster."""
    with open(os.path.join(BUILD, "pids"), encoding="ascii") as file:
        return {name: int(pid) for name, pid in (line.split()[:2] for line in file if line.strip())}


def children(pid):
    """Process ids of all children, whichever thread has started them."""
    found = []
    for thread in os.listdir("/proc/%d/task" % pid):
        with open("/proc/%d/task/%s/children" % (pid, thread), encoding="ascii") as file:
            found += [int(word) for word in file.read().split()]
    return found


def program(pid):
    """Name of the program that runs as pid; "" when it has ended."""
    try:
        with open("/proc/%d/stat" % pid, encoding="utf-8", errors="replace") as file:
            name, _, rest = file.read().partition("(")[2].rpartition(")")
    except OSError:
        return ""
    return "" if rest.split()[0] in "ZX" else name


def leader():
    """Name of the dispatcher that leads, or None."""
    return json.loads(zkq("status", "--json").stdout).get("leader")


def claims(worker):
    """How many tasks a worker has, by what ZooKeeper knows."""
    items = json.loads(zkq("worker", "list", "--json").stdout)["items"]
    return sum(item["claims"] for item in items if item["name"] == worker)


def count(name):
    try:
        with open(name, encoding="ascii") as file:
            return file.read().split()
    except FileNotFoundError:
        return []


def introduce():
    leads = wait_for(leader, 30, "a dispatcher leads")
    say("[3/4] cluster    ZooKeeper at %s, dispatchers d1 and d2 (%s leads)," % (ZK, leads))
    say("                 workers w1 and w2 with 2 slots each: all on this machine")
    say()


def first_tasks():
    if shown("zkq run -- uname -sm") != 0:
        fail("zkq run failed")
    say("$ zkq submit --wait -- sh -c 'exit 3'; echo \"exit code $?\"")
    code = subprocess.run(["zkq", "submit", "--wait", "--", "sh", "-c", "exit 3"], check=False).returncode
    say("exit code %d" % code)
    if code != 3:
        fail("the task's exit code should have been 3")
    say()


def kill_leader():
    name = leader()
    os.kill(parts()[name], signal.SIGKILL)
    say("  > kill -9 %s, the dispatcher that leads" % name)
    return name, time.monotonic()


def kill_worker():
    """Kills a worker in the middle of its work: it is stopped for a look whether it has any."""
    name, pid = "w2", parts()["w2"]

    def busy():
        os.kill(pid, signal.SIGSTOP)
        tasks = [one for one in children(pid) if program(one) and not program(one).startswith("zkq")]
        if not tasks:
            os.kill(pid, signal.SIGCONT)
        return tasks

    tasks = wait_for(busy, 30, "w2 works")
    for one in children(pid):
        if program(one).startswith("zkq"):
            os.kill(one, signal.SIGKILL)
    os.kill(pid, signal.SIGKILL)
    say("  > kill -9 %s, a worker, while it runs %d task%s" % (name, len(tasks), "s" if len(tasks) > 1 else ""))
    return name, time.monotonic()


def recovery(old_leader, leader_killed, worker, worker_killed):
    new = wait_for(lambda: leader() not in (None, old_leader) and leader(), 60, "another dispatcher leads")
    say("  > %s leads, %.1f s after that" % (new, time.monotonic() - leader_killed))
    wait_for(lambda: claims(worker) == 0, 60, "the tasks of %s go to another worker" % worker)
    say("  > the tasks of %s are back in the queue, %.1f s after it was killed" % (worker, time.monotonic() - worker_killed))


def folders():
    """Up to TASKS_MAX folders below /usr/share/doc."""
    with os.scandir("/usr/share/doc") as entries:
        return sorted(entry.path for entry in entries if entry.is_dir(follow_symlinks=False))[:TASKS_MAX]


def short(name):
    """A file of the build directory, as one types it."""
    return os.path.relpath(os.path.join(BUILD, name))


def job(scratch):
    chosen = folders()
    if not chosen:
        fail("no folders below /usr/share/doc")
    with open(os.path.join(BUILD, "tasks.jsonl"), "w", encoding="utf-8") as file:
        for path in chosen:
            file.write(json.dumps({"argv": ["sh", "-c", TASK, "sh", path, scratch]}) + "\n")
    say("[4/4] a job      %d tasks, each the checksum of a folder of /usr/share/doc;" % len(chosen))
    say("                 in the middle of it, two things are killed")
    say()
    began = time.monotonic()
    if shown("zkq submit --file=%s > %s" % (short("tasks.jsonl"), short("id"))) != 0:
        fail("zkq submit failed")
    say("$ zkq wait - < %s" % short("id"))
    with open(os.path.join(BUILD, "id"), encoding="ascii") as job_id:
        waiting = subprocess.Popen(["zkq", "wait", "--quiet", "-"], stdin=job_id)
    starts = os.path.join(scratch, "starts")
    wait_for(lambda: len(count(starts)) >= len(chosen) // 4, 120, "a quarter of the tasks")
    worker, worker_killed = kill_worker()
    recovery(*kill_leader(), worker, worker_killed)
    code = waiting.wait()
    say("  all have ended, after %.1f s" % (time.monotonic() - began))
    say()
    check(chosen, code, count(starts), count(os.path.join(scratch, "at-once")))


def check(chosen, code, starts, at_once):
    """Every task has one result, the right one."""
    line = "zkq results - < %s > %s" % (short("id"), short("results.csv"))
    if shown(line) != 0:
        fail("zkq results failed")
    with open(os.path.join(BUILD, "results.csv"), encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    plain = [subprocess.run(["sh", "-c", SUM, "sh", path], capture_output=True, text=True, check=True).stdout.strip() for path in chosen]
    if code or at_once or [row["tail"].strip() for row in rows] != plain or len({row["id"] for row in rows}) != len(chosen):
        fail("the results are not those of a plain loop: wait ended with %d, two copies at once: %d" % (code, len(at_once)))
    again = len(starts) - len(set(starts))
    say("%d tasks, %d results, the same as of a plain loop over the folders." % (len(chosen), len(rows)))
    say("%s started again on the other worker; never did two copies run at once." % (
        "No task had to be" if not again else "1 task was" if again == 1 else "%d tasks were" % again))
    say()


def any_client():
    say("The tree in ZooKeeper is the API. Any client can look at it, and submit:")
    say("$ zkCli.sh -server %s create -s %s/queues/default/inbox/t- '{\"argv\":[\"date\"]}'" % (ZK, ROOT))
    done = subprocess.run([ZKCLI, "-server", ZK, "create", "-s", ROOT + "/queues/default/inbox/t-", '{"argv":["date"]}'],
                          capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
    made = re.search(r"^Created (\S+)$", done.stdout + done.stderr, re.M)
    if not made:
        fail("zkCli created nothing: " + done.stdout + done.stderr)
    say(made[0])
    name = made[1].rpartition("/")[2]
    wait_for(lambda: "DONE" in zkq("show", name, check=False).stdout, 20, "the task from the inbox has ended")
    shown("zkq show " + name)
    say()


def stay():
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        return
    say("The cluster stays up. In another terminal:")
    say("  export ZKQ_ZK=%s PATH=%s:$PATH" % (ZK, BUILD))
    say("  zkq status         zkq worker list         zkq run -- sh -c 'seq 5; sleep 5'")
    say("Your own ensemble next: README, \"Beside your ensemble\".")
    say("Enter: stop and remove everything")
    sys.stdin.readline()


def main():
    introduce()
    first_tasks()
    with tempfile.TemporaryDirectory(prefix="zkq-quickstart-") as scratch:
        job(scratch)
    any_client()
    stay()


if __name__ == "__main__":
    main()
