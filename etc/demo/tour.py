#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The demonstration that etc/quickstart runs inside "zkq dev". Every figure that it prints is measured in this run.

usage: tour.py BUILD_DIRECTORY, from the top of the source tree
"""
import contextlib
import csv
import fcntl
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time

BUILD = sys.argv[1]
WAIT_S = 300  # enough for any step on a busy machine
ZK = os.environ["ZKQ_ZK"]
ROOT = os.environ.get("ZKQ_ROOT", "/zkq")
LINK = os.environ.get("ZKQ_WEB_LINK", "not available: zkq-web has failed to start")
TASKS_MAX = int(os.environ.get("ZKQ_QUICKSTART_TASKS", "200"))
ZKCLI = "/usr/share/zookeeper/bin/zkCli.sh"
CHECKSUM = "etc/demo/checksum.sh"


def fail(text):
    sys.exit("quickstart: " + text)


def zkq(*arguments, check=True):
    done = subprocess.run(["zkq", *arguments], capture_output=True, text=True, check=False)
    if check and done.returncode != 0:
        fail("zkq %s: exit %d: %s" % (" ".join(arguments), done.returncode, done.stderr.strip()))
    return done


def run_visibly(line, **variables):
    """Prints a command line and runs it in a shell. The command must succeed."""
    print("$ " + line)
    code = subprocess.run(line, shell=True, check=False, env={**os.environ, **variables}).returncode
    if code != 0:
        fail("the command above exited with code %d" % code)


def wait_for(condition, what):
    """Polls condition until it returns a true value, and returns that value."""
    deadline = time.monotonic() + WAIT_S
    while not (value := condition()):
        if time.monotonic() > deadline:
            fail("timed out after %d s waiting until %s" % (WAIT_S, what))
        time.sleep(0.05)
    return value


def daemon_pid(name):
    with open(os.path.join(BUILD, "pids"), encoding="ascii") as file:
        return int(dict(line.split() for line in file)[name])


def child_pids(pid):
    """Returns the children of all threads of a process."""
    found = []
    for thread in os.listdir("/proc/%d/task" % pid):
        with open("/proc/%d/task/%s/children" % (pid, thread), encoding="ascii") as file:
            found += [int(word) for word in file.read().split()]
    return found


def program_name(pid):
    """Returns the name of the program that a process runs, or "" if it has exited."""
    try:
        with open("/proc/%d/stat" % pid, encoding="utf-8", errors="replace") as file:
            name, _, rest = file.read().partition("(")[2].rpartition(")")
    except OSError:
        return ""
    return "" if rest.split()[0] in "ZX" else name


def leader_name():
    return json.loads(zkq("status", "--json").stdout).get("leader")


def count_claims(worker):
    """Returns the number of tasks that are assigned to a worker."""
    items = json.loads(zkq("worker", "list", "--json").stdout)["items"]
    return sum(item["claims"] for item in items if item["name"] == worker)


def read_words(path):
    try:
        with open(path, encoding="ascii") as file:
            return file.read().split()
    except FileNotFoundError:
        return []


def build_file(name):
    """Returns the relative path of a file in the build directory."""
    return os.path.relpath(os.path.join(BUILD, name))


def print_cluster():
    leader = wait_for(leader_name, "a dispatcher leads")
    print("[3/4] cluster    ZooKeeper at %s, dispatchers d1 and d2 (%s leads)," % (ZK, leader))
    print("                 workers w1 and w2 with 2 slots each, and a file store, all on this machine\n")


def run_first_tasks():
    run_visibly("zkq run -- uname -sm")
    print("$ zkq submit --wait -- sh -c 'exit 3'; echo \"exit code $?\"")
    code = subprocess.run(["zkq", "submit", "--wait", "--", "sh", "-c", "exit 3"], check=False).returncode
    print("exit code %d\n" % code)
    if code != 3:
        fail("the task's exit code should have been 3")


def kill_leader():
    """Returns the name of the killed dispatcher and the time of the kill."""
    name = leader_name()
    os.kill(daemon_pid(name), signal.SIGKILL)
    print("  > kill -9 %s, the leading dispatcher" % name)
    return name, time.monotonic()


def kill_worker(name):
    """Kills a worker and its helper processes while it runs a task. Returns the time of the kill."""
    pid = daemon_pid(name)

    def stop_if_busy():
        os.kill(pid, signal.SIGSTOP)
        tasks = [child for child in child_pids(pid) if program_name(child)[:3] not in ("", "zkq")]
        if not tasks:
            os.kill(pid, signal.SIGCONT)
        return len(tasks)

    count = wait_for(stop_if_busy, name + " runs a task")
    for process in [child for child in child_pids(pid) if program_name(child).startswith("zkq")] + [pid]:
        with contextlib.suppress(ProcessLookupError):  # the death of one process can end the others
            os.kill(process, signal.SIGKILL)
    print("  > kill -9 %s, a worker that is running %d task%s" % (name, count, "s" if count > 1 else ""))
    return time.monotonic()


def kill_and_recover(gate):
    worker_killed = kill_worker("w2")
    gate.close()
    old, leader_killed = kill_leader()
    new = wait_for(lambda: (name := leader_name()) != old and name, "another dispatcher leads")
    print("  > %s takes over after %.1f s" % (new, time.monotonic() - leader_killed))
    wait_for(lambda: count_claims("w2") == 0, "the tasks of w2 are requeued")
    print("  > the tasks of w2 are back in the queue after %.1f s" % (time.monotonic() - worker_killed))


def run_job(ledger):
    with os.scandir("/usr/share/doc") as entries:
        directories = sorted(entry.path for entry in entries if entry.is_dir(follow_symlinks=False))[:TASKS_MAX]
    if not directories:
        fail("/usr/share/doc has no directories")
    with open(build_file("directories"), "w", encoding="utf-8") as file:
        file.writelines(path + "\n" for path in directories)
    print("[4/4] a job      the checksums of %d directories in /usr/share/doc, one task each;" % len(directories))
    print("                 a worker and the leading dispatcher are killed while it runs\n")
    started = time.monotonic()
    # The tasks wait for this lock, because the job could otherwise end before the worker is killed.
    with open(ledger + "/gate", "wb") as gate:
        fcntl.flock(gate, fcntl.LOCK_EX)
        run_visibly(
            "zkq submit --name=checksums --each=%s -e LEDGER %s" % (build_file("directories"), CHECKSUM), LEDGER=ledger
        )
        print("$ zkq wait last")
        waiter = subprocess.Popen(["zkq", "wait", "--quiet", "last"])
        kill_and_recover(gate)
    if waiter.wait() != 0:
        fail("zkq wait exited with code %d" % waiter.returncode)
    print("  the job is done after %.1f s\n" % (time.monotonic() - started))
    check_results(directories, ledger)


def check_results(directories, ledger):
    """Checks that each task has exactly one result, which is correct, and never ran in two copies at once."""
    run_visibly("zkq results last > " + build_file("results.csv"))
    with open(build_file("results.csv"), encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    expected = [
        subprocess.run(
            ["sh", CHECKSUM, path], capture_output=True, text=True, check=True, env={**os.environ, "LEDGER": ""}
        ).stdout.strip()
        for path in directories
    ]
    if [row["tail"].strip() for row in rows] != expected or len({row["id"] for row in rows}) != len(directories):
        fail("the results differ from those of a local loop; see " + build_file("results.csv"))
    if overlaps := read_words(ledger + "/overlaps"):
        fail("these tasks ran in two copies at once: " + " ".join(overlaps))
    starts = read_words(ledger + "/starts")
    restarts = len(starts) - len(set(starts))
    print("%d tasks gave %d results, identical to those of a local loop." % (len(directories), len(rows)))
    print(
        "%d task%s restarted on the other worker, and no task ever ran in two copies at once.\n"
        % (restarts, " was" if restarts == 1 else "s were")
    )


def submit_with_zkcli():
    print("The tree in ZooKeeper is an API. Any ZooKeeper client can read it and submit tasks:")
    print('$ zkCli.sh -server %s create -s %s/queues/default/inbox/t- \'{"argv":["date"]}\'' % (ZK, ROOT))
    done = subprocess.run(
        [ZKCLI, "-server", ZK, "create", "-s", ROOT + "/queues/default/inbox/t-", '{"argv":["date"]}'],
        capture_output=True,
        text=True,
        check=False,
        stdin=subprocess.DEVNULL,
    )
    created = re.search(r"^Created (\S+)$", done.stdout + done.stderr, re.M)
    if not created:
        fail("zkCli did not create the znode: " + done.stdout + done.stderr)
    print(created[0])
    name = created[1].rpartition("/")[2]
    wait_for(lambda: "DONE" in zkq("show", name, check=False).stdout, "the task from the inbox is done")
    run_visibly("zkq show " + name)
    print()


def open_shell():
    run_visibly("zkq cron set disk-usage --every=1m -- df -h /")
    print(
        """
The cluster is still running. Its web console shows the job, the schedule and the killed worker:

  %s

zkq works in the shell below. Try these, and watch the console:
  zkq status
  zkq run -- sh -c 'for i in $(seq 30); do echo $i; sleep 1; done'
  zkq submit --array=1-60 -- sleep 1

To use your own ZooKeeper ensemble, see "Installation" in README.md.
Type exit to stop the cluster and remove its data.
"""
        % LINK
    )
    subprocess.run(["bash", "--rcfile", "etc/demo/bashrc", "-i"], check=False)
    print("Stopping the cluster.")


def main():
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGINT, lambda number, _: sys.exit(128 + number))
    print_cluster()
    run_first_tasks()
    with tempfile.TemporaryDirectory(prefix="zkq-quickstart-") as ledger:
        run_job(ledger)
    submit_with_zkcli()
    if sys.stdin.isatty() and sys.stdout.isatty():
        open_shell()


if __name__ == "__main__":
    main()
