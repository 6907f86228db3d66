#!/usr/bin/env python3
"""Validates the published API documents against the running API, using each format's own tools.

Starts `controlplane up` on free ports in a temporary folder. Sends requests generated from `/openapi.json` and a seed,
as an administrator and as a submitter. No response may be a server error, except for temporary unavailability that the
document specifies. Every status, media type and body must match the document. Feeds are skipped because they do not
end. If Node is available, `/asyncapi.json` is validated with the AsyncAPI parser.

Installs dependencies at pinned versions and hashes, and stops only what it started. Exit code
0: the check passed; 1: it failed.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from dependencies import install_node, virtual_environment
from harness import BINARIES, DEBUG_BUILD, Failed, Processes, environment, expect, node, run_parts

HERE = Path(__file__).resolve().parent


# The essential conformance checks. None of them verifies that a body without a required field is rejected.
# `status_code_conformance` and the project's own tests cover that.
CHECKS = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
# The phases of the short run for each identity. The submitter's requests reach more code. The `coverage` phase, which
# tries every kind of value in every position, gives much the same results for both.
IDENTITIES = {"submitter": "examples,coverage,fuzzing,stateful", "admin": "examples,fuzzing,stateful"}
# Examples per operation. A run takes a minute or two with the first value, and a whole night with the second.
EXAMPLES, EXAMPLES_LONG = 15, 500
WITHIN_S, WITHIN_LONG_S = 600, 4 * 3600


class Check:
    def __init__(self, options: argparse.Namespace, root: Path) -> None:
        self.options = options
        self.root = root
        self.processes = Processes()
        self.env = environment(options.binaries, root)

    def run(self, command: Sequence[str | Path | int], within_s: float) -> str:
        """Runs a command and returns its output. On timeout, stops it and raises an error that contains the output."""
        log = self.root / "run.log"
        process = self.processes.start(list(map(str, command)), log, cwd=self.root, env=self.env)
        shown = Path(str(command[0])).name
        try:
            code = self.processes.wait(process, within_s)
        except subprocess.TimeoutExpired:
            raise Failed(f"{shown} timed out after {within_s} s\n{log.read_text()}") from None
        expect(code == 0, f"{shown} exited with code {code}", log.read_text())
        return log.read_text()

    def start(self) -> None:
        for name in BINARIES:
            binary = self.options.binaries / name
            expect(binary.is_file(), f"no `{name}` in {binary.parent}: cargo build --workspace --bins")
        log = self.root / "up.log"
        # Requests about notifications need a notifier. This one has no destinations.
        (self.root / "notices.json").write_text('{"destinations": {}}')
        command = ["controlplane", "up", "--listen", "127.0.0.1:0", "--notices", "notices.json"]
        up = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.install()
        self.processes.until(up, log, "Press Ctrl-C to stop.")
        self.context = json.loads((self.root / ".control-plane" / "context.json").read_text())
        for name in ("openapi", "asyncapi"):
            with urllib.request.urlopen(f"{self.context['url']}/{name}.json", timeout=30) as answer:
                (self.root / f"{name}.json").write_bytes(answer.read())

    def install(self) -> None:
        self.schemathesis = virtual_environment(HERE / "requirements.txt") / "bin" / "schemathesis"
        self.node = node("the AsyncAPI parser")
        if self.node:
            install_node(HERE, self.root)

    # Checks

    def openapi(self, identity: str) -> None:
        long = self.options.long
        output = self.run([
            self.schemathesis, "--no-color", "--config-file", HERE / "schemathesis.toml",
            "run", self.root / "openapi.json", "--url", self.context["url"],
            "--header", f"Authorization: Bearer {self.context['identities'][identity]['token']}",
            "--checks", CHECKS, "--exclude-path-regex", r".*/events$", "--seed", self.options.seed,
            "--max-examples", self.options.examples, "--warnings", "off", "--generation-database", "none",
            "--phases", IDENTITIES["submitter" if long else identity],
        ], WITHIN_LONG_S if long else WITHIN_S)  # fmt: skip
        cases = [line.strip() for line in output.splitlines() if " generated, " in line]
        expect(cases, "schemathesis did not report what it sent", output)
        print(f"         as {identity}: {cases[0]}")

    def asyncapi(self) -> bool:
        """Validates the AsyncAPI document. Returns False if Node is not available."""
        if self.node:
            output = self.run(["node", HERE / "asyncapi.mjs", self.root / "asyncapi.json", self.root], WITHIN_S)
            expect("error: " not in output, "the AsyncAPI document is invalid", output)
            print("        ", output.strip().replace("\n", "\n         "))
        return self.node


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD,
        help="directory of `controlplane` and the services (default: target/debug)")  # fmt: skip
    parser.add_argument("--seed", type=int, default=11, help="seed for the generated requests (default: 11)")
    parser.add_argument("--long", action="store_true", help=f"{EXAMPLES_LONG} examples per operation; takes hours")
    parser.add_argument("--examples", type=int, metavar="N", help=f"examples per operation (default: {EXAMPLES})")
    options = parser.parse_args()
    options.binaries = options.binaries.resolve()
    options.examples = options.examples or (EXAMPLES_LONG if options.long else EXAMPLES)
    return options


def main() -> int:
    options = arguments()
    with tempfile.TemporaryDirectory(prefix="published-") as root:
        check = Check(options, Path(root).resolve())
        parts: list[tuple[str, Callable[[], bool | None]]] = [("the control plane is running", check.start)]
        for identity in IDENTITIES:
            parts.append((f"responses match the OpenAPI document as {identity}", partial(check.openapi, identity)))
        parts.append(("the AsyncAPI document is valid", check.asyncapi))
        if run_parts(parts, check.processes):
            return 0
    long = " --long" if options.long else ""
    again = f"python3 shared/testing/check/published.py --seed {options.seed} --examples {options.examples}{long}"
    print(f"to reproduce: {again}", file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main())
