# SPDX-License-Identifier: Apache-2.0
"""Tasks, jobs, schedules, output, files and errors, in the plain and the await form."""
import asyncio
import datetime
import glob
import os
import pathlib
import pickle
import struct
import subprocess
import sys
import tempfile
import threading
import warnings
import zoneinfo

import pytest

import zkq


@pytest.mark.short
def test_submit_wait_and_output(client):
    command = 'cat; echo "$X"; echo err >&2; printf value >"$ZKQ_RESULT_FILE"'
    task = client.submit(command, shell=True, input=b"\xff\n", env={"X": "é"}, name="hello")
    assert not task.ended and not task.existed
    assert task.wait(check=True) is task
    assert (task.state, task.ok, task.exit_code, task.name, task.worker) == ("done", True, 0, "hello", "w1")
    assert (task.output(), task.output("stderr"), task.result_data) == (b"\xff\n" + "é\n".encode(), b"err\n", b"value")
    assert client.task(task.id[:-2]).id == task.id
    assert task.wait(0).ok


def test_receive(client):
    parts = client.array("echo {} >n{}", range(3), shell=True, returns="n{}")
    twice = client.array("cat n* n* >m{}", range(3), shell=True, receive_each=parts, returns="m{}")
    assert client.run("cat m*", shell=True, receive=twice, check=True).output().split() == b"0 0 1 1 2 2".split()
    assert (
        client.graph(
            [dict(label="a", command=["touch", "x"], returns="x"), dict(receive="a", command=["cat", "x", "n2"])],
            receive=parts,
        )
        .wait()
        .ok
    )


def test_output_and_files_wait_for_the_end(client):
    held = client.submit(["echo", "late"], hold=True)
    assert held.output(wait=False) == b""
    threading.Timer(0.1, held.release).start()
    assert held.output() == b"late\n"
    assert client.submit("sleep 0.1; echo >a", shell=True, returns="a").files() == {"a": b"\n"}


@pytest.mark.short
def test_run(client, name):
    assert client.run(["echo", "a"], check=True).output() == b"a\n"
    assert client.run(["false"]).exit_code == 1
    with pytest.raises(zkq.TaskFailed):
        client.run(["false"], check=True)

    async def interrupt():
        running = asyncio.ensure_future(client.run.aio(["sleep", "600"], name=name))
        while not await client.tasks.aio(name=name, states="running"):
            await asyncio.sleep(0.02)
        running.cancel()
        await asyncio.wait([running])

    asyncio.run(interrupt())
    assert client.tasks(name=name, scope="all")[0].wait(60).state == "cancelled"


def test_habits_of_other_interfaces(client):
    with pytest.raises(TypeError, match="zkq.Executor"):
        client.map(abs, [1])
    with pytest.raises(TypeError, match="time_limit"):
        client.run(["true"], timeout=5)


@pytest.mark.short
def test_failure_and_retry(client):
    task = client.submit(["sh", "-c", "echo no input >&2; exit 3"])
    with pytest.raises(zkq.TaskFailed, match="exit code 3: no input") as caught:
        task.wait(check=True)
    assert caught.value.task is task and task.exit_code == 3
    assert pickle.loads(pickle.dumps(caught.value)).id == task.id
    again = task.retry()
    assert again.id != task.id and again.wait().exit_code == 3
    assert client.submit("kill -9 $$", shell=True).wait().exit_code == -9


def test_retry_with_corrections(client):
    task = client.submit(["sh", "run", "kept"], files={"run": "exit 3", "kept": "old "}).wait()
    assert task.retry(files={"run": "ls; echo $V"}, env={"V": "new"}, time_limit="1h").wait().output() == b"run\nnew\n"
    with pytest.raises(zkq.Invalid, match="already retried"):
        task.retry(mem="1G")


def test_retry_with_new_tasks(client):
    def make_tasks(first, second):
        return [{"label": "a", "command": first}, {"label": "b", "command": second, "after": "a"}]

    job = client.graph(make_tasks("echo old", "false"), shell=True, env={"TARGET": "prod"}).wait()
    with pytest.raises(zkq.Conflict, match="stage a succeeded with another definition"):
        job.retry(tasks=make_tasks("echo new", "echo $TARGET"))
    job = job.retry(tasks=make_tasks("echo old", "echo $TARGET")).wait(check=True)
    job = job.retry(tasks=make_tasks("echo new", "echo $TARGET"), from_stage="a").wait(check=True)
    assert [member.output() for member in job.members()] == [b"new\n", b"prod\n"]


