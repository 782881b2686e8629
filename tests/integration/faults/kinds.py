# SPDX-License-Identifier: Apache-2.0
"""The faults that fault runs inject.

Each fault is a generator. The code before its yield starts the fault, and the code after it ends the fault. It yields
the fields for the history: "target", and "stops", the workers that are completely stopped. A generator that returns
without yielding found no target. KINDS gives the duration and the requirements of each fault.
"""
import os
import resource
import signal
import socket
import subprocess
import threading
import time

from faults.arena import DISPATCHERS, FREEZABLE_WORKER, STORES, WORKERS, children, limit_files, preload
from harness import diskimage, zkserver
from harness.proxy import BOTH, DOWN, UP
from harness.stories import Daemon, KazooException, NoNodeError, processes_in, running

# Version 1 only: in the version 2 hierarchy, tasks would have to leave the cgroups through which their worker pauses
# them.
FREEZER = "/sys/fs/cgroup/freezer"
HOUR = 3600


def signal_all(pids, number):
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass


def ours(arena, pid):
    """Whether it is still a process of this run."""
    try:
        return running(pid) and (os.readlink("/proc/%d/cwd" % pid) + "/").startswith(arena.folder + "/")
    except OSError:
        return False


def leader_or(arena, rng):
    try:
        return arena.leader_name() or rng.choice(DISPATCHERS)
    except KazooException:
        return rng.choice(DISPATCHERS)


def other_dispatcher(name):
    return next(one for one in DISPATCHERS if one != name)


def runner_pid(arena, name):
    daemon = arena.now[name]
    return daemon.pid if daemon.alive() else None


def coordinator(arena, name):
    """The coordinator's pid: the child of the runner of which its znode speaks."""
    pid = runner_pid(arena, name)
    try:
        found = arena.coordinator_pid(name)
    except KazooException:
        return None
    return found if pid and found in children(pid) else None


# ---- processes ----


def dispatcher_kill(arena, rng, seconds):
    name = leader_or(arena, rng)
    if not arena.now[name].alive():
        return
    arena.kill(name)
    yield {"target": name}
    arena.start(name)


def dispatcher_restart(arena, rng, seconds):
    """Its parent process starts another one at once."""
    name = leader_or(arena, rng)
    pid = runner_pid(arena, name)
    if pid and pid != arena.now[name].process.pid:
        signal_all([pid], signal.SIGKILL)
        yield {"target": name}


def dispatchers_kill(arena, rng, seconds):
    if not any(arena.now[name].alive() for name in DISPATCHERS):
        return
    for name in DISPATCHERS:
        arena.kill(name)
    yield {"target": "all dispatchers"}
    for name in DISPATCHERS:
        arena.start(name)


def dispatcher_stop(arena, rng, seconds):
    name = leader_or(arena, rng)
    pid = runner_pid(arena, name)
    if not pid:
        return
    signal_all([pid], signal.SIGSTOP)
    yield {"target": name}
    if ours(arena, pid):
        signal_all([pid], signal.SIGCONT)


def coordinator_kill(arena, rng, seconds):
    name = rng.choice(WORKERS)
    pid = coordinator(arena, name)
    if pid:
        signal_all([pid], signal.SIGKILL)
        yield {"target": name}


def coordinator_stop(arena, rng, seconds):
    name = rng.choice(WORKERS)
    pid = coordinator(arena, name)
    if pid:
        signal_all([pid], signal.SIGSTOP)
        yield {"target": name}
        if ours(arena, pid):
            signal_all([pid], signal.SIGCONT)


def runner_kill(arena, rng, seconds):
    name = rng.choice(WORKERS)
    if not arena.now[name].alive():
        return
    arena.kill(name)
    yield {"target": name}
    arena.start(name)


def runner_stop(arena, rng, seconds):
    name = rng.choice(WORKERS)
    pid, daemon = runner_pid(arena, name), arena.now[name]
    if pid:
        # If the watchdog is silent too when the lease ends, the coordinator kills the runner. Start it again, as
        # systemd would.
        daemon.expected = True
        signal_all([pid], signal.SIGSTOP)
        yield {"target": name}
        if ours(arena, pid):
            signal_all([pid], signal.SIGCONT)
        daemon.expected = not daemon.alive()
        arena.start(name)


