# SPDX-License-Identifier: Apache-2.0
"""The routes of zkq-http(7) on a real cluster. harness/httpclient.py validates every response against openapi.json."""
import glob
import hashlib
import io
import json
import os
import re
import subprocess
import tarfile
import unittest

from harness import stories
from harness.httpclient import Events, Response, ci_recipes, events_path, serve

TRUE = {"argv": ["true"]}
HELD = {"argv": ["true"], "hold": True}


def gated(cluster, before, after):
    """Returns a script that continues when open_gate() is called."""
    return "#!/bin/sh\n%s\nuntil [ -e %s/gate ]; do sleep 0.05; done\n%s\n" % (before, cluster.folder, after)


def open_gate(cluster):
    open(cluster.folder + "/gate", "wb").close()


class Notices(unittest.TestCase):
    """A run says why it waits or cannot start, with --quiet and over HTTP alike."""

    def follow(self, cluster, command):
        client = stories.Daemon("client", command, cluster.environment, cluster.folder)
        client.expected = True
        cluster.daemons.append(client)
        return client

    def zkq(self, cluster, *arguments):
        return self.follow(cluster, cluster.program("zkq") + list(arguments))

    def post(self, cluster, web, body):
        return self.follow(
            cluster,
            [
                "curl",
                "-sSN",
                "--noproxy",
                "*",
                "-H",
                "Authorization: Bearer " + web.token,
                "-d",
                json.dumps(body),
                web.url + "/v1/queues/default/run",
            ],
        )

    def expect(self, cluster, *cases):
        for client, pattern in cases:
            cluster.wait(lambda: re.search(pattern, client.log()), 90, "%s prints %s" % (client.process.args, pattern))
            client.kill()

    def test_attempts_that_cannot_start(self):
        with serve() as (cluster, web):
            retried, missing = {"argv": ["nosuch"], "retries": 99}, "an attempt could not start: .*nosuch.*"
            self.expect(
                cluster,
                (self.zkq(cluster, "run", "-q", "--restart=always", "nosuch"), missing + "No such file"),
                (self.zkq(cluster, "run", "-q", "--retries=99", "nosuch"), missing + "No such file"),
                (self.zkq(cluster, "run", "-q", "--retries=99", "--array=1-2", "sh", "-c", "nosuch"), missing),
                (self.post(cluster, web, retried), missing),
                (self.post(cluster, web, {"tasks": [retried]}), missing),
            )

    def test_waits_that_do_not_end_by_themselves(self):
        with serve(workers=2) as (cluster, web):
            cluster.submit("--cpus=2", "--restart=always", "--where=worker==w2", "sleep", "1000")
            cluster.wait(lambda: "RUNNING" in cluster.zkq("status").stdout, 30, "the service runs")
            (large,) = cluster.submit("--cpus=99", "true")
            (blocked,) = cluster.submit("--after", large, "true")
            too_large, full = {"argv": ["true"], "cpus": 99}, r"does not fit beside the services, such as \S+ on w2"
            mixed = web.submit({"tasks": [{"argv": ["sleep", "1000"]}, too_large]})["id"]
            self.expect(
                cluster,
                (self.zkq(cluster, "run", "-q", "--all-workers", "--rolling=1", "true"), full),
                (self.post(cluster, web, {"tasks": [TRUE], "all_workers": True, "max_running": 1}), full),
                (
                    self.post(cluster, web, {"tasks": [too_large]}),
                    r"waiting because no worker is suitable: start a larger",
                ),
                (
                    self.zkq(cluster, "run", "-q", "--where=worker==w2", "true"),
                    r"waiting because all suitable slots are in use",
                ),
                (
                    self.zkq(cluster, "run", "-q", "--after", blocked, "true"),
                    large + r", which is waiting because no worker is suitable",
                ),
                (self.zkq(cluster, "wait", "--progress", large), r"waiting because no worker is suitable"),
                (self.zkq(cluster, "wait", "-q", mixed), r"some members are waiting because no worker is suitable"),
            )

    def test_failing_members_beside_running_ones(self):
        script = "[ $ZKQ_WORKER = w1 ] || { sleep 0.2; exit 1; }; mkdir $0/once || exec sleep 1000"
        with serve(workers=2) as (cluster, _):
            run = self.zkq(cluster, "run", "--array=1-200", "sh", "-c", script, cluster.folder)
            self.expect(cluster, (run, r"some members are waiting because free workers keep failing"))

    def test_warnings_of_a_successful_run(self):
        with serve(workers=2) as (cluster, web):

            def run(body):
                return web.curl("/v1/queues/default/run", "-d", json.dumps(body)).stdout

            orphan, done = {
                "argv": ["sh", "-c", "sleep 1000 &"],
                "orphans": "kill",
                "kill_grace": 0,
            }, r".*\n(.*\n)*.*: done, exit code 0\n$"
            for body in orphan, {"tasks": [orphan]}:
                self.assertRegex(run(body), "warning: processes that outlived" + done)
            self.assertEqual(cluster.zkq("queue", "create", "other").returncode, 0)
            cluster.worker("w3", queues="other")
            cluster.ready(3)
            self.assertRegex(
                run({"tasks": [TRUE], "all_workers": True}), "warning: skipping worker w3, which is " + done
            )


