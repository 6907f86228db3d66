#!/usr/bin/env python3
"""Keeps the debug build in the user's cache directory, so that a new checkout compiles only what differs.

Cargo compares sources by modification time, which means nothing in another checkout. The cache therefore records the
hashes of each workspace unit's sources, and restores the unit only if they match. Cargo then compiles the missing units
and their dependents, and compares versions, features and flags as usual.

An entry is a copy of one build directory, because a crate links only with the very build of its dependencies.
"""

import argparse
import contextlib
import fcntl
import json
import os
import re
import shutil
import sys
import time
import tomllib
from collections.abc import Iterator
from functools import cache
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

from dependencies import COMPLETE, cache_directory, digest, is_complete, locked, refill, run
from harness import ROOT, Failed
from units import FINGERPRINTS, content_hash, read_units, relocate, sources_of

KIND = "builds"
# An entry takes several gigabytes.
ENTRIES_MAX = 2
# The location of an entry's checkout, and the hashes of its workspace units' sources.
INDEX = "sources.json"
# The distance between the modification times of restored files.
TIME_STEP_NS = 1000


def locked_packages(root: Path) -> list[dict[str, str]]:
    packages: list[dict[str, str]] = tomllib.loads((root / "Cargo.lock").read_text())["package"]
    return packages


def environment_key(root: Path) -> str:
    """Hashes the compilers and their flags. Cargo would not notice a change to some of them."""
    compilers = [run("rustc", "--version", "--verbose", cwd=root), run(os.environ.get("CC", "cc"), "--version")]
    flags = [f"{name}={value}" for name, value in os.environ.items() if re.search("FLAGS$|^CARGO_PROFILE_DEV", name)]
    return digest([*compilers, *sorted(flags), *root.glob(".cargo/config.toml")])


def key(root: Path) -> str:
    """Hashes what determines the third-party crates. An edit to the workspace's own crates does not change it."""
    tree = run("cargo", "tree", "--locked", "--workspace", "--prefix=none", "--format={p} {f}", cwd=root)
    features = {line.removesuffix(" (*)") for line in tree.splitlines() if line and f"({root}" not in line}
    checksums = [package["checksum"] for package in locked_packages(root) if "source" in package]
    profile = tomllib.loads((root / "Cargo.toml").read_text())["profile"]["dev"]
    return f"{environment_key(root)}-{digest([*sorted(features), *checksums, str(profile)])}"


def stored_keys() -> list[str]:
    """Returns the keys of the complete entries, the most recently used first."""
    marks = [it for it in (cache_directory() / KIND).glob(f"*/{COMPLETE}") if not it.parent.suffix]
    return [it.parent.name for it in sorted(marks, key=lambda it: it.stat().st_mtime_ns, reverse=True)]


def remove(entry: Path) -> None:
    (entry / COMPLETE).unlink(missing_ok=True)
    shutil.rmtree(entry, ignore_errors=True)


def closest_key(root: Path) -> str:
    """Falls back to the last used entry, because a new dependency leaves most other crates unchanged."""
    wanted = key(root)
    environment, _, _ = wanted.partition("-")
    usable = [name for name in stored_keys() if name.startswith(environment)]
    return usable[0] if usable and wanted not in usable else wanted


