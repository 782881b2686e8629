# SPDX-License-Identifier: Apache-2.0
"""The manual, the wheel, the pytest fixtures, and the type hints."""
import doctest
import inspect
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import zkq

SOURCE = Path(__file__).resolve().parent.parent
TOP = SOURCE.parent.parent


def run(*command, **options):
    result = subprocess.run(command, text=True, capture_output=True, **options)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def read_examples():
    return re.findall(r"^```\w+\n(.*?)^```", (TOP / "man/zkq-python.7.md").read_text(), re.M | re.S)


def test_examples_of_the_manual(cluster, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    text = "\n".join(block for block in read_examples() if block.startswith(">>>"))
    test = doctest.DocTestParser().get_doctest(text, {"__name__": "__main__"}, "zkq-python.7", None, 0)
    failed, attempted = doctest.DocTestRunner().run(test)
    assert attempted > 20 and not failed


def test_fixtures_in_the_build_tree(tmp_path):
    [example] = [block for block in read_examples() if block.startswith("def test_")]
    # The program must also end although these calls outlast the cluster.
    pending = """
def test_pending_calls(zkq_cluster):
    import time, zkq
    for client in None, zkq.Client(zkq_cluster.link):
        future = zkq.Executor(client=client).submit(time.sleep, 600)
        while not future.task:
            time.sleep(0.01)
"""
    (tmp_path / "test_example.py").write_text(example + pending)
    assert "2 passed" in run(sys.executable, "-m", "pytest", cwd=tmp_path, timeout=180)


@pytest.mark.slow
def test_wheel_and_its_fixtures(tmp_path):
    """Builds the wheel, installs it into a virtual environment, and runs the manual's pytest example there."""
    pip, python = (sys.executable, "-m", "pip", "-q", "--isolated"), tmp_path / "venv/bin/python"
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHONPATH", "ZKQ_"))}
    options = {"cwd": tmp_path, "env": environment}
    run("env", f"PYTHON={sys.executable}", "sh", TOP / "etc/packaging/build-wheel", **options)
    [wheel] = tmp_path.glob("zkq-*-py3-none-any.whl")
    run(sys.executable, "-m", "venv", "--without-pip", "--system-site-packages", "venv", **options)
    run(python, *pip[1:], "install", "--no-index", "--no-compile", "--ignore-installed", wheel, **options)
    [installed] = tmp_path.glob("venv/lib/*/site-packages/zkq")
    assert set(os.listdir(installed)) == set(os.listdir(SOURCE / "zkq")) - {"__pycache__"}
    [metadata] = installed.parent.glob("zkq-*.dist-info")
    assert "zkq.Executor" in (metadata / "METADATA").read_text() and list(metadata.rglob("LICENSE"))
    [example] = [block for block in read_examples() if block.startswith("def test_")]
    (tmp_path / "test_example.py").write_text(f"import zkq\nassert zkq.__path__ == [{str(installed)!r}]\n{example}")
    assert "1 passed" in run(python, "-m", "pytest", "test_example.py", **options)


def test_version_and_files_agree_with_the_build():
    assert re.split("[+~]", run("zkq", "--version").split()[2])[0] == zkq.__version__
    listed = re.findall(r"%D%/zkq/(\S+)", (SOURCE / "local.mk").read_text())
    assert set(listed) == set(os.listdir(SOURCE / "zkq")) - {"__pycache__"}


def test_public_names_have_docstrings():
    for value in map(vars(zkq).get, zkq.__all__):
        members = [getattr(value, name) for name in vars(value) if not name.startswith("_")]
        for member in [value, *members]:
            assert member.__doc__ or not (callable(member) or inspect.isdatadescriptor(member)), member


def test_dev_reports_why_it_cannot_start():
    before = dict(os.environ)
    with pytest.raises(zkq.Error, match="cannot start a private cluster.*workers"), zkq.dev(workers=-1):
        pass
    assert os.environ == before


@pytest.mark.slow
def test_dev_stops_when_its_program_is_killed(script, until):
    process = script("import time, zkq\nwith zkq.dev() as c: print(c.url, c.auth, flush=True); time.sleep(600)")
    client = zkq.Client(*(words := process.stdout.readline().split())[:1], auth=words[1])
    client.call("cluster.ping")
    process.kill()
    with pytest.raises(zkq.Unreachable):
        until(lambda: not client.call("cluster.ping"))


@pytest.mark.slow
def test_type_hints(tmp_path):
    pytest.importorskip("mypy")
    (tmp_path / "user.py").write_text(
        "import zkq\n"
        "async def main(client: zkq.Client) -> None:\n"
        "    reveal_type(client.submit(['ls']).wait().output())\n"
        "    reveal_type(await client.map.aio(['ls'], [1]))\n"
        "    reveal_type(zkq.Executor().submit(len, 'a').result())\n"
        "    zkq.Executor(cpus=2, mem='4G', time_limit='1h', send=['a'], after=client.submit(['ls'], queue='q'))\n"
        "    zkq.Executor(cpu=2)  # type: ignore[call-arg]\n"
        "    client.submit(['ls'], retries='3')  # type: ignore[arg-type]\n"
    )
    output = run(sys.executable, "-m", "mypy", "zkq", tmp_path / "user.py", cwd=SOURCE)
    assert re.findall(r'Revealed type is ".*\.(\w+)"', output) == ["bytes", "Job", "int"]


@pytest.mark.slow
def test_examples_of_the_manual_pass_the_type_checker(tmp_path):
    pytest.importorskip("mypy")
    blocks = [block for block in read_examples() if block.startswith(">>>")]
    examples = doctest.DocTestParser().get_examples("\n".join(blocks))
    (tmp_path / "manual.py").write_text("".join(example.source for example in examples))
    options = "--allow-untyped-defs", "--allow-untyped-calls", "--no-warn-return-any"
    run(sys.executable, "-m", "mypy", "--follow-imports=silent", *options, tmp_path / "manual.py", cwd=SOURCE)
