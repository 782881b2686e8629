# SPDX-License-Identifier: Apache-2.0
"""Finds the HTTP proxy for a URL in HTTPS_PROXY and NO_PROXY, or their lowercase forms."""
from __future__ import annotations

import base64
import contextlib
import ipaddress
import os
import urllib.parse
from typing import NamedTuple

from ._errors import ConfigError


class Proxy(NamedTuple):
    host: str
    port: int
    headers: dict[str, str]  # its credentials


def find_proxy(host: str, port: int) -> Proxy | None:
    """Return the proxy for a server, or None for a direct connection. Raise ConfigError if it is unusable."""
    url = _get_variable("https_proxy")
    # The loopback address of the proxy is not ours, and must not receive the access key.
    exceptions = ["localhost", "127.0.0.0/8", "::1", *_get_variable("no_proxy").lower().replace(",", " ").split()]
    if not url or any(_matches(entry.removesuffix(f":{port}"), host) for entry in exceptions):
        return None
    with contextlib.suppress(ValueError):
        parts = urllib.parse.urlsplit(url if "://" in url else "http://" + url)
        credentials = base64.b64encode(urllib.parse.unquote_to_bytes(f"{parts.username}:{parts.password or ''}"))
        headers = {"Proxy-Authorization": "Basic " + credentials.decode()} if parts.username else {}
        if parts.scheme == "http" and parts.hostname:
            return Proxy(parts.hostname, parts.port or 80, headers)
    raise ConfigError(f"HTTPS_PROXY: expected http://HOST:PORT; correct it, or add {host} to NO_PROXY")


def _get_variable(name: str) -> str:
    return os.environ.get(name, os.environ.get(name.upper(), ""))


def _matches(entry: str, host: str) -> bool:
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    except ValueError:
        return entry == "*" or f".{host}".endswith("." + entry.lstrip("*."))
