# SPDX-License-Identifier: Apache-2.0
"""Tests the output and exit codes of zkq on a real ZooKeeper server.

Most cases run one command on a tree with known content (harness/clitree.py). Failures that a server does not produce on
demand are injected (tests/cli/inject.c). tests/cli/commands has the cases that need no server.
"""
import base64
import concurrent.futures
import datetime
import glob
import hashlib
import json
import os
import pty
import re
import select
import subprocess
import sys
import tempfile
import unittest
import zoneinfo

from harness import SOURCE, stories
from harness.clitree import (
    ID,
    PAST,
    PLAIN_CLASS,
    QUEUE,
    TASKS,
    Tree,
    class_hash,
    rename_tasks,
    schedule_znodes,
    tree_znodes,
    worker_znodes,
)

sys.path.append(SOURCE + "/tests/bad")
import cases
import rows as bad_rows
from cases import expect, failures, table
from table import UNCHANGED  # The import also fills bad_rows.TABLE.

CLUSTER = None  # The cluster of the running test.
READERS = ("show", "explain", "status", "results", "wait", "logs", "ping")
shared_trees = {}  # Trees for READERS, by content.
FAKETIME = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")


def environment(tree):
    url = {"ZKQ_URL": CLUSTER.gateway(tree.hosts)} if stories.OPTIONS.over_http else {}
    return dict(
        cases.environment(stories.OPTIONS.build, CLUSTER.environment),
        **url,
        ZKQ_ZK=tree.hosts,
        ZKQ_LAST=CLUSTER.folder + "/last",
    )


def run(arguments, inject="", tree=None, env=None, **more):
    """Runs zkq on the given tree, or on an unchanged tree that the remaining keyword arguments describe.

    In the output, the connect string becomes HOSTS, paths lose the chroot, and the ids of new live tasks become
    default.1.tok000000001 and so on, in the order of their creation.
    """
    # These cases concern the client's own keys, clock or root, which zkq web replaces.
    if more.get("locked") or {"ZKQ_AUTH", "FAKETIME"} & set(env or ()) or "--root" in repr(arguments):
        env = {**(env or {}), "ZKQ_URL": ""}
    options = {name: more.pop(name) for name in ("stdin", "stdout", "redirect", "columns", "until") if name in more}
    if not tree and arguments[0] in READERS:
        tree = shared_trees[repr(more)] = shared_trees.get(repr(more)) or Tree(CLUSTER, **more)
    tree = tree or Tree(CLUSTER, **more)
    done = cases.execute(stories.OPTIONS.build, arguments, {**environment(tree), **(env or {})}, inject, **options)
    if url := environment(tree).get("ZKQ_URL"):
        done.stderr = done.stderr.replace(url.partition("/#")[0].encode(), b"HOSTS")
    done.stdout, done.stderr = (
        re.sub(rb"[/\w-]*/cli-\d{10}(?=/zkq/)", b"", text.replace(tree.hosts.encode(), b"HOSTS"))
        for text in (done.stdout, done.stderr)
    )
    unknown = {token.decode() for token in ID.findall(done.stdout + done.stderr)} - tree.tokens
    if (unknown or b" token " in done.stderr) and not tree.has_daemons:
        rename_tasks(done, tree.new_tokens())
    return done


def on_terminal(arguments, columns=60, **content):
    return run(arguments, columns=columns, **content).stdout.decode("utf-8", "replace")


def start(arguments, tree, stdin=subprocess.DEVNULL):
    return subprocess.Popen(
        [cases.program(stories.OPTIONS.build, "zkq"), *arguments],
        env=environment(tree),
        stdin=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )


def with_dispatcher(**content):
    """Returns a tree that a real dispatcher leads."""
    tree = Tree(CLUSTER, **content)
    tree.has_daemons = True
    CLUSTER.dispatcher("d1", hosts=tree.hosts)
    expect("ping --wait", run(["ping", "--wait=60s"], tree=tree), 0)
    return tree


def checked_tree(**content):
    """Returns a tree in which zkq admin fsck finds nothing to repair."""
    tree = Tree(CLUSTER, **content)
    expect("fsck --repair", run(["admin", "fsck", "--repair"], tree=tree), 0)
    return tree


def finished(tree, script, argument):
    """Runs a shell script as a task and returns its id."""
    return run(["submit", "-w", "sh", "-c", script, argument], tree=tree).stdout.decode().strip()


def handles_sigterm(pid):
    with open("/proc/%d/status" % pid, encoding="ascii") as file:
        return int(re.search(r"SigCgt:\s*(\w+)", file.read())[1], 16) >> 14 & 1


def attempts(count):
    """Returns the fields of a result after count failed attempts. The first 8 and the last 8 are kept."""
    kept = [number for number in range(1, count + 1) if number <= 8 or number > count - 8]
    return {"attempt": count + 1, "attempts": [{"attempt": number, "state": "failed", "exit": 1} for number in kept]}


def schedules_fixture(late=False):
    """Returns the znodes of an invalid, a paused and an active schedule. late: the active one has missed a run."""
    cursor = {
        "created": 31,
        "skipped": 1,
        "last": [
            {"at": "2026-11-20T07:11:00.000Z", "detail": "the task before has not ended", "reason_code": "Overlap"},
            {"at": "2026-11-20T07:11:07.000Z", "id": "default.1.aaaaaaaaaaaa"},
        ],
        "live": [{"at": "2026-11-20T07:11:07.000Z", "id": "default.1.aaaaaaaaaaaa"}],
    }
    if late:
        cursor["at"] = "2024-06-01T00:00:00.000Z"
    return {
        QUEUE + "/schedules/hand": {},
        **schedule_znodes("hourly", "@hourly", ["true"], zone="UTC", rule="UTC0"),
        QUEUE + "/schedules/hourly.paused": {"by": "anna", "reason": "disk swap", "at": PAST},
        **schedule_znodes("nightly", "0 0 1 1 *", ["./backup.sh", "--all"], cursor, {"retries": 2}, start_within=600.0),
    }


def fields(arguments, chosen, out, names, **content):
    title = " ".join(arguments) + " -o"
    expect(title, run([*arguments, "-q", "-o", chosen], **content), 0, err="", out=out)
    expect(
        title + ", no header",
        run([*arguments, "-q", "--no-header", "--output=" + chosen], **content),
        0,
        out="".join(out.splitlines(True)[1:]),
    )
    for wrong in (chosen + ",bogus", "", chosen + ","):
        expect(
            title + wrong, run([*arguments, "-o", wrong]), 64, out="", err_has=["option '--output': no field '", names]
        )


def abbreviated_ids():
    tasks = "\n".join(
        "%s|x|done|0|||" % name
        for name in (
            "default.1.k3v9q7xa2m4t",
            "default.1.k3v9zzzzzzzz",
            "default.12.k3w000000000",
            "default.3.9xxxxxxxxxxx",
        )
    )
    tree = Tree(CLUSTER, tasks=tasks)
    for command in ("show", "explain", "status", "results", "cancel", "wait", "logs", "update", "hold", "release"):
        more = ["-p", "3"] if command == "update" else []
        ours = 125 if command == "wait" else 65
        ended = 1 if command in ("cancel", "update", "hold", "release") else 0
        for text in ("default.1.k3v9q", "k3v9q", "k3v9q7xa2m4t"):
            expect(
                "%s %s" % (command, text),
                run([command, *more, text], tree=tree),
                ended,
                err={"update": None, "hold": None, "release": None}.get(command, ""),
            )
        for text in ("default.1.k3v", "k3v9"):
            expect(
                "%s %s" % (command, text),
                run([command, *more, text], tree=tree),
                ours,
                out="",
                err="zkq %s: %s: 2 ids have this prefix: "
                "default.1.k3v9q7xa2m4t, default.1.k3v9zzzzzzzz; use a longer prefix\n" % (command, text),
            )
        expect(
            command + ": no such beginning",
            run([command, *more, "zzzz"], tree=tree),
            125 if command == "wait" else 1,
            out_has="",
            err_has="zkq %s: zzzz: no such task, or its result was removed by retention" % command,
        )
        method = {"show": "get", "status": "list", "results": "list", "logs": "select"}.get(command, command)
        expect(
            command + ": not allowed to look",
            run([command, *more, "k3v9q"], "task.%s=ENOAUTH" % method, tree=tree),
            125 if command == "wait" else 77,
            err_has="not allowed",
        )
    expect("too little", run(["cancel", "k3v"], tree=tree), 1, err_has="k3v: no such task")
    for wrong in ("simulation", "no!id", "t-0000000007", "default.1.zz"):
        words = ["k3v9q", wrong, "k3w0"]
        for command, more, stdin in (
            ("cancel", words, None),
            ("cancel", ["-"], "\n".join(words)),
            ("hold", words, None),
            ("retry", words, None),
        ):
            expect(
                "%s the others: %s" % (command, wrong),
                run([command, *more], tree=tree, **({"stdin": stdin} if stdin else {})),
                1,
                err_has="zkq %s: %s: no such task, or its result was removed by retention" % (command, wrong),
                **(
                    {"out_has": ["default.1.k3v9q7xa2m4t  already DONE", "default.12.k3w000000000  already DONE"]}
                    if command == "cancel"
                    else {}
                ),
            )
    expect("a whole id", run(["show", "--short", "default.1.k3v9q7xa2m4t"], tree=tree), 0, err="")
    done = run(["show", "--json", "k3v9"], tree=tree)
    if json.loads(done.stdout)["error"]["code"] != "Ambiguous":
        failures.append("show --json k3v9: %r" % done.stdout)


def last_task():
    """The word "last" stands for the task that this terminal or script has submitted last to the same servers and
    root."""
    here, elsewhere = Tree(CLUSTER), Tree(CLUSTER)
    with tempfile.TemporaryDirectory() as folder:
        last = {"ZKQ_LAST": folder + "/last"}
        expect(
            "no last one",
            run(["show", "last"], tree=here, env=last),
            1,
            out="",
            err_has="last: this terminal or script has submitted nothing to HOSTS with root /zkq",
        )
        expect("submit", run(["submit", "true"], tree=here, env=last), 0, out="default.1.tok000000001\n")
        expect(
            "last",
            run(["results", "--no-header", "last"], tree=here, env=last),
            1,
            out="default.1.tok000000001,true,waiting,,,,,\n",
        )
        expect(
            "last of another cluster",
            run(["show", "last"], tree=elsewhere, env=last),
            1,
            err_has="last: this terminal or script has submitted nothing to HOSTS",
        )
        expect(
            "last of another root",
            run(["show", "--root=/zkq2", "last"], tree=here, env=last),
            1,
            err_has="with root /zkq2",
        )
        expect(
            "submit elsewhere", run(["submit", "--stream=-"], tree=elsewhere, env=last, stdin='{"argv":["a"]}\n' * 3), 0
        )
        expect(
            "last elsewhere",
            run(["status", "-q", "--no-header", "-o", "id", "last"], tree=elsewhere, env=last),
            0,
            out="default.1.tok000000003\n",
        )
        expect("last, still", run(["show", "last"], tree=here, env=last), 0, out_has="default.1.tok000000001")
        if os.stat(folder + "/last").st_mode & 0o77 or os.listdir(folder) != ["last"]:
            failures.append("last: others can read it, or more than one file is left")
    with tempfile.TemporaryDirectory() as home:
        expect("submit with a home", run(["submit", "true"], env={"HOME": home, "ZKQ_LAST": ""}), 0)
        if not os.path.exists(home + "/.local/state/zkq/last"):
            failures.append("last: not in ~/.local/state")
        expect(
            "submit without a home", run(["submit", "true"], env={"HOME": home + "/none", "ZKQ_LAST": ""}), 0, err=""
        )
        if os.path.exists(home + "/none"):
            failures.append("last: a home was made")
        expect(
            "submit without a home", run(["submit", "true"], env={"HOME": home + "/none", "ZKQ_LAST": ""}), 0, err=""
        )
        expect(
            "submit, a state home that is lost",
            run(["submit", "true"], env={"XDG_STATE_HOME": home + "/none/x", "ZKQ_LAST": ""}),
            0,
            err="",
        )
        if os.path.exists(home + "/none"):
            failures.append("last: makes a home")
        expect(
            "submit with a state home",
            run(["submit", "true"], env={"XDG_STATE_HOME": home + "/state", "ZKQ_LAST": ""}),
            0,
        )
        if not os.path.exists(home + "/state/zkq/last"):
            failures.append("last: not in XDG_STATE_HOME")
    with tempfile.TemporaryDirectory() as folder:
        os.mkfifo(folder + "/fifo")
        os.mkdir(folder + "/folder")
        os.symlink("/dev/zero", folder + "/device")
        os.symlink("kept", folder + "/link")
        for name, text in (("kept", "default.1.aaaaaaaaaaaa %s /zkq\n" % here.hosts), ("large", "x" * 100000)):
            with open(folder + "/" + name, "w", encoding="utf-8") as file:
                file.write(text)
        before = {name: os.lstat(folder + "/" + name) for name in os.listdir(folder)}
        for name in ("fifo", "folder", "device", "link", "large"):
            last = {"ZKQ_LAST": folder + "/" + name}
            expect("submit, last is a " + name, run(["submit", "true"], tree=here, env=last), 0, err="")
            expect(
                "show, last is a " + name,
                run(["show", "last"], tree=here, env=last),
                1,
                err_has="last: this terminal or script has submitted nothing",
            )
        after = {name: os.lstat(folder + "/" + name) for name in os.listdir(folder)}
        if before.keys() != after.keys() or any(before[name].st_ino != after[name].st_ino for name in before):
            failures.append("last: something else than a file is replaced: %s" % sorted(after))
    expect("submit where nothing can be kept", run(["submit", "true"], env={"ZKQ_LAST": "/proc/none/last"}), 0, err="")


def watched():
    """status --watch prints one block after the other, until it is ended."""
    for arguments, between in (
        (["-q", "--no-header", "-o", "id"], "\n\ndefault.1.hhhhhhhhhhhh\n"),
        (["--json"], '}\n{"schema":"zkq.task.list/1"'),
    ):
        with start(["status", "--watch", "100ms", *arguments], Tree(CLUSTER, leaders=1)) as process:
            seen = ""
            while seen.count(between) < 2:
                part = os.read(process.stdout.fileno(), 65536).decode()
                if not part:
                    failures.append("status --watch %s: ends after %r" % (arguments, seen))
                    break
                seen += part
            process.terminate()
    for words in (
        ["--watch", "1h30m"],
        ["--watch", "5"],
        ["--watch", "00:00:05"],
        ["--watch", "2", "default.1.aaaaaaaaaaaa"],
        ["default.1.aaaaaaaaaaaa", "--watch", "2"],
    ):
        with start(["status", "-q", "--no-header", "-o", "id", *words], Tree(CLUSTER, leaders=1)) as process:
            seen = os.read(process.stdout.fileno(), 65536).decode()
            process.terminate()
        if not seen.startswith("default.1.%s\n" % (("a" if len(words) == 3 else "h") * 12)):
            failures.append("status %s: prints %r" % (words, seen))
    table(
        run,
        [
            (["status", "--watch", "nosuch00"], 1, "zkq status: nosuch00: no such task"),
            (
                ["status", "--watch", "100ms", "default.1.zzzzzzzzzzzz", "default.1.zzzzzzzzzzzy"],
                1,
                "zzy: no such task",
            ),
        ],
    )


def submitting():
    expect(
        "submit --dry-run --json",
        run(["submit", "--dry-run", "--json", "true"]),
        0,
        out_has='{"schema":"zkq.task.submit/1"',
    )
    expect("submit", run(["submit", "true"]), 0, out="default.1.tok000000001\n", err="")
    tree = Tree(CLUSTER)
    expect(
        "submit and its options",
        run(["submit", "-n", "x", "-p9", "--", "ls", "-l"], tree=tree),
        0,
        out="default.1.tok000000001\n",
    )
    expect(
        "the options arrive",
        run(["show", "last"], tree=tree),
        0,
        out_has=["  x  queue default  priority 9\n", "Command   ls -l\n"],
    )
    tree = Tree(CLUSTER)
    for err in ("", "zkq submit: a task with this idempotency key already exists; nothing was added\n"):
        expect(
            "submit --idempotency-key",
            run(["submit", "--idempotency-key", "k", "true"], tree=tree),
            0,
            out="default.1.tok000000001\n",
            err=err,
        )
    for words, content, text in (
        (["--cpus=64"], {}, "cpus: has 4, needs 64"),
        (["--hold", "--cpus=64"], {}, "needs 64"),
        (["--where=worker==typo"], {}, "worker=typo"),
        ([], {"workers": False}, "no worker can"),
        ([], {"pause": {}}, "cannot start yet, because the queue"),
        (["--timeout=1m"], {}, "--time-limit"),
    ):
        shown = run(["submit", *words, "true"], columns=80, leaders=1, tasks="", **content)
        expect("submit %s on a terminal" % words, shown, 0, out_has=["warning: ", text])
    expect("submit on a terminal", run(["submit", "true"], columns=80, leaders=1), 0, out="default.1.tok000000001\r\n")
    for words in (["render", "--", "true"], ["default", "./frame.sh"]):
        expect("submit -q %s" % words, run(["submit", "-q", *words]), 64, out="", err_has="use -Q " + words[0])
    expect("submit -wq", run(["submit", "-wq", "render", "--", "true"]), 125, out="", err_has="use -Q render")
    expect("impossible offset", run(["submit", "--start-at=2099-01-01T00:00+25:00", "true"]), 64, out="")
    expect("submit -q -- default", run(["submit", "-q", "--", "default", "x"]), 0, err="")
    expect("zkq queue", run(["queue"]), 0, out_has="QUEUE", err="")
    expect("longest queue name", run(["status", "-Q", "a" * 32]), 65, err_has="no such queue")
    expect(
        "wrong key",
        run(["status"], env={"ZKQ_AUTH": "digest:a:b"}, locked=[QUEUE]),
        77,
        err_has="not allowed: the access key from ZKQ_AUTH is not valid for this tree or a part of it",
    )
    there, nowhere = "default.1.k3v9q7xa2m4t", "default.1.k3v9q7xa2m4u"
    for words, code, err in (
        (["--after=" + there], 0, ""),
        (
            ["--after", there + "," + nowhere],
            1,
            "zkq submit: after: %s: no such task, or its result was removed by retention\n" % nowhere,
        ),
        (
            ["--after-fail", nowhere],
            1,
            "zkq submit: after_fail: %s: no such task, or its result was removed by retention\n" % nowhere,
        ),
        (
            ["--after-any", "k3v9q7xa2m4u"],
            1,
            "zkq submit: k3v9q7xa2m4u: no such task, or its result was removed by retention\n",
        ),
        (
            ["--after-any", nowhere],
            0,
            "zkq submit: warning: %s: no such task, or its result was removed by retention; the dependency "
            "is treated as ended\n" % nowhere,
        ),
    ):
        expect(
            "submit " + " ".join(words),
            run(["submit", *words, "true"], tasks=there + "|x|running||||"),
            code,
            out="" if code else "default.1.tok000000001\n",
            err=err,
        )
    expect(
        "unknown",
        run(["submit", "true"], "task.submit.each=EUNKNOWN"),
        75,
        out="",
        err_has=[
            "outcome unknown: it was sent, but no answer was received",
            "look for token tok000000001 to see whether the task was accepted; next time, use --idempotency-key",
        ],
    )
    expect(
        "unknown with a key",
        run(["submit", "--idempotency-key=k", "true"], "task.submit.each=EUNKNOWN"),
        75,
        err_has="again with the same --idempotency-key",
    )
    expect(
        "full",
        run(["submit", "true"], more={QUEUE + "/tasks": {"v": 2, "tail": 1, "full": True}}),
        75,
        out="",
        err_has="queue default is full: no room for more unfinished tasks",
    )
    expect("not allowed", run(["submit", "true"], locked=[QUEUE]), 77, out="")
    expect(
        "quota",
        run(["submit", "--json", "true"], "task.submit.each=EQUOTA"),
        75,
        out_has=['"code":"Quota"', '"exit":75'],
    )
    expect(
        "no queue",
        run(["submit", "-Q", "none", "true"]),
        65,
        err="zkq submit: none: no such queue; see 'zkq queue list'\n",
    )
    expect(
        "no queue, nearest",
        run(["submit", "-Q", "defualt", "true"]),
        65,
        err_has="defualt: no such queue; did you mean 'default'?",
    )
    expect("run: no queue", run(["run", "-Q", "defualt", "true"]), 125, err_has="did you mean 'default'?")
    expect(
        "file: no queue",
        run(["submit", "-Q", "defualt", "--stream=-"], stdin='{"argv":["true"]}\n'),
        65,
        err_has="defualt: no such queue; did you mean 'default'?",
    )
    expect("no tree", run(["submit", "true"], more={"/zkq": None}), 78)
    expect("too large", run(["submit", "-i", "-", "true"], stdin="x" * 70000), 65)
    done = run(["submit", "--json", "true"])
    expect("json", done, 0)
    answer = json.loads(done.stdout)
    if answer["schema"] != "zkq.task.submit/1" or answer["items"] != [
        {"id": "default.1.tok000000001", "existed": False, "index": 0}
    ]:
        failures.append("submit --json: %s" % answer)
    done = run(["submit", "--json", "true"], "task.submit.each=EUNKNOWN")
    expect("json error", done, 75)
    answer = json.loads(done.stdout)
    if (
        answer["schema"] != "zkq.error/1"
        or answer["error"]["code"] != "OutcomeUnknown"
        or answer["error"]["exit"] != 75
        or answer["error"]["retry_safe"]
        or answer["error"]["id"] != "default.1.tok000000001"
    ):
        failures.append("submit --json with an error: %s" % answer)


