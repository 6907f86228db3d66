"""Runs the services of a control plane under Callgrind, which counts their instructions and function calls."""

import os
import platform
import re
import select
import shutil
import signal
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from dependencies import conda_tool
from harness import expect
from tools import WITHIN_S, Check

SERVICES = ("intake", "planner", "verifier", "executor", "projector")
# sqlx asks for the number of changed rows after each statement, including a query.
CALLS = {"malloc": "allocations", "calloc": "allocations", "realloc": "allocations", "sqlite3_changes": "SQL"}
MEASURES = ("instructions", "allocations", "SQL")


def find_valgrind() -> Path | None:
    if (platform.system(), platform.machine()) != ("Linux", "x86_64"):
        print("skipped: instructions, allocations and SQL, which are counted on x86-64 Linux")
    elif found := shutil.which("valgrind") or conda_tool("valgrind"):
        return Path(found)
    else:
        print("skipped: instructions, allocations and SQL, because neither valgrind nor micromamba is installed")
    return None


def parse(profile: str) -> Counter[str]:
    counts = Counter({"instructions": int(re.findall(r"^totals: (\d+)", profile, re.MULTILINE)[0])})
    # Only the first mention of a function has its name.
    for number, name in re.findall(rf"fn=\((\d+)\) ({'|'.join(CALLS)})\n", profile):
        counts[CALLS[name]] += sum(map(int, re.findall(rf"cfn=\({number}\).*\ncalls=(\d+)", profile)))
    return counts


class CountedServices:
    """Replaces each service that `up` started with one that has the same environment and address."""

    def __init__(self, check: Check, valgrind: Path, kept: Path | None) -> None:
        self.valgrind = valgrind
        self.kept = kept
        self.check = check
        self.folder = check.root / "callgrind"
        self.folder.mkdir()
        self.services: dict[str, subprocess.Popen[bytes]] = {}
        for children in Path(f"/proc/{check.up.pid}/task").glob("*/children"):
            for pid in children.read_text().split():
                name = Path(f"/proc/{pid}/comm").read_text().strip()
                if name in SERVICES:
                    self.start(name, self.stop_original(int(pid)))
        expect(len(self.services) == len(SERVICES), "`up` did not start every service")
        for name, process in self.services.items():
            check.processes.until(process, self.folder / f"{name}.log", "running")
        self.command("instrumentation", "on")

    def stop_original(self, pid: int) -> dict[str, str]:
        """Returns the service's environment."""
        env = dict(it.split("=", 1) for it in Path(f"/proc/{pid}/environ").read_text().split("\0") if it)
        address = (self.check.root / env["CONTROL_PLANE_ADDRESS_FILE"]).read_text()
        # `up` cannot restart a service without opening its log.
        log = Path(f"/proc/{pid}/fd/2").resolve()
        log.unlink()
        log.mkdir()
        with os.fdopen(os.pidfd_open(pid)) as exited:
            os.kill(pid, signal.SIGTERM)
            expect(select.select([exited], [], [], WITHIN_S)[0], "a service did not stop")
        return env | {"CONTROL_PLANE_LISTEN": address}

    def start(self, name: str, env: dict[str, str]) -> None:
        program = self.folder / name
        program.symlink_to(Path(f"/proc/{self.check.up.pid}/exe").resolve())
        options = ["--quiet", "--tool=callgrind", "--instr-atstart=no"]
        command = [str(self.valgrind), *options, f"--callgrind-out-file={program}.profile", str(program)]
        log = program.with_suffix(".log")
        self.services[name] = self.check.processes.start(command, log, cwd=self.check.root, env=env)

    def command(self, *words: str) -> None:
        for process in self.services.values():
            self.check.run(str(self.valgrind.with_name("vgdb")), f"--pid={process.pid}", *words)

    @contextmanager
    def paused(self, name: str) -> Iterator[None]:
        self.services[name].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.services[name].send_signal(signal.SIGCONT)

    def take_counts(self) -> Counter[str]:
        """Returns the counts since the last call."""
        self.command("dump")
        counts = Counter[str]()
        for name in SERVICES:
            [profile] = self.folder.glob(f"{name}.profile.*")
            counts += parse(profile.read_text())
            if self.kept:
                self.kept.mkdir(parents=True, exist_ok=True)
                shutil.copy(profile, self.kept)
            profile.unlink()
        return counts
