# SPDX-License-Identifier: Apache-2.0
"""Uses openapi.json as a client would: to derive invalid requests, and to generate a client."""
import functools
import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest
import urllib.parse

from harness import stories
from harness.httpclient import serve, validator
from harness.stories import schema

resolve = schema.resolve
SELECTOR = {"$ref": "#/components/schemas/Selector"}
TASK = {"argv": ["true"], "hold": True}
# Valid values of the members that some operations need. A request is a valid one with exactly one mistake.
VALID = {
    "queue": "default",
    "name": "nightly",
    "worker": "w1",
    "workers": ["w1"],
    "attempt": 1,
    "tasks": [TASK],
    "task": TASK,
    "job": {"tasks": [TASK]},
    "times": "0 3 * * *",
    "max": 1,
    "signal": "USR1",
    "key": "x",
    "size": 1,
    "sha256": "0" * 64,
    "argv": ["true"],
}
OF_EVERY_TYPE = ("text", 7.5, True, ["text"], {"member": "text"})
# The integers without a maximum that always fit into 32 bits: codes, and the numbers of things that are in ZooKeeper at
# one time. Sizes, hashes, and counts that grow with time or with the history do not belong here.
SMALL_INTEGERS = """
MemberNumber attempt attempts_missing before behind blocked candidates changed claimed claims counts daemons_with_key
daemons_without_key delayed deleted dispatchers ended entries ephemerals errors existed exit failed_last_hour first
foreign_znodes free_slots gaps given_up held higher history history_files history_files_total in_other_queues inbox
index job_size kept last line lines lost lost_workers max max_fails max_priority max_running member members
missed_attempts mode not_failed notes occupied_port offset omitted oversized pending pid preemptible_tasks priority
queues refused repaired results retries running schedules schedules_overdue schedules_paused script_returns signal slots
special_count stages tasks total_weight try unchanged unfinished unrepaired unstarted upcoming v waiting warnings weight
workers workers_draining workers_lost znodes
""".split()

CLIENT = """
import createClient from "openapi-fetch";
import type { paths } from "./zkq.js";

declare const process: { argv: string[] };
const client = createClient<paths>({ baseUrl: process.argv[2], headers: { Authorization: `Bearer ${process.argv[3]}` } });

const submitted = await client.POST("/queues/{queue}/tasks", {
    params: { path: { queue: "default" }, query: { wait: "1m", env: ["A=1", "B=2"] }, header: { "Idempotency-Key": "k" } },
    body: { script: "#!/bin/sh\\ncat in; echo $A$B; exit 3\\n", files: { in: "hello\\n" } },
});
const path = { id: submitted.data!.id! };
const task = await client.GET("/tasks/{id}", { params: { path } });
const output = await client.GET("/tasks/{id}/output", { params: { path }, parseAs: "text" });
const page = await client.GET("/tasks", { params: { query: { state: ["failed", "done"], limit: 10 } } });
const cancel = await client.POST("/tasks/{id}/cancel", { params: { path }, body: { reason: "late" } });
const queues = await client.POST("/queue.list", { body: {} });
// @ts-expect-error: the generated types are precise enough to reject this
const invalid = await client.POST("/limit.set", { body: { name: "db", max: "three" } });
console.log(submitted.response.status, task.data?.exit, JSON.stringify(output.data), page.data?.items.length,
    cancel.error?.error.code, queues.data?.items?.[0].name, invalid.response.status);

function ok<T>(reply: { data?: T; error?: unknown }): T {
    if (reply.data === undefined) throw new Error(JSON.stringify(reply.error));
    return reply.data;
}

async function print(id: string, member = "") {
    ok(await client.POST("/task.wait", { body: { ids: [id] } }));
    const params = { path: { id: id + member } };
    console.log(ok(await client.GET("/tasks/{id}/output", { params, parseAs: "text" })).trim());
}

const job = ok(await client.POST("/job.submit", { body: { job: {
    start_at: "2020-01-01T10:00:00.123456+01:00",
    defaults: { env: { FAIL: "1" }, time_limit: "10m" },
    tasks: [{ label: "first", items: ["x"], argv: ["echo", "{}"], time_limit: null },
        { label: "output", after: ["first"], array: "1-2", shell: 'echo "member$FAIL" {}; test -z "$FAIL"' }],
} } }));
await print(job.id!, "/output[2]");
const changes = { env: { FAIL: null } };
const retry = ok(await client.POST("/task.retry", { body: { ids: [job.id!], changes, keep_results: true } }));
await print(retry.items![0].retried_as!, "/output[2]");

ok(await client.POST("/schedule.set", { body: { name: "job", times: "@yearly", job: { tasks: [{ argv: ["true"] }] } } }));
ok(await client.PUT("/queues/{queue}/schedules/{name}", {
    params: { path: { queue: "default", name: "task" } },
    body: { times: "@yearly", task: { script: "#!/bin/sh\\necho $WORD\\n" }, options: { retries: 1 } },
}));
await print(ok(await client.POST("/schedule.run", { body: { name: "task", env: { WORD: "scheduled" } } })).id!);
// @ts-expect-error: a task of a job has typed fields
await client.POST("/job.submit", { body: { job: { tasks: [{ argv: "true" }] } } });

const params = { path: { queue: "default" } };
const later = ok(await client.POST("/queues/{queue}/tasks", {
    params, body: { argv: ["echo", "updated"], start_at: "2099-01-01t10:00:00.123456789z" },
}));
ok(await client.POST("/task.update", { body: { ids: [later.id!], time_limit: "1h", start_at: "now" } }));
await print(later.id!);
const log = ok(await client.POST("/queues/{queue}/run", { params, body: { shell: "exit 4" }, parseAs: "text" }));
console.log(log.trim().split(": ").pop());
"""