def watchdog_kill(arena, rng, seconds):
    name = rng.choice(WORKERS)
    pid = arena.now[name].watchdog_pid()
    if pid:
        signal_all([pid], signal.SIGKILL)
        yield {"target": name}


def watchdog_stop(arena, rng, seconds):
    name = rng.choice(WORKERS)
    pid = arena.now[name].watchdog_pid()
    if pid:
        signal_all([pid], signal.SIGSTOP)
        yield {"target": name}
        if ours(arena, pid):
            signal_all([pid], signal.SIGCONT)


def worker_freeze(arena, rng, seconds):
    """A whole worker with its tasks stands still: by the freezer where there is one, else by SIGSTOP."""
    name = rng.choice(WORKERS)
    pid = runner_pid(arena, name)
    if not pid:
        return
    cage = Freezer.make("zkq-%d-%s" % (os.getpid(), name))
    if cage:
        cage.take([pid] + children(pid))
        cage.freeze()
        yield {"target": name, "stops": [name], "by": "freezer"}
        cage.thaw()
        return
    pids = [pid] + children(pid)
    signal_all(pids, signal.SIGSTOP)
    yield {"target": name, "stops": [name], "by": "SIGSTOP"}
    # su changes its directory to /, so only its ancestry shows that it belongs to this run.
    descendants = children(pid) if ours(arena, pid) else []
    pids = [one for one in reversed(pids) if one in descendants or ours(arena, one)]
    signal_all(pids, signal.SIGCONT)
    zkserver.wait_until(lambda: all([continue_su(one) for one in pids]), 30, "su continues")


def continue_su(pid):
    """su stops itself once it has seen its child stop. Returns False while that may still happen."""
    try:
        with open("/proc/%d/stat" % pid, encoding="utf-8", errors="replace") as file:
            name, state = file.read().split()[1:3]
    except (OSError, ValueError):
        return True
    if (name, state) == ("(su)", "T"):
        signal_all([pid], signal.SIGCONT)
    return name != "(su)" or state in "SZ"


class Freezer:
    def __init__(self, folder):
        self.folder = folder

    @classmethod
    def make(cls, name):
        folder = os.path.join(FREEZER, name)
        try:
            os.mkdir(folder)
        except OSError:
            return None
        return cls(folder)

    @staticmethod
    def write(path, text):
        with open(path, "w", encoding="ascii") as file:
            file.write(text)

    def take(self, pids):
        for pid in pids:
            try:
                self.write(self.folder + "/cgroup.procs", str(pid))
            except OSError:
                pass  # it has ended

    def freeze(self):
        self.write(self.folder + "/freezer.state", "FROZEN")

    def thaw(self):
        """And gives all back that are in it."""
        self.write(self.folder + "/freezer.state", "THAWED")

        def empty():
            with open(self.folder + "/cgroup.procs", encoding="ascii") as file:
                pids = file.read().split()
            for pid in pids:
                try:
                    self.write(FREEZER + "/cgroup.procs", pid)
                except OSError:
                    pass
            return not pids

        zkserver.wait_until(empty, 10, "the freezer is empty")
        os.rmdir(self.folder)


def worker_loss(arena, rng, seconds):
    """Runner and coordinator die at once; another life comes later."""
    name = rng.choice(WORKERS)
    pid = runner_pid(arena, name)
    if pid:
        signal_all(children(pid), signal.SIGKILL)
        arena.kill(name)
        yield {"target": name}
        arena.start(name)


def worker_reboot(arena, rng, seconds):
    """As if its machine had started anew: nothing of it is left, and the boot id is another."""
    name = rng.choice(WORKERS)
    pid = runner_pid(arena, name)
    if not pid:
        return
    family = children(pid)
    arena.kill(name)
    signal_all([one for one in family if ours(arena, one)], signal.SIGKILL)
    path = "%s/boot-%s-%d" % (arena.folder, name, time.monotonic_ns())
    with open(path, "w", encoding="ascii") as file:
        file.write("%08x-0000-4000-8000-%012x\n" % (rng.getrandbits(32), rng.getrandbits(48)))
    if subprocess.run(["unshare", "-m", "true"], capture_output=True, check=False).returncode == 0:
        arena.boots[name] = path
    yield {"target": name}
    arena.start(name)


