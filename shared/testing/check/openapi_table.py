#!/usr/bin/env python3
"""Measures how much of real API documents the product imports, and whether its requests are valid.

    openapi_table.py --prism PATH stripe=spec3.yaml twilio='spec/json/*.json'

Each document is imported and installed in a control plane. A bridge then calls each action with generated inputs,
and Prism, an independent validator on loopback, checks the request against the document. Nothing is sent to the API
itself. Requires Prism 5 (`npm install @stoplight/prism-cli`) and the Python packages pyyaml, jsonschema and rstr.

Prints a Markdown table, and the reason for each skipped or rejected operation on standard error.
"""

import argparse
import glob
import json
import re
import signal
import socket
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

import jsonschema
import yaml
from harness import DEBUG_BUILD, ROOT, Failed, Processes, environment, expect
from openapi_inputs import Generator

METHODS = ("get", "put", "post", "delete", "options", "head", "patch", "trace")
COLUMNS = ("Documents", "Operations", "Imported", "Skills", "Accepted", "With optional fields")
# Whether to fill in optional fields, and the seed. The first request that the validator accepts counts.
ATTEMPTS = [(True, 0), (True, 1), (False, 0), *((False, seed) for seed in range(1, 8))]


class Loader(yaml.CSafeLoader):  # type: ignore[misc]
    """Reads timestamps as strings, as YAML 1.2 does."""


Loader.add_constructor("tag:yaml.org,2002:timestamp", Loader.construct_yaml_str)


def load(path: Path) -> Any:
    """Reads a document, with absolute paths in its references to other files."""

    def rebased(value: Any) -> Any:
        if isinstance(value, list):
            return [rebased(item) for item in value]
        if not isinstance(value, dict):
            return value
        reference = value.get("$ref")
        if isinstance(reference, str) and not reference.startswith("#"):
            return value | {"$ref": str(path.parent / reference)}
        return {key: rebased(field) for key, field in value.items()}

    text = path.read_text()
    return rebased(json.loads(text) if path.suffix == ".json" else yaml.load(text, Loader))


def for_validator(path: Path) -> tuple[Any, int]:
    """The document with empty responses, so that a valid request always gets 200, and its number of operations."""
    document, count = load(path), 0
    document.pop("tags", None)
    for item in document["paths"].values():
        for method in set(METHODS) & set(item):
            operation = load(Path(item[method]["$ref"])) if "$ref" in item[method] else item[method]
            item[method] = {key: field for key, field in operation.items() if not key.startswith("x-")}
            item[method]["responses"] = {"200": {"description": "valid"}}
            state_form_defaults(item[method])
            count += 1
    # Prism takes minutes to expand large response schemas, even unused ones.
    schemas = document.get("components", {}).pop("schemas", {})
    used: dict[str, Any] = {}
    while names := set(re.findall(r'"#/components/schemas/([^"/]+)', json.dumps([document, used]))) - set(used):
        used |= {name: schemas.get(name, {}) for name in names}
    if used:
        document["components"]["schemas"] = used
    return document, count


def state_form_defaults(operation: Any) -> None:
    """Specifies the default encoding of arrays in a form, which Prism does not apply."""
    form = operation.get("requestBody", {}).get("content", {}).get("application/x-www-form-urlencoded", {})
    for name, field in form.get("schema", {}).get("properties", {}).items():
        if field.get("type") == "array":
            form.setdefault("encoding", {}).setdefault(name, {"style": "form", "explode": True})


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


class Caller:
    """Calls a bridge over NATS, as the executor does after policy has allowed a step."""

    def __init__(self, port: int) -> None:
        self.stream = socket.create_connection(("127.0.0.1", port), timeout=120).makefile("rwb")
        self.stream.write(b'CONNECT {"verbose":false}\r\nSUB _INBOX_executor.table 1\r\n')

    def call(self, skill: Any, action: str, inputs: Any) -> Any:
        body = json.dumps({
            "workspace": "table", "executionId": "e", "runId": "e:1", "stepId": "s", "skill": skill["key"],
            "version": skill["version"], "action": action, "attempt": 1, "inputs": inputs,
            "idempotencyKey": f"{action}-{hash(json.dumps(inputs))}", "deadline": "2100-01-01T00:00:00Z",
        }).encode()  # fmt: skip
        subject = f"cp.skill.table.{skill['entryPoint'].removeprefix('nats:')}"
        self.stream.write(f"PUB {subject} _INBOX_executor.table {len(body)}\r\n".encode() + body + b"\r\n")
        while True:
            self.stream.flush()
            line = self.stream.readline()
            expect(line, "the broker closed the connection")
            if line.startswith(b"PING"):
                self.stream.write(b"PONG\r\n")
            elif line.startswith(b"MSG"):
                return json.loads(self.stream.read(int(line.split()[-1]) + 2))


