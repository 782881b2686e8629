name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # Each stage of the gate and of the search gets a job. The benchmarks need an idle machine, and do not run here.
  list:
    runs-on: ubuntu-latest
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v4
      - name: List the stages
        id: list
        run: |
          stages=$(sh tests/run --list | sed -n -E 's/^(--all|search): //p' | jq -Rsc '[scan("\\S+")]')
          echo "stages=${stages:?}" >> "$GITHUB_OUTPUT"

  stage:
    name: ${{ matrix.stage }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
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
          # The stages mixed-versions and packages build the previous release from the history.
          fetch-depth: 0
      # tests/run installs the Debian packages, and uses micromamba for the programs that Debian lacks.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Run the stage
        env:
          STAGE: ${{ matrix.stage }}
        run: sh tests/run "$STAGE"
      - name: Keep the logs and any new regression seeds
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.stage }}
          path: |
            build-tests/logs
            tests/sim/seeds
