name: Nightly

on:
  schedule:
    # Not on the hour, when scheduled runs are most often delayed.
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly-${{ github.ref }}

# A job may take six hours. The long steps have a lower limit, so that their logs are still uploaded.
jobs:
  simulation:
    # The image provides rustup.
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - name: Install the compiler
        run: .ci/install-rust
      - name: Simulate new seeds
        timeout-minutes: 330
        run: cluster-tests/long-runs "$RUNNER_TEMP/results" --part simulation --simulation-seeds 500
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: simulation-${{ github.run_attempt }}
          path: ${{ runner.temp }}/results

  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - name: Install the compiler
        run: .ci/install-rust
      # A cache cannot be changed, so each run restores the latest one and saves another.
      - uses: actions/cache/restore@v4
        id: corpus
        with:
          path: ${{ runner.temp }}/corpus
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: fuzz-corpus-
      - name: Fuzz
        timeout-minutes: 330
        run: cluster-tests/long-runs "$RUNNER_TEMP/results" --part fuzz --corpus "$RUNNER_TEMP/corpus"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: fuzz-${{ github.run_attempt }}
          path: ${{ runner.temp }}/results
      - uses: actions/cache/save@v4
        if: ${{ !cancelled() }}
        with:
          path: ${{ runner.temp }}/corpus
          key: ${{ steps.corpus.outputs.cache-primary-key }}

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the compiler
        run: .ci/install-rust
      - name: Check the dependencies
        run: .ci/step advisories "$RUNNER_TEMP"
