# SPDX-License-Identifier: Apache-2.0
"""Generates questions about ended tasks from the help of zkq, from openapi.json, and from the links of the console.

A new command, option, method, parameter or page thus gets questions, or fails here until it has sample values.
"""
import collections
import functools
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.parse

from harness import manpages
from harness.stories import schema
from store.test_history_read import list_parameters

Answer = collections.namedtuple("Answer", "status text")

# These have no --dry-run, and change something or know nothing about ended tasks.
CHANGING_COMMANDS = set("admin dev dismiss hold migrate notify release run submit token update web".split())
# The questions that do not follow from the help. Fields in braces are sample values.
COMMAND_LINES = """status; status --all; status --all --members; status --all --json; status --all -o id --no-header;
    status --failed; status --failed --since={since}; status --outcome {task}; status --outcome backup;
    status --outcome report; status --outcome load@{day}; results --all; results --failed; results --count=5;
    logs --failed; logs --failed {array}; logs --failed load; logs --attempt=1 {failure}; logs -f {task};
    wait --since={since} --until={until}; wait --any {task}; get --result {task}; cron list; cron list --json;
    cron show load; cron show sales --json; cron export; cron run --dry-run --date={failed_day}..{day} load;
    queue list; queue show gpu; worker list; worker show w1; limit list; doctor; ping; prune --dry-run {task};
    retry --dry-run {failure}; retry --dry-run broken; retry --dry-run backup; retry --dry-run load@{failed_day};
    retry --dry-run --failed --since={since}; cancel --dry-run --name=report; usage --csv --since={since} --by=name;
    cron show refund; status --all --schedule=refund"""
OPERANDS = """{task} {failure} {retried} {array} {array}[3] {pipeline} {pipeline}/sum {prefix} report backup etl/sum
    load load@{day} load@{failed_day} sales@{day}/sum refund"""
EXPRESSIONS = """task('{task}').output(); task('{task}').files(); task('{task}').result_data; task('{task}').wait();
    task('{failure}').explain(); task('{array}').members('failed'); task('{pipeline}').member('sum');
    tasks(scope='all', since='{since}'); tasks(scope='failed'); tasks(scope='all', schedule='load');
    tasks(name='report', history=True); schedule('load').info; schedules()"""
FIRST_PAGES = """/ /jobs /schedules /workers /failures /failures?since=all /usage /queue/gpu /?q=report /?q={task}
    /schedules?name=load&queue=default /schedules?name=sales&queue=default /jobs?name=report /jobs?state=failed
    /jobs?since={since}&until={until} /task/{task} /task/{failure} /task/{retried} /job/{array} /job/{pipeline}
    /schedules?name=refund&queue=default"""
# Any other parameter of the API needs a sample value, unless it is a boolean or an enumeration.
EXEMPT_PARAMETERS = {
    "have their own questions": "history id ids scope",
    "limit the time or the effort": "expect_live max_examined max_files read_ahead timeout_seconds wait wait_seconds",
    "choose a part of the same answer": "after_id cursor fields first last offset totals_up_to",
    "choose a part of the output or files of one task": "attempt find first_line from lines path resume task",
    "do not concern ended tasks": "follows sha256 upcoming",
    "are covered by the table of zkq status": "problems",
    "only move the boundaries of days": "utc_offsets",
}
# These are asked only once, because none of their parameters concerns ended tasks.
EXEMPT_METHODS = "/schedule.check", "/worker.list"
EXEMPT_ROUTES = {
    "/events",
    "/openapi.json",
    # These describe stored jobs, and none of their runs.
    "/start",
    "/start/{queue}/{name}",
    # These need a users file, so test_retries_and_history in security/test_self_service.py compares them.
    "/start/{queue}/{name}/runs",
    "/start/{queue}/{name}/runs/{run}",
    "/start/{queue}/{name}/runs/{run}/output",
}