def files():
    line = '{"argv":["true"]}\n'
    ids = "".join("default.1.tok%09d\n" % i for i in range(1, 1301))
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "tasks")

        def write(text):
            with open(path, "wb") as file:
                file.write(text.encode() if isinstance(text, str) else text)

        write(line * 1300)
        expect("file", run(["submit", "--stream", path]), 0, out=ids, err_has="zkq submit: 1,300 tasks accepted in ")
        with open(path, "rb") as file:
            done = run(["submit", "--stream=-"], stdin=file)
        expect("file as stdin", done, 0, out=ids)
        with open(path, "rb", buffering=0) as file:
            file.seek(len(line) * 1299)
            expect(
                "the rest of a file as stdin", run(["submit", "--stream=-"], stdin=file), 0, err_has=" 1 task accepted"
            )
        write(line + "\n  \n" + line.strip())
        expect("empty lines, no last newline", run(["submit", "--stream", path]), 0, err_has="2 tasks accepted")
        write(line * 1300)
        write(line * 4000)
        done = run(["submit", "--stream", path], "task.submit.each=EFULL from=601")
        expect(
            "full on the way",
            done,
            75,
            err_has=["lines 601-1000: not accepted: the queue is full", "600 tasks accepted"],
        )
        totals = re.search(rb"; ([\d,]+) not accepted, 0 unknown; nothing after line (\d+) was sent", done.stderr)
        if not totals or 600 + int(totals[1].replace(b",", b"")) != int(totals[2]):
            failures.append("full on the way: wrong totals: %r" % done.stderr)
        write(line * 1000)
        if done.stdout.decode() != "".join("default.1.tok%09d\n" % i for i in range(1, 601)):
            failures.append("full on the way: other ids than those accepted")
        expect(
            "unreachable on the way",
            run(["submit", "--stream", path], "task.submit.each=EUNREACHABLE from=601"),
            75,
            err_has=["600 tasks accepted", "400 not accepted"],
        )
        expect(
            "unreachable from the first",
            run(["submit", "--stream", path], "task.submit.each=EUNREACHABLE"),
            69,
            err_has="0 tasks accepted",
        )
        write(line * 1300)
        expect(
            "unknown on the way",
            run(["submit", "--stream", path], "task.submit.each=EUNKNOWN from=1300"),
            75,
            err_has=["line 1300: outcome unknown", "1,299 tasks accepted", "1 unknown"],
        )
        done = run(["submit", "--json", "--stream", path])
        lines = [json.loads(text) for text in done.stdout.splitlines()]
        if (
            len(lines) != 1300
            or lines[7]
            != {
                "schema": "zkq.task.submit.item/1",
                "index": 7,
                "line": 8,
                "id": "default.1.tok000000008",
                "existed": False,
            }
            or lines[-1]["index"] != 1299
        ):
            failures.append("submit --json --stream: %s" % lines[:2])
        expect("empty file", run(["submit", "--stream", "/dev/null"]), 0, out="", err_has="0 tasks accepted")
        expect("directory", run(["submit", "--stream", folder]), 74, err_has="cannot read")
    expect("stream", run(["submit", "--stream=-"], stdin=line * 1300), 0, out=ids)
    expect(
        "bad line in a stream",
        run(["submit", "--stream=-"], stdin=line * 700 + "{}\n" + line),
        65,
        err_has=[
            "standard input, line 701: argv: missing",
            "700 tasks accepted",
            "; nothing after line 700 was sent\n",
        ],
    )
    expect(
        "bad first line in a stream",
        run(["submit", "--stream=-"], stdin="{}\n" + line),
        65,
        err_has=["0 tasks accepted", "; nothing was sent\n"],
    )
    # A stream that breaks: the lines before it are sent, so it is not safe to repeat; without any it is.
    for text, accepted, safe in ((line * 2, 2, False), ("", 0, True)):
        master, slave = pty.openpty()
        os.write(slave, text.encode())
        os.close(slave)
        done = run(["submit", "--json", "--stream=-"], stdin=master)
        os.close(master)
        expect("stream that breaks", done, 74, err_has=["cannot read standard input", "%d tasks accepted" % accepted])
        answers = [json.loads(text) for text in done.stdout.splitlines()]
        if [answer["error"]["retry_safe"] for answer in answers if "error" in answer] != [safe] or len(
            answers
        ) != accepted + 1:
            failures.append("stream that breaks behind %d lines: %s" % (accepted, answers))
    # What a slow writer has written is sent before it goes on.
    with start(["submit", "--stream=-"], Tree(CLUSTER), subprocess.PIPE) as slow:
        slow.stdin.write(line.encode())
        slow.stdin.flush()
        ready, _, _ = select.select([slow.stdout], [], [], 60)
        slow.stdin.close()
        slow.wait(60)
        if not ready:
            failures.append("slow writer: its line was not sent")


def as_task():
    rows = [
        ("aaa", 0, ""),
        ("bbb", 2, "(frame.sh): FAILED: exit 2: no such table: users\n"),
        ("ccc", 137, "FAILED: signal 9 (Killed)"),
        ("ddd", 143, "time limit"),
        ("eee", 125, "CANCELLED"),
        ("fff", 125, "LOST"),
        ("ggg", 125, "FAILED: crash limit"),
        ("jjj", 143, "TIMEOUT"),
        ("lll", 127, "exit 127, spawn"),
        ("zzz", 125, "no such task"),
    ]
    for token, code, err in rows:
        done = run(["wait", "default.1." + token * 4])
        expect("wait " + token, done, code, out="", err_has=err)
        if not err and done.stderr:
            failures.append("wait %s: talks without need: %r" % (token, done.stderr))
    for command, inject, safe in (
        (["submit", "-w"], "task.wait=ETIMEOUT", False),
        (["submit", "-w"], "task.wait=EUNREACHABLE", False),
        (["run"], "task.output=ETIMEOUT", False),
        (["submit", "-w", "--idempotency-key=k"], "task.wait=ETIMEOUT", True),
    ):
        done = run([*command, "--json", "x"], inject)
        error = json.loads(done.stdout.splitlines()[-1])["error"]
        if error["retry_safe"] != safe:
            failures.append("%s, %s: %s" % (command, inject, error))
    reason = "default.1.%s: waiting because no worker is suitable: "
    for arguments, token in (
        (["run", "--where=none", "x"], "tok000000001"),
        (["submit", "-w", "--where=none", "x"], "tok000000001"),
        (["wait", "default.1.iiiiiiiiiiii"], "i" * 12),
    ):
        content = {"leaders": 1, "needs": {"where": "none"}}
        with start([arguments[0], "--quiet", *arguments[1:]], Tree(CLUSTER, **content)) as piped:
            text = on_terminal(arguments, columns=200, until=": waiting because no worker is suitable: ", **content)
            first_line = piped.stderr.readline().decode()
            piped.kill()
            if ": waiting because no worker is suitable: " not in first_line:
                failures.append("%s: --quiet hides that no worker fits: %r" % (arguments, first_line))
        if text.count(reason % token) != 1:
            failures.append("%s: the reason for waiting is not shown once: %r" % (arguments, text))
    expect("submit -w: the task is gone", run(["submit", "-w", "x"], "task.wait=ENOENT"), 125, err_has="not found")
    expect("run: unknown", run(["run", "x"], "task.submit.each=EUNKNOWN"), 125, err_has="outcome unknown")
    expect(
        "run: time is over",
        run(["run", "--timeout=60s", "x"], "task.output=ETIMEOUT"),
        124,
        err_has="the task continues",
    )
    for words, method in ((["run"], "task.output"), (["submit", "-w"], "task.wait")):
        expect(
            "%s: time is over in an outage" % words[0],
            run([*words, "--timeout=60s", "x"], method + "=EUNREACHABLE"),
            124,
            err_has="the cluster is unreachable; the task continues",
        )
    expect(
        "submit -w: broken",
        run(["submit", "-w", "x"], "task.wait=ENOAUTH"),
        125,
        out="default.1.tok000000001\n",
        err_has="not allowed",
    )


def interrupted():
    """A task whose cancel nobody fulfils is not waited for without end; a second signal does not even wait so long."""

    def interrupt(signals, code):
        with start(["run", "--kill-grace=0", "x"], Tree(CLUSTER)) as one:
            one.stderr.readline()
            CLUSTER.wait(lambda: handles_sigterm(one.pid), 60, "zkq run handles SIGTERM")
            one.terminate()
            first = one.stderr.readline()
            if signals == 2:
                one.terminate()
            rest = one.stderr.read()
            done = subprocess.CompletedProcess([], one.wait(60), b"", first + rest)
            expect(
                "run, %d signals" % signals,
                done,
                code,
                err_has=["cancelling the task", "has not ended", "zkq cancel default."],
            )

    with concurrent.futures.ThreadPoolExecutor() as pool:  # Each case waits for the default timeout.
        list(pool.map(interrupt, (1, 2), (125, 143)))


def waiting():
    ids = "default.1.aaaaaaaaaaaa\ndefault.1.bbbbbbbbbbbb\n\n"
    expect(
        "wait: one of two failed",
        run(["wait", "-"], stdin=ids),
        2,
        out="",
        err="zkq wait: default.1.bbbbbbbbbbbb (frame.sh): FAILED: exit 2: no such table: users\n"
        "zkq wait: 1 of 2 tasks did not succeed\n",
    )
    expect("wait -q", run(["wait", "-q", "-"], stdin=ids), 2, out="", err="")
    expect("wait --name: failed before", run(["wait", "--name=frame.sh"]), 2, err_has="1 of 2 tasks did not succeed")
    tree = Tree(CLUSTER)
    expect("retry", run(["retry", "default.1.bbbbbbbbbbbb"], tree=tree), 0)
    done = run(["wait", "--name=frame.sh", "--timeout=3s"], "connect=1", tree=tree)
    if done.returncode in (0, 2) or b"FAILED" in done.stderr:
        failures.append("wait --name: counts a failure that was retried: %r" % done.stderr)
    expect("wait --name: done before", run(["wait", "--name=inbox"]), 0, err="")
    many = "\n".join("default.1.f%011d|x|failed|3|||" % i for i in range(25))
    done = run(["wait", "-Q", "default"], tasks=many)
    expect("wait -Q: failed before", done, 3, err_has="25 of 25 tasks did not succeed; use --verbose")
    if done.stderr.count(b"FAILED") != 20:
        failures.append("wait -Q: does not list 20 failures: %r" % done.stderr)
    expect(
        "wait --since",
        run(["wait", "-Q", "default", "--since=2026-11-21"], tasks=many),
        0,
        err="zkq wait: no task matches\n",
    )
    for option in ("--user=typo", "--worker=typo"):
        expect("wait " + option, run(["wait", option]), 125, err_has="no task matches")
    expect(
        "wait: they fail alike",
        run(["wait", "default.1.bbbbbbbbbbbb", "default.1.bbbbbbbbbbbb", "default.1.aaaaaaaaaaaa"]),
        2,
    )
    expect("wait: they differ", run(["wait", "default.1.bbbbbbbbbbbb", "default.1.cccccccccccc"]), 1)
    expect(
        "wait: one is gone",
        run(["wait", "default.1.bbbbbbbbbbbb", "default.1.zzzzzzzzzzzz"]),
        125,
        err_has="default.1.zzzzzzzzzzzz: no such task",
    )
    conf = CLUSTER.folder + "/zkq.conf"
    open(conf, "w", encoding="ascii").close()
    for command, code in (("wait", 125), ("show", 77), ("results", 77), ("status", 77)):
        expect(
            command + ": not allowed",
            run([command, "default.1.zzzzzzzzzzzz"], locked=["/zkq"], env={"ZKQ_CONFIG": conf}),
            code,
            err_has=[
                "zkq %s: not allowed: no key in " % command,
                ": copy the file from a machine that has it, or specify it with --auth-file\n",
            ],
        )
        expect(
            command + ": no tree",
            run([command, "default.1.zzzzzzzzzzzz"], more={"/zkq": None}),
            125 if code == 125 else 78,
            err="zkq %s: no zkq tree here: create it with zkq admin init --zk HOSTS\n" % command,
        )
    expect("wait --json: signal", run(["wait", "--json", "default.1.cccccccccccc"]), 137, out_has='"signal":9')
    expect(
        "show --json: signal", run(["show", "--json", "default.1.cccccccccccc"]), 0, out_has='"exit":null,"signal":9'
    )
    expect(
        "wait --any",
        run(["wait", "--any", "default.1.hhhhhhhhhhhh", "default.1.aaaaaaaaaaaa", "default.1.bbbbbbbbbbbb"]),
        0,
    )
    expect(
        "wait: time is over",
        run(["wait", "--timeout=3s", "default.1.aaaaaaaaaaaa", "default.1.hhhhhhhhhhhh"], "connect=1"),
        124,
        err_has="1 of 2 ended; the other tasks continue",
    )
    for words in (
        ["wait"],
        ["wait", "default.1.aaaaaaaaaaaa"],
        ["results"],
        ["show"],
        ["explain"],
        ["logs"],
        ["status"],
        ["cancel"],
        ["hold"],
        ["retry"],
        ["dismiss"],
    ):
        expect(
            "%s: no ids come" % words,
            run([*words, "-"], tree=tree, stdin="\n"),
            125 if "wait" in words else 1,
            out="",
            err_has="standard input contains no task id",
        )
    expect(
        "wait --progress",
        run(["wait", "--progress", "-"], stdin=ids),
        2,
        out="",
        err_has=["     2/2  100 %   done 1   failed 1   lost 0   "],
    )
    lines = [json.loads(text) for text in run(["wait", "--json", "-"], stdin=ids).stdout.splitlines()]
    if (
        [line["exit"] for line in lines] != [0, 2]
        or lines[0]["schema"] != "zkq.task.wait.item/1"
        or lines[0]["signal"] is not None
    ):
        failures.append("wait --json: %s" % lines)


def cancelling():
    expect(
        "cancel: ended",
        run(["cancel", "default.1.bbbbbbbbbbbb"]),
        1,
        out="default.1.bbbbbbbbbbbb  already FAILED (exit 2)\n",
    )
    expect(
        "cancel: no dispatcher",
        run(["cancel", "default.1.iiiiiiiiiiii"]),
        75,
        out="default.1.iiiiiiiiiiii  requested; takes effect when a dispatcher is back\n",
    )
    expect(
        "cancel --no-wait",
        run(["cancel", "--no-wait", "default.1.iiiiiiiiiiii"]),
        0,
        out="default.1.iiiiiiiiiiii  requested\n",
    )
    expect(
        "cancel --no-wait: ended",
        run(["cancel", "--no-wait", "default.1.bbbbbbbbbbbb"]),
        1,
        out="default.1.bbbbbbbbbbbb  already FAILED (exit 2)\n",
    )
    expect("cancel: unknown", run(["cancel", "default.1.zzzzzzzzzzzz"]), 1, out="", err_has="no such task")
    expect(
        "cancel: a mixture",
        run(["cancel", "default.1.zzzzzzzzzzzz", "default.1.iiiiiiiiiiii", "default.1.eeeeeeeeeeee"]),
        75,
    )
    for error, message in (("EUNKNOWN", "outcome unknown"), ("EUNREACHABLE", "nothing was sent")):
        expect(
            "cancel: connection lost",
            run(
                ["cancel", "default.1.bbbbbbbbbbbb", "default.1.iiiiiiiiiiii", "default.1.hhhhhhhhhhhh"],
                "task.cancel.each=%s from=3" % error,
            ),
            75,
            out_has=[
                "default.1.bbbbbbbbbbbb  already FAILED (exit 2)\n",
                message,
                "default.1.iiiiiiiiiiii  requested; takes effect when a dispatcher is back\n",
            ],
            err="zkq cancel: 1 of 3 not requested: no answer from ZooKeeper; run the command again\n",
        )
    expect("cancel: nothing was sent", run(["cancel", "default.1.bbbbbbbbbbbb"], "task.cancel.each=EUNREACHABLE"), 69)
    for words in (["--name=run"], ["-Q", "default", "-s", "RUNNING"]):
        expect(
            "cancel %s" % words,
            run(["cancel", *words]),
            75,
            out="default.1.hhhhhhhhhhhh  requested; takes effect when a dispatcher is back\n",
        )
    expect(
        "cancel: none is chosen",
        run(["cancel", "--state=held", "--queue=default"]),
        1,
        out="",
        err="zkq cancel: no task matches\n",
    )
    for words in (
        ["hold"],
        ["release"],
        ["update", "-p9"],
        ["migrate", "--anywhere"],
        ["logs"],
        ["retry", "--failed"],
        ["wait"],
    ):
        expect(
            "%s: no such name" % words,
            run([*words, "--name=typo"]),
            125 if words == ["wait"] else 1,
            err_has="no task matches",
        )
    for words in (["retry", "--failed"], ["dismiss", "--failed", "--yes"]):
        expect("%s: no such name" % words, run([*words, "--name=typo"]), 1, err_has="no task matches")
        expect("%s: no such schedule" % words, run([*words, "--schedule=typo"]), 1, err_has="no task matches")
    tree, requests = Tree(CLUSTER, task={"by": "anna@desk3"}), QUEUE + "/requests"
    for user in ("anna", "anna@desk3"):
        expect(
            "cancel --dry-run",
            run(["cancel", "--dry-run", "-u", user], tree=tree),
            0,
            err="",
            out_has=[
                "default.1.hhhhhhhhhhhh  would be cancelled: run, RUNNING\n",
                "default.1.iiiiiiiiiiii  would be cancelled: wait, WAITING\n",
            ],
        )
    for words in (["--user=ann"], ["--user=anna@desk"], ["--user=bert", "default.1.hhhhhhhhhhhh"]):
        expect("cancel: another user", run(["cancel", *words], tree=tree), 1, err_has="no task matches")
    expect(
        "cancel: not confirmed",
        run(["cancel", "-Qdefault"], tree=tree, columns=80, stdin="\n"),
        1,
        out_has=["Cancel 2 tasks (1 running) of any user?", "no task was cancelled"],
    )
    if CLUSTER.client.get_children(tree.chroot + requests):
        failures.append("cancel: wrote a request in a dry run or without confirmation")
    for words, typed in ((["-Qdefault"], "y\n"), (["-Qdefault", "--yes"], ""), (["default.1.hhhhhhhhhhhh"], "")):
        expect(
            "cancel %s on a terminal" % words,
            run(["cancel", *words], tree=tree, columns=80, stdin=typed),
            75,
            out_has="default.1.hhhhhhhhhhhh  requested",
        )
    expect("cancel: no such queue", run(["cancel", "--queue=other"]), 65, out="", err_has="other: no such queue")
    expect(
        "cancel: named and chosen",
        run(
            [
                "cancel",
                "--name=iii",
                "--state=waiting",
                "default.1.iiiiiiiiiiii",
                "default.1.hhhhhhhhhhhh",
                "default.1.zzzzzzzzzzzz",
            ]
        ),
        1,
        out="",
        err="zkq cancel: default.1.zzzzzzzzzzzz: no such task, or its result was removed by retention\n",
    )
    batch = "\ndefault.1.nnnnnnnnnnnnx0|x|failed|2|||\ndefault.1.nnnnnnnnnnnnx1|x|cancelled||||"
    expect(
        "cancel: several",
        run(
            [
                "cancel",
                "default.1.aaaaaaaaaaaa",
                "default.1.nnnnnnnnnnnnx0",
                "default.1.nnnnnnnnnnnnx1",
                "default.1.cccccccccccc",
            ],
            tasks=TASKS + batch,
        ),
        1,
        out="default.1.aaaaaaaaaaaa  already DONE (exit 0)\ndefault.1.nnnnnnnnnnnnx0  already FAILED (exit 2)\n"
        "default.1.nnnnnnnnnnnnx1  already CANCELLED\n"
        "default.1.cccccccccccc  already FAILED (signal 9 (Killed))\n",
    )
    expect("cancel: not allowed", run(["cancel", "default.1.eeeeeeeeeeee"], "task.cancel=ENOAUTH"), 77)


