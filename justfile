# Shortcuts. Each recipe only runs the commands shown, so `just` is optional.

# Run everything that a change must pass
check:
    .ci/run

# Run the tests that need no broker
quick:
    cargo test --workspace --features failpoints --test contracts --test domain --test policy --test skills

# Run all Rust tests
test *args:
    cargo build --workspace --bins --features failpoints
    cargo test --workspace --features failpoints {{args}}

# Run the long campaigns: simulation, mutation testing and chaos
soak:
    cargo build --workspace --bins --features failpoints
    target/debug/simulation --seeds 10000 --no-holes
    python3 shared/testing/chaos/chaos.py --seed 1
    python3 shared/testing/simulation/planted.py

# Check responses against the published API documents; `just published --long` takes hours
published *args:
    cargo build --workspace --bins
    python3 shared/testing/check/published.py {{args}}

# Run the demo
demo *args:
    cargo run --package controlplane --no-default-features -- demo {{args}}

fmt:
    cargo fmt --all

# Rewrite the generated schemas
schemas:
    UPDATE_EXPECT=1 cargo test --test contracts schemas

# Rewrite all snapshots and generated files
generate:
    cargo build --workspace --bins --features failpoints
    UPDATE_EXPECT=1 cargo test --workspace --features failpoints
    python3 shared/sdk/generate.py
    cd shared/sdk/typescript && npm ci && npm run build

# Build the binary that is packaged
dist:
    cargo build --profile dist --bin controlplane

# Build a Python wheel for `pip install` and `uv tool install`
wheel *args:
    deploy/packages/wheel/build.py {{args}}

# Build Debian packages: the services for systemd, and a recent broker
deb *args:
    deploy/packages/debian/build.py {{args}}

# Build container images from an existing binary; `docker compose build` compiles its own
image *args:
    deploy/packages/image/build.py {{args}}

# Package the Helm chart
chart *args:
    deploy/packages/chart.py {{args}}
