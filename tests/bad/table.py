# SPDX-License-Identifier: Apache-2.0
"""A table of invalid input of every kind, with the expected behaviour. rows.py describes the row types.

make check runs the rows that need no ZooKeeper (tests/bad/offline), and tests/integration/cli/test_bad_input.py runs
the others with a real server and daemons. No input may crash or hang a program, affect another task, or be dropped
silently.
"""
import os
import socket

import acts
from rows import Command, Configuration, Job, NotApplicable, Situation, Stranger, Task, section

VALID = '{"argv":["true"],"env":{"A":"\\u00fc\\n"},"time_limit":5.5,"noop":false,"cwd":null}'
ID = "default.1.aaaaaaaaaaaa"
TASKS = ID + "|f|done|0|||ok"
DONE = {"state": "done", "exit": 0}

# ======== the text of a task ========

section("task text: JSON")
NotApplicable("a line that is empty", "lines without text are passed over; a file without tasks adds none, and says so")
Task("nothing at all", b"", "empty", only="inbox")
Task("no data, not even of length 0", None, "empty", only="inbox")
Task("a string", '"x"', "not JSON: '[' or '{' expected")
Task("a number", "1", "not JSON: '[' or '{' expected")
Task("null", "null", "not JSON: '[' or '{' expected")
Task("an empty array", "[]", "not a JSON object")
Task("an array of a task", "[%s]" % VALID, "not a JSON object")
for length in range(1, len(VALID)):
    Task("a task cut after byte %d" % length, VALID[:length], "not JSON: ")
Task("the task that was cut", VALID, None, DONE)
Task("text behind it", VALID + "x", "not JSON: end of file expected")
Task("a second task behind it", VALID + VALID, "not JSON: end of file expected")
Task(
    "a byte order mark",
    "\ufeff" + VALID,
    "not JSON: '[' or '{' expected",
    only="inbox",
)
Task("a comment", "/* x */" + VALID, "not JSON")
Task("single quotes", "{'argv':['true']}", "not JSON: string or '}' expected")
Task("a comma too many", '{"argv":["true"],}', "not JSON: string or '}' expected")
Task("60,000 nested arrays", "[" * 60000, "nested more than")
Task("nested objects", '{"argv":' * 3000, "nested more than")
Task("deep below an unknown key", '{"argv":["true"],"x":%s%s}' % ("[" * 20000, "]" * 20000), "nested more than")
Task("a key twice", '{"argv":["true"],"argv":["false"]}', "not JSON: duplicate object key near '\"argv\"'")
Task("a key twice, deeper", '{"argv":["true"],"env":{"A":"1","A":"2"}}', "not JSON: duplicate object key")
for field in ("later", "Argv", "cpu", "memory", "args", "time-limit"):
    Task("an unknown key: " + field, '{"argv":["true"],"%s":1}' % field, field + ": unknown field; see zkq-task(5)")
for field in ("array", "items", "files", "send", "secret", "limit", "gpus", "at_most_once"):
    Task(
        "an option of another interface: " + field,
        '{"argv":["true"],"%s":"1"}' % field,
        field + ": unknown field; see zkq-task(5)",
        only="inbox",
    )
Task(
    "a field of every kind",
    '{"v":1,"argv":["true"],"mem":268435456,"mutex":"a","by":"x","at":"y","retry_of":"z","idempotency_key":null}',
    None,
    DONE,
)
Task("bytes that are not UTF-8", b'{"argv":["\xff"]}', "not JSON: unable to decode byte 0xff")
Task("overlong UTF-8", b'{"argv":["\xc0\xaf"]}', "not JSON: unable to decode byte 0xc0")
Task("a surrogate as UTF-8", b'{"argv":["\xed\xa0\x80"]}', "not JSON: unable to decode byte 0xed")
Task("half a surrogate pair", '{"argv":["\\ud800"]}', "not JSON: invalid Unicode")
Task("NUL behind it", VALID.encode() + b"\0", "contains a NUL byte", inbox_why="not JSON: a NUL byte")
Task(
    "\\u0000 in a string",
    '{"argv":["a\\u0000b"]}',
    "a string contains \\u0000 (line 1, column 19); use a ..._base64 field",
)
Task("64 zeros", b"\0" * 64, "a NUL byte", inbox_why="not JSON: a NUL byte")
Task(
    "lines end with CR alone",
    '{"argv":["true"]}\r{"argv":["true"]}\r',
    "carriage return",
    inbox_why="not JSON: end of file expected",
)
Task("a version to come", '{"v":2,"argv":["true"]}', "v: written by a newer version of zkq")
Task("a version in words", '{"v":"1","argv":["true"]}', "v: must be 1")

section("task text: the type of each field")
WRONG = {"number": "7", "string": '"7"', "boolean": "true", "array": "[]", "object": "{}"}
FIELDS = {
    "argv": (("number", "string", "boolean", "array", "object"), "argv: must be a non-empty array of strings"),
    "argv_base64": (
        ("number", "string", "boolean", "array", "object"),
        "argv_base64: must be a non-empty array of strings",
    ),
    "noop": (("number", "string", "array", "object"), "noop: must be true or false"),
    "name": (("number", "boolean", "array", "object"), "name: must be a string"),
    "cwd": (("number", "boolean", "array", "object"), "cwd: must be a string"),
    "env": (("number", "string", "boolean", "array"), "env: must be an object of strings"),
    "stdin": (("number", "boolean", "array", "object"), "stdin: must be a string"),
    "stdin_base64": (("number", "boolean", "array", "object"), "stdin_base64: must be a string"),
    "time_limit": (
        ("string", "boolean", "array", "object"),
        "time_limit: must be a number of seconds from 0.001 to 1000000000",
    ),
    "kill_grace": (
        ("string", "boolean", "array", "object"),
        "kill_grace: must be a number of seconds from 0 to 1000000000",
    ),
    "start_at": (("number", "boolean", "array", "object"), "start_at: must be a string"),
    "start_in": (
        ("string", "boolean", "array", "object"),
        "start_in: must be a number of seconds from 0.001 to 1000000000",
    ),
    "start_by": (("number", "boolean", "array", "object"), "start_by: must be a string"),
    "nice": (("string", "boolean", "array", "object"), "nice: must be a whole number from -20 to 19"),
    "pause_limit": (
        ("string", "boolean", "array", "object"),
        "pause_limit: must be a number of seconds from 0 to 1000000000",
    ),
    "umask": (("number", "boolean", "array", "object"), "umask: must be a string"),
    "warn_signal": (("number", "boolean", "array", "object"), "warn_signal: must be a string"),
    "retries": (("string", "boolean", "array", "object"), "retries: must be a whole number from 0 to 1000"),
    "mode": (("number", "boolean", "array", "object"), "mode: must be a string"),
    "on_lost": (("number", "boolean", "array", "object"), "on_lost: must be a string"),
    "cpus": (("string", "boolean", "array", "object"), "cpus: must be a number from 0.001 to 1000000"),
    "resources": (("number", "string", "boolean", "array"), "resources: must be an object"),
    "mem": (("string", "boolean", "array", "object"), "mem: must be a whole number of bytes"),
    "where": (("number", "boolean", "array", "object"), "where: must be a string"),
    "not_on": (("number", "string", "boolean", "object"), "not_on: must be an array of names"),
    "spread": (("number", "string", "boolean", "array"), "spread: must be an object"),
    "group": (("number", "boolean", "array", "object"), "group: must be a string"),
    "limits": (("number", "string", "boolean", "array"), "limits: must be an object"),
    "mutex": (("number", "boolean", "object"), "mutex: must be a name, or an array of names"),
    "policy": (("number", "boolean", "array", "object"), "policy: must be a string"),
    "near": (("number", "boolean", "array", "object"), "near: must be a string"),
    "affinity": (("number", "boolean", "array", "object"), "affinity: must be a string"),
    "preemptible": (("number", "string", "array", "object"), "preemptible: must be true or false"),
    "priority": (("string", "boolean", "array", "object"), "priority: must be a whole number from 0 to 9"),
    "by": (("number", "boolean", "array", "object"), "by: must be a string"),
    "at": (("number", "boolean", "array", "object"), "at: must be a string"),
    "retry_of": (("number", "boolean", "array", "object"), "retry_of: must be a string"),
    "hold": (("number", "string", "array", "object"), "hold: must be true or false"),
    "idempotency_key": (("number", "boolean", "array", "object"), "idempotency_key: must be a string"),
    "schedule": (("number", "boolean", "array", "object"), "schedule: must be a string"),
    "scheduled_time": (("number", "boolean", "array", "object"), "scheduled_time: must be a string"),
    "missed": (("string", "boolean", "array", "object"), "missed: must be a whole number of at least 0"),
}
for field, (kinds, why) in FIELDS.items():
    for kind in kinds:
        base = "" if field.startswith("argv") else '"argv":["true"],'
        Task(
            "%s is %s %s" % (field, "an" if kind[0] in "ao" else "a", kind),
            '{%s"%s":%s}' % (base, field, WRONG[kind]),
            why,
        )

section("task text: numbers")
for field, low, high in (
    ("time_limit", "0.001", "1000000000"),
    ("kill_grace", "0", "1000000000"),
    ("retries", "0", "1000"),
    ("priority", "0", "9"),
):
    whole = field in ("retries", "priority")
    range_why = "%s: must be a %s from %s to %s" % (field, "whole number" if whole else "number of seconds", low, high)
    for number, reason in (
        ("-1", range_why),
        ("2147483648", range_why),
        ("9007199254740993", range_why),
        ("9223372036854775808", "not JSON: too big integer"),
        ("1e400", "not JSON: real number overflow"),
        ("NaN", "not JSON: invalid token"),
        ("Infinity", "not JSON: invalid token"),
        ("007", "not JSON: invalid token"),
        (".5", "not JSON: invalid token"),
        ("+1", "not JSON: invalid token"),
        ("0x10", "not JSON: '}' expected"),
    ):
        Task("%s %s" % (field, number), '{"argv":["true"],"%s":%s}' % (field, number), reason)
