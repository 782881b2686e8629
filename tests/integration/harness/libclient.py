# SPDX-License-Identifier: Apache-2.0
"""A client that calls the methods of libzkq through ctypes."""
import ctypes
import json
import os
import select

from harness import stories
from harness.stories import schema

OnItem = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_char_p)
OnReply = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p)


def library_path():
    return os.path.join(stories.OPTIONS.build, ".libs/libzkq.so")


def require_library(test):
    if not schema.jsonschema:
        test.skipTest("python3-jsonschema is missing")
    with open(library_path(), "rb") as library:
        if b"__asan_init" in library.read():
            test.skipTest("Python cannot load a library that was built with sanitizers")


class Options(ctypes.Structure):
    _fields_ = (
        [(name, ctypes.c_char_p) for name in ("hosts", "root", "auth", "auth_file", "config", "by")]
        + [(name, ctypes.c_int) for name in ("session_timeout_ms", "timeout_ms", "flags")]
        + [("unused", ctypes.c_void_p * 4), ("url", ctypes.c_char_p), ("rest", ctypes.c_void_p * 4)]
    )


class Client:
    """One handle. It adds the methods that have succeeded to test.called, and invalid objects to test.problems."""

    def __init__(self, test, cluster, root, auth="", url=None):
        self.test, self.handle = test, ctypes.c_void_p()
        self.library = ctypes.CDLL(library_path())
        options = Options(
            None if url else cluster.environment["ZKQ_ZK"].encode(),
            root.encode(),
            auth.encode(),
            config=b"/dev/null",
            by=b"anna@desk",
            timeout_ms=60000,
            url=url and url.encode(),
        )
        test.assertEqual(self.library.zkq_open(ctypes.byref(options), ctypes.byref(self.handle)), 0)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.library.zkq_close(self.handle)

    def __call__(self, method, /, error=None, until=None, **request):
        """Returns the reply with its items. until: the call is cancelled when this accepts an item."""
        if isinstance(until, str):  # a time, for the request
            request["until"], until = until, None
        items, replies, call = [], [], ctypes.c_void_p()
        on_item = OnItem(lambda _, text: items.append(json.loads(text)))
        on_reply = OnReply(lambda _, code, text: replies.append(json.loads(text)))
        self.library.zkq_call(
            self.handle, method.encode(), json.dumps(request).encode(), on_item, on_reply, None, ctypes.byref(call)
        )
        while not replies:
            if until and items and until(items[-1]):
                self.library.zkq_call_cancel(call)
            timeout = self.library.zkq_timeout(self.handle)
            select.select([self.library.zkq_fd(self.handle)], [], [], None if timeout < 0 else timeout / 1000)
            self.library.zkq_dispatch(self.handle)
        (reply,) = replies
        self.test.assertEqual(reply.get("error", {}).get("code"), "Cancelled" if until else error, (method, reply))
        self.test.problems += schema.problems(method, "request", request)
        self.test.problems += schema.problems(method, "error" if "error" in reply else "reply", reply)
        self.test.problems += [problem for item in items for problem in schema.problems(method, "item", item)]
        if not error:
            self.test.called.add(method)
        return dict(reply, items=items)
