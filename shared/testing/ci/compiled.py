#!/usr/bin/env python3
"""Keeps the compiled third-party crates in the user's cache directory, so that a new checkout does not compile them.

The workspace's own crates are never cached: Cargo compares them by modification time, which means nothing in another
checkout. It compares third-party crates by version, features and flags, and still does so after they are restored.
"""

import argparse
import os
import re
import shutil
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

from dependencies import COMPLETE, cache_directory, copy_into, digest, is_complete, locked, refill, remove_unused, run
from harness import DEBUG_BUILD, ROOT, Failed

KIND = "cargo"
# An entry takes more than a gigabyte.
UNUSED_DAYS_MAX = 7
# The fingerprints come last, so that Cargo compiles again whatever an interrupted copy left incomplete.
FOLDERS = ("deps", "build", ".fingerprint")
# Cargo names all files of one compilation after the same hash.
UNIT = re.compile(r"(.+)-([0-9a-f]{16})(?:\..+)?")


def third_party() -> list[dict[str, str]]:
    packages = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    own = {package["name"] for package in packages if "source" not in package}
    return [package for package in packages if package["name"] not in own]


def key() -> str:
    """Hashes what determines the third-party crates. An edit to the workspace's own crates does not change it."""
    tree = run("cargo", "tree", "--locked", "--workspace", "--prefix=none", "--format={p} {f}", cwd=ROOT)
    features = {line.removesuffix(" (*)") for line in tree.splitlines() if f"({ROOT}" not in line}
    checksums = [package["checksum"] for package in third_party()]
    profile = tomllib.loads((ROOT / "Cargo.toml").read_text())["profile"]["dev"]
    compilers = [run("rustc", "--version", "--verbose", cwd=ROOT), run(os.environ.get("CC", "cc"), "--version")]
    flags = [f"{name}={value}" for name, value in os.environ.items() if re.search("FLAGS$|^CARGO_PROFILE_DEV", name)]
    settings = [str(profile), (ROOT / ".cargo" / "config.toml").read_text(), *sorted(flags)]
    return digest([*sorted(features), *checksums, *compilers, *settings])


def artifacts(build: Path, packages: set[str]) -> Iterator[Path]:
    """Yields the files and directories in a build directory that belong to the given packages."""
    fingerprints = (UNIT.fullmatch(path.name) for path in (build / ".fingerprint").iterdir())
    hashes = {unit[2] for unit in fingerprints if unit and unit[1] in packages}
    for folder in FOLDERS:
        for path in (build / folder).iterdir():
            unit = UNIT.fullmatch(path.name)
            if unit and unit[2] in hashes:
                yield path


def units(build: Path) -> set[str]:
    return {path.name for path in build.glob(".fingerprint/*")}


def closest_key() -> str:
    """Falls back to the last used entry, because a new dependency leaves most other crates unchanged."""
    wanted = key()
    used_at = {path.parent.name: path.stat().st_mtime for path in (cache_directory() / KIND).glob(f"*/{COMPLETE}")}
    return wanted if wanted in used_at else max(used_at, key=lambda name: used_at[name], default=wanted)


def restore() -> str:
    if units(DEBUG_BUILD):
        return "this checkout has its own build"
    with locked(KIND, closest_key()) as entry:
        if not is_complete(entry):
            return "the cache has no compiled dependencies"
        for folder in FOLDERS:
            copy_into(entry / folder, DEBUG_BUILD / folder)
    return f"restored from {entry}"


def copy_all(paths: list[Path], entry: Path) -> None:
    for folder in FOLDERS:
        (entry / folder).mkdir()
        if sources := [path for path in paths if path.parent.name == folder]:
            run("cp", "-RPp", *(path.name for path in sources), entry / folder, cwd=sources[0].parent)


def replace(entry: Path, paths: list[Path]) -> None:
    """Keeps the old content until the new one is whole, so that an interruption does not empty the cache."""
    new = entry.with_suffix(".new")
    refill(new, lambda folder: copy_all(paths, folder))
    (entry / COMPLETE).unlink(missing_ok=True)
    shutil.rmtree(entry, ignore_errors=True)
    new.rename(entry)


def save() -> str:
    paths = list(artifacts(DEBUG_BUILD, {package["name"] for package in third_party()}))
    with locked(KIND, key()) as entry:
        # The entry may come from a run that compiled less, for example without the lints.
        if is_complete(entry) and units(entry) >= {path.name for path in paths if path.parent.name == ".fingerprint"}:
            return "the cache is up to date"
        remove_unused(KIND, UNUSED_DAYS_MAX)
        replace(entry, paths)
    return f"saved in {entry}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("action", choices=("restore", "save"))
    try:
        print(restore() if parser.parse_args().action == "restore" else save())
    except Failed as failed:
        print(failed, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
