# SPDX-License-Identifier: Apache-2.0
"""Extracts the examples from the manual pages, and compares documented output with actual output."""
import os
import re

from harness import stories

OTHER = "new1,new2,new3"  # an empty ensemble
CLI = "/usr/share/zookeeper/bin/zkCli.sh"
COOKBOOK, GUIDE = "zkq-cookbook.7.md", "zkq-pipelines.7.md"  # manuals/test_cookbook.py runs these pages
TUTORIAL = "zkq-tutorial.7.md"  # manuals/test_tutorial.py runs this one

# What may differ between sample and output; the order is that of trial.
PATTERNS = [
    (re.compile(found), meant)
    for found, meant in (
        (r"\d{4}-\d\d-\d\dT[\d:.]+Z", r"\d{4}-\d\d-\d\dT[\d:.]+Z"),
        (r"\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun) (?=\d{4}-)", r"\w{3} "),
        (r"\bin Europe/Berlin\b", r"in \w+(/\w+)*"),
        (r"\d{4}-\d\d-\d\d( \d\d:\d\d(:\d\d)?Z?)?", r"\d{4}-\d\d-\d\d( \d\d:\d\d(:\d\d)?Z?)?"),
        (r"\d\d?:\d\d(:\d\d)?\b", r"\d+:\d\d(:\d\d)?"),
        (r"\b[0-9a-f]{32}\b", r"[0-9a-f]{32}"),
        (r"\b0x[0-9a-f]+", r"0x[0-9a-f]+"),
        (r'"\w*(seconds|bytes|pid|zxid)":"?[\d.]+"?', r'"\w+":"?[\d.]+"?'),
        (r"\bpid \d+", r"pid \d+"),
        (r"\b\d+ znodes", r"\d+ znodes"),
        (r"\b(\d+(\.\d+)? ?(ms|s|m|h|d)\b ?)+(?= |$|\W)", r"(\d+(\.\d+)? ?(ms|s|m|h|d)\b ?)+"),
        (r"\b\d+(\.\d+)? [kMG]i?B\b", r"\d+(\.\d+)? ([kMG]i?)?B"),
        (r"\b\d+ ?%", r"\d+ ?%"),
        (r"\b\d+(?=( \w+)?/s\b)", r"\d+"),
        (r"\b\d+\.(\d|\d{3})\b", r"\d+\.\d+"),
        (r"\b(zk\d|\d+\.\d+\.\d+\.\d+):\d+", r"[\w.]+:\d+"),
        (r"\b\w+@\w+\b", r"\S+@[\w.-]+"),
        (r"\bhost\d\b", r"[\w.-]+(?::\d{10})?"),  # zkq appends the number of a PID namespace
        (r" +", r" +"),
        (r"(?m)(?<![^\n])\.\.\.$", r"[\s\S]*"),
        (r"\.\.\.", r"[^\n]*"),
    )
]
ID = r"[a-z0-9][a-z0-9_-]*\.\d+\.[a-z0-9]{12,16}"
# Random names that later commands repeat: of a task, an inbox entry, a dispatcher's znode and a worker's znode.
NAME_FORMS = [ID, r"t-\d{10}", r"[0-9a-f]{32}-n_\d{10}", r"node\d\d\.[a-z0-9]{8}"]
NAMES = re.compile(r"\b(?:%s)\b" % "|".join(NAME_FORMS))


class Sample:
    def __init__(self, page, line, text):
        self.page, self.line, self.text = page, line, text

    def __str__(self):
        return "%s:%d" % (self.page, self.line)

    def kind(self):
        first = self.text.split("\n")[0]
        for pattern, kind in (
            (r"\$ ", "session"),
            (r'\{"(argv|noop|v)"', "tasks"),
            (r"(addauth|create|get|ls|set|delete) ", "cli"),
            (r"\[[\w ]+\]$", "conf"),
            (r"(groups|scrape_configs):", "prometheus"),
            ("name:", "pipeline"),
            ("queue:", "schedules"),
            (r"(sudo )?zkq\b", "commands"),
        ):
            if "#include" in self.text:
                return "program"
            if re.match(pattern, first):
                return kind
        return "unknown"


