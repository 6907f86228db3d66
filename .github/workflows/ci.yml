name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

env:
  CACHED_PATHS: |
    ~/.cache/control-plane
    ~/.cargo/registry

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      # The entries inside this cache are checked by content, so an older cache is safe to start from.
      - uses: actions/cache@v4
        with:
          path: ${{ env.CACHED_PATHS }}
          key: checks-${{ github.sha }}
          restore-keys: checks-
      - run: .ci/run
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: gate
          path: target/ci

  full:
    name: full ${{ matrix.group }}
    needs: gate
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        group: [static, tests, simulation, end-to-end]
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      - uses: actions/cache/restore@v4
        with:
          path: ${{ env.CACHED_PATHS }}
          key: checks-${{ github.sha }}
      # With the gate's results, `--failed` runs only the other checks.
      - uses: actions/download-artifact@v5
        with:
          name: gate
          path: target/ci
      - run: .ci/run full ${{ matrix.group }} --failed
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: full-${{ matrix.group }}
          path: target/ci