def changing():
    led = with_dispatcher(pause={})
    expect(
        "update",
        run(["update", "-p9", "default.1.iiiiiiiiiiii"], tree=led),
        0,
        out="default.1.iiiiiiiiiiii  changed\n",
        err="",
    )
    expect(
        "update: limit",
        run(["update", "--time-limit=0", "default.1.iiiiiiiiiiii"], tree=led),
        0,
        out="default.1.iiiiiiiiiiii  changed\n",
    )
    expect("update: priority", run(["show", "default.1.iiiiiiiiiiii"], tree=led), 0, out_has="priority 9\n")
    expect(
        "update: runs",
        run(["update", "-p9", "default.1.hhhhhhhhhhhh"], tree=led),
        1,
        out="",
        err_has="not changed: already assigned to a worker",
    )
    expect(
        "update: invalid task",
        run(["update", "-t1s", "default.1.iiiiiiiiiiii"], "task.update.each=EINVAL", led),
        65,
        out="",
        err_has="default.1.iiiiiiiiiiii: ",
    )
    expect(
        "update: ended", run(["update", "-p9", "default.1.bbbbbbbbbbbb"]), 1, out="", err_has="already FAILED (exit 2)"
    )
    expect("update: unknown", run(["update", "-p9", "default.1.zzzzzzzzzzzz"]), 1, out="", err_has="no such task")
    expect(
        "update: no dispatcher",
        run(["update", "-p9", "default.1.iiiiiiiiiiii"]),
        75,
        out="default.1.iiiiiiiiiiii  requested; takes effect when a dispatcher is back, if it is still waiting\n",
    )
    expect("update: not allowed", run(["update", "-p9", "default.1.iiiiiiiiiiii"], "task.update=ENOAUTH"), 77)
    done = run(["update", "-p9", "--json", "default.1.iiiiiiiiiiii", "default.1.hhhhhhhhhhhh"], tree=led)
    items = json.loads(done.stdout)["items"]
    if (
        done.returncode != 1
        or not items[0]["changed"]
        or items[1]["changed"]
        or items[1]["error"]["code"] != "NotWaiting"
    ):
        failures.append("update --json: %s" % items)
    expect(
        "hold",
        run(["hold", "--reason=budget", "default.1.iiiiiiiiiiii"], tree=led),
        0,
        out="default.1.iiiiiiiiiiii  held\n",
        err="",
    )
    expect(
        "hold: runs",
        run(["hold", "default.1.hhhhhhhhhhhh"], tree=led),
        1,
        out="",
        err_has="already running; it will be held if it is requeued",
    )
    expect("hold: ended", run(["hold", "default.1.bbbbbbbbbbbb"]), 1, out="", err_has="already FAILED (exit 2)")
    expect("hold: unknown", run(["hold", "default.1.zzzzzzzzzzzz"]), 1, out="", err_has="no such task")
    expect("hold: not allowed", run(["hold", "default.1.iiiiiiiiiiii"], "task.hold=ENOAUTH"), 77)
    expect(
        "migrate",
        run(["migrate", "--to=w1", "default.1.iiiiiiiiiiii"], tree=led),
        0,
        out="default.1.iiiiiiiiiiii  will move to w1\n",
    )
    expect(
        "migrate: in vain",
        run(["migrate", "--to=w1", "default.1.iiiiiiiiiiii"], needs={"resources": {"gpu": 3}}, leaders=1),
        1,
        out="",
        err="zkq migrate: default.1.iiiiiiiiiiii: worker w1 can never run this task: gpu: has 2, needs 3\n",
    )
    answer = run(["migrate", "--json", "--to=w1", "default.1.iiiiiiiiiiii"], needs={"resources": {"gpu": 3}}, leaders=1)
    if (
        answer.returncode != 1
        or json.loads(answer.stdout)["items"][0]["requested"]
        or "gpu" not in json.loads(answer.stdout)["items"][0]["error"]["message"]
    ):
        failures.append("migrate --json: in vain: %r" % answer.stdout)
    expect(
        "migrate: some",
        run(["migrate", "--to=w1", "default.1.zzzzzzzzzzzz", "default.1.iiiiiiiiiiii"], tree=led),
        1,
        out="default.1.iiiiiiiiiiii  will move to w1\n",
        err_has="default.1.zzzzzzzzzzzz: no such task",
    )
    expect(
        "migrate: back",
        run(["migrate", "--anywhere", "default.1.iiiiiiiiiiii"], tree=led),
        0,
        out="default.1.iiiiiiiiiiii  may run anywhere\n",
        err="",
    )
    expect(
        "migrate: none",
        run(["migrate", "--anywhere", "default.1.iiiiiiiiiiii"]),
        0,
        out="default.1.iiiiiiiiiiii  was not bound to a worker\n",
    )
    for name in ("", "a.b", "-x", "../w", "x" * 65):
        expect(
            "migrate: to " + name,
            run(["migrate", "--to=" + name, "default.1.iiiiiiiiiiii"]),
            64,
            err_has="expected at most 64 letters",
        )
    expect(
        "migrate: ended",
        run(["migrate", "--to=w1", "default.1.bbbbbbbbbbbb"]),
        1,
        out="",
        err_has="already FAILED (exit 2)",
    )
    expect(
        "release",
        run(["release", "default.1.iiiiiiiiiiii", "default.1.hhhhhhhhhhhh"], tree=led),
        0,
        out="default.1.iiiiiiiiiiii  released\ndefault.1.hhhhhhhhhhhh  released\n",
    )
    expect(
        "release: was not held",
        run(["release", "default.1.iiiiiiiiiiii"], tree=led),
        0,
        out="default.1.iiiiiiiiiiii  was not held\n",
        err="",
    )
    expect("release: quiet", run(["release", "-q", "default.1.iiiiiiiiiiii"], tree=led), 0, out="", err="")
    expect("release: ended", run(["release", "default.1.bbbbbbbbbbbb"]), 1, out="", err_has="already FAILED (exit 2)")
    done = run(["hold", "--json", "default.1.iiiiiiiiiiii", "default.1.hhhhhhhhhhhh"], tree=led)
    items = json.loads(done.stdout)["items"]
    if done.returncode != 1 or not items[0]["held"] or items[1]["held"] or items[1]["error"]["code"] != "NotWaiting":
        failures.append("hold --json: %s" % items)


def retrying():
    expect("retry", run(["retry", "default.1.bbbbbbbbbbbb"]), 0, out="default.1.tok000000001\n", err="")
    expect(
        "retry: many",
        run(["retry", "-"], stdin="default.1.bbbbbbbbbbbb\ndefault.1.cccccccccccc\n"),
        0,
        out="default.1.tok000000001\ndefault.1.tok000000002\n",
        err_has="2 retried",
    )
    expect("retry: runs", run(["retry", "default.1.hhhhhhhhhhhh"]), 1, out="", err_has="not retried: it has not ended")
    expect(
        "retry: done",
        run(["retry", "default.1.aaaaaaaaaaaa"], tasks="default.1.aaaaaaaaaaaa|x|done|0|||"),
        1,
        out="",
        err_has="not retried: it succeeded",
    )
    expect("retry: unknown", run(["retry", "default.1.zzzzzzzzzzzz"]), 1, out="", err_has="no such task")
    tree = Tree(CLUSTER)
    expect("retry: first", run(["retry", "default.1.bbbbbbbbbbbb"], tree=tree), 0)
    expect(
        "retry: before",
        run(["retry", "default.1.bbbbbbbbbbbb"], tree=tree),
        1,
        out="",
        err="zkq retry: default.1.bbbbbbbbbbbb: already retried as default.1.tok000000001; use --again "
        "to retry it once more\n",
    )
    expect(
        "retry: again",
        run(["retry", "--again", "default.1.bbbbbbbbbbbb"], tree=tree),
        0,
        out="default.1.tok000000002\n",
        err="",
    )
    expect(
        "retry: outcome unknown",
        run(["retry", "default.1.bbbbbbbbbbbb"], "task.retry.each=EUNKNOWN"),
        75,
        out="",
        err_has="outcome unknown",
    )
    expect(
        "retry: unreachable",
        run(["retry", "default.1.bbbbbbbbbbbb"], "task.retry.each=EUNREACHABLE"),
        69,
        out="",
        err_has="not retried",
    )
    expect(
        "retry: unreachable on the way",
        run(["retry", "default.1.bbbbbbbbbbbb", "default.1.cccccccccccc"], "task.retry.each=EUNREACHABLE from=2"),
        75,
        out="default.1.tok000000001\n",
        err_has="default.1.cccccccccccc: not retried",
    )
    expect(
        "retry: full",
        run(["retry", "default.1.bbbbbbbbbbbb"], "task.retry.each=EFULL"),
        75,
        out="",
        err_has="not retried",
    )
    expect(
        "retry: not allowed",
        run(["retry", "default.1.bbbbbbbbbbbb"], "task.retry.each=ENOAUTH"),
        77,
        out="",
        err_has="not allowed",
    )
    tree = Tree(CLUSTER)
    expect(
        "retry --failed",
        run(["retry", "--failed"], tree=tree),
        0,
        out_has="default.1.tok000000001\n",
        err_has=" retried",
    )
    expect(
        "retry --failed: before", run(["retry", "--failed"], tree=tree), 0, out="", err_has="had already been retried"
    )
    expect("retry -Q", run(["retry", "-Q", "default"]), 0, out_has="default.1.tok000000001\n", err_has=" retried")
    expect("retry -Q: no queue", run(["retry", "-Q", "other"]), 65, err_has="other: no such queue")
    done = run(["retry", "--json", "default.1.bbbbbbbbbbbb", "default.1.hhhhhhhhhhhh"])
    items = json.loads(done.stdout)["items"]
    if (
        done.returncode != 1
        or items[0]["retried_as"] != "default.1.tok000000001"
        or items[1]["error"]["code"] != "NotEnded"
    ):
        failures.append("retry --json: %s" % items)
    crashed = "default.1.gggggggggggg"
    expect("status: crash limit", run(["status", "--failed"]), 0, out_has=[crashed, "crash limit"], err="")
    expect(
        "status: no retries left",
        run(["status", "--failed"], tasks=crashed + "|bad|failed|3||retries used up|"),
        0,
        out_has="exit 3, retries used up",
    )
    expect("retry after the crash limit", run(["retry", crashed]), 0, out="default.1.tok000000001\n", err="")
    one = crashed + "|bad|failed|||crash limit|"
    for words in ([crashed], ["--failed", "--yes"], ["-Qdefault", "--yes"]):
        expect("dismiss %s" % words, run(["dismiss", *words], tasks=one), 0, out=crashed + "  dismissed\n", err="")
    for typed, code, out in (("\n", 1, "nothing was dismissed"), ("y\n", 0, crashed + "  dismissed")):
        expect(
            "dismiss on a terminal", run(["dismiss", "--failed"], tasks=one, columns=80, stdin=typed), code, out_has=out
        )
    for token, text in ("a", "nothing to dismiss: DONE"), ("i", "it has not ended"), ("z", "no such task"):
        expect("dismiss: " + text, run(["dismiss", "default.1." + token * 12]), 1, out="", err_has=text)
    done = run(["dismiss", "--json", crashed, "default.1.aaaaaaaaaaaa"])
    items = sorted(json.loads(done.stdout)["items"], key=lambda item: item["id"], reverse=True)
    if (
        done.returncode != 1
        or not items[0]["dismissed"]
        or items[1]["dismissed"]
        or items[1]["error"]["code"] != "Ended"
    ):
        failures.append("dismiss --json: %s" % items)
    done = run(["cancel", "--json", "default.1.bbbbbbbbbbbb", "default.1.iiiiiiiiiiii"])
    items = json.loads(done.stdout)["items"]
    if items[0]["cancelled"] or items[0]["task"]["exit"] != 2 or not items[1]["requested"]:
        failures.append("cancel --json: %s" % items)


