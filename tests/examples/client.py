#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Uses libzkq from Python: submits a command, follows its output, waits for its result and lists the schedules."""
import ctypes, json, select, sys

lib = ctypes.CDLL("libzkq.so.0")
lib.zkq_last_error.restype = ctypes.c_char_p
OnItem = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_char_p)
OnReply = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p)
handle = ctypes.c_void_p()
if lib.zkq_open(None, ctypes.byref(handle)):
    sys.exit(lib.zkq_last_error().decode())


def call(method, on_item=None, **request):
    replies = []
    item = OnItem(lambda _, text: on_item(json.loads(text))) if on_item else None
    reply = OnReply(lambda _, error, text: replies.append(json.loads(text)))
    lib.zkq_call(handle, method.encode(), json.dumps(request).encode(), item, reply, None, None)
    while not replies:
        timeout = lib.zkq_timeout(handle)
        select.select([lib.zkq_fd(handle)], [], [], None if timeout < 0 else timeout / 1000)
        lib.zkq_dispatch(handle)
    return sys.exit(replies[0]["error"]["message"]) if "error" in replies[0] else replies[0].get("items")


task = call("task.submit", tasks=[{"argv": sys.argv[1:]}])[0]["id"]
call("task.output", lambda piece: print(piece.get("data", ""), end=""), id=task, follow=True)
print(task, call("task.wait", ids=[task])[0]["state"])
print("schedules:", *(schedule["name"] for schedule in call("schedule.list")))
lib.zkq_close(handle)
