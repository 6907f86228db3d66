#!/usr/bin/env python3
"""Installs the third-party packages and programs that the checks need, once, in the user's cache directory.

An entry is named after a hash of everything that determines its content, so a changed lock file or interpreter never
finds an old entry. Checks that modify their packages work on a copy. Run this script to fill the cache in advance.
"""

import argparse
import contextlib
import fcntl
import hashlib
import os
import platform
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from harness import ROOT, Failed, expect, node, repository_files

# The file that marks an entry as complete. Its modification time is the entry's last use.
COMPLETE = ".complete"
UNUSED_DAYS_MAX = 30
# Programs that are used from PATH if they are there, and are otherwise installed at these versions.
CARGO_TOOLS = {"cargo-deny": "0.19.0", "cargo-nextest": "0.9.132"}
# The layout checks of the console depend on the metrics of a common font.
BROWSER_PACKAGES = ("chromium", "fonts-liberation")


def cache_directory() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "control-plane"


def digest(inputs: Iterable[Path | str]) -> str:
    """Hashes strings and the contents of files."""
    whole = hashlib.sha256()
    for it in (platform.system(), platform.machine(), *platform.libc_ver(), *inputs):
        whole.update(hashlib.sha256(it.read_bytes() if isinstance(it, Path) else it.encode()).digest())
    return whole.hexdigest()[:16]


@contextlib.contextmanager
def locked(kind: str, key: str) -> Iterator[Path]:
    """Yields an entry's directory, which may not exist, while other processes wait for it."""
    entry = cache_directory() / kind / key
    entry.parent.mkdir(parents=True, exist_ok=True)
    with entry.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield entry


def is_complete(entry: Path) -> bool:
    """Returns True if an entry was filled to the end, and records its use."""
    if not (entry / COMPLETE).exists():
        return False
    (entry / COMPLETE).touch()
    return True


def refill(entry: Path, fill: Callable[[Path], object]) -> None:
    """Replaces a locked entry's content. It is filled in place, because virtual environments cannot be moved."""
    (entry / COMPLETE).unlink(missing_ok=True)
    shutil.rmtree(entry, ignore_errors=True)
    entry.mkdir()
    fill(entry)
    (entry / COMPLETE).touch()


def cached(kind: str, key: str, fill: Callable[[Path], object]) -> Path:
    """Returns an entry's directory, and calls `fill` first if the entry is missing or incomplete."""
    with locked(kind, key) as entry:
        if not is_complete(entry):
            remove_unused(kind, UNUSED_DAYS_MAX)
            refill(entry, fill)
    return entry


def remove_unused(kind: str, days: int) -> None:
    for complete in (cache_directory() / kind).glob(f"*/{COMPLETE}"):
        try:
            if time.time() - complete.stat().st_mtime > days * 24 * 3600:
                complete.unlink()
                shutil.rmtree(complete.parent)
        except FileNotFoundError:
            # Another process has just removed it.
            continue


def run(*command: str | Path, cwd: Path | None = None) -> str:
    done = subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    shown = " ".join(map(str, command))
    expect(done.returncode == 0, f"`{shown}` exited with code {done.returncode}", done.stdout + done.stderr)
    return done.stdout


def copy_into(source: Path, target: Path) -> None:
    """Merges a directory into another. Modification times are kept, because Python's bytecode depends on them."""
    target.mkdir(parents=True, exist_ok=True)
    run("cp", "-RPp", f"{source}/.", target)


def virtual_environment(requirements: Path) -> Path:
    """Returns a virtual environment with exactly the pinned packages. The caller must not modify it."""

    def install(entry: Path) -> None:
        run(sys.executable, "-m", "venv", "--without-pip", entry)
        run(sys.executable, "-m", "pip", "--python", entry / "bin" / "python", "install", "--quiet", "--no-input",
            "--disable-pip-version-check", "--no-deps", "--require-hashes", "--requirement", requirements)  # fmt: skip

    interpreter = str(Path(sys.executable).resolve())
    return cached("python", digest([requirements, sys.version, interpreter]), install)


def site_packages(requirements: Path) -> Path:
    """Returns a directory with the pinned packages, for PYTHONPATH. The caller must not modify it."""
    return next(virtual_environment(requirements).glob("lib/python*/site-packages"))


def node_modules(package: Path) -> Path:
    """Returns the dependencies that a package's lock file pins. The caller must not modify them."""
    files = [package / "package.json", package / "package-lock.json"]

    def install(entry: Path) -> None:
        for file in files:
            shutil.copy(file, entry)
        run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error", cwd=entry)

    return cached("node", digest([*files, run("node", "--version")]), install) / "node_modules"


def install_python(requirements: Path, target: Path) -> None:
    """Adds the pinned packages to a directory for PYTHONPATH."""
    copy_into(site_packages(requirements), target)


def install_node(package: Path, target: Path) -> None:
    """Gives a directory a package's `package.json` and its dependencies, as `npm ci` would."""
    copy_into(node_modules(package), target / "node_modules")
    for name in ("package.json", "package-lock.json"):
        shutil.copy(package / name, target)


def install_conda(package: str, entry: Path) -> None:
    create = ["micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]
    run(*create, "--prefix", entry / "tool", package)


def conda_tool(name: str) -> str | None:
    if not shutil.which("micromamba"):
        return None
    return str(cached("tools", digest([name]), lambda entry: install_conda(name, entry)) / "tool" / "bin" / name)


def cargo_tool(name: str) -> str:
    if found := shutil.which(name):
        return found
    version = CARGO_TOOLS[name]

    def install(entry: Path) -> None:
        if shutil.which("micromamba"):
            try:
                install_conda(f"{name}={version}", entry)
                return
            except Failed as failed:
                print(failed, file=sys.stderr)
        print(f"compiling {name}, which takes several minutes: to skip this, put it on PATH", file=sys.stderr)
        run("cargo", "install", "--locked", "--version", version, "--root", entry / "tool", name)

    return str(cached("tools", digest([name, version]), install) / "tool" / "bin" / name)


def has_programs(programs: tuple[str, ...], packages: tuple[str, ...]) -> bool:
    """Returns True if the programs are on PATH. When run as root, installs the Debian packages if one is missing."""
    if not all(map(shutil.which, programs)) and os.geteuid() == 0 and shutil.which("apt-get"):
        for command in (["update"], ["install", "--yes", "--no-install-recommends", *packages]):
            subprocess.run(["apt-get", "--quiet", *command], capture_output=True, check=False)
    return all(map(shutil.which, programs))


def has_chromium() -> bool:
    return has_programs(("chromium",), BROWSER_PACKAGES)


def has_isolation() -> bool:
    return has_programs(("bwrap", "ip"), ("bubblewrap", "iproute2"))


def install_packages() -> None:
    """Installs the packages of every lock file in the repository."""
    has_node = node("the npm packages")
    for file in repository_files():
        if file.name == "package-lock.json" and has_node:
            node_modules(file.parent)
        elif file.name.endswith("requirements.txt") and "--hash=" in file.read_text():
            virtual_environment(file)
        else:
            continue
        print(file.relative_to(ROOT), flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("what", choices=["packages", "chromium", *CARGO_TOOLS], help="a Cargo tool's path is printed")
    what = parser.parse_args().what
    try:
        if what == "packages":
            install_packages()
        elif what == "chromium":
            expect(has_chromium(), "install Chromium, and put it on PATH as `chromium`")
        else:
            print(cargo_tool(what))
    except Failed as failed:
        print(failed, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
