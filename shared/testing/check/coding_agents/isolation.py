"""The namespaces in which the agents run: only a loopback network, and an `/etc` without this machine's settings."""

import fcntl
import socket
import struct
import subprocess
from pathlib import Path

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