def listing():
    expect(
        "results",
        run(
            ["results", "-"],
            stdin="default.1.bbbbbbbbbbbb\ndefault.1.aaaaaaaaaaaa\ndefault.1.cccccccccccc\n" "default.1.kkkkkkkkkkkk\n",
        ),
        0,
        err="",
        out="id,name,state,exit,seconds,tail,orphans_killed,given_up\n"
        "default.1.bbbbbbbbbbbb,frame.sh,failed,2,1.500,no such table: users,,\n"
        "default.1.aaaaaaaaaaaa,frame.sh,done,0,1.500, all is well,,\n"
        "default.1.cccccccccccc,sleep,failed,137,1.500,,,\n"
        'default.1.kkkkkkkkkkkk,e\x1b[2Jvil\u202e,done,0,1.500,"a ""q"", b\x1b]0;x\x07",,\n',
    )
    for command, text in (("results", "all is well,true,\n"), ("status", "(exit 0, orphaned processes killed)")):
        expect(
            command + ": orphans",
            run([command, "default.1.aaaaaaaaaaaa"], result={"orphans_killed": True}),
            0,
            out_has=text,
        )
    expect(
        "results: not ended",
        run(["results", "--no-header", "default.1.hhhhhhhhhhhh"]),
        1,
        out="default.1.hhhhhhhhhhhh,run,running,,,,,\n",
    )
    expect(
        "results: unknown",
        run(["results", "--no-header", "default.1.zzzzzzzzzzzz", "default.1.aaaaaaaaaaaa"]),
        1,
        out="default.1.zzzzzzzzzzzz,,unknown,,,,,\ndefault.1.aaaaaaaaaaaa,frame.sh,done,0,1.500, all is well,,\n",
        err_has="no such task",
    )
    lines = [
        json.loads(text)
        for text in run(["results", "--json", "default.1.bbbbbbbbbbbb", "default.1.zzzzzzzzzzzz"]).stdout.splitlines()
    ]
    if lines[0]["exit"] != 2 or lines[1]["error"]["code"] != "NotFound":
        failures.append("results --json: %s" % lines)
    many_ids = ["default.1.aaaaaaaaaaaa", "default.1.bbbbbbbbbbbb"] * 600
    done = run(["results", "--no-header", "-"], stdin="\n".join(many_ids))
    if [text.split(",")[0] for text in done.stdout.decode().splitlines()] != many_ids:
        failures.append("results: not in the order given")

    done = run(["status"], leaders=1, lost=True, needs={"where": "none"})
    expect(
        "status",
        done,
        0,
        err="",
        out_has=[
            "ID ",
            "default.1.hhhhhhhhhhhh  run ",
            "RUNNING",
            "WAITING",
            "no worker is suitable",
            "1 waiting, 1 running, 11 results kept.\nLeader d1, 1 worker (0 draining, 1 lost).\n",
        ],
    )
    if b"default.1.aaaaaaaaaaaa" in done.stdout:
        failures.append("status: shows ended tasks")
    one = "default.1.aaaaaaaaaaaa|x|done|0|||"
    expect("status: one", run(["status"], leaders=1, tasks=one), 0, out_has=" 1 result kept.\nLeader d1")
    expect("queue show: one", run(["queue", "show", "default"], tasks=one), 0, out_has="Ended     1 result\n")
    expect("status without a dispatcher", run(["status"]), 0, out_has="No leader: no dispatcher is up")
    expect("status -a", run(["status", "-a"]), 0, out_has=["default.1.aaaaaaaaaaaa", "exit 2: no such table: users"])
    expect("status, harmless", run(["status", "-a", "--color=never"]), 0, out_has="e\\x1b[2Jvil\\xe2\\x80\\xae")
    done = run(["status", "-a", "--no-header"], tasks="default.1.eeeeeeeeeeee|euro|failed|1|||" + 100 * "\u20ac")
    expect("status, cut between characters", done, 0, out_has="exit 1: " + 60 * "\u20ac")
    if b"\\x" in done.stdout:
        failures.append("status cuts a character: %r" % done.stdout)
    for word, tokens in ("success", "a"), ("failed", "befgj"), ("running", "hi"):
        for token in tokens:
            expect("status --outcome", run(["status", "--outcome", "default.1." + token * 12]), 0, out=word + "\n")
    expect(
        "status --outcome: unknown",
        run(["status", "--outcome", "default.1.zzzzzzzzzzzz"]),
        1,
        out="",
        err_has="no such task",
    )
    expect("status --outcome: no id", run(["status", "--outcome"]), 64, out="", err_has="exactly one id")
    expect(
        "status --failed",
        run(["status", "--failed", "-q"]),
        0,
        out_has=["default.1.bbbbbbbbbbbb", "default.1.gggggggggggg"],
    )
    expect(
        "status -s",
        run(["status", "-q", "--no-header", "-s", "LOST,failed", "-a"]),
        0,
        out_has=["default.1.ffffffffffff", "default.1.gggggggggggg"],
    )
    header = ["status", "-q", "--no-header"]

    def shown(title, arguments, tokens):
        done = run(header + arguments)
        expect("status: " + title, done, 0, err="")
        seen = [text.split()[0][-3:] for text in done.stdout.decode().splitlines()]
        if seen != tokens:
            failures.append("status %s: shows %s instead of %s" % (" ".join(arguments), seen, tokens))

    shown("an ended state needs no -a", ["-s", "failed"], ["lll", "ggg", "ccc", "bbb"])
    shown("live and ended", ["-s", "running,done"], ["hhh", "mmm", "kkk", "aaa"])
    shown("live only", ["-s", "Waiting"], ["iii"])
    shown("aliases of states", ["-s", "PENDING,canceled"], ["iii", "eee"])
    expect("status -o json", run(["status", "-o", "json"]), 0, out_has='"schema":"zkq.task.list/1"')
    expect(
        "results --name",
        run(["results", "--no-header", "-oid", "--name=frame.sh"]),
        0,
        out="default.1.aaaaaaaaaaaa\ndefault.1.bbbbbbbbbbbb\n",
    )
    shown("the latest under a limit", ["--failed", "--count=2"], ["lll", "jjj"])
    shown("the latest of a state", ["-s", "failed", "--count=1", "-a"], ["lll"])
    shown("live first under a limit", ["-s", "running,failed", "--count=2"], ["hhh", "lll"])
    shown("all", ["-s", "failed", "--count=0"], ["lll", "ggg", "ccc", "bbb"])
    shown("a name", ["-a", "--name=frame.?h"], ["bbb", "aaa"])
    shown("ids and a name", ["--name=frame*", "default.1.aaaaaaaaaaaa", "default.1.cccccccccccc"], ["aaa"])
    shown(
        "ids and a state",
        ["-s", "failed", "default.1.aaaaaaaaaaaa", "default.1.bbbbbbbbbbbb", "default.1.hhhhhhhhhhhh"],
        ["bbb"],
    )
    shown("ids and --failed", ["--failed", "default.1.aaaaaaaaaaaa", "default.1.cccccccccccc"], ["ccc"])
    shown(
        "ids in their order",
        ["default.1.hhhhhhhhhhhh", "default.1.aaaaaaaaaaaa", "default.1.cccccccccccc"],
        ["hhh", "aaa", "ccc"],
    )
    shown("ids and a worker", ["-W", "w9", "default.1.aaaaaaaaaaaa", "default.1.hhhhhhhhhhhh"], [])
    shown("ids and a queue", ["-Q", "other", "default.1.hhhhhhhhhhhh"], [])
    shown("ids and a limit", ["--count=1", "default.1.aaaaaaaaaaaa", "default.1.hhhhhhhhhhhh"], ["aaa"])
    done = run(["status"], leaders=1, recent=True)
    expect(
        "status: what failed of late",
        done,
        0,
        out_has=["default.1.hhhhhhhhhhhh", "default.1.bbbbbbbbbbbb", ", 7 failed in the last hour, "],
    )
    if b"default.1.aaaaaaaaaaaa" in done.stdout:
        failures.append("status: shows what is done among the failures")
    crowd = "\n".join("default.1.d%011d|x|%s|||" % (i, "done|0" if i % 60 else "failed|1") for i in range(600))
    expect(
        "status: failures in a large batch",
        run(["status"], leaders=1, recent=True, tasks=crowd),
        0,
        out_has=", 10 failed in the last hour, ",
    )
    crowd = "\n".join("default.%d.d%011d|x|done|0|||" % (i, i) for i in range(1, 41))
    failed = crowd.replace("done|0", "failed|1")
    expect(
        "status: failures in many segments",
        run(["status"], leaders=1, recent=True, tasks=failed),
        0,
        out_has=", 40 failed in the last hour, ",
    )
    tree = Tree(CLUSTER, leaders=1, recent=True, tasks=crowd + "\ndefault.1.hhhhhhhhhhhh|run|running||||")
    for segment in (2, 39):  # Neither the number of its segment nor an old live task may hide the newest failure.
        result = dict(
            tree.record(QUEUE + "/done/1/d00000000001"), id="default.%d.nnnnnnnnnnnn" % segment, state="failed", exit=1
        )
        CLUSTER.client.create("%s%s/done/%d/nnnnnnnnnnnn" % (tree.chroot, QUEUE, segment), json.dumps(result).encode())
        CLUSTER.client.create("%s%s/done/%d/nnnnnnnnnnnn.failed" % (tree.chroot, QUEUE, segment))
        tree.tokens.add("nnnnnnnnnnnn")
        expect("status: the newest failure", run(["status"], tree=tree), 0, out_has=result["id"])
    many = "\n".join("default.1.f%011d|x|failed|1|||" % i for i in range(14))
    text = on_terminal(["status"], leaders=1, recent=True, tasks=many)
    if "... and 4 more that failed (--failed shows all)" not in text or ", 14 failed in the last hour, " not in text:
        failures.append("status: more failures than are shown: %r" % text)
    # Limits are for people.
    many = "\n".join("default.1.w%011d|x|waiting||||" % i for i in range(60))
    text = on_terminal(["status"], leaders=1, tasks=many)
    if text.count("\nw0000") != 50 or "... and 10 more (--count=0 shows all)" not in text:
        failures.append("status on a terminal: %r" % text)
    for arguments in (["status"], ["status", "--no-header", "-o", "id"], ["status", "--json"]):
        if run(arguments, tasks=many).stdout.count(b"default.1.w") != 60:
            failures.append("%s: not all 60" % arguments)
    answer = json.loads(run(["status", "--json"], recent=True, tasks=failed).stdout)
    if (answer["failed_last_hour"], answer["unexamined"]) != (40, 0):
        failures.append("status --json: counts failures as %r" % answer)
    expect(
        "status: rows only",
        run(["status", "--no-header", "-o", "id"], leaders=1),
        0,
        err="",
        out="default.1.hhhhhhhhhhhh\ndefault.1.iiiiiiiiiiii\n",
    )
    expect(
        "status: no tasks",
        run(["status"], tasks=""),
        0,
        err="",
        out_has=["No tasks yet. Try: zkq submit", "No task starts without a dispatcher:  zkq-dispatcher --zk HOSTS\n"],
    )
    expect(
        "status: no tasks below another root",
        run(["status", "--root=/other"], tasks="", root="/other"),
        0,
        err="",
        out_has="zkq-dispatcher --zk HOSTS --root /other\n",
    )
    expect(
        "status: no tasks in a queue",
        run(["status", "-Q", "default"], tasks=""),
        0,
        err="",
        out_has=["zkq submit -Q default -- "],
    )
    expect(
        "status: nothing active",
        run(["status"], leaders=1, tasks="default.1.aaaaaaaaaaaa|x|done|0|||"),
        0,
        out_has="To list ended tasks: zkq status --all\n",
    )
    expect("status: no match", run(["status", "--failed"], leaders=1, tasks=""), 0, out_has="No tasks match.\n")
    fields(
        ["status", "--count=1"],
        "exit,ID",
        "EXIT  ID\n   -  default.1.hhhhhhhhhhhh\n",
        "id, name, queue, state, scheduled, try, age, ended, time, cpu, mem, where, worker",
    )
    fields(
        ["status", "default.1.bbbbbbbbbbbb"], "exit,output", "EXIT  OUTPUT\n   2  no such table: users\n", "id, name"
    )
    fields(
        ["results", "default.1.bbbbbbbbbbbb", "default.1.aaaaaaaaaaaa"],
        "name,exit,id",
        "NAME      EXIT  ID\nframe.sh     2  default.1.bbbbbbbbbbbb\n" "frame.sh     0  default.1.aaaaaaaaaaaa\n",
        "id, name",
    )
    expect(
        "results -o: unknown",
        run(["results", "-o", "id,state", "default.1.aaaaaaaaaaaa", "default.1.zzzzzzzzzzzz"]),
        1,
        err_has="zzz: no such task",
        out="ID                      STATE\ndefault.1.aaaaaaaaaaaa  DONE\ndefault.1.zzzzzzzzzzzz  UNKNOWN\n",
    )
    fields(
        ["worker", "list"],
        "claims,name,state",
        "CLAIMS  WORKER  STATE\n     0  w1      up\n     1  w2      lost\n",
        "name, state",
        lost=True,
    )
    fields(
        ["queue", "list"],
        "name,slots,reason",
        "QUEUE    SLOTS  REASON\ndefault    1/4  the queue is paused\n",
        "name, state, waiting",
        pause={},
        leaders=1,
    )
    expect(
        "status -W",
        run(["status", "-W", "w9"]),
        0,
        err="zkq status: no worker w9 is registered now, and no task refers to it\n",
    )
    expect("status --watch: no ids come", run(["status", "--watch", "100ms", "-q", "--no-header", "-"]), 1, out="")
    expect("status --count", run(["status", "--count=1"]), 0, out_has="... and 1 more (--count=0 shows all)")
    for command in ("status", "show", "explain", "results", "logs"):
        expect(command + " -Q", run([command, "-Q", "none"]), 65, err_has="no such queue")
    expect(
        "status ID",
        run(["status", "default.1.bbbbbbbbbbbb", "default.1.zzzzzzzzzzzz"]),
        1,
        out_has="default.1.bbbbbbbbbbbb",
        err_has="default.1.zzzzzzzzzzzz",
    )
    blocked = {QUEUE + "/tasks/1/c.iiiiiiiiiiii.after.default.1.hhhhhhhhhhhh": b""}
    for words, text in (
        (["status"], "must end first: default.1.hhhhhhhhhhhh\n"),
        (["results", "-owhere"], "must end first: default.1.hhhhhhhhhhhh\n"),
        (["status", "--json"], '"after":"default.1.hhhhhhhhhhhh"'),
    ):
        expect(
            "%s of a blocked task" % words,
            run([*words, "default.1.iiiiiiiiiiii"], more=blocked, env={"MALLOC_PERTURB_": "85"}),
            int(words[0] == "results"),
            out_has=text,
        )
    expect("status: no answer", run(["status"], "task.list=ETIMEOUT"), 69, out="")
    expect(
        "results: one may not be read",
        run(["results", "-Q", "default"], locked=[QUEUE + "/done/1/aaaaaaaaaaaa"]),
        1,
        err_has="queue default: not allowed to read done/1/aaaaaaaaaaaa",
    )
    expect(
        "results: none may be read",
        run(["results", "-Q", "default"], locked=[QUEUE + "/done"]),
        77,
        err_has="not allowed",
    )
    done = run(["status", "--json"], locked=[QUEUE])
    expect("status --json: not allowed", done, 77)
    if json.loads(done.stdout)["error"]["code"] != "NotAllowed":
        failures.append("status --json with an error: %r" % done.stdout)
    answer = json.loads(run(["status", "--json"], leaders=1).stdout)
    if answer["leader"] != "d1" or len(answer["items"]) != 2 or answer["items"][0]["state"] != "running":
        failures.append("status --json: %s" % answer)
    if json.loads(run(["status", "--json"]).stdout)["leader"] is not None:
        failures.append("status --json: a leader where there is none")


def showing():
    expect(
        "show",
        run(["show", "default.1.bbbbbbbbbbbb"]),
        0,
        err="",
        out_has=[
            "Task      default.1.bbbbbbbbbbbb  frame.sh  queue default\n",
            "Command   ./frame.sh '1\\xe2\\x80\\xae7'\n",
            "State     FAILED  exit 2  after 1.500 s  on w1  attempt 1\n",
            "Submitted 2026-11-20 07:11:07\n",
            "End of output:\nno such table: users\n",
        ],
    )
    for count, hole in (
        (16, ""),
        (17, "          1 more, whose details are not kept\n"),
        (20, "          4 more, whose details are not kept\n"),
    ):
        listed = "          8  failed  exit 1\n%s          %d  failed  exit 1\n" % (hole, count - 7)
        expect(
            "show: %d attempts" % count,
            run(["show", "default.1.bbbbbbbbbbbb"], result=attempts(count)),
            0,
            out_has=listed,
        )
        item = json.loads(run(["show", "--json", "default.1.bbbbbbbbbbbb"], result=attempts(count)).stdout)["items"][0]
        if item.get("attempts_missing", 0) != count - 16 or len(item["attempts"]) != 16:
            failures.append("show --json: %d attempts: %s" % (count, item))
    payload = '{"argv":["x"],"time_limit":%s,"mode":"non-exclusive","on_lost":null}'
    for limit, text in (("3.0", "3 s"), ("0.25", "0.25 s"), ("7200", "7200 s"), ('"\\u0007"', "\\x07")):
        done = run(["show", "default.1.bbbbbbbbbbbb"], task=json.loads(payload % limit))
        expect(
            "show: limit " + limit, done, 0, out_has="Command   x\nLimit     %s\nMode      non-exclusive\nState " % text
        )
    payload = (
        '{"argv":["x"],"warn_signal":"USR1","warn_before":60.0,"retries":2,'
        '"retry_on":["1-3"],"no_retry_on":["2"],'
        '"retry_delay":5.0,"retry_max_delay":300.0,"on_lost":"hold"}'
    )
    expect(
        "show: treatment",
        run(["show", "default.1.bbbbbbbbbbbb"], task=json.loads(payload)),
        0,
        out_has="Warning   USR1\nWarned    60 s\nRetries   2\nRetry on  1-3\nNot on    2\nDelay     5 s\nMax delay 300 s\n"
        "On loss   hold\n",
    )
    payload = (
        '{"argv":["x"],"cpus":2,"resources":{"gpu":1,"mem":524288000},"where":"ssd","not_on":["w1"],'
        '"spread":{"zone":2},"group":"g","limits":{"db":3},'
        '"policy":"pack","near":"/eu","affinity":"k","preemptible":true,"nice":5,"umask":"027"}'
    )
    expect(
        "show: needs",
        run(["show", "default.1.bbbbbbbbbbbb"], task=json.loads(payload)),
        0,
        out_has="CPUs      2\nRequires  gpu=1, mem=500 MiB\nWhere     ssd\nNever on  w1\nSpread    zone=2\nGroup     g\n"
        "Limits    db=3\nPolicy    pack\nNear      /eu\nAffinity  k\nPreempt   true\nNice      5\nUmask     027\n",
    )
    payload = json.dumps(
        {"argv": ["sh", "-c", "echo 'a b'; x", "", "\u00e4\n", "\U0001f600"], "env": {"A": "1", "B": "x,y"}}
    )
    expect(
        "show: words as a shell takes them",
        run(["show", "default.1.bbbbbbbbbbbb"], task=json.loads(payload)),
        0,
        out_has="Command   sh -c 'echo '\\''a b'\\''; x' '' '\u00e4\\x0a' '\U0001f600'\nVariables A=1, B=x,y\n",
    )
    expect(
        "show --short",
        run(["show", "--short", "default.1.bbbbbbbbbbbb"]),
        0,
        out='default.1.bbbbbbbbbbbb  frame.sh  FAILED  exit 2  1.500 s on w1    "no such table: users"\n',
    )
    expect(
        "show by state", run(["show", "--short", "-s", "running"]), 0, out_has="default.1.hhhhhhhhhhhh  run  RUNNING"
    )
    expect("show: no match", run(["show", "--name=nothing"]), 1, out="", err_has="no task matches")
    expect(
        "show an inbox name",
        run(["show", "t-0000000007"], more={QUEUE + "/moved/0/t-0000000007": {"id": "default.1.mmmmmmmmmmmm"}}),
        0,
        out_has="DONE",
    )
    expect(
        "show, options last", run(["show", "default.1.aaaaaaaaaaaa", "--json"]), 0, out_has='"schema":"zkq.task.get/1"'
    )
    expect("show unknown", run(["show", "default.1.zzzzzzzzzzzz"]), 1, out="", err_has="no such task")
    answer = json.loads(run(["show", "--json", "default.1.bbbbbbbbbbbb", "default.1.zzzzzzzzzzzz"]).stdout)
    found = {item["id"]: item for item in answer["items"]}
    if (
        found["default.1.bbbbbbbbbbbb"]["task"]["argv"][0] != "./frame.sh"
        or found["default.1.zzzzzzzzzzzz"]["error"]["code"] != "NotFound"
        or found["default.1.bbbbbbbbbbbb"]["started"] != "2026-11-20T07:11:08.000Z"
    ):
        failures.append("show --json: %s" % answer)


