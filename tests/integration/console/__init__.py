# SPDX-License-Identifier: Apache-2.0
"""The web console, in Chromium."""
