#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Has the commands with which zkq-http(7) generates clients, and downloads everything that they need.

usage: generators.py [--newest] DIRECTORY

The generator goes to DIRECTORY, and the libraries go to the caches of Maven and Go. The manual pins the generator's
version, and the generator pins those of the Java libraries. --newest takes the newest generator instead. The exit
status is 77 if a download has failed.
"""
import argparse
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parents[2]
JAR = "openapi-generator-cli.jar"
SKIP = 77


def read_examples():
    section = re.search(r"(?s)\n## Generated clients\n(.*?)\n## ", (TOP / "man/zkq-http.7.md").read_text("utf-8"))[1]
    return re.findall(r"(?s)```\w+\n(.*?)```", section)


def split_commands(text):
    return text.replace("\\\n", "").splitlines()


_FETCH, _JAVA, HELLO_SOURCE, HELLO_SESSION, _GO = read_examples()
FETCH_SPEC, FETCH_GENERATOR = split_commands(_FETCH)
GENERATE_JAVA, BUILD_JAVA = split_commands(_JAVA)
GENERATE_GO, ADD_GO_MODULES = split_commands(_GO)


def run(command, directory, failure_status):
    done = subprocess.run(command, shell=True, cwd=directory, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        print((done.stdout + done.stderr)[-3000:])
        print("%s: %s" % ("cannot download" if failure_status == SKIP else "failed", " ".join(command.split())))
        sys.exit(failure_status)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--newest", action="store_true")
    parser.add_argument("directory", type=pathlib.Path)
    options = parser.parse_args()
    options.directory.mkdir(parents=True, exist_ok=True)
    (options.directory / JAR).unlink(missing_ok=True)  # Maven would keep another version
    run(
        re.sub(r":[\d.]+$", ":RELEASE", FETCH_GENERATOR) if options.newest else FETCH_GENERATOR, options.directory, SKIP
    )

    with tempfile.TemporaryDirectory() as name:
        scratch = pathlib.Path(name)
        for path in options.directory / JAR, TOP / "src/lib/api/openapi.json", HERE / "clients/go.mod":
            shutil.copy(path, scratch)
        run(GENERATE_JAVA, scratch, 1)
        run(GENERATE_GO, scratch, 1)
        # Without the source, only a download can fail. A client that does not compile must fail the tests instead.
        shutil.rmtree(scratch / "zkq-java/src")
        run(BUILD_JAVA, scratch, SKIP)
        run(ADD_GO_MODULES, scratch, SKIP)


if __name__ == "__main__":
    main()