Task("priority 0.1", '{"argv":["true"],"priority":0.1}', "priority: must be a whole number")
Task(
    "priority 1e0: a whole number is written as one",
    '{"argv":["true"],"priority":1e0}',
    "priority: must be a whole number",
)
Task("time limit 0", '{"argv":["true"],"time_limit":0}', "time_limit: must be a number of seconds from 0.001")
Task("time limit 0.0001", '{"argv":["true"],"time_limit":0.0001}', "time_limit: must be a number of seconds from 0.001")
Task("time limit of 31 years", '{"argv":["true"],"time_limit":1e9}', None, DONE)
Task(
    "time limit of 32 years",
    '{"argv":["true"],"time_limit":1000000001}',
    "time_limit: must be a number of seconds from 0.001",
)
Task("grace 0 and -0", '{"argv":["true"],"kill_grace":-0}', None, DONE)
Task(
    "a signal that nobody knows",
    '{"argv":["true"],"warn_signal":"USR3"}',
    "warn_signal: must be a signal, such as USR1",
)
Task(
    "a warning that cannot be noticed",
    '{"argv":["true"],"warn_signal":"SIGKILL"}',
    "warn_signal: KILL and STOP cannot be caught; use a signal such as USR1",
)
Task("a warning without a signal", '{"argv":["true"],"warn_before":5}', "warn_before: requires warn_signal")
Task(
    "a warning of -1 s",
    '{"argv":["true"],"warn_signal":"USR1","warn_before":-1}',
    "warn_before: must be a number of seconds from 0",
)
for field, value in (("retry_on", '["1"]'), ("no_retry_on", '["1"]'), ("retry_delay", "1"), ("retry_max_delay", "1")):
    Task(
        field + " without retries",
        '{"argv":["true"],"%s":%s}' % (field, value),
        field + ": has no effect without retries",
    )
for field, value in (
    ("retry_on", "[]"),
    ("retry_on", '["0"]'),
    ("no_retry_on", '["SIGFOO"]'),
    ("no_retry_on", "[256]"),
):
    Task(
        "%s %s" % (field, value),
        '{"argv":["true"],"retries":1,"%s":%s}' % (field, value),
        field + ": must be a list of exit codes",
    )
Task("a field of another job queue", '{"argv":["true"],"snooze_on":{"75":30}}', "snooze_on: unknown field")
Task("an unknown mode", '{"argv":["true"],"mode":"fast"}', "mode: must be exclusive, non-exclusive or at-most-once")
Task("an unknown on_lost", '{"argv":["true"],"on_lost":"retry"}', "on_lost: must be requeue, fail or hold")
Task(
    "at most once, with retries",
    '{"argv":["true"],"mode":"at-most-once","retries":1}',
    "retries: a task that runs at most once cannot be retried",
)
Task("1,001 retries", '{"argv":["true"],"retries":1001}', "retries: must be a whole number from 0 to 1000")
NotApplicable(
    "number of attempts 0", "there is no such field: retries counts from 0; the crash limit is not the task's to choose"
)

section("task text: commands")
Task("no command", '{"name":"x"}', "argv: missing")
Task("an empty command", '{"argv":[""]}', "argv: the command is empty")
Task("null among the arguments", '{"argv":["true",null]}', "argv: must be a non-empty array of strings")
Task(
    "100,000 arguments",
    '{"argv":[%s]}' % ",".join(['"a"'] * 100000),
    "400010 bytes of JSON: at most 65536 are allowed",
    inbox_why="larger than 64 KiB",
)
Task("16,000 arguments", '{"argv":["true",%s]}' % ",".join(['"a"'] * 16000), None, DONE)
Task("an argument of 1 MiB", '{"argv":["%s"]}' % ("x" * 1048576), "exceeds the maximum size of a task", only="file")
Task(
    "an argument of 600,000 bytes",
    '{"argv":["%s"]}' % ("x" * 600000),
    "larger than 512 KiB",
    inbox_why="larger than 524288 bytes",
)
Task("twice, plain and in base64", '{"argv":["true"],"argv_base64":["YQ=="]}', "argv: given twice, plain and in base64")
Task("base64 of NUL", '{"argv_base64":["AA=="]}', "argv_base64: must be base64 of bytes without NUL")
Task("no base64", '{"argv_base64":["Y!=="]}', "argv_base64: must be base64 of bytes without NUL")
Task("base64 of bytes that are not UTF-8", '{"argv_base64":["dHJ1ZQ==","//4="]}', None, DONE)
Task("a shell text beside argv", '{"shell":"ls","argv":["ls"]}', "shell: cannot be combined with argv")
Task("an empty shell text", '{"shell":" "}', "shell: the text is empty")
Task("a command that is not there", '{"argv":["/nonexistent/program"]}', None, {"state": "failed", "exit": 127})
Task("a command that is a directory", '{"argv":["/tmp"]}', None, {"state": "failed", "exit": 126})
Task(
    "shell words as arguments",
    '{"argv":["test","$(false); `false` | \\n false","=","x"]}',
    None,
    {"state": "failed", "exit": 1},
)

section("task text: environment, directory, input")
Task("= in a name", '{"argv":["true"],"env":{"A=B":"c"}}', "env: names are letters, digits and _")
Task("an empty name", '{"argv":["true"],"env":{"":"c"}}', "env: names are letters, digits and _")
Task("a name that begins with a digit", '{"argv":["true"],"env":{"1A":"c"}}', "env: names are letters, digits and _")
Task("a name of ours", '{"argv":["true"],"env":{"ZKQ_FENCE":"0"}}', "do not begin with ZKQ_")
Task("a value that is no string", '{"argv":["true"],"env":{"A":1}}', "env: must be an object of strings")
Task(
    "LD_PRELOAD reaches the task, as any command would",
    '{"argv":["sh","-c","test $LD_PRELOAD = /none.so"],"env":{"LD_PRELOAD":"/none.so"}}',
    None,
    DONE,
)
Task(
    "10,000 variables",
    '{"argv":["true"],"env":{%s}}' % ",".join('"V%d":"x"' % i for i in range(10000)),
    "bytes of JSON: at most 65536 are allowed",
    inbox_why="larger than 64 KiB",
)
Task(
    "4,000 variables",
    '{"argv":["sh","-c","test $V3999 = x"],"env":{%s}}' % ",".join('"V%d":"x"' % i for i in range(4000)),
    None,
    DONE,
)
NotApplicable("environment larger than execve takes", "a task is at most 64 KiB, execve takes at least 128 KiB")
Task("a relative directory", '{"argv":["true"],"cwd":"here"}', "cwd: must be an absolute path")
Task("an empty directory name", '{"argv":["true"],"cwd":""}', "cwd: must be an absolute path")
Task(
    "a directory name of 5,000 bytes",
    '{"argv":["true"],"cwd":"/%s"}' % ("x" * 5000),
    "cwd: must be an absolute path of at most 4095",
)
for path in ("/nonexistent", "/etc/passwd", "/proc/self/fd/3"):
    Task("directory %s" % path, '{"argv":["true"],"cwd":"%s"}' % path, None, {"state": "failed"})
Task("input twice", '{"argv":["cat"],"stdin":"a","stdin_base64":"YQ=="}', "stdin: given twice, plain and in base64")
Task("input that is no base64", '{"argv":["cat"],"stdin_base64":"!"}', "stdin_base64: must be base64")
Task("input of 64 KiB + 1", '{"argv":["cat"],"stdin":"%s"}' % ("x" * 65537), "stdin: longer than 65536 bytes")
Task(
    "input of 64 KiB: counted in the inbox",
    '{"argv":["cat"],"stdin":"%s"}' % ("x" * 65536),
    None,
    inbox_why="larger than 64 KiB",
    only="inbox",
)
Task("input of 60,000 bytes that nobody reads", '{"argv":["true"],"stdin":"%s"}' % ("x" * 60000), None, DONE)

section("task text: size")


def sized(size):
    return '{"argv":["true"],"env":{"X":"%s"}}' % ("x" * (size - 32))


assert len(sized(65536)) == 65536
Task("one byte below the limit", sized(65535), None, DONE)
Task("at the limit", sized(65536), None, DONE)
Task(
    "one byte above the limit",
    sized(65537),
    "65537 bytes of JSON: at most 65536 are allowed",
    inbox_why="larger than 64 KiB",
)
Task("1,000,000 bytes in the inbox", sized(1000000), "larger than 512 KiB", inbox_why="larger than 524288 bytes")
NotApplicable("1,048,375 bytes and more in the inbox", "the server cuts the stranger off before there is a znode")
NotApplicable("gzip bombs", "nothing is ever compressed")

section("task text: user, dependencies, start time")
NotApplicable(
    "user unknown, uid 0, -1, 4294967295, with a colon", "a task runs as its worker's user; there is no such field"
)
for field in ("after", "after_any", "after_fail"):
    for title, value, why in (
        ("a string", '"%s"' % ID, "must be an array of 1 to 100 task ids"),
        ("no ids", "[]", "must be an array of 1 to 100 task ids"),
        ("a number", "[1]", "must be task ids"),
        ("a name", '["build"]', "must be task ids"),
    ):
        Task("%s: %s" % (field, title), '{"argv":["true"],"%s":%s}' % (field, value), "%s: %s" % (field, why))
Task(
    "after 101 tasks",
    '{"argv":["true"],"after":[%s]}' % ",".join('"default.1.%012d"' % i for i in range(101)),
    "after: must be an array of 1 to 100 task ids",
    only="inbox",
)
Task(
    "after an unknown task, in the inbox",
    '{"argv":["true"],"after":["%s"]}' % ID,
    None,
    {"state": "skipped"},
    only="inbox",
)
Command(
    "after an unknown task", ["$ZKQ", "submit", "--after=" + ID, "true"], 1, "after: %s: no such task" % ID, real=True
)
NotApplicable(
    "dependencies on itself, in a circle", "an id is assigned at submission, so a task can name only earlier tasks"
)
Task("a start time in the past", '{"argv":["true"],"start_at":"2001-01-01T00:00:00Z"}', None, DONE)
Task("a start deadline in the past", '{"argv":["true"],"start_by":"2001-01-01T00:00:00Z"}', None, {"state": "expired"})
for title, text in ("a leap second", "2016-12-31T23:59:60Z"), ("an offset", "2001-01-01T00:00:00+05:30"):
    Task("a start time with " + title, '{"argv":["true"],"start_at":"%s"}' % text, None, DONE)
for title, text in ("30 February", "2001-02-30T00:00:00Z"), ("no zone", "2001-01-01T00:00:00"):
    Task("a start time with " + title, '{"argv":["true"],"start_at":"%s"}' % text, "start_at: must be a time such as")
Command(
    "a start time that daylight saving time skips",
    ["$ZKQ", "submit", "--dry-run", "--start-at=2037-03-29 02:30", "true"],
    out='"start_at":"2037-03-29T01:30:00',
    env={"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"},
)

section("times of a schedule")
for text, why in (
    ("", "0 fields instead of five"),
    ("60 * * * *", 'minute: "60" is not a number from 0 to 59'),
    ("0 0 31 2 *", "no such day in this month"),
    ("*/90 * * * *", "step that is larger than its range"),
    ("0 0 2 * * ?", "seconds and years are not supported"),
    ("0 0 * * 5#3", "is not supported"),
    ("0\uff0c30 * * * *", "byte 2 is not ASCII"),
):
    Command(
        "times %r" % text,
        ["$ZKQ", "cron", "set", "x", "--at=" + text, "--", "true"],
        64,
        "option '--at': .*" + why,
        real=True,
    )

