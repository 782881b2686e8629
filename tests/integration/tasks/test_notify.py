# SPDX-License-Identifier: Apache-2.0
"""Notifications, through the real msmtp and curl to a real SMTP server and a real HTTP server."""
import asyncio
import base64
import email
import email.policy
import http.server
import json
import os
import re
import shutil
import subprocess
import tempfile
import threading
import unittest

from harness import stories
from harness.conditions import daily
from harness.stories import Cluster
from harness.userdir import Client

try:
    from aiosmtpd.smtp import SMTP
except ImportError:
    SMTP = None


class Receivers:
    """An SMTP server, a webhook, and a directory with a sendmail for that server. Both refuse messages while status is
    not 200."""

    def __init__(self):
        self.mails, self.posts, self.refused, self.status, self.on_post = [], [], [], 200, lambda: None
        self.reply = b'{"errcode":\n7}\x1b'

    def __enter__(self):
        if not SMTP or not shutil.which("msmtp") or not shutil.which("curl"):
            raise unittest.SkipTest("needs the packages python3-aiosmtpd, msmtp and curl")
        receivers = self

        class Webhook(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body, status = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), receivers.status
                receivers.on_post()
                if status == 200:
                    receivers.posts.append({"path": self.path, "headers": self.headers, **body})
                else:
                    receivers.refused.append(body["id"])
                self.send_response(status)
                self.end_headers()
                self.wfile.write(receivers.reply)

            def log_message(self, *_):
                pass

        self.http = http.server.HTTPServer(("127.0.0.1", 0), Webhook)
        self.url = "http://127.0.0.1:%d/hooks/t0ken" % self.http.server_port
        self.loop = asyncio.new_event_loop()
        self.smtp = self.loop.run_until_complete(
            self.loop.create_server(lambda: SMTP(self, hostname="localhost", loop=self.loop), "127.0.0.1", 0)
        )
        self.threads = [
            threading.Thread(target=self.loop.run_forever),
            threading.Thread(target=self.http.serve_forever, args=[0.05]),
        ]
        for thread in self.threads:
            thread.start()
        self.folder = tempfile.mkdtemp(prefix="zkq-test-")
        with open(self.folder + "/sendmail", "w", encoding="ascii") as file:
            file.write(
                '#!/bin/sh\nexec msmtp --host=127.0.0.1 --port=%d --from=zkq@example.org "$@"\n'
                % self.smtp.sockets[0].getsockname()[1]
            )
        os.chmod(self.folder + "/sendmail", 0o755)
        os.chmod(self.folder, 0o755)
        self.path = self.folder + ":/usr/bin:/bin"  # without the build directory: a worker must find zkq itself
        return self

    def __exit__(self, *_):
        self.http.shutdown()
        self.loop.call_soon_threadsafe(self.loop.stop)
        for thread in self.threads:
            thread.join()
        self.http.server_close()
        self.smtp.close()
        self.loop.close()
        shutil.rmtree(self.folder)

    async def handle_DATA(self, _server, _session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        mail.recipients = envelope.rcpt_tos
        if self.status != 200:
            self.refused.append(mail["Message-ID"])
            return "451 try again later"
        self.mails.append(mail)
        return "250 OK"

    def notify(self, *arguments, events=(), **environment):
        return subprocess.run(
            [stories.OPTIONS.build + "/zkq", "notify", *arguments],
            capture_output=True,
            text=True,
            check=False,
            input="".join(json.dumps(event) + "\n" for event in events),
            timeout=120,
            env={
                **os.environ,
                "PATH": self.path,
                "ZKQ_ID": "q.1.hook",
                "ZKQ_ZK": "127.0.0.1:1",
                "ZKQ_CONFIG": "/dev/null",
                "no_proxy": "*",
                **environment,
            },
        )


def failure(number=0, **members):
    return {
        "event": "ended",
        "queue": "q",
        "id": "q.0.t%d" % number,
        "name": "backup",
        "state": "failed",
        "exit": 2,
        "signal": None,
        "worker": "w1",
        "tail": "".join("line %d\n" % i for i in range(30)),
        **members,
    }


class Delivery(unittest.TestCase):
    def test_mail(self):
        with Receivers() as to:
            self.assertEqual(to.notify("mailto:ops@example.org", events=[failure()]).returncode, 0)
            (mail,) = to.mails
            self.assertEqual(
                (mail["Subject"], mail["Message-ID"], mail.recipients),
                ("zkq: backup failed: exit 2", "<q.1.hook@zkq>", ["ops@example.org"]),
            )
            for text in ("  line 10\r\n", "  line 29\r\n", "zkq logs q.0.t0", "zkq retry q.0.t0"):
                self.assertIn(text, mail.get_content())
            self.assertNotIn("line 9\r", mail.get_content())
            self.assertEqual(to.notify("--test", "mailto:ops@example.org").returncode, 0)
            self.assertIn("test", to.mails[1]["Subject"])
            to.status = 503
            self.assertEqual(to.notify("--test", "mailto:ops@example.org").returncode, 75)

    def test_output_file_is_named(self):
        with Receivers() as to:
            event = failure(stdout_file="/logs/backup.out", stderr_file="/logs/backup.err")
            for events in ([event], [event, event]):
                self.assertEqual(to.notify("mailto:ops@example.org", events=events).returncode, 0)
                self.assertIn("/logs/backup.err", to.mails[-1].get_content())
                self.assertNotIn("zkq logs", to.mails[-1].get_content())

    def test_expired_run(self):
        with Receivers() as to:
            event = {"event": "ended", "queue": "q", "id": "q.0.t0", "schedule": "backup", "state": "expired"}
            self.assertEqual(to.notify("mailto:ops@example.org", events=[event]).returncode, 0)
            body = to.mails[0].get_content()
            for text in ("never started", "zkq show q.0.t0", "zkq worker list", "zkq status -Q q --schedule backup"):
                self.assertIn(text, body)
            self.assertNotIn("zkq logs", body)

    def test_hostile_text(self):
        with Receivers() as to:
            output = b".\n\x1b[2J\xff\0```<!channel>\n" + b"\x01" * 4000 + b"\nlast"
            event = failure(
                name="\u00dcber" * 20 + "\r\nBcc: x@example.org",
                tail=None,
                tail_base64=base64.b64encode(output).decode(),
            )
            for target in ("mailto:ops@example.org", to.url):
                self.assertEqual(to.notify(target, events=[event], ZKQ_ID="a\nBcc: x@example.org").returncode, 0)
            (mail,) = to.mails
            self.assertEqual((mail.recipients, mail["Bcc"]), (["ops@example.org"], None))
            self.assertEqual(
                mail["Subject"], "zkq: " + "\u00dcber" * 20 + "\\x0d\\x0aBcc: x@example.org failed: exit 2"
            )
            self.assertIn("  last", mail.get_content())
            self.assertEqual((to.posts[0]["text"].count("`"), to.posts[0]["text"].count("<!")), (8, 0))
            for target in (
                "mailto:-oQ/tmp",
                "mailto:a@b\nBcc: c@d",
                "mailto:|sh",
                "mailto:",
                "file:///etc/passwd",
                "ops@example.org",
            ):
                self.assertEqual(to.notify("--test", target).returncode, 64, target)
            for events in ([], [[]], [1]):
                self.assertEqual(to.notify(to.url, events=events).returncode, 65, events)

    @stories.short
    def test_webhook(self):
        with Receivers() as to:
            seen = []
            to.on_post = lambda: seen.append(
                subprocess.run(["sh", "-c", "cat /proc/[0-9]*/cmdline"], capture_output=True, check=False).stdout
            )
            self.assertEqual(to.notify(to.url + '?a=[1]"', events=[failure()]).returncode, 0)
            (post,) = to.posts
            self.assertEqual(
                (post["path"], post["id"], post["headers"]["Idempotency-Key"], post["events"]),
                ('/hooks/t0ken?a=[1]"', "q.1.hook", "q.1.hook", [failure()]),
            )
            self.assertTrue(post["text"].startswith("`zkq: backup failed: exit 2`\n"), post)
            self.assertNotIn(to.url.encode(), seen[0])
            self.assertIn('has replied: {"errcode": 7} \n', to.notify("--test", to.url).stderr)
            for to.status in (302, 404, 500):
                done = to.notify("--test", to.url)
                self.assertEqual(done.returncode, 75)
                self.assertIn("HTTP status %d" % to.status, done.stderr)
            self.assertEqual(to.notify("--test", "http://127.0.0.1:1/").returncode, 75)

    def test_recovery_names_given_up_members(self):
        with Receivers() as to:
            event = {"event": "recovered", "queue": "q", "schedule": "load", "id": "q.1.a", "state": "done"}
            event |= {"given_up": True, "given_up_members": "check"}
            for events in [event], [event, failure()]:
                self.assertEqual(to.notify(to.url, events=events).returncode, 0)
                self.assertIn("given up: check", to.posts[-1]["text"])

    def test_digest_of_many_events(self):
        with Receivers() as to:
            events = [failure(i, exit=2 + (i == 7), error_hash="%06x" % (i == 8)) for i in range(100)] + [
                {"event": "omitted", "count": 900}
            ]
            self.assertEqual(to.notify("mailto:ops@example.org", events=events).returncode, 0)
            self.assertEqual(to.mails[0]["Subject"], "zkq: 1000 notifications from queue q")
            for text in (
                "98 x failed: exit 2",
                "and 78 more",
                "1 x failed: exit 3\r\n  backup  q.0.t7",
                "1 x failed: exit 2\r\n  backup  q.0.t8",
                "900 more tasks",
            ):
                self.assertIn(text, to.mails[0].get_content())

    def test_digest_has_every_name_and_keeps_the_order_of_a_schedule(self):
        with Receivers() as to:
            run = failure(schedule="nightly")
            events = [run, {**run, "event": "recovered"}, run] + [
                failure(i, name="job%d" % i, exit=max(1, i - 40)) for i in range(60)
            ]
            self.assertEqual(to.notify("mailto:ops@example.org", events=events).returncode, 0)
            body = to.mails[0].get_content()
            self.assertRegex(body, "(?s)nightly failed.*nightly has recovered.*nightly failed")
            self.assertEqual([i for i in range(60) if "  job%d  " % i not in body], [])


class Alerts(unittest.TestCase):
    def start(self, cluster, to, slots=4):
        cluster.environment.update(PATH=to.path)
        cluster.dispatcher("d1", extra=["--console-url=https://zkq.example.org/"])
        cluster.worker("w1", slots)
        cluster.ready(1)
        return ["--notify=mailto:ops@example.org", "--notify=" + to.url]

    def zkq(self, cluster, *arguments):
        done = cluster.zkq(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def wait_until_idle(self, cluster):
        """The leader replaces hook records with tasks in one transaction, so nothing can follow."""

        def records():
            return [name for name in cluster.children(stories.QUEUE + "/hooks") if name.count(".") == 1]

        cluster.wait(lambda: not records() and not cluster.live(), 60, "all hooks have run")

    def test_timeout_of_a_schedule_while_the_leader_is_killed(self):
        """The task kills the leader when it gets SIGTERM at its time limit. The next run succeeds."""
        with Receivers() as to, Cluster(session_s=stories.SESSION_S) as cluster:
            targets = self.start(cluster, to)
            cluster.dispatcher("d2")
            leader = cluster.leader_pid()
            script = (
                '[ -e fixed ] && exit; trap "kill -9 %d; exit 1" TERM; touch fixed; echo copying /home; sleep 1000 & wait'
                % leader
            )
            self.zkq(cluster, "cron", "set", "backup", "--at=0 3 29 2 *", "-t2s", *targets, "--", "sh", "-c", script)
            task = self.zkq(cluster, "cron", "run", "backup")
            cluster.wait(lambda: to.mails and to.posts, 60, "both notifications")
            self.wait_until_idle(cluster)
            self.assertNotEqual(cluster.leader_pid(), leader)
            (mail,), (post,) = to.mails, to.posts
            self.assertRegex(
                mail["Subject"], r"^zkq: backup exceeded its time limit; scheduled for \d{4}-\d\d-\d\d [\d:]+$"
            )
            for text in ("  copying /home", "zkq logs " + task, "zkq cron show -Q default backup"):
                self.assertIn(text, mail.get_content())
            self.assertEqual(
                [(event["id"], event["state"], event["schedule"]) for event in post["events"]],
                [(task, "timeout", "backup")],
            )
            self.assertEqual(cluster.result(post["id"])["state"], "done")
            self.zkq(cluster, "cron", "run", "backup")
            cluster.wait(lambda: to.mails[1:], 60, "the notification of the recovery")
            self.wait_until_idle(cluster)
            self.assertEqual([mail["Subject"].split(";")[0] for mail in to.mails[1:]], ["zkq: backup has recovered"])
            cluster.judge()

    def test_alerts_of_a_stored_job_have_its_values(self):
        with Receivers() as to, Cluster() as cluster:
            targets = self.start(cluster, to)
            team = Client(cluster, "team")
            job = {"at": "never", "parameters": {"ORDER": {}}, "shell": "test -e " + team.path("fixed")}
            team.write("jobs.yaml", json.dumps({"schedules": {"refund": job}}))
            team.zkq("cron", "apply", "jobs.yaml")
            team.zkq("cron", "set", "refund", *targets)
            for count, outcome in enumerate(["failed", "has recovered"]):
                team.zkq("cron", "run", "refund", "-eORDER=17")
                cluster.wait(lambda: to.mails[count:] and to.posts[count:], 60, "both notifications")
                for text in to.mails[count]["Subject"], to.posts[count]["text"]:
                    self.assertIn("refund ORDER=17 " + outcome, text)
                team.write("fixed", "")

    def wait_for_text(self, cluster, to, text):
        cluster.wait(lambda: any(text in mail.get_content() for mail in list(to.mails)), 120, "a mail with " + text)
        return next(mail.get_content() for mail in to.mails if text in mail.get_content())

    def test_follower_reports_its_lost_times(self):
        with Receivers() as to, Cluster() as cluster:
            targets = self.start(cluster, to)
            self.zkq(
                cluster,
                "cron",
                "set",
                "mart",
                "--every=1s",
                "--tz=Pacific/Auckland",
                "--follows=load",
                "--start-within=1s",
                *targets,
                "true"
            )
            self.assertRegex(
                self.wait_for_text(cluster, to, "mart missed"),
                r"waiting for the schedule load; scheduled for [\d-]+ [\d:]+\s",
            )
            self.zkq(cluster, "cron", "set", "mart", "--follows=", "--start-within=1h")
            self.assertRegex(self.wait_for_text(cluster, to, "mart has recovered"), r"has recovered, but has \d+ gap")
            self.zkq(cluster, "cron", "remove", "mart")
            self.wait_until_idle(cluster)
            cluster.audit()

    def test_variants_fail_and_recover_separately(self):
        """The failures have the same cause, and some of them share a digest."""

        def reported(kind):
            return {event["id"]: event for post in list(to.posts) for event in post["events"] if event["event"] in kind}

        def run(name, *options):
            task = self.zkq(cluster, "cron", "run", name, *options)
            cluster.result(task)
            return task

        with Receivers() as to, Cluster() as cluster:
            targets = self.start(cluster, to)
            for name, options in ("task", []), ("job", ["--array=1"]):
                self.zkq(
                    cluster, "cron", "set", name, "--at=0 3 29 2 *", *targets, *options, "--shell", '[ "$C" = ok ]'
                )
            repaired = run("task")
            cluster.wait(lambda: repaired in reported(["ended"]), 60, "the first report")
            failed = {run(name, "-eC=" + customer) for name in ("task", "job") for customer in "ab"}
            run("task", "-eC=ok")
            retry = self.zkq(cluster, "retry", "-eC=ok", repaired)
            self.wait_until_idle(cluster)
            self.assertEqual(set(reported(["ended", "failing"])), failed | {repaired})
            self.assertEqual(
                {task: event["other_failures"] for task, event in reported(["recovered"]).items()}, {retry: 2}
            )
            cluster.audit()

    def set_import_schedule(self, cluster, to, *times):
        """Creates a schedule whose load fails if the returned client has the file "data", and is skipped otherwise."""
        targets = self.start(cluster, to)
        client = Client(cluster, "user")
        stages = {
            "check": {"shell": "test -e %s || exit 99" % client.path("data"), "skip-on": 99},
            "load": {"after": "check", "command": "false"},
        }
        client.write("p.yaml", json.dumps({"stages": stages}))
        client.zkq("cron", "set", "import", *times, *targets, "p.yaml")
        return client

    def wait_for_event(self, cluster, to, *kinds):
        def find_event():
            return next((event for post in list(to.posts) for event in post["events"] if event["event"] in kinds), None)

        return cluster.wait(find_event, 120, "the event " + " or ".join(kinds))

    @stories.slow
    def test_run_with_nothing_to_do_ends_a_failure(self):
        with Receivers() as to, Cluster() as cluster:
            client = self.set_import_schedule(cluster, to, "--every=3s", "--overlap=skip")
            client.write("data", "")
            self.wait_for_event(cluster, to, "failing", "ended")
            os.remove(client.path("data"))
            recovery = self.wait_for_event(cluster, to, "recovered")
            self.assertEqual((recovery["state"], recovery["reason_code"]), ("done", "NothingToDo"))
            self.wait_for_text(cluster, to, "import has recovered")
            self.assertEqual(json.loads(client.zkq("status", "--json").stdout)["problems"], [])
            client.zkq("cron", "remove", "import")
            self.wait_until_idle(cluster)
            cluster.audit()

    @stories.slow
    def test_empty_day_is_silent_and_given_up_day_recovers(self):
        with Receivers() as to, Cluster() as cluster:
            client = self.set_import_schedule(cluster, to, *daily(2))
            client.zkq("cron", "run", "--wait", "--date=2025-11-01", "import")
            client.write("data", "")
            failed = client.zkq("cron", "run", "--wait", "--date=2025-11-02", "import", code=1).stdout.strip()
            self.wait_for_event(cluster, to, "failing", "ended")
            retry = client.zkq("retry", "--wait", "--skip=load", failed).stdout.strip()
            recovery = self.wait_for_event(cluster, to, "recovered")
            self.assertEqual(recovery["given_up_members"], "load")
            self.wait_until_idle(cluster)
            self.assertEqual([event["id"] for post in to.posts for event in post["events"]], [failed, retry])
            cluster.audit()

    def test_manual_run_with_its_own_values_recovers(self):
        with Receivers() as to, Cluster() as cluster:
            targets = self.start(cluster, to)
            client = Client(cluster, "user")
            rows = {"variables": ["-e", "REGION=eu", "variables"], "arguments": ["arguments", "--", "eu"]}
            script = 'echo "$@"; test -e ' + client.path("fixed")
            for name, arguments in rows.items():
                client.zkq("cron", "set", name, *daily(2), *targets, "--shell", script)
                client.zkq("cron", "run", "--wait", *arguments, code=1)

            def await_events(*kinds):
                def list_schedules():
                    return {
                        one["schedule"] for post in list(to.posts) for one in post["events"] if one["event"] in kinds
                    }

                cluster.wait(lambda: list_schedules() == rows.keys(), 120, "the event " + " or ".join(kinds))

            await_events("failing", "ended")
            client.write("fixed", "")
            for arguments in rows.values():
                client.zkq("cron", "run", "--wait", *arguments)
            await_events("recovered")

    def test_failed_job_and_its_failed_hook(self):
        with Receivers() as to, Cluster() as cluster:
            job = self.zkq(
                cluster,
                "submit",
                *self.start(cluster, to),
                "--array=7-8",
                "--on-fail=echo cannot clean up; exit 4",
                "--shell",
                "test {} = 7 || { echo unsupported format; exit 3; }"
            )
            body = self.wait_for_text(cluster, to, "item 8  on w1  exit 3  unsupported format")
            self.assertIn("https://zkq.example.org/task/" + job, body)
            self.assertIn(job, self.wait_for_text(cluster, to, "cannot clean up"))
            self.wait_until_idle(cluster)
            self.assertEqual(len(to.mails), 2)
            cluster.judge()

    def test_time_that_an_overrun_has_skipped(self):
        """The time is reported, and both commands of the message work."""
        with Receivers() as to, Cluster() as cluster:
            targets = self.start(cluster, to)
            log = stories.Ledger(cluster.folder)
            text = 'echo $ZKQ_INSTANT $ZKQ_MISSED >>"$LOG"; until [ -e "$LOG.go" ]; do sleep 0.05; done'
            self.zkq(cluster, "cron", "set", "load", "--every=1s", *targets, "-eLOG=" + log.path, "--shell", text)

            def read_schedule():
                return json.loads(self.zkq(cluster, "cron", "show", "--json", "load"))["items"][0]

            body = self.wait_for_text(cluster, to, "had not ended")
            backfill, silence = re.findall(r"(?m)^(?:Run it|Never report): +zkq (.*)", body)[:2]
            self.zkq(cluster, "cron", "set", "load", "--nice=1")
            self.assertIn("overlap report", self.zkq(cluster, "cron", "show", "load"))
            self.zkq(cluster, *silence.split())
            missed = cluster.wait(lambda: read_schedule()["skipped"] and read_schedule(), 60, "a silent skip")["missed"]
            with open(log.path + ".go", "w", encoding="ascii"):
                pass
            cluster.wait(lambda: len(log.lines()) >= 2, 60, "the next run")
            self.assertEqual((int(log.lines()[1][1]), read_schedule()["missed"]), (missed, missed))
            self.zkq(cluster, *backfill.split(), "--follow")
            self.assertIn(re.search(r"--date (\S+)\.000Z", backfill)[1] + "Z", [line[0] for line in log.lines()])
            self.zkq(cluster, "cron", "set", "load", "--overlap=report")
            self.assertTrue(read_schedule()["reports_overlap"])

    def test_hanging_run_in_a_full_cluster(self):
        with Receivers() as to, Cluster() as cluster:
            targets = self.start(cluster, to, slots=1)
            self.zkq(
                cluster, "cron", "set", "backup", "--every=1s", "--overlap=skip", *targets, "--shell", "sleep 1000"
            )
            self.assertRegex(
                self.wait_for_text(cluster, to, "Schedule backup is overdue"), "(?s)Worker +w1.*zkq cancel default"
            )
            # If the leader is a second late, it records a missed run, and the five skips in a row begin again.
            cluster.wait(lambda: "Schedule backup is overdue" in cluster.zkq("doctor").stdout, 60, "the doctor agrees")
            self.zkq(cluster, "cron", "set", "backup", "--every=1s", "--overlap=skip", *targets, "--shell", "true")
            self.zkq(cluster, "cancel", "-y", "--schedule=backup")
            self.wait_for_text(cluster, to, "backup has recovered")
            self.zkq(cluster, "cron", "remove", "backup")
            self.wait_until_idle(cluster)
            cluster.judge()

    def test_displayed_command_has_only_the_host(self):
        """The secret of a webhook is not displayed, and a retry still reaches the whole URL."""
        with Receivers() as to, Cluster() as cluster:
            to.status = 503
            self.start(cluster, to)
            self.zkq(cluster, "submit", "--notify=%s?key=t0ken" % to.url.replace("//", "//user:t0ken@"), "false")
            cluster.wait(lambda: to.refused, 60, "the delivery has failed")
            task = self.zkq(cluster, "status", "--name=notify", "--no-header", "-o", "id").strip()
            shown = self.zkq(cluster, "show", task)
            self.zkq(cluster, "cancel", task)
            cluster.result(task)
            shown += self.zkq(cluster, "show", task)
            to.status = 200
            self.zkq(cluster, "retry", task)
            self.wait_until_idle(cluster)
            self.assertEqual([post["path"] for post in to.posts], ["/hooks/t0ken?key=t0ken"])
            shown += self.zkq(cluster, "status", "--all", "-o", "command")
            self.assertEqual(shown.count("zkq notify %s/..." % to.url.partition("/hooks")[0]), 4, shown)
            self.assertNotIn("t0ken", shown + cluster.result(task)["command"])

    def test_retries_keep_the_message_id(self):
        with Receivers() as to, Cluster() as cluster:
            to.status = 503
            self.zkq(cluster, "submit", *self.start(cluster, to), "--", "false")
            cluster.wait(lambda: len(set(to.refused)) == 2, 30, "both deliveries have failed")
            cluster.wait(
                lambda: "2 notifications could not be delivered" in cluster.zkq("doctor").stdout, 30, "doctor warns"
            )
            self.assertIn(": exit 75", self.zkq(cluster, "explain", "--name=notify"))
            to.status = 200
            self.wait_until_idle(cluster)
            (mail,), (post,) = to.mails, to.posts
            self.assertEqual({mail["Message-ID"], post["id"]}, set(to.refused))

    def test_rejected_notification_is_a_problem_and_is_not_retried(self):
        with Receivers() as to, Cluster() as cluster:
            to.reply = b'{"errcode":43002,"errmsg":"missing msgtype"}'
            self.start(cluster, to)
            self.zkq(cluster, "submit", "--notify=" + to.url, "--", "false")
            cluster.wait(lambda: to.posts, 60, "the notification")
            self.assertEqual(cluster.result(to.posts[0]["id"])["exit"], 65)
            self.wait_until_idle(cluster)
            self.assertEqual(len(to.posts), 1)
            self.assertIn("missing msgtype", cluster.zkq("doctor").stdout)

    @stories.slow
    def test_failure_storm_is_summarized(self):
        with Receivers() as to, Cluster() as cluster:
            count = 1000
            self.zkq(cluster, "queue", "set", "default", *self.start(cluster, to))
            cluster.submit_many([{"argv": ["sh", "-c", "echo disk full; exit 3"]}] * count)

            def reported():
                return sum(event.get("count", 1) for post in list(to.posts) for event in post["events"])

            cluster.wait(lambda: reported() >= count, 200, "all failures are reported")
            self.wait_until_idle(cluster)
            self.assertEqual((reported(), len(to.mails)), (count, len(to.posts)))
            self.assertLess(len(to.mails), 20)
            self.assertTrue(
                any("x failed: exit 3" in mail.get_content() and "disk full" in mail.get_content() for mail in to.mails)
            )
