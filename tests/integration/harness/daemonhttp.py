# SPDX-License-Identifier: Apache-2.0
"""Requests to the HTTP port of a daemon, which serves its metrics and health."""
import re
import urllib.error
import urllib.request


def ask(address, path, seconds=60):
    """(code, text)"""
    try:
        with urllib.request.urlopen("http://%s%s" % (address, path), timeout=seconds) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()
    except OSError:
        return 0, ""


def metrics_of(address, seconds=60):
    """{'name{labels}': value}; empty when there is no answer."""
    code, text = ask(address, "/metrics", seconds=seconds)
    return {name: float(value) for name, value in re.findall(r"(?m)^([a-z][^ ]*) (\S+)$", text)} if code == 200 else {}
