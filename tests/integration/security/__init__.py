# SPDX-License-Identifier: Apache-2.0
"""Access keys, teams, secrets, TLS and Kerberos, and forged or hostile data."""
