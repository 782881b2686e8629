# SPDX-License-Identifier: Apache-2.0
"""Asks every reader the same questions before and after retention has moved the results to the history.

The second answer must have the status and all facts of the first. Where the contract in zkq-history(7) allows it, it
may instead say that it has left out the history, and following its advice must then give the first answer.
"""
import collections
import contextlib
import json
import re
import time
import unittest

from harness import browser, stories, userdir
from harness.httpclient import Web
from harness.stories import Cluster
from store.readers import Readers
from store.test_history_search import day

DEADLINE_S = 200
PIPELINE = {
    "name": "etl",
    "stages": {
        "extract": {"shell": "echo OUT-extract | tee raw", "return": "raw"},
        "sum": {"receive": "extract", "shell": "echo OUT-sum | tee out", "return": "out"},
    },
}
STORED_JOB = {"at": "never", "parameters": {"ORDER": {"pattern": "[0-9]+"}}, "shell": "echo OUT-refund$ORDER"}
# Ids, the output of the tasks, and the words of --outcome.
FACT = re.compile(r"(?m)(?:default|gpu)\.\d+\.[a-z0-9]{12}(?:_\d+)?|OUT-[a-z]+[-\d]*(?![a-z{$])|^(?:success|failed)$")
TOTAL = re.compile(r'(?m)^.*?,\d+,\d+(?=,)|"(?:tasks|failures)": ?\d+')
OMISSION = re.compile(r'history was left out|only in the history|"history_omitted": ?true')
# The questions that must be answered in full, and those for which no option searches the history.
MUST_SEARCH = re.compile(
    r"console |zkq usage|zkq (?!retry).*(--history|--since|backup| load|@)|zkq (?!retry|wait).*(--until|--schedule)"
)
CANNOT_SEARCH = re.compile(r"zkq retry|.*{prefix}|POST /failure.list")


def list_facts(title, answer):
    return set((TOTAL if "usage" in title else FACT).findall(answer.text))


def find_difference(title, before, after):
    """Returns what the second answer lacks, or None."""
    if re.match("console /(task|job)/", title) and "the history of its queue" in after.text:
        if re.search("(?m)^Retry$|zkq retry", after.text):
            return "the page of a record offers a retry"
    if before.status != after.status:
        return "status %d instead of %d" % (after.status, before.status)
    missing = list_facts(title, before) - list_facts(title, after)
    return "lacks " + " ".join(sorted(missing)[:3]) if missing else None


