# SPDX-License-Identifier: Apache-2.0
"""The examples and recipes of the manual pages."""
