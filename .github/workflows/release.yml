name: Release

on:
  push:
    tags: ["v*"]
  # Builds and checks the packages without releasing them.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    name: ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        # A binary requires the C library of the system that built it, so these are the oldest Linux runners.
        runner: [ubuntu-22.04, ubuntu-22.04-arm, macos-15-intel, macos-15]
    env:
      MACOSX_DEPLOYMENT_TARGET: "13.0"
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: rustup toolchain install
      - run: cargo build --locked --profile dist --bin controlplane --features jemalloc
      - run: python3 shared/testing/check/packages.py wheel archive --binary target/dist/controlplane
      - run: deploy/packages/wheel/build.py && deploy/packages/archive.py
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/packages/*
          if-no-files-found: error

  draft:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          merge-multiple: true
      - name: Check that the tag matches the version
        run: ls "controlplane-${GITHUB_REF_NAME#v}"-*.whl
      - run: sha256sum controlplane-* > SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag controlplane-* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
