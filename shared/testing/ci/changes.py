"""Determines what a change can affect, from its paths."""

import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from dependencies import run
from harness import ROOT, Failed

# Files that determine how everything is built or checked.
AFFECT_EVERYTHING = (
    "Cargo.toml",
    "rust-toolchain.toml",
    ".cargo/*",
    ".ci/*",
    ".config/*",
    "deploy/get-*",
    "shared/testing/ci/*",
    "shared/testing/check/dependencies.py",
    "shared/testing/check/harness.py",
)
CLI = "controlplane"
SYSTEM_TESTS = "system"
# The binary contains every crate, but a test that runs `up` uses only the services and these parts of it.
SERVICES = {"intake", "planner", "verifier", "executor", "projector", "notifier"}
UP = {CLI, "local", "gateway", "ops", "client", "terminal"}


@dataclass(frozen=True)
class Crate:
    name: str
    directory: str
    # Workspace crates that its library uses, and those that only its tests use.
    uses: frozenset[str]
    tests_use: frozenset[str]
    # Whether its tests start the `controlplane` binary, as a setting for the crate's own code.
    runs_cli: bool


@dataclass(frozen=True)
class Change:
    paths: tuple[str, ...]
    # The crates whose compiled code can differ, and those whose tests must run. The second set includes the first.
    built: frozenset[str]
    tested: frozenset[str]
    # The changed sources of the `controlplane` binary and of the system tests.
    system_sources: frozenset[str] = frozenset()

    def touches(self, *patterns: str) -> bool:
        """Returns True if a changed path matches a pattern, in which `*` also matches `/`."""
        return any(fnmatchcase(path, pattern) for path in self.paths for pattern in patterns)


def default_base() -> str:
    """Returns the commit at which this branch left its upstream, or HEAD if it has none."""
    try:
        return run("git", "merge-base", "HEAD", "@{upstream}", cwd=ROOT).strip()
    except Failed:
        return "HEAD"


def changed_paths(base: str) -> list[str]:
    """Returns the files that differ from a commit, including uncommitted and new ones."""
    changed = run("git", "diff", "-z", "--name-only", "--no-renames", base, "--", cwd=ROOT)
    new = run("git", "ls-files", "-z", "--others", "--exclude-standard", cwd=ROOT)
    return sorted(set(filter(None, (changed + new).split("\0"))))


def workspace_crates() -> list[Crate]:
    packages = json.loads(run("cargo", "metadata", "--format-version=1", "--no-deps", cwd=ROOT))["packages"]
    crates = []
    for package in packages:
        own = [it for it in package["dependencies"] if "path" in it]
        directory = Path(package["manifest_path"]).parent.relative_to(ROOT)
        uses = frozenset(it["name"] for it in own if it["kind"] != "dev")
        tests_use = frozenset(it["name"] for it in own if it["kind"] == "dev")
        started = binaries_started(ROOT / directory)
        runs_cli = CLI in started
        tests_use |= (started - {CLI}) | (SERVICES if runs_cli else set())
        crates.append(Crate(package["name"], str(directory), uses, tests_use, runs_cli))
    return crates


def binaries_started(crate: Path) -> set[str]:
    """Returns the workspace's binaries that a crate's tests start, which Cargo does not know as dependencies."""
    text = "".join(file.read_text(encoding="utf-8") for file in crate.glob("tests/**/*.rs"))
    started = set(re.findall(r'\bbinary\("(\w+)"\)', text))
    # The harness's `world` runs `controlplane up`.
    if re.search(r"\bharness::(\{[^}]*)?\bworld\b", text):
        started.add(CLI)
    return started


def analyze(paths: Sequence[str], crates: Sequence[Crate], references: Iterable[tuple[str, str]]) -> Change:
    """Follows the changed paths to the crates that contain them, refer to them, or depend on such crates.

    `references` pairs a Rust file with a file or directory that it embeds or reads.
    """
    sources = set(paths)
    for source, target in references:
        if any(path == target or path.startswith(f"{target}/") for path in paths):
            sources.add(source)

    edited: set[str] = set()
    tested: set[str] = set()
    system_sources = {"Cargo.lock"} & sources
    in_system = dependencies_of({CLI, *next(it.tests_use for it in crates if it.name == SYSTEM_TESTS)}, crates)
    for crate in crates:
        prefix = f"{crate.directory}/"
        inside = {path for path in sources if path.startswith(prefix) and not path.endswith("/README.md")}
        code = {path for path in inside if not path.startswith(f"{prefix}tests/") and not path.endswith(".py")}
        if inside:
            tested.add(crate.name)
        if code:
            edited.add(crate.name)
        if crate.name == SYSTEM_TESTS:
            system_sources |= inside
        elif crate.name in in_system:
            system_sources |= code
    built = {crate.name for crate in crates} if "Cargo.lock" in paths else set(edited)

    while dependents := {crate.name for crate in crates if crate.uses & built} - built:
        built |= dependents
    tested |= built | {crate.name for crate in crates if crate.tests_use & built or (crate.runs_cli and edited & UP)}
    return Change(tuple(paths), frozenset(built), frozenset(tested), frozenset(system_sources))


def dependencies_of(names: set[str], crates: Sequence[Crate]) -> set[str]:
    """Returns the crates with everything that their libraries use."""
    found = set(names)
    while more := {used for crate in crates if crate.name in found for used in crate.uses} - found:
        found |= more
    return found
