"""An installation of an earlier release that runs a project, and the steps of the manual that upgrade it."""

import json
import signal
import sys
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

import fleet as fleets
from network import HERE

TOOL = "recorder"
# The number of requests that each state of the upgrade must serve.
ANSWERS_MIN = 20


class EarlierRelease:
    def __init__(self, fleet: fleets.Fleet, binary: Path) -> None:
        """Makes the fleet use the earlier release."""
        self.fleet = fleet
        self.current = fleet.options.binaries
        self.project = fleet.root / "project" / "controlplane.yaml"
        self.record = fleet.root / "received"
        fleet.options.binaries = fleet.root / "earlier"
        fleet.options.binaries.mkdir()
        for name in ("controlplane", *fleets.SERVICES):
            (fleet.options.binaries / name).symlink_to(binary)
        fleet.entry_points.add(TOOL)

    def run_project(self) -> str:
        """Returns the action that the load should call."""
        self.project.parent.mkdir()
        tool = {"command": [sys.executable, str(HERE / "recorder.py"), str(self.record)]}
        self.project.write_text(json.dumps({"tools": {TOOL: tool}, "rules": [{"allow": TOOL}]}))
        self.fleet.controlplane("check", "--project", str(self.project))
        self.apply("--trust")
        self.serve("bridge", "bridge", "project")
        return f"{TOOL}/save"

    def apply(self, *options: str) -> None:
        key = str(self.fleet.root / "publisher.pem")
        self.fleet.controlplane("--as", "admin", "apply", f"--project={self.project}", "--key", key, "--yes", *options)

    def serve(self, name: str, *words: str) -> None:
        fleet = self.fleet
        command = [fleet.binary("controlplane"), *words, f"--project={self.project}", f"--nats-url={fleet.direct_url}"]
        command += [f"--nats-password-file={fleet.passwords}/worker.password", f"--workspace={fleets.WORKSPACE}"]
        process = fleet.add(name, "tools", fleet.network.hub, command)
        fleet.until(partial(process.has_said, "worker::serve: serving"), f"the {name} to serve")

    def upgrade_brokers(self) -> None:
        """Makes the fleet use the current release, and runs the first two steps."""
        self.fleet.options.binaries = self.current
        for name in self.fleet.broker_names:
            (self.fleet.root / "brokers" / f"{name}.conf").write_text(self.fleet.broker_config(name))
            broker = self.fleet.processes[name]
            broker.send(signal.SIGHUP)
            self.fleet.until(partial(broker.has_said, "Reloaded server configuration"), f"{name} to reload")
        self.fleet.install()

    def replace_bridge(self, answers: Callable[[], int]) -> None:
        def let_load_run() -> None:
            enough = answers() + ANSWERS_MIN
            self.fleet.until(lambda: answers() >= enough, "further responses")

        self.serve("runner", "service", "runner")
        let_load_run()
        self.fleet.processes["bridge"].down(signal.SIGTERM)
        let_load_run()
        self.apply()
        let_load_run()

    def verify(self, calls: int) -> list[str]:
        """Returns what is wrong."""
        received = Counter(self.record.read_text().splitlines())
        wrong = [f"the tool received `{it}` {count} times" for it, count in received.items() if count > 1]
        if len(received) != calls:
            wrong.append(f"the tool received {len(received)} of {calls} calls")
        replay = self.fleet.controlplane("replay", "--all", check=False)
        if replay.returncode != 0:
            wrong.append(f"the replay failed: {replay.stdout}{replay.stderr}")
        return wrong