def same_name(arena, rng, seconds):
    """Another worker of the same name, with a state directory of its own."""
    name = rng.choice(WORKERS)
    work = "%s/state-twin-%s-%d" % (arena.folder, name, time.monotonic_ns())
    os.makedirs(work)
    command = [word for word in arena.command(name) if not word.startswith("--state-dir=")] + ["--state-dir=" + work]
    twin = Daemon("twin-" + name, command, arena.environment, arena.folder)
    twin.expected = True
    arena.daemons.append(twin)
    yield {"target": name}
    twin.kill()


def heeds_hup(pid):
    """Whether it has come so far that SIGHUP does not end it: it is caught (SigCgt), or blocked until it is."""
    try:
        with open("/proc/%d/status" % pid, encoding="ascii") as file:
            masks = [int(line.split()[1], 16) for line in file if line.startswith(("SigCgt:", "SigBlk:"))]
    except OSError:
        return False
    return any(mask & 1 for mask in masks)


def hup_storm(arena, rng, seconds):
    until = time.monotonic() + min(seconds, 1)
    count = 0
    while time.monotonic() < until:
        for name in DISPATCHERS + WORKERS:
            if arena.now[name].alive() and heeds_hup(arena.now[name].pid):
                arena.now[name].process.send_signal(signal.SIGHUP)
                count += 1
        time.sleep(0.01)
    if count:
        yield {"target": "all daemons", "signals": count}


def dispatcher_term(arena, rng, seconds):
    name = leader_or(arena, rng)
    if not arena.now[name].alive():
        return
    arena.now[name].expected = True
    for _ in range(rng.randint(1, 10)):
        arena.now[name].process.send_signal(signal.SIGTERM)
    arena.kill(name, signal.SIGTERM)
    yield {"target": name}
    arena.start(name)


def worker_term(arena, rng, seconds):
    """It drains, then another life begins."""
    name = rng.choice(WORKERS)
    if not arena.now[name].alive():
        return
    arena.now[name].expected = True
    arena.now[name].process.send_signal(signal.SIGTERM)
    yield {"target": name}
    if arena.kill(name, signal.SIGTERM) is None:
        arena.kill(name)
    arena.start(name)


def few_files(arena, rng, seconds):
    """No more descriptors: of a dispatcher or a coordinator or a runner."""
    name = rng.choice(DISPATCHERS + WORKERS)
    pid = coordinator(arena, name) if name in WORKERS and rng.random() < 0.5 else runner_pid(arena, name)
    if not pid:
        return
    before = limit_files(pid, rng.choice([0, 1, 3]))
    yield {"target": "%s (pid %d)" % (name, pid)}
    if ours(arena, pid):
        resource.prlimit(pid, resource.RLIMIT_NOFILE, before)


def clock_jump(arena, rng, seconds):
    """The wall clock of one daemon goes an hour forth or back, and back again."""
    if not preload() or "clock" not in arena.needs:
        return
    name = rng.choice(DISPATCHERS + WORKERS)
    hours = rng.choice([-1, 1, 24, -24])
    set_clock(arena, name, hours * HOUR)
    yield {"target": name, "hours": hours}
    set_clock(arena, name, 0)


def set_clock(arena, name, seconds):
    """In one step, so that nobody reads half a line."""
    path = arena.clock_file(name)
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write("%+d\n" % seconds)
    os.rename(path + ".new", path)


# ---- servers ----


def pick_server(arena, rng, leads):
    servers = arena.ensemble.servers
    leader = arena.ensemble.leader()
    if leads:
        return leader or rng.choice(servers)
    return rng.choice([server for server in servers if server is not leader])