def test_idempotency_key(client, name):
    first, second = (client.submit(["true"], key=name, files={"a": "b"}) for _ in range(2))
    assert (second.id, second.existed) == (first.id, True)
    with pytest.raises(zkq.Conflict) as caught:
        client.submit(["false"], key=name)
    assert (caught.value.code, caught.value.existing_id) == ("KeyReused", first.id)


def test_hold_update_release_and_dependencies(client, name):
    first = client.submit(["true"], name=name, start_at=datetime.datetime.now() + datetime.timedelta(hours=1), mem="1M")
    second = client.submit(["true"], name=name, after=first)
    with pytest.raises(TimeoutError, match="continues"):
        second.wait(0.01)
    assert {task.id for task in client.tasks(name=name)} == {first.id, second.id}
    first.hold("later")
    assert first.explain()["held"]["reason"] == "later"
    first.update(start_at="now", priority=7)
    first.release()
    assert {task.id for task in client.as_completed([first, second]) if task.ok} == {first.id, second.id}
    assert len(client.tasks(name=name, states="done")) == 2


def test_units():
    options = dict(time_limit="1h30m", kill_grace=datetime.timedelta(minutes=1), mem="1.5G", array=[3, 1], cpus=None)
    assert zkq._definition.make_task(options) == dict(time_limit="1h30m", kill_grace=60, mem=3 << 29, array="3,1")


@pytest.mark.short
def test_follow_and_cancel(client):
    task = client.submit("echo started; exec sleep 600", shell=True)
    pieces = iter(task.follow())
    assert next(pieces) == b"started\n"
    assert task.cancel("enough") and task.state == "cancelled"
    assert list(pieces) == []
    assert not task.cancel()


def test_large_output_reaches_a_slow_reader(client):
    size = 8_000_000  # more than the backlog of a call
    task = client.submit(f"set +o pipefail; yes {'x' * 100} | head -c {size}", shell=True).wait(check=True)
    pieces = iter(task.follow())
    first = next(pieces)
    assert len(task.output()) == size
    assert len(first) + sum(map(len, pieces)) == size


@pytest.mark.short
def test_send_and_return_files(client, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "data/deep").mkdir(parents=True)
    (tmp_path / "data/deep/a").write_text("a")
    (tmp_path / "job.sh").write_text('#!/bin/sh\nmkdir out; cat data/deep/a b >out/"$1"\n')
    task = client.submit(["./job.sh", "x y"], send="data", files={"b": b"\xff"}, returns="out").wait(check=True)
    assert task.files() == {"out/x y": b"a\xff"}
    assert [path.read_bytes() for path in task.download(tmp_path / "got")] == [b"a\xff"]
    assert os.listdir(tmp_path / "got/out") == ["x y"]
    with pytest.raises(zkq.OutputIncomplete):
        client.submit(["true"]).wait().files()


def test_download_explains_what_it_leaves_out(client, tmp_path):
    task = client.run("echo new | tee a b c d e f; touch -d @1.000000001 a; ln -s /etc l", shell=True, returns="*")
    subprocess.run("touch a b c d e f", shell=True, cwd=tmp_path, check=True)
    with pytest.raises(zkq.Conflict, match="nothing was written: a already exists .*; and 1 more; pass force=True"):
        task.download(tmp_path)
    with pytest.raises(zkq.Invalid, match="l is a link that would lead out of the directory; files.. returns"):
        task.download(tmp_path, force=True)
    assert (tmp_path / "a").stat().st_mtime_ns == 1000000001
    assert task.files() == dict.fromkeys("abcdef", b"new\n")


@pytest.mark.parametrize("edited", ["old", "new"])
def test_download_keeps_a_file_that_is_edited_meanwhile(client, tmp_path, monkeypatch, edited):
    task = client.run("echo theirs | tee new old", shell=True, returns="*")
    (tmp_path / "old").touch()
    monkeypatch.setattr(os, "fsync", lambda _: (tmp_path / edited).write_text("mine"))
    with pytest.raises(zkq.Conflict, match=f"{edited} was changed both here and by the task; download to another"):
        task.download(tmp_path, force=True)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"old": "", edited: "mine"}


