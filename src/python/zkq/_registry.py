# SPDX-License-Identifier: Apache-2.0
"""The trackers of all executors, so that a client or a development cluster can cancel their calls when it ends."""
from __future__ import annotations

import os
import threading
import weakref
from typing import TYPE_CHECKING, Callable

if TYPE_CHECKING:
    from ._client import Client
    from ._tracker import Tracker

trackers: weakref.WeakSet[Tracker] = weakref.WeakSet()  # those of this process
lock = threading.RLock()  # orders submissions and shutdowns; replaced after fork(), so use it as _registry.lock


def cancel_calls(uses: Callable[[Client], bool]) -> None:
    """Cancel the calls of the executors whose client meets the condition, and wait until that is done."""
    with lock:
        selected = [tracker for tracker in trackers if uses(tracker.client)]
        trackers.difference_update(selected)  # a later call gets a new tracker
    for tracker in selected:
        tracker.close(cancel_all=True)
    for tracker in selected:
        tracker.join()


def _forget_parent() -> None:
    global lock
    lock = threading.RLock()
    trackers.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_parent)