# For each further generator: its command, and a program that submits a task with the client that it has generated.
GENERATORS = {
    "swagger-typescript-api@13": (
        "swagger-typescript-api generate --silent --path openapi.json --output swagger --name api.ts",
        """
import { Api } from "./swagger/api";
const id: string | undefined = (await new Api().queues.submitTasks("default", { argv: ["true"] })).data.id;
// @ts-expect-error: a member that several schemas share has its type
await new Api().taskList.taskList({ ids: 7 });
""",
    ),
    "openapi-typescript-codegen@0.31": (
        "openapi --input openapi.json --output codegen",
        """
import { DefaultService } from "./codegen";
await DefaultService.submitTasks("default", { argv: ["true"] });
""",
    ),
    "oazapfts@7": (
        "oazapfts openapi.json oazapfts.ts",
        """
import { submitTasks } from "./oazapfts";
await submitTasks("default", { argv: ["true"] });
""",
    ),
}


def served_operations():
    for path, operations in schema.SPEC["paths"].items():
        for verb, operation in operations.items():
            yield verb.upper(), path, operation


@functools.cache
def invalid_values(text):
    """Returns values that violate the schema in text: of other types, out of range, and with invalid elements."""
    one = resolve(json.loads(text))
    candidates = [*OF_EVERY_TYPE, "?", [], [[]], {"member": []}]
    candidates += [
        one[bound] + step for bound, step in (("minimum", -2), ("maximum", 1), ("exclusiveMinimum", 0)) if bound in one
    ]
    candidates += ["x" * (one["maxLength"] + 1)] if "maxLength" in one else []
    check = validator(one)
    invalid = [value for value in candidates if not check.is_valid(value)]
    return invalid if stories.OPTIONS.all else invalid[:1] + invalid[1:][-1:]


def invalid_bodies(one, task_id):
    """Yields each invalid body with the member that its error should name."""
    one = resolve(resolve(one).get("anyOf", [one])[0])
    values = dict(VALID, id=task_id, ids=[task_id], path="/plain")
    valid = {name: values[name] for name in {*one.get("required", ()), "ids", "argv"} if name in one["properties"]}
    if "times" in one["properties"]:
        valid.update(times=VALID["times"], task={"argv": ["true"]})
    yield from ((value, "") for value in ("[]", "7", "{"))
    if one.get("additionalProperties") is False:
        yield dict(valid, unknown_member=1), "unknown_member"
    for name in one.get("required", ()):
        yield {key: value for key, value in valid.items() if key != name}, name
    for name, member in one["properties"].items():
        has_fields = resolve(member).get("additionalProperties") is False
        for value in invalid_values(json.dumps(member)):
            if has_fields and isinstance(value, dict):  # the mistake is its unknown field
                yield dict(valid, **{name: valid.get(name, {}) | value}), "member"
            else:
                yield dict(valid, **{name: value}), name