def explaining():
    needs = {"resources": {"gpu": 2}, "group": "anna", "limits": {"db": 4}}
    tasks = "\n".join(
        ["default.1.hhhhhhhhhhhh|run|running||||"]
        + ["default.1.%s|wait|waiting||||" % (letter * 12) for letter in "abijklmnopqrstuvw"]
    )
    more = {
        **worker_znodes("w1", resources={"gpu": 4}),
        **worker_znodes("w2", resources={"gpu": 4}, report={"draining": True}),
        **worker_znodes("w3", resources={"gpu": 1}),
        "/zkq/drain/w2": {"mode": "finish", "by": "anna", "reason": "disk swap"},
    }
    busy = {
        "tasks": tasks,
        "needs": needs,
        "more": more,
        "leaders": 1,
        "queue": {"weight": 3, "limit": 8, "policy": "pack"},
    }
    expect(
        "explain: waits",
        run(["explain", "-v", "default.1.iiiiiiiiiiii"], **busy),
        0,
        err="",
        out_has=[
            "default.1.iiiiiiiiiiii  wait  WAITING  resources are in use (NoResource)  since ",
            "\nPosition  0 of higher priority and 2 of the same group come first, 14 come after it\n"
            "Limits    its queue  1 of 8 running\n          db  1 of 4 running\n"
            "Policy    pack, its queue has weight 3, alternating with groups other than anna\n"
            "Workers   w1  has free capacity, but other tasks come first  (4 slots, 1 claim)\n"
            "          w2  is draining (Draining): disk swap, by anna, since ",
            "  (4 slots, 0 claims)\n          w3  is not suitable (NoMatch): gpu: has 1, needs 2  (4 slots, 0 claims)\n",
            "\nTo run    a task that uses the same resources must end\n",
            "\nZnodes    /zkq/queues/default/tasks/1/5.",
            "\n          /zkq/queues/default/classes/",
        ],
    )
    expect(
        "explain: waits for a limit",
        run(["explain", "default.1.iiiiiiiiiiii"], **dict(busy, needs=dict(needs, limits={"db": 1}))),
        0,
        err="",
        out_has=["WAITING  a limit is reached", "\nWorkers   w1  has free capacity  (4 slots, 1 claim)\n"],
    )
    other = {
        path.replace("/default", "/other"): record
        for path, record in tree_znodes("\n".join(tasks.split("\n")[1:8])).items()
        if path.startswith(QUEUE)
    }
    other.update(worker_znodes("w1", resources={"gpu": 4}, queues=["default", "other"]))
    expect(
        "explain: shares",
        run(["explain", "default.1.iiiiiiiiiiii"], **dict(busy, more=other)),
        0,
        err="",
        out_has="\nShares    7 of its priority wait in other queues; its own queue holds 25% of the contested slots, and"
        " is due 75%\n",
    )
    other.update(
        {
            path.replace("/default", "/other"): record
            for path, record in tree_znodes("\n".join(tasks.split("\n")[8:9]), needs=needs).items()
            if path.startswith(QUEUE)
        }
    )
    expect(
        "explain: both queues wait for GPUs",
        run(["explain", "default.1.iiiiiiiiiiii"], **dict(busy, more=other)),
        0,
        err="",
        out_has="its own queue holds 50% of the contested gpu, and is due 75%\n",
    )
    expect(
        "explain: the first one",
        run(["explain", "default.1.aaaaaaaaaaaa"], **busy),
        0,
        err="",
        out_has=["Position  first, 16 come after it\n", "\nWorkers   w1  would be chosen"],
    )
    expect(
        "explain: runs",
        run(["explain", "default.1.hhhhhhhhhhhh"]),
        0,
        err="",
        out_has=[
            "default.1.hhhhhhhhhhhh  run  RUNNING  on w1 since ",
            "If lost   it is requeued 30s after the leader detects the loss\n",
            "Leader    none: ",
        ],
    )
    cancelled = {QUEUE + "/requests/1.hhhhhhhhhhhh": {"end": "cancelled"}}
    crashed = {QUEUE + "/retry/1/hhhhhhhhhhhh": {"runs": 5, "losses": 5, "crashes": 5, "suspect": True}}
    for content, words in (
        ({"needs": {"on_lost": "hold"}}, "it is held"),
        ({"needs": {"on_lost": "fail"}}, "it ends as lost"),
        ({"more": cancelled}, "it ends as cancelled"),
        ({"more": crashed}, "it ends as failed"),
    ):
        expect(
            "explain: if lost, " + words,
            run(["explain", "default.1.hhhhhhhhhhhh"], started=True, **content),
            0,
            out_has="If lost   %s 30s after the leader detects the loss\n" % words,
        )
    expect(
        "explain: moves",
        run(["explain", "default.1.hhhhhhhhhhhh"], more={QUEUE + "/tasks/1/c.hhhhhhhhhhhh.to.w2": b""}),
        0,
        out_has="\nMoves     to w2, when that worker has enough free capacity\n",
    )
    expect(
        "explain: moves, waits",
        run(["explain", "default.1.iiiiiiiiiiii"], more={QUEUE + "/tasks/1/c.iiiiiiiiiiii.to.w2": b""}),
        0,
        out_has="\nMoves     to w2 and nowhere else\n",
    )
    expect(
        "explain: gives way",
        run(["explain", "default.1.hhhhhhhhhhhh"], needs={"preemptible": True}),
        0,
        out_has="\nPreempt   may be stopped for a long-waiting task of higher priority\n",
    )
    urgent = {
        QUEUE
        + "/tasks/1/9.%s.-.iiiiiiiiiiii-0000000009" % class_hash(dict(PLAIN_CLASS, preemptible=True)): {"argv": ["x"]},
        **worker_znodes("w1", slots=2),
    }
    expect(
        "explain: others give way",
        run(
            ["explain", "default.1.iiiiiiiiiiii"],
            leaders=1,
            needs={"preemptible": True},
            more=urgent,
            tasks="default.1.aaaaaaaaaaaa|x|running||||\n" "default.1.bbbbbbbbbbbb|x|running||||",
        ),
        0,
        out_has="\nPreempt   2 running tasks of lower priority can be preempted for it in ",
    )
    expect(
        "explain: overlap",
        run(["explain", "default.1.hhhhhhhhhhhh"], needs={"mode": "non-exclusive"}),
        0,
        out_has="If lost   it is requeued at once; the old copy may still be running\n",
    )
    expect(
        "explain --json: if lost",
        run(["explain", "--json", "default.1.hhhhhhhhhhhh"], needs={"mode": "non-exclusive"}),
        0,
        out_has='"lost_after_seconds":30,"if_lost":"waiting","lost_at_once":true',
    )
    expect(
        "explain: ended",
        run(["explain", "default.1.bbbbbbbbbbbb"]),
        0,
        err="",
        out='default.1.bbbbbbbbbbbb  frame.sh  FAILED  exit 2  1.500 s on w1    "no such table: users"\n'
        "More      zkq show default.1.bbbbbbbbbbbb; zkq logs default.1.bbbbbbbbbbbb\n"
        "Retry     zkq retry default.1.bbbbbbbbbbbb\n",
    )
    expect(
        "explain -v: ended",
        run(["explain", "-v", "default.1.bbbbbbbbbbbb"]),
        0,
        err="",
        out_has="\nZnodes    /zkq/queues/default/done/1/bbbbbbbbbbbb\n",
    )
    for command in ("explain", "show"):
        expect(
            command + ": no fencing token by default",
            run([command, "default.1.hhhhhhhhhhhh"]),
            0,
            out_has="  attempt 1\n",
        )
        expect(
            command + " -v: fencing token",
            run([command, "-v", "default.1.hhhhhhhhhhhh"]),
            0,
            out_has="  attempt 1  fence ",
        )
    expect("explain: unknown", run(["explain", "default.1.zzzzzzzzzzzz"]), 1, out="", err_has="no such task")
    expect("explain: no answer", run(["explain", "default.1.iiiiiiiiiiii"], "task.explain=ETIMEOUT"), 69)
    done = run(["explain", "--json", "default.1.iiiiiiiiiiii", "default.1.zzzzzzzzzzzz"], **busy)
    items = json.loads(done.stdout)["items"]
    if (
        items[0]["before"] != 2
        or items[0]["workers"][1]["reason"] != "Draining"
        or len(items[0]["paths"]) != 2
        or items[0]["workers"][2]["detail"] != "gpu: has 1, needs 2"
        or items[0]["limits"][1] != {"name": "db", "running": 1, "max": 4}
        or items[1]["error"]["code"] != "NotFound"
    ):
        failures.append("explain --json: %r" % done.stdout)


def workers_and_queues():
    def drained(title, words, worker, record, content={}, **output):
        tree = Tree(CLUSTER, **content)
        expect(title, run(["worker", *words], tree=tree), 0, **output)
        found = tree.record("/zkq/drain/" + worker)
        if {name: found.get(name) for name in record} != record:
            failures.append("%s: %r" % (title, found))

    away = {"/zkq/drain/w9": {"mode": "kill", "then_exit": True, "by": "anna", "reason": "fan", "at": PAST}}
    pause = {"by": "anna", "reason": "disk swap"}
    paused = {"pause": pause, "queue": {"weight": 3, "limit": 50, "policy": "pack"}}
    for worker in ("w1", "w7"):
        drained(
            "worker drain",
            ["drain", "--mode=requeue", "--deadline=1m", "--then=exit", "--reason=fan", "--absent", "w1", "w7"],
            worker,
            {"mode": "requeue", "deadline": 60, "then_exit": True, "reason": "fan"},
            err="zkq worker: w1: takes no new tasks\n"
            "zkq worker: w7: takes no new tasks when it starts: no worker with this name is running\n",
        )
    drained(
        "worker drain: kill",
        ["drain", "--mode=kill", "--then=exit", "w1"],
        "w1",
        {"mode": "kill", "deadline": None, "then_exit": True, "reason": None},
    )
    expect(
        "worker drain --wait",
        run(["worker", "drain", "--wait", "--timeout=3s", "w1"], "connect=1"),
        75,
        err_has="w1: has not finished in time",
    )
    expect(
        "worker drain: unknown",
        run(["worker", "drain", "w1", "node7"]),
        1,
        err="zkq worker: node7: no such worker; see 'zkq worker list' "
        "(for one that will start later, use --absent)\n",
    )
    expect(
        "worker drain: nearest",
        run(["worker", "drain", "w12"]),
        1,
        err="zkq worker: w12: no such worker; did you mean 'w1'? (for one that will start later, use --absent)\n",
    )
    drained(
        "worker drain: drained and absent",
        ["drain", "--mode=kill", "w9"],
        "w9",
        {"mode": "kill", "reason": None},
        {"more": away},
    )
    drained("worker drain: lost", ["drain", "w2"], "w2", {"mode": "finish"}, {"lost": True})
    expect(
        "worker resume",
        run(["worker", "resume", "w1", "w2"], more={"/zkq/drain/w1": b""}),
        1,
        err_has=["w1: takes tasks again", "w2: is not drained"],
    )
    expect(
        "worker list: drained", run(["worker", "list"], more=away), 0, out_has=["absent", "by anna: fan; then it exits"]
    )
    expect(
        "worker show",
        run(["worker", "show", "w1"]),
        0,
        err="",
        out_has=[
            "Worker    w1\nState     up\n",
            "Labels    ssd,zone=eu\n",
            "Output    127.0.0.1:1\n",
            "1 assigned; see",
        ],
    )
    expect("show: running", run(["show", "default.1.hhhhhhhhhhhh"]), 0, out_has=["RUNNING  for "])
    expect(
        "worker show: unenforced",
        run(["worker", "show", "w5"], more=worker_znodes("w5", unenforced="no cgroups")),
        0,
        out_has="Warning   no cgroups\n",
    )
    expect("worker show --json", run(["worker", "show", "--json", "w1"]), 0, out_has=["zkq.worker.list/1", '"slots":4'])
    expect("worker show: drained", run(["worker", "show", "w9"], more=away), 0, out_has=["absent", "by anna: fan"])
    expect(
        "worker show: unknown", run(["worker", "show", "w12"]), 1, out="", err_has="no such worker; did you mean 'w1'?"
    )
    expect(
        "worker list: lost",
        run(
            ["worker", "list"],
            lost=True,
            tasks="default.1.aaaaaaaaaaaa|x|running||||\ndefault.1.bbbbbbbbbbbb|x|running||||",
        ),
        0,
        out_has=["lost", "session ended; its 2 tasks go to other workers after 30s"],
    )
    needs = {"cpus": 2.5, "resources": {"gpu": 1.5, "mem": 9 << 30}}
    expect(
        "worker list",
        run(["worker", "list"], needs=needs),
        0,
        out_has=["WORKER", "w1", "2.5/4", "61%", "5.0 GiB", "  gpu 1.5/2, mem 9.0 GiB/12 GiB\n"],
    )
    expect(
        "worker list: control characters",
        run(["worker", "list", "-o", "host"], more=worker_znodes("w1", host="\x1b[2J")),
        0,
        out_has="\\x1b[2J",
    )
    expect(
        "worker list: resources",
        run(["worker", "list", "-o", "name,resources,labels"], needs=needs),
        0,
        out_has="gpu 1.5/2, mem 9.0 GiB/12 GiB  ssd,zone=eu",
    )
    expect(
        "worker list --json: resources",
        run(["worker", "list", "--json"], needs=needs),
        0,
        out_has=['"labels":{"ssd":"","zone":"eu"}', '"queues":["default"]', '"gpu":{"all":2,"free":0.5}'],
    )
    expect("queue list", run(["queue", "list"], **paused), 0, out_has=["default", "paused", '"disk swap" anna'])
    expect("queue pause", run(["queue", "pause", "--reason=x", "default"]), 0, out="", err_has="default: paused")
    expect(
        "queue pause --for",
        run(["queue", "pause", "--for", "90m", "default"]),
        0,
        err_has="default: paused for 1h30m, running",
    )
    expect(
        "queue pause --for: json",
        run(["queue", "pause", "--for=90m", "--json", "default"]),
        0,
        out_has='"for_seconds":5400',
    )
    tree = Tree(CLUSTER, pause={**pause, "for": 86400 * 9.5})
    until = datetime.datetime.fromtimestamp(
        CLUSTER.client.exists(tree.chroot + QUEUE + "/pause").mtime // 1000 + 86400 * 9.5, datetime.timezone.utc
    )
    expect("queue list: left", run(["queue", "list"], tree=tree), 0, out_has=["9d", ' left, "disk swap" anna'])
    expect(
        "queue show: left",
        run(["queue", "show", "--utc", "default"], tree=tree),
        0,
        out_has=[until.strftime("Until     %F %TZ (9d"), " left)\nTasks"],
    )
    expect(
        "queue list --json: left",
        run(["queue", "list", "--json"], tree=tree),
        0,
        out_has=[until.strftime('"paused_until":"%FT%T.'), '"paused_left_seconds":820'],
    )
    expect("queue resume", run(["queue", "resume", "default"]), 0, out="", err_has="default: resumed")
    expect("queue pause: none", run(["queue", "pause", "none"]), 1, err_has="no such queue")
    expect("queue pause: nearest", run(["queue", "pause", "defaults"]), 1, err_has="did you mean 'default'?")
    expect(
        "queue show",
        run(["queue", "show", "default"], **paused),
        0,
        err="",
        out_has=[
            'Queue     default\nState     paused  "disk swap"  by anna\nTasks     1 waiting, 1 running, 0 in the inbox\n'
            "Oldest    ",
            "\nWorkers   1 with 4 slots, 3 free\nEnded     11 results\n"
            "Shares    weight 3, at most 50 at once, pack\nSettings  weight=3",
        ],
    )
    expect(
        "queue show: none",
        run(["queue", "show", "efault"]),
        1,
        out="",
        err_has="no such queue; did you mean 'default'?",
    )
    expect("queue show: unreachable", run(["queue", "show", "default"], "queue.list=ETIMEOUT"), 69)
    expect("queue show --json", run(["queue", "show", "--json", "default"]), 0, out_has='"schema":"zkq.queue.list/1"')
    expect("queue show --json: none", run(["queue", "show", "--json", "x"]), 1, out_has='"code":"NoQueue"')
    expect(
        "queue remove: default", run(["queue", "remove", "default"]), 1, err_has="default: not removed without --force"
    )
    expect(
        "queue remove: schedules",
        run(["queue", "remove", "default"], more=schedules_fixture()),
        1,
        err_has="not removed without --force",
    )
    expect(
        "queue remove --force",
        run(["queue", "remove", "--force", "default"], tree=with_dispatcher(tasks="")),
        0,
        out="",
        err_has="default: removed",
    )
    expect(
        "queue remove: no dispatcher",
        run(["queue", "remove", "--force", "--yes", "default"]),
        75,
        err_has="default: removal requested: the queue accepts no more tasks, and will be removed when a dispatcher is running again",
    )
    expect(
        "queue remove: tasks run",
        run(["queue", "remove", "--force", "--timeout=3s", "default"], "connect=1", leaders=1),
        75,
        err_has="when its last task has ended and no task of another queue needs its results",
    )
    expect(
        "queue remove: none",
        run(["queue", "remove", "--force", "efault"]),
        1,
        err_has="no such queue; did you mean 'default'?",
    )
    expect(
        "queue remove --json",
        run(["queue", "remove", "--force", "--json", "default"], tree=with_dispatcher(tasks="")),
        0,
        out_has='"removed":true',
    )
    expect("queue remove: not allowed", run(["queue", "remove", "--force", "default"], "queue.remove=ENOAUTH"), 77)
    expect(
        "queue set",
        run(["queue", "set", "--weight=3", "--max-running=0", "--policy=pack", "default"]),
        0,
        out="",
        err_has="default: changed",
    )
    expect(
        "queue set --json",
        run(["queue", "set", "--max-running=0", "default", "--json"]),
        0,
        out_has='"name":"default","max_running":0}',
    )
    expect(
        "queue set --keep",
        run(["queue", "set", "--keep=30d", "default"]),
        0,
        out="",
        err_has="results are kept for 30d",
    )
    expect(
        "queue set: policy",
        run(["queue", "set", "--policy=best", "default"]),
        64,
        err_has="'best': expected one of: random round-robin weighted",
    )
    expect("queue set: none", run(["queue", "set", "--weight=1", "none"]), 1, err_has="no such queue")
    fields(
        ["queue", "list"],
        "name,weight,max_running,policy",
        "QUEUE    WEIGHT  MAX RUN  POLICY\ndefault       3       50  pack\n",
        "name, state, waiting",
        **paused,
    )
    limits = {
        "needs": {"limits": {"api": 2, "db": 9}},
        "more": {"/zkq/limits/db": {"max": 5, "by": "anna", "at": PAST}},
    }
    fields(
        ["limit", "list"],
        "name,max,running,by",
        "LIMIT  MAX  RUN  SET BY\napi      2    1  (tasks)\ndb       5    1  anna\n",
        "name, queue, max, running",
        **limits,
    )
    expect("limit: none", run(["limit"]), 0, out="", err_has="no limit is set")
    expect(
        "limit --json",
        run(["limit", "--json"], **limits),
        0,
        out_has='{"name":"api","queue":"default","max":2,"set":false,"running":1,"by":null}',
    )
    expect("limit set", run(["limit", "set", "db", "7"]), 0, out="", err_has="db: at most 7 at once")
    expect("limit set --json", run(["limit", "set", "--json", "db", "7"]), 0, out_has='"name":"db","max":7}')
    expect("limit remove", run(["limit", "remove", "db"], **limits), 0, out="", err_has="db: removed")
    expect("limit remove: not set", run(["limit", "remove", "api"]), 1, err_has="api: this limit is not set")
    expect("queue create", run(["queue", "create", "render"]), 0, out="", err_has="render: created")
    expect("queue create: exists", run(["queue", "create", "default"]), 1, err_has="default: ")
    expect("queue create --json", run(["queue", "create", "--json", "render"]), 0, out_has='"name":"render"')
    if json.loads(run(["worker", "list", "--json"]).stdout)["items"][0]["reported_seconds"] < 0:
        failures.append("worker list --json")
    if json.loads(run(["queue", "list", "--json"], queue={"weight": 3}).stdout)["items"][0]["config"] != {
        "v": 1,
        "weight": 3,
    }:
        failures.append("queue list --json")


def oldest_task():
    """ZooKeeper sets the creation time of a task, so the clock of the command is stopped at a later time."""
    tree = Tree(CLUSTER)
    created = CLUSTER.client.exists(tree.chroot + QUEUE).ctime // 1000  # One transaction creates the whole tree.
    later = datetime.datetime.fromtimestamp(created, datetime.timezone.utc) + datetime.timedelta(minutes=130, seconds=1)
    env = {
        "LD_PRELOAD": FAKETIME[0],
        "FAKETIME": later.strftime("%F %T"),
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "ASAN_OPTIONS": environment(tree).get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
    }
    expect("queue list", run(["queue", "list"], tree=tree, env=env), 0, out_has=["  OLDEST  ", "  2h10m  "])
    expect("queue show", run(["queue", "show", "default"], tree=tree, env=env), 0, out_has="\nOldest    2h10m\n")


