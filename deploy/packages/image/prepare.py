"""Prepares the stack that compose.yaml starts: broker users and API users, then a policy and skills.

The script leaves existing state unchanged, so it can run on every start of the stack.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

SECRETS = Path("/secrets")
HERE = Path(__file__).resolve().parent
WORKSPACE = "demo"
PEOPLE = ("submitter", "approver", "admin")


def controlplane(*words: str) -> str:
    run = subprocess.run(["controlplane", *words], stdout=subprocess.PIPE, text=True, check=False)
    if run.returncode != 0:
        sys.exit(f"`controlplane {words[0]}` exited with code {run.returncode}")
    return run.stdout


def write(file: Path, text: str) -> None:
    """Writes a file atomically."""
    part = file.with_suffix(".part")
    part.write_text(text)
    part.replace(file)


def manifests() -> list[tuple[Path, dict[str, Any]]]:
    return [(file, json.loads(file.read_text())) for file in sorted((HERE / "skills").iterdir())]


def users() -> None:
    """Creates the broker users, and three API users with their tokens."""
    os.umask(0o077)
    principals, context = SECRETS / "principals.json", SECRETS / "context.json"
    if not context.exists():
        principals.unlink(missing_ok=True)
        identities = {
            name: json.loads(
                controlplane(
                    "--json", "user", "add", name, "--role", name,
                    "--workspace", WORKSPACE, "--principals", str(principals),
                )
            )
            for name in PEOPLE
        }  # fmt: skip
        reader = {"user": "operator", "passwordFile": str(SECRETS / "passwords" / "operator.password")}
        found = {
            "url": "http://intake:8080",
            "queriesUrl": "http://projector:8080",
            "natsUrl": "nats://broker:4222",
            "workspace": WORKSPACE,
            "streams": 1,
            "identities": identities,
            "reader": reader,
            "keys": str(SECRETS / "keys"),
        }
        write(context, json.dumps(found, indent=2))
    serves = [
        word
        for _, manifest in manifests()
        for word in ("--serves", manifest["skill"]["entryPoint"].removeprefix("nats:"))
    ]
    config = controlplane(
        "broker-config", "--passwords", str(SECRETS / "passwords"), "--listen", "0.0.0.0:4222",
        "--store", "/log", "--workspace", WORKSPACE, "--principals", str(principals), *serves,
    )  # fmt: skip
    write(SECRETS / "nats-server.conf", config)


def skills() -> None:
    """Sets up the default policy, which trusts the keys next to the context, and the skills, signed with one of them.
    """
    keys = SECRETS / "keys"
    keys.mkdir(exist_ok=True)
    for publisher in {manifest["publisher"]["id"] for _, manifest in manifests()}:
        key = keys / f"{publisher}.pem"
        if not key.exists():
            controlplane("skill", "keygen", "--out", str(key))
    if not json.loads(controlplane("--json", "policy", "list"))["items"]:
        with tempfile.TemporaryDirectory() as bundle:
            controlplane("policy", "default", "--write", bundle)
            controlplane("policy", "activate", bundle)
    installed = {item["skillKey"] for item in json.loads(controlplane("--json", "skill", "list"))["items"]}
    for file, manifest in manifests():
        if manifest["skill"]["key"] not in installed:
            with tempfile.NamedTemporaryFile(suffix=".json") as signed:
                controlplane("skill", "sign", str(file), "--out", signed.name)
                controlplane("skill", "install", signed.name, "--artifact", str(HERE / "worker.py"))


if __name__ == "__main__":
    {"users": users, "skills": skills}[sys.argv[1]]()
