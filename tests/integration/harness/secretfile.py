# SPDX-License-Identifier: Apache-2.0
"""Writes the file of a secret, which only its owner may read."""
import os


def write(path, text):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as file:
        file.write(text)