def plain(text):
    """Text of a display without mdoc's escapes."""

    def character(match):
        known = {"(dq": '"', "e": "\\", "&": "", "-": "-", "(aq": "'", "(ga": "`", "(ti": "~", "(ha": "^"}
        if match[1] not in known:
            raise AssertionError("unknown escape \\%s" % match[1])
        return known[match[1]]

    return re.sub(r"\\(\(..|.)", character, text)


def page_name(path):
    """Returns the name that the tables above use for a source file, such as zkq-http.7 for man/zkq-http.7.md."""
    return os.path.basename(path).replace(".7.md", ".7")


def samples_of(path):
    """All samples of a page, and how many of these are in its EXAMPLES."""
    page, found, examples, block, section = page_name(path), [], 0, None, ""
    fence = path.endswith(".md")
    indent = ""  # of a display in a Markdown list
    with open(path, encoding="utf-8") as file:
        for number, line in enumerate(file, 1):
            if fence and block is None:
                indent = re.match(" *", line)[0]
            line = line.rstrip("\n").removeprefix(indent)
            if block is not None and line == ("```" if fence else ".Ed"):
                found.append(Sample(page, block[0], "\n".join(block[1:])))
                examples += section == "EXAMPLES"
                block = None
            elif block is not None:
                block.append(line if fence else plain(line))
            elif line.startswith("```" if fence else ".Bd -literal"):
                block = [number]
            elif not fence and re.match(r"\.Bd |\.D1 ", line):
                raise AssertionError("%s:%d: samples are .Bd -literal or .Dl" % (page, number))
            elif not fence and line.startswith(".Dl "):
                found.append(Sample(page, number, plain(line[4:])))
                examples += section == "EXAMPLES"
            elif line.startswith(".Sh "):
                section = line[4:]
    return found, examples


def drop_heartbeats(output):
    """Removes the lines that zkq-web adds if a busy machine delays a task."""
    return re.sub(r"(?m)^zkq: task \S+: has not ended yet\n", "", output)


def python_environment():
    """Returns the variables with which Python finds the package zkq and libzkq in the build tree."""
    return {"PYTHONPATH": stories.OPTIONS.build + "/python", "ZKQ_LIBRARY": stories.OPTIONS.build + "/.libs/libzkq.so"}


class Transcript:
    """Compares output with the documented output. names maps each documented id to the id that was printed."""

    def real_ids(self, text):
        for shown, name in self.names.items():
            text = text.replace(shown, name)
            if shown.count(".") == 2:
                text = text.replace("/".join(shown.split(".")[1:]), "/".join(name.split(".")[1:]))
        return text

    def pattern(self, shown):
        """The sample's output as a regular expression; groups n0, n1 ... are its ids that are new."""
        new, parts, at = {}, [], 0
        while at < len(shown):
            name = NAMES.match(shown, at) if at == 0 or not shown[at - 1].isalnum() else None
            if name:
                if name[0] in self.names:
                    parts.append(re.escape(self.names[name[0]]))
                elif name[0] in new:
                    parts.append("(?P=%s)" % new[name[0]])
                else:
                    new[name[0]] = "n%d" % len(new)
                    form = next(form for form in NAME_FORMS if re.fullmatch(form, name[0]))
                    parts.append("(?P<%s>%s)" % (new[name[0]], form))
                at = name.end()
                continue
            for found, meant in PATTERNS:
                match = (
                    found.match(shown, at) if at == 0 or not (shown[at].isdigit() and shown[at - 1].isalnum()) else None
                )
                if match:
                    parts.append(meant)
                    at = match.end()
                    break
            else:
                parts.append(re.escape(shown[at]))
                at += 1
        return new, "".join(parts)

    def compare(self, sample, command, shown, output):
        new, pattern = self.pattern(shown.replace("\\\n", ""))
        got = "\n".join(line.rstrip() for line in drop_heartbeats(output).rstrip("\n").split("\n"))
        match = re.fullmatch(pattern, got)
        if not match:
            raise AssertionError("%s: $ %s\nshown:\n%s\ncame:\n%s" % (sample, command, shown, got))
        for name, group in new.items():
            self.names[name] = match[group]