def server_kill(leads):
    def kind(arena, rng, seconds):
        server = pick_server(arena, rng, leads)
        if not server.alive():
            return
        arena.ensemble.kill_server(server)
        yield {"target": "zk%d" % server.number}
        bring_back(arena, [server])

    return kind


def server_stop(leads):
    def kind(arena, rng, seconds):
        server = pick_server(arena, rng, leads)
        if server.alive() and not server.paused:
            arena.ensemble.pause_server(server)
            yield {"target": "zk%d" % server.number}
            if server.alive() and server.paused:
                arena.ensemble.resume_server(server)

    return kind


def bring_back(arena, servers):
    """Starts them and waits until they serve, or until it is not to be expected: another fault may hinder them."""
    for server in servers:
        if not server.alive():
            arena.ensemble.start_server(server)
    deadline = time.monotonic() + 8
    while time.monotonic() < deadline and not all(server.mode() for server in servers):
        time.sleep(0.1)


def quorum_lost(arena, rng, seconds):
    servers = rng.sample(arena.ensemble.servers, 2)
    if not any(server.alive() for server in servers):
        return
    for server in servers:
        arena.ensemble.kill_server(server)
    yield {"target": " ".join("zk%d" % server.number for server in servers)}
    bring_back(arena, servers)


def ensemble_halt(arena, rng, seconds):
    for server in arena.ensemble.servers:
        arena.ensemble.kill_server(server)
    yield {"target": "all servers"}
    bring_back(arena, arena.ensemble.servers)


def rolling_restart(arena, rng, seconds):
    for server in arena.ensemble.servers:
        arena.ensemble.kill_server(server, signal.SIGTERM)
        bring_back(arena, [server])
    yield {"target": "all servers, one after another"}


def server_disk(arena, rng, seconds):
    """The disk of a server is full; it ends, and is started when there is room."""
    server = arena.ensemble.small_disk
    if not server or not server.alive():
        return
    fill(server.folder + "/ballast")
    yield {"target": "zk%d" % server.number}
    os.unlink(server.folder + "/ballast")
    bring_back(arena, [server])


def fill(path):
    """Takes all room of its file system."""
    with open(path, "wb", buffering=0) as file:
        for size in (1 << 20, 4096, 1):
            try:
                while True:
                    file.write(b"\1" * size)
            except OSError:
                pass


def worker_disk(arena, rng, seconds):
    name = WORKERS[-1]
    state = "%s/state-%s" % (arena.folder, name)
    if state not in arena.mounted:
        return
    fill(state + "/ballast")
    yield {"target": name}
    os.unlink(state + "/ballast")


def worker_disk_freeze(arena, rng, seconds):
    """Every write to a worker's state directory blocks."""
    if not arena.freezable or not diskimage.freeze(arena.freezable):
        return
    try:
        yield {"target": FREEZABLE_WORKER}
    finally:
        diskimage.thaw(arena.freezable)


def lock_pipe(pipe, quiet):
    """The kernel holds the lock of the pipe while splice(2) waits for the socket, until its peer is closed."""
    try:
        os.splice(quiet.fileno(), pipe, 1)
    except BrokenPipeError:
        pass  # the task has ended
    finally:
        os.close(pipe)
        quiet.close()


def blocked_pipes(arena, rng, seconds):
    """Whoever reads, writes or closes the standard output of a worker's running tasks blocks in the kernel."""
    name = rng.choice(WORKERS)
    holders = {}  # pipe: thread, and the socket that releases it
    for pid in processes_in("%s/work-%s" % (arena.folder, name)):
        try:
            pipe = os.readlink("/proc/%d/fd/1" % pid)
            if pipe in holders or not pipe.startswith("pipe:"):
                continue
            stdout = os.open("/proc/%d/fd/1" % pid, os.O_WRONLY | os.O_NONBLOCK)
        except OSError:
            continue
        os.set_blocking(stdout, True)
        quiet, peer = socket.socketpair()
        holders[pipe] = threading.Thread(target=lock_pipe, args=(stdout, quiet), daemon=True), peer
        holders[pipe][0].start()
    if not holders:
        return
    try:
        yield {"target": name, "pipes": len(holders)}
    finally:
        for _, peer in holders.values():
            peer.close()
        for thread, _ in holders.values():
            thread.join()


