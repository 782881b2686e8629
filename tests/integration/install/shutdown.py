# SPDX-License-Identifier: Apache-2.0
"""Checks of the order at shutdown, for each way to install zkq. They take an nspawn.Machine with a running worker."""
import re

from harness.zkserver import wait_until

# Reaches multi-user.target with one ordinary service, and without the services of the host.
FINISH_BOOT = r"""set -e
rm -f /etc/systemd/system/multi-user.target.wants/[!z]* /lib/systemd/system/multi-user.target.wants/* /etc/rc?.d/S*
printf '[Service]\nRuntimeDirectory=database\nExecStart=/bin/sleep infinity\n' > /etc/systemd/system/database.service
systemctl add-wants multi-user.target database.service
systemctl start multi-user.target
printf '[worker]\nslots = 4\n' >> /etc/zkq/zkq.conf
echo 'auth sufficient pam_permit.so' | cat - /etc/pam.d/su-l > /run/su-l; cp /run/su-l /etc/pam.d
systemctl restart zkq-worker
"""
# Each task needs its session, a scope or the service during its grace period, so a wrong order shows without
# winning a race.
TASKS = r"""cat > /srv/session <<'END'
trap : TERM
su - root -c 'touch /tmp/ready-session; exec sleep infinity' | cat
sleep 4; systemctl -q is-active "$(cat /run/scope)" && touch /tmp/had-session
systemctl -q is-active named.scope && touch /tmp/had-scope
END
cat > /srv/service <<'END'
trap 'sleep 4; test -d /run/database && touch /tmp/had-service; exit 1' TERM
touch /tmp/ready-service; sleep infinity & wait
END
"""


def check_login(machine):
    """A login gets its session, which pam_systemd would give up on if it had to wait for the worker."""
    machine.start_logind()
    machine.run("systemd-run -q --wait su - root -c 'grep -q session- /proc/self/cgroup'")


def check_removed(machine):
    """No unit or drop-in of the worker is left, and logins work."""
    wait_until(
        lambda: not machine.run("systemctl list-units --no-legend zkq-shutdown.service zkq-runner.service"),
        20,
        "the units of the worker have stopped",
    )
    machine.run("! ls -d /lib/systemd/system/*scope.d")
    check_login(machine)


def check_power_off(case, machine, prepare=lambda: None):
    """Powers the machine off. prepare() is called while the tasks run."""
    machine.start_logind()
    machine.run(FINISH_BOOT + TASKS)
    machine.run(
        "systemd-run -q -p DefaultDependencies=no su - root -c "
        "'grep -om1 \"session-.*scope\" /proc/self/cgroup > /run/scope; exec sleep infinity'"
    )
    machine.run("systemd-run -q -p DefaultDependencies=no systemd-run -q --scope --unit=named sleep infinity")
    machine.run("until systemctl -q is-active named.scope; do sleep 0.1; done")
    tasks = [
        machine.submit("sh /srv/session"),
        machine.submit("sh /srv/service"),
        machine.run("zkq submit --at-most-once --shell 'touch /tmp/ready-once; sleep infinity'").strip(),
    ]
    machine.run("until [ -s /run/scope ] && [ $(ls /tmp/ready-* | wc -l) = 3 ]; do sleep 0.1; done")
    prepare()
    # This unit stops after the worker and before ZooKeeper. A daemon-reload in prepare() would double its command.
    machine.run(
        "systemd-run -q -r -p After=zookeeper.service -p Before=zkq-runner.service -p 'ExecStop=/bin/sh -c "
        '"(zkq results %s; ls /tmp/had-*) 2>&1 | cat > /dev/console"\' true' % " ".join(tasks)
    )
    machine.run("systemctl poweroff", check=False)
    wait_until(lambda: machine.process.poll() is not None, 120, "the machine is down")

    console = machine.console()
    case.assertEqual(re.findall(r"/tmp/had-(\w+)", console), ["scope", "service", "session"], console[-4000:])
    states = [re.search(re.escape(task) + r",[^,]*,(\w+)", console)[1] for task in tasks]
    case.assertEqual(states, ["waiting", "waiting", "lost"])
    case.assertNotIn("ordering cycle", console.lower())