def test_replaced_file_keeps_its_acl(client, tmp_path, monkeypatch):
    # A POSIX ACL with these tags and permissions, which lets the user 12345 read.
    entries = [(1, 6, -1), (2, 4, 12345), (4, 0, -1), (16, 4, -1), (32, 0, -1)]
    acl = b"\2\0\0\0" + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    subprocess.run("touch with without; chmod 640 *", shell=True, cwd=tmp_path, check=True)
    try:
        os.setxattr(tmp_path / "with", "system.posix_acl_access", acl)
        os.setxattr(tmp_path, "system.posix_acl_default", acl.replace(b"\1\0\6", b"\1\0\7"))
    except OSError:
        pytest.skip("the file system has no ACLs")
    task = client.run("echo new | tee with without", shell=True, returns="*")
    task.download(tmp_path, force=True)
    assert os.getxattr(tmp_path / "with", "system.posix_acl_access") == acl
    assert "system.posix_acl_access" not in os.listxattr(tmp_path / "without")
    (tmp_path / "with").write_text("mine")
    monkeypatch.setattr(os, "setxattr", lambda *_: os.close(-1))
    task.download(tmp_path, force=True)
    assert (tmp_path / "with").stat().st_mode & 0o777 == 0o600


def test_member_spares_the_input_of_its_failed_job(client, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a").write_text("sent")
    failed, done = (
        client.array("printf {} >a; test {} = 1", one, shell=True, send="a", returns="a") for one in ("1-2", "1")
    )
    with pytest.raises(zkq.Conflict, match="a is an input of the job"):
        failed.wait().member(1).download(force=True)
    assert (tmp_path / "a").read_text() == "sent"
    done.wait().member(1).download(force=True)
    assert (tmp_path / "a").read_text() == "1"


def test_retry_of_a_graph_notices_an_edit_for_later_stages(client, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "m").touch()
    first = {"label": "a", "shell": "echo 1 >m", "returns": "m"}
    last = {"label": "b", "shell": "touch end; test $OK", "returns": "end", "receive": "a"}
    job = client.graph([first, last])
    with pytest.raises(zkq.TaskFailed):
        job.download()
    retry = job.retry(env={"OK": "1"}, keep_results=True)
    with pytest.raises(zkq.OutputIncomplete, match=r"stage a has changed your file m .* member\('a'\).download"):
        retry.download()
    tasks = [{**first, "write_back": False}, {**last, "env": {"OK": "1"}}]
    assert retry.retry(tasks=tasks, from_stage="a").download() == [pathlib.Path("end")]


def test_graph_in_a_removed_directory(client, tmp_path, monkeypatch):
    (tmp_path / "gone").mkdir()
    monkeypatch.chdir(tmp_path / "gone")
    (tmp_path / "gone").rmdir()
    assert client.graph([{"shell": "touch a", "returns": "a"}]).download(tmp_path) == [tmp_path / "a"]


def test_files_of_a_job(client, tmp_path):
    job = client.graph(
        [
            {"label": "first", "argv": ["touch", "middle"], "return": ["middle"]},
            {"receive": ["first"], "array": "1-2", "shell": "mkdir out; echo {} >out/{}", "return": ["out"]},
        ]
    )
    assert job.files() == {"out/1": b"1\n", "out/2": b"2\n"}
    assert job.download(tmp_path) == [tmp_path / "out/1", tmp_path / "out/2"]
    with pytest.raises(zkq.Invalid, match="same, differently"):
        client.array("echo {} >same", [1, 2], shell=True, returns="same").files()
    with pytest.raises(zkq.OutputIncomplete, match="has not succeeded"):
        client.array("touch {}; test {} = 1", [1, 2], shell=True, returns="{}").files()


def test_files_of_a_failed_task(client, tmp_path):
    (tmp_path / "a").write_text("good")
    task = client.submit(": >a; echo new >b; exit 1", shell=True, returns="*")
    with pytest.raises(zkq.Conflict, match="a already exists .* did not succeed replaces no file, so use files"):
        task.download(tmp_path)
    assert task.files() == {"a": b"", "b": b"new\n"}
    with pytest.raises(zkq.OutputIncomplete, match="no file matches") as raised:
        client.submit("echo >b", shell=True, returns=["a", "b"]).files()
    assert raised.value.files == {"b": b"\n"}
    with pytest.raises(zkq.OutputIncomplete, match="not all of its files"):
        client.submit("echo >b", shell=True, returns=["a", "b"], retries=1, retry_delay=0.001).files()


def test_redirected_output(client, tmp_path):
    task = client.run("echo 1; echo 2 >&2", shell=True, stdout=str(tmp_path / "o"))
    with pytest.raises(zkq.OutputIncomplete, match=f"goes to the file {tmp_path}/o"):
        task.output()
    assert task.output("stderr") == b"2\n"


def test_scripts_are_copied(client, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    script = tmp_path / "job.sh"
    script.write_text('#!/bin/sh\ncat "$ZKQ_SCRATCH/data"\n')
    files = {"data": "copied"}
    tasks = [
        client.submit([script], files=files, hold=True),
        client.submit(["./job.sh"], cwd="/", files=files, hold=True),
    ]
    job = client.graph([{"command": ["./job.sh"]}], cwd=tmp_path, files=files, hold=True)
    script.unlink()
    for task in *tasks, job:
        task.release()
        task.wait(check=True)
    assert [task.output() for task in (*tasks, job.member(1))] == [b"copied"] * 3


def test_directives_are_refused(client, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    text = "#!/bin/sh\n#ZKQ --cpus 2\n"
    (tmp_path / "job.sh").write_text(text)
    for command, options in (
        (["./job.sh"], {}),
        ([tmp_path / "job.sh"], {}),
        (["bash", "-e", "job.sh"], {}),
        ("./job.sh >log", {"shell": True}),
        (["sh"], {"input": text}),
        (["sudo", "-u", "x", "./job.sh"], {}),
        ("date\ncd . && sh job.sh", {"shell": True}),
        (["./other"], {"files": {"other": text}}),
        (["uv", "run", "job.sh"], {"send": "job.sh"}),
    ):
        with pytest.raises(zkq.Invalid, match="has #ZKQ lines"):
            client.submit(command, **options)
    assert client.run(["cat"], input=text).output() == text.encode()
    as_data = {"send": "job.sh", "ignore_directives": True}
    assert client.run(["cat", "job.sh"], **as_data).output() == text.encode()
    client.graph([{"command": ["cat", "job.sh"]}], **as_data).wait(check=True)
    with pytest.warns(UserWarning, match=r"\{-1\} is not replaced"):
        client.map(["echo", "{-1}"], ["a"]).wait()
    (tmp_path / "job.sh").write_text("#!/bin/sh\n#SBATCH --array=1-3\necho ${ZKQ_INDEX:-$SLURM_ARRAY_TASK_ID}\n")
    with pytest.warns(UserWarning, match="#SBATCH lines are ignored.*zkq-from-sbatch"):
        client.run(["./job.sh"])
    (tmp_path / "job.sh").write_text("#!/bin/sh\necho $SLURM_JOB_ID\n")
    with pytest.warns(UserWarning, match="SLURM_JOB_ID"):
        client.run(["./job.sh"])


def test_download_writes_only_requested_files(client, tmp_path):
    task = client.run(["touch", "a", "b"], returns=["a", "b"])
    task._returns = ["a"]  # as if the worker had added a file
    with pytest.raises(zkq.Invalid, match="matches none of the task's patterns"):
        task.download(tmp_path / "new")
    assert not (tmp_path / "new").exists()


def test_download_trusts_its_own_submission(client, tmp_path):
    submitted = client.run(["touch", ".profile", "a"], returns=".")
    with pytest.raises(zkq.Invalid, match="trust=True"):
        client.task(submitted.id).download(tmp_path)
    assert submitted.download(tmp_path) == [tmp_path / ".profile", tmp_path / "a"]


# A shell command that makes the archive of a forged result, a change of its manifest, and the expected message.
FORGERIES = [
    *(
        (f"touch a b && tar -Pcf - {option} a b", {}, message)
        for option, message in [
            ("--mode=4755", "special mode"),
            ("--mode=2755", "special mode"),
            ("--transform=s,b,../b,", "relative path"),
            ("--transform=s,b,a,", "twice"),
            ("--transform=s,b,a/b,", "below a file or a symbolic link"),
        ]
    ),
    ("mkdir -p x/a/.git && ln -s sub a && tar -cf - a -C x a/.git", {}, "below a file or a symbolic link"),
    ("truncate -s 1G a && tar -Scf - a", {}, "sparse"),
    ("ln -s /etc a && tar -cf - a", {}, "lacks this version"),
    ("touch b && tar -cf - b", {}, "lacks this version"),
    *(("touch a && tar -cf - a", {"path": path}, "relative path") for path in ["../a", "/a", "./a"]),
    ("touch a && tar -cf - a", {"type": "device"}, "not a regular file"),
    ("touch a && tar -cf - a", {"path": ".zkq-trash/a"}, "in the trash"),
]


@pytest.mark.parametrize("command, fields, message", FORGERIES)
def test_download_refuses_forged_results(cluster, tmp_path, monkeypatch, command, fields, message):
    async def save_archive(task, file, partial):
        file.write(subprocess.check_output(command, shell=True, cwd=tmp_path))

    async def list_items(*_):
        return [[{"path": "a", "type": "file", "mode": 0o644, "size": 0, **fields}]]

    monkeypatch.setattr(zkq._task, "save_archive", save_archive)
    monkeypatch.setattr(zkq.Client, "_list_items", list_items)
    with zkq.Client() as client, pytest.raises(zkq.Error, match=message):
        zkq.Task(client, {"id": "q.1.t", "state": "done", "files_bytes": 1}, returns=["."]).download(tmp_path / "out")
    assert not (tmp_path / "out").exists()


def test_map(client, tmp_path):
    job = client.map("printf %s {}", ["a b", b"\xff", tmp_path, 7], shell=True, max_running=2).wait(check=True)
    assert (job.size, job.counts["done"]) == (4, 4)
    assert [member.output() for member in job.members()] == [b"a b", b"\xff", bytes(tmp_path), b"7"]
    assert isinstance(client.task(job.id), zkq.Job)


def test_map_with_script_and_returned_files(client, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "job.sh").write_text('#!/bin/sh\necho "$2" >"$1.out"\n')
    job = client.map(["./job.sh", "{1}", "{2}"], [("a", 1), ("b", 2)], returns="{1}.out").wait(check=True)
    assert job.member(2).files() == {"b.out": b"2\n"}


def test_array(client):
    job = client.array(["test", "{}", "-ne", 4], range(0, 7, 2))
    with pytest.raises(zkq.TaskFailed):
        job.wait(check=True)
    assert [member.info["member"] for member in job.members("failed")] == [4]
    assert job.member(6).wait().ok
    assert job.retry().wait().size == 1


def test_messages_escape_text_from_the_cluster(client):
    with pytest.raises(zkq.TaskFailed, match=r"error: \\u202eb\\x9b2J") as caught:
        client.run(["sh", "-c", r"printf 'error: \342\200\256b\302\2332J' >&2; exit 1"], check=True)
    assert caught.value.task.info["error_line"] == "error: \u202eb\x9b2J"
    assert str(pickle.loads(pickle.dumps(zkq.Error("é\n\x1b")))) == r"é\n\x1b"


def test_skipped_workers_are_logged(client, caplog, monkeypatch):
    submit = type(client)._submit

    async def submit_with_a_worker_left_out(*arguments):
        left_out = [{"name": "w9", "reason": "draining\n", "reason_code": "Draining"}]
        return {**await submit(*arguments), "left_out": left_out}

    # Other tests leave workers that are down, whose members would fail.
    running = client.submit(["true"]).wait(check=True).info["worker"]
    monkeypatch.setattr(type(client), "_submit", submit_with_a_worker_left_out)
    client.graph([{"command": ["true"]}], all_workers=True, where=f"worker=={running}").wait(check=True)
    assert r"skipping worker w9, which is draining\n" in caplog.text


def test_left_files(client, tmp_path):
    script = tmp_path / "backup.sh"
    script.write_text("#!/bin/sh\necho rows >dump\n")
    script.chmod(0o755)
    stage = {"label": "a", "command": "echo rows >dump", "shell": True}
    other = tmp_path / "clean.sh"
    other.write_text("#!/bin/sh\n")
    other.chmod(0o755)
    scripts = [{"command": [other]}, {"command": [script]}]
    for task in client.submit([script]), client.graph([stage]), client.graph(scripts):
        with pytest.warns(UserWarning, match="left 1 file .*: dump\n") as caught:
            assert task.wait().wait().ok
        assert len(caught) == 1 and task.left_files["names"] == ["dump"]
        # Whether the worker keeps the files depends on the free space of this machine.
        assert str(caught[0].message).endswith("\n".join(task.left_files["message"]))
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert not client.submit([script], exclude="dump").wait(check=True).left_files
        assert not client.graph([{**stage, "exclude": "dump"}]).wait(check=True).left_files
    assert client.run(["pwd"], cwd="~").output() == client.run(["pwd"]).output()


def test_killed_orphans(client):
    job = client.array("[ {} = 1 ] || { sleep 600 & }", range(1, 3), shell=True, kill_grace=0, orphans="kill").wait(
        check=True
    )
    assert job.orphans_killed
    assert [member.orphans_killed for member in job.members()] == [False, True]


@pytest.mark.short
def test_graph(client, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    tasks = [
        dict(label="merge", after="part", command="cat 1 2"),
        dict(label="part", array="1-2", command="echo ${X}{} >{}"),
    ]
    job = client.graph(tasks, shell=True, cwd=".", env={"X": "x"}, name="graph").wait(check=True)
    assert (job.name, job.member("merge").output()) == ("graph", b"x1\nx2\n")
    assert job.members(stage="part")[1].id == job.member("part[2]").id == client.task(f"{job.id}/part[2]").id
    for name in 2, "part", "other":
        with pytest.raises(zkq.Error, match="index|its stages are part, merge"):
            job.member(name)


def test_run_of_schedule_with_options(client, name):
    schedule = client.set_schedule(name, "30 0 22 7 *", 'echo $ZKQ_INSTANT $A "$@"', shell=True, zone="Asia/Tokyo")
    local = datetime.datetime(2025, 7, 22, 0, 30)
    for date in local.date(), local, datetime.datetime(2025, 7, 21, 15, 30, tzinfo=datetime.timezone.utc):
        assert schedule.run(date=date).wait().output() == b"2025-07-21T15:30:00Z\n"
    assert schedule.run(env={"A": "a"}, args=["-n", 1]).wait().output().endswith(b"Z a -n 1\n")
    with pytest.raises(zkq.Invalid, match="no variables or arguments"):
        schedule.run(date=local, env={"A": "a"})
    with pytest.raises(zkq.Invalid, match="no run on that day"):
        schedule.run(date=datetime.date(2025, 7, 21))
    schedule.remove()


def test_backfill(client, name):
    day = datetime.date.today() - datetime.timedelta(days=100)
    days = day.replace(day=21), day.replace(day=22)
    first = client.set_schedule(name, f"30 0 21,22 {day.month} *", ["true"], zone="Asia/Tokyo")
    second = client.set_schedule(
        name + "2", f"0 0 21,22 {day.month} *", "echo $ZKQ_DATE", shell=True, zone="Asia/Tokyo", follows=name + "@today"
    )
    tasks = second.backfill(*days, max_running=2)
    assert [task.id for task in second.backfill(*days)] == [task.id for task in tasks]
    assert len(first.backfill(*days)) == 2
    assert [task.wait().output() for task in tasks] == [f"{day}\n".encode() for day in days]
    assert second.backfill(*days) == []
    second.remove()
    first.remove()


def test_backfill_ends_in_a_repeated_hour(client, name):
    schedule = client.set_schedule(name, "*/30 * 26 10 *", "echo $ZKQ_INSTANT", shell=True, zone="Europe/Berlin")
    first = datetime.datetime(2025, 10, 26, 2, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))
    tasks = schedule.backfill(first, first.replace(fold=1))
    assert [task.wait().output() for task in tasks] == [
        b"2025-10-26T00:00:00Z\n",
        b"2025-10-26T00:30:00Z\n",
        b"2025-10-26T01:00:00Z\n",
    ]
    schedule.remove()


def test_times_need_their_zone(client, name, monkeypatch, tmp_path, request):
    berlin = client.set_schedule(name, "30 0 2 1 *", ["true"], zone="Europe/Berlin")
    utc = client.set_schedule(name + "2", "30 0 1 1 *", ["true"], zone="UTC")
    monkeypatch.setenv("TZ", "Europe/Berlin")
    monkeypatch.setenv("TZDIR", str(tmp_path))
    monkeypatch.setitem(sys.modules, "tzdata", None)
    request.addfinalizer(zoneinfo.reset_tzpath)
    zoneinfo.reset_tzpath([])
    zoneinfo.ZoneInfo.clear_cache()
    with pytest.raises(zkq.Invalid, match="tzdata"):
        client.submit(["true"], start_at=datetime.datetime(2100, 1, 1))
    with pytest.raises(zkq.Invalid, match="tzdata"):
        berlin.run(date=datetime.date(2026, 1, 2))
    berlin.run(date=datetime.datetime(2026, 1, 1, 23, 30, tzinfo=datetime.timezone.utc)).wait()
    utc.run(date=datetime.date(2026, 1, 1)).wait()
    berlin.remove()
    utc.remove()


def test_giving_up_members(client, caplog):
    job = client.array("echo {} >{}.txt; [ {} != 2 ]", indexes=[1, 2, 3], shell=True, returns="{}.txt").wait()
    with pytest.raises(zkq.Invalid, match="have succeeded"):
        job.retry(skip=1)
    retry = job.retry(skip=2).wait(check=True)
    assert retry.given_up and not job.given_up and "given up" in repr(retry)
    assert [(member.given_up, member.exit_code) for member in retry.members()] == [(False, 0), (True, None), (False, 0)]
    assert sorted(retry.files()) == ["1.txt", "3.txt"]
    assert "were given up, and have returned no files: [2]" in caplog.text


def test_members_of_retry(client):
    job = client.array("echo {}$A; [ {}$A != 2 ]", indexes=[1, 2, 3], shell=True).wait()
    retry = job.retry(env={"A": "a"}, keep_results=True).wait(check=True)
    assert [member.output() for member in retry.members()] == [b"1\n", b"2a\n", b"3\n"]
    assert retry.member(3).id == job.member(3).id


@pytest.mark.short
def test_schedule_refuses_mistakes(client, name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "ledger").touch()
    (tmp_path / "site").mkdir()
    for path in "./ledger", tmp_path / "ledger":
        with pytest.raises(zkq.Invalid, match="stored copy"):
            client.set_schedule(name, "never", ["true"], send=path, returns="ledger")
    for more in {}, {"array": "1-2"}:
        with pytest.raises(zkq.Invalid, match="whole environment"):
            client.set_schedule(name, "never", ["true"], env=os.environ, **more)
    schedule = client.set_schedule(name, "never", ["ls"], send=iter(["ledger", "site"]), returns=["site", "l*"])
    assert schedule.run().wait().output() == b"ledger\nsite\n"
    schedule.remove()


def test_schedules(client, name):
    schedule = client.set_schedule(name, "@yearly", ["echo", "hi"], zone="Europe/Paris", start_within="1h")
    assert (schedule.info["zone"], schedule.info["start_within_seconds"]) == ("Europe/Paris", 3600)
    assert schedule.run().wait().output() == b"hi\n"
    schedule.pause("holiday")
    assert client.schedule(name).info["paused"]
    schedule.resume()
    assert not schedule.refresh().info["paused"]
    assert client.set_schedule(name, "@yearly", ["echo"], items="a b".split()).run().wait().size == 2
    assert name in [other.name for other in client.schedules()]
    schedule.remove()
    with pytest.raises(zkq.NotFound):
        client.schedule(name)


def test_stored_job(client, name):
    parameters = {"ORDER": {"pattern": r"\d+"}, "MODE": {"choices": ["preview", "apply"], "default": "preview"}}
    job = client.set_schedule(name, "never", "echo $MODE $ORDER", shell=True, parameters=parameters)
    assert (job.info["times"], [each["name"] for each in job.info["parameters"]]) == ("@never", ["ORDER", "MODE"])
    assert job.run(env={"ORDER": "17"}).wait().output() == b"preview 17\n"
    with pytest.raises(zkq.Invalid, match="ORDER is required"):
        job.run()
    job.pause()
    with pytest.raises(zkq.Conflict, match="paused"):
        job.run(env={"ORDER": "17"})
    job.resume()

    # The cluster still remembers the workers that other tests have started.
    limits = {"max_running": 1, "max_fails": 0, "job_time_limit": "1h"}
    job = client.set_schedule(name, "never", ["true"], all_workers=True, where="worker==w1", **limits)
    assert job.workers() == [{"name": "w1", "available": True}]
    with pytest.raises(zkq.Invalid, match="name those that you mean"):
        job.run()
    assert job.run(workers=["w1"]).wait(check=True).size == job.run(all_workers=True).wait(check=True).size == 1
    job.remove()


def test_any_method(client):
    assert [worker["name"] for worker in client.call("worker.list")["items"]] == ["w1"]
    held, ended = client.submit(["true"], hold=True), client.submit(["true"])
    assert next(iter(client.stream("task.wait", ids=[held, ended])))["id"] == ended.id
    assert held.cancel(wait=False) and held.wait().state == "cancelled"


@pytest.mark.parametrize(
    "kind, text, action",
    [
        (zkq.NotFound, "nowhere", lambda c: c.submit(["true"], queue="nowhere")),
        (zkq.NotFound, "no such task", lambda c: c.task("default.0.aaaaaaaaaaaa")),
        (zkq.Invalid, "cpu", lambda c: c.submit(["true"], cpu=1)),
        (zkq.Invalid, "not a size", lambda c: c.submit(["true"], mem="much")),
        (zkq.Invalid, "time_limit: ", lambda c: c.submit(["true"], time_limit="soon")),
        (zkq.Invalid, "argv", lambda c: c.submit([])),
        (zkq.Invalid, "items", lambda c: c.map(["true"], [])),
        (zkq.Invalid, "relative", lambda c: c.submit(["true"], files={"../a": ""})),
        (zkq.Invalid, "name", lambda c: c.tasks(name=None)),
        (zkq.Invalid, "times", lambda c: c.set_schedule("bad", "sometimes", ["true"])),
        (TypeError, "shell=True", lambda c: c.submit("ls -l")),
        (TypeError, "collection", lambda c: c.map(["true"], "abc")),
        (FileNotFoundError, "missing", lambda c: c.submit(["true"], send="missing")),
    ],
)
def test_invalid_input(client, kind, text, action):
    with pytest.raises(kind, match=text):
        action(client)


def test_await_forms(url):
    async def main():
        async with zkq.Client(url) as client:
            # The first task ends only if the event loop goes on to release it.
            held = await client.submit.aio(["echo", "a"], hold=True)
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(held.wait.aio(), 0.01)
            with pytest.raises(zkq.Timeout):
                await held.wait.aio(0.01)
            await asyncio.gather(held, held.release.aio())
            assert [piece async for piece in held.follow()] == [b"a\n"]
            assert await held.output.aio() == held.output() == b"a\n"
            job = await (await client.map.aio(["echo"], "a b".split()))
            assert [task.ok async for task in client.as_completed(await job.members.aio())] == [True, True]

    asyncio.run(main())


def test_empty_dependencies_and_forms_of_timeouts(client):
    task = client.submit(["true"], after=[], hold=True)
    for timeout in "10ms", datetime.timedelta(milliseconds=10):
        with pytest.raises(zkq.Timeout):
            task.wait(timeout)
    task.release()
    assert task.wait(float("inf")).ok


def test_errors_name_the_problem(client):
    job = client.array(["true"], [1], hold=True)
    for kind, text, action in (
        (zkq.Invalid, "stdout, stderr, both", lambda: job.output("junk")),
        (zkq.Invalid, "'A-B' is invalid", lambda: client.submit(["true"], env={"A-B": ""})),
        (zkq.Invalid, "B is not a string", lambda: client.submit(["true"], env={"A": "", "B": 1})),
    ):
        with pytest.raises(kind, match=text):
            action()
    job.cancel()


def test_result_data_with_a_secret(client, tmp_path, name):
    """The secret is the first byte of a zlib stream, so it is in every outcome of an Executor."""
    (tmp_path / "secret").write_text("x")
    (tmp_path / "secret").chmod(0o600)
    command = [
        "zkq-worker",
        f"--name={name}",
        f"--secrets=X={tmp_path}/secret",
        f"--state-dir={tmp_path}/state",
        "--http-address=127.0.0.1:0",
        *(["--user=root"] if os.geteuid() == 0 else []),
    ]
    with subprocess.Popen(command) as worker:
        try:
            task = client.run('printf "a${X}b" >"$ZKQ_RESULT_FILE"', shell=True, secrets=["X"], check=True)
            assert task.result_data == b"axb" and "result" not in task.info
            with zkq.Executor(secrets=["X"]) as executor:
                assert executor.submit(pow, 2, 10).result() == 1024
        finally:
            worker.terminate()
    assert task.result_data == b"axb"
    (stored,) = glob.glob(f"{tempfile.gettempdir()}/zkq-dev-*/store/*/out/*/{task.id.split('.')[2]}/1/result")
    os.remove(stored)
    with pytest.raises(zkq.OutputIncomplete, match="part of a secret"):
        task.result_data


def test_inherited_variables_are_marked(client, monkeypatch):
    monkeypatch.setenv("TOKEN", "t0ken")
    task = client.submit(["false"], env=os.environ)
    member = client.array(["false"], "1", env=os.environ).member(1)
    own = client.submit(["false"], env={"TOKEN": "t0ken"})
    for each, is_inherited in (task, True), (member, True), (own, False):
        each.wait(60)
        assert ("TOKEN" in each.refresh().info.get("inherited_variables", [])) == is_inherited
