# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of zkq-ensemble(7) that need other programs. test_samples.py runs the others."""
import os
import re
import shutil
import socket
import unittest

from harness import SOURCE, manpages, stories
from harness.recipes import Site, write
from security import securedservers

PAGE = "zkq-ensemble.7.md"


def example(beginning):
    found, _ = manpages.samples_of(SOURCE + "/man/" + PAGE)
    (text,) = (sample.text for sample in found if sample.text.startswith(beginning))
    return text + "\n"


class Ensemble(unittest.TestCase):
    def test_settings_of_zookeeper(self):
        site = Site(PAGE, own_server=True)
        site.ensemble.servers[0].settings = example("maxClientCnxns").splitlines()
        with site:
            self.assertRegex(site.desk.bash("zkq doctor --verbose")[1], r"ok +maxClientCnxns\b.*300")

    @stories.slow
    def test_kerberos_ticket(self):
        with Site(PAGE) as site:
            kdc = securedservers.Kdc(site.folder)
            kdc.add("backup", site.desk.home + "/backup.keytab")
            kdc.start()
            self.addCleanup(kdc.stop)
            site.workers("node07")
            site.install("kinit", 'KRB5_CONFIG=%s/krb5.conf exec %s "$@"' % (site.folder, shutil.which("kinit")))
            write(site.folder + "/bin/with-ticket", example("#!/bin/sh"), 0o755)
            site.replacements.update({"EXAMPLE.ORG": securedservers.REALM, "-o zkq-task": "-o " + site.task_user})
            site.run_text(example("$ sudo install"))

            wrapper = site.desk.localize("with-ticket /etc/zkq/backup.keytab ")
            self.assertEqual(site.desk.bash("zkq run -- %s backup sh -c 'exit 7'" % wrapper)[0], 7)
            status, output = site.desk.bash("zkq run -q -- %s unknown echo started" % wrapper)
            self.assertEqual((status, "started" in output), (1, False))
            site.desk.output("zkq submit -- %s backup sh -c 'echo cache $KRB5CCNAME; exec sleep 600'" % wrapper)
            found = site.until(
                lambda: re.search(r"cache (\S+)\n", site.desk.bash("zkq logs last")[1]), "it has started"
            )
            self.assertTrue(os.path.getsize(found[1]))
            site.desk.bash("zkq cancel last; zkq wait last")
            self.assertFalse(os.path.exists(found[1]))

    @stories.slow
    def test_log_shipping(self):
        securedservers.require("rsyslogd", "rsyslog")
        with Site(PAGE) as site, socket.create_server(("127.0.0.1", 0)) as listener:
            (node,) = site.workers("node07")
            text = example("module(").replace("/var/lib/zkq-worker/*", site.folder + "/*/state")
            text = text.replace("logs.example.org", "127.0.0.1").replace("514", str(listener.getsockname()[1]))
            path = node.root + "/rsyslog.conf"
            write(path, 'global(workDirectory="%s")\n%s' % (site.share("rsyslog"), text))
            command = ["rsyslogd", "-n", "-iNONE", "-f", path]
            site.daemons.append(stories.Daemon("rsyslogd", command, site.environment, site.folder))
            listener.settimeout(120)
            task = site.desk.output("zkq submit --shell 'echo one; echo two >&2'").strip()
            with listener.accept()[0] as connection, connection.makefile() as lines:
                connection.settimeout(120)
                received = sorted(lines.readline().partition("/logs/")[2] for _ in range(2))
            self.assertEqual(received, [task + "/1.stderr two\n", task + "/1.stdout one\n"])
