# SPDX-License-Identifier: Apache-2.0
"""Status, doctor, problems, metrics and alerts."""
