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

jobs:
  check:
    name: ${{ matrix.group }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        group: [static, tests, simulation, end-to-end]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v5
        with:
          node-version: "20"
      # rustup installs the toolchain that rust-toolchain.toml names.
      - run: rustup toolchain install
      # Each entry inside this cache has its own key, so an older cache is safe to start from.
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/control-plane
            ~/.cargo/registry
          key: ${{ matrix.group }}-${{ hashFiles('Cargo.toml', 'Cargo.lock', 'rust-toolchain.toml', '**/package-lock.json', '**/*requirements.txt') }}
          restore-keys: ${{ matrix.group }}-
      - run: .ci/run ${{ matrix.group }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.group }}
          path: target/ci/*.log
