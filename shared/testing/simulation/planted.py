#!/usr/bin/env python3
"""Checks that the simulation finds deliberately planted bugs.

The bugs are in `planted/mistakes.patch`. Each breaks one rule at the place where a real bug would. The patch is applied
to a copy of the source under `target`, which is then built and searched. Exit code 0: every bug was found; 1: one was
not; 2: the check could not run, for example because the patch no longer applies.

To change or add a bug, run this script, edit the copy, and run the script again with `--write`.
"""

import argparse
import difflib
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "check"))

from harness import ROOT, repository_files  # noqa: E402

COPY = ROOT / "target" / "planted"
PATCH = HERE / "planted" / "mistakes.patch"
# The list of bugs, as a module of the crate that all other crates depend on.
BUGS, MODULE = HERE / "planted" / "bug.rs", "shared/core/contracts/src/planted.rs"


class Impossible(Exception):
    """The check cannot run. The message explains how to fix it."""


def sources() -> list[str]:
    """Returns the current list of files that a build needs."""
    return [str(file.relative_to(ROOT)) for file in repository_files()]


def copy() -> None:
    names = set(sources())
    # A file that was moved or deleted since the last copy could break the build.
    for path in list(COPY.rglob("*")):
        if path.is_file() and path.relative_to(COPY).as_posix() not in names:
            path.unlink()
    for name in names:
        source, target = ROOT / name, COPY / name
        # Unchanged files keep their modification time, so that they are not rebuilt.
        if target.exists() and target.read_bytes() == source.read_bytes():
            continue
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)


def plant() -> None:
    shutil.copyfile(BUGS, COPY / MODULE)
    # Keep git from treating the copy as part of the enclosing repository.
    environment = {**os.environ, "GIT_CEILING_DIRECTORIES": str(COPY.parent)}
    run = subprocess.run(
        ["git", "apply", "-C1", str(PATCH)],
        cwd=COPY, env=environment, capture_output=True, text=True, check=False,
    )  # fmt: skip
    if run.returncode != 0:
        raise Impossible(
            f"{run.stderr.strip()}\nThe source has changed around a planted bug: fix `{PATCH.relative_to(ROOT)}`, "
            "or plant the bug again in the copy and run this script with `--write`."
        )


def rename() -> None:
    """Gives the copy's crates their own version.

    Otherwise Cargo would confuse them with the real crates, whose next build would contain the planted bugs and miss
    any later change.
    """
    manifest = COPY / "Cargo.toml"
    before = manifest.read_text()
    after = re.sub(r'^version = "([^"]+)"$', r'version = "\1-planted"', before, count=1, flags=re.MULTILINE)
    if after == before:
        raise Impossible("`Cargo.toml` has no version to change in the copy")
    manifest.write_text(after)


def write() -> None:
    """Writes the bugs in the copy to the patch."""
    parts: list[str] = []
    for name in sorted(sources()):
        if not name.endswith(".rs") or not (COPY / name).exists():
            continue
        before, after = (path.read_text().splitlines(keepends=True) for path in (ROOT / name, COPY / name))
        parts.extend(difflib.unified_diff(before, after, f"a/{name}", f"b/{name}", n=2))
    PATCH.write_text("".join(parts))
    shutil.copyfile(COPY / MODULE, BUGS)


def cargo(*command: str) -> None:
    # The same packages and features as elsewhere, so that no dependency is built again.
    build = ["cargo", *command, "--quiet", "--workspace", "--bin", "simulation"]
    build += ["--features", "failpoints,simulation/planted"]
    if subprocess.run([*build, "--target-dir", ROOT / "target"], cwd=COPY, check=False).returncode != 0:
        raise Impossible("the source with the planted bugs does not build")


def search(arguments: list[str]) -> int:
    cargo("build", "--profile", "quick")
    return subprocess.run([ROOT / "target" / "quick" / "simulation", "planted", *arguments], check=False).returncode


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--write", action="store_true", help="update the patch from the bugs in the copy")
    parser.add_argument("--check", action="store_true", help="only check that the patch applies and compiles")
    options, rest = parser.parse_known_args()
    try:
        if options.write:
            write()
            return 0
        copy()
        plant()
        rename()
        if options.check:
            cargo("check")
            return 0
        return search(rest)
    except Impossible as reason:
        print(reason, file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