# ---- connections ----


def peers_of(arena, server):
    """The forwarders between one server and the others, both ways of calling."""
    return [one for (a, b), both in arena.ensemble.peers.items() if server.number in (a, b) for one in both]


def peer_cut(leads, how):
    def kind(arena, rng, seconds):
        server = pick_server(arena, rng, leads)
        links = peers_of(arena, server)
        for link in links:
            how(link, rng)
        yield {"target": "zk%d" % server.number}
        for link in links:
            link.forward()

    return kind


def link_fault(pick, how):
    """Something is done to the connections of one daemon to the servers."""

    def kind(arena, rng, seconds):
        name = pick(arena, rng)
        links = arena.ensemble.link(name)
        if rng.random() < 0.3:
            links = rng.sample(links, 2)
        for link in links:
            how(link, rng)
        yield {"target": name, "servers": len(links)}
        for link in links:
            link.forward()

    return kind


def a_worker(arena, rng):
    return rng.choice(WORKERS)


def a_client(arena, rng):
    return "cli"


def anybody(arena, rng):
    return rng.choice(DISPATCHERS + WORKERS)


def cut(link, rng):
    link.cut()


def swallow(link, rng):
    link.swallow()


def one_way(link, rng):
    link.swallow(rng.choice([UP, DOWN]))


def slow(link, rng):
    link.delay(rng.uniform(0.1, 0.5), rng.choice([UP, DOWN, BOTH]))


def a_little_slow(link, rng):
    link.delay(rng.uniform(0.02, 0.2))


def nth_byte(way):
    def how(link, rng):
        count = int(2 ** rng.uniform(0, 15))
        (link.reset_after if rng.random() < 0.6 else link.swallow_after)(count, way)

    return how


def split(arena, rng, seconds):
    """Dispatchers see one server only, workers the others, and between them is nothing."""
    alone = rng.choice(arena.ensemble.servers)
    links = peers_of(arena, alone)
    for name in DISPATCHERS + WORKERS:
        for server, link in zip(arena.ensemble.servers, arena.ensemble.link(name)):
            if (server is alone) != (name in DISPATCHERS):
                links = links + [link]
    for link in links:
        link.cut()
    yield {"target": "dispatchers and zk%d from the others" % alone.number}
    for link in links:
        link.forward()


def all_slow(arena, rng, seconds):
    links = [link for name in DISPATCHERS + WORKERS for link in arena.ensemble.link(name)]
    for link in links:
        link.delay(0.3)
    yield {"target": "all daemons"}
    for link in links:
        link.delay(0)


# ---- the file store; each fault hits one instance or both ----


def store_kill(arena, rng, seconds):
    names = rng.sample(STORES, rng.randint(1, 2))
    for name in names:
        arena.kill(name)
    yield {"target": " ".join(names)}
    for name in names:
        arena.start(name)


def store_link_fault(how, from_zookeeper=False):
    def kind(arena, rng, seconds):
        names = rng.sample(STORES, rng.randint(1, 2))
        links = [
            link
            for name in names
            for link in (arena.ensemble.link(name) if from_zookeeper else [arena.store_links[name]])
        ]
        for link in links:
            how(link, rng)
        yield {"target": " ".join(names)}
        for link in links:
            link.forward()

    return kind


def mid_transfer(link, rng):
    link.reset_after(rng.randrange(100000), rng.choice([UP, DOWN]))


# ---- strangers in the tree ----


