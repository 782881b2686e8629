#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the throughput of other queues, all from Debian packages, in complete cycles (put, take, finish) per second.

usage: peers.py [--zk SERVERS] [--seconds N] [--json] [NAME...]     NAME is a substring; default: all installed queues

There are one producer and two consumers, and payloads of 300 bytes. Each queue is used as its manual recommends for
throughput, with its own pipelining and batching, so that the client is not the bottleneck. Install the packages with
"etc/packaging/install-packages bench". Missing queues are skipped. A failure is reported on stderr and gives exit
status 1.

--json prints one object, which omits queues without a rate:
    {"beanstalkd -f0": {"rate": 4391.0, "guarantee": "at least once, one machine"}, ...}
"""
import argparse
import collections
import contextlib
import ctypes
import importlib.util
import json
import multiprocessing
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import traceback

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "integration"))
from harness import zkserver  # noqa: E402
from harness.zkserver import wait_until  # noqa: E402

PAYLOAD = b"x" * 300
CONSUMERS = 2
AHEAD = 500  # items that wait: nobody runs dry, and no list gets long
BATCH = 50  # sent together by those that can
JAVA = "/usr/share/java/"
CURATOR = [
    JAVA + name + ".jar"
    for name in (
        "curator-recipes",
        "curator-framework",
        "curator-client",
        "guava",
        "zookeeper",
        "slf4j-api",
        "slf4j-nop",
    )
]

# servers: of ZooKeeper; folder: on the disk that is measured; seconds: to measure at most, starting comes on top.
Context = collections.namedtuple("Context", "servers folder seconds")
# missing(): what is absent, None = it can run; measure(context): whole cycles a second.
Peer = collections.namedtuple("Peer", "name guarantee missing measure")


class Crew:
    """The processes of one measurement. Each leads a session, and is ended with all that it has started, by its id."""

    def __init__(self, context):
        self.folder = tempfile.mkdtemp(prefix="peer-", dir=context.folder)
        self.seconds = context.seconds
        self.pids = []
        self.room = multiprocessing.Semaphore(AHEAD)  # producers take it, consumers give it back
        self.taken = multiprocessing.RawArray("q", CONSUMERS)

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        for pid in reversed(self.pids):
            os.kill(pid, signal.SIGTERM)
            deadline = time.monotonic() + 5
            while not has_ended(pid) and time.monotonic() < deadline:
                time.sleep(0.01)
            try:
                os.killpg(pid, signal.SIGKILL)  # still its own: nobody has waited for it yet
            except ProcessLookupError:
                pass
            os.waitpid(pid, 0)
        shutil.rmtree(self.folder, ignore_errors=True)

    def start(self, work, *arguments):
        """Runs a function in a process of its own, with its output in the log."""
        pid = os.fork()
        if pid:
            self.pids.append(pid)
            return pid
        try:
            os.setsid()
            ctypes.CDLL(None).prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG: whatever ends us ends it
            for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
                signal.signal(number, signal.SIG_DFL)
            log = os.open(self.folder + "/log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(log, 1)
            os.dup2(log, 2)
            os.chdir(self.folder)
            work(*arguments)
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stderr.flush()
            os._exit(1)

    def serve(self, command, address):
        """Starts a server and waits until it listens."""
        pid = self.start(os.execvp, command[0], command)
        wait_until(lambda: has_ended(pid) or listens(address), 20, "%s listens" % command[0])
        self.check()

    def check(self):
        """Raises the end of the log when a process has ended."""
        if any(has_ended(pid) for pid in self.pids):
            with open(self.folder + "/log", "rb") as log:
                raise ChildProcessError("a process ended:\n" + log.read()[-2000:].decode("utf-8", "replace"))

    def done(self, items, consumer):
        """A consumer has done with so many."""
        self.taken[consumer] += items
        for _ in range(items):
            self.room.release()

    def take_room(self, items=1):
        for _ in range(items):
            self.room.acquire()

    def rate(self, count=None):
        """Whole cycles a second; count() tells how many there were. The first third is for programs to get going."""
        count = count or (lambda: sum(self.taken))

        def begun():
            self.check()
            return count() > 0

        wait_until(begun, 20, "the first cycle")
        for share in (1 / 3, 2 / 3):
            begin, before = time.monotonic(), count()
            while time.monotonic() < begin + share * self.seconds:
                self.check()
                time.sleep(0.02)
        return (count() - before) / (time.monotonic() - begin)


def has_ended(pid):
    return os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None


def connect(address):
    link = socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET)
    try:
        link.connect(address)
    except OSError:
        link.close()
        raise
    if not isinstance(address, str):
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return link


def listens(address):
    try:
        connect(address).close()
    except OSError:
        return False
    return True


def absent(*needs):
    """A function that says which of these is missing: programs, files, modules of Python ("python3: redis")."""

    def there(need):
        if need.startswith("python3: "):
            return importlib.util.find_spec(need[9:]) is not None
        return os.path.exists(need) if need.startswith("/") else shutil.which(need) is not None

    return lambda: next((need for need in needs if not there(need)), None)


# ---- on ZooKeeper ----


def kazoo_client(context):
    """Whoever finds an item taken by the other consumer looks for the next at once; the default waits for a tenth of a
    second."""
    from kazoo.client import KazooClient

    client = KazooClient(context.servers, command_retry={"max_tries": -1, "delay": 0, "max_delay": 0})
    client.start()
    return client


def kazoo_rate(context, put, take):
    """put(client, path) and take(client, path) return a function that does it."""
    path = "/peers/" + os.urandom(4).hex()

    def produce(crew):
        put_some = put(kazoo_client(context), path, crew)

        def forever():
            while True:
                put_some()

        # An answer takes a write to the disk: several threads keep one producer from waiting for each.
        threads = [threading.Thread(target=forever) for _ in range(8)]
        for thread in threads:
            thread.start()
        threads[0].join()

    def consume(crew, number):
        take_one = take(kazoo_client(context), path)
        while True:
            if take_one():
                crew.done(1, number)

    client = kazoo_client(context)
    client.ensure_path(path)
    try:
        with Crew(context) as crew:
            crew.start(produce, crew)
            for number in range(CONSUMERS):
                crew.start(consume, crew, number)
            return crew.rate()
    finally:
        client.delete(path, recursive=True)
        client.stop()
        client.close()


def kazoo_queue(context):
    def put(client, path, crew):
        queue = client.Queue(path)

        def put_one():
            crew.take_room()
            queue.put(PAYLOAD)

        return put_one

    def take(client, path):
        queue = client.Queue(path)
        return lambda: queue.get() is not None

    return kazoo_rate(context, put, take)


def kazoo_locking_queue(context):
    def put(client, path, crew):
        queue = client.LockingQueue(path)

        def put_some():
            crew.take_room(BATCH)
            queue.put_all([PAYLOAD] * BATCH)

        return put_some

    def take(client, path):
        queue = client.LockingQueue(path)
        return lambda: queue.get(1) is not None and queue.consume()

    return kazoo_rate(context, put, take)


def curator(context, *options):
    with tempfile.TemporaryDirectory(prefix="peer-", dir=context.folder) as folder:
        subprocess.run(["javac", "-cp", ":".join(CURATOR), "-d", folder, HERE + "/CuratorQueue.java"], check=True)
        done = subprocess.run(
            [
                "java",
                "-cp",
                ":".join([folder, *CURATOR]),
                "CuratorQueue",
                context.servers,
                str(context.seconds),
                str(len(PAYLOAD)),
                str(CONSUMERS),
                str(AHEAD),
                *options,
            ],
            stdout=subprocess.PIPE,
            check=True,
        )
        return float(done.stdout)


# ---- servers of their own ----


def beanstalkd(context):
    def produce(crew, address):
        link = connect(address)
        answers = link.makefile("rb")
        while True:
            crew.take_room(BATCH)
            link.sendall(b"put 0 0 600 %d\r\n%s\r\n" % (len(PAYLOAD), PAYLOAD) * BATCH)
            for _ in range(BATCH):
                if not answers.readline().startswith(b"INSERTED "):
                    raise ValueError("not inserted")

    def consume(crew, address, number):
        link = connect(address)
        answers = link.makefile("rb")
        link.sendall(b"reserve\r\n")
        while True:
            _, job, size = answers.readline().split()
            answers.read(int(size) + 2)
            link.sendall(b"delete %s\r\nreserve\r\n" % job)
            if answers.readline() != b"DELETED\r\n":
                raise ValueError("not deleted")
            crew.done(1, number)

    with Crew(context) as crew:
        address = "127.0.0.1", zkserver.free_port("127.0.0.1")
        crew.serve(["beanstalkd", "-l", address[0], "-p", str(address[1]), "-b", crew.folder, "-f0"], address)
        crew.start(produce, crew, address)
        for number in range(CONSUMERS):
            crew.start(consume, crew, address, number)
        return crew.rate()


# Packets of gearmand's protocol.
CAN_DO, PRE_SLEEP, NOOP, JOB_CREATED, GRAB_JOB, NO_JOB, JOB_ASSIGN, WORK_COMPLETE, SUBMIT_JOB_BG = (
    1,
    4,
    6,
    8,
    9,
    10,
    11,
    13,
    18,
)


def gearman_packet(kind, *words):
    data = b"\0".join(words)
    return b"\0REQ" + struct.pack(">II", kind, len(data)) + data


def gearman_answer(answers):
    kind, size = struct.unpack(">II", answers.read(12)[4:])
    return kind, answers.read(size).split(b"\0", 2)


def gearmand(context):
    def produce(crew, address):
        link = connect(address)
        answers = link.makefile("rb")
        while True:
            crew.take_room(BATCH)
            link.sendall(gearman_packet(SUBMIT_JOB_BG, b"nothing", b"", PAYLOAD) * BATCH)
            for _ in range(BATCH):
                if gearman_answer(answers)[0] != JOB_CREATED:
                    raise ValueError("not created")

    def consume(crew, address, number):
        link = connect(address)
        answers = link.makefile("rb")
        link.sendall(gearman_packet(CAN_DO, b"nothing") + gearman_packet(GRAB_JOB))
        while True:
            kind, words = gearman_answer(answers)
            if kind == JOB_ASSIGN:
                link.sendall(gearman_packet(WORK_COMPLETE, words[0], b"") + gearman_packet(GRAB_JOB))
                crew.done(1, number)
            elif kind == NO_JOB:
                link.sendall(gearman_packet(PRE_SLEEP))
            elif kind == NOOP:
                link.sendall(gearman_packet(GRAB_JOB))

    with Crew(context) as crew:
        address = "127.0.0.1", zkserver.free_port("127.0.0.1")
        crew.serve(["gearmand", "-L", address[0], "-p", str(address[1]), "-l", "stderr"], address)
        crew.start(produce, crew, address)
        for number in range(CONSUMERS):
            crew.start(consume, crew, address, number)
        return crew.rate()


def nothing(payload):
    """The task of rq."""


def redis_server(crew):
    """Every answer waits for the disk. Returns the path of its socket."""
    path = crew.folder + "/redis"
    crew.serve(
        [
            "redis-server",
            "--port",
            "0",
            "--unixsocket",
            path,
            "--dir",
            crew.folder,
            "--save",
            "",
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
        ],
        path,
    )
    return path


def rq(context, worker_class="Worker"):
    def produce(path):
        import redis
        from rq import Queue

        queue = Queue(connection=redis.Redis(unix_socket_path=path))
        while True:
            if queue.count < AHEAD:
                queue.enqueue_many([Queue.prepare_data(nothing, [PAYLOAD]) for _ in range(BATCH)])
            else:
                time.sleep(0.01)

    def consume(path):
        import redis
        import rq.worker

        connection = redis.Redis(unix_socket_path=path)
        getattr(rq.worker, worker_class)(["default"], connection=connection).work(logging_level="WARNING")

    import redis
    from rq.registry import FinishedJobRegistry

    with Crew(context) as crew:
        path = redis_server(crew)
        crew.start(produce, path)
        for _ in range(CONSUMERS):
            crew.start(consume, path)
        with redis.Redis(unix_socket_path=path) as connection:
            finished = FinishedJobRegistry("default", connection=connection)
            return crew.rate(lambda: connection.zcard(finished.key))


def celery(context):
    def application(path):
        from celery import Celery

        app = Celery("peers", broker="redis+socket://" + path, backend="redis+socket://" + path)
        app.conf.worker_prefetch_multiplier = 100  # as its manual advises for short tasks
        return app, app.task(name="nothing")(nothing)

    def produce(path):
        import redis

        app, task = application(path)
        connection = redis.Redis(unix_socket_path=path)
        with app.producer_pool.acquire() as producer:
            while True:
                if connection.llen("celery") < AHEAD:
                    for _ in range(BATCH):
                        task.apply_async([PAYLOAD.decode()], producer=producer)
                else:
                    time.sleep(0.01)

    def consume(path):
        application(path)[0].worker_main(
            [
                "worker",
                "--pool=prefork",
                "--concurrency=%d" % CONSUMERS,
                "--loglevel=WARNING",
                "--without-gossip",
                "--without-mingle",
                "--without-heartbeat",
            ]
        )

    import redis

    with Crew(context) as crew:
        path = redis_server(crew)
        crew.start(produce, path)
        crew.start(consume, path)
        with redis.Redis(unix_socket_path=path) as connection:
            return crew.rate(lambda: connection.dbsize())  # each result is a key


# ---- that start a process for each ----


def task_spooler(context):
    """Rounds: its list is cleared between them, since it gets slow with all that have ended."""
    with tempfile.TemporaryDirectory(prefix="peer-", dir=context.folder) as folder:
        environment = dict(os.environ, TMPDIR=folder, TS_SOCKET=folder + "/socket", TS_SLOTS=str(CONSUMERS))
        round_of = "i=0; while [ $i -lt 100 ]; do tsp -n true; i=$((i + 1)); done; tsp -w; tsp -C"
        count, begin = 0, time.monotonic()
        try:
            while time.monotonic() < begin + context.seconds:
                subprocess.run(["sh", "-c", round_of], env=environment, stdout=subprocess.DEVNULL, check=True)
                count += 100
            return count / (time.monotonic() - begin)
        finally:
            subprocess.run(["tsp", "-K"], env=environment, check=False)  # ends the server behind this socket


def gnu_parallel(context):
    """The items are its arguments; what is in the pipe when the time is over is still done, and counts."""
    with tempfile.TemporaryDirectory(prefix="peer-", dir=context.folder) as folder:
        environment = dict(os.environ, HOME=folder, TMPDIR=folder, PARALLEL_SHELL="/bin/sh")
        count, begin = 0, time.monotonic()
        with subprocess.Popen(
            ["parallel", "-j4", "true"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, env=environment, bufsize=0
        ) as process:
            while time.monotonic() < begin + context.seconds:
                process.stdin.write(PAYLOAD + b"\n")
                count += 1
            process.stdin.close()
            if process.wait() != 0:
                raise ChildProcessError("parallel: exit %d" % process.returncode)
        return count / (time.monotonic() - begin)


CURATOR_NEEDS = absent("javac", *CURATOR)
CELERY_NEEDS = absent("redis-server", "python3: redis", "python3: celery")
RQ_NEEDS = absent("redis-server", "python3: redis", "python3: rq")
PEERS = (
    Peer("kazoo Queue", "an item is lost with its consumer", absent("python3: kazoo"), kazoo_queue),
    Peer("kazoo LockingQueue", "at least once", absent("python3: kazoo"), kazoo_locking_queue),
    Peer("Curator DistributedQueue", "an item is lost with its consumer", CURATOR_NEEDS, curator),
    Peer(
        "Curator DistributedQueue, lockPath", "at least once", CURATOR_NEEDS, lambda context: curator(context, "lock")
    ),
    Peer("beanstalkd -f0", "at least once, one machine", absent("beanstalkd"), beanstalkd),
    Peer("gearmand", "one machine, in memory", absent("gearmand"), gearmand),
    Peer("celery on redis", "a task is lost with its worker, results, one broker", CELERY_NEEDS, celery),
    Peer("rq on redis", "results, one broker, a process for each", RQ_NEEDS, rq),
    Peer("rq on redis, SimpleWorker", "results, one broker", RQ_NEEDS, lambda context: rq(context, "SimpleWorker")),
    Peer("task-spooler", "one machine, in memory, a process for each", absent("tsp"), task_spooler),
    Peer("GNU parallel", "no queue, a process for each", absent("parallel"), gnu_parallel),
    Peer(
        "Slurm (published)",
        "validated at 500 jobs/s sustained by its makers, not measured here",
        absent(),
        lambda context: 500.0,
    ),
)


def say(text):
    print("peers.py: " + text, file=sys.stderr, flush=True)


def measure(peer, context):
    """Its rate, or None after having said why there is none, and whether it failed."""
    what = peer.missing()
    if what:
        say("%s: skipped: no %s" % (peer.name, what))
        return None, False
    try:
        return peer.measure(context), False
    except Exception as error:  # the others can still be measured
        say("%s: failed: %s: %s" % (peer.name, type(error).__name__, error))
        return None, True


@contextlib.contextmanager
def servers_of(address, folder):
    if address:
        yield address
        return
    zkserver.skip_unless_present()
    with zkserver.Ensemble(folder=folder + "/zk") as ensemble:
        yield ensemble.connect_string


def main():
    parser = argparse.ArgumentParser(
        description="whole cycles a second of other queues; packages: etc/packaging/install-packages bench"
    )
    parser.add_argument("--zk", metavar="SERVERS", help="ZooKeeper for those that need it; default: one of our own")
    parser.add_argument("--seconds", type=float, default=6, help="to measure each; default: 6")
    parser.add_argument("--folder", default="/var/tmp", help="on the disk to measure; default: /var/tmp")
    parser.add_argument("--json", action="store_true", help="print one JSON object in the end")
    parser.add_argument("names", metavar="NAME", nargs="*", help="a part of a peer's name; default: all")
    options = parser.parse_args()
    chosen = [
        peer for peer in PEERS if not options.names or any(name.lower() in peer.name.lower() for name in options.names)
    ]
    if not chosen:
        parser.error("no such peer; there are: " + ", ".join(peer.name for peer in PEERS))
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(1))
    rates, failures = {}, 0
    with tempfile.TemporaryDirectory(prefix="zkq-peers-", dir=options.folder) as folder, servers_of(
        options.zk, folder
    ) as servers:
        for peer in chosen:
            rate, failed = measure(peer, Context(servers, folder, options.seconds))
            failures += failed
            if rate is None:
                continue
            rates[peer.name] = {"rate": round(rate, 1), "guarantee": peer.guarantee}
            if not options.json:
                print("%-36s %8.0f/s  %s" % (peer.name, rate, peer.guarantee), flush=True)
    if options.json:
        print(json.dumps(rates))
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
