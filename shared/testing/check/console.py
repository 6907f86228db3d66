#!/usr/bin/env python3
"""Checks the web console: types, unit tests, that the committed build is current, and end-to-end tests in Chromium.

Works on a copy in a temporary directory, and starts `controlplane up` there on free ports. Uses Chromium from PATH;
when run as root, installs it from Debian if it is missing. Stops only the processes that it started. Exit codes:
0 if all checks pass, 1 if a check fails, 2 if the checks cannot run on this machine.
"""

import argparse
import contextlib
import filecmp
import json
import re
import shutil
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from dependencies import has_chromium, install_node
from harness import DEBUG_BUILD, ROOT, Failed, Processes, environment, expect, node, run_parts

CONSOLE = ROOT / "services" / "adapters" / "console"
# The console imports these generated types by relative path, so the copy keeps the repository layout.
API_TYPES = ROOT / "shared" / "sdk" / "typescript" / "src" / "operations.ts"

# The story that every change must pass. The part `stories` has the others.
FIRST_STORY = "approver"
PARTS = ("source", "first-story", "stories", "walk")

WITHIN_S = 900
DIGEST = "sha256:" + "0" * 64
# A skill that moves money. The browser test approves none of its steps, so it needs no worker.
BANK = {
    "schemaVersion": "1.0.0",
    "skill": {"key": "walk.bank", "version": "1.0.0", "entryPoint": "nats:walk-bank"},
    "publisher": {"id": "development", "provenance": "development"},
    "artifact": {"digest": DIGEST, "files": [{"path": "worker.py", "digest": DIGEST, "size": 1}]},
    "compatibility": {
        "contractsSpec": {"minVersion": "1.0.0"},
        "controlPlaneFeature": {"minVersion": "1.0.0"},
        "requiredCapabilities": [{"key": "control-plane.core"}, {"key": "control-plane.approval"}],
    },
    "metadata": {
        "description": "Payments for the browser test",
        "actions": {
            "pay": {
                "description": "Pays a customer",
                "input": {
                    "type": "object",
                    "required": ["amountMinor", "currency"],
                    "properties": {
                        "to": {"type": "string"},
                        "amountMinor": {"type": "integer"},
                        "currency": {"type": "string"},
                    },
                },
                "output": {},
                "effect": "money",
                "risk": "medium",
                "amount": {"minor": "/amountMinor", "currency": "/currency"},
                "sensitiveInputs": {"/to": "account"},
            }
        },
    },
}


