# SPDX-License-Identifier: Apache-2.0
"""What happens to the recording of a history while a store, a leader or a client is of an earlier release."""
import hashlib
import json
import os
import signal
import time
import unittest

from harness import backends, historyfiles, plantedhistory
from harness.storeclient import Client
from harness.stories import QUEUE
from versions import mixed
from versions.mixed import DEADLINE_S, NEW, V1_0, V1_1
from versions.test_features import list_findings

# Results expire within seconds, which no command would accept.
SETTINGS = json.dumps({"v": 1, "retain_age": 1, "keep_history": 400 * 86400}).encode()
RECORDED = "default.900.aaaaaaaaaaaa"
needs_directory = unittest.skipIf(backends.BUCKET, "S3 cannot set the time of an object")


def start(cluster, leader_version, store_version):
    """Returns the store, and a client of each version."""
    cluster.version = leader_version
    cluster.dispatcher("d1")
    cluster.worker("w1")
    cluster.ready(1)
    cluster.version = store_version
    store = cluster.store()
    return store, mixed.Client(cluster, "new", NEW, False), mixed.Client(cluster, "old", V1_0, False)


def run_until_removed(cluster, client):
    task = client.submit("true")
    cluster.wait(lambda: not cluster.live() and not cluster.ended(), DEADLINE_S, "the result is removed")
    return task


def plant_files(cluster, task, has_record):
    """Writes the old output and returned file of a task without a result. Returns the names of these objects."""
    _, segment, token = task.split(".")
    digest = hashlib.sha256(task.encode()).hexdigest()
    space = plantedhistory.name_file(cluster, "").partition("/")[0]
    names = {"%s/in/%s/%s" % (space, digest[:2], digest), "%s/out/%s/%s/1/stdout.001" % (space, segment, token)}
    for name in names:
        cluster.objects.write(name, task.encode())
        os.utime(os.path.join(cluster.objects.path, name), (0, time.time() - 86400))
    if has_record:
        day = time.strftime("%Y-%m-%d", time.gmtime(time.time() - 86400))
        line = plantedhistory.make_line(task, day, attempt=1, files_bytes=1, files_sha256=digest)
        plantedhistory.plant(cluster, "%s/%s.0" % (segment, day), line)
    return names


