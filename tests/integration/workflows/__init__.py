# SPDX-License-Identifier: Apache-2.0
"""zkq.Executor, Snakemake, Dask and Airflow."""
