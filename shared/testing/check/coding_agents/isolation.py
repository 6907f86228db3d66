"""The namespaces in which the agents run: only a loopback network, and an `/etc` without this machine's settings."""

import fcntl
import os
import socket
import struct
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from coding_agents.agents import ClaudeCode
from dependencies import node_modules
from harness import node
from tools import HERE, options

UNSHARE = ["unshare", "--map-root-user", "--net", "--mount", "--propagation=private"]
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
SYSTEM_FILES = ("alternatives", "group", "hosts", "ld.so.cache", "nsswitch.conf", "passwd", "ssl/certs")


def is_possible() -> bool:
    return subprocess.run([*UNSHARE, "true"], check=False).returncode == 0


def prepare(root: Path) -> None:
    """Sets up the namespaces of a process that `UNSHARE` has started. `root / "etc"` becomes its `/etc`."""
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        raise SystemExit("the agents must not run outside a network namespace")
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sh14x", b"lo", IFF_UP))
    (root / "etc").mkdir()
    existing = [name for name in SYSTEM_FILES if Path("/etc", name).exists()]
    subprocess.run(["cp", "-RP", "--parents", *existing, root / "etc"], cwd="/etc", check=True)
    subprocess.run(["mount", "--bind", root / "etc", "/etc"], check=True)


def main(description: str, names: list[str], check: Callable[[Path, Path, list[str]], int]) -> int:
    """Runs this program again in the namespaces, where `check` gets the binaries, its folder and the agents' names."""
    parser = options(description)
    parser.add_argument("--only", action="append", choices=names, help="check only this agent")
    parser.add_argument("--isolated", type=Path, metavar="DIR", help="internal: the folder to work in")
    parser.add_argument("--user", type=int, metavar="ID", help="internal: the user outside the namespace")
    given = parser.parse_args()
    binaries = given.binaries.resolve()
    if given.isolated:
        ClaudeCode.user = given.user
        prepare(given.isolated)
        (given.isolated / "bin").mkdir()
        (given.isolated / "bin" / "controlplane").symlink_to(binaries / "controlplane")
        return check(binaries, given.isolated, given.only or names)
    if not node("the coding agents"):
        return 2
    if not is_possible():
        print("skipped: this machine does not allow namespaces, and the agents must not run without them")
        return 77
    with tempfile.TemporaryDirectory(prefix="agents-") as folder:
        root = Path(folder).resolve()
        # The agents take 1 GB, so they are not copied.
        (root / "node_modules").symlink_to(node_modules(HERE / "coding_agents"))
        internal = ["--isolated", str(root), "--user", str(os.getuid())]
        return subprocess.run([*UNSHARE, sys.executable, *sys.argv, *internal], check=False).returncode
