name: Toolchains
description: Install the Python, Node.js and Rust that the checks require

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v6
      with:
        python-version: "3.11"
    - uses: actions/setup-node@v5
      with:
        node-version: "20"
    # rustup installs the toolchain that rust-toolchain.toml specifies.
    - run: rustup toolchain install
      shell: bash
