name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    container:
      image: debian:12
      # --init reaps orphaned processes. --privileged allows the tests that need cgroups and namespaces.
      options: --init --privileged
    timeout-minutes: 360
    steps:
      - name: Install git
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends ca-certificates git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          # The package test upgrades from the last release tag.
          fetch-depth: 0
      - name: Short and full tiers
        if: github.event_name == 'push' || github.event_name == 'pull_request'
        run: bash .ci/run
      - name: All tests (nightly)
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: sh tests/run --all
      - name: Keep the logs and any new regression seeds
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            build-tests/logs
            tests/sim/seeds
