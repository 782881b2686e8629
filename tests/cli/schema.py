# SPDX-License-Identifier: Apache-2.0
"""Validates requests, items and replies against openapi.json and console.json, with the jsonschema package."""
import functools
import json
import os

try:
    import jsonschema
except ImportError:  # "make check" must work without it. tests/integration/library/test_methods.py is then skipped.
    jsonschema = None

SOURCE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def load(name):
    with open(SOURCE + "/src/lib/api/" + name, encoding="utf-8") as file:
        return json.load(file)


def merged(base, additions):
    if isinstance(base, list):
        return base + additions
    return base | {key: merged(base[key], value) if key in base else value for key, value in additions.items()}


def closed(value):
    """Returns a copy of a part of the spec that allows only the members and values that it describes."""
    if isinstance(value, list):
        return list(map(closed, value))
    if not isinstance(value, dict):
        return value
    copy = {"enum" if key == "x-extensible-enum" else key: closed(member) for key, member in value.items()}
    if "properties" in copy and "type" in copy:
        copy.setdefault("additionalProperties", False)
    return copy.get("x-schema", copy)


def methods_of(spec):
    served = {name[1:]: path["post"] for name, path in spec["paths"].items() if "." in name and "post" in path}
    return served | spec["x-library-methods"]


PUBLISHED = load("openapi.json")
# Replies may grow in later versions, but this version must not send anything that is not described.
SPEC = closed(merged(PUBLISHED, load("console.json")))
OPERATIONS = methods_of(SPEC)
ERROR = {"$ref": "#/components/schemas/ErrorReply"}
# Output that commands produce without a method.
COMMAND_SCHEMAS = (
    "zkq.config/1",
    "zkq.cron.apply/1",
    "zkq.cron.pause/1",
    "zkq.cron.resume/1",
    "zkq.cron.yaml/1",
    "zkq.token/1",
)


def resolve(value, spec=SPEC):
    """Returns what value refers to, or value itself."""
    while "$ref" in value:
        value = functools.reduce(dict.get, value["$ref"].split("/")[1:], spec)
    return value


def schema_of(method, part):
    """part is "request", "reply", "item" or "error"."""
    if part == "error":
        return ERROR
    operation = OPERATIONS[method]
    holder = operation["requestBody"] if part == "request" else operation["responses"]["200"]
    schema = holder["content"]["application/json"]["schema"]
    schema = resolve(schema)
    return schema["properties"]["items"]["items"] if part == "item" else schema


@functools.cache
def validator(method, part):
    return jsonschema.Draft202012Validator(dict(schema_of(method, part), components=SPEC["components"]))


def problems(method, part, value):
    """Returns a list of messages, which is empty if the value is valid."""
    errors = [jsonschema.exceptions.best_match([error]) for error in validator(method, part).iter_errors(value)]
    return [
        "%s of %s: %s: %.300s" % (part, method, "/".join(map(str, error.absolute_path)), error.message)
        for error in errors
    ]


def line_problems(value):
    name = value["schema"]
    method = name.removeprefix("zkq.").removesuffix("/1").removesuffix(".item")
    if name in COMMAND_SCHEMAS:
        return []
    if name == "zkq.error/1":
        return problems(None, "error", value)
    if method not in OPERATIONS:
        return ["unknown schema " + name]
    if not name.endswith(".item/1"):
        return problems(method, "reply", value)
    return problems(method, "item", {key: member for key, member in value.items() if key != "schema"})


def output_problems(output):
    """Validates the lines of a command's output that are replies or items. Very long lines would take too long."""
    lines = output.split("\n") if jsonschema else ()
    return [
        problem
        for line in lines
        if line.startswith('{"schema":"zkq.') and len(line) <= 100000
        for problem in line_problems(json.loads(line))
    ]