class BeforeAndAfter(unittest.TestCase):
    def setUp(self):
        browser.skip_unless_installed()
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.cluster = self.stack.enter_context(Cluster(own_server=True))
        self.dispatcher = self.cluster.dispatcher("d1")
        self.cluster.worker("w1", 4, queues="default,gpu")
        self.cluster.ready(1).store()
        self.client = userdir.Client(self.cluster, "desk")
        self.zkq = self.client.zkq
        self.zkq("queue", "set", "default", "--keep-history=400d")
        self.zkq("queue", "create", "gpu", "--keep-history=400d")
        self.ids = {}

    def submit(self, key, *arguments):
        self.ids[key] = self.zkq("submit", "--wait", *arguments, code=None).stdout.split()[0]

    def run_work(self):
        self.client.write("etl.yaml", json.dumps(PIPELINE))
        self.submit("task", "--name=report", "--return=sum", "--shell", "echo OUT-report | tee sum $ZKQ_RESULT_FILE")
        self.submit("failure", "--name=broken", "--retries=1", "--retry-delay=0", "--shell", "echo OUT-broken; exit 3")
        self.submit("other", "--queue=gpu", "--name=train", "echo", "OUT-train")
        self.submit("retried", "--name=fixed", "--shell", 'echo OUT-fixed; test -n "$GOOD"')
        self.zkq("retry", "--wait", "--env=GOOD=1", self.ids["retried"])
        self.submit("array", "--array=1-4", "--return=p{}", "--shell", "echo OUT-part{} | tee p{}; test {} != 3")
        self.submit("pipeline", "etl.yaml")
        script = "echo OUT-load$ZKQ_DATE | tee day; test $ZKQ_DATE != " + day(4)
        for name, *definition in ("load", "--return=day", "--shell", script), ("sales", "etl.yaml"):
            self.zkq("cron", "set", name, "--at=02:30", "--tz=UTC", *definition)
            self.zkq("cron", "pause", name)
            self.zkq("cron", "run", "--wait", "--date=%s..%s" % (day(5), day(2)), name, code=None)
        self.client.write("jobs.yaml", json.dumps({"schedules": {"refund": STORED_JOB}}))
        self.zkq("cron", "apply", "jobs.yaml")
        for order in "1", "2":
            started = self.zkq("cron", "run", "--wait", "-eORDER=" + order, "refund")
            self.ids["order" + order] = started.stdout.split()[0]
        # Open failures would stay in ZooKeeper for 30 days. The next one does, and hides the later success.
        self.zkq("dismiss", self.ids["failure"], self.ids["array"], "load@" + day(4))
        self.zkq("submit", "--wait", "--name=backup", "--shell", "echo OUT-stale; exit 1", code=1)
        self.submit("latest", "--name=backup", "echo", "OUT-latest")

    def list_samples(self):
        """Returns the ids of the work, and a value for each option and parameter that selects tasks."""
        failure = json.loads(self.zkq("show", "--json", self.ids["failure"]).stdout)["items"][0]
        return self.ids | {
            "count": 5,
            "day": day(3),
            "error": failure["error_hash"],
            "failed_day": day(4),
            "id_prefix": "gpu.",
            "limit": 5,
            "name": "report",
            "period_seconds": 3600,
            "prefix": self.ids["task"].split(".")[2][:8],
            "queue": "gpu",
            "schedule": "load",
            "since": day(1) + "T00:00:00Z",
            "state": "done",
            "states": ["done"],
            "submitter": failure["submitter"],
            "until": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1)),
            "user": failure["submitter"],
            "worker": "w1",
        }

    def await_removal(self):
        paths = list(map(self.cluster.result_path, self.ids.values()))
        self.cluster.wait(lambda: not any(map(self.cluster.client.exists, paths)), DEADLINE_S, "the results leave")

    def expire(self):
        """Restores the time limit afterwards, because it also applies to output and files."""
        for queue in "default", "gpu":
            self.zkq("queue", "set", queue, "--keep=1m")
        self.await_removal()
        for queue in "default", "gpu":
            self.zkq("queue", "set", queue, "--keep=7d")

    def displace(self):
        """Waiting tasks of another queue fill the memory for a while."""
        self.zkq("queue", "create", "ballast")
        self.cluster.submit_many([{"shell": "#%d" % i + "." * 20000} for i in range(100)], "--queue=ballast")
        self.dispatcher.terminate()
        small = self.cluster.dispatcher("d2", extra=["--tree-memory=1M"])
        self.await_removal()
        small.terminate()
        self.cluster.dispatcher("d3")
        self.cluster.ready(1)
        self.zkq("queue", "remove", "--force", "ballast")

    def evaluate(self, title, before, ask):
        """Returns "same" or "explained", or else what is wrong."""
        after = ask()
        difference = find_difference(title, before, after)
        if not difference:
            return "same"
        if MUST_SEARCH.match(title) or not OMISSION.search(after.text):
            return "%s: %s" % (difference, " ".join(after.text.split())[:300])
        if not CANNOT_SEARCH.match(title) and (difference := find_difference(title, before, ask(history=True))):
            return "with the history: " + difference
        return "explained"

    def compare(self, remove_results):
        self.run_work()
        web, page = Web(self.cluster), self.stack.enter_context(browser.Browser())
        page.sign_in("%s/#key=%s" % (web.url, web.link_key))
        readers = Readers(self.cluster, web, page, self.list_samples())
        answers = {title: ask() for title, ask in readers.questions.items()}
        pages = readers.crawl()
        remove_results()

        verdicts = {title: self.evaluate(title, answers[title], ask) for title, ask in readers.questions.items()}
        for path, before in pages.items():
            title = "console " + path
            readers.open_page(path)
            with contextlib.suppress(TimeoutError):  # parts of a page load later
                page.wait(lambda: not find_difference(title, before, readers.read_page()), title, 3)
            verdicts[title] = self.evaluate(title, before, readers.read_page)
        wrong = ["%s: %s" % each for each in verdicts.items() if each[1] not in ("same", "explained")]
        self.assertEqual(len(wrong), 0, "\n" + "\n".join(wrong))
        print(sorted(collections.Counter((title.split()[0], verdict) for title, verdict in verdicts.items()).items()))

    @stories.slow
    def test_expired_results(self):
        self.compare(self.expire)

    @stories.slow
    def test_displaced_results(self):
        # Results may always use a tenth of the memory, so those of each queue must exceed that. The leader estimates
        # their size from a few samples, which could miss large single tasks, but it samples each job separately.
        for queue in "default", "gpu":
            self.zkq("run", "--queue=" + queue, "--array=1-32", "--shell", "printf %4000s x >$ZKQ_RESULT_FILE")
        self.compare(self.displace)
