# SPDX-License-Identifier: Apache-2.0
"""Runs the example of zkq-znodes(7) with Debian's Apache Curator, and loses the reply to its submission."""
import concurrent.futures
import os
import pathlib
import re
import subprocess
import unittest

from harness import SOURCE, manpages, stories
from harness.inbox import moved_id
from harness.proxy import DOWN, Forwarder
from harness.stories import QUEUE, Cluster

KEY = "team:secret"
JARS = [
    "/usr/share/java/%s.jar" % name
    for name in ("curator-framework", "curator-client", "zookeeper", "zookeeper-jute", "guava", "slf4j-api")
]
PROGRAM = """
import static java.nio.charset.StandardCharsets.UTF_8;
import java.util.UUID;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.zookeeper.*;

public class Submit {
    public static void main(String[] args) throws Exception {
        String servers = args[0], key = args[1];
        %s
        System.out.println(path);
        curator.close();
    }
}
"""


def read_example():
    samples = manpages.samples_of(SOURCE + "/man/zkq-znodes.7.md")[0]
    return next(sample.text for sample in samples if "CuratorFrameworkFactory" in sample.text)


@unittest.skipUnless(all(map(os.path.exists, JARS)), "libcurator-framework-java is missing")
class LostReply(unittest.TestCase):
    def submit(self, example):
        """Returns the ids of the tasks that the example has created in two attempts."""
        with Cluster() as cluster:
            cluster.environment["ZKQ_AUTH"] = "digest:" + KEY
            self.assertEqual(cluster.zkq("admin", "init").returncode, 0)
            cluster.client.add_auth("digest", KEY)
            cluster.dispatcher("d1")
            cluster.worker("w1")
            cluster.ready(1)
            source = pathlib.Path(cluster.folder, "Submit.java")
            source.write_text(PROGRAM % example, "utf-8")
            host, port, chroot = re.fullmatch(r"(.*):(\d+)(.*)", cluster.ensemble.connect_string).groups()

            with concurrent.futures.ThreadPoolExecutor() as pool, Forwarder((host, int(port))) as forwarder:
                forwarder.hold(lambda data: b'"argv"' in data, lambda: forwarder.swallow(DOWN))
                command = ["java", "-cp", ":".join(JARS), source, forwarder.endpoint + chroot, KEY]
                program = pool.submit(subprocess.run, command, capture_output=True, text=True, timeout=300)

                def is_moved():
                    return cluster.client.exists(QUEUE + "/moved/0") and cluster.children(QUEUE + "/moved/0")

                cluster.wait(lambda: program.done() or forwarder.swallowed and is_moved(), 60, "the first request")
                forwarder.forward()
                done = program.result()
            self.assertEqual(done.returncode, 0, done.stderr)

            returned = moved_id(cluster, done.stdout.strip().rpartition("/")[2])
            self.assertEqual(cluster.result(returned)["tail"], "Linux\n")
            names = cluster.children(QUEUE + "/moved/0")
            self.assertEqual(len(names), 2, "Curator has not repeated the request")
            return {moved_id(cluster, name) for name in names}

    @stories.slow
    def test_example_submits_one_task(self):
        self.assertEqual(len(self.submit(read_example())), 1)

    @stories.slow
    def test_protection_does_not_replace_the_key(self):
        example = read_example().replace("idempotency_key", "description")
        self.assertEqual(len(self.submit(example.replace(".create()", ".create().withProtection()"))), 2)
