"""A folder in which one instance of a third-party server runs, used to observe its side effects."""

import contextlib
import hashlib
import json
import os
import random
import shutil
import sqlite3
import struct
import subprocess
import sys
import wave
import zlib
from pathlib import Path
from typing import Any

SERVERS = ("filesystem", "git", "sqlite", "memory", "everything")
# With a fixed author and date, the same commits have the same ids in both sandboxes.
GIT = {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"} | {
    f"GIT_{role}_{name}": value
    for role in ("AUTHOR", "COMMITTER")
    for name, value in (("NAME", "check"), ("EMAIL", "check@example.com"), ("DATE", "1700000000 +0000"))
}
# 3 MiB of pixels that do not compress.
IMAGE_SIDE = 1024


class Sandbox:
    def __init__(self, root: Path, server: str, side: str) -> None:
        self.root = root
        self.server = server
        self.folder = root / side / server
        self.log = root / side / f"{server}.requests"
        self.logged = 0

    def create(self) -> None:
        self.folder.mkdir(parents=True)
        if self.server == "filesystem":
            (self.folder / "image.png").write_bytes(noise_png())
            with wave.open(str(self.folder / "sound.wav"), "wb") as sound:
                sound.setparams((1, 1, 8000, 0, "NONE", ""))
                sound.writeframes(bytes(range(256)))
        if self.server == "sqlite":
            with contextlib.closing(sqlite3.connect(self.folder / "data.db")) as database:
                database.execute("CREATE TABLE notes (text TEXT)")
        if self.server == "git":
            (self.folder / "notes.txt").write_text("first\n")
            self.git("init", "--initial-branch", "main")
            self.git("add", ".")
            self.git("commit", "--message", "Add the notes")

    def command(self) -> list[str]:
        """Starts the server in the sandbox with a fixed environment, which `get-env` returns."""
        script = str(self.root / f"node_modules/@modelcontextprotocol/server-{self.server}/dist/index.js")
        python, sdk_1 = self.root / "python", self.root / "python-sqlite"
        words = {
            "filesystem": ["node", script, "."],
            "git": [f"PYTHONPATH={python}", *(f"{name}={value}" for name, value in GIT.items()),
                    sys.executable, "-m", "mcp_server_git", "--repository", "."],
            # This server needs version 1 of the SDK.
            "sqlite": [f"PYTHONPATH={sdk_1}{os.pathsep}{python}",
                       sys.executable, "-c", "from mcp_server_sqlite import main; main()", "--db-path", "data.db"],
            "memory": [f"MEMORY_FILE_PATH={self.folder / 'memory.jsonl'}", "node", script],
            "everything": ["GZIP_ALLOWED_DOMAINS=127.0.0.1", "node", script],
        }[self.server]  # fmt: skip
        # `tee` writes to the log first, so a request is logged before the server can respond to it.
        record = 'cd "$1" && log=$2 && shift 2 && tee /dev/fd/3 3>&1 >>"$log" | env -i "$@"'
        path = os.pathsep.join(str(Path(found).parent) for name in ("node", "git") if (found := shutil.which(name)))
        return ["sh", "-c", record, "sh", str(self.folder), str(self.log), f"PATH={path}", *words]

    def received(self) -> list[dict[str, Any]]:
        """Returns the calls, prompt requests and resource reads that reached the server since the last check."""
        with self.log.open("rb") as log:
            log.seek(self.logged)
            lines = [line for line in log if line.endswith(b"\n")]
        self.logged += sum(map(len, lines))
        return [
            {"name": it["params"].get("name") or it["params"]["uri"], "arguments": it["params"].get("arguments") or {}}
            for it in map(json.loads, lines)
            if it.get("method") in ("tools/call", "prompts/get", "resources/read")
        ]

    def state(self) -> dict[str, Any]:
        if self.server == "sqlite":
            with contextlib.closing(sqlite3.connect(self.folder / "data.db")) as database:
                return {"dump": list(database.iterdump())}
        state: dict[str, Any] = {
            str(path.relative_to(self.folder)): path.is_dir() or hashlib.sha256(path.read_bytes()).hexdigest()
            for path in self.folder.rglob("*")
            if ".git" not in path.relative_to(self.folder).parts
        }
        if self.server == "git":
            state["branches"] = self.git("for-each-ref", "--format=%(HEAD) %(refname) %(objectname)")
            state["index"] = self.git("ls-files", "--stage")
        return state

    def git(self, *words: str) -> str:
        env = GIT | {"PATH": os.environ["PATH"]}
        return subprocess.run(
            ["git", *words], cwd=self.folder, env=env, stdout=subprocess.PIPE, text=True, check=True
        ).stdout


def noise_png() -> bytes:
    def chunk(kind: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    noise = random.Random(0)
    rows = b"".join(b"\0" + noise.randbytes(3 * IMAGE_SIDE) for _ in range(IMAGE_SIDE))
    header = chunk(b"IHDR", struct.pack(">IIBBBBB", IMAGE_SIDE, IMAGE_SIDE, 8, 2, 0, 0, 0))
    return b"\x89PNG\r\n\x1a\n" + header + chunk(b"IDAT", zlib.compress(rows, 0)) + chunk(b"IEND", b"")
