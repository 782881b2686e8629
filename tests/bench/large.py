# SPDX-License-Identifier: Apache-2.0
"""The parts of tests/bench/run that measure a million waiting tasks, 10,000 due schedules, or 100,000 results."""
import concurrent.futures
import json
import os
import resource
import signal
import statistics
import subprocess
import time

from arena import Arena, stories
from harness.democlusters import plant_results
from harness.proxy import Forwarder

NOWHERE = {"noop": True, "where": "nowhere"}  # no worker has this label: it waits for good
STREAM_RATE, STREAM_TASK = 70, json.dumps({"argv": ["sleep", "0.05"]}) + "\n"
KILLS, KILL_EVERY_S = 10, 5
CUTS = 10


def fill(arena, many):
    """So many more wait in the queue that all other tasks go through. The ids of the last 100,000."""
    arena.configure(waiting_max=10**7)
    for count in filter(None, [many % 100000] + [100000] * (many // 100000)):
        ids = arena.submit_many([NOWHERE] * count)
    return ids


def stop_dispatchers(arena):
    for daemon in arena.daemons:
        if isinstance(daemon, stories.Dispatcher):
            daemon.terminate()


def timed(arena, *words):
    """The median of some runs of a command, in seconds."""
    seconds = []
    for _ in range(5):
        begun = time.monotonic()
        done = arena.zkq(*words, "--timeout=60s")
        seconds.append(time.monotonic() - begun)
        assert done.returncode in (0, 1), done.stderr
    return statistics.median(seconds)


def pauses_after_kills(arena):
    """Tasks of 50 ms come all the time, and the leader is killed again and again; its parent process starts another
    one. The longest pause between two results after each kill, in seconds, in order of length."""
    killed, begun = [], time.monotonic()
    with open(arena.folder + "/ids", "w+", encoding="ascii") as ids, subprocess.Popen(
        arena.program("zkq") + ["submit", "--quiet", "--stream=-"],
        stdin=subprocess.PIPE,
        stdout=ids,
        text=True,
        env=arena.environment,
    ) as submit:
        for count in range(1, STREAM_RATE * KILL_EVERY_S * (KILLS + 1)):
            submit.stdin.write(STREAM_TASK)
            submit.stdin.flush()
            if count % (STREAM_RATE * KILL_EVERY_S) == 0:
                os.kill(arena.wait(arena.leader_pid, 10, "a leader"), signal.SIGKILL)
                killed.append(stories.wall_ms())
            time.sleep(max(0, begun + count / STREAM_RATE - time.monotonic()))
        submit.stdin.close()
        assert submit.wait(60) == 0
        ids.seek(0)
        paths = [arena.result_path(one) for one in ids.read().split()]
    ends = sorted(arena.wait(lambda path=path: arena.client.exists(path), 60, path).ctime for path in paths)
    return sorted(
        max(
            later - end for end, later in zip(ends, ends[1:]) if later > when and end < when + 1000 * (KILL_EVERY_S - 1)
        )
        / 1000
        for when in killed
    )


def seconds_of_a_task(arena):
    begun = time.monotonic()
    # While nobody leads, who submits takes so many tasks for too many.
    arena.wait(lambda: arena.zkq("submit", "--wait", "--timeout=60s", "true").returncode == 0, 60, "a task is done")
    return time.monotonic() - begun


def cold_start(arena):
    """Seconds from the start of the only dispatcher until a task is done."""
    begun = time.monotonic()
    arena.dispatcher("d1", extra=["--tree-memory=4G"])
    seconds_of_a_task(arena)
    return time.monotonic() - begun


def waits_after_cuts(arena):
    """As with ClickHouse Keeper no session goes on after a broken connection. Seconds that a new task takes after each
    cut."""
    (server,) = arena.ensemble.servers
    with Forwarder((server.address, server.port), restores=False) as forwarder:
        dispatcher = arena.dispatcher("d1", forwarder.endpoint, extra=["--tree-memory=4G"])
        seconds_of_a_task(arena)
        waits = []
        for _ in range(CUTS):
            forwarder.cut()
            forwarder.forward()
            waits.append(seconds_of_a_task(arena))
        dispatcher.terminate()
    return waits


def look_and_strike(arena, one):
    """Seconds, by what they are of. One dispatcher runs before and afterwards."""
    found = {}
    for words in ("status", "--count=50"), ("queue", "list"), ("worker", "list"), ("explain", one), ("doctor",):
        found["zkq " + " ".join(word for word in words if word != one)] = timed(arena, *words)
    found["pause in 9 of 10 kills"] = pauses_after_kills(arena)[KILLS * 9 // 10 - 1]
    stop_dispatchers(arena)
    found["task after a lost session, worst of 10"] = max(waits_after_cuts(arena))
    found["task after the start of a dispatcher"] = cold_start(arena)
    return found


def results(table, quick):
    count = 10000 if quick else 100000
    searches = [
        (["--failed"], count // 100, 2),
        (["--all", "--count=50"], 50, None),
        (["--all", "--name=task-%d" % (count - 1), "--count=1"], 1, None),
        (["--all", "--name=task-0"], 1, None),
    ]
    with Arena() as arena:
        stop_dispatchers(arena)
        plant_results(arena, ["etl", "render", "sales"], count, count // 100)
        cold_start(arena)
        table.part("results: %s in three queues, 1 %% failed; new processes" % format(count, ",d"))
        for options, expected, target in searches:
            found = arena.zkq("status", *options, "--no-header", "--output=id").stdout.split()
            assert len(found) == expected, (options, len(found))
            table.add("zkq status " + " ".join(options), timed(arena, "status", *options), "s", most=target)
        table.add("zkq status", timed(arena, "status"), "s", most=2)


def failover(table, quick):
    most = 10000 if quick else 1000000
    targets = {"task after the start of a dispatcher": 3}
    with Arena(workers=0) as arena:
        for name in ("w1", "w2"):
            arena.worker(name, 4)
        few = look_and_strike(arena, fill(arena, 1000)[-1])
        ids = fill(arena, most - 1000)
        many = look_and_strike(arena, ids[-1])
        blocked = look_and_strike(arena, arena.submit_many([{"noop": True, "after": [one]} for one in ids])[-1])
    table.part("failover: tasks wait, others stream past them")
    table.steps("waiting tasks", (1000, most))
    for what in few:
        table.add(what, {1000: few[what], most: many[what]}, "s", most=targets.get(what))
    table.part("... and %s more, each blocked by another one" % format(len(ids), ",d"))
    for what in few:
        table.add(what, blocked[what], "s", most=targets.get(what))


def schedules(table, quick):
    """All are due at the same second, every minute. The servers are stopped right after the first of them got its task.

    The runs must not come faster than the machine can execute them, or the timings measure only the growing backlog.
    """
    every_s, queues = 60, ["q%d" % number for number in range(10)]
    lines = "".join(
        "# s%d\n@every %ds true %d\n" % (number, every_s, number) for number in range(100 if quick else 1000)
    )
    count = len(queues) * lines.count("@")

    def listed():
        return json.loads(arena.zkq("cron", "list", "--json", "--timeout=60s").stdout)["items"]

    def cursors():
        return [
            arena.record("%s/queues/%s/cursors/%s" % (arena.root, queue, name)) or {}
            for queue in queues
            for name in ("s0", "s%d" % (count // len(queues) - 1))
        ]

    with Arena(servers=3, dispatchers=2, workers=0) as arena:
        for queue in queues:
            assert arena.zkq("queue", "create", queue).returncode == 0
        arena.worker("w1", 8, queues=",".join(queues))
        begun, used = time.monotonic(), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        with concurrent.futures.ThreadPoolExecutor(len(queues)) as pool:
            files = [
                arena.zkq(
                    "cron", "import", "-Q", queue, "--tz=UTC", "--overlap=allow", "--catch-up=all", "-", text=lines
                ).stdout
                for queue in queues
            ]
            for done in pool.map(lambda text: arena.zkq("cron", "apply", "-q", "-", text=text, seconds=600), files):
                assert done.returncode == 0, done.stderr
        imported, used = time.monotonic() - begun, sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - used
        due = (time.time() // every_s + 1) * every_s
        arena.wait(lambda: time.time() > due + 0.3, 2 * every_s, "an instant")
        arena.ensemble.halt()
        arena.ensemble.start(300)
        begun, due = time.monotonic(), time.time() // every_s * every_s
        at = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(due))
        arena.wait(
            lambda: all(cursor.get("at", "") >= at for cursor in cursors()),
            300,
            "some cursors have reached the instant",
        )
        arena.wait(lambda: all(one["last"] and one["last"][0]["at"] >= at for one in listed()), 300, "all cursors have")
        settled, looks = time.monotonic() - begun, {
            words: timed(arena, *words.split()) for words in ("status --count=50", "cron list", "doctor")
        }
        stop_dispatchers(arena)
        left = listed()
        arena.stop()
        arena.ensemble.halt()
        told = arena.audit()["servers"][0]["schedules"]  # valid: no instant twice, none early
    table.part("schedules: %s in ten queues, three servers that restart" % format(count, ",d"))
    table.add("zkq cron import and apply, ten at once", imported, "s")
    table.add("  CPU time of these commands", used, "s")
    table.add("the servers are back, and all is settled after", settled, "s")
    for words, seconds in looks.items():
        table.add("zkq " + words, seconds, "s")
    table.add("schedules in ZooKeeper's log", len(told), least=count, counted=True)
    table.add(
        "tasks that they made",
        sum(one["created"] for one in told),
        least=max(count, sum(one["created"] for one in left)),
        counted=True,
    )
    table.add("instants without a task", sum(one["skipped"] + one["missed"] for one in told), most=0, counted=True)
