# SPDX-License-Identifier: Apache-2.0
"""What each release has stored opens in this version."""
