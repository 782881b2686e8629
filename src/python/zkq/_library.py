# SPDX-License-Identifier: Apache-2.0
"""The transport over libzkq.

A handle may be used by only one thread at a time, so each has a thread of its own, to which the other threads post
their work. Python raises KeyboardInterrupt only in the main thread, and therefore never inside a callback of libzkq.
"""
from __future__ import annotations

import collections
import contextlib
import ctypes
import functools
import json
import os
import select
import shutil
import socket
import threading
from ctypes import CFUNCTYPE, POINTER, byref, c_char_p, c_int, c_size_t, c_void_p
from typing import Callable

from ._errors import ConfigError, Json, make_error
from ._transport import BLOCK_BYTES, Call

SONAME = "libzkq.so.0"
PROBE_SERVERS = 2  # ZKQ_PROBE_SERVERS of zkq.h

_ItemFunction = CFUNCTYPE(None, c_void_p, c_char_p)
_ReplyFunction = CFUNCTYPE(None, c_void_p, c_int, c_char_p)
_JsonItemFunction = CFUNCTYPE(None, c_void_p, c_void_p)
_JsonReplyFunction = CFUNCTYPE(None, c_void_p, c_int, c_void_p)


class _Options(ctypes.Structure):
    """struct zkq_options."""

    _fields_ = [
        ("hosts", c_char_p),
        ("root", c_char_p),
        ("auth", c_char_p),
        ("auth_file", c_char_p),
        ("config", c_char_p),
        ("by", c_char_p),
        ("session_timeout_ms", c_int),
        ("timeout_ms", c_int),
        ("flags", c_int),
        ("on_open_tree", c_void_p),
        ("reserved", c_void_p * 8),
    ]


def _find_library() -> str:
    """Prefer the library that belongs to the zkq command in PATH, which may be in a build tree or a private prefix."""
    command = shutil.which("zkq")
    places = [(command, ".libs"), (command, "../lib")] if command else []
    # The binary archive has this package in lib/python/zkq.
    if os.path.realpath(__file__).endswith("/lib/python/zkq/_library.py"):
        places.insert(0, (__file__, "../.."))
    for origin, place in places:
        path = os.path.join(os.path.dirname(os.path.realpath(origin)), place, SONAME)
        if os.path.exists(path):
            return path
    return SONAME


@functools.lru_cache(maxsize=None)
def _load_library() -> ctypes.CDLL:
    try:
        library = ctypes.CDLL(os.environ.get("ZKQ_LIBRARY") or _find_library())
    except OSError as error:
        raise ConfigError(
            f"cannot load libzkq ({error}); install zkq and add it to PATH, set ZKQ_LIBRARY, or connect through "
            "zkq web with only ZKQ_URL and ZKQ_AUTH"
        ) from None
    for name, result, arguments in (
        ("zkq_open", c_int, [POINTER(_Options), POINTER(c_void_p)]),
        ("zkq_close", None, [c_void_p]),
        ("zkq_fd", c_int, [c_void_p]),
        ("zkq_timeout", c_int, [c_void_p]),
        ("zkq_dispatch", None, [c_void_p]),
        ("zkq_call", c_int, [c_void_p, c_char_p, c_char_p, _ItemFunction, _ReplyFunction, c_void_p, POINTER(c_void_p)]),
        ("zkq_call_json", c_int, [c_void_p, c_char_p, c_void_p, c_void_p, c_void_p, c_void_p, POINTER(c_void_p)]),
        ("zkq_call_cancel", None, [c_void_p]),
        ("zkq_call_pause", None, [c_void_p, c_int]),
        ("zkq_error_code", c_char_p, [c_int]),
        ("zkq_strerror", c_char_p, [c_int]),
        ("zkq_last_error", c_char_p, []),
        # These are functions of Jansson, to which libzkq is linked.
        ("json_dumpb", c_size_t, [c_void_p, c_char_p, c_size_t, c_size_t]),
        ("json_loads", c_void_p, [c_char_p, c_size_t, c_void_p]),
        ("json_object_get", c_void_p, [c_void_p, c_char_p]),
        ("json_object_set_new", c_int, [c_void_p, c_char_p, c_void_p]),
        ("json_string_length", c_size_t, [c_void_p]),
        ("json_integer_value", ctypes.c_longlong, [c_void_p]),
        ("json_string_value", c_void_p, [c_void_p]),
        ("json_stringn_nocheck", c_void_p, [c_char_p, c_size_t]),
    ):
        function = getattr(library, name)
        function.restype, function.argtypes = result, arguments
    return library


def has_library() -> bool:
    """Return whether libzkq can be loaded."""
    try:
        _load_library()
    except ConfigError:
        return False
    return True