def poison(arena, rng, seconds):
    """Znodes that have no business there. What would stay for ever is removed when the fault is over."""
    queue = arena.root + "/queues/default"
    name = "poison-%d" % rng.getrandbits(40)
    wanted = [
        (queue + "/inbox/" + name + "-a", b"\xff\x00" * 500),
        (queue + "/inbox/" + name + "-b", b""),
        (queue + "/inbox/" + name + "-c", b'{"argv":[]}'),
        (queue + "/inbox/" + name + " \u202e", b"[" * 5000),
        (queue + "/tasks/0/" + name, b"x"),
        (queue + "/tasks/" + name, b""),
        (queue + "/classes/" + name, b"{}"),
        (queue + "/done/0/" + name, b"x"),
        (queue + "/requests/" + name, b""),
        (queue + "/requests/0.%012d" % rng.getrandbits(39), b'{"hold":true,"tasks":[7]}'),
        (arena.root + "/assign/" + name, b"{"),
        (arena.root + "/workers/" + name, b"[]"),
        (arena.root + "/candidates/" + name + "-n_0000000000", b""),
        (arena.root + "/queues/" + name + "-Q", b"not json"),
        (arena.root + "/" + name, b""),
    ]
    made = []
    for path, data in rng.sample(wanted, 6):
        try:
            arena.client.create(path, data)
            made.append(path)
        except KazooException:
            pass
    yield {"target": " ".join(path[len(arena.root) :] for path in made)}
    for path in made:
        for _ in range(20):
            try:
                arena.client.delete(path, recursive=True)
                break
            except (NoNodeError, ValueError):
                break
            except KazooException:
                time.sleep(0.2)


def by_hand(arena, rng, seconds):
    """Somebody deletes an ephemeral znode of a daemon that lives."""
    try:
        if rng.random() < 0.4:
            paths = ["%s/candidates/%s" % (arena.root, name) for name in arena.children(arena.root + "/candidates")]
        elif rng.random() < 0.5:
            paths = ["%s/workers/%s" % (arena.root, name) for name in arena.children(arena.root + "/workers")]
        else:
            paths = [
                "%s/assign/%s/%s" % (arena.root, folder, name)
                for folder in arena.children(arena.root + "/assign")
                for name in arena.children("%s/assign/%s" % (arena.root, folder))
                if name.startswith("live-")
            ]
        path = rng.choice(sorted(paths)) if paths else None
        if path:
            arena.client.delete(path)
    except KazooException:
        return
    if path:
        yield {"target": path[len(arena.root) :]}


class Kind:
    """numbers: of the fault matrix. seconds: (shortest, longest), drawn; below and above the session time-out of 2 s.
    need: what must be prepared before the daemons start. once: at most one of these in a run, for the sake of its
    length.
    """

    def __init__(self, act, numbers, seconds, need=None, once=False):
        self.act, self.numbers, self.seconds, self.need, self.once = act, numbers.split(), seconds, need, once