def invalid_queries(operation):
    yield "unknown_parameter=1", "unknown_parameter"
    for parameter in map(resolve, operation.get("parameters", ())):
        one = parameter["schema"]
        values = ["%ff"] + ["nonsense"] * bool(
            one["type"] not in ("string", "array") or {"format", "enum"} & set(one) or "x-pairs" in parameter
        )
        values += [one[bound] + step for bound, step in (("minimum", -1), ("maximum", 1)) if bound in one]
        if parameter["in"] == "query":
            yield from (("%s=%s" % (parameter["name"], value), parameter["name"]) for value in values)


def references_in(value):
    if isinstance(value, dict) and "$ref" in value:
        yield value
    for member in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from references_in(member)


def published_objects(value, seen):
    """Yields the JSON objects that a client reaches from a part of openapi.json. It does not read extensions."""
    if isinstance(value, list):
        for member in value:
            yield from published_objects(member, seen)
    elif isinstance(value, dict) and id(value) not in seen:
        seen.add(id(value))
        yield value
        yield from published_objects([resolve(value, schema.PUBLISHED)], seen)
        yield from published_objects([member for key, member in value.items() if not key.startswith("x-")], seen)


def typed_schemas(value, name=None):
    """Yields each schema in a part of openapi.json with its types, and with the name of its member or parameter."""
    if isinstance(value, list):
        for member in value:
            yield from typed_schemas(member, name)
    elif isinstance(value, dict):
        if isinstance(value.get("type"), (str, list)):
            yield name, {value["type"]} if isinstance(value["type"], str) else set(value["type"]), value
        for key, member in value.items():
            if key in ("properties", "schemas"):
                for child_name, child in member.items():
                    yield from typed_schemas(child, child_name)
            elif key != "x-pairs":
                yield from typed_schemas(member, value["name"] if "in" in value else name)


