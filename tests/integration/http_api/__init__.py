# SPDX-License-Identifier: Apache-2.0
"""The HTTP API of zkq-web, and zkq --url."""
