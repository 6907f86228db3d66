#!/usr/bin/env python3
"""Packages the Helm chart into an archive, like `helm package`, with this project's version."""

import io
import re
import sys
import tarfile
from pathlib import Path

import payload

CHART = payload.HERE / "helm"
NAME = "control-plane"


def build(out: Path) -> Path:
    version = payload.version()
    out.mkdir(parents=True, exist_ok=True)
    target = out / f"{NAME}-{version}.tgz"
    with tarfile.open(target, "w:gz") as archive:
        for file in sorted(path for path in CHART.rglob("*") if path.is_file()):
            # A symbolic link points outside the chart, so package its target.
            text = file.read_text()
            if file.name == "Chart.yaml":
                text = re.sub(r"^(version|appVersion): .*$", rf"\1: {version}", text, flags=re.MULTILINE)
            entry = tarfile.TarInfo(f"{NAME}/{file.relative_to(CHART)}")
            entry.size, entry.mtime = len(text.encode()), payload.epoch()
            archive.addfile(entry, io.BytesIO(text.encode()))
    return target


def main() -> int:
    given = payload.options("Packages the Helm chart into an archive.", "chart", binary=False)
    try:
        print(build(given.out.resolve()))
    except payload.Refused as refused:
        print(f"chart: {refused}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
