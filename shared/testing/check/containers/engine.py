"""Runs a container's process without a container engine.

The process has its own network address, and sees only the mounts, names and variables that it was given. This
machine's programs replace those of the image.
"""

import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from harness import READY_WITHIN_S, ROOT, Processes, expect
from network import Place

CONTAINERFILE = ROOT / "deploy/packages/image/Containerfile"
OWN_IMAGES = "control-plane/"
# Other images' entry points, by the start of their names.
ENTRY_POINTS = {"nats:": ["nats-server"], "nginx:": []}


@dataclass
class Mount:
    source: Path
    target: str
    is_writable: bool = False


@dataclass
class Container:
    name: str
    image: str
    place: Place
    user: int
    # The names that resolve, with their addresses.
    hosts: list[tuple[str, str]]
    is_read_only: bool
    entry_point: list[str] | None = None
    arguments: list[str] = field(default_factory=list)
    variables: dict[str, str] = field(default_factory=dict)
    mounts: list[Mount] = field(default_factory=list)


@dataclass
class Image:
    entry_point: list[str]
    variables: dict[str, str] = field(default_factory=dict)
    directory: str = "/"
    health_check: list[str] = field(default_factory=list)
    has_shell: bool = True


def image(name: str) -> Image:
    """Reads our own images from their stage in the Containerfile."""
    if not name.startswith(OWN_IMAGES):
        return Image(next(it for start, it in ENTRY_POINTS.items() if name.startswith(start)))
    target = name.removeprefix(OWN_IMAGES).partition(":")[0]
    stages = CONTAINERFILE.read_text().replace("\\\n", " ").split("\nFROM ")
    base, *lines = next(it for it in stages if f" AS {target}\n" in it).splitlines()
    instructions = dict(line.split(" ", 1) for line in lines if " " in line)
    variables = dict(it.split("=", 1) for it in shlex.split(instructions["ENV"]))
    entry_point, health_check = (
        re.findall(r'"([^"]*)"', instructions.get(it, "")) for it in ("ENTRYPOINT", "HEALTHCHECK")
    )
    return Image(entry_point, variables, instructions["WORKDIR"], health_check, not base.startswith("scratch"))


class Engine:
    def __init__(self, scratch: Path, programs: dict[str, Path], authority: Path, processes: Processes) -> None:
        self.scratch, self.programs, self.authority, self.processes = scratch, programs, authority, processes
        self.running: dict[str, subprocess.Popen[bytes]] = {}

    def directory(self, name: str) -> Path:
        path = self.scratch / "volumes" / name
        path.mkdir(parents=True, exist_ok=True)
        return path

    def log(self, container: Container) -> Path:
        return self.scratch / f"{container.name}.log"

    def command(self, container: Container, words: list[str]) -> list[str]:
        found = image(container.image)
        hosts = self.directory(container.name) / "hosts"
        names = "".join(f"{it} {name}\n" for name, it in [("localhost", "127.0.0.1"), *container.hosts])
        # A health check must not empty the file while the container reads it.
        if not hosts.exists() or hosts.read_text() != names:
            hosts.write_text(names)
        options = ["--unshare-user", "--unshare-uts", "--hostname", container.name, "--die-with-parent", "--clearenv"]
        options += ["--uid", str(container.user), "--gid", str(container.user), "--proc", "/proc", "--dev", "/dev"]
        for path in ("/usr/lib", "/usr/lib64", "/lib", "/lib64", "/etc/ld.so.cache", "/etc/nsswitch.conf"):
            options += ["--ro-bind-try", path, path]
        programs = dict(self.programs)
        if found.has_shell:
            options += ["--ro-bind", "/usr/bin", "/bin", "--ro-bind", sys.base_prefix, "/python"]
        else:
            programs = {it: programs[it] for it in ("controlplane", "wget")}
        mounts = [Mount(path, f"/usr/bin/{name}") for name, path in programs.items()]
        mounts += [Mount(hosts, "/etc/hosts"), Mount(self.authority, "/etc/ssl/certs/ca-certificates.crt")]
        for mount in mounts + container.mounts:
            expect(mount.source.exists(), f"{container.name} mounts {mount.source}, which does not exist")
            options += ["--bind" if mount.is_writable else "--ro-bind", str(mount.source), mount.target]
        variables = {"PATH": "/usr/bin:/python/bin:/bin", "LD_LIBRARY_PATH": "/python/lib"}
        for name, value in (variables | found.variables | container.variables).items():
            options += ["--setenv", name, value]
        options += ["--dir", "/tmp", "--dir", found.directory, "--chdir", found.directory]
        if words[0].endswith("tini"):
            # It starts a process group of its own, which would outlive the container.
            options.append("--unshare-pid")
        if container.is_read_only:
            options += ["--remount-ro", "/"]
        return container.place.command(["bwrap", *options, *words])

    def start(self, container: Container) -> None:
        words = [*(container.entry_point or image(container.image).entry_point), *container.arguments]
        self.running[container.name] = self.processes.start(self.command(container, words), self.log(container))

    def complete(self, container: Container) -> bool:
        """Runs the container, and returns whether it succeeded."""
        self.start(container)
        return self.processes.wait(self.running.pop(container.name), READY_WITHIN_S) == 0

    def execute(self, container: Container, words: list[str]) -> bool:
        return subprocess.run(self.command(container, words), capture_output=True, check=False).returncode == 0

    def kill(self, container: Container) -> None:
        self.processes.forget(self.running.pop(container.name))

    def until(self, container: Container, probe: Callable[[], bool], what: str) -> None:
        deadline = time.monotonic() + READY_WITHIN_S
        while not probe():
            process = self.running.get(container.name)
            may_succeed = time.monotonic() < deadline and (process is None or process.poll() is None)
            expect(may_succeed, f"{container.name} is not {what}", self.log(container).read_text()[-3000:])
            time.sleep(0.5)
