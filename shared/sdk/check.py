#!/usr/bin/env python3
"""Tests both SDK packages as a user would, against a dedicated control plane.

Starts `controlplane up` on free ports in a temporary directory, and installs the packages there from source, with
their dependencies at the versions and hashes pinned here. Stops only the processes that it started. Exit code 0: all
checks passed; 1: a check failed.
"""

import argparse
import filecmp
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
sys.path.insert(0, str(ROOT / "shared" / "testing" / "check"))
sys.dont_write_bytecode = True

from dependencies import install_node, install_python  # noqa: E402
from harness import Processes, environment, expect, node, run_parts  # noqa: E402

DESK = ROOT / "deploy" / "demo" / "clients" / "desk.json"
WITHIN_S = 60


@dataclass(frozen=True)
class Language:
    name: str
    client: list[str | Path]
    worker: list[str | Path]
    # The code fence language of the README's examples, and the command that runs them.
    fence: str
    run: Callable[[Path], list[str | Path]]


class Check:
    def __init__(self, controlplane: Path, has_node: bool, root: Path) -> None:
        self.controlplane = controlplane
        self.has_node = has_node
        self.root = root
        self.python = root / "python"
        self.typescript = root / "typescript"
        self.app = root / "app"
        self.effects = root / "effects"
        self.processes = Processes()
        self.env = environment(controlplane.parent, root) | {"PYTHONPATH": str(self.python)}

    def run(self, command: list[str | Path], cwd: Path | None = None, **env: str) -> str:
        done = subprocess.run(
            command, cwd=cwd or self.root, env=self.env | env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=WITHIN_S, check=False,
        )  # fmt: skip
        said = done.stdout + done.stderr
        expect(done.returncode == 0, f"`{' '.join(map(str, command[:6]))}` exited with code {done.returncode}", said)
        return done.stdout

    def start(self) -> None:
        for name in ("deploy", "shared"):
            (self.root / name).symlink_to(ROOT / name)
        log = self.root / "up.log"
        up = self.processes.start(
            [str(self.controlplane), "up", "--listen", "127.0.0.1:0"], log, cwd=self.root, env=self.env
        )
        with ThreadPoolExecutor() as pool:
            # `map` propagates an exception from either installation.
            list(pool.map(lambda install: install(), [self.install_python, self.install_typescript]))
        self.processes.until(up, log, "Press Ctrl-C to stop.")
        context = json.loads((self.root / ".control-plane" / "context.json").read_text())
        self.run([self.controlplane, "skill", "sign", DESK, "--out", self.root / "desk.json"])
        self.run([self.controlplane, "skill", "install", self.root / "desk.json"])
        added = self.run([self.controlplane, "--json", "user", "add", "desk", "--role", "worker", "--type", "service"])
        self.asks = {
            "CONTROL_PLANE_URL": context["url"],
            "CONTROL_PLANE_TOKEN": context["identities"]["submitter"]["token"],
            "APPROVER_TOKEN": context["identities"]["approver"]["token"],
        }
        self.works = {
            "CONTROL_PLANE_URL": context["url"],
            "CONTROL_PLANE_TOKEN": json.loads(added)["token"],
            "CONTROL_PLANE_NATS_URL": context["natsUrl"],
            "CONTROL_PLANE_NATS_PASSWORD_FILE": context["worker"]["passwordFile"],
        }

    def install_python(self) -> None:
        pip: list[str | Path] = [
            sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-input", "--no-deps",
            "--target", self.python,
        ]  # fmt: skip
        install_python(HERE / "requirements.txt", self.python)
        # Releases documented this path, which is a link to this directory.
        self.run([*pip, "--no-build-isolation", ROOT / "deploy" / "sdk" / "python"])

    def install_typescript(self) -> None:
        if not self.has_node:
            return
        shutil.copytree(HERE / "typescript", self.typescript, ignore=shutil.ignore_patterns("node_modules"))
        install_node(HERE / "typescript", self.typescript)
        self.app.mkdir()
        (self.app / "package.json").write_text('{ "private": true, "type": "module" }')
        # The examples' other dependencies are already installed, so no registry request is needed.
        there = self.typescript / "node_modules"
        packages = [self.typescript, there / "@nats-io" / "transport-node", there / "ajv"]
        self.run(["npm", "install", "--offline", "--no-audit", "--no-fund", "--loglevel=error", *packages], self.app)

    def is_current(self) -> None:
        """Checks that committed generated files are up to date."""
        self.run([sys.executable, HERE / "generate.py", "--check"])
        if not self.has_node:
            return
        self.run(["npx", "biome", "check"], self.typescript)
        built = self.root / "dist"
        self.run(["npx", "tsc", "--outDir", built], self.typescript)
        names = {path.name for folder in (built, HERE / "typescript" / "dist") for path in folder.iterdir()}
        _, other, missing = filecmp.cmpfiles(built, HERE / "typescript" / "dist", names, shallow=False)
        expect(not other + missing, f"`dist` is out of date with `src`: {', '.join(other + missing)}",
               "run `npm run build` in shared/sdk/typescript, and commit the changes")  # fmt: skip
        self.run(["npx", "tsc", "--project", "test", "--outDir", self.app], self.typescript)

    def languages(self) -> list[Language]:
        tests = HERE / "python" / "tests"
        python: list[str | Path] = [sys.executable]
        found = [
            Language("Python", [*python, tests / "client.py"], [*python, tests / "worker.py"], "python",
                     lambda code: [sys.executable, code]),
            Language("TypeScript", ["node", self.app / "client.js"], ["node", self.app / "worker.js"], "js",
                     lambda code: ["node", code]),
        ]  # fmt: skip
        return found if self.has_node else found[:1]

    def work(self, language: Language, command: list[str | Path] | None = None, **env: str) -> subprocess.Popen[bytes]:
        """Starts a worker, and waits until it is serving."""
        log = self.root / f"{language.name}-worker-{len(list(self.root.glob('*.log')))}.log"
        self.effects.touch()
        memory = self.root / f"{language.name}.memory"
        command = command or [*language.worker, DESK, memory, self.effects]
        worker = self.processes.start(list(map(str, command)), log, cwd=self.root, env=self.env | self.works | env)
        self.processes.until(worker, log, "serving desk")
        return worker

    def worker_log(self, language: Language) -> Path:
        return max(self.root.glob(f"{language.name}-worker-*.log"), key=lambda path: path.stat().st_mtime)

    def stop(self, worker: subprocess.Popen[bytes]) -> None:
        worker.send_signal(signal.SIGTERM)
        code = self.processes.wait(worker, WITHIN_S)
        expect(code == 0, f"after SIGTERM, the worker exited with code {code}")

    def ask(self, language: Language, about: str) -> subprocess.Popen[bytes]:
        log = self.root / f"{language.name}-{about}.log"
        command = list(map(str, [*language.client, about]))
        return self.processes.start(command, log, cwd=self.root, env=self.env | self.asks)

    def is_done_once(self, language: Language, asking: subprocess.Popen[bytes], about: str) -> None:
        code = self.processes.wait(asking, WITHIN_S)
        expect(code == 0, f"`{about}` got no result", (self.root / f"{language.name}-{about}.log").read_text())
        times = self.effects.read_text().splitlines().count(about)
        expect(times == 1, f"the effect of `{about}` occurred {times} times, expected 1")

    def asks_and_votes(self, language: Language) -> None:
        worker = self.work(language)
        self.run(language.client, **self.asks)
        self.stop(worker)

    def is_killed(self, language: Language) -> None:
        """Tests a worker that is killed between a side effect and its response, and then restarted."""
        worker = self.work(language)
        asking = self.ask(language, "killed")
        code = self.processes.wait(worker, WITHIN_S)
        expect(code == -signal.SIGKILL, f"the worker was not killed: it exited with code {code}")
        worker = self.work(language)
        self.is_done_once(language, asking, "killed")
        self.stop(worker)

    def returns_invalid_output(self, language: Language) -> None:
        worker = self.work(language)
        self.processes.wait(self.ask(language, "circular"), WITHIN_S)
        output = (self.root / f"{language.name}-circular.log").read_text()
        expect("OUTPUT_NOT_JSON" in output, "the caller did not receive the cause", output)
        times = self.effects.read_text().splitlines().count("circular")
        expect(times == 1, f"the effect occurred {times} times, expected 1")
        self.stop(worker)

    def is_busy(self, language: Language) -> None:
        """Tests that a call for which there is no room goes back to the control plane, and runs later."""
        worker = self.work(language)
        asking = {}
        for about in ("busy-1", "busy-2"):
            asking[about] = self.ask(language, about)
            self.processes.until(asking[about], self.effects, f"{about}\n")
        asking["queued"] = self.ask(language, "queued")
        self.processes.until(worker, self.worker_log(language), "returned a call")
        with self.effects.open("a") as file:
            file.write("release\n")
        for about, process in asking.items():
            self.is_done_once(language, process, about)
        self.stop(worker)

    def is_cancelled(self, language: Language) -> None:
        worker = self.work(language)
        asking = self.ask(language, "endless")
        self.processes.until(asking, self.effects, "waiting\n")
        self.run([self.controlplane, "execution", "cancel", "--skill", "support.desk", "--yes"])
        self.processes.wait(asking, WITHIN_S)
        self.processes.until(worker, self.worker_log(language), "STOPPED")
        self.stop(worker)

    def is_frozen(self, language: Language) -> None:
        """Tests that a call which waited in a frozen worker does not run after a hold."""
        worker = self.work(language)
        worker.send_signal(signal.SIGSTOP)
        draft = {"steps": [{"id": "call", "uses": "support.desk/handle", "with": {"about": "late"}}]}
        submitted = self.run([self.controlplane, "--json", "intent", "submit", "Late", "--draft", json.dumps(draft)])
        execution = json.loads(submitted)["executionId"]
        deadline = time.monotonic() + WITHIN_S
        while '"started"' not in self.run([self.controlplane, "--json", "execution", "get", execution]):
            expect(time.monotonic() < deadline, "the call was not sent")
        self.run([self.controlplane, "hold", "place", "--all"])
        worker.send_signal(signal.SIGCONT)
        self.processes.until(worker, self.worker_log(language), "arrived too late")
        expect(not self.effects.read_text(), "the call ran after the hold")
        self.run([self.controlplane, "hold", "lift", "--all"])
        self.processes.until(worker, self.effects, "late\n")
        self.stop(worker)

    def kill_broker(self) -> None:
        ports = (self.root / ".control-plane" / "run").glob("nats-server_*.ports")
        broker = max(ports, key=lambda path: path.stat().st_mtime)
        os.kill(int(re.findall(r"\d+", broker.name)[0]), signal.SIGKILL)

    def loses_the_broker(self, language: Language) -> None:
        """Kills the broker while a call is in flight. `up` then restarts it."""
        worker = self.work(language)
        asking = self.ask(language, "slow")
        self.processes.until(asking, self.effects, "slow\n")
        self.kill_broker()
        self.is_done_once(language, asking, "slow")
        self.is_done_once(language, self.ask(language, "after"), "after")
        self.stop(worker)

    def logs_in_with_url(self, language: Language) -> None:
        password = Path(self.works["CONTROL_PLANE_NATS_PASSWORD_FILE"]).read_text().strip()
        encoded = f"%{ord(password[0]):02x}{password[1:]}"
        url = self.works["CONTROL_PLANE_NATS_URL"].replace("://", f"://worker:{encoded}@")
        worker = self.work(
            language, CONTROL_PLANE_NATS_URL=url, CONTROL_PLANE_NATS_USER="other", CONTROL_PLANE_NATS_PASSWORD_FILE=""
        )
        self.is_done_once(language, self.ask(language, "url"), "url")
        self.kill_broker()
        self.processes.until(worker, self.worker_log(language), "reconnected")
        self.is_done_once(language, self.ask(language, "again"), "again")
        self.stop(worker)
        expect(password[1:] not in self.worker_log(language).read_text(), "the worker logged its password")

    def reads(self, language: Language) -> None:
        """Runs the README's examples: the first is a client, and the second is a worker."""
        text = (HERE / language.name.lower() / "README.md").read_text()
        examples = re.findall(rf"^```{language.fence}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
        files = [self.app / f"example-{number}.{language.fence}" for number in range(len(examples))]
        self.app.mkdir(exist_ok=True)
        for file, example in zip(files, examples, strict=True):
            file.write_text(example)
        said = self.run(language.run(files[0]), **self.asks)
        expect("hello" in said, "the first example did not print the expected result", said)
        self.stop(self.work(language, language.run(files[1])))

    def each(self, part: Callable[[Language], None]) -> Callable[[], None]:
        def run() -> None:
            for language in self.languages():
                part(language)
                self.effects.unlink(missing_ok=True)

        return run


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--controlplane", type=Path, metavar="PATH", default=ROOT / "target" / "debug" / "controlplane",
        help="path to the CLI binary (default: target/debug/controlplane)")  # fmt: skip
    options = parser.parse_args()
    controlplane = options.controlplane.resolve()
    if not controlplane.is_file():
        print(f"no CLI binary at {controlplane}: run `cargo build --workspace --bins`", file=sys.stderr)
        return 1
    has_node = node("the TypeScript package")
    with tempfile.TemporaryDirectory(prefix="sdk-") as root:
        check = Check(controlplane, has_node, Path(root).resolve())
        parts: list[tuple[str, Callable[[], None]]] = [
            ("the control plane is running, and the packages are installed", check.start),
            ("committed generated and built files are up to date", check.is_current),
            ("plans run or are denied, approvers vote, accepted calls are reported", check.each(check.asks_and_votes)),
            ("a side effect occurs once if the worker is killed before responding", check.each(check.is_killed)),
            ("a side effect occurs once if its output is not JSON", check.each(check.returns_invalid_output)),
            ("a busy worker returns a call instead of starting it late", check.each(check.is_busy)),
            ("a running handler learns of its cancellation", check.each(check.is_cancelled)),
            ("a call that arrives late is returned", check.each(check.is_frozen)),
            ("a call survives a broker restart", check.each(check.loses_the_broker)),
            ("a worker uses the credentials in a URL, and never logs them", check.each(check.logs_in_with_url)),
            ("the README examples run", check.each(check.reads)),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