section("task text: names and labels")
for title, text in (
    ("an escape sequence", "e\\u001b[2J"),
    ("a carriage return", "a\\rb"),
    ("a C1 control", "\\u0085"),
    ("DEL", "\\u007f"),
    ("129 bytes", "x" * 129),
):
    Task(
        "name with %s" % title,
        '{"argv":["true"],"name":"%s"}' % text,
        "name: must be at most 128 bytes without control characters",
    )
for title, text in (
    ("direction turned round", "\\u202eabc"),
    ("zero width", "\\u200b"),
    ("HTML and quotes", "<b onload=x>\\\"'"),
    ("a spreadsheet's formula", "=cmd()"),
    ("nothing", ""),
):
    Task("name with %s" % title, '{"argv":["true"],"name":"%s"}' % text, None, DONE)
Task(
    "the former name of the idempotency key",
    '{"argv":["true"],"key":"k"}',
    "key: this field is now called idempotency_key",
)
Task("an empty key", '{"argv":["true"],"idempotency_key":""}', "idempotency_key: must be 1 to 1024 bytes")
Task(
    "a key of 1,025 bytes",
    '{"argv":["true"],"idempotency_key":"%s"}' % ("k" * 1025),
    "idempotency_key: must be 1 to 1024 bytes",
)
Task("control characters in by", '{"argv":["true"],"by":"\\u001b[2J"}', None, DONE)
Task(
    "a queue in the text",
    '{"argv":["true"],"queue":"other"}',
    "queue: all lines must go to one queue; use --queue=NAME",
    only="file",
)

# ======== the command line ========

# A call of each command that prints or does something. tests/integration/cli/test_output.py covers the output of run.
CALLS = {
    "submit": "submit true",
    "run": "run --help",
    "status": "status",
    "show": "show " + ID,
    "logs": "logs " + ID,
    "wait": "wait --json " + ID,
    "cancel": "cancel " + ID,
    "results": "results " + ID,
    "worker list": "worker list",
    "queue list": "queue list",
    "queue show": "queue show default",
    "queue create": "queue create --json new",
    "queue pause": "queue pause --json default",
    "queue resume": "queue resume --json default",
    "dev": "dev --help",
    "ping": "ping",
    "doctor": "doctor",
    "explain": "explain --help",
    "update": "update --help",
    "retry": "retry --json " + ID,
    "dismiss": "dismiss --json " + ID,
    "hold": "hold --json " + ID,
    "release": "release --json " + ID,
    "migrate": "migrate --json --to=w1 " + ID,
    "admin export": "admin export --help",
    "admin import": "admin import --help",
    "admin fsck": "admin fsck --help",
}
AS_TASK = ("run", "wait")  # exit as a task did: 125 for all that is not a task's

section("command line: ids")
UNCHANGED = ID + "|unchanged|done|0|||ok"  # The rows with these tasks share one tree.
LOOK = {
    "show": 65,
    "wait": 125,
    "cancel": 65,
    "hold": 65,
    "release": 65,
    "retry": 65,
    "results": 65,
    "logs": 65,
    "status": 65,
}
for word, code in LOOK.items():
    strict = word in ("wait", "cancel", "hold", "release", "retry", "logs")
    for title, text in (
        ("empty", ""),
        ("..", ".."),
        ("in upper case", "DEFAULT.1.abc"),
        ("with a blank at its end", ID + " "),
        ("of look-alike letters", "d\u0435fault.1.abc"),
        ("with a negative segment", "default.-1.abc"),
        ("with three dots", ID + ".x"),
        ("without a token", "default.1."),
        ("without a segment", "default..aaa"),
        ("of 10,000 letters", "x" * 10000),
        ("with ESC", "default.1.a\x1b[2J"),
        ("with a new line", "default.1.a\nb"),
        ("that is not UTF-8", b"default.1.\xff"),
        ("with a segment beyond 32 bits", "default.4294967296.k3v9q7xa2m4t"),
        ("with a segment 01", "default.01.aaa"),
        ("with a token of 65", "default.1." + "x" * 65),
    ):
        Command(
            "%s: an id %s" % (word, title),
            ["$ZKQ", word, text],
            code,
            r"invalid task id: '.*' \(ids look like",
            tasks=UNCHANGED,
        )
    if strict:
        for text in ("x" * 64, "%00", "a b", ".", "a/b", "*", "-"):
            Command(
                "%s: the unknown name %s" % (word, text),
                ["$ZKQ", word, "--", text],
                125 if word == "wait" else 1,
                "contains no task id" if text == "-" else "no such task",
                tasks=UNCHANGED,
            )
    Command(
        "%s: /dev/zero as ids" % word,
        "exec $ZKQ %s - < /dev/zero" % word,
        code,
        "standard input, line 1: contains a NUL byte",
    )
    Command(
        "%s: a line of 70,000 letters as id" % word,
        ["$ZKQ", word, "-"],
        code,
        "line 1: line is too long",
        stdin=b"x" * 70000,
    )
Command(
    "results: an id that CSV must quote",
    ["$ZKQ", "results", "--no-header", 'a,b"c'],
    1,
    "no such task",
    out=r'^"a,b""c",,unknown,,,,,\n$',
    tasks=TASKS,
)
Command("show: a name of the inbox that is not there", ["$ZKQ", "show", "x" * 128], 1, "no such task", tasks=TASKS)
NotApplicable("a chosen id that is used already", "ids are made by zkq; --idempotency-key makes a submit repeatable")

section("command line: tasks")
Command(
    "100,000 arguments",
    ["$ZKQ", "submit", "--dry-run", "true"] + ["x"] * 100000,
    65,
    "invalid task: 400[0-9]+ bytes of JSON: at most 65536",
)
Command(
    "an argument of 128 KiB", ["$ZKQ", "submit", "--dry-run", "x" * 131000], 65, "invalid task: 131[0-9]+ bytes of JSON"
)
NotApplicable("an argument of 1 MiB on the command line", "the kernel takes 128 KiB; in a file it is refused, above")
Command(
    "an argument that is not UTF-8",
    ["$ZKQ", "submit", "--dry-run", "ls", b"\xff\xfe"],
    0,
    None,
    out='"argv_base64":\\["bHM=","//4="\\]',
)
for option in ("--name", "--chdir", "--idempotency-key"):
    Command(
        "%s that is not UTF-8" % option,
        ["$ZKQ", "submit", "--dry-run", option, b"/\xff", "true"],
        64,
        "option '%s': not UTF-8" % option,
    )
Command(
    "a variable that is not UTF-8",
    ["$ZKQ", "submit", "--dry-run", "-e", b"A=\xff", "true"],
    64,
    "option '--env': not UTF-8",
)
Command(
    "an empty key, as of an unset variable",
    ["$ZKQ", "submit", "--dry-run", "--idempotency-key=", "true"],
    64,
    "option '--idempotency-key': must be 1 to 1024",
)
Command(
    "a key of 100,000 letters",
    ["$ZKQ", "submit", "--dry-run", "--idempotency-key=" + "k" * 100000, "true"],
    64,
    "option '--idempotency-key': must be 1 to 1024",
)
Command("an empty name: none", ["$ZKQ", "submit", "--dry-run", "-n", "", "/bin/true"], 0, None, out='"name":"true"')
Command(
    "a name with ESC",
    ["$ZKQ", "submit", "--dry-run", "-n", "e\x1b[2J", "true"],
    64,
    "option '--name': must be at most 128 bytes without control",
)
Command("a program whose name is no label", ["$ZKQ", "submit", "--dry-run", "/x/\x1b[2J"], 0, None, out='^(?!.*"name")')
Command("no command", ["$ZKQ", "submit"], 64, "a command is missing; try 'zkq submit --help'")
Command("an empty command", ["$ZKQ", "submit", ""], 64, "the command is empty; try")
Command(
    "a variable twice: the later one",
    ["$ZKQ", "submit", "--dry-run", "-e", "A=1", "-e", "A=2", "true"],
    0,
    None,
    out='"env":{"A":"2"}',
)
Command(
    "a variable of ours",
    ["$ZKQ", "submit", "--dry-run", "-e", "ZKQ_ID=1", "true"],
    64,
    "option '--env': .* do not begin with ZKQ_",
)
Command(
    "10,000 variables",
    ["$ZKQ", "submit", "--dry-run"] + ["-eV%d=x" % i for i in range(10000)] + ["true"],
    65,
    "at most 65536 are allowed",
)
for text in ("", "=x", "1A=x", "A-B=x", "\u00e9=x"):
    Command(
        "a variable %r" % text,
        ["$ZKQ", "submit", "--dry-run", "-e", text, "true"],
        64,
        "not of the form NAME or NAME=VALUE; try",
    )
for text in ("x", "/" + "x" * 5000):
    Command(
        "a directory %s" % text[:8],
        ["$ZKQ", "submit", "--dry-run", "-C", text, "true"],
        64,
        "option '--chdir': .*absolute path",
    )
for option in ("--begin=tomorrow", "--deadline=1h", "--jobs=5", "--label=\x1b"):
    Command(
        "what there is instead of " + option.partition("=")[0],
        ["$ZKQ", "submit", "--dry-run", option, "true"],
        64,
        "there is no option '%s': .+; try 'zkq submit --help'" % option.partition("=")[0],
    )

section("command line: queues")
for name in ("", "A", "a" * 33, "../x", "a/b", "a b", "a\nb", ".", "..", "\u00e9", "-a", "a" * 100000):
    Command(
        "submit to queue %r" % name[:40],
        ["$ZKQ", "submit", "--dry-run", "--queue=" + name, "true"],
        64,
        "invalid queue '.*': expected at most 32 of",
    )
Command(
    "submit to a queue that is not UTF-8",
    ["$ZKQ", "submit", "--dry-run", b"--queue=\xff", "true"],
    64,
    "invalid queue '\\\\xff'",
)
NotApplicable(
    "reserved names of queues (pending, dead, zookeeper)",
    "none is reserved: a queue's folder holds nothing but queues; see the real rows",
)

