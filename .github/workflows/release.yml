name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

jobs:
  # Runs the build scripts of dependencies, so its token cannot write.
  build:
    # The image provides rustup, Helm, kubectl and kind.
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the compilers
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --target aarch64-unknown-linux-gnu
          rustup default "$version"
          sudo apt-get update
          sudo apt-get install --yes gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - name: Build
        run: >-
          helm/image/release --architecture amd64 --architecture arm64 --tag "$GITHUB_REF_NAME"
          --registry "ghcr.io/$GITHUB_REPOSITORY_OWNER" "$RUNNER_TEMP/release"
      - name: Install the packaged chart
        env:
          KUBECONFIG: ${{ runner.temp }}/kubeconfig
          HIKYAKU_USE_KUBECONFIG: "1"
          LOAD_IMAGE: kind load image-archive
        run: |
          kind create cluster --config cluster-tests/kubernetes/kind.yaml --wait 5m
          cluster-tests/kubernetes/packaged "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: ${{ runner.temp }}/release
          retention-days: 7

  publish:
    needs: build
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
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: ${{ runner.temp }}/release
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
        run: helm/image/publish --github "$GITHUB_REPOSITORY" "$RUNNER_TEMP/release"
