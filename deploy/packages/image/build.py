#!/usr/bin/env python3
"""Builds the container images `control-plane/services`, `runner` and `demo` from an existing binary.

Uses buildah, podman or docker, whichever is found first. If you have no binary, `docker compose build` compiles one.
"""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

import payload  # noqa: E402

TARGETS = ("services", "runner", "demo")
FILE = HERE / "Containerfile"


def tool() -> list[str]:
    """Returns the image build command, without its arguments."""
    # Docker finds the ignore file by its name.
    ignore = ["--ignorefile", str(FILE.with_name("Containerfile.dockerignore"))]
    for name, words in {
        "buildah": ["build", "--format=docker", *ignore],
        "podman": ["build", "--format=docker", *ignore],
        "docker": ["buildx", "build", "--load"],
    }.items():
        found = shutil.which(name)
        if found:
            return [found, *words]
    raise payload.Refused("install buildah, podman or docker")


def build(binary: Path) -> None:
    command = tool()
    with tempfile.TemporaryDirectory() as scratch:
        # This directory replaces the compile stage.
        built = Path(scratch) / "built"
        built.mkdir()
        shutil.copy(binary, built / "controlplane")
        for target in TARGETS:
            run = subprocess.run(
                [*command, f"--build-context=build={scratch}", f"--file={FILE}", f"--target={target}",
                 f"--tag=control-plane/{target}:{payload.version()}", f"--tag=control-plane/{target}", payload.PROJECT],
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
            )  # fmt: skip
            if run.returncode != 0:
                raise payload.Refused(f"cannot build `{target}`:\n{run.stdout}")
            print(f"control-plane/{target}:{payload.version()}")


def main() -> int:
    given = payload.options("Builds the container images from an existing binary.")
    try:
        build(payload.checked(given.binary))
    except payload.Refused as refused:
        print(f"image: {refused}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