section("command line: options")
Command("an unknown option", ["$ZKQ", "status", "--bogus"], 64, "unknown option '--bogus'; try 'zkq status --help'")
Command(
    "the first word of two options",
    ["$ZKQ", "submit", "--max", "x", "true"],
    64,
    r"unknown option '--max' \(did you mean '--max-running' or '--max-fails'\?\)",
)
Command("an abbreviation", ["$ZKQ", "submit", "--dry-run", "--time-l", "5s", "true"], 64, "unknown option '--time-l'")
Command("an abbreviation after an operand", ["$ZKQ", "status", "last", "--mem"], 64, "unknown option '--mem'; try")
Command("an option of submit for retry", ["$ZKQ", "retry", "--array", "1-2", "last"], 64, "unknown option '--array'")
Command(
    "an option twice: the later one",
    ["$ZKQ", "submit", "--dry-run", "-t", "5s", "-t", "6s", "true"],
    0,
    None,
    out='"time_limit":6.0',
)
Command(
    "options behind the command are the command's",
    ["$ZKQ", "submit", "--dry-run", "ls", "--bogus", "-l"],
    0,
    None,
    out='"ls","--bogus","-l"',
)
Command(
    "-- before the command", ["$ZKQ", "submit", "--dry-run", "--", "-x", "--y"], 0, None, out='"argv":\\["-x","--y"\\]'
)
Command("- is a command", ["$ZKQ", "submit", "--dry-run", "-"], 0, None, out='"argv":\\["-"\\]')
Command("-- and nothing", ["$ZKQ", "wait", "--"], 125, "an id is missing")
Command("a flag with a value", ["$ZKQ", "submit", "--hold=1", "true"], 64, "option '--hold' takes no argument")
Command("a value that is missing", ["$ZKQ", "status", "--timeout"], 64, "option '--timeout' needs an argument")
Command("an option of one letter that is no letter", ["$ZKQ", "submit", "-\u00e9"], 64, "unknown option '-\\\\xc3'")
Command("an option with ESC", ["$ZKQ", "submit", "--\x1b[2J"], 64, "option '--\\\\x1b\\[2J'")
Command(
    "an option of 100,000 letters",
    ["$ZKQ", "submit", "--" + "x" * 100000],
    64,
    "^.{100,900}; try 'zkq submit --help'\n$",
)
Command(
    "a value of 100,000 letters",
    ["$ZKQ", "submit", "-p", "9" * 100000, "true"],
    64,
    "^.{100,900}: must be a number from 0 to 9; try",
)
Command("an unknown command", ["$ZKQ", "sumbit"], 64, "no command 'sumbit'; did you mean 'zkq submit'\?")
Command("a command with ESC", ["$ZKQ", "\x1b[2J"], 64, "no command '\\\\x1b\\[2J'")
Command("an empty command word", ["$ZKQ", ""], 64, "no command ''")
Command("no words at all: the list of commands", ["$ZKQ"], 64, "^Usage: zkq COMMAND", lines=None)
Command(
    "not even a name of the program",
    [
        "/usr/bin/python3",
        "-c",
        "import os, ctypes; ctypes.CDLL(None).execv(os.environb[b'ZKQ'], " "(ctypes.c_char_p * 1)())",
    ],
    64,
    "^Usage: zkq COMMAND",
    lines=None,
)
for text in (
    "",
    "-1",
    "0",
    "1e3",
    "99999999999999999999s",
    "10x",
    "1  s",
    "nan",
    "inf",
    "1m1h",
    "0x10",
    "\u0661s",
    "1" * 5000,
):
    Command(
        "a time %r" % text[:24],
        ["$ZKQ", "submit", "--dry-run", "--time-limit=" + text, "true"],
        64,
        "option '--time-limit': '.*': .*; try",
    )
for text in ("", "@1s", "USR1@", "USR1@x", "USR1@0", "USR1@-1s", "USR1@1s@1s"):
    Command(
        "a warning %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--warn-signal=" + text, "true"],
        64,
        "option '--warn-signal': '.*': .*; try",
    )
for text in ("USR3", "0", "65", "SIG", "10x", "usr 1"):
    Command(
        "a warning by %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--warn-signal=" + text, "true"],
        64,
        "option '--warn-signal': must be a signal, such as USR1",
    )
Command(
    "a warning by KILL",
    ["$ZKQ", "submit", "--dry-run", "--warn-signal=kill", "true"],
    64,
    "'--warn-signal': KILL and STOP cannot be caught; use a signal such as USR1",
)
Command(
    "a warning before the start",
    ["$ZKQ", "submit", "--dry-run", "-t", "90s", "--warn-signal=USR1@90s", "true"],
    64,
    "'--warn-signal': 90 s must be shorter than the time limit of 90 s",
)
Command(
    "a usual warning of a short task",
    ["$ZKQ", "submit", "--dry-run", "-t", "30s", "--warn-signal=USR1", "true"],
    64,
    "'--warn-signal': 60 s must be shorter than the time limit of 30 s",
)
for text in ("", "-1", "1001", "1.0", "x"):
    Command(
        "retries %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--retries=" + text, "true"],
        64,
        "must be a number from 0 to 1000",
    )
for text in ("", ",", "0", "256", "3-1", "1-", "SIGFOO", "1 2", "1,,2", "\x1b", "9" * 5000):
    Command(
        "failures %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "-r1", "--retry-on=" + text, "true"],
        64,
        "option '--retry-on': must be a list of exit codes",
    )
Command(
    "failures that are none",
    ["$ZKQ", "submit", "--dry-run", "-r1", "--no-retry-on=x", "true"],
    64,
    "option '--no-retry-on': must be a list of exit codes",
)
for options in (["--retry-on=1", "--no-retry-on=1"], ["--retry-on=3,KILL", "--retry-on=1-3", "--no-retry-on=2,1-3"]):
    Command(
        "failures that are both: " + options[-1],
        ["$ZKQ", "submit", "--dry-run", "-r1"] + options + ["true"],
        64,
        "--retry-on and --no-retry-on both list '1(-3)?'; remove it from one of them",
    )
Command(
    "failures of which none is left",
    ["$ZKQ", "submit", "--dry-run", "-r1", "--retry-on=1,SEGV", "--no-retry-on=1-3,SIGSEGV", "true"],
    64,
    "option '--no-retry-on': excludes everything in retry_on",
)
Command(
    "failures of which one is left",
    ["$ZKQ", "submit", "--dry-run", "-r1", "--retry-on=1,timeout", "--no-retry-on=1-3", "true"],
    0,
    None,
    out='"retry_on":\\["1","timeout"\\],"no_retry_on":\\["1-3"\\]',
)
for text in ("", "Fail", "wait", "requeue,fail"):
    Command(
        "on-lost %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--on-lost=" + text, "true"],
        64,
        "must be requeue, fail or hold",
    )
for option in ("--retry-on=1", "--no-retry-on=1", "--retry-delay=1s", "--retry-max-delay=1s"):
    Command(
        "without retries: " + option,
        ["$ZKQ", "submit", "--dry-run", option, "true"],
        64,
        "has no effect without retries",
    )
for options, why in (
    (["--non-exclusive"], "--non-exclusive and --at-most-once exclude each other"),
    (["-r2"], "'--retries': a task that runs at most once"),
    (["--on-lost=hold"], "'--on-lost': a task that runs at most once"),
    (["--on-lost=requeue"], "'--on-lost': a task that runs at most once"),
):
    Command(
        "at most once with " + options[0],
        ["$ZKQ", "submit", "--dry-run", "--at-most-once"] + options + ["true"],
        64,
        why,
    )
Command(
    "a longest delay that is shorter",
    ["$ZKQ", "submit", "--dry-run", "-r1", "--retry-delay=2s", "--retry-max-delay=1s", "true"],
    64,
    "'--retry-max-delay': must not be shorter than retry_delay",
)
Command(
    "all that can be said of failures",
    [
        "$ZKQ",
        "submit",
        "--dry-run",
        "-r2",
        "--retry-on=1-3,segv,timeout",
        "--no-retry-on=2",
        "--retry-delay=500ms",
        "--retry-max-delay=4s",
        "--on-lost=hold",
        "true",
    ],
    0,
    None,
    out='"retries":2,"retry_on":\\["1-3","SIGSEGV","timeout"\\],"no_retry_on":\\["2"\\],"retry_delay":0.5,"retry_max_delay":4.0,'
    '"on_lost":"hold"',
)
Command(
    "failures in more lists than one",
    [
        "$ZKQ",
        "submit",
        "--dry-run",
        "-r2",
        "--retry-on=KILL",
        "--retry-on",
        "3,5-6",
        "--no-retry-on=7",
        "--no-retry-on=8",
        "true",
    ],
    0,
    None,
    out='"retry_on":\\["3","5-6","SIGKILL"\\],"no_retry_on":\\["7-8"\\]',
)
for text in ("", "-1", "x", "2x", "1e3", "0x2", "nan", "inf", " 2", "1.", ".5", "1.2.3", "0", "0.0"):
    Command(
        "cpus %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--cpus=" + text, "true"],
        64,
        "option '--cpus': '[^']*': must be .*, such as",
    )
for text in ("0.0001", "1.0005", "1000001", "9" * 400):
    Command(
        "cpus %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "--cpus=" + text, "true"],
        64,
        "option '--cpus': must be a number from 0.001 to 1000000 with at most three decimals",
    )
for text, why in (
    ("", "empty"),
    ("0", "must be a size"),
    ("-1", "a number is missing"),
    ("x", "a number is missing"),
    ("1G2", "unknown unit"),
    ("2P", "must be a size"),
    ("1.5", "a unit is missing"),
    ("1.G", "digits are missing"),
    ("1.2345G", "more than three decimals"),
    ("16x", "unknown unit"),
    ("16", "a unit is missing, such as M or G"),
    ("4096", "a unit is missing"),
):
    Command("mem %r" % text, ["$ZKQ", "submit", "--dry-run", "--mem=" + text, "true"], 64, "option '--mem': .*" + why)
for text in ("1073741824", "1024m", "1024Mi", "1gb"):
    Command("mem " + text, ["$ZKQ", "submit", "--dry-run", "--mem=" + text, "true"], 0, None, out='"mem":1073741824}')
Command("mem 1.5G", ["$ZKQ", "submit", "--dry-run", "--mem=1.5G", "true"], 0, None, out='"mem":1610612736}')
for text, why in (
    ("gpu=", "must be a name and a number"),
    ("gpu=x", "must be a name and a number"),
    ("gpu=-1", "must be a name and a number"),
    ("gpu=1=2", "must be a name and a number"),
    ("mem", "must be a size"),
    ("mem=", "empty"),
    ("mem=x", "a number is missing"),
    ("mem=-1G", "a number is missing"),
):
    Command(
        "resource %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--res=" + text, "true"],
        64,
        "option '--res': '%s': %s" % (text, why),
    )
for text, why in (
    ("", "names must begin with a letter"),
    ("GPU", "GPU: names must begin with a letter"),
    ("_a", "names must begin"),
    ("a-b", "names must begin"),
    ("a" * 33, "names must begin"),
    ("gpu=0.0001", "gpu: must be a number from 0.001"),
    ("cpus=2", "cpus: is not a named resource; use --cpus"),
    ("slots=2", "slots: is not a named resource; request slots with --cpus"),
):
    Command(
        "resource %r" % text, ["$ZKQ", "submit", "--dry-run", "--res=" + text, "true"], 64, "option '--res': .*" + why
    )