KINDS = {
    "dispatcher-kill": Kind(dispatcher_kill, "F1", (0, 3)),
    "dispatcher-restart": Kind(dispatcher_restart, "F1", (0, 1)),
    "dispatchers-kill": Kind(dispatchers_kill, "F4", (0.5, 4)),
    "dispatcher-pause-long": Kind(dispatcher_stop, "F2", (2.6, 4)),
    "dispatcher-pause-short": Kind(dispatcher_stop, "F3", (0.2, 1.2)),
    "coordinator-kill": Kind(coordinator_kill, "F5", (0, 0.5)),
    "coordinator-pause": Kind(coordinator_stop, "F6", (0.3, 4.5)),
    "runner-kill": Kind(runner_kill, "F5", (0, 2)),
    "runner-pause": Kind(runner_stop, "F6", (0.3, 4.5)),
    "watchdog-kill": Kind(watchdog_kill, "F5", (0, 0.5)),
    "watchdog-pause": Kind(watchdog_stop, "F6", (0.3, 4.5)),
    "worker-freeze": Kind(worker_freeze, "F6", (0.5, 4.5)),
    "worker-freeze-long": Kind(worker_freeze, "F6", (7, 8), once=True),
    "worker-loss": Kind(worker_loss, "F5", (0, 3)),
    "worker-loss-long": Kind(worker_loss, "F5", (7, 8), once=True),
    "worker-reboot": Kind(worker_reboot, "F22", (0.5, 3)),
    "same-name": Kind(same_name, "F23", (1, 3)),
    "hup-storm": Kind(hup_storm, "F29", (0.2, 1)),
    "dispatcher-term": Kind(dispatcher_term, "F29", (0, 1)),
    "worker-term": Kind(worker_term, "F29", (0.2, 2)),
    "few-files": Kind(few_files, "F28", (0.5, 3)),
    "clock-jump": Kind(clock_jump, "F16", (0.5, 4), "clock"),
    "server-kill-leader": Kind(server_kill(True), "F10", (0, 2)),
    "server-kill-follower": Kind(server_kill(False), "F10", (0, 2)),
    "server-pause-leader": Kind(server_stop(True), "F10", (0.5, 4)),
    "server-pause-follower": Kind(server_stop(False), "F10", (0.5, 4)),
    "quorum-lost": Kind(quorum_lost, "F12", (0.5, 3), once=True),
    "ensemble-halt": Kind(ensemble_halt, "F12", (0.5, 2), once=True),
    "rolling-restart": Kind(rolling_restart, "F11", (0, 0), once=True),
    "server-disk": Kind(server_disk, "F15", (0.5, 3), once=True),
    "worker-disk": Kind(worker_disk, "F17", (1, 4), "disk"),
    "worker-disk-freeze": Kind(worker_disk_freeze, "F17", (1, 4.5), "image"),
    "worker-disk-freeze-long": Kind(worker_disk_freeze, "F17", (7, 12), "image", once=True),
    "blocked-pipes": Kind(blocked_pipes, "F19", (1, 4.5)),
    "blocked-pipes-long": Kind(blocked_pipes, "F19", (7, 12), once=True),
    "peer-cut-leader": Kind(peer_cut(True, cut), "F13", (0.5, 3.5)),
    "peer-cut-follower": Kind(peer_cut(False, cut), "F13", (0.5, 3.5)),
    "peer-swallow-leader": Kind(peer_cut(True, swallow), "F13", (0.5, 3.5)),
    "peer-one-way": Kind(peer_cut(False, one_way), "F13", (0.5, 3.5)),
    "peer-slow": Kind(peer_cut(True, a_little_slow), "F14", (0.5, 4)),
    "worker-cut": Kind(link_fault(a_worker, cut), "F7", (0.3, 4.5)),
    "worker-swallow": Kind(link_fault(a_worker, swallow), "F7", (0.3, 4.5)),
    "worker-cut-long": Kind(link_fault(a_worker, cut), "F7", (6.5, 8), once=True),
    "leader-cut": Kind(link_fault(leader_or, cut), "F8", (0.3, 4)),
    "leader-swallow": Kind(link_fault(leader_or, swallow), "F8", (0.3, 4)),
    "one-way": Kind(link_fault(anybody, one_way), "F13", (0.3, 4)),
    "split": Kind(split, "F13", (0.5, 4)),
    "reply-lost-leader": Kind(link_fault(leader_or, nth_byte(DOWN)), "F9", (0.3, 3)),
    "reply-lost-worker": Kind(link_fault(a_worker, nth_byte(DOWN)), "F9", (0.3, 3)),
    "reply-lost-client": Kind(link_fault(a_client, nth_byte(DOWN)), "F9", (0.3, 3)),
    "request-cut": Kind(link_fault(anybody, nth_byte(UP)), "F9", (0.3, 3)),
    "slow-link": Kind(link_fault(anybody, slow), "F14", (0.5, 4)),
    "all-slow": Kind(all_slow, "F14", (0.5, 3)),
    "poison": Kind(poison, "F24", (0.5, 3)),
    "by-hand": Kind(by_hand, "F25", (0, 0)),
    "store-kill": Kind(store_kill, "F33", (0.3, 4)),
    "store-cut": Kind(store_link_fault(cut), "F33", (0.3, 4)),
    "store-one-way": Kind(store_link_fault(one_way), "F33", (0.3, 4)),
    "store-transfer-cut": Kind(store_link_fault(mid_transfer), "F33", (1, 4)),
    "store-zookeeper-cut": Kind(store_link_fault(swallow, from_zookeeper=True), "F33", (0.3, 4)),
}
STORE_KINDS = sorted(name for name in KINDS if name.startswith("store-"))  # every run has one