class HistoryWrite(unittest.TestCase):
    def test_old_store(self):
        with mixed.Cluster(NEW) as cluster:
            store, new, _ = start(cluster, NEW, V1_0)
            cluster.client.set(QUEUE, SETTINGS)
            self.assertIn("HistoryOldStore", list_findings(new))
            run_until_removed(cluster, new)
            self.assertEqual(historyfiles.names(cluster.objects), [])
            self.assertEqual(len(historyfiles.gaps(cluster)), 1)

            store.terminate()
            cluster.version = NEW
            store = cluster.store("upgraded")
            historyfiles.run_pass(cluster)
            self.assertNotIn("HistoryOldStore", list_findings(new))
            task = run_until_removed(cluster, new)

            # After a downgrade, the files and the mark stay, also when the store rewrites its record.
            store.terminate()
            mark, size = historyfiles.mark(cluster), cluster.record(QUEUE + "/storekeys")["bytes"]
            cluster.version = V1_0
            store = cluster.store("downgraded")
            cluster.wait(lambda: "cleanup: finished" in store.log(), DEADLINE_S, "a cleanup")
            self.assertEqual(Client(cluster, store).put(b"piece"), 200)
            cluster.wait(lambda: cluster.record(QUEUE + "/storekeys")["bytes"] > size, DEADLINE_S, "its write")
            self.assertEqual((historyfiles.mark(cluster), historyfiles.ids(cluster.objects)), (mark, [task]))

    @needs_directory
    def test_comparison_and_a_store_of_1_1(self):
        """Its expiry is no loss, nothing is compared while it runs, and its files are counted afterwards."""

        def clean(store):
            cluster.wait(lambda: "cleanup: finished" in store.log(), DEADLINE_S, "the first cleanup")
            before = store.log().count("cleanup: finished")
            store.signal(signal.SIGHUP)
            cluster.wait(lambda: store.log().count("cleanup: finished") > before, DEADLINE_S, "a cleanup")

        def await_inventory(store):
            historyfiles.run_pass(cluster)
            historyfiles.compare(cluster, store)
            cluster.wait(lambda: historyfiles.record(cluster)["inventory"]["files"] == [1], DEADLINE_S, "the count")

        with mixed.Cluster(NEW) as cluster:
            store, new, _ = start(cluster, V1_1, NEW)
            new.zkq("queue", "set", "default", "--keep-history=50d")
            day = plantedhistory.name_day(100)
            plantedhistory.plant(cluster, "900/%s.0" % day, plantedhistory.make_line(RECORDED, day))
            await_inventory(store)
            store.terminate()

            for name in cluster.objects.names():
                os.utime(os.path.join(cluster.objects.path, name), (0, time.time() - 100 * 86400))
            cluster.version = V1_1
            old_store = cluster.store("downgraded")
            clean(old_store)
            task = new.submit("--wait", "true")
            historyfiles.run_pass(cluster)
            self.assertEqual(historyfiles.ids(cluster.objects), [task])

            number = historyfiles.record(cluster)["compared"]
            cluster.version = NEW
            store = cluster.store("upgraded")
            clean(store)
            self.assertEqual(historyfiles.record(cluster)["compared"], number)
            old_store.terminate()
            await_inventory(store)
            self.assertEqual(historyfiles.losses(cluster), [])

            cluster.objects.remove(*historyfiles.names(cluster.objects))
            historyfiles.compare(cluster, store)
            self.assertEqual(len(historyfiles.losses(cluster)), 1)
            cluster.wait(lambda: historyfiles.ids(cluster.objects) == [task], DEADLINE_S, "the new record")
            old = mixed.Client(cluster, "previous", V1_1, False)
            old.zkq("usage")
            old.zkq("admin", "fsck")

    def test_old_leader(self):
        """It keeps the note of the gaps, its removals cause passes, and it can delete the queue."""
        with mixed.Cluster(NEW) as cluster:
            _, new, old = start(cluster, NEW, NEW)
            cluster.client.set(QUEUE, SETTINGS)
            note = cluster.wait(lambda: cluster.client.get(QUEUE + "/cursors")[0], DEADLINE_S, "the note")
            cluster.version = V1_0
            cluster.dispatcher("d2")
            cluster.wait(lambda: len(cluster.candidates()) == 2, DEADLINE_S, "the standby is there")
            self.assertIn("HistoryOldDispatcher", list_findings(new))
            cluster.leader().terminate()

            # A failure stays when its segment is swept.
            failed = old.submit("false")
            cluster.wait(lambda: historyfiles.ids(cluster.objects) == [failed], DEADLINE_S, "the record")
            self.assertEqual(cluster.client.get(QUEUE + "/cursors")[0], note)
            old.zkq("admin", "fsck")
            old.zkq("queue", "remove", "--force", "default")

    def test_old_client(self):
        """It keeps the setting, and the marks that its import and its reset-store leave are not believed."""
        with mixed.Cluster(NEW) as cluster:
            store, new, old = start(cluster, NEW, NEW)
            new.zkq("queue", "set", "default", "--keep-history=400d")
            old.zkq("queue", "set", "default", "--weight=2")
            tasks = [old.submit("--wait", "true")]
            historyfiles.run_pass(cluster)
            note = cluster.wait(lambda: cluster.client.get(QUEUE + "/cursors")[0], DEADLINE_S, "the note")
            store.terminate()

            old.zkq("admin", "reset-store")
            cluster.objects = backends.Directory(cluster.folder + "/empty")
            store = cluster.store("s2")
            cluster.wait(lambda: historyfiles.ids(cluster.objects) == tasks, DEADLINE_S, "the new store records")
            self.assertIn("history_since", cluster.record(QUEUE + "/storekeys"))
            store.terminate()

            tasks.append(old.submit("--wait", "true"))
            old.zkq("admin", "export", "--file=export")
            old.zkq("admin", "import", "--file=export", "--root=/copy")
            self.assertEqual(cluster.client.get("/copy/queues/default/cursors")[0], note)
            # The old ensemble may have been far ahead of the new one.
            path = "/copy/queues/default/storekeys"
            cluster.client.set(path, json.dumps({**cluster.record(path), "archived": 1 << 60}).encode())
            cluster.root = "/copy"
            cluster.store("s3")
            cluster.wait(lambda: historyfiles.ids(cluster.objects) == sorted(tasks), DEADLINE_S, "the copy is recorded")

    @needs_directory
    def test_prune_of_a_record_with_an_old_store(self):
        """That store cannot serve the record, so the command must not claim that it has deleted the files."""
        with mixed.Cluster(NEW) as cluster:
            _, new, _ = start(cluster, NEW, V1_0)
            new.zkq("queue", "set", "default", "--keep-history=400d")
            kept = plant_files(cluster, RECORDED, has_record=True)
            self.assertIn("zkq-store is too old", new.zkq("prune", RECORDED, code=69).stderr)
            self.assertLessEqual(kept, set(cluster.objects.names()))

    @needs_directory
    def test_prune_by_an_old_client(self):
        """It deletes unused files, but not those of a record, which it cannot name."""
        with mixed.Cluster(NEW) as cluster:
            _, new, old = start(cluster, NEW, NEW)
            new.zkq("queue", "set", "default", "--keep-history=400d")
            kept = plant_files(cluster, RECORDED, has_record=True)
            unused = plant_files(cluster, "default.901.bbbbbbbbbbbb", has_record=False)
            self.assertIn("no such task", old.zkq("prune", RECORDED, code=1).stderr)
            old.zkq("prune")
            self.assertEqual((kept | unused) & set(cluster.objects.names()), kept)