def schedules():
    def cron(arguments, inject="", late=False, **content):
        return run(arguments, inject, more=schedules_fixture(late), **content)

    def stored(title, arguments, name, record, **output):
        tree = Tree(CLUSTER, leaders=1, more=schedules_fixture())
        expect(title, run(arguments, tree=tree), 0, out="", **output)
        found = tree.record(QUEUE + "/schedules/" + name)
        found["name"] = found["task"]["name"]
        if {field: found.get(field) for field in record} != record:
            failures.append("%s: %r" % (title, found))
        return tree

    # The next runs are always on New Year's Day. The year is taken from the clock.
    year = datetime.datetime.now(zoneinfo.ZoneInfo("Europe/Berlin")).year + 1
    days = [datetime.date(year + offset, 1, 1).strftime("%a %F 00:00") for offset in range(3)]
    first = "next in Europe/Berlin: " + ", ".join(days)
    nightly = ["cron", "set", "nightly", "--replace", "--at", "0 0 1 1 *", "--tz=Europe/Berlin"]
    yearly = ["--at=@yearly", "--tz=Europe/Berlin", "true"]
    stored(
        "cron set",
        [*nightly, "--", "./backup.sh", "--all"],
        "nightly",
        {"times": "0 0 1 1 *", "overlap": "skip", "catch_up": "last", "name": "nightly", "start_within": None},
        err_has=["zkq cron: nightly: changed", "; " + first + "\n"],
    )
    stored(
        "cron set: all options",
        [
            "cron",
            "set",
            "--tz=Europe/Berlin",
            "--at=@daily",
            "--overlap=allow",
            "--catch-up=none",
            "-nname",
            "--start-within=10m",
            "new",
            "true",
            "--tz",
        ],
        "new",
        {
            "times": "@daily",
            "zone": "Europe/Berlin",
            "overlap": "allow",
            "catch_up": "none",
            "name": "name",
            "start_within": 600,
        },
        err_has="zkq cron: new: set; ",
    )
    kept = {
        "zone": "Europe/Berlin",
        "start_within": 600,
        "task": schedules_fixture()[QUEUE + "/schedules/nightly"]["task"],
    }
    stored(
        "cron set: only the times",
        ["cron", "set", "nightly", "--at=02:30"],
        "nightly",
        {"times": "30 2 * * *", **kept},
        err_has="nightly: changed: times; ",
    )
    stored(
        "cron set --every",
        ["cron", "set", "--every=90m", "--tz=Etc/GMT+8", "sh", "--", "true"],
        "sh",
        {"times": "@every 1h30m"},
        err_has="Etc/GMT+8 is 8 hours behind UTC",
    )
    tree = stored("cron set: new", ["cron", "set", "same", *yearly], "same", {})
    expect(
        "cron set: same",
        run(["cron", "set", "same", *yearly], tree=tree),
        0,
        err="zkq cron: same: unchanged; " + first + "\n",
    )
    expect(
        "cron set --dry-run",
        cron(["cron", "set", "new", "--at=@daily", "--dry-run", "true"], leaders=1),
        0,
        err_has="new: would be set; ",
    )
    expect(
        "cron set --json",
        cron(["cron", "set", "new", "--json", *yearly]),
        0,
        err="",
        out_has=[
            '"name":"new"',
            '"changed":true',
            '"has_leader":false',
            '"zone":"Europe/Berlin","upcoming":[{"at":"%d-01-01T00:00:00.000+01:00"},' % year,
        ],
    )
    expect(
        "cron set: nobody leads",
        cron([*nightly, "true"]),
        0,
        err_has="nightly: no dispatcher is the leader; tasks will be created once there is one\n",
    )
    expect(
        "cron set: overdue",
        cron(["cron", "set", "nightly", "--at=@daily"], late=True, leaders=1),
        0,
        err_has="nightly: the runs of the old schedule from Wed 2025-01-01 00:00 (Europe/Berlin) until now are not "
        "caught up: there was no leader at that time\n",
    )
    expect(
        "cron set: overdue, same times",
        cron([*nightly, "--start-within=10m", "true"], late=True, leaders=1),
        0,
        err="zkq cron: nightly: changed: command; removed: kill_grace, retries; " + first + "\n",
    )
    expect(
        "cron set: what has changed",
        cron(["cron", "set", "nightly", "--replace", "--start-within=10m", *yearly], leaders=1),
        0,
        err="zkq cron: nightly: changed: times, command; removed: kill_grace, retries; " + first + "\n",
    )
    for job in ([], ["--array=1-3"]):
        tree = Tree(CLUSTER, leaders=1)
        run(["cron", "set", "b", *job, "--notify=mailto:a@b.c", "--where=a==b", "-r1", *yearly], tree=tree)
        expect(
            "cron set: kept settings",
            run(["cron", "set", "b", *job, "-r3", "true"], tree=tree),
            0,
            err_has=["b: changed: retries; kept: ", "notify", "where", "--replace"],
        )
        expect(
            "cron set: removed settings",
            run(["cron", "set", "b", "--replace", *job, "-r2", *yearly], tree=tree),
            0,
            err_has="b: changed: retries; removed: notify, where; next",
        )
    for options, remedy in (
        (["--where=role==replica"], "a worker must have the label role"),
        (["--where=role==replica", "--array=1-3"], "a worker must have the label role"),
        (["--secret=PGPASSWORD"], "a worker must have the secret PGPASSWORD"),
        (["--cpus=1000"], "start a larger worker"),
    ):
        expect(
            "cron set: no worker",
            cron(["cron", "set", "new", *options, *yearly], leaders=1),
            0,
            err_has=["new: set; ", "warning: no worker can run the tasks of new now: " + remedy],
        )
    expect(
        "cron apply: no worker",
        run(["cron", "apply", "-"], stdin="schedules: {a: {at: daily, tz: UTC, shell: a, where: role==b}}"),
        0,
        err_has="warning: no worker can run the tasks of a now: a worker must have the label role",
    )
    expect(
        "cron set: paused",
        cron(["cron", "set", "hourly", "--at=@daily"], leaders=1),
        0,
        err_has="the schedule is paused; to resume it: zkq cron resume hourly -Q default",
    )
    table(
        cron,
        [
            (
                ["cron", "set", "nightly", "--replace", "--at=0 0 30 2 *", "true"],
                64,
                "option '--at': day of month: there is no such day",
            ),
            (["cron", "set", "nightly", "--replace", "--at=@daily", "--tz=Berlin", "true"], 64, "option '--tz': "),
            (["cron", "set", "nightly", "--tz=GMT+8"], 64, "8 hours ahead of UTC all year is Etc/GMT-8"),
            (["cron", "set", "new", "--at=@daily"], 64, "a command is missing: there is no schedule new"),
            (["cron", "set", "new", "true"], 64, "--at is missing"),
            (["cron", "set", "a.b", "--at=@daily", "true"], 64, "invalid name 'a.b': expected at most 64 letters"),
            (
                ["cron", "set", "nightly", "--replace", "--at=@daily", "-Q", "defaul", "true"],
                65,
                "no such queue; did you mean 'default'?",
            ),
            (
                ["cron", "set", "nightly", "--replace", "--at=@daily", "true"],
                77,
                "not allowed",
                {"inject": "schedule.set=ENOAUTH"},
            ),
            (["cron", "show", "nightl"], 1, "nightl: no such schedule; did you mean 'nightly'?"),
            (["cron", "show", "x"], 1, "x: no such schedule; see 'zkq cron list'"),
            (["cron", "show", "a.b"], 64, "invalid name 'a.b'"),
            (["cron", "show", "-Qnone", "nightly"], 65, "none: no such queue"),
        ],
    )
    expect(
        "cron list",
        cron(["cron", "list", "-o", "name,times,zone,next,result,note"]),
        0,
        err="",
        out="SCHEDULE  TIMES      ZONE           NEXT                  RESULT  NOTE\n"
        "hand      -          -              -                     -       cannot be used: times: missing\n"
        'hourly    @hourly    UTC            -                     -       paused "disk swap" anna\n'
        "nightly   0 0 1 1 *  Europe/Berlin  " + days[0] + "  DONE    1 gap\n",
    )
    seen = on_terminal(["cron", "list"], columns=80, more=schedules_fixture())
    if days[0] + "  Europe/Berlin" not in seen:
        failures.append("cron list on 80 columns: %r" % seen)
    expect("cron list: late", cron(["cron"], late=True), 0, out_has="late: no dispatcher has processed the due run\n")
    expect(
        "cron list: none",
        run(["cron"]),
        0,
        out="",
        err="zkq cron: no schedules in the queues that you can read; create one with 'zkq cron set'\n",
    )
    expect("cron list: unreachable", cron(["cron"], "schedule.list=ETIMEOUT"), 69, out="")
    listed = json.loads(cron(["cron", "list", "--json"]).stdout)["items"]
    if (
        [one["name"] for one in listed] != ["hand", "hourly", "nightly"]
        or listed[1]["paused_by"] != "anna"
        or [{key: value for key, value in run.items() if key != "ended"} for run in listed[2]["last"]]
        != [
            {"at": "2026-11-20T08:11:07.000+01:00", "id": "default.1.aaaaaaaaaaaa", "state": "done", "run_seconds": 1.5}
        ]
    ):
        failures.append("cron list --json: %r" % listed)
    tree = Tree(CLUSTER, more=schedules_fixture())
    created = CLUSTER.client.exists(tree.chroot + QUEUE + "/schedules/nightly").mtime // 1000

    def created_in(zone):
        text = datetime.datetime.fromtimestamp(created, zoneinfo.ZoneInfo(zone)).strftime("%a %F %T")
        return text.removesuffix(":00")

    expect(
        "cron show",
        run(["cron", "show", "--count=1", "nightly"], tree=tree),
        0,
        err="",
        out="Schedule  nightly\nQueue     default\nTimes     0 0 1 1 *  in Europe/Berlin, like all times shown\n"
        "Policy    overlap report, catch up last, start within 10m\nState     active\n"
        "Next      " + days[0] + datetime.date(year - 1, 12, 31).strftime("  (here: %a %F 23:00)") + "\n"
        "Set       " + created_in("Europe/Berlin") + " by anna@desk\nTasks     31 created, 1 skipped, 0 missed"
        " (scheduled runs only)\n"
        "Last      Fri 2026-11-20 08:11:07  0:01  default.1.aaaaaaaaaaaa  DONE\n"
        "          Fri 2026-11-20 08:11     -  no task: the task before has not ended\n"
        "Missing   1 time: zkq cron run nightly -Q default --date 2026-11-20T08:11..2026-11-20T08:11\n"
        "See also  'zkq status -Q default --schedule nightly', which lists its runs\n\n"
        "queue: default\nschedules:\n  nightly:\n    at: 0 0 1 1 *\n    tz: Europe/Berlin\n    start-within: 10m\n"
        "    argv: [./backup.sh, --all]\n    kill-grace: 30s\n    retries: 2\n",
    )
    # The cursor does not know yet that the last task is done.
    expect(
        "cron show: overdue",
        cron(["cron", "show", "nightly"], "overdue=1"),
        0,
        out_has="State     overdue: last succeeded ",
    )
    expect("status: schedules", cron(["status"]), 0, out_has="\n3 schedules (1 paused, 1 overdue); next: nightly, ")
    expect(
        "status --json: schedules",
        cron(["status", "--json"]),
        0,
        out_has='"schedules":3,"schedules_paused":1,"schedules_overdue":1',
    )
    expect(
        "cron show: paused",
        run(["cron", "show", "hourly"], tree=tree),
        0,
        out_has='State     paused "disk swap" anna, since %s\n' % created_in("UTC"),
    )
    expect(
        "cron show: made by hand",
        cron(["cron", "show", "hand"]),
        0,
        out_has="State     cannot be used: times: missing\n",
    )
    expect(
        "cron show --json",
        cron(["cron", "show", "--json", "nightly"]),
        0,
        out_has=['"zkq.schedule.list/1"', '"detail":"the task before has not ended"'],
    )
    # The clocks of this zone always change on 1 March and on 1 October, so the notes do not depend on the year.
    changing = schedule_znodes("nightly", "30 2 1 3,10 *", ["true"], rule="CET-1CEST,J60,J274/3")
    expect(
        "cron show: clock changes",
        run(["cron", "show", "--count=2", "nightly"], more=changing),
        0,
        err="",
        out_has=[
            "-10-01 02:30  (here: ",
            "-10-01 00:30)  02:30 occurs twice on 1 October: runs the first time\n",
            "-03-01 03:00  (here: ",
            "-03-01 01:00)  02:30 does not exist on 1 March: runs at 03:00\n",
        ],
    )
    expect(
        "cron show --json: clock changes",
        run(["cron", "show", "--count=2", "--json", "nightly"], more=changing),
        0,
        out_has='+02:00","code":"TimeRepeated","note":"02:30 occurs twice on 1 October',
    )
    expect(
        "cron pause",
        cron(["cron", "pause", "nightly", "--reason=holidays"], leaders=1),
        0,
        err="zkq cron: nightly: paused; existing tasks continue\n",
    )
    expect(
        "cron pause --json",
        cron(["cron", "pause", "nightly", "--json"]),
        0,
        err="",
        out_has='"name":"nightly","queue":"default"',
    )
    expect(
        "cron resume",
        cron(["cron", "resume", "hourly"]),
        0,
        err_has="hourly: resumed; there is no leader: runs that become due until one is elected are caught up, as if there "
        "had been no pause\n",
    )
    expect(
        "cron resume: led",
        cron(["cron", "resume", "hourly"], leaders=1),
        0,
        err_has="resumed; runs that were due during the pause are skipped\n",
    )
    expect(
        "cron resume: not paused",
        cron(["cron", "resume", "nightly"], leaders=1),
        0,
        err="zkq cron: nightly: was not paused\n",
    )
    expect("cron run", cron(["cron", "run", "nightly"]), 0, out="default.1.tok000000001\n", err="")
    expect("cron run --json", cron(["cron", "run", "--json", "nightly"]), 0, out_has='"id":"default.1.tok000000001"}')
    expect(
        "cron run: full",
        cron(["cron", "run", "nightly"], "schedule.run=EFULL"),
        75,
        out="",
        err_has="the queue is full",
    )
    expect(
        "cron run: unknown",
        cron(["cron", "run", "nightly"], "schedule.run.after=EUNKNOWN"),
        75,
        out="",
        err_has="outcome unknown",
    )
    expect(
        "cron run: made by hand",
        cron(["cron", "run", "hand"]),
        65,
        out="",
        err_has="hand: invalid schedule: times: missing",
    )
    expect("cron run --wait: none", cron(["cron", "run", "-w", "x"]), 125, out="", err_has="x: no such schedule")
    expect(
        "cron remove",
        run(["cron", "remove", "nightly"], tree=with_dispatcher(more=schedules_fixture())),
        0,
        err="zkq cron: nightly: removed; existing tasks continue\n",
    )
    expect(
        "cron remove: nobody leads",
        cron(["cron", "remove", "nightly"]),
        0,
        err_has="there is no leader, so this takes effect once one is elected",
    )
    expect(
        "cron remove: not in time",
        cron(["cron", "remove", "nightly"], "schedule.remove=ETIMEOUT", leaders=1),
        75,
        err_has="timed out waiting for an answer",
    )


def crontabs():
    """What cron import makes of a table, line by line."""

    def taken(title, text, said, code=0, arguments=(), stored={}, **output):
        """stored: the expected fields of schedules and of their tasks, by name."""
        tree = Tree(CLUSTER, leaders=1, more=schedules_fixture())
        done = run(["cron", "import", *(arguments or ["--tz=Europe/Berlin"])], "", tree, stdin=text)
        done.stderr, _, general = done.stderr.partition(b"zkq cron: these jobs may run on any worker")
        if general and b"a run starts again if its worker is lost" not in general:
            failures.append("cron import: %s: %r" % (title, general))
        expect("cron import: " + title, done, code, err=said, **output)
        expect("cron apply: " + title, run(["cron", "apply", "-"], tree=tree, stdin=done.stdout))
        for name, record in stored.items():
            found = tree.record(QUEUE + "/schedules/" + name)
            found.update(found["task"])
            if {field: found.get(field) for field in record} != record:
                failures.append("cron import: %s: %r" % (title, found))

    def shell(times, command):
        return {"times": times, "argv": ["/bin/sh", "-c", command], "cwd": None, "stdin": None}

    taken("no jobs", "# nothing yet\nA=1\n", "zkq cron: standard input contains no job to import\n")
    taken(
        "times and names",
        "# m h  dom mon dow   command\n1 2 * * * /usr/bin/a.sh -x\n\n# nightly\n@daily  b\n"
        "#@daily c\n1\t2  * * * cd / && X=1 nice -n 5 a >/dev/null\n",
        "",
        stored={
            "a": shell("1 2 * * *", "/usr/bin/a.sh -x"),
            "nightly": shell("@daily", "b"),
            "a-2": shell("1 2 * * *", "cd / && X=1 nice -n 5 a >/dev/null"),
        },
    )
    taken(
        "variables and input",
        "SHELL=/bin/bash\nA = 'b c'\nA=d\nHOME=/usr\n@daily mail%one\\%%two\n",
        "",
        stored={
            "mail": {
                "argv": ["/bin/bash", "-c", "mail"],
                "cwd": "/usr",
                "stdin": "one%\ntwo\n",
                "env": {"SHELL": "/bin/bash", "A": "d", "HOME": "/usr"},
            }
        },
    )
    homeless = "HOME=/nonexistent\n@daily a\n@daily b\n"
    taken(
        "missing HOME",
        homeless,
        stored={"a": {"cwd": "/nonexistent"}},
        said="zkq cron: line 1: HOME '/nonexistent' is not a directory on this machine; cron runs the following jobs "
        "anyway, but they fail on a worker without it; create it there, or import with --chdir\n",
    )
    taken("missing HOME with --chdir", homeless, "", arguments=["--tz=UTC", "--chdir=/"], stored={"a": {"cwd": "/"}})
    mail = 'MAILTO=a@x.org,b@x.org\n@daily both\nMAILTO=c@x.org\n@daily other\nMAILTO=""\n@daily none\n'
    mailed = (
        "zkq cron: line 1: MAILTO becomes --notify: mail is sent when a run fails or is missed, and on recovery; "
        "unlike cron, the output of a successful run is not mailed\n"
    )
    taken(
        "mail",
        mail,
        said=mailed,
        stored={
            "both": {"notify": ["mailto:a@x.org", "mailto:b@x.org"]},
            "none": {"notify": None},
            "other": {"notify": ["mailto:c@x.org"], "env": {"SHELL": "/bin/sh", "MAILTO": "c@x.org"}},
        },
    )
    taken(
        "mail and --notify",
        mail,
        said=mailed,
        arguments=["--tz=UTC", "--notify=http://x.org/"],
        stored={name: {"notify": ["http://x.org/"]} for name in ("both", "other", "none")},
    )
    taken(
        "a time zone",
        "@daily a\nCRON_TZ=Asia/Tokyo\n@daily b\nCRON_TZ=\n@daily c\n",
        arguments=["--tz=Europe/Rome"],
        said="zkq cron: line 2: the following lines are scheduled in Asia/Tokyo; Debian's cron ignores CRON_TZ and "
        "uses local time, so remove this line if the crontab comes from Debian or Ubuntu\n",
        stored={"a": {"zone": "Europe/Rome"}, "b": {"zone": "Asia/Tokyo"}, "c": {"zone": "Europe/Rome"}},
    )
    taken(
        "what cannot be",
        "@reboot a\n1 2 * *\n1 2 * * *\n0 0 30 2 * a\n@daily good\n",
        code=1,
        out_has="schedules:\n  good:\n",
        said="zkq cron: line 1: not imported: @reboot is not a time; leave this job to cron or systemd on that machine\n"
        "zkq cron: line 2: not imported: expected the time fields and a command\n"
        "zkq cron: line 3: not imported: expected the time fields and a command\n"
        "zkq cron: line 4: '0 0 30 2 *' never matches a date, so the line needs no schedule\n",
    )
    taken(
        "the system's",
        "@daily root a\n@daily root b\n@daily www c\n",
        arguments=["--system"],
        out_has="  a:",
        said="".join(
            "zkq cron: line %d: runs as the user of the queue default, not as %s: see USERS in zkq-worker(8)\n" % line
            for line in ((1, "root"), (3, "www"))
        ),
    )
    taken(
        "the system's without --system",
        "@daily root apt update\n@daily root -x\n@daily root\n@daily /root x\n" "@daily no-such-user x\n",
        code=1,
        out_has=["  root:", "  root-2:", "  root-3:"],
        said="zkq cron: line 1: not imported: 'root' is a user; use --system for a crontab with users, or give the "
        "command's full path\n"
        "zkq cron: line 5: 'no-such-user' is not a command on this machine; if it is a user, import with --system\n",
    )
    taken(
        "@every",
        "@every 90m a b\n@every\t1h  c\n",
        "",
        stored={"a": shell("@every 90m", "a b"), "c": shell("@every 1h", "c")},
    )
    table(
        run,
        [
            (["cron", "import", "/nonexistent"], 66, "cannot open /nonexistent"),
            (["cron", "apply", "-Qnone", "-"], 65, "none: no such queue", {"stdin": "schedules: {}"}),
            (
                ["cron", "apply", "-"],
                77,
                "stopped at the schedule a",
                {"inject": "schedule.set=ENOAUTH", "stdin": "schedules: {a: {at: daily, tz: UTC, shell: a}}"},
            ),
        ],
    )


