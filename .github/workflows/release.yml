name: Release

on:
  push:
    tags: ["v[0-9]*"]

# Jobs that run the build scripts of dependencies keep this token, which cannot write.
permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  amd64:
    uses: ./.github/workflows/linux.yml
    with:
      architecture: amd64

  arm64:
    uses: ./.github/workflows/linux.yml
    with:
      architecture: arm64

  macos:
    # Apple silicon. The image provides rustup.
    runs-on: macos-15
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the compiler
        run: .ci/install-rust
      - name: Build
        run: helm/image/macos "$RUNNER_TEMP/release"
      - name: Start the binary
        run: .ci/smoke "$RUNNER_TEMP/release/hikyaku-macos-arm64"
      - uses: actions/upload-artifact@v4
        with:
          name: macos-arm64
          path: ${{ runner.temp }}/release
          retention-days: 7

  # Tests each Linux binary that was built. A failure on either architecture stops the whole release.
  chaos:
    needs: [amd64, arm64]
    if: ${{ !cancelled() && needs.amd64.result == 'success' }}
    strategy:
      fail-fast: false
      matrix:
        architecture: ${{ fromJSON(needs.arm64.result == 'success' && '["amd64", "arm64"]' || '["amd64"]') }}
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 240
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The previous release is built from its commit.
          fetch-depth: 0
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - name: Install the compiler
        run: .ci/install-rust
      - uses: actions/download-artifact@v4
        with:
          name: linux-${{ matrix.architecture }}
          path: ${{ runner.temp }}/release
      - name: Run the chaos suite
        timeout-minutes: 220
        # Power cuts need root.
        run: >-
          sudo env "PATH=$PATH" "HOME=$HOME"
          helm/image/chaos "$RUNNER_TEMP/release/hikyaku-linux-$ARCHITECTURE" "$RUNNER_TEMP/chaos"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failed-chaos-${{ matrix.architecture }}-${{ github.run_attempt }}
          path: ${{ runner.temp }}/chaos
      - uses: actions/upload-artifact@v4
        with:
          name: chaos-${{ matrix.architecture }}
          path: ${{ runner.temp }}/chaos
          retention-days: 7

  publish:
    needs: [ci, amd64, arm64, macos, chaos]
    # If the build for arm64 or macos failed, the release goes out without that part.
    if: ${{ !cancelled() && needs.ci.result == 'success' && needs.amd64.result == 'success' && needs.chaos.result == 'success' }}
    # The image provides Helm, skopeo, jq and gh.
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The first part supplies the chart, and this is the one that was installed in kind.
      - uses: actions/download-artifact@v4
        with:
          name: linux-amd64
          path: ${{ runner.temp }}/parts/1
      - uses: actions/download-artifact@v4
        if: needs.arm64.result == 'success'
        with:
          name: linux-arm64
          path: ${{ runner.temp }}/parts/2
      - uses: actions/download-artifact@v4
        if: needs.macos.result == 'success'
        with:
          name: macos-arm64
          path: ${{ runner.temp }}/parts/3
      - uses: actions/download-artifact@v4
        with:
          name: chaos-amd64
          path: ${{ runner.temp }}/parts/4
      - uses: actions/download-artifact@v4
        if: needs.arm64.result == 'success'
        with:
          name: chaos-arm64
          path: ${{ runner.temp }}/parts/5
      - name: Merge
        run: helm/image/merge "$RUNNER_TEMP/release" "$RUNNER_TEMP"/parts/*
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
        run: helm/image/publish --github "$GITHUB_REPOSITORY" --digests "$RUNNER_TEMP/digests" "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v4
        with:
          name: digests
          path: ${{ runner.temp }}/digests
          retention-days: 7

  # A separate job, because it can be repeated and a complete `publish` cannot.
  attest:
    needs: publish
    # By default, a failure of arm64 or macos would skip this job too.
    if: ${{ !cancelled() && needs.publish.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: digests
      # Without a predicate, the action attests build provenance.
      - uses: actions/attest@v4
        with:
          subject-checksums: digests
