#!/usr/bin/env python3
"""Builds a tar archive with the `controlplane` binary and the license."""

import gzip
import platform
import sys
import tarfile
from pathlib import Path

import payload


def build(binary: Path, out: Path) -> Path:
    name = f"controlplane-{payload.version()}-{platform.system().lower()}-{platform.machine()}"
    epoch = payload.epoch()
    out.mkdir(parents=True, exist_ok=True)
    target = out / f"{name}.tar.gz"
    part = target.with_suffix(".part")
    files = {"controlplane": (binary, 0o755), "LICENSE": (payload.PROJECT / "LICENSE", 0o644)}
    with (
        gzip.GzipFile(part, "wb", compresslevel=6, mtime=epoch) as stream,
        tarfile.open(mode="w", fileobj=stream) as archive,
    ):
        for member, (source, mode) in files.items():
            entry = tarfile.TarInfo(f"{name}/{member}")
            entry.size = source.stat().st_size
            entry.mode = mode
            entry.mtime = epoch
            with source.open("rb") as content:
                archive.addfile(entry, content)
    part.replace(target)
    return target


def main() -> int:
    given = payload.options(__doc__, "archive")
    try:
        print(build(payload.checked(given.binary), given.out.resolve()))
    except payload.Refused as refused:
        print(f"archive: {refused}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
