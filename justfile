# Shortcuts. Each recipe only runs the commands shown, so `just` is optional.

# Run the part of the gate that your changes can affect; `just check full` includes the long checks
check *args:
    .ci/run --changed {{args}}

# Run the gate, which every change must pass; `just ci full` runs every check
ci *args:
    .ci/run {{args}}

# Run the Rust tests that match a name or a nextest filter
test *args:
    cargo build --workspace --features failpoints --bins
    "$(python3 shared/testing/check/dependencies.py cargo-nextest)" nextest run --workspace --features failpoints {{args}}

# Run the long campaigns: simulation, chaos and mutation testing
soak:
    .ci/run soak

# Check responses against the published API documents; `just published --long` takes hours
published *args:
    cargo build --workspace --features failpoints --bins
    python3 shared/testing/check/published.py {{args}}

# Run the demo
demo *args:
    cargo run --bin controlplane -- demo {{args}}

fmt:
    cargo fmt --all

# Rewrite the generated schemas
schemas:
    UPDATE_EXPECT=1 cargo test --workspace --features failpoints --test contracts schemas

# Rewrite all snapshots and generated files
generate:
    cargo build --workspace --features failpoints --bins
    UPDATE_EXPECT=1 cargo test --workspace --features failpoints
    python3 shared/sdk/generate.py
    cd shared/sdk/typescript && npm ci && npm run build

# Build the binary that is packaged
dist:
    cargo build --profile dist --bin controlplane --features jemalloc

# Build the packaged binary from nothing, and check it. It has jemalloc and no failpoints
release-check:
    cargo clean --profile dist
    just dist
    target/dist/controlplane demo --once --all
    python3 shared/testing/check/packages.py wheel archive chart --binary target/dist/controlplane

# Build a binary for benchmarks, in much less time than `dist`: target/quick/controlplane
quick-build:
    cargo build --profile quick --bin controlplane --features jemalloc

# Build a Python wheel for `pip install` and `uv tool install`
wheel *args:
    deploy/packages/wheel/build.py {{args}}

# Build a tar archive of the binary
archive *args:
    deploy/packages/archive.py {{args}}

# Build Debian packages: the services for systemd, and a recent broker
deb *args:
    deploy/packages/debian/build.py {{args}}

# Build container images from an existing binary; `docker compose build` compiles its own
image *args:
    deploy/packages/image/build.py {{args}}

# Package the Helm chart
chart *args:
    deploy/packages/chart.py {{args}}