class Spec(unittest.TestCase):
    maxDiff = None

    def test_document(self):
        for spec in schema.SPEC, schema.PUBLISHED:
            for reference in references_in(spec):
                self.assertTrue(resolve(reference, spec))
        names = [operation["operationId"] for _, _, operation in served_operations()]
        self.assertEqual(len(names), len(set(names)))
        with open(schema.SOURCE + "/src/web/routes.c", encoding="utf-8") as file:
            routes = set(re.findall(r'{ "([A-Z]+)", API "(/[^{][^"]*)"', file.read()))
        with open(schema.SOURCE + "/man/zkq-http.7.md", encoding="utf-8") as file:
            manual = set(re.findall(r"\w+", file.read()))
        for verb, path, operation in served_operations():
            parameters = list(map(resolve, operation.get("parameters", ())))
            self.assertEqual(re.findall(r"{(\w+)}", path), [one["name"] for one in parameters if one["in"] == "path"])
            self.assertLessEqual({one["name"] for one in parameters if one["in"] == "query"}, manual)
            if "." not in operation["operationId"]:
                routes.remove((verb, path))
        self.assertEqual(routes, set())

    def test_references_name_whole_components(self):
        """Generators mistranslate a reference to a part of a schema. Give that part a component of its own."""
        for reference in references_in(schema.PUBLISHED):
            self.assertRegex(reference["$ref"], r"^#/components/\w+/\w+$")

    def test_component_names_are_distinct(self):
        """Generators put all kinds of components into one namespace, and convert task_name to TaskName."""
        names = [name.lower().replace("_", "") for kind in schema.PUBLISHED["components"].values() for name in kind]
        self.assertEqual([name for name in names if names.count(name) > 1], [])

    def test_console_is_not_mentioned(self):
        names = [re.escape(name) for name in set(schema.OPERATIONS) - set(schema.methods_of(schema.PUBLISHED))]
        self.assertTrue(names)
        for pattern in "README", "NEWS", "include/*.h", "man/zkq*", "src/lib/api/openapi.json", "src/python/zkq/*.py":
            for path in pathlib.Path(schema.SOURCE).glob(pattern):
                self.assertEqual(re.findall("|".join(names), path.read_text("utf-8")), [], path)

    def test_replies_can_grow(self):
        operations = [one for path in schema.PUBLISHED["paths"].values() for one in path.values()]
        operations += schema.PUBLISHED["x-library-methods"].values()
        states = resolve(resolve(SELECTOR)["properties"]["states"])["items"]["enum"]
        for one in published_objects([operation["responses"] for operation in operations], set()):
            self.assertIsNot(one.get("additionalProperties"), False, one)
            self.assertNotIn("oneOf", one)  # a new member could make two alternatives match
            self.assertEqual(one.get("enum", states), states, "use x-extensible-enum")

    def test_requests_are_strict(self):
        for name, operation in schema.methods_of(schema.PUBLISHED).items():
            self.assertIs(
                operation["requestBody"]["content"]["application/json"]["schema"]["additionalProperties"], False, name
            )
            for one in published_objects(operation["requestBody"], set()):
                self.assertNotIn("x-extensible-enum", one, name)

    def test_objects_have_members(self):
        """Generators turn an object without any of these keywords into a type that must be empty."""
        for one in published_objects(schema.PUBLISHED["paths"], set()):
            if "object" in one.get("type", ()):
                self.assertTrue({"properties", "additionalProperties", "$ref"} & set(one), one)

    def test_numbers_declare_their_width(self):
        """Without a format, generators use 32 bits, for an integer in Java and Go, and for a real number in Go."""
        small = set()
        for name, types, one in typed_schemas(schema.PUBLISHED):
            if types - {"null"} == {"number"}:
                self.assertEqual(one.get("format"), "double", name)
            elif types - {"null"} == {"integer"} and one.get("format") != "int64":
                self.assertLess(one.get("maximum", 0), 2**31, name)
                # "size" is also the number of a job's members.
                if "maximum" not in one and not (name == "size" and "members" in one.get("description", "")):
                    small.add(name)
        self.assertEqual(small, set(SMALL_INTEGERS), 'add "format": "int64", or a maximum')

    def test_unset_members_are_not_sent_as_null(self):
        """In a task, null removes the value of a weaker layer. oapi-codegen sends it unless a member has this mark."""
        bodies = [one.get("requestBody") for path in schema.PUBLISHED["paths"].values() for one in path.values()]
        nullable = [
            (name, member)
            for one in published_objects(bodies, set())
            for name, member in one.get("properties", {}).items()
            if "null" in resolve(member).get("type", ())
        ]
        self.assertIn("env", dict(nullable))
        self.assertEqual([name for name, member in nullable if member.get("x-omitempty") is not True], [])

    def test_omitted_bodies(self):
        """A body is marked as required exactly if the server refuses a request without one. null is no body."""
        with serve(workers=0) as (_, web):
            web("POST", "/v1/schedule.set", {"name": "nightly", "times": "@yearly", "task": {"noop": True}})
            for verb, template, operation in served_operations():
                body = resolve(operation.get("requestBody", {}))
                is_published = verb.lower() in schema.PUBLISHED["paths"].get(template, ())
                # security/test_self_service.py tests /start, which needs a users file.
                if "application/json" not in body.get("content", ()) or not is_published or "/start" in template:
                    continue
                for content in None, "null":
                    task_id = web.submit(TASK)["id"] if "{id}" in template else None
                    path = "/v1" + template.format(id=task_id, queue="default", name="nightly", worker="w1")
                    response = web(verb, path, content, None)
                    self.assertEqual(
                        response.status == 400, body.get("required", False), (path, content, response.body[:200])
                    )

    def test_empty_list_of_states_selects_nothing(self):
        with serve(workers=0) as (_, web):
            task_id = web.submit(TASK)["id"]
            self.assertEqual(web("POST", "/v1/task.cancel", {"ids": [task_id], "states": []})["items"], [])
            self.assertEqual(web("GET", "/v1/tasks/" + task_id)["state"], "held")

    def test_member_in_a_path(self):
        with serve() as (cluster, web):
            job = web.submit({"tasks": [{"label": "output", "array": "1-2", "argv": ["echo", "{}"]}]})["id"]
            cluster.result(job)
            path = "/v1/tasks/" + urllib.parse.quote(job + "/output[2]", safe="")
            self.assertEqual(web("GET", path)["state"], "done")
            self.assertEqual(web("GET", path + "/output").body, b"2\n")

    def test_exactly_the_paths_are_served(self):
        """The server looks for the route before it checks the key. test_document compares the table of routes."""
        with serve(workers=0) as (_, web):
            for template, operations in schema.SPEC["paths"].items():
                for verb in "GET", "POST", "PUT", "DELETE":
                    status = web(verb, "/v1" + re.sub(r"{\w+}", "a", template), status=None, token=None).status
                    self.assertIn(status, (200, 400, 401) if verb.lower() in operations else (405,), (verb, template))
            for method in *schema.SPEC["x-library-methods"], "task.unknown":
                web("POST", "/v1/" + method, status=404)

    def test_resources_take_the_members_of_their_methods(self):
        with open(schema.SOURCE + "/src/web/routes.c", encoding="utf-8") as file:
            routes = re.findall(r'{ "(POST|PUT)", API "(.*)", serve_(?:call|action), .method = "(.*)"', file.read())
        self.assertTrue(routes)
        for verb, path, method in routes:
            own = schema.SPEC["paths"][path][verb.lower()]["requestBody"]["content"]["application/json"]["schema"][
                "properties"
            ]
            members = schema.schema_of(method, "request")["properties"]
            self.assertEqual(own, {name: members[name] for name in own}, path)
            self.assertLessEqual(
                set(members) - set(own), {"dry_run", "workers", *resolve(SELECTOR)["properties"]}, path
            )

    @stories.sanitized
    def test_invalid_requests(self):
        with serve(workers=0) as (cluster, web):
            task_id, problems, count = web.submit(TASK)["id"], [], 0
            web(
                "POST",
                "/v1/schedule.set",
                {"name": "nightly", "times": "@yearly", "task": {"noop": True}, "paused": True},
            )
            for verb, template, operation in served_operations():
                if "security" in operation:  # these need no key, and test_access.py tests them
                    continue
                if template.startswith("/start"):  # these need a users file; see security/test_self_service.py
                    continue
                path = "/v1" + template.format(
                    id=task_id, queue="default", name="nightly", worker="w1", sha256="0" * 64, method="task.list"
                )
                body = resolve(operation.get("requestBody", {})).get("content", {}).get("application/json")
                requests = [
                    (path + "?" + query, TASK if path.endswith(("default/tasks", "/run")) else None, name)
                    for query, name in invalid_queries(operation)
                ]
                requests += [(path, *one) for one in (invalid_bodies(body["schema"], task_id) if body else ())]
                web(verb, path, status=401, token=None)
                for url, content, name in requests:
                    response = web(verb, url, content, None)
                    # Messages name an element of a list, or a field of a task, by a shorter word.
                    if response.status != 400 or name[:4].rstrip("s") not in response["error"]["message"]:
                        problems.append(
                            (verb, urllib.parse.unquote(url), content, response.status, response.body[-200:])
                        )
                count += len(requests)
            print("  %d invalid requests" % count)
            self.assertEqual(problems, [])
            self.assertEqual(len(cluster.live()), 1)