def with_worker():
    """Commands that follow a task or read its output, with a real dispatcher and a real worker."""
    tree = with_dispatcher(tasks="", workers=False)
    CLUSTER.worker("w1", hosts=tree.hosts)
    script = ["sh", "-c", "echo out \u00e4; echo err >&2; exit 2"]

    def live(arguments, inject="", **more):
        done = run(arguments, inject, tree, **more)
        rename_tasks(done, [token.decode() for token in ID.findall(done.stdout + done.stderr)[:1]])
        return done

    expect("submit -w", live(["submit", "-w", *script]), 2, out="default.1.tok000000001\n", err="")
    expect(
        "submit -f",
        live(["submit", "-f", *script]),
        2,
        out="out \u00e4\n",
        err="zkq submit: default.1.tok000000001\nerr\n",
    )
    expect("run", live(["run", *script]), 2, out="out \u00e4\n", err="zkq run: default.1.tok000000001\nerr\n")
    expect("run -q", live(["run", "-q", *script]), 2, out="out \u00e4\n", err="err\n")
    expect("run: a pipe as input", live(["run", "-q", "cat"], stdin="hello\n"), 0, out="hello\n", err="")
    for option in ("-w", "-f", "-qw"):
        expect(
            "submit %s: a pipe as input" % option,
            live(["submit", option, "cat"], stdin="hello\n"),
            0,
            err_has="standard input is not sent with the task; use '-i -'",
        )
    for words in (["submit", "-w"], ["submit", "-f"], ["run"]):
        expect("%s: the key of a failed task" % words, live([*words, "--idempotency-key=failed", *script]), 2)
    expect("run --no-stdin", live(["run", "-q", "--no-stdin", "cat"], stdin="hello\n"), 0, out="", err="")
    with tempfile.TemporaryFile() as file:
        file.write(b"echo ran; exit 7\n")
        file.seek(0)
        expect("run: a file as input", live(["run", "-q", "sh"], stdin=file), 7, out="ran\n", err="")
    with start(["run", "-q", "cat"], tree, subprocess.PIPE) as process:
        notice = process.stderr.readline()
        out, _ = process.communicate(b"late", timeout=60)
        expect(
            "run: a slow pipe",
            subprocess.CompletedProcess([], process.returncode, out, notice),
            0,
            out="late",
            err_has=["waiting for", "--no-stdin"],
        )
    reader, writer = os.pipe()
    os.write(writer, b"first ")
    with start(["run", "cat"], tree, reader) as process:
        notice = process.stderr.readline()
        os.write(writer, b"second")
        os.close(writer)
        out, _ = process.communicate(timeout=60)
    os.close(reader)
    expect(
        "run: a pipe that pauses",
        subprocess.CompletedProcess([], process.returncode, out, notice),
        0,
        out="first second",
        err_has="waiting for the end of standard input",
    )
    expect("run on a terminal", live(["run", *script], columns=60), 2, out_has="out \u00e4")
    expect(
        "run: an earlier attempt is missed",
        live(["run", *script], "missed=1"),
        2,
        err_has="some output could not be fetched from the worker of an earlier attempt",
    )
    expect(
        "run: output missed",
        live(["run", *script], "missed=1 lose=2"),
        125,
        err_has="exit status 2, but its output is incomplete: it could not be fetched from worker w1 (7 of 11 bytes",
    )
    for command in (["run", "-q"], ["submit", "-f"]):
        expect(
            "%s: output of a successful task missed" % command,
            live([*command, "echo", "x"], "lose=1"),
            125,
            err_has="exit status 0, but its output is incomplete",
        )
    expect(
        "run: output dropped",
        live(["run", "head", "-c", "70000000", "/dev/zero"], redirect="> /dev/null"),
        125,
        err_has=["tok000000001: ", " bytes were dropped because workers keep only the first 64 MiB"],
    )
    again = [
        "-r1",
        "--retry-delay=0",
        "sh",
        "-c",
        "echo out $ZKQ_ATTEMPT; echo err $ZKQ_ATTEMPT >&2; until [ -e $0 ]; do sleep 0.05; done; exit 2",
        CLUSTER.folder + "/go",
    ]
    with start(["run", *again], tree) as process:
        first = process.stdout.readline()
        open(again[-1], "w", encoding="ascii").close()
        out, err = process.stdout.read(), process.stderr.read()
    done = subprocess.CompletedProcess([], process.returncode, first + out, err)
    expect(
        "run: started again",
        done,
        125,
        out="out 1\nout 2\n",
        err_has=[
            ": started again, attempt 2; the output so far is from an earlier attempt\nerr 2\n",
            "standard output also holds the output of an earlier attempt",
        ],
    )
    # The first attempt fails after its output has arrived in the file. It may append to that file as another writer.
    for number, (redirect, other, code, text) in enumerate(
        (
            (">", "", 0, "out 2\n"),
            (">>", "", 0, "old\nout 2\n"),
            (">>", "echo other >>$0; ", 125, "old\nout 1\nother\nout 2\n"),
        )
    ):
        path = "%s/attempts-%d" % (CLUSTER.folder, number)
        with open(path, "w+", encoding="ascii") as file:
            print("old", file=file, flush=True)
            first_fails = (
                "echo out $ZKQ_ATTEMPT; [ $ZKQ_ATTEMPT = 2 ] && exit; "
                "until grep -q out $0; do sleep 0.05; done; %sexit 1" % other
            )
            done = live(["run", "-r1", "--retry-delay=0", "sh", "-c", first_fails, path], redirect=redirect + path)
            file.seek(0)
            done.stdout = file.read().encode()
        expect("run: started again, %s %s" % (redirect, other), done, code, out=text)
    failed = (
        run(["submit", "-w", "-nflaky", "test", "-e", CLUSTER.folder + "/repaired"], tree=tree).stdout.decode().strip()
    )
    for words, code in (([], 1), (["--again"], 1), (["--again", "--no-deps"], 0)):
        if code == 0:
            open(CLUSTER.folder + "/repaired", "w", encoding="ascii").close()
        new = run(["retry", *words, failed], tree=tree).stdout
        expect("retry %s" % words, run(["wait", "-"], tree=tree, stdin=new), code)
        expect("wait --name after retry %s" % words, run(["wait", "--name=flaky"], tree=tree), code)
    retried = ID.search(err)[0].decode()
    expect("logs --attempt", run(["logs", "--attempt", "1", retried], tree=tree), 0, out="out 1\n")
    lines = [json.loads(text) for text in live(["run", "--json", *script]).stdout.splitlines()]
    if (
        lines[0]["schema"] != "zkq.task.submit/1"
        or {"schema": "zkq.task.output.item/1", "stream": "stdout", "data": "out \u00e4\n"} not in lines
        or lines[-1]["exit"] != 2
    ):
        failures.append("run --json: %s" % lines)
    for words, said in ((["--hold", "-w"], True), (["--hold", "-wq"], False), (["-w"], False)):
        with start(["submit", *words, "sh", "-c", "exit 3"], tree) as process:
            held = process.stdout.readline().decode().strip()
            run(["release", held], tree=tree)
            err = process.stderr.read().decode()
        if process.returncode != 3 or ("it is held until it is released: zkq release %s\n" % held in err) != said:
            failures.append("submit %s: exit %d, %r" % (words, process.returncode, err))
    expect("cron set", run(["cron", "set", "nightly", "--at=@yearly", *script], tree=tree), 0)
    expect("cron run --wait", live(["cron", "run", "-w", "nightly"]), 2, out="default.1.tok000000001\n")
    expect(
        "cron run --follow", live(["cron", "run", "-f", "nightly"]), 2, out_has="out", err_has="default.1.tok000000001"
    )
    expect(
        "full disk, run",
        live(["run", *script], redirect="> /dev/full"),
        125,
        err_has=["tok000000001", "cannot write standard output"],
    )
    expect("closed, run", live(["run", *script], redirect=">&-"), 125, err_has="cannot write standard output")
    for redirect in ("2> /dev/full", "2>&-"):
        expect("run " + redirect, live(["run", *script], redirect=redirect), 125, out="out \u00e4\n")
        expect("logs " + redirect, run(["logs", retried], tree=tree, redirect=redirect), 74)
    expect("run: only messages are lost", live(["run", "echo", "x"], redirect="2>&-"), 0, out="x\n")
    expect("all closed, run", live(["run", *script], redirect="<&- >&- 2>&-"), 125)
    expect(
        "full disk, submit -w",
        live(["submit", "-w", "true"], redirect="> /dev/full"),
        125,
        err_has="accepted as default.1.tok000000001",
    )
    with start(["run", "sh", "-c", "echo started; exec sleep 1000"], tree) as process:
        sleeper = ID.search(process.stderr.readline())[0].decode()
        process.stdout.readline()
        expect("migrate: wait", run(["migrate", "--to=w1", "-w", sleeper], tree=tree), 0, out=sleeper + "  is on w1\n")
        expect("cancel", run(["cancel", sleeper], tree=tree), 0, out=sleeper + "  cancelled (was on w1)\n", err="")
    expect(
        "logs -f, cancelled", run(["logs", "-f", sleeper], tree=tree), 0, err_has="zkq logs: %s: CANCELLED" % sleeper
    )

    whole = "1\n2\n3\n4 \x1b[2J\n"
    one = finished(tree, 'printf %s "$0"; echo err >&2', whole)
    for words, out, err in (
        ([], whole, "err\n"),
        (["--only-stdout"], whole, ""),
        (["--only-stderr"], "", "err\n"),
        (["--only-stderr", "--only-stdout"], whole, "err\n"),
        (["--lines=3"], whole[2:], "err\n"),
        (["-f"], whole, "err\n"),
    ):
        expect("logs %s" % words, run(["logs", one, *words], tree=tree), 0, out=out, err=err)
    expect("logs --lines", run(["logs", "--only-stdout", "--lines", "3", one], tree=tree), 0, out=whole[2:])
    expect(
        "logs of many",
        run(["logs", "-", one], tree=tree, stdin=retried),
        0,
        out="==> %s <==\nout 2\n\n==> %s <==\n%s" % (retried, one, whole),
    )
    expect("logs --no-header", run(["logs", "--no-header", retried, one], tree=tree), 0, out="out 2\n" + whole)
    expect(
        "logs on a terminal",
        run(["logs", "--only-stdout", one], tree=tree, columns=60),
        0,
        out="1\r\n2\r\n3\r\n4 \\x1b[2J\r\n",
    )
    expect(
        "logs to a full disk",
        run(["logs", one], tree=tree, redirect="> /dev/full"),
        74,
        err_has="cannot write standard output",
    )
    done = run(["logs", "--json", one], tree=tree)
    expect("logs --json", done, 0, err="")
    rows = [json.loads(line) for line in done.stdout.splitlines()]
    if sorted((row["schema"], row["stream"], row["data"]) for row in rows) != [
        ("zkq.task.output.item/1", "stderr", "err\n"),
        ("zkq.task.output.item/1", "stdout", whole),
    ]:
        failures.append("logs --json: %r" % rows)
    mixed = finished(tree, 'printf "$0"', "\\303\\251\\nl\\351gende\\n\\000")
    if run(["logs", mixed], tree=tree).stdout != b"\xc3\xa9\nl\xe9gende\n\0":
        failures.append("logs: binary output is changed")
    rows = [json.loads(line) for line in run(["logs", "--json", mixed], tree=tree).stdout.splitlines()]
    if [row.get("data") or base64.b64decode(row["data_base64"]) for row in rows] != ["\u00e9\n", b"l\xe9gende\n", "\0"]:
        failures.append("logs --json of binary output: %r" % rows)


def incomplete_logs():
    """No worker serves the output of these tasks."""
    one, whole = "default.1.bbbbbbbbbbbb", "no such table: users"
    expect(
        "logs, end of both",
        run(["logs", one], result={"stdout_bytes": 30, "stderr_bytes": 40}),
        1,
        out=whole,
        err_has="showing only the stored end of the output, with both streams mixed\n",
    )
    for option in ["--only-stdout", "--only-stderr"]:
        expect(
            "logs %s, end of both" % option,
            run(["logs", option, one], result={"stdout_bytes": 30, "stderr_bytes": 40}),
            1,
            err_has="any more; only the end of the output is stored, with both streams mixed; zkq logs default.1.bbbbbbbbbbbb "
            "shows it\n",
        )
    expect(
        "logs, disk full",
        run(["logs", one], result={"stdout_bytes": 60, "dropped_bytes": 60}),
        1,
        out=whole,
        err_has="b: worker w1 dropped 60 bytes of the output because the worker's disk was full or failed; showing only "
        "the stored end of the output\n",
    )
    expect(
        "logs, end, some dropped",
        run(["logs", one], result={"stdout_bytes": 60, "dropped_bytes": 6}),
        1,
        out=whole,
        err_has="does not have its output any more; 6 bytes had already been dropped by the worker; showing only "
        "the stored end of the output\n",
    )
    expect(
        "logs, end",
        run(["logs", one], result={"stdout_bytes": 30}),
        1,
        out=whole,
        err_has="worker w1 cannot be reached, or does not have its output any more; showing only "
        "the stored end of the output",
    )
    expect(
        "logs, not started",
        run(["logs", "default.1.iiiiiiiiiiii"]),
        1,
        out="",
        err_has="has not started yet; zkq logs -f",
    )
    expect("logs, out of reach", run(["logs", "default.1.hhhhhhhhhhhh"]), 69, err_has="its worker w1 cannot be reached")
    expect(
        "logs, no attempt",
        run(["logs", "--attempt=2", "default.1.hhhhhhhhhhhh"]),
        1,
        err_has="there is no attempt 2 yet",
    )
    expect(
        "logs, no attempt any more",
        run(["logs", "--attempt=2", "default.1.aaaaaaaaaaaa"]),
        1,
        err="zkq logs: default.1.aaaaaaaaaaaa: there was no attempt 2: it ended with attempt 1\n",
    )
    expect("logs, unknown", run(["logs", "default.1.zzzzzzzzzzzz"]), 1, err_has="default.1.zzzzzzzzzzzz: no such task")
    expect(
        "logs, time",
        run(["logs", "-f", "--timeout=60s", "default.1.hhhhhhhhhhhh"], "task.output=ETIMEOUT"),
        75,
        err_has="the task continues",
    )
    done = run(["logs", "--json", "default.1.iiiiiiiiiiii"])
    expect("logs --json, not started", done, 1)
    if json.loads(done.stdout)["error"]["code"] != "NotStarted":
        failures.append("logs --json: %r" % done.stdout)


def health():
    done = run(["ping"], leaders=2)
    expect("ping", done, 0, out_has=["leader d1 on host\\x1b1, connected for ", "; 2 dispatchers\n"], err="")
    if not re.match(rb"ZooKeeper \S+:\d+: \d+\.\d ms, session timeout \d+s\n", done.stdout):
        failures.append("ping: %r" % done.stdout)
    expect(
        "ping: nobody leads",
        run(["ping"]),
        69,
        err="zkq ping: not ready: no dispatcher is the leader; start zkq-dispatcher\n",
    )
    expect("ping: no tree", run(["ping"], more={"/zkq": None}), 69, err_has="there is no zkq tree")
    expect("ping: no queue", run(["ping"], leaders=1, more={QUEUE: None}), 69, err_has="there is no queue yet")
    expect("ping: not allowed", run(["ping"], "cluster.ping=ENOAUTH"), 77)
    expect("ping: no answer", run(["ping"], "cluster.ping=ETIMEOUT"), 69)
    expect("ping: quiet", run(["ping", "-q"], leaders=1), 0, out="", err="")
    expect("ping --wait", run(["ping", "--wait"], leaders=1), 0, out_has="leader d1")
    expect("ping --wait: never", run(["ping", "--wait", "300ms"]), 124, out="", err_has="not ready within 300ms")
    expect(
        "ping --wait: what for, once",
        run(["ping", "--wait=4500ms"], "connect=1"),
        124,
        out="",
        err="zkq ping: waiting: no dispatcher is the leader; start zkq-dispatcher\n"
        "zkq ping: not ready within 4s500ms: no dispatcher is the leader; start zkq-dispatcher\n",
    )
    expect("ping --wait: not allowed", run(["ping", "--wait"], "cluster.ping=ENOAUTH"), 77)
    for leaders in (0, 1):
        done = run(["ping", "--json"], leaders=leaders)
        item = json.loads(done.stdout)
        if (
            item["schema"] != "zkq.cluster.ping/1"
            or item["ready"] != bool(leaders)
            or item["round_trip_ms"] <= 0
            or "leader_since" in item
            or bool(item.get("candidate_since")) != bool(leaders)
        ):
            failures.append("ping --json: %r" % item)
    done = run(["doctor", "-v"], tree=checked_tree(leaders=1, pause={"reason": "\x1b[2J"}))
    expect(
        "doctor",
        done,
        0,
        err="",
        out_has=[
            "ok       session timeout: ",
            "  Queue default is still paused: ",
            "\\x1b[2J",
            "\n         -> zkq queue resume ",
            "\n0 errors, ",
        ],
    )
    counts = [len(re.findall(b"^" + level, done.stdout, re.M)) for level in (b"warning ", b"note ")]
    if not re.search(rb"\n0 errors, %d warnings?, %d notes?\n$" % tuple(counts), done.stdout):
        failures.append("doctor: wrong totals: %r" % done.stdout)
    done = run(["doctor"])
    expect("doctor: errors", done, 1, out_has="error    No dispatcher is running: ")
    if b"QUEUE " in done.stdout or b"\nok " in done.stdout:
        failures.append("doctor without -v: %r" % done.stdout)
    expect(
        "doctor: unreachable",
        run(["doctor", "--zk=127.0.0.1:1", "--timeout=1s"]),
        69,
        out_has="2 errors, 0 warnings, 1 note; ",
    )
    tree = checked_tree(leaders=1, tasks="")
    before = CLUSTER.client.exists(tree.chroot + "/zkq")
    expect("doctor: --dry-run", run(["doctor", "--dry-run"], tree=tree), 0)
    if CLUSTER.client.exists(tree.chroot + "/zkq") != before:
        failures.append("doctor --dry-run: has created its probe")
    expect("doctor: system error", run(["doctor"], "cluster.doctor=ESYSTEM"), 71)
    more = {
        path.replace("/default", "/" + name): record
        for name in ("mine", "render")
        for path, record in tree_znodes("").items()
        if path.startswith(QUEUE)
    }
    more.update(
        {
            **worker_znodes("w1", users="zkq-task"),
            **worker_znodes("w2", users="zkq-task"),
            **worker_znodes("w3", queues=["mine"]),
        }
    )
    expect(
        "doctor: who may do what",
        run(["doctor", "-v"], tree=checked_tree(leaders=1, tasks="", more=more)),
        0,
        out_has="""

QUEUE    MAY SUBMIT  TASKS RUN AS       ON WORKERS
default  everybody   zkq-task           2: w1, w2
mine     everybody   the worker's user  w3
render   everybody   -                  none

""",
    )
    answer = json.loads(run(["doctor", "--json"], tree=checked_tree(tasks="", more=more)).stdout)
    row = next(item["values"] for item in answer["items"] if item["code"] == "Access")
    if [row[key] for key in ("queue", "submitters", "user", "workers")] != [
        "default",
        "everybody",
        "zkq-task",
        ["w1", "w2"],
    ]:
        failures.append("doctor --json: %r" % row)
    errors = [item for item in answer["items"] if item["level"] == "error"]
    if (
        answer["schema"] != "zkq.cluster.doctor/1"
        or [item["code"] for item in answer["items"][:3]] != ["ServerOk", "Standalone", "NoLeader"]
        or "zkq-dispatcher" not in errors[0]["next"]
    ):
        failures.append("doctor --json: %r" % answer)