Command(
    "a resource twice",
    ["$ZKQ", "submit", "--dry-run", "--res=gpu", "--res=gpu=2", "true"],
    64,
    "'--res': gpu: given twice",
)
Command("memory twice", ["$ZKQ", "submit", "--dry-run", "--mem=1G", "--res=mem=2G", "true"], 64, "'--mem': given twice")
Command(
    "17 resources",
    ["$ZKQ", "submit", "--dry-run"] + ["--res=r%d" % n for n in range(17)] + ["true"],
    64,
    "'--res': .*at most 16 resources",
)
for text, why in (
    ("zone=eu", "use == to test for equality"),
    ("zone==", "expected a value"),
    ("==eu", "expected a label name"),
    ("(a", "or a closing parenthesis"),
    ("a)", "unmatched closing parenthesis"),
    ("a & b", "use && instead of &"),
    ("a b", "expected && or ||"),
    ("a=='b", "the closing quote is missing"),
    ("Zone==eu", "expected a label name"),
    ("a||" * 40 + "a", "more than 32"),
    ("a" * 300, "longer than 256 bytes"),
    ("", "is empty; give a condition such as zone==eu"),
    (" ", "is empty"),
    ("mem>=16g", "cores and mem require a number, such as 8 or 16G"),
    ("cores>=abc", "cores and mem require a number"),
    ("cores>=8x", "cores and mem require a number"),
):
    Command(
        "where %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "--where=" + text, "true"],
        64,
        "option '--where': .*" + why,
    )
for text in ("", "a.b", "w1,,w2", "a b", "\x1b", "w" * 65):
    Command(
        "not on %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "--not-on=" + text, "true"],
        64,
        "'--not-on': .*must be worker names",
    )
Command(
    "not on a host",
    ["$ZKQ", "submit", "--dry-run", "--not-on=node.example.com", "true"],
    64,
    "with dashes instead of dots",
)
Command(
    "where twice",
    ["$ZKQ", "submit", "--dry-run", "--where=zone==eu||ssd", "--where=cores>=8", "--where=gpu", "true"],
    0,
    None,
    out='"where":"\\(zone==eu \\|\\| ssd\\) && cores>=8 && gpu"',
)
Command(
    "not on nine",
    ["$ZKQ", "submit", "--dry-run", "--not-on=1,2,3,4,5,6,7,8,9", "true"],
    64,
    "'--not-on': at most 8 workers are allowed",
)
for option in ("--spread", "--limit"):
    for text in ("", "a", "a:", ":1", "a:x", "a:-1", "a:1:2"):
        Command(
            "%s %r" % (option, text),
            ["$ZKQ", "submit", "--dry-run", option + "=" + text, "true"],
            64,
            "must be a name and a number",
        )
    for text in ("a:0", "a:1.5", "a:1000001"):
        Command(
            "%s %r" % (option, text),
            ["$ZKQ", "submit", "--dry-run", option + "=" + text, "true"],
            64,
            "'%s': a: must be a whole number from 1 to 1000000" % option,
        )
Command(
    "spread twice",
    ["$ZKQ", "submit", "--dry-run", "--spread=zone:2", "--spread=host:1", "true"],
    64,
    "'--spread' may be given only once",
)
for text in ("", "DB", "-a", "a b", "a" * 33):
    Command(
        "mutex %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "--mutex=" + text, "true"],
        64,
        "'--mutex': .*names must begin with a letter or digit",
    )
Command(
    "five limits",
    ["$ZKQ", "submit", "--dry-run"] + ["--mutex=m%d" % n for n in range(5)] + ["true"],
    64,
    "'--mutex': m4: at most 4",
)
for text in ("", "Pack", "best", "pack,hash"):
    Command(
        "policy %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--policy=" + text, "true"],
        64,
        "'--policy': must be random, round-robin, weighted",
    )
for text in ("", "/", "eu", "/a//b", "91,0", "0,181", "1,2,3", "48.85", "nan,1", "/" + "x" * 200):
    Command(
        "near %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "--near=" + text, "true"],
        64,
        "'--near': must be a path such as /eu/fr/par1, or degrees",
    )
for option in ("--group", "--affinity"):
    for text in ("", "x" * 300):
        Command(
            "%s %r" % (option, text[:16]),
            ["$ZKQ", "submit", "--dry-run", option + "=" + text, "true"],
            64,
            "'%s': must be 1 to" % option,
        )
for words, why in (
    ("--near=/eu --policy=pack", "'--near': requires the policy nearest"),
    ("--affinity=k --policy=nearest", "'--affinity': requires the policy hash"),
    ("--affinity=k --near=/eu", "'--affinity': cannot be combined with near; omit one of the two"),
):
    Command("aim " + words, ["$ZKQ", "submit", "--dry-run"] + words.split() + ["true"], 64, why)
Command(
    "at most once, and preemptible",
    ["$ZKQ", "submit", "--dry-run", "--at-most-once", "--preemptible", "true"],
    64,
    "'--preemptible': a task that runs at most once cannot be preempted",
)
for text in ("", "x", "1.5", "0x1", "99999999999999999999", "1000000001"):
    Command("a limit of %r" % text, ["$ZKQ", "limit", "set", "db", text], 64, "must be a number from 0 to 1000000000")
for text in ("", "0", "-1", "1001", "x"):
    Command(
        "weight %r" % text,
        ["$ZKQ", "queue", "set", "--weight=" + text, "default"],
        64,
        "must be a number from 1 to 1000",
    )
Command(
    "a wrong task where no server is",
    ["$ZKQ", "submit", "--zk=127.0.0.1:1", "--where=((", "true"],
    64,
    "option '--where': expected a label name",
)
Command(
    "all that can be said of places",
    [
        "$ZKQ",
        "submit",
        "--dry-run",
        "--cpus=0.50",
        "--mem=1G",
        "--res=gpu",
        "--res=disk=1.5",
        "--where=ssd&&zone==eu",
        "--not-on=w2,w1",
        "--not-on=w1",
        "--spread=zone:2",
        "--group=a b",
        "--limit=db:3",
        "--mutex=api",
        "--policy=nearest",
        "--near=48.85,2.35",
        "--preemptible",
        "true",
    ],
    0,
    None,
    out='"cpus":0.5,"resources":{"disk":1.5,"gpu":1,"mem":1073741824},"where":"ssd && zone==eu","not_on":\\["w1","w2"\\],"spread":{"zone":2},'
    '"group":"a b","limits":{"api":1,"db":3},"near":"48.85,2.35","preemptible":true,',
)
for text in ("", "-1", "10", "0x1", "1.0", "007x", "99999999999999999999", " 1"):
    Command(
        "a number %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--priority=" + text, "true"],
        64,
        "must be a number from 0 to 9",
    )
for text in ("", "-21", "20", "1.5", "x"):
    Command(
        "niceness %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--nice=" + text, "true"],
        64,
        "must be a number from -20 to 19",
    )
for text in ("", "20", "-1s", "25:00", "lunch", "24.12. 18:00", "2026-13-01", "18:00 pm", "\u00e9", "1" * 100000):
    Command(
        "a start at %r" % text[:20],
        ["$ZKQ", "submit", "--dry-run", "--start-at=" + text, "true"],
        64,
        "option '--start-at': .*must be a time",
    )
    Command(
        "a start by %r" % text[:20],
        ["$ZKQ", "submit", "--dry-run", "--start-by=" + text, "true"],
        64,
        "option '--start-by': .*must be a time",
    )
for text in ("", "8", "1000", "-1", "0x1", "u=rwx", " 22"):
    Command(
        "umask %r" % text,
        ["$ZKQ", "submit", "--dry-run", "--umask=" + text, "true"],
        64,
        "'--umask': must be octal, from 000 to 777",
    )
for text in (
    "",
    " ",
    ",",
    ":",
    ":1",
    "a:",
    "a:b",
    "a:99999",
    "a:0",
    "a:-1",
    "[::1",
    "/a",
    "a//b",
    "a/..",
    "a,,b",
    "http://x:1",
    "a b:1",
    "\u00e9:1",
    "a\x1b:1",
    "h" * 5000,
    "a:1/zookeeper",
):
    Command(
        "servers %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "--zk=" + text, "true"],
        78,
        "cannot use servers '.*' with root '/zkq': they must be host\\[:port\\]",
    )
for text in (
    "",
    "/",
    "//",
    "a",
    "/a/",
    "/a//b",
    "/a/.",
    "/a/..",
    "/\n",
    "/zookeeper",
    "/zookeeper/x",
    "/" + "x" * 300,
    "/\x1b[2J",
):
    Command(
        "root %r" % text[:16],
        ["$ZKQ", "submit", "--dry-run", "--root=" + text, "true"],
        78,
        "cannot use .*root '.*a path such as /zkq",
    )