class Table:
    def __init__(self, options: argparse.Namespace, root: Path, processes: Processes) -> None:
        self.root, self.prism = root, options.prism
        self.env = environment(options.binaries.resolve(), root)
        self.env["CONTROL_PLANE_CONTEXT"] = str(root / "data" / "context.json")
        self.start(processes, "up", ["controlplane", "up", "--data", "data", "--listen", "127.0.0.1:0"], "Ctrl-C")
        broker = subprocess.check_output([ROOT / "deploy" / "get-nats-server"], text=True).strip()
        self.broker_port = free_port()
        self.start(processes, "nats", [broker, "-a", "127.0.0.1", "-p", str(self.broker_port)], "Server is ready")
        (root / "token").write_text("sample:credential")

    def start(self, processes: Processes, name: str, command: list[str], *ready: str) -> None:
        log = self.root / f"{name}.log"
        process = processes.start(command, log, cwd=self.root, env=self.env)
        for text in ready:
            processes.until(process, log, text)

    def measure(self, key: str, path: Path, processes: Processes) -> Counter[str]:
        document, operations = for_validator(path)
        (self.root / "validated.json").write_text(json.dumps(document))
        port = str(free_port())
        imported = subprocess.run([
            "controlplane", "--json", "skill", "import", "openapi", path, "--key", key, "--install", "--private",
            "--url", f"http://127.0.0.1:{port}", "--token-file", "token",
        ], cwd=self.root, env=self.env, capture_output=True, text=True, check=False)  # fmt: skip
        counts = Counter({"Documents": 1, "Operations": operations})
        if imported.returncode:
            print(f"{path.name}: not imported: {imported.stdout}{imported.stderr}", file=sys.stderr)
            return counts
        report = json.loads(imported.stdout)
        counts.update({"Imported": report["actions"], "Skills": len(report["skills"])})
        for skipped in report["leftOut"]:
            print(f"{path.name}: skipped {skipped['name']}: {skipped['reason']}", file=sys.stderr)
        prism = [self.prism, "mock", "-h", "127.0.0.1", "-p", port, "validated.json"]
        self.start(processes, "prism", prism, "listening")
        bridge = ["controlplane", "bridge", "http", report["bridge"], "--workspace", "table", "--nats-url"]
        subjects = [f"cp.skill.table.{part['skillKey']}\"" for part in report["skills"]]
        self.start(processes, "bridge", [*bridge, f"nats://127.0.0.1:{self.broker_port}"], *subjects)
        caller = Caller(self.broker_port)
        for part in report["skills"]:
            manifest = json.loads((self.root / part["manifest"]).read_text())
            for name, action in manifest["metadata"]["actions"].items():
                counts.update(validated(caller, manifest["skill"], name, action["input"]))
        return counts


def validated(caller: Caller, skill: Any, name: str, schema: Any) -> list[str]:
    """The columns in which an action counts."""
    validator = jsonschema.Draft202012Validator(schema)
    reason = ""
    for optional, seed in ATTEMPTS:
        inputs = Generator(schema, seed, optional=optional).inputs()
        if error := next(validator.iter_errors(inputs), None):
            reason = f"the generated inputs are invalid: {error.message[-200:]}"
        elif "output" in (reply := caller.call(skill, name, inputs)):
            if not optional:
                print(f"{skill['key']}/{name}: accepted without optional fields; before: {reason}", file=sys.stderr)
            return ["Accepted", *(["With optional fields"] if optional else [])]
        else:
            reason = reply["error"]["message"]
    print(f"{skill['key']}/{name}: rejected: {reason}", file=sys.stderr)
    return []


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binaries", type=Path, default=DEBUG_BUILD, metavar="DIR")
    parser.add_argument("--prism", default="prism", metavar="PATH")
    parser.add_argument("apis", nargs="+", metavar="NAME=PATTERN")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    print(f"| API | {' | '.join(COLUMNS)} |\n| --- |{' ---: |' * len(COLUMNS)}")
    with tempfile.TemporaryDirectory(prefix="openapi-") as root:
        shared, own = Processes(), Processes()
        try:
            table = Table(options, Path(root), shared)
            for name, _, pattern in (api.partition("=") for api in options.apis):
                counts: Counter[str] = Counter()
                for number, path in enumerate(sorted(glob.glob(pattern))):
                    counts += table.measure(f"{name}{number}", Path(path).resolve(), own)
                    own.close()
                print(f"| {name} | {' | '.join(str(counts[column]) for column in COLUMNS)} |", flush=True)
        except Failed as failure:
            print(failure, file=sys.stderr)
            return 1
        finally:
            own.close()
            shared.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