def access_table():
    """The table of zkq doctor names the key of a closed tree and escapes the text of a worker's record."""
    tree = checked_tree(leaders=1, tasks="", more=worker_znodes("w1", users="u\x1b[2J\u202e"))
    key = {"ZKQ_AUTH": "digest:admin:secret"}
    expect("secure", run(["admin", "secure", "--force"], tree=tree, env=key), 0)
    expect(
        "doctor: a closed tree",
        run(["doctor", "-v"], tree=tree, env=key),
        0,
        out_has="""

QUEUE    MAY SUBMIT  TASKS RUN AS          ON WORKERS
default  key admin   u\\x1b[2J\\xe2\\x80\\xae  w1

""",
    )
    items = json.loads(run(["doctor", "--json"], tree=tree, env=key).stdout)["items"]
    rows = [(item["values"]["submitters"], item["values"]["user"]) for item in items if item["code"] == "Access"]
    if rows != [("key admin", "u\x1b[2J\u202e")]:
        failures.append("doctor --json: %r" % rows)


def administering():
    expect(
        "export --file --json",
        run(["admin", "export", "--json", "--file", CLUSTER.folder + "/with-json"]),
        0,
        out_has='{"schema":"zkq.admin.export/1"',
    )
    done = run(["admin", "export"])
    export = done.stdout
    count = sum("path" in json.loads(line) for line in export.splitlines())
    expect("export", done, 0, err="zkq admin: %d znodes\n" % count)
    expect(
        "export: parts may not be read",
        run(["admin", "export"], locked=[QUEUE + "/done/1/" + letter * 12 for letter in "ab"]),
        1,
        err_has="2 could not be read and are missing",
    )
    expect("export: not allowed", run(["admin", "export"], "admin.export=ENOAUTH"), 77)
    with tempfile.TemporaryDirectory() as folder:
        path = folder + "/x"
        expect("export to a file", run(["admin", "export", "-q", "--file", path]), 0, out="", err="")
        if (
            os.listdir(folder) != ["x"]
            or os.stat(path).st_mode & 0o777 != 0o600
            or open(path, "rb").read().count(b"\n") != export.count(b"\n")
        ):
            failures.append("export to a file: %r" % os.listdir(folder))
        expect("export fails", run(["admin", "export", "--file", folder + "/y"], "admin.export=ETIMEOUT"), 69)
        if os.listdir(folder) != ["x"]:
            failures.append("a failed export leaves %r" % os.listdir(folder))
        os.link(path, folder + "/w.part")  # as if another user had prepared it, to read the export
        expect("export: a file has its first name", run(["admin", "export", "-q", "--file", folder + "/w"]), 0)
        if os.path.samefile(path, folder + "/w"):
            failures.append("export has written into an existing file")
        os.mkdir(folder + "/z.part")
        expect(
            "export: its first name is taken",
            run(["admin", "export", "--file", folder + "/z"]),
            66,
            err_has="cannot write " "%s/z: %s/z.part is in the way: " % (folder, folder),
        )
        empty = {"more": {"/zkq": None}}
        expect(
            "import",
            run(["admin", "import", "--file", path], **empty),
            0,
            out_has=[" znodes created", "1 of the tasks had been assigned to a worker"],
            err="",
        )
        with open(path, "wb") as file:
            file.writelines(export.splitlines(True)[:6] + [b"nonsense\n"] + export.splitlines(True)[6:])
        expect("import of nonsense", run(["admin", "import", "--file", path], **empty), 65, err_has=path + ": line 7: ")
    large = "\n".join("default.1.d%011d|x|done|0|||" % number for number in range(1100))
    done = run(
        ["admin", "export"],
        started=True,
        needs={"mode": "at-most-once", "on_lost": "fail"},
        tasks="default.1.hhhhhhhhhhhh|run|running||||\n" + large,
    )
    expect(
        "import: a started at-most-once task",
        run(["admin", "import"], stdin=done.stdout, **empty),
        0,
        out_has="1 at-most-once tasks had already started; they end as lost\n",
    )
    expect(
        "import below nothing",
        run(["admin", "import", "--root=/a/b"], stdin=export),
        1,
        err_has="zkq admin: cannot create /a/b: ",
    )
    expect(
        "import from stdin", run(["admin", "import", "--json"], stdin=export.rstrip(), **empty), 0, out_has='"created":'
    )
    expect("fsck: no tree", run(["admin", "fsck"], more={"/zkq": None}), 78, err_has="no zkq tree here")
    tree = checked_tree(tasks="default.1.iiiiiiiiiiii|x|waiting||||", workers=False)
    CLUSTER.client.create(
        tree.chroot + QUEUE + "/done/1/iiiiiiiiiiii", b'{"id":"default.1.iiiiiiiiiiii","state":"done"}'
    )
    expect(
        "fsck",
        run(["admin", "fsck"], tree=tree),
        1,
        err="",
        out_has=["error    " + QUEUE, "\n         -> zkq admin fsck --zk HOSTS --repair: ", "1 error, 0 notes\n"],
    )
    items = json.loads(run(["admin", "fsck", "--json"], tree=tree).stdout)
    if items["schema"] != "zkq.admin.fsck/1" or ["i" * 12 in item["path"] for item in items["items"]] != [True]:
        failures.append("fsck --json: %r" % items)
    expect(
        "fsck --repair",
        run(["admin", "fsck", "--repair"], tree=tree),
        0,
        out_has=["repaired " + QUEUE, "1 repaired, 0 errors"],
    )


def fsck_escaping():
    """ZooKeeper rejects C0 and C1 control characters in a name, but permits the right-to-left override."""
    tree = checked_tree(tasks="", workers=False)
    path, shown = "/zkq/e\u202evil", "/zkq/e\\xe2\\x80\\xaevil"
    CLUSTER.client.create(tree.chroot + path)
    expect(
        "fsck",
        run(["admin", "fsck"], tree=tree),
        0,
        err="",
        out_has=["note     %s: does not belong to zkq\n" % shown, "--delete='%s': delete it" % shown],
    )
    expect(
        "fsck --delete: no match",
        run(["admin", "fsck", "--delete", "/zkq/typo"], tree=tree),
        1,
        err_has="/zkq/typo: nothing was deleted",
    )
    expect(
        "fsck --delete",
        run(["admin", "fsck", "--delete", path], tree=tree),
        0,
        err="",
        out_has="repaired %s: does not belong to zkq: delete it" % shown,
    )
    # The text of a finding quotes the name of an invalid field.
    tree = checked_tree(tasks="")
    record = {**tree.record("/zkq/workers/w1"), "resources": {"\x1b[2J": 1}}
    CLUSTER.client.set(tree.chroot + "/zkq/workers/w1", json.dumps(record).encode())
    for options, code, level in (([], 1, "error"), (["--repair"], 0, "repaired")):
        expect(
            "fsck: " + level,
            run(["admin", "fsck", *options], tree=tree),
            code,
            err="",
            out_has="%-9s/zkq/workers/w1: cannot be read: resources: \\x1b[2J: " % level,
        )


def keys():
    """The key file is made once, whole, for those who may read it; what is there stays."""
    with tempfile.TemporaryDirectory() as folder:
        conf, key = ["-c", folder + "/zkq.conf"], folder + "/keys/admin"
        open(conf[1], "w").close()
        closed = Tree(CLUSTER, more={"/zkq": None})
        expect(
            "init: no server",
            run(["admin", "init", "--zk=127.0.0.1:1", *conf]),
            69,
            out_has="Key   %s, new; " % key,
            err_has="the key was created, but the tree was not; run the same command again when ZooKeeper is reachable\n",
        )
        text = open(key).read()
        if (
            not re.fullmatch(r"digest:admin:[0-9a-f]{32}\n", text)
            or os.stat(key).st_mode & 0o777 not in (0o600, 0o640)
            or os.stat(folder + "/keys").st_mode & 0o777 not in (0o700, 0o755)
            or sorted(os.listdir(folder + "/keys")) != ["admin", "read", "store", "worker"]
        ):
            failures.append("init: the key file is %r" % text)
        expect(
            "init",
            run(["admin", "init", *conf], tree=closed),
            0,
            out_has=[
                "Key   %s, unchanged\n" % key,
                "Tree  /zkq, new; ",
                "Conf  %s, updated with the servers\n" % conf[1],
                "Next: copy",
                "needs no key\nbut keys/worker",
            ],
        )
        with open(conf[1], "w") as file:
            file.write("[client]\n;[zookeeper]\n;zk = b:1\n[zookeeper]\n; Where:\n;zk = a:1\n[worker]\n")
        expect("init: other servers", run(["admin", "init", *conf], tree=closed), 0, out_has="updated with the servers")
        if (
            open(conf[1]).read()
            != "[client]\n;[zookeeper]\n;zk = b:1\n[zookeeper]\n; Where:\nzk = %s\n[worker]\n" % closed.hosts
        ):
            failures.append("init: zkq.conf is %r" % open(conf[1]).read())
        expect(
            "init: the file says otherwise",
            run(["admin", "init", *conf], more={"/zkq": None}),
            0,
            out_has="zkq.conf, unchanged",
            err_has="zkq.conf:6 lists different servers, which the daemons on this machine will use: " + closed.hosts,
        )
        expect("init: there is a tree", run(["admin", "init", *conf], tree=closed), 0, out_has="Tree  /zkq, unchanged")
        expect("init: an open tree", run(["admin", "init", *conf]), 1, err_has="then: zkq admin secure")
        foreign = Tree(CLUSTER, more={"/zkq": None})
        expect(
            "init: a key from elsewhere",
            run(["admin", "init"], tree=foreign, env={"ZKQ_AUTH": "digest:a:b"}),
            0,
            out_has="Key   ZKQ_AUTH, unchanged\n",
        )
        expect(
            "init: another key's", run(["admin", "init", *conf], tree=foreign), 77, err_has="protected by another key"
        )
        os.mkdir(folder + "/new")
        open(folder + "/new/zkq.conf", "w").close()
        expect(
            "init: another key's, and none here",
            run(["admin", "init", "-c", folder + "/new/zkq.conf"], tree=foreign),
            77,
            err_has="; the new key was removed",
        )
        if os.listdir(folder + "/new/keys"):
            failures.append("init: a key that opens nothing stands where the right one belongs")
        expect(
            "init --keep-tree needs no server",
            run(["admin", "init", "--keep-tree", *conf], tree=closed, env={"ZKQ_ZK": "127.0.0.1:1"}),
            0,
            err="zkq admin: %s:6 lists different servers, which the daemons on this machine will use: HOSTS\n"
            % conf[-1],
        )
        expect(
            "secure: no daemon shows the key",
            run(["admin", "secure", *conf]),
            75,
            out="",
            err_has=["nothing was changed: ", "worker w1"],
        )
        tree = Tree(CLUSTER, more={"/zkq/theirs": b""})
        expect(
            "secure",
            run(["admin", "secure", "--force", *conf], tree=tree),
            0,
            out_has=["updated the permissions of ", " znodes in "],
            err="zkq admin: /zkq/theirs: does not belong to zkq; left unchanged\n",
        )
        expect(
            "secure: refused",
            run(["admin", "secure", "--force", "--json", *conf], locked=[QUEUE + "/keys"]),
            1,
            out_has='"refused":1',
        )
        mark = "admin:" + base64.b64encode(hashlib.sha1(text.strip()[7:].encode()).digest()).decode()[:8]
        expect(
            "key: none",
            run(["admin", "key", *conf]),
            1,
            err_has="is not protected by a key; run 'zkq admin secure --config=",
        )
        expect(
            "key",
            run(["admin", "key", *conf], tree=tree),
            0,
            err="",
            out_has=[mark + " ", " may do everything; presented by 0 daemons\nworker:"],
        )
        expect(
            "key --json",
            run(["admin", "key", "--json", *conf], tree=tree),
            0,
            err="",
            out_has='{"key":"%s","name":"admin","role":"admin","queue":null,"rights":"may do everything","known":true,"daemons_with_key":0,'
            % mark,
        )
        expect(
            "key: two steps",
            run(["admin", "key", "--new", "--revoke-old", *conf], tree=tree),
            64,
            err_has="must be run separately",
        )
        if open(key).read() != text:
            failures.append("init: the key has changed")
        expect(
            "key --new",
            run(["admin", "key", "--new", *conf], tree=tree),
            0,
            out_has="Both keys of %s grant access" % key,
        )
        if open(key).read().splitlines()[1:] != text.splitlines():
            failures.append("key --new: the old key is not the second one: %r" % open(key).read())
        expect(
            "key --revoke-old",
            run(["admin", "key", "--revoke-old", "--timeout=3s", *conf], "connect=1", tree=tree),
            75,
            err_has=["waiting for worker w1: ", "nothing was changed"],
        )
        expect(
            "key --revoke-old --force",
            run(["admin", "key", "--revoke-old", "--force", *conf], tree=tree),
            0,
            out_has="Only the newest key grants access to the tree.",
        )
        if (
            len(open(key).read().splitlines()) != 1
            or open(key).read() == text
            or sorted(os.listdir(folder + "/keys")) != ["admin", "read", "store", "worker"]
        ):
            failures.append("key --revoke-old: left is %r" % open(key).read())
        expect(
            "secure: no key",
            run(["admin", "secure", "--auth-file", folder + "/none"]),
            66,
            err_has="create one with 'zkq admin init --auth-file=%s/none --keep-tree'" % folder,
        )
        expect(
            "init: cannot be made", run(["admin", "init", "--auth-file=/proc/x/y"]), 74, err_has="cannot make /proc/x: "
        )


def broken_output():
    def full(command, **more):
        return run(command.split(), redirect="> /dev/full", **more)

    expect("full disk", full("status"), 74, err_has="cannot write standard output: No space left on device")
    expect("full disk, export", full("admin export"), 74, err_has="cannot write standard output")
    # Commands that exit like their task have one code for all of their own failures. An accepted id is never lost.
    for command, code, err in (
        ("wait --json default.1.bbbbbbbbbbbb", 125, ""),
        ("wait default.1.bbbbbbbbbbbb", 2, ""),
        ("submit x", 74, "accepted as default.1.tok000000001"),
        ("submit --json x", 74, "accepted as default.1.tok000000001"),
    ):
        expect("full disk, " + command, full(command), code, err_has=err)
    ids = ["default.1.f%011d" % number for number in range(261)]
    failed = {"tasks": "\n".join(one + "|x|failed|1|||" for one in ids), "stdin": "\n".join(ids)}
    for command in ("retry -", "retry --json -"):
        done = full(command + " --timeout=100s", **failed)
        expect("full disk, " + command, done, 74, err_has=[one + ": retried as default.1.tok" for one in ids])
        if done.stderr.count(b"retried as") != 261 or len(set(re.findall(rb"tok\d+", done.stderr))) != 261:
            failures.append("full disk, %s: not every new id is reported once: %r" % (command, done.stderr))
    expect(
        "full disk, one line",
        full("submit --stream=-", stdin='{"argv":["true"]}\n'),
        74,
        err_has="line 1: accepted as default.1.tok000000001",
    )
    expect(
        "full disk, file",
        full("submit --stream=-", stdin='{"argv":["true"]}\n' * 2),
        74,
        err_has="lines 1-2: accepted as default.1.",
    )
    # Nor is an id lost when the reader of a pipe has exited.
    for command, more, err in (
        (
            "submit --stream=-",
            {"stdin": '{"argv":["true"]}\n' * 3000},
            ["lines 1-250: accepted as default.", "-3000: accepted as default."],
        ),
        ("retry --timeout=100s -", failed, [one + ": retried as default.1.tok" for one in ids]),
        ("submit x", {}, ["accepted as default.1.tok000000001\n"]),
    ):
        reader, writer = os.pipe()
        os.close(reader)
        expect("reader gone, " + command, run(command.split(), stdout=writer, **more), 0, err_has=err)
        os.close(writer)
    expect("closed", run(["status"], redirect=">&-"), 74, err_has="cannot write standard output")
    expect("closed, nothing to print", run(["queue", "pause", "default"], redirect=">&-"), 0)
    script = '{ "$0" results --no-header - ; echo code $? >&2; } | head -1'
    for missing, first, code in (
        (5, "default.1.zzzzzzzzzzzz,,unknown,,,,,\n", 1),
        (0, "default.1.aaaaaaaaaaaa,frame.sh,done,0,1.500, all is well,,\n", 0),
    ):
        done = subprocess.run(
            ["sh", "-c", script, cases.program(stories.OPTIONS.build, "zkq")],
            input=b"default.1.zzzzzzzzzzzz\n" * missing + b"default.1.aaaaaaaaaaaa\n" * 5000,
            capture_output=True,
            env=environment(Tree(CLUSTER)),
            check=False,
        )
        expect("head", done, 0, out=first, err_has="code %d" % code)
        if b"cannot write" in done.stderr:
            failures.append("head: reports a write error")


def on_a_terminal():
    """What reaches a terminal is harmless, in width and in characters."""
    for arguments, wanted, cut in (
        (["status", "-a"], "e\\x1b[2Jvil", 60),
        (["results", "default.1.kkkkkkkkkkkk"], "b\\x1b]0;x\\x07", None),
        (["show", "default.1.kkkkkkkkkkkk"], "b\\x1b]0;x\\x07", None),
    ):
        shown = on_terminal(arguments)
        if wanted not in shown or "\x1b[2J" in shown or "\u202e" in shown or "\x1b]" in shown:
            failures.append("%s on a terminal: %r" % (" ".join(arguments), shown))
        if arguments[0] == "status" and ("\x1b[31mFAILED\x1b[0m" not in shown):
            failures.append("status on a terminal has no colours: %r" % shown)


def bad_input():
    """Runs the rows of tests/bad/table.py that need a tree with known tasks."""
    shared = Tree(CLUSTER, tasks=UNCHANGED, leaders=1)
    for row in bad_rows.TABLE:
        if isinstance(row, bad_rows.Command) and row.tasks:
            tree = shared if row.tasks == UNCHANGED else Tree(CLUSTER, tasks=row.tasks, leaders=1)
            env = {**bad_rows.programs(stories.OPTIONS.build), **environment(tree)}
            failures.extend("%s: %s" % (row.name, why) for why in bad_rows.execute(env, **row.how))


class Cli(unittest.TestCase):
    def check(self, *parts):
        global CLUSTER
        failures.clear()
        shared_trees.clear()
        with stories.Cluster(session_s=20, lost_after_s=60) as CLUSTER:
            for part in parts:
                part()
        if failures:
            self.fail("\n".join(failures))

    def test_id_abbreviation(self):
        self.check(abbreviated_ids, last_task)

    @stories.sanitized
    def test_submit(self):
        self.check(submitting, files, broken_output)

    def test_wait(self):
        self.check(as_task, waiting)

    def test_interrupt(self):
        self.check(interrupted)

    def test_bad_input(self):
        self.check(bad_input)

    @stories.sanitized
    def test_cancel_update_and_retry(self):
        self.check(cancelling, changing, retrying)

    @stories.sanitized
    def test_list_show_and_explain(self):
        self.check(listing, watched, showing, explaining, on_a_terminal)

    @stories.sanitized
    def test_task_output(self):
        self.check(with_worker, incomplete_logs)

    @stories.short
    def test_cluster_commands(self):
        self.check(workers_and_queues, health, access_table)

    @unittest.skipUnless(FAKETIME, "faketime is missing")
    def test_oldest_task(self):
        self.check(oldest_task)

    def test_admin(self):
        self.check(administering, fsck_escaping, keys)

    @stories.sanitized
    def test_cron(self):
        self.check(schedules, crontabs)