@stories.sanitized
class Tasks(unittest.TestCase):
    @stories.short
    def test_script_with_one_curl_command(self):
        with serve() as (cluster, web):

            def run(script, query="", *options):
                return web.curl("/v1/queues/default/run" + query, "--data-binary", "@-", *options, text=script)

            done = run('#!/bin/sh\necho "$1 $BRANCH"\n', "?arg=a+b&env=BRANCH=main&name=build")
            self.assertEqual(done.returncode, 0, done)
            self.assertRegex(done.stdout, r"^zkq: task (\S+): submitted\na b main\nzkq: task \1: done, exit code 0\n$")
            task = web("GET", "/v1/tasks/" + done.stdout.split()[2][:-1])
            self.assertEqual(task["name"], "build")
            self.assertRegex(task["submitter"], r"^ci@\S+ \(HTTP API\)$")
            # A failure is reported after all of the output, and a repeated command follows the same task.
            failing = "#!/bin/sh\nseq 100000\nprintf end\nexit 3\n"
            first, second = (run(failing, "", "-H", "Idempotency-Key: build-7") for _ in range(2))
            for done in first, second:
                self.assertEqual(done.returncode, 0)
                self.assertEqual(done.stdout.split("\n")[1:-3], [str(n) for n in range(1, 100001)])
                self.assertRegex(done.stdout[-100:], r"\nend\nzkq: task \S+: failed, exit code 3\n$")
            self.assertEqual(first.stdout.split()[2], second.stdout.split()[2])
            retried = run("#!/bin/sh\necho try $ZKQ_ATTEMPT\n[ $ZKQ_ATTEMPT = 2 ]\n", "?retries=1").stdout
            earlier = re.search(r": started again, attempt 2; (\S+) .*\ntry 2\n", retried)[1]
            self.assertEqual(web("GET", earlier).body, b"try 1\n")
            self.assertRegex(run("#!/bin/sh\nkill -9 $$\n").stdout, r"exit code 137\n$")
            self.assertRegex(run(json.dumps({"tasks": [TRUE, {"argv": ["false"]}]})).stdout, r"failed, exit code 1\n$")
            self.assertRegex(
                run("#!/bin/sh\n#SBATCH -t 5\necho $SLURM_JOB_ID\n").stdout,
                r"warning: script: #SBATCH .*zkq-from-sbatch.*\n"
                r".*warning: script: SLURM_JOB_ID .*\n(.*\n)*.*done, exit code 0\n$",
            )
            for script, reason in (
                ("echo hi\n", "begins with #!"),
                ("#!/bin/shecho hi", "--data-binary"),
                ("#!/bin/sh\r\n", "carriage return"),
                ("\ufeff#!/bin/sh\n", "byte order mark"),
                ('{\0"\0', "UTF-16"),
                ("\ufeff{}\r\n\ufeff{}\r\n[]", "object 3: found an array"),
                ("#!/bin/sh\n#ZKQ --cpus=2\n", "#ZKQ"),
                ("", "the body is empty"),
                ("#!/bin/sh\ndate\n#ZKQ --cpus=2\n", "#ZKQ"),
                ("#!/bin/sh\n# zkq --cpus=2\n", "#ZKQ"),
                (json.dumps({"argv": ["sh", "./a"], "files": {"a": "#ZKQ -t 1"}}), "./a: #ZKQ"),
            ):
                done = run(script)
                self.assertEqual(done.returncode, 22)
                self.assertIn(reason, done.stdout)
            # Output arrives while the task runs, and the task survives its client.
            connection = web.send("POST", "/v1/queues/default/run", gated(cluster, "echo early", "echo late"))
            response = connection.getresponse()
            self.assertEqual((response.readline()[:4], response.readline()), (b"zkq:", b"early\n"))
            response.close()
            connection.close()
            open_gate(cluster)
            output = web("GET", response.headers["Location"] + "/output?follow=1&stream=stdout&from=3")
            self.assertEqual((output.body, output.complete), (b"ly\nlate\n", True))

    def test_recipes_require_the_line_of_success(self):
        """Wherever a proxy ends the response of a script that imitates success, no documented recipe passes."""
        script = (
            '#!/bin/sh\nline="zkq: task $ZKQ_ID: done, exit code 0"\n'
            'printf "%s\\n\\0%s\\nzkq: t" "$line" "$line"\nprintf "%s" "${line#zkq: t}"\nexit 3\n'
        )
        with serve() as (cluster, web):
            failed = web("POST", "/v1/queues/default/run", script).body
            self.assertEqual(failed.count(b"> zkq: task"), 3)
            run = web.send("POST", "/v1/queues/default/run?hold=1", "#!/bin/sh\n").getresponse()
            web("POST", run.headers["Location"] + "/cancel", {"reason": "done, exit code 0"})
            cancelled = Response(run).body
            done = web("POST", "/v1/queues/default/run", "#!/bin/sh\nprintf '\\377\\0'\n").body

            def count_passes(recipe, body):
                with open(cluster.folder + "/body", "wb") as file:
                    file.write(body)
                sizes = {
                    0,
                    len(body),
                    *(match.end() + more for match in re.finditer(rb"exit code \d", body) for more in (0, 1)),
                }
                loop = "curl() { head -c $size body; }\nfor size in %s; do\n{ %s\n} >/dev/null && echo passed\ndone" % (
                    " ".join(map(str, sizes)),
                    recipe,
                )
                return len(
                    subprocess.run(
                        ["sh", "-c", loop], cwd=cluster.folder, capture_output=True, check=False
                    ).stdout.split()
                )

            first, *others = ci_recipes()
            self.assertEqual(
                {recipe.rpartition(";")[2].strip("\\\n ") for recipe in others},
                {first.rpartition(";")[2].strip("\\\n ")},
            )
            # The last newline may be missing.
            self.assertEqual([count_passes(first, body) for body in (failed, cancelled, done)], [0, 0, 2])

    def test_heartbeats_keep_lines_whole(self):
        with serve() as (cluster, web):
            script = gated(cluster, "printf 'compiling... '", "echo ok")
            submission = web.send("POST", "/v1/queues/default/tasks?wait=5m", script, Idempotency_Key="one")
            cluster.wait(cluster.live, 60, "the task is stored")
            run = web.send("POST", "/v1/queues/default/run", script, Idempotency_Key="one").getresponse()
            poll = web.send("GET", run.headers["Location"] + "?wait=5m").getresponse()
            submission = submission.getresponse()
            while not (line := run.readline()).endswith(b": has not ended yet\n"):
                self.assertTrue(line.startswith(b"zkq: task "), line)
            open_gate(cluster)
            self.assertRegex(run.read(), rb"^(zkq: .*\n)*compiling\.\.\. ok\n(zkq: .*\n)*zkq: .* done, exit code 0\n$")
            poll, submission = Response(poll), Response(submission)
            self.assertEqual((poll.status, poll.body[:1], poll["state"]), (200, b"\n", "done"))
            self.assertEqual((submission.status, submission["task"]["state"]), (201, "done"))

    def test_downloads_have_the_length_of_the_result(self):
        with serve() as (cluster, web):
            task = web.submit("#!/bin/sh\nseq 50000 | tee out\necho oops >&2\n", "?wait=2m&return=out")["task"]
            path, size = "/v1/tasks/" + task["id"], task["stdout_bytes"]
            lengths = {
                "/output": size + 5,
                "/output?stream=stderr&follow=1": 5,
                "/output?stream=stdout&from=7": size - 7,
            }
            for route, length in lengths.items():
                response = web("GET", path + route)
                self.assertEqual((response.headers["Content-Length"], len(response.body)), (str(length), length))
            self.assertEqual(web("GET", path + "/output?stream=stdout&lines=1").body, b"50000\n")
            response = web("GET", path + "/files")
            self.assertEqual(
                (response.headers["Content-Length"], response.body[-1024:]), (str(len(response.body)), bytes(1024))
            )
            self.assertEqual(
                [(item["path"], item["size"]) for item in web("GET", path + "/manifest")["items"]], [("out", size)]
            )

            def find_stored(length):
                (found,) = (
                    name
                    for name in glob.glob(cluster.folder + "/**", recursive=True)
                    if task["id"][-12:] in name and os.path.isfile(name) and os.path.getsize(name) == length
                )
                return found

            with open(*glob.glob(cluster.folder + "/*/logs/%s/1.files" % task["id"]), "r+b") as file:
                file.seek(1000)
                file.write(b"damaged")
            # The damage is found before the first block of the archive is complete.
            self.assertEqual(web("GET", path + "/files", status=502)["error"]["code"], "OutputIncomplete")
            stdout = find_stored(size)
            for wrong_size in size + 1, size // 2:
                os.truncate(stdout, wrong_size)
                self.assertFalse(web("GET", path + "/output?stream=stdout").complete)
                self.assertEqual(cluster.zkq("logs", task["id"]).returncode, 1)

    def test_stopping_server_answers_waiting_clients(self):
        with serve() as (cluster, web):
            poll = web.send("GET", "/v1/tasks/%s?wait=1m" % web.submit(HELD)["id"])
            run = web.send("POST", "/v1/queues/default/run", gated(cluster, "echo early", "true"))
            response = run.getresponse()
            self.assertEqual((response.readline()[:4], response.readline()), (b"zkq:", b"early\n"))
            self.assertEqual(web.terminate(), 0)
            rest, polled = Response(response), Response(poll.getresponse())
            self.assertRegex(rest.body, rb"cannot follow the task \(zkq-web is stopping\), exit code 125\n$")
            self.assertEqual((rest.complete, polled.status, polled.code), (False, 503, "Cancelled"))
            run.close()
            poll.close()
            open_gate(cluster)

    def test_result_data_is_a_stream(self):
        with serve() as (cluster, web):
            task = web.submit({"argv": ["sh", "-c", 'echo output; printf "\\377\\0" >$ZKQ_RESULT_FILE']})["id"]
            cluster.result(task)
            response = web("GET", "/v1/tasks/%s/output?stream=result" % task)
            self.assertEqual((response.body, response.headers["Content-Length"]), (b"\xff\0", "2"))

    def test_run_reports_why_the_task_waits(self):
        with serve() as (_, web):
            connection = web.send("POST", "/v1/queues/default/run?cpus=999", "#!/bin/sh\ntrue\n")
            response = connection.getresponse()
            response.readline()
            self.assertRegex(
                response.readline(), rb"^zkq: task \S+: waiting because no worker is suitable: .*needs 999"
            )
            web("POST", response.headers["Location"] + "/cancel")
            self.assertRegex(Response(response).body, rb"never started.*\n.*cancelled, exit code \d+\n$")
            connection.close()

    def test_proposed_commands(self):
        """Scripts can be retried, one error is one problem, and a release counts the members of jobs."""
        with serve() as (cluster, web):
            script = "#!/bin/sh\necho broken >&2; exit 1\n"
            for query in [""] * 3 + ["&name=check"] * 3:
                last = web.submit(script, "?wait=1m" + query)["id"]
            self.assertEqual(
                [(row["code"], row["count"]) for row in web("POST", "/v1/cluster.overview")["problems"]],
                [("TaskFailed", 6)],
            )
            (group,) = web("POST", "/v1/failure.list")["groups"]
            self.assertEqual((group["count"], group["command"][1]), (6, "retry"))
            self.assertEqual(web("GET", "/v1/tasks/%s/output" % last[:-4]).body, b"broken\n")
            web.submit({"defaults": {"script": script}, "tasks": [{"array": "1-2"}]}, "?wait=1m")
            action = web("POST", "/v1/failure.list")["groups"][0]["action"]
            retried = [
                item for item in web("POST", "/v1/task.retry", action["request"])["items"] if "error" not in item
            ]
            self.assertEqual(
                (action["count"], sum(sum(item.get("stages", {"": 1}).values()) for item in retried)), (8, 8)
            )
            web.submit(HELD)
            cluster.submit("--hold", "--array=1-5", "true")
            self.assertEqual([row["action"]["count"] for row in web("POST", "/v1/cluster.overview")["manual"]], [6])

    def test_submit(self):
        with serve() as (cluster, web):
            first = web.submit(TRUE, Idempotency_Key="a")
            self.assertEqual(first.headers["Location"], "/v1/tasks/" + first["id"])
            again = web.submit(TRUE, "?wait=1m", 200, Idempotency_Key="a")
            self.assertEqual((again["id"], again["existed"], again["task"]["state"]), (first["id"], True, "done"))
            self.assertEqual(web.submit({"argv": ["false"]}, status=422, Idempotency_Key="a").code, "KeyReused")
            self.assertEqual(web.submit({"argv": ["false"]}, "?wait=1m")["task"]["exit"], 1)
            self.assertEqual(web.submit(HELD, "?wait=50ms")["task"]["state"], "held")
            self.assertEqual(web("POST", "/v1/queues/defualt/tasks", TRUE, 404).code, "NoQueue")
            web("POST", "/v1/task.submit", {"tasks": [TRUE]}, 400, Idempotency_Key="would be ignored")
            web("POST", "/v1/task.submit", {"tasks": [json.dumps(dict(TRUE, by="someone@else"))]}, 400)
            web.submit(dict(TRUE, env={"A": "x" * 70000}), status=413)
            dry = web.submit(dict(HELD, mutex="a", secrets=["A"]), "?dry_run=1&mutex=b&secret=B", 200)["items"][0][
                "task"
            ]
            self.assertEqual((dry["limits"], dry["secrets"]), ({"a": 1, "b": 1}, ["A", "B"]))
            dry = web.submit(dict(HELD, env={"A": "1"}), "?dry_run=1&time_limit=10m&env=B=2&limit=db=3", 200)["items"][
                0
            ]["task"]
            self.assertEqual((dry["time_limit"], dry["env"], dry["limits"]), (600, {"A": "1", "B": "2"}, {"db": 3}))
            self.assertEqual(web.submit(json.dumps(HELD) + '\n{"argv":[]}\n', status=400)["error"]["index"], 1)
            self.assertEqual(len(cluster.live()), 1)

            lines = (json.dumps(TRUE) + "\n") * 3
            ids = [
                [item["id"] for item in web.submit(lines, status=status, Idempotency_Key="b")["items"]]
                for status in (201, 200)
            ]
            self.assertEqual((len(set(ids[0])), ids[0]), (3, ids[1]))
            partial = web.submit(json.dumps(TRUE) + json.dumps({"argv": ["false"], "idempotency_key": "a"}), status=422)
            self.assertEqual(("id" in partial["items"][0], partial["error"]["index"]), (True, 1))

            job = web.submit(
                {"defaults": {"script": "#!/bin/sh\necho $ZKQ_INDEX\n"}, "tasks": [{"array": "1-3"}]}, "?wait=1m"
            )
            self.assertEqual((job["size"], job["task"]["state"]), (3, "done"))
            self.assertEqual(web("GET", "/v1/tasks/%s[2]/output" % job["id"]).body, b"2\n")
            web("GET", "/v1/tasks/%s[*]" % job["id"], status=400)
            job = web.submit(
                {"defaults": {"files": {"in": "shared"}}, "tasks": [{"script": "#!/bin/sh\ncat in\n"}]}, "?wait=1m"
            )
            self.assertEqual(web("GET", "/v1/tasks/%s[1]/output" % job["id"]).body, b"shared")

            files = {"in/a.txt": "b\na\n", "raw": {"data_base64": "/wA="}}
            task = web.submit(
                {
                    "script": "#!/bin/sh\n(sort $1; cat raw) >out\n",
                    "args": ["in/a.txt"],
                    "files": files,
                    "return": ["out"],
                },
                "?wait=1m",
            )
            with tarfile.open(fileobj=io.BytesIO(web("GET", "/v1/tasks/%s/files" % task["id"]).body)) as archive:
                self.assertEqual(archive.extractfile("out").read(), b"a\nb\n\xff\0")
            web("GET", "/v1/tasks/%s/files" % first["id"], status=404)
            for name in "../a", "/etc/passwd", "":
                web.submit(dict(TRUE, files={name: "x"}), status=400)
            web.submit(dict(TRUE, files={"a": "x", "a/b": "y"}), status=400)

    def test_resources(self):
        with serve() as (cluster, web):
            ids = [item["id"] for item in web.submit(json.dumps(HELD) * 7)["items"]]
            listed, cursor = [], ""
            while cursor is not None:
                page = web("GET", "/v1/tasks?queue=default&state=held&limit=3" + (cursor and "&cursor=" + cursor))
                listed += [item["id"] for item in page["items"]]
                cursor = page.json.get("next_cursor")
                if len(listed) == 3:  # the cursor outlives its task, and the later pages do not shift
                    web("POST", "/v1/tasks/%s/cancel" % cursor, {"reason": "test"})
                    self.assertEqual(web("POST", "/v1/tasks/%s/cancel" % cursor, status=409).code, "Ended")
            self.assertEqual(listed, sorted(ids))
            self.assertEqual(web("GET", "/v1/tasks?name=other")["items"], [])
            self.assertEqual(
                [len(web("GET", "/v1/tasks?%s=2h" % name)["items"]) for name in ("since", "until")], [6, 0]
            )
            web("GET", "/v1/tasks?cursor=zz", status=400)
            self.assertIn("1 to 1000", web("GET", "/v1/tasks?limit=0", status=400)["error"]["message"])
            task = "/v1/tasks/" + listed[0]
            self.assertEqual(web("GET", task + "/explain")["reason_code"], "Held")
            self.assertEqual(web("GET", task + "/output", status=409).code, "NotStarted")
            web("POST", task + "/update", {"priority": 9})
            self.assertEqual(web("GET", task)["priority"], 9)
            web("POST", task + "/cancel", {"ids": listed}, 400)
            web("POST", task + "/hold")
            poll = web.send("GET", task + "?wait=1m")
            web("POST", task + "/release")
            ended = Response(poll.getresponse())
            poll.close()
            self.assertEqual(ended["state"], "done")
            failed = web.submit({"argv": ["false"]}, "?wait=1m")["id"]
            self.assertIn("retried_as", web("POST", "/v1/tasks/%s/retry" % failed)["items"][0])
            for path in "", "?wait=1s", "/explain", "/output", "/output?follow=1", "/files":
                web("GET", "/v1/tasks/default.0.aaaaaaaaaaaa" + path, status=404)

            web("POST", "/v1/queues/default/pause", {"reason": "test"})
            self.assertTrue(web("GET", "/v1/queues/default")["paused"])
            web("POST", "/v1/queues/default/resume")
            self.assertFalse(web("GET", "/v1/queues")["items"][0]["paused"])
            web("POST", "/v1/workers/w1/drain")
            self.assertEqual(web("GET", "/v1/workers/w1")["drain"]["then"], "stay")
            cluster.wait(lambda: web("GET", "/v1/workers/w1")["state"] == "draining", 30, "w1 reports the drain")
            web("POST", "/v1/workers/w1/resume")
            web("POST", "/v1/workers/w1/resume", status=409)
            self.assertEqual([worker["name"] for worker in web("GET", "/v1/workers?all=1")["items"]], ["w1"])

            schedule = "/v1/queues/default/schedules/nightly"
            body = {"times": "0 3 1 1 *", "zone": "UTC", "task": {"script": "#!/bin/sh\ntrue\n"}}
            web("PUT", schedule + "?dry_run=1", body)
            web("PUT", schedule, body, 201)
            web("PUT", schedule, body)
            self.assertEqual(web("GET", schedule + "?upcoming=2")["times"], body["times"])
            self.assertEqual(len(web("GET", "/v1/queues/default/schedules")["items"]), 1)
            web("DELETE", schedule)
            for path in schedule, "/v1/queues/none", "/v1/workers/none":
                web("GET", path, status=404)
            self.assertEqual(web("POST", "/v1/limit.list")["items"], [])
            self.assertEqual(len(web("POST", "/v1/task.list", {"states": ["held"]})["items"]), 5)
            self.assertRegex(web("GET", "/plain").body.decode(), r"Leader: d1\..*\n.* 5 held")

    def test_layouts_of_the_console(self):
        with serve() as (_, web):
            views = ("worker.list", {"brief": True, "by": "zone"}), (
                "job.get",
                {"id": web.submit({"argv": ["true"], "hold": True})["id"]},
            )
            events = Events(web, *views)
            events.until(lambda: len(events.replies) == 2)
            for replies in events.replies, [web("POST", "/v1/" + method, request) for method, request in views]:
                self.assertEqual((replies[0]["by"], replies[0]["available"], replies[0]["items"]), ("zone", 1, []))
                self.assertEqual((replies[1]["per_square"], replies[1]["stages"][0]["states"]), (1, "h"))
            web("POST", "/v1/job.get", {"id": "nothing"}, status=404)

    def test_events(self):
        with serve("--max-viewers=2") as (cluster, web):
            task = web.submit(gated(cluster, "echo early", "echo late"))["id"]
            request = {"states": ["held"], "brief": True}
            first = Events(
                web,
                ("task.list", request),
                ("task.output", {"id": task, "follow": True}),
                ("task.cancel", {"ids": [task]}),
            )
            first.until(lambda: first.output == "early\n" and 0 in first.replies and 2 in first.ends)
            self.assertEqual((first.names[0], first.ends[2]["error"]["code"]), ("status", "Usage"))
            second = Events(web, ("task.list", request))
            self.assertEqual(web("GET", "/v1/events", status=503).code, "Overloaded")
            web("GET", events_path(("admin.export", {})), status=400)
            open_gate(cluster)
            first.until(lambda: 1 in first.ends)
            self.assertEqual((first.output, first.ends[1]["task"]["state"]), ("early\nlate\n", "done"))

            def compare():
                expected = web("POST", "/v1/task.list", request)["items"]
                for events in first, second:
                    events.until(lambda events=events: events.replies.get(0, {}).get("items") == expected)

            ids = [item["id"] for item in web.submit(json.dumps(HELD) * 6)["items"]]
            compare()
            web("POST", "/v1/task.cancel", {"ids": ids[0:3:2]})
            web("POST", "/v1/tasks/%s/update" % ids[4], {"priority": 9})
            web.submit(HELD)
            compare()
            self.assertEqual(first.names.count("reply"), 1)
            first.until(lambda: first.status["as_of"] and first.status["connected"])
            first.close()
            second.close()

    def test_slow_reader_and_truncated_output(self):
        size = 48 << 20
        with serve() as (cluster, web):
            task = web.submit({"argv": ["head", "-c", str(size), "/dev/zero"]}, "?wait=2m")["id"]
            path = "/v1/tasks/%s/output" % task
            before_kb = web.peak_memory_kb()
            stalled, cut = (web.send("GET", path).getresponse() for _ in range(2))
            # In the time of a whole download, a server without flow control would have buffered the other two.
            self.assertEqual(hashlib.sha1(web("GET", path).body).digest(), hashlib.sha1(bytes(size)).digest())
            if not web.is_sanitized():
                self.assertLess(web.peak_memory_kb() - before_kb, size // 2048)
            self.assertEqual(len(stalled.read()), size)
            self.assertEqual(web("POST", "/v1/task.output", {"id": task}, 413).code, "TooLarge")
            worker = next(daemon for daemon in cluster.daemons if daemon.name == "w1")
            worker.terminate()
            cut = Response(cut)
            self.assertEqual((cut.status, cut.complete, len(cut.body) < size), (200, False, True))
            self.assertFalse(web("GET", path).complete)  # only the tail in the result is left
            self.assertEqual(web.curl(path, "--http1.0").returncode, 22)
