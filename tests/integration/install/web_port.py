# SPDX-License-Identifier: Apache-2.0
"""Checks that systemd holds the port of zkq-web, on a machine of harness/nspawn.py whose service is running."""
import contextlib
import shlex

from harness.zkserver import wait_until

CONF = "/etc/zkq/zkq.conf"
DEFAULT = "127.0.0.1:8642"
# Tries to take the port in its argument until /run/over exists, and prints whether it has succeeded.
IMPOSTOR = """
import os, socket, sys, time
open("/run/trying", "w").close()
while not os.path.exists("/run/over"):
    try:
        socket.create_server(("127.0.0.1", int(sys.argv[1])))
        print("taken")
        sys.exit()
    except OSError:
        time.sleep(0.001)
print("held")
"""
# Prints the TCP addresses at which systemd or another process has a listening socket.
LISTENERS = """
import glob, os, socket, struct
inodes = set()
for pid in 1, %s:
    for path in glob.glob("/proc/%%d/fd/*" %% pid):
        try:
            inodes.add(os.readlink(path))
        except OSError:
            pass
for name, family in ("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6):
    for row in map(str.split, open("/proc/net/" + name) if os.path.exists("/proc/net/" + name) else []):
        if row[3] == "0A" and "socket:[%%s]" %% row[9] in inodes:
            host, port = row[1].split(":")
            raw = b"".join(struct.pack("=I", int(host[at : at + 8], 16)) for at in range(0, len(host), 8))
            print("%%s:%%d" %% (socket.inet_ntop(family, raw), int(port, 16)))
"""


def listeners(machine):
    """Returns the TCP addresses at which zkq-web or systemd listens."""
    return machine.run("/usr/bin/python3 -c " + shlex.quote(LISTENERS % machine.pid("zkq-web"))).split()


def with_ipv6(machine, address):
    """Returns the listeners of a server at this IPv4 address, which also takes its port at ::1 if there is one."""
    has_ipv6 = "0" * 31 + "1 " in machine.run("cat /proc/net/if_inet6", check=False)
    return [address] + ["::1:" + address.partition(":")[2]] * has_ipv6


def answers(machine, address=DEFAULT):
    return "/console/" in machine.run(
        "curl -sS -m 60 --noproxy '*' -H 'Host: localhost' http://" + address, check=False
    )


def set_address(machine, address):
    """Replaces the section [web], which must be the last one, and does not restart the service."""
    section = "[web]\nhttp-address = %s\nbehind-proxy = yes\nallow-host = zkq.example.org\n" % address
    machine.run("sed -i '/^.web.$/,$d' {0} && printf %s {1} >>{0}".format(CONF, shlex.quote(section)))


@contextlib.contextmanager
def never_free(case, machine, port=8642):
    machine.run(
        "rm -f /run/over /run/trying; /usr/bin/python3 -c %s %d >/run/impostor 2>&1 &" % (shlex.quote(IMPOSTOR), port)
    )
    wait_until(lambda: machine.run("ls /run/trying", check=False), 60, "the impostor runs")
    yield
    machine.run("touch /run/over")
    case.assertEqual(wait_until(lambda: machine.run("cat /run/impostor"), 60, "the impostor ends"), "held\n")


def check_held(case, machine):
    """The port stays with systemd through restarts, a crash, a stop and an invalid configuration."""
    with never_free(case, machine):
        for _ in range(8):
            machine.run("systemctl restart zkq-web")
        machine.run("systemctl daemon-reload; systemctl kill --signal=KILL zkq-web")
        wait_until(lambda: answers(machine), 60, "it has been restarted")

        machine.run("systemctl stop zkq-web")
        for _ in range(7):
            case.assertFalse(answers(machine))
        case.assertEqual(machine.run("systemctl is-active zkq-web", check=False), "inactive\n")

        machine.run("cp {0} /run/conf && printf '[web]\\nmax-body = wrong\\n' >>{0}".format(CONF))
        for _ in range(7):
            machine.run("! systemctl start zkq-web")
        case.assertFalse(answers(machine))
        machine.run("cp /run/conf %s && systemctl start zkq-web" % CONF)
        case.assertTrue(answers(machine))
    case.assertEqual(listeners(machine), with_ipv6(machine, DEFAULT))


def check_addresses(case, machine):
    """A restart moves the server to the address of zkq.conf, and leaves it reachable nowhere else."""
    for configured, expected in (
        ("127.0.0.2:9001", ["127.0.0.2:9001"]),
        (":9001", with_ipv6(machine, "0.0.0.0:9001")),
        ("unix:/run/zkq-web/socket", []),
        ("localhost:9002", with_ipv6(machine, "127.0.0.1:9002")),
        ("127.0.0.1", with_ipv6(machine, DEFAULT)),
    ):
        set_address(machine, configured)
        machine.run("systemctl restart zkq-web")
        found = listeners(machine)
        case.assertEqual(found, expected)
        case.assertTrue(not expected or answers(machine, expected[0].replace("0.0.0.0", "127.0.0.1")))
        machine.run("systemctl stop zkq-web")
        case.assertEqual(listeners(machine), found)
        machine.run("systemctl start zkq-web")

    # With these, the service opens its own socket, as it did before it had that of systemd.
    drop_in = "/etc/systemd/system/zkq-web.service.d/own.conf"
    program = machine.run("command -v zkq-web").strip()
    for setting, expected in (
        ("ExecStart=\nExecStart=%s --http-address=0.0.0.0:8642" % program, "0.0.0.0:8642"),
        ("IPAddressDeny=any\nIPAddressAllow=localhost", DEFAULT),
    ):
        machine.run("mkdir -p $(dirname {0}); echo {1} >{0}".format(drop_in, shlex.quote("[Service]\n" + setting)))
        machine.run("systemctl daemon-reload; systemctl restart zkq-web")
        case.assertEqual((listeners(machine), answers(machine)), (with_ipv6(machine, expected), True))
        machine.run("systemctl stop zkq-web")
        case.assertEqual(listeners(machine), [])
    machine.run("rm %s; systemctl daemon-reload; systemctl start zkq-web" % drop_in)
