"""What the end-to-end checks share: processes, their environment, and the runnable blocks of the manual."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
DEBUG_BUILD = ROOT / "target" / "debug"
BINARIES = ("controlplane", "intake", "planner", "verifier", "executor", "projector")
# The timeout for `up`, and for each script and page. It allows for a busy machine.
WITHIN_S = 60
# A process may install its dependencies before it is ready.
READY_WITHIN_S = 180
NODE_AT_LEAST = 20


class Failed(Exception):
    """A failure with a human-readable message."""


def expect(holds: object, what: str, output: str = "") -> None:
    if not holds:
        raise Failed(f"{what}\n{output}".rstrip())


class Processes:
    """Runs each process in its own session, so that its children are stopped with it."""

    def __init__(self) -> None:
        self.started: list[subprocess.Popen[bytes]] = []

    def start(self, command: list[str], log: Path, **options: Any) -> subprocess.Popen[bytes]:
        with log.open("wb") as out:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.STDOUT, start_new_session=True,
                **options,
            )  # fmt: skip
        self.started.append(process)
        return process

    def until(self, process: subprocess.Popen[bytes], log: Path, text: str, times: int = 1) -> None:
        deadline = time.monotonic() + READY_WITHIN_S
        while log.read_text().count(text) < times:
            if process.poll() is not None:
                self.forget(process)
                raise Failed(f"{log.stem} exited before it was ready\n{log.read_text()}".rstrip())
            expect(time.monotonic() < deadline, f"{log.stem} was not ready within {READY_WITHIN_S} s", log.read_text())
            time.sleep(0.1)

    def wait(self, process: subprocess.Popen[bytes], within_s: float) -> int:
        """Waits for a process to exit and returns its exit code."""
        process.wait(within_s)
        self.forget(process)
        return process.returncode

    def forget(self, process: subprocess.Popen[bytes]) -> None:
        """Kills the rest of a process's group and stops tracking the process, because its PID may soon be reused."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        self.started.remove(process)

    def close(self) -> None:
        # The control plane starts first and stops last.
        for process in reversed(self.started.copy()):
            process.send_signal(signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(30)
            self.forget(process)


def run_parts(parts: Iterable[tuple[str, Callable[[], bool | None]]], processes: Processes) -> bool:
    """Runs the parts of a check and prints when each finished. A part that returns False is reported as skipped.
    Stops all processes afterwards, including on SIGTERM. Returns False if a part fails."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    began = time.monotonic()
    try:
        for name, part in parts:
            said = "skipped: " if part() is False else ""
            print(f"{time.monotonic() - began:5.1f} s  {said}{name}", flush=True)
    except (Failed, OSError, subprocess.TimeoutExpired) as failed:
        print(f"failed: {failed}", file=sys.stderr)
        return False
    finally:
        processes.close()
    return True


def environment(binaries: Path, root: Path) -> dict[str, str]:
    """Returns the environment for a check's commands. It uses the check's own binaries and excludes any existing
    control plane login."""
    env = {name: value for name, value in os.environ.items() if not name.startswith("CONTROL_PLANE_")}
    if server := os.environ.get("CONTROL_PLANE_NATS_SERVER"):
        env["CONTROL_PLANE_NATS_SERVER"] = server
    return env | {
        "PATH": f"{binaries}{os.pathsep}{os.environ['PATH']}",
        "XDG_CONFIG_HOME": str(root / "config"),
        "XDG_STATE_HOME": str(root / "state"),
        "PYTHONUNBUFFERED": "1",
    }


def repository_files() -> list[Path]:
    """Returns the tracked files, and new files that are not ignored."""
    listed = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
        cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True,
    ).stdout  # fmt: skip
    return sorted({ROOT / name for name in listed.split("\0") if (ROOT / name).is_file()})


def node(what: str = "the Node scripts") -> bool:
    """Returns True if a recent enough version of Node is installed."""
    if not shutil.which("node") or not shutil.which("npm"):
        print(f"skipped: {what}, because node or npm is not installed")
        return False
    version = subprocess.run(["node", "--version"], capture_output=True, text=True, check=True).stdout
    if int(version.strip().lstrip("v").split(".")[0]) < NODE_AT_LEAST:
        print(f"skipped: {what}, because node {version.strip()} is older than {NODE_AT_LEAST}")
        return False
    return True


# A block's location, its commands, and its expected output lines.
Block = tuple[str, str, list[str]]


def blocks_of(page: Path) -> list[Block]:
    """Returns the page's runnable blocks."""
    found: list[Block] = []
    for fence in re.finditer(r"^```(\w+)\n(.*?)^```$", page.read_text(), re.MULTILINE | re.DOTALL):
        kind, body = fence.groups()
        if kind == "sh":
            line = page.read_text()[: fence.start()].count("\n") + 1
            found.append((f"{page.relative_to(ROOT)}:{line}", body, []))
        elif kind == "text":
            found[-1][2].extend(body.splitlines())
    return found


def missing_of(wanted: list[str], output: str) -> str | None:
    """Returns the first expected line that is missing from the output or out of order, or None."""
    lines = iter(output.splitlines())
    for line in wanted:
        pattern = ".*".join(map(re.escape, line.split("…")))
        pattern = re.sub(r"(?:\\ )+", r"\\s+", pattern)
        if not any(re.fullmatch(pattern, printed.rstrip()) for printed in lines):
            return line
    return None
