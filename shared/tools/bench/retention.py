#!/usr/bin/env python3
"""Measures the size of the broker's store over ten retention periods.

Each period runs one-step executions with incompressible inputs. It then stops the control plane, waits until they have
expired, and erases them.
"""

import argparse
import json
import random
import subprocess
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PERIODS, INPUT_BYTES = 10, 10_000


def cli(binary: Path, data: Path, *words: str) -> str:
    command = [str(binary), "--json", "--context", str(data / "context.json"), *words]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def run_period(binary: Path, data: Path, executions: int, source: random.Random) -> None:
    command = [str(binary), "up", "--json", "--listen", "0", "--data", str(data)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as up:
        try:
            if not any('"topic":"up"' in line for line in up.stdout or ()):
                raise SystemExit("the control plane did not start")
            for _ in range(executions):
                inputs = {"message": source.randbytes(INPUT_BYTES // 2).hex()}
                draft = json.dumps({"steps": [{"id": "say", "uses": "core.echo/echo", "with": inputs}]})
                cli(binary, data, "intent", "submit", "Note", "--draft", draft, "--watch")
            cli(binary, data, "retention", "set", "1s", "--force")
        finally:
            up.terminate()
            up.communicate()


def store_bytes(data: Path) -> int:
    return sum(it.stat().st_size for it in (data / "broker" / "data").rglob("*") if it.is_file())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick")
    parser.add_argument("--executions", type=int, default=20, help="executions per period")
    arguments = parser.parse_args()
    binary, source, sizes = arguments.binaries / "controlplane", random.Random(1), []
    with tempfile.TemporaryDirectory(prefix="retention-") as root:
        data = Path(root) / "data"
        for period in range(1, PERIODS + 1):
            run_period(binary, data, arguments.executions, source)
            before = store_bytes(data)
            time.sleep(1)
            output = cli(binary, data, "erase", "--data", str(data), "--due")
            sizes.append(store_bytes(data))
            erased = len(json.loads(output)["erased"])
            print(f"period {period}: {erased} erased, {before - sizes[-1]} bytes freed, {sizes[-1]} bytes remain")
    print(f"{(sizes[-1] - sizes[0]) // ((PERIODS - 1) * arguments.executions)} bytes remain per execution")


if __name__ == "__main__":
    main()