section("command line: standard input and files")
Command(
    "input closed", "exec $ZKQ submit --dry-run -i - true <&-", 74, "cannot read standard input: Bad file descriptor"
)
Command(
    "input from /dev/zero",
    "exec $ZKQ submit --dry-run -i - true < /dev/zero",
    65,
    "standard input: more than 64 KiB from a device",
)
Command(
    "input of 64 KiB + 1",
    ["$ZKQ", "submit", "--dry-run", "-i", "-", "true"],
    0,
    None,
    out='"as":"stdin","size":65537',
    stdin=b"x" * 65537,
)
Command(
    "input of 64 KiB",
    ["$ZKQ", "submit", "--dry-run", "-i", "-", "true"],
    0,
    None,
    out='"stdin":"x{65536}"',
    stdin=b"x" * 65536,
)
Command(
    "input of 64 KiB of NUL",
    ["$ZKQ", "submit", "--dry-run", "-i", "-", "true"],
    0,
    None,
    out='"stdin_base64":"A',
    stdin=b"\0" * 65536,
)
Command(
    "input that comes slowly",
    "(printf a; sleep 0.2; printf b) | $ZKQ submit --dry-run -i - true",
    0,
    None,
    out='"stdin":"ab"',
)
Command(
    "input that is a directory", ["$ZKQ", "submit", "--dry-run", "-i", "/", "true"], 74, "cannot read /: Is a directory"
)
Command(
    "input that is missing",
    ["$ZKQ", "submit", "--dry-run", "-i", "/nonexistent", "true"],
    66,
    "cannot open /nonexistent: No such file",
)
Command(
    "tasks from /dev/zero",
    "exec $ZKQ submit --dry-run --stream=- < /dev/zero",
    65,
    "line 1: exceeds the maximum size of a task",
)
Command("tasks from a closed input", "exec $ZKQ submit --dry-run --stream=- <&-", 74, "cannot read standard input")
Command("tasks from a directory", ["$ZKQ", "submit", "--dry-run", "--stream=/"], 74, "cannot read /: Is a directory")
Command(
    "tasks from a missing file",
    ["$ZKQ", "submit", "--dry-run", "--stream=/nonexistent"],
    66,
    "cannot open /nonexistent",
)
Command(
    "tasks: one bad line in a thousand, nothing is sent",
    "exec $ZKQ submit --stream=$DIR/tasks",
    65,
    "tasks, line 700: argv: missing\n.*tasks: nothing was sent\n",
    lines=2,
    files={"tasks": '{"argv":["true"]}\n' * 699 + "{}\n" + '{"argv":["true"]}\n' * 300},
)
Command("ids from a closed input", "exec $ZKQ wait - <&-", 125, "cannot read standard input")
Command("ids from a directory", "exec $ZKQ results - < /", 74, "cannot read standard input: Is a directory")
Command(
    "variables from /dev/zero",
    ["$ZKQ", "submit", "--dry-run", "--env-file=/dev/zero", "true"],
    65,
    "/dev/zero, line 1: contains a NUL byte",
)
Command(
    "variables in a line of 200,000",
    ["$ZKQ", "submit", "--dry-run", "--env-file=v", "true"],
    65,
    "v, line 1: line is too long",
    files={"v": "A=" + "x" * 200000},
)
Command(
    "variables in a line without =",
    ["$ZKQ", "submit", "--dry-run", "--env-file=v", "true"],
    65,
    "v, line 2: not of the form NAME=VALUE",
    files={"v": "A=1\nB\n"},
)
Command(
    "variables with CR LF",
    ["$ZKQ", "submit", "--dry-run", "--env-file=v", "true"],
    0,
    None,
    out='{"A":"1","B":"2"}',
    files={"v": "A=1\r\nB=2\r\n"},
)
Command(
    "a key file that is empty",
    "exec $ZKQ status --auth-file=$DIR/c",
    78,
    "contains no access key; expected a line digest:NAME:SECRET",
    files={"c": ""},
)
Command("a key file of NULs", ["$ZKQ", "status", "--auth-file=/dev/zero"], 78, "too large for a key file")
Command(
    "a key file of 5,000 bytes",
    "exec $ZKQ status --auth-file=$DIR/c",
    78,
    "too large for a key file",
    files={"c": "digest:a:" + "x" * 5000},
)
Command(
    "a key file that others can read",
    "chmod 644 $DIR/c; exec $ZKQ status --auth-file=$DIR/c",
    78,
    "key file is accessible to all users; run: chmod o= ",
    files={"c": "digest:a:b"},
)
Command(
    "a key of another form",
    "exec $ZKQ status --auth-file=$DIR/c",
    78,
    "c: line 1 is not of the form digest:NAME:SECRET",
    files={"c": "a:b\n"},
)
Command(
    "a key in the environment of another form",
    ["$ZKQ", "status"],
    78,
    "ZKQ_AUTH: line 1 is not of the form",
    env={"ZKQ_AUTH": "digest::x"},
)
Command(
    "nobody listens",
    ["$ZKQ", "status", "--timeout=2s"],
    69,
    "cannot reach ZooKeeper at 127.0.0.1:1 in 2s: connection refused: .*; try again",
)
Command(
    "nobody listens, submitting",
    ["$ZKQ", "submit", "--timeout=2s", "true"],
    69,
    "in 2s: connection refused: .*; nothing was sent: try again",
)

section("command line: output that cannot be written")


def output_rows(word, call):
    """Rows for one command; offline asks for those of commands that CALLS does not know yet."""
    code = 125 if word in AS_TASK else 74  # what exits as a task does has one code for all failures of its own
    more = {"tasks": None if call.endswith("--help") else TASKS, "out": None}
    lines = (
        None if word in ("submit", "run", "logs", "queue create", "retry") and not call.endswith("--help") else 1
    )  # they also say what they did
    Command(
        "zkq %s to a full disk" % word,
        "exec $ZKQ %s > /dev/full" % call,
        code,
        "cannot write standard output",
        lines=lines,
        **more
    )
    Command(
        "zkq %s with output closed" % word,
        "exec $ZKQ %s >&-" % call,
        code,
        "cannot write standard output",
        lines=lines,
        **more
    )
    Command("zkq %s with everything closed" % word, "exec $ZKQ %s <&- >&- 2>&-" % call, code, None, **more)


for word, call in CALLS.items():
    output_rows(word, call)
    Command(
        "zkq %s --help to a full disk" % word,
        "exec $ZKQ %s --help > /dev/full" % word,
        125 if word in AS_TASK else 74,
        "cannot write standard output",
    )
for program in ("ZKQ", "WORKER", "DISPATCHER"):
    for option in ("--help", "--version", "--check-config"):
        Command(
            "%s %s to a full disk" % (program.lower(), option),
            "exec $%s %s > /dev/full" % (program, option),
            74,
            "cannot write standard output",
        )
Command(
    "a reader that goes away",
    "{ $ZKQ results --no-header -; echo code $? >&2; } | head -1",
    0,
    "^code 0\n$",
    out="^default",
    tasks=TASKS,
    stdin=(ID + "\n").encode() * 20000,
)

section("command line: the newer commands")
Command("explain: no id", ["$ZKQ", "explain", "a..b"], 65, "invalid task id: 'a..b' \\(ids look like", tasks=UNCHANGED)
Command(
    "update: nothing to change",
    ["$ZKQ", "update", ID],
    64,
    "nothing to change: --priority, --time-limit, --start-at, --no-deps or -j is needed; try",
)
Command(
    "update: -j with other changes",
    ["$ZKQ", "update", "-j2", "-p1", ID],
    64,
    "-j cannot be combined with other changes",
)
Command("update: no id", ["$ZKQ", "update", "-p", "1", "a..b"], 65, "invalid task id: 'a..b'", tasks=UNCHANGED)
Command("update: a priority of 10", ["$ZKQ", "update", "-p", "10", ID], 64, "must be a number from 0 to 9")
Command("update: a time limit that is none", ["$ZKQ", "update", "-t", "x", ID], 64, "option '--time-limit': 'x'")
Command("retry: --failed with an id", ["$ZKQ", "retry", "--failed", ID], 64, "unexpected argument '.*'; try")
Command(
    "retry: an id that is not there, of a queue",
    ["$ZKQ", "retry", "-Q", "default", ID],
    1,
    "no such task, or its result was removed",
    tasks="default.1.bbbbbbbbbbbb|f|done|0|||",
)
Command("retry: a time that is none", ["$ZKQ", "retry", "--failed", "--since=x"], 64, "option '--since': 'x'")
for word in ("retry --failed", "dismiss --failed --yes"):
    Command("%s: a queue that can be none" % word, ["$ZKQ", *word.split(), "-Q", "a/b"], 64, "invalid queue 'a/b'")
    Command("%s: no such queue" % word, ["$ZKQ", *word.split(), "-Q", "nope"], 65, "nope: no such queue", tasks=TASKS)
Command("dismiss: --failed with an id", ["$ZKQ", "dismiss", "--failed", "--yes", ID], 64, "unexpected argument")
Command("dismiss: no id", ["$ZKQ", "dismiss", "a..b"], 65, "invalid task id: 'a..b'", tasks=UNCHANGED)
Command("dismiss: no terminal", ["$ZKQ", "dismiss", "--failed"], 64, "without a terminal: use --yes; try", stdin=b"")
Command("admin: without a word", ["$ZKQ", "admin"], 64, "no command 'admin'; the subcommands are init, ")
Command(
    "admin: an unknown word", ["$ZKQ", "admin", "bogus"], 64, "no command 'admin bogus'; the subcommands are init, "
)
for word in ("import", "export", "fsck"):
    Command("admin %s: an operand" % word, ["$ZKQ", "admin", word, "x"], 64, "'x': this command takes no arguments")
for word in ("ping", "doctor"):
    Command("%s: an operand" % word, ["$ZKQ", word, "x"], 64, "'x': this command takes no arguments")
Command("ping: a time that is none", ["$ZKQ", "ping", "--wait=x"], 64, "option '--wait': 'x'")
for text in ("x", "0", "400d"):
    Command(
        "queue pause --for=%s" % text,
        ["$ZKQ", "queue", "pause", "--for=" + text, "default"],
        64,
        "option '--for': '%s'" % text,
    )
Command("status: unknown fields", ["$ZKQ", "status", "-o", "bogus"], 64, "no field 'bogus'; the fields are: id, name")
Command("status: a time that is none", ["$ZKQ", "status", "--since=x"], 64, "option '--since': 'x'")
Command(
    "a home that is missing is not made",
    "HOME=$DIR/none $ZKQ submit -q true && ! test -e $DIR/none",
    0,
    None,
    out="^default",
    tasks=TASKS,
)

section("command line: locale and terminal")
for locale in ("C", "POSIX", "tr_TR.UTF-8", "xx_YY", "\u00e9", "C.UTF-8"):
    Command(
        "locale %s" % locale,
        ["$ZKQ", "status", "-a", "--state=DONE"],
        0,
        None,
        out=ID + " ",
        tasks=TASKS,
        env={"LC_ALL": locale, "LANG": locale},
    )
    Command(
        "locale %s, an error" % locale,
        ["$ZKQ", "submit", "-p", "\u0130I", "true"],
        64,
        "option '--priority': '\u0130I': must be a number",
        env={"LC_ALL": locale},
    )
for columns in ("0", "1", "100000", "-5", "x", "", "99999999999999999999"):
    Command(
        "COLUMNS=%s" % columns,
        ["$ZKQ", "status", "-a"],
        0,
        None,
        out=ID,
        tasks=TASKS,
        env={"COLUMNS": columns, "TERM": "dumb"},
    )
for term in ("", "dumb", "x" * 5000, "\x1b[2J"):
    Command(
        "TERM=%r" % term[:8],
        ["$ZKQ", "status", "-a", "--color=auto"],
        0,
        None,
        out="^[^\x1b]*$",
        tasks=TASKS,
        env={"TERM": term},
    )
NotApplicable("TERM and COLUMNS on a terminal", "tests/cli/commands looks at what reaches one")

# ======== files and environment ========

section("files: configuration")


def make_fifo(path):
    os.mkfifo(path)


def make_socket(path):
    with socket.socket(socket.AF_UNIX) as one:
        one.bind(path)


def writable_by_all(path):
    with open(path, "w", encoding="ascii") as file:
        file.write("[zookeeper]\nroot = /a\n")
    os.chmod(path, 0o666)


