name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  # Not github.workflow: in a call that is the caller's name, and a shared group would deadlock.
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # Together, these jobs run every step of `.ci/run all`.
  run:
    strategy:
      fail-fast: false
      matrix:
        steps:
          # `all-tests-ran` needs all Rust tests in one job.
          - gate random-faults resources all-tests-ran
          - kubernetes
          - upgrade
          - clients
          - console openapi
          - outbox migration backup
          - monitoring packages release shipped
    # The image provides rustup, Maven, kind and Chromium.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The previous release is built from its commit.
          fetch-depth: 0
      - name: Free disk space for the build
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v4
        with:
          node-version: "26"
      - uses: actions/setup-go@v5
        with:
          go-version-file: cluster-tests/clients/go/go.mod
          cache: false
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: "25"
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the minimum supported Rust version
        run: .ci/install-rust --component clippy,rustfmt
      - name: Create a Kubernetes cluster
        if: matrix.steps == 'kubernetes'
        run: kind create cluster --config cluster-tests/kubernetes/kind.yaml --kubeconfig "$RUNNER_TEMP/kubeconfig" --wait 5m
      - name: Run .ci/run
        env:
          KUBECONFIG: ${{ runner.temp }}/kubeconfig
          HIKYAKU_USE_KUBECONFIG: "1"
          LOAD_IMAGE: kind load image-archive
        # The packages and resources steps need root.
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run ${{ matrix.steps }}