class Check:
    def __init__(self, binaries: Path, pictures: Path | None, root: Path) -> None:
        self.root = root
        self.copy = root / CONSOLE.relative_to(ROOT)
        self.picture_options = ["--out", str(pictures)] if pictures else []
        self.processes = Processes()
        self.env = environment(binaries, root)

    def run(self, *command: str) -> None:
        log = self.root / "run.log"
        process = self.processes.start(list(command), log, cwd=self.copy, env=self.env)
        code = self.processes.wait(process, WITHIN_S)
        expect(code == 0, f"`{' '.join(command[:3])}` exited with code {code}", log.read_text())

    def install(self) -> None:
        shutil.copytree(CONSOLE, self.copy, ignore=shutil.ignore_patterns("node_modules"))
        types = self.root / API_TYPES.relative_to(ROOT)
        types.parent.mkdir(parents=True)
        shutil.copyfile(API_TYPES, types)
        install_node(CONSOLE, self.copy)

    def source(self) -> None:
        self.run("npm", "run", "check")
        self.run("npm", "test")

    def built(self) -> None:
        self.run("npm", "run", "build")
        files = {path.relative_to(folder / "dist") for folder in (CONSOLE, self.copy)
                 for path in (folder / "dist").rglob("*") if path.is_file()}  # fmt: skip
        _, other, missing = filecmp.cmpfiles(CONSOLE / "dist", self.copy / "dist", map(str, files), shallow=False)
        expect(not other + missing, f"`dist` is out of date with `src`: {', '.join(other + missing)}",
               "run `npm run build` in services/adapters/console, and commit the result")  # fmt: skip

    def provider(self) -> Path:
        """Starts a local identity provider, and returns the configuration file that grants its user access."""
        log, file = self.root / "provider.log", self.root / "providers.json"
        command = ["node", "e2e/provider.mjs", "--file", str(file)]
        provider = self.processes.start(command, log, cwd=self.copy, env=self.env)
        self.processes.until(provider, log, "Identity provider listening at")
        return file

    def install_bank(self) -> None:
        manifest, signed = self.root / "bank.json", self.root / "bank.signed.json"
        manifest.write_text(json.dumps(BANK))
        skill = ["controlplane", "--context", str(self.root / ".control-plane" / "context.json"), "skill"]
        self.run(*skill, "sign", str(manifest), "--out", str(signed))
        self.run(*skill, "install", str(signed))

    def story(self, name: str) -> None:
        self.run("node", f"e2e/stories/{name}.mjs", *self.picture_options)

    def walk(self) -> None:
        env = {**self.env, "CONTROL_PLANE_IDENTITY_PROVIDERS_FILE": str(self.provider())}
        log = self.root / "up.log"
        command = ["controlplane", "up", "--listen", "127.0.0.1:0"]
        up = self.processes.start(command, log, cwd=self.root, env=env)
        self.processes.until(up, log, "Ctrl-C")
        links = re.findall(r"http\S+/sign-in#code=\S+", log.read_text())
        expect(links, "`up` did not print a sign-in link", log.read_text())
        context = json.loads((self.root / ".control-plane" / "context.json").read_text())
        tokens = {name: identity["token"] for name, identity in context["identities"].items()}
        self.install_bank()
        self.run("npm", "run", "e2e", "--", "--link", links[0], "--submitter", tokens["submitter"],
                 "--operator", tokens["admin"], "--projector", str(child(up.pid, "projector")),
                 "--context", str(self.root / ".control-plane" / "context.json"),
                 "--payment", "walk.bank/pay", *self.picture_options)  # fmt: skip


def child(parent: int, name: str) -> int:
    """Returns the process ID of a service that `up` started."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            status, command = (process / "status").read_text(), (process / "cmdline").read_bytes()
            if f"\nPPid:\t{parent}\n" in status and command.split(b"\0")[0].split(b"/")[-1] == name.encode():
                return int(process.name)
    raise Failed(f"`up` has no child process named `{name}`")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD,
        help="directory that contains `controlplane` (default: target/debug)")  # fmt: skip
    parser.add_argument("--pictures", type=Path, metavar="DIR", help="save a screenshot of every page here")
    parser.add_argument("parts", nargs="*", metavar="PART", default=PARTS, help=f"run only these: {', '.join(PARTS)}")
    options = parser.parse_args()
    if unknown := [it for it in options.parts if it not in PARTS]:
        parser.error(f"unknown part `{unknown[0]}`: use {', '.join(PARTS)}")
    if not node("the console"):
        print("install Node.js to check the console", file=sys.stderr)
        return 2
    if options.parts != ["source"] and not has_chromium():
        print("install Chromium to check the console", file=sys.stderr)
        return 2
    pictures = options.pictures and options.pictures.resolve()
    with tempfile.TemporaryDirectory(prefix="console-") as root:
        check = Check(options.binaries.resolve(), pictures, Path(root).resolve())
        names = sorted(file.stem for file in (CONSOLE / "e2e" / "stories").glob("*.mjs"))
        stories = {name: (f"the story `{name}` passes", partial(check.story, name)) for name in names}
        by_name: dict[str, list[tuple[str, Callable[[], None]]]] = {
            "source": [
                ("type checks, lint and unit tests pass", check.source),
                ("the committed build is up to date", check.built),
            ],
            "first-story": [stories[FIRST_STORY]],
            "stories": [story for name, story in stories.items() if name != FIRST_STORY],
            "walk": [("end-to-end browser tests pass", check.walk)],
        }
        parts = [("dependencies install", check.install), *(part for name in options.parts for part in by_name[name])]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