Configuration("empty", b"")
Configuration("CR LF", b"[zookeeper]\r\nroot = /a\r\n")
Configuration("a byte order mark", b"\xef\xbb\xbf[zookeeper]\nroot = /a\n")
Configuration("missing", lambda path: None, ": cannot open this configuration file: No such file")
Configuration("a directory", os.mkdir, ": is a directory, not a file")
Configuration("a FIFO", make_fifo, ": is a FIFO, not a file")
Configuration("a socket", make_socket, ": cannot open this configuration file: No such device")
Configuration(
    "a link to itself",
    lambda path: os.symlink(path, path),
    ": cannot open this configuration file: Too many levels of symbolic links",
)
Configuration("writable by everybody", writable_by_all, ": is world-writable; run: chmod o-w /")
Configuration("a NUL", b"[zookeeper]\nroot = /a\0b\n", ":2: contains a NUL byte")
Configuration("a line of 1 MiB", b"[zookeeper]\nroot = /" + b"x" * 1048576 + b"\n", ":2: longer than [0-9]+ characters")
Configuration("1 MiB of comments", b"; x\n" * 262144, ": larger than 256 kB")
Configuration(
    "an unknown key", "[zookeeper]\nrooot = /a\n", ":2: unknown key 'rooot' in \\[zookeeper\\]; did you mean 'root'\?"
)
Configuration("an unknown section", "[zookeper]\nroot = /a\n", ":1?2: unknown section \\[zookeper\\]")
Configuration("a key twice", "[zookeeper]\nroot = /a\nroot = /b\n", ":3: 'root' is already set in line 2")
Configuration("a key before any section", "root = /a\n", ":1: 'root' comes before the first \\[section\\]")
Configuration("a key without value", "[zookeeper]\nroot =\n", ":2: 'root' has no value")
Configuration("no key", "[zookeeper]\nnonsense\n", ":2: syntax error: expected \\[section\\] or key = value")
Configuration("a section that is not closed", "[zookeeper\nroot = /a\n", ":1: syntax error")
Configuration("ESC in a key", "[zookeeper]\nro\x1b[2Jot = /a\n", ":2: unknown key 'ro\\\\x1b\\[2Jot'")
Configuration(
    "a wrong word",
    "[log]\nlog-level = loud\n",
    ":2: log-level = loud: must be error, warning, info or debug",
    ("WORKER", "DISPATCHER"),
)
Configuration("a wrong unit", "[worker]\ndrain-deadline = 10x\n", ":2: drain-deadline = 10x: ", ("WORKER",))
Configuration(
    "a number too large",
    "[worker]\nslots = 99999999999999999999\n",
    ":2: slots = 9+: must be a number from 1 to 4096",
    ("WORKER",),
)
Configuration(
    "a time too large", "[worker]\ndrain-deadline = 99999999999999999999s\n", ":2: drain-deadline = 9+s: ", ("WORKER",)
)
Configuration("a queue twice", "[worker]\nqueues = a,b,a\n", ":2: queues = a,b,a: a queue is listed twice", ("WORKER",))
Configuration("servers of another form", "[zookeeper]\nzk = a:b\n", ":2: zk = a:b: not HOST", ("WORKER", "DISPATCHER"))
Configuration(
    "root in ZooKeeper's own",
    "[zookeeper]\nroot = /zookeeper/x\n",
    ":2: root = /zookeeper/x: not an absolute path",
    ("WORKER", "DISPATCHER"),
)
NotApplicable("include loops", "files do not include others")
NotApplicable(
    "a configuration file of another owner",
    "whoever starts a program names the file; that others can write it is refused",
)

section("environment: daemons that cannot start")
for program, call in (("worker", "$WORKER --name=w --state-dir=$DIR/s"), ("dispatcher", "$DISPATCHER")):
    Command(
        "%s: 4 files may be open" % program,
        "ulimit -n 4; exec " + call,
        71,
        "the open file limit is 4, but at least 64 is needed: raise ulimit -n",
    )
    Command("%s: 60 files may be open" % program, "ulimit -n 60; exec " + call, 71, "the open file limit is 60,")
    Command("%s: an operand" % program, "exec %s x" % call, 64, "x: this program takes no arguments; try")
    Command(
        "%s: a key file that is missing" % program,
        "exec %s --auth-file=/nonexistent" % call,
        78,
        "cannot open /nonexistent",
    )
    Command(
        "%s: a key file that others can read" % program,
        "chmod 644 $DIR/c; exec %s --auth-file=$DIR/c" % call,
        78,
        "key file is accessible to all users",
        files={"c": "digest:a:b"},
    )
    Command(
        "%s: a key of another form" % program,
        "exec " + call,
        78,
        "ZKQ_AUTH: line 1 is not of the form",
        env={"ZKQ_AUTH": "nonsense"},
    )
    Command(
        "%s: a key too long" % program,
        "exec " + call,
        78,
        "ZKQ_AUTH: too many access keys: the limit is 8 keys and 4096 bytes",
        env={"ZKQ_AUTH": "digest:a:" + "x" * 5000},
    )
    Command(
        "%s: an empty key file" % program,
        "exec %s --auth-file=$DIR/c" % call,
        78,
        "contains no access key",
        files={"c": "\n"},
    )
    for text in ("", "nonsense:99999", "1.2.3.4:-1", "h:", "h:+1", "x:y:z", "::1::", "[h]:1", "[::1", "::1.2.3.4.5"):
        for check in ("", " --check-config"):
            Command(
                "%s: HTTP at %r%s" % (program, text, check),
                "exec %s '--http-address=%s'%s" % (call, text, check),
                64,
                "'--http-address': '.*': not HOST",
            )
    Configuration(
        "%s: HTTP at x:y:z" % program,
        "[%s]\nhttp-address = x:y:z\n" % program,
        ":2: http-address = x:y:z: not HOST",
        (program.upper(),),
    )
    for text in ("h", ":0", "h:65535", "::1", "[::1]", "[::1]:0", "::ffff:1.2.3.4", "fe80::1%eth0"):
        Configuration(
            "%s: HTTP at %s" % (program, text), "[%s]\nhttp-address = %s\n" % (program, text), None, (program.upper(),)
        )
for program in ("ZKQ", "WORKER", "DISPATCHER"):
    AUTH = {"ZKQ_AUTH": "digest:anna\x1b:SECRET"}
    CHECK = "chmod 600 $DIR/c; exec $%s --check-config --config=/dev/null" % program
    FILES = {"c": "digest:bert:SECRET\n", "conf": "[zookeeper]\nauth-file = c\n"}
    Command("%s: key in effect: none" % program, CHECK, out="^; no key\n", files=FILES)
    Command(
        "%s: key in effect: ZKQ_AUTH" % program,
        CHECK,
        env=AUTH,
        files=FILES,
        out="(?s)\\A(?!.*SECRET); key anna\\\\x1b ; ZKQ_AUTH\n",
    )
    Command(
        "%s: key in effect: a file" % program,
        CHECK + " --auth-file=$DIR/c",
        files=FILES,
        out="(?s)\\A(?!.*SECRET); key bert ; /[^\n;]*/c\n",
    )
    Command(
        "%s: key in effect: a file before ZKQ_AUTH" % program,
        CHECK + " --auth-file=$DIR/c",
        env=AUTH,
        files=FILES,
        out="(?s)\\A(?!.*SECRET); key bert ; /[^\n;]*/c\n; ZKQ_AUTH is set but ignored\n",
    )
    NAMED = "chmod 600 $DIR/c; cd $DIR; exec $%s --check-config --config=conf" % program
    Command("%s: key in effect: a file of the configuration" % program, NAMED, files=FILES, out="; key bert ; c\n")
    Command(
        "%s: key in effect: ZKQ_AUTH before the configuration" % program,
        NAMED,
        env=AUTH,
        files=FILES,
        out="(?s); key anna\\\\x1b ; ZKQ_AUTH\n.*; auth-file is overridden by ZKQ_AUTH\n",
    )
    Command(
        "%s: key in effect: an option before ZKQ_AUTH" % program,
        NAMED + " --auth-file=c",
        env=AUTH,
        files=FILES,
        out="; key bert ; c\n; ZKQ_AUTH is set but ignored\n",
    )
Command(
    "zkq: the configuration as JSON",
    "exec $ZKQ --check-config --json --config=/dev/null --root=/a",
    env={"ZKQ_AUTH": "digest:anna:SECRET"},
    out='(?s)\\A(?!.*SECRET){"schema":"zkq.config/1","items":\\[.*{"section":"zookeeper","key":"root","value":"/a","from":"option"}'
    '.*"key":"auth-file","value":null,"from":null.*\\],"keys":\[{"name":"anna","from":"ZKQ_AUTH"}\]}\n\\Z',
)
Command("zkq: the configuration as JSON, no key", "exec $ZKQ --check-config --json", out='"keys":\[\]}\n$')
Command(
    "zkq: 4 files may be open",
    "ulimit -n 4; exec $ZKQ status --timeout=2s",
    71,
    "cannot create a ZooKeeper client: Too many open files",
)
Command(
    "zkq: 5 files may be open",
    "ulimit -n 5; exec $ZKQ status --timeout=2s",
    69,
    "cannot reach ZooKeeper.*Too many open files",
)
for name in ("", "a.b", "x" * 65, "a/b", "\x1b[2J", "\u00e9"):
    Command(
        "worker name %r" % name[:8], ["$WORKER", "--name=" + name], 64, "a worker name must have at most 64 letters"
    )
for name in ("", "x" * 129, "\x1b[2J", "\u202e", b"\xff"):
    Command(
        "dispatcher name %r" % (name[:8],),
        ["$DISPATCHER", b"--name=" + (name if isinstance(name, bytes) else name.encode())],
        64,
        "must be 1 to 128 bytes of UTF-8 without control characters",
    )
for option, why in (
    ("--slots=0", "a number from 1 to 4096"),
    ("--slots=4097", "a number from 1 to 4096"),
    ("--queues=a,,b", "a queue name is"),
    ("--queues=", "a queue name is"),
    ("--queues=a,a", "a queue is listed twice"),
    ("--lost-after=1ms", "too short to renew the lease"),
    ("--lost-after=25h", "a time from"),
    ("--session-timeout=1ms", "a time from 500ms"),
    ("--state-dir=", "the path of a directory"),
    ("--work-dir=", "the path of a directory"),
    ("--state-dir=/" + "x" * 2000, "too long"),
):
    Command("worker %s" % option[:24], ["$WORKER", "--name=w", option], 64, why)
for thing, make in (
    ("a file", "echo > $DIR/x"),
    ("a FIFO", "mkfifo $DIR/x"),
    ("a link to itself", "ln -s x $DIR/x"),
    ("a link to nothing", "ln -s gone $DIR/x"),
):
    Command(
        "state directory: %s" % thing,
        make + "; exec $WORKER --user=root --name=w --state-dir=$DIR/x",
        78,
        "cannot use the state directory /",
    )
    Command(
        "work directory: %s" % thing,
        make + "; exec $WORKER --user=root --name=w --state-dir=$DIR/s --work-dir=$DIR/x",
        78,
        "cannot use the work directory /",
    )
Command(
    "state directory: its logs are a FIFO",
    "mkdir $DIR/x; mkfifo $DIR/x/logs; exec $WORKER --user=root --name=w --state-dir=$DIR/x",
    78,
    "cannot use the state directory /.*: Not a directory",
)
NotApplicable(
    "state directory: its logs are a link",
    "to a larger disk, say: the directory is the worker's own, and nobody else's to link in",
)
Command(
    "state directory below /proc",
    ["$WORKER", "--user=root", "--name=w", "--state-dir=/proc/x"],
    78,
    "cannot use the state directory /proc/x",
)

# ======== strangers' znodes ========

