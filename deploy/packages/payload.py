"""The contents common to all packages: the binary, its version, and its minimum system requirements."""

import argparse
import os
import platform
import re
import subprocess
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
DEPLOY = HERE.parent
PROJECT = DEPLOY.parent
BUILD = "cargo build --profile dist --bin controlplane --features jemalloc"
SUMMARY = "the governance layer for agentic execution"
# Maps the machine architecture to the name used by Debian and container images.
MACHINES = {"x86_64": "amd64", "aarch64": "arm64"}


class Refused(Exception):
    """A package cannot be built. The message explains how to fix it."""


def options(what: str, result: str = "", *, binary: bool = True) -> argparse.Namespace:
    """Parses a builder's arguments: the binary to package and the output location."""
    parser = argparse.ArgumentParser(description=what)
    if binary:
        parser.add_argument(
            "--binary",
            type=Path,
            default=PROJECT / "target" / "dist" / "controlplane",
            metavar="FILE",
            help="the binary to package (default: target/dist/controlplane)",
        )
    if result:
        parser.add_argument(
            "--out",
            type=Path,
            default=PROJECT / "target" / "packages",
            metavar="DIR",
            help=f"where to write the {result} (default: target/packages)",
        )
    return parser.parse_args()


def checked(binary: Path) -> Path:
    """Returns the binary after checking that it can run every service."""
    binary = binary.resolve()
    if not binary.is_file():
        raise Refused(f"`{binary}` is missing: run `{BUILD}`, or specify another")
    run = subprocess.run([binary, "service", "--help"], capture_output=True, text=True, check=False)
    if run.returncode != 0:
        raise Refused(f"`{binary}` has no `service` command: it is older than this package")
    return binary


def version() -> str:
    manifest = tomllib.loads((PROJECT / "Cargo.toml").read_text())
    found: str = manifest["workspace"]["package"]["version"]
    return found


def machine() -> str:
    """Returns this machine's architecture, which is also the binary's."""
    if platform.system() != "Linux" or platform.machine() not in MACHINES:
        raise Refused(f"packages must be built on the target platform: Linux on {' or '.join(MACHINES)}")
    return platform.machine()


def glibc(binary: Path) -> tuple[int, int]:
    """Returns the oldest glibc version that provides every symbol the binary needs."""
    run = subprocess.run(["readelf", "--version-info", "--wide", binary], capture_output=True, text=True, check=True)
    found = {(int(major), int(minor)) for major, minor in re.findall(r"Name: GLIBC_(\d+)\.(\d+)", run.stdout)}
    if not found:
        raise Refused(f"`{binary}` is not linked to the GNU C library")
    return max(found)


def macos(binary: Path) -> int:
    """Returns the oldest major version of macOS that can run the binary."""
    run = subprocess.run(["otool", "-l", binary], capture_output=True, text=True, check=True)
    found = re.search(r"^ *minos (\d+)\.", run.stdout, re.MULTILINE)
    if found is None:
        raise Refused(f"`{binary}` specifies no minimum version of macOS: build it with MACOSX_DEPLOYMENT_TARGET=13.0")
    return int(found[1])


def nats_server_version() -> str:
    found = re.search(r'^VERSION = "([\d.]+)"$', (DEPLOY / "get-nats-server").read_text(), re.MULTILINE)
    if found is None:
        raise Refused("`deploy/get-nats-server` pins no version")
    return found[1]


def nats_server() -> Path:
    """Returns the pinned nats-server, downloading it if necessary."""
    run = subprocess.run([sys.executable, DEPLOY / "get-nats-server"], stdout=subprocess.PIPE, text=True, check=False)
    if run.returncode != 0:
        raise Refused("cannot download nats-server")
    return Path(run.stdout.strip())


def epoch() -> int:
    """Returns the timestamp for packaged files. Using the last commit's time makes builds reproducible."""
    given = os.environ.get("SOURCE_DATE_EPOCH")
    if given:
        return int(given)
    run = subprocess.run(
        ["git", "-C", PROJECT, "log", "-1", "--format=%ct"], capture_output=True, text=True, check=False
    )
    return int(run.stdout) if run.returncode == 0 else 1_767_225_600
