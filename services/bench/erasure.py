#!/usr/bin/env python3
"""Measures a search and the pause of an erasure run, on a log of one-step executions."""

import argparse
import json
import signal
import subprocess
import tempfile
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from retention import ROOT, cli, store_bytes


def fill(data: Path, executions: int) -> None:
    context = json.loads((data / "context.json").read_text())
    token = context["identities"]["submitter"]["token"]
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def submit(number: int) -> None:
        step = {"id": "say", "uses": "core.echo/echo", "with": {"message": f"customer-{number}"}}
        body = {"workspaceId": "demo", "text": "Note", "draft": {"steps": [step]}, "waitMs": 5000}
        request = urllib.request.Request(f"{context['url']}/v1/intents", json.dumps(body).encode(), headers)
        with urllib.request.urlopen(request) as response:
            response.read()

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(submit, range(executions)))


def wait_for(up: "subprocess.Popen[str]", text: str) -> str:
    return next(line for line in up.stdout or () if text in line)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick")
    parser.add_argument("--executions", type=int, default=5000)
    arguments = parser.parse_args()
    binary = arguments.binaries / "controlplane"
    with tempfile.TemporaryDirectory(prefix="erasure-") as root:
        data = Path(root) / "data"
        command = [str(binary), "up", "--json", "--listen", "0", "--erase-at", "off", "--data", str(data)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as up:
            try:
                wait_for(up, '"topic":"up"')
                started = time.monotonic()
                fill(data, arguments.executions)
                filled = time.monotonic()
                cli(binary, data, "erasure", "request", "one", "--containing", "customer-0", "--reason", "Test", "-y")
                print(f"{store_bytes(data)} bytes, written in {filled - started:.1f} s")
                print(f"searched in {time.monotonic() - filled:.1f} s")
                up.send_signal(signal.SIGUSR1)
                for text in ("resumed", '"run f'):
                    print(json.loads(wait_for(up, text))["text"])
            finally:
                up.terminate()
                up.communicate()


if __name__ == "__main__":
    main()