section("strangers: the inbox")
Stranger(
    "a task with a child", acts.with_child, "'with-child' in the inbox is quarantined: it cannot be deleted: not empty"
)
Stranger("a task that nobody may read", acts.unreadable, "'unreadable' in the inbox is quarantined: not allowed")
Stranger("both", acts.unreadable_with_child, "'unremovable' in the inbox is quarantined: not allowed")
Stranger("an ephemeral task", acts.ephemeral)
Stranger("ephemeral tasks whose session ends", acts.session_ends)
Stranger("a container", acts.container)
NotApplicable(
    "TTL znodes", "servers refuse them unless told otherwise; to the leader one is a task that somebody deletes, below"
)
Stranger("odd names", acts.odd_names)
Stranger("a name of 300 kB", acts.long_name)
Stranger("a name of 129 bytes", acts.name_of_129, "in the inbox is quarantined: its name is too long")
NotApplicable(
    "a path of 900 kB",
    "one level is what a stranger can add to ours: a name, above; the server cuts off what is larger than 1 MB",
)
NotApplicable(
    "a sequence number beyond 2^31",
    "a folder that saw 2^31 creates; the names that it would give are among the odd names",
)
Stranger("many at once", acts.many)
Stranger("rewritten before they are moved", acts.rewritten)
Stranger("deleted before they are read", acts.deleted)
Task("1,000,000 bytes that are not text", b"\xff" * 1000000, "", only="inbox", inbox_why="larger than 524288 bytes")

section("strangers: the rest of the tree")
Stranger("names that belong nowhere", acts.junk)
Stranger(
    "requests that nobody can fulfil",
    acts.requests,
    'is not valid, so its tasks do not start: end: must be "cancelled"',
)
Stranger("children below a running task", acts.children_below_task)
Stranger("grandchildren below a running task", acts.grandchild_below_task)
Stranger("forged sequence numbers", acts.forged_sequence)
Stranger("claims of a worker that never was", acts.unknown_worker)
Stranger(
    "what nobody may read, and reports of other shapes",
    acts.hidden,
    "not allowed to list the assignment znode of incarnation abcd1234: it was empty and has been deleted",
)
Stranger("junk in a worker's folder", acts.junk_in_worker_folder, "in its assignment znode, which is not a claim")
Stranger("workers that are none", acts.bogus_workers)
Stranger(
    "a candidate that is no session's",
    acts.stranger_leads,
    "which is not ephemeral and so does not belong to a dispatcher",
)
NotApplicable("the epoch znode deleted or made again", "there is none: a leader's own candidate is its proof")
Situation("a result without a task", acts.result_without_task)
Situation("a root whose parent is missing", acts.no_parent)
Situation("a root of somebody else's", acts.foreign_root)
Situation("a root of a newer format", acts.newer_format)
Situation("a root that may only be read", acts.read_only)
Situation("names of queues that sound reserved", acts.queue_names)
UNKNOWN = "default.0.zzzzzzzzzzzz"
for words in (
    "status",
    "show " + UNKNOWN,
    "results " + UNKNOWN,
    "cancel " + UNKNOWN,
    "logs " + UNKNOWN,
    "queue list",
    "worker list",
    "submit true",
    "submit --stream=-",
    "queue create x",
    "queue pause x",
    "queue show x",
):
    Command(
        "zkq %s: no tree at this root" % words.split(" default")[0],
        "exec $ZKQ %s --root=/nowhere" % words if words != "submit true" else "exec $ZKQ submit --root=/nowhere true",
        78,
        "no zkq tree here: create it with zkq admin init --zk ",
        real=True,
        out=None,
        stdin=b'{"argv":["true"]}\n',
        lines=2 if words == "submit --stream=-" else 1,
    )
Command(
    "zkq wait: no tree at this root", ["$ZKQ", "wait", "--root=/nowhere", UNKNOWN], 125, "no zkq tree here", real=True
)
Command("zkq run: no tree at this root", ["$ZKQ", "run", "--root=/nowhere", "true"], 125, "no zkq tree here", real=True)
Command("a chroot that is not there", "exec $ZKQ status --zk=$ZKQ_ZK/none", 78, "no zkq tree here", real=True)
Command(
    "an unknown queue",
    ["$ZKQ", "submit", "-Q", "defualt", "true"],
    65,
    "defualt: no such queue; did you mean 'default'\?",
    real=True,
)
for name in ("", "A", "a/b", "..", "q" * 33, "a\x1b"):
    Command("zkq queue create %r" % name[:8], ["$ZKQ", "queue", "create", name], 64, "invalid queue")
Command(
    "zkq queue create: there already",
    ["$ZKQ", "queue", "create", "default"],
    1,
    "default: the queue already exists",
    real=True,
)
Command("zkq show: unknown", ["$ZKQ", "show", UNKNOWN], 1, "no such task", real=True)
Command("zkq cancel: unknown", ["$ZKQ", "cancel", UNKNOWN], 1, "no such task", real=True)
Command("zkq logs: unknown", ["$ZKQ", "logs", UNKNOWN], 1, "no such task", real=True)
Command("zkq wait: unknown", ["$ZKQ", "wait", UNKNOWN], 125, "no such task", real=True)

# ======== processes ========

section("jobs: how they end")
for code in (0, 1, 2, 124, 125, 126, 127, 128, 129, 255):
    Job(
        "exit %d" % code,
        {"argv": ["sh", "-c", "exit %d" % code]},
        {"state": "failed" if code else "done", "exit": code, "signal": None},
    )
for number in range(1, 65):
    if number in (17, 18, 23, 28):
        Job(
            "signal %d: nothing" % number,
            {"argv": ["sh", "-c", "kill -%d $$; exit 4" % number]},
            {"state": "failed", "exit": 4, "signal": None},
        )
    elif number in (19, 20, 21, 22):
        Job(
            "signal %d: stopped until its time limit" % number,
            {"argv": ["sh", "-c", "kill -%d $$; exit 4" % number], "time_limit": 0.3, "kill_grace": 0.2},
            {"state": lambda state: state in ("timeout", "failed"), "exit": lambda code: code in (None, 4)},
        )
    else:
        Job(
            "signal %d" % number,
            {"argv": ["sh", "-c", "kill -%d $$; exit 4" % number]},
            {"state": "failed", "exit": None, "signal": number},
        )
Job(
    "stopped and continued",
    {"argv": ["sh", "-c", "while sleep 0.2; do kill -CONT $$; done & kill -STOP $$; exit 3"]},
    {"state": "failed", "exit": 3},
)
Job(
    "closes its pipes and lives on",
    {"argv": ["sh", "-c", "exec <&- >&- 2>&-; sleep 0.3; exit 7"]},
    {"state": "failed", "exit": 7},
)
Job(
    "a left-over child is awaited",
    {"argv": ["sh", "-c", "(sleep 0.3; echo late) & echo early"]},
    {"state": "done", "tail": "early\nlate\n"},
)
Job(
    "a left-over child writes on",
    {"argv": ["sh", "-c", "(sleep 30; echo late) & echo early"], "orphans": "kill"},
    {"state": "done", "tail": "early\n"},
)
Job(
    "a left-over child in a session of its own",
    {"argv": ["sh", "-c", "setsid sleep 60 > /dev/null 2>&1 & echo x"], "orphans": "kill"},
    {"state": "done"},
)
Job("never reads its input", {"argv": ["sleep", "0.2"], "stdin": "x" * 60000}, {"state": "done"})
Job(
    "ignores SIGTERM",
    {"argv": ["sh", "-c", "trap '' TERM; while :; do sleep 0.1; done"], "time_limit": 3, "kill_grace": 0.3},
    {"state": "timeout", "signal": 9},
)
Job("4 files may be open", {"argv": ["sh", "-c", "ulimit -n 4; exec true"]}, {"state": "done"})
Job(
    "files of no size",
    {"argv": ["sh", "-c", "ulimit -f 0; exec dd if=/dev/zero of=too-large bs=1k count=64"]},
    {"state": "failed", "signal": 25},
)
Job("1 MiB of memory", {"argv": ["sh", "-c", "ulimit -v 1024; exec sort /etc/passwd"]}, {"state": "failed"})
Job("a command too long for execve's taste", {"argv": ["true"] + ["x" * 1000] * 60}, {"state": "done"})

section("jobs: what they print")
Job("NULs", {"argv": ["head", "-c", "3000", "/dev/zero"]}, {"state": "done", "stdout_bytes": 3000})
Job(
    "1 MB without a new line",
    {"argv": ["sh", "-c", "head -c 1000000 /dev/zero | tr '\\0' x"]},
    {"state": "done", "stdout_bytes": 1000000},
)
Job("bytes that are not UTF-8", {"argv": ["printf", "\\377\\376\\300\\257"]}, {"state": "done", "stdout_bytes": 4})
Job("escape sequences", {"argv": ["printf", "\\033[2J\\033]0;x\\007\\r\\n"]}, {"state": "done", "stdout_bytes": 12})
Job("half a character at the end", {"argv": ["printf", "a\\303"]}, {"state": "done", "stdout_bytes": 2})
NotApplicable("10 GB of output", "tests of the log files and of HTTP do that with files that hold nothing")

section("daemons: their surroundings")
for title, text, more in (
    ("garbage", "garbage", {}),
    ("too long", "/" + "x" * 500, {}),
    ("of nobody", "@zkq-nobody", {"WATCHDOG_USEC": "abc"}),
    ("a watchdog of 1 us", "@zkq-nobody", {"WATCHDOG_USEC": "1"}),
    ("a watchdog of 0", "@zkq-nobody", {"WATCHDOG_USEC": "0"}),
    ("LISTEN_FDS lies", "", {"LISTEN_FDS": "99", "LISTEN_PID": "1"}),
):
    Situation("service manager: " + title, acts.manager(text, **more))
for title, when in (
    ("before 1970", "@1960-01-01 00:00:00"),
    ("after 2038", "@2040-06-01 00:00:00"),
    ("that stands", "2026-01-01 00:00:00"),
):
    Situation("a clock " + title, acts.clock(when))
Situation("a state directory on a full disk", acts.full_disk)
Situation("what is left of earlier lives is torn", acts.torn_lives)
Situation("a job that kills its supervisor", acts.kills_its_supervisor, quick=False)
NotApplicable(
    "reload while the file is invalid",
    "tests/integration/admin/test_config.py: the daemon keeps what it had and says what is wrong",
)
NotApplicable("pid files", "there are none: a lock that ends with the process, and a pid with its start time")
NotApplicable(
    "PID reuse",
    "a process is known by pid, start time and boot id; " "tests/unit and tests/integration/recovery/test_shutdown.py",
)
NotApplicable(
    "log file is a link, a FIFO, a directory",
    "daemons log to standard error; output files are made below a directory held open",
)
NotApplicable(
    "a spool with 1,000,000 files",
    "there is none: output files are removed with their life, tests/unit/test_log_cleanup",
)
NotApplicable(
    "fork bombs, out of memory", "the operator's limits (cgroup, ulimit) apply to the worker; see zkq-worker(8)"
)