@contextlib.contextmanager
def locked_build(root: Path) -> Iterator[Path]:
    """Yields the build directory, while Cargo waits for it."""
    build = root / "target" / "debug"
    build.mkdir(parents=True, exist_ok=True)
    with (build / ".cargo-lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield build


def copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        target.mkdir(exist_ok=True)
    else:
        shutil.copy2(source, target)


def set_times(build: Path, originals: dict[Path, int], first_ns: int) -> bool:
    """Makes files newer than the checkout, but keeps their order, from which Cargo knows which were already outdated.

    Returns False if the file system's times are too coarse for that.
    """
    times = {old: first_ns + rank * TIME_STEP_NS for rank, old in enumerate(sorted(set(originals.values())))}
    for path, old in originals.items():
        os.utime(build / path, ns=(times[old], times[old]))
    return all((build / path).stat().st_mtime_ns == times[old] for path, old in originals.items())


def restore(root: Path, *, with_workspace: bool = True) -> str:
    with locked_build(root) as build:
        if any(build.glob(f"{FINGERPRINTS}/*")):
            return "this checkout has its own build"
        with locked(KIND, closest_key(root)) as entry:
            if not is_complete(entry):
                return "the cache has no build"
            staged = build / "restoring"
            shutil.rmtree(staged, ignore_errors=True)
            try:
                report = stage(entry, staged, root, with_workspace=with_workspace)
                # The fingerprints come last, so that Cargo uses nothing of an interrupted restore.
                for folder in ("deps", "build", FINGERPRINTS):
                    if (staged / folder).exists():
                        shutil.rmtree(build / folder, ignore_errors=True)
                        (staged / folder).rename(build / folder)
            except (OSError, ValueError) as error:
                report = f"cannot use {entry}, so everything is compiled: {error}"
            shutil.rmtree(staged, ignore_errors=True)
            return report


def stage(entry: Path, staged: Path, root: Path, *, with_workspace: bool) -> str:
    index = json.loads((entry / INDEX).read_text())
    # A source that is edited after it was hashed must be newer than the build.
    began_ns = time.time_ns() // TIME_STEP_NS * TIME_STEP_NS
    current_hash = cache(lambda name: content_hash(root / name))
    times = {}
    reused = 0
    # Third-party units come first. Copying them takes longer than the span of the new times.
    for name, unit in sorted(read_units(entry).items(), key=lambda it: it[0] in index["units"]):
        sources = index["units"].get(name)
        if sources and not (with_workspace and all(current_hash(path) == it for path, it in sources.items())):
            continue
        for path in unit.paths:
            copy(entry / path, staged / path)
            times[path] = (entry / path).stat().st_mtime_ns
        if sources:
            relocate(unit, staged, index["root"], str(root))
            reused += 1
    if reused and not set_times(staged, times, began_ns):
        shutil.rmtree(staged)
        return stage(entry, staged, root, with_workspace=False)
    return f"restored the dependencies and {reused} of {len(index['units'])} workspace units from {entry}"


def is_same_file(one: Path, other: Path) -> bool:
    if not (one.is_file() and other.is_file()):
        return False
    return (one.stat().st_size, one.stat().st_mtime_ns) == (other.stat().st_size, other.stat().st_mtime_ns)


def snapshot(root: Path, build: Path, previous: Path, new: Path) -> None:
    packages = locked_packages(root)
    own = {it["name"] for it in packages if "source" not in it}
    third_party = {it["name"] for it in packages} - own
    hashes = {}
    for name, unit in read_units(build).items():
        if unit.package in own and (sources := sources_of(unit, build, root)):
            hashes[name] = sources
        elif unit.package not in third_party:
            continue
        for path in unit.paths:
            if is_same_file(build / path, previous / path):
                (new / path).parent.mkdir(parents=True, exist_ok=True)
                (new / path).hardlink_to(previous / path)
            else:
                copy(build / path, new / path)
    (new / INDEX).write_text(json.dumps({"root": str(root), "units": hashes}))


def save(root: Path) -> str:
    with locked_build(root) as build, locked(KIND, key(root)) as entry:
        # Keep the old content until the new one is whole, so that an interruption does not empty the cache.
        new = entry.with_suffix(".new")
        try:
            refill(new, lambda folder: snapshot(root, build, entry, folder))
        except OSError as error:
            shutil.rmtree(new, ignore_errors=True)
            return f"the build is not saved: {error}"
        remove(entry)
        new.rename(entry)
    for name in stored_keys()[ENTRIES_MAX:]:
        with locked(KIND, name) as old:
            remove(old)
    return f"saved in {entry}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("action", choices=("restore", "restore-dependencies", "save"))
    action = parser.parse_args().action
    try:
        print(save(ROOT) if action == "save" else restore(ROOT, with_workspace=action == "restore"))
    except Failed as failed:
        print(failed, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
