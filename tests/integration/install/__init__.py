# SPDX-License-Identifier: Apache-2.0
"""Packages, archives, images, systemd units and Kubernetes."""