READ_PAGE = """return [
    ['main', 'dialog'].map(name => document.querySelector(name)?.innerText ?? '').join(''),
    [...document.querySelectorAll('a[href^="/"]')].map(a => a.getAttribute('href')),
]"""
# Resolves when the page has had no request and no new link for some time.
AWAIT_CALM = """return new Promise(done => {
    let last, calm = 0;
    const timer = setInterval(() => {
        const state = [document.links.length, performance.getEntriesByType('resource').length].join();
        calm = state === last && !/Loading|Searching/.test(document.body.innerText) ? calm + 1 : 0;
        last = state;
        if (calm === 5) done(clearInterval(timer));
    }, 100);
})"""


def describe_parameters(operation):
    """Returns the schema of each query parameter of a route."""
    parameters = map(schema.resolve, operation.get("parameters", []))
    return {each["name"]: each["schema"] for each in parameters if each["in"] == "query"}


class Readers:
    """questions maps a title to a function that returns an Answer. With history=True, it asks for the history."""

    def __init__(self, cluster, web, page, samples):
        self.cluster, self.web, self.page, self.samples = cluster, web, page, samples
        self.questions = {}
        self.add_commands()
        self.add_methods()
        self.add_routes()
        for expression in EXPRESSIONS.split(";"):
            self.add("Python " + expression.strip(), self.ask_python, expression.strip().format(**samples))

    def add(self, title, function, *arguments):
        self.questions[title] = functools.partial(function, *arguments)

    def run(self, argv, environment):
        """The text of the answer includes the files that the program has written."""
        with tempfile.TemporaryDirectory(dir=self.cluster.folder) as place:
            done = subprocess.run(
                argv, input="", capture_output=True, text=True, cwd=place, env=environment, timeout=120, check=False
            )
            files = [path.read_text() for path in pathlib.Path(place).rglob("*") if path.is_file()]
        return Answer(done.returncode, "".join([done.stdout, done.stderr, *files]))

    def ask_command(self, line, by_url=False, history=False):
        environment = dict(self.cluster.environment)
        if by_url:
            environment["ZKQ_URL"] = "%s/#key=%s" % (self.web.url, self.web.link_key)
            del environment["ZKQ_ZK"]
        words = line.format(**self.samples).split() + ["--history"] * history
        if words[0] == "wait":  # it would name only the first failures, in the order in which it reads them
            words.append("--verbose")
        return self.run(self.cluster.program("zkq") + words, environment)

    def ask_python(self, expression, history=False):
        if history:
            expression = expression[:-1] + ", history=True)"
        program = "import zkq; print(zkq.Client().%s)" % expression
        return self.run([sys.executable, "-c", program], self.cluster.environment | manpages.python_environment())

    def ask_http(self, path, request=None, history=False):
        if request is None:
            response = self.web("GET", "/v1" + path + "&history=true" * history, status=None)
        else:
            response = self.web("POST", "/v1" + path, request | ({"history": True} if history else {}), status=None)
        return Answer(response.status, response.body.decode(errors="replace"))

    def add_commands(self):
        overview = self.ask_command("--help").text
        commands = re.findall(r"(?m)^.{10}([a-z]+) {2,}\w", overview)
        commands += re.search(r"(?s)Also:(.*?)\n\n", overview)[1].split()
        lines = [line.strip() for line in COMMAND_LINES.split(";")]
        for command in sorted(set(commands) - CHANGING_COMMANDS):
            text = self.ask_command(command + " --help-all").text
            if "--no-history" in text:
                lines += ["%s %s" % (command, operand) for operand in OPERANDS.split()]
                for option in re.findall(r"--([a-z-]+)=[A-Z]\S*\s+tasks ", text):
                    lines += ["%s --%s={%s}%s" % (command, option, option, more) for more in ("", " --history")]
            assert any(line.split()[0] == command for line in lines), "zkq %s needs a question" % command
        for line in lines + self.list_usage_lines():
            self.add("zkq " + line, self.ask_command, line)
            if re.search("since|backup|@|--all", line):
                self.add("zkq %s (by URL)" % line, self.ask_command, line, True)

    def list_usage_lines(self):
        def list_options(command):
            return set(re.findall(r"(?m)^ +(?:-\w, )?--([a-z-]+)=", self.ask_command(command + " --help-all").text))

        parameters = list_parameters("cluster.usage")
        options = {name: parameters.get(name, {}) for name in sorted(list_options("usage") - list_options("ping"))}
        assert "by" in options, options
        return ["usage --csv --%s=%s" % each for each in self.list_values(options)]

    def list_values(self, parameters):
        """Yields each name and value to ask with. parameters maps names to schemas."""
        for name, parameter in parameters.items():
            parameter = schema.resolve(parameter)
            if any(name in names.split() for names in EXEMPT_PARAMETERS.values()):
                continue
            if name in self.samples:
                yield name, self.samples[name]
            elif parameter.get("type") == "boolean":
                yield from ((name, value) for value in (False, True))
            else:
                assert "enum" in parameter, "the parameter %s needs a sample value or an exemption" % name
                yield from ((name, value) for value in parameter["enum"])

    def list_requests(self, parameters):
        ids = [text.format(**self.samples) for text in ("{task}", "{array}", "{array}[*]", "{pipeline}/sum")]
        scope = {"scope": "all"} if "scope" in parameters else {}
        yield scope
        yield from ({"id": text} for text in ids if "id" in parameters)
        yield from ({"ids": [text]} for text in ids if "ids" in parameters)
        base = {"id": ids[0]} if "id" in parameters else scope
        yield from (base | {name: value} for name, value in self.list_values(parameters))
        if parameters.get("history", {}).get("type") == "integer":
            yield {"name": "load", "history": 400}

    def add_methods(self):
        """The server is read-only, so it refuses the methods that change something."""
        for path, operations in schema.SPEC["paths"].items():
            if re.fullmatch(r"/\w+\.\w+", path) and "post" in operations:
                if '"ReadOnly"' in self.ask_http(path, {}).text:
                    continue
                body = schema.resolve(operations["post"]["requestBody"]["content"]["application/json"]["schema"])
                for request in self.list_requests({} if path in EXEMPT_METHODS else body.get("properties", {})):
                    self.add("POST %s %s" % (path, json.dumps(request)), self.ask_http, path, request)

    def add_routes(self):
        for template, operations in schema.SPEC["paths"].items():
            if "get" not in operations or template in EXEMPT_ROUTES:
                continue
            path = template.format(id=self.samples["task"], queue="default", name="load", worker="w1")
            parameters = describe_parameters(operations["get"])
            paths = [path]
            for name, value in self.list_values(parameters):
                text = value if isinstance(value, str) else json.dumps(value)
                paths.append("%s?%s%s=%s" % (path, "scope=all&" * ("scope" in parameters), name, text))
            for each in paths:
                self.add("GET " + each, self.ask_http, each)

    def read_page(self):
        text, links = self.page.run(READ_PAGE)
        return Answer(0, text + "\n" + " ".join(map(urllib.parse.unquote, links)))

    def open_page(self, path):
        self.page.open(path, "Sign out")
        self.page.run(AWAIT_CALM)
        return self.read_page()

    def crawl(self):
        """Follows the links of the console to each view, and to each of its parameters. Returns answers by address."""
        first = FIRST_PAGES.format(**self.samples).split()
        pending, kinds, answers = list(first), set(), {}
        for path in pending:
            address = urllib.parse.urlsplit(path)
            names = frozenset(urllib.parse.parse_qs(address.query))
            view = address.path.split("/")[1]
            new = {(view, name) for name in names | {""}} - kinds
            if path in answers or view == "v1" or not (new or path in first):
                continue
            kinds |= new
            answers[path] = self.open_page(path)
            pending += self.page.run(READ_PAGE)[1]
        return answers
