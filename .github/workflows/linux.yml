name: Build for Linux

on:
  workflow_call:
    inputs:
      architecture:
        description: amd64 or arm64
        type: string
        required: true

# The job runs the build scripts of dependencies, so its token cannot write.
permissions:
  contents: read

jobs:
  build:
    # Both images provide rustup and Helm, and the one for amd64 also kubectl and kind.
    runs-on: ${{ inputs.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - name: Install the compiler
        run: .ci/install-rust --component llvm-tools
      - name: Build
        run: helm/image/release --tag "$GITHUB_REF_NAME" --registry "ghcr.io/$GITHUB_REPOSITORY_OWNER" "$RUNNER_TEMP/release"
      - name: Start the binary
        run: .ci/smoke "$RUNNER_TEMP/release/hikyaku"
      - name: Install the packaged chart
        if: inputs.architecture == 'amd64'
        env:
          KUBECONFIG: ${{ runner.temp }}/kubeconfig
          HIKYAKU_USE_KUBECONFIG: "1"
          LOAD_IMAGE: kind load image-archive
        run: |
          kind create cluster --config cluster-tests/kubernetes/kind.yaml --wait 5m
          cluster-tests/kubernetes/packaged "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v4
        with:
          name: linux-${{ inputs.architecture }}
          path: ${{ runner.temp }}/release
          retention-days: 7