@unittest.skipUnless(shutil.which("npm"), "npm is missing")
class Generators(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.directory / "package.json").write_text('{"type": "module"}')
        shutil.copy(schema.SOURCE + "/src/lib/api/openapi.json", self.directory)

    def run_command(self, *command):
        return subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=900, check=False)

    def install(self, *packages):
        done = self.run_command("npm", "install", "--no-audit", "--ignore-scripts", "typescript@5", *packages)
        if done.returncode != 0:
            self.skipTest("npm cannot install the generators: " + done.stderr[-200:])

    def check(self, *command):
        done = self.run_command(*command)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    @stories.slow
    def test_generated_client(self):
        self.install("openapi-typescript@7", "openapi-fetch@0.14")
        (self.directory / "client.ts").write_text(CLIENT)
        self.check("node_modules/.bin/openapi-typescript", "openapi.json", "--output", "zkq.ts")
        self.check("node_modules/.bin/tsc", "--strict", "--target", "es2022", "--module", "nodenext", "client.ts")
        with serve() as (_, web):
            self.assertEqual(
                self.check("node", "client.js", web.url + "/v1", web.token).splitlines(),
                [
                    '201 3 "hello\\n12\\n" 1 Ended default 400',
                    "member1 2",
                    "member 2",
                    "scheduled",
                    "updated",
                    "failed, exit code 4",
                ],
            )

    @stories.slow
    def test_clients_of_other_generators_compile(self):
        self.install(*GENERATORS, "@oazapfts/runtime@1")
        programs = []
        for command, program in GENERATORS.values():
            self.check(*("node_modules/.bin/" + command).split())
            programs.append("program%d.ts" % len(programs))
            (self.directory / programs[-1]).write_text(program)
        # This generator turns off the compiler's checks for its own output.
        client = self.directory / "swagger/api.ts"
        client.write_text(client.read_text("utf-8").replace("// @ts-nocheck", ""), "utf-8")
        options = "--noEmit --strict --target es2022 --module esnext --moduleResolution bundler"
        self.check("node_modules/.bin/tsc", *options.split(), *programs)
