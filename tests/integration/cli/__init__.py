# SPDX-License-Identifier: Apache-2.0
"""The zkq command in general: output, exit codes, invalid input and completion."""