class _LibraryCall(Call):
    def __init__(self, transport: LibraryTransport, method: str, request: Json) -> None:
        super().__init__(method, request)
        self._transport = transport
        self.pointer = c_void_p()  # NULL, which libzkq ignores, unless the call is running
        self.block = bytearray()  # of task.files, not delivered yet

    def deliver_block(self) -> None:
        if self.block:
            self.put({"stream": "files", "data": self.block})
            self.block = bytearray()

    def set_paused(self, paused: bool) -> None:
        self._transport.post(lambda: _load_library().zkq_call_pause(self.pointer, paused))

    def abort(self) -> None:
        self._transport.post(lambda: _load_library().zkq_call_cancel(self.pointer))


class LibraryTransport:
    """A handle of libzkq. settings are the string members of struct zkq_options."""

    def __init__(self, settings: dict[str, str | os.PathLike[str]], timeout: float | None) -> None:
        self._library = library = _load_library()
        self._handle = c_void_p()
        options = _Options(**{name: os.fsencode(value) for name, value in settings.items()}, flags=PROBE_SERVERS)
        options.timeout_ms = 0 if timeout is None else max(1, round(timeout * 1000))
        error = library.zkq_open(byref(options), byref(self._handle))
        if error:
            message = library.zkq_last_error().decode(errors="replace")
            raise make_error({"code": library.zkq_error_code(error).decode(), "message": message})
        self._calls: dict[int, _LibraryCall] = {}
        self._work: collections.deque[Callable[[], object]] = collections.deque()
        self._closed = False
        self._text_callbacks = _ItemFunction(self._deliver_item), _ReplyFunction(self._deliver_reply)
        self._json_callbacks = _JsonItemFunction(self._deliver_bytes), _JsonReplyFunction(self._deliver_json_reply)
        self._wake_reader, self._wake_writer = socket.socketpair()
        self._wake_writer.setblocking(False)
        self._thread = threading.Thread(target=self._run, name="zkq-library", daemon=True)
        self._thread.start()

    def start(self, method: str, request: Json) -> Call:
        call = _LibraryCall(self, method, request)
        self.post(lambda: self._begin(call))
        if self._closed:  # the thread may have ended before it saw the call
            call.fail("Cancelled", "the client is closed")
        return call

    def start_wait(self, ids: list[str]) -> Call:
        return self.start("task.wait", {"ids": ids, "literal_ids": True})

    def close(self) -> None:
        self._closed = True
        self.post(lambda: None)
        # The garbage collector can close a client on any thread.
        if threading.current_thread() is not self._thread:
            self._thread.join()

    def post(self, work: Callable[[], object]) -> None:
        """Run a function on the thread of the handle."""
        self._work.append(work)
        with contextlib.suppress(OSError):  # a full socket wakes the thread too, and a closed one has no thread
            self._wake_writer.send(b"!")

    def _run(self) -> None:
        poller = select.poll()
        poller.register(self._library.zkq_fd(self._handle), select.POLLIN)
        poller.register(self._wake_reader, select.POLLIN)
        while not self._closed:
            if self._wake_reader.fileno() in dict(poller.poll(self._library.zkq_timeout(self._handle))):
                self._wake_reader.recv(4096)
            self._do_work()
            self._library.zkq_dispatch(self._handle)
        self._do_work()
        self._library.zkq_close(self._handle)
        self._wake_writer.close()
        self._wake_reader.close()

    def _do_work(self) -> None:
        while self._work:
            self._work.popleft()()

    def _begin(self, call: _LibraryCall) -> None:
        library, method, context = self._library, call.method.encode(), (id(call), byref(call.pointer))
        if call.data is None and call.method != "task.files":
            error = library.zkq_call(self._handle, method, call.body, *self._text_callbacks, *context)
        else:  # JSON as text would need Base64
            request = library.json_loads(call.body, 0, None)
            if call.data is not None:
                library.json_object_set_new(request, b"data", library.json_stringn_nocheck(call.data, len(call.data)))
            error = library.zkq_call_json(self._handle, method, request, *self._json_callbacks, *context)
        if error:
            call.fail(library.zkq_error_code(error).decode(), f"{call.method}: {library.zkq_strerror(error).decode()}")
        else:
            self._calls[id(call)] = call

    def _deliver_item(self, context: int, item: bytes) -> None:
        self._calls[context].put(json.loads(item))

    def _deliver_bytes(self, context: int, item: int) -> None:
        library, call = self._library, self._calls[context]
        if size := library.json_integer_value(library.json_object_get(item, b"size")):
            call.put({"size": size})
        string = library.json_object_get(item, b"data")
        call.block += ctypes.string_at(library.json_string_value(string), library.json_string_length(string))
        if len(call.block) >= BLOCK_BYTES:
            call.deliver_block()

    def _deliver_json_reply(self, context: int, error: int, reply: int) -> None:
        self._calls[context].deliver_block()
        text = ctypes.create_string_buffer(self._library.json_dumpb(reply, None, 0, 0))
        self._library.json_dumpb(reply, text, len(text), 0)
        self._deliver_reply(context, error, text.raw)

    def _deliver_reply(self, context: int, error: int, reply: bytes) -> None:
        call = self._calls.pop(context)
        call.pointer = c_void_p()
        call.put(json.loads(reply))
