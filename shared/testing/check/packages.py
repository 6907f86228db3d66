#!/usr/bin/env python3
"""Builds the installable packages from a given binary, and tests each in a clean environment.

- wheel: is installed in a new environment, runs the demo, and opens data stored by the first release
- archive: is unpacked, and its binary reports the version
- chart: is rendered by Helm's own code and validated against the Kubernetes schemas
- debian: is installed, upgraded, removed and purged on a separate systemd host that runs every service

`debian` requires root, debhelper, debootstrap, systemd-container and iproute2. Exit code 0: the check passed; 1: it
failed; 2: it could not run.
"""

import argparse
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
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import Any

from dependencies import virtual_environment
from harness import ROOT

HERE = Path(__file__).resolve().parent
DEPLOY = ROOT / "deploy"
sys.path[:0] = [str(HERE.parent / "chaos"), str(DEPLOY / "packages"), str(DEPLOY / "production")]

import follow  # noqa: E402
import network as networks  # noqa: E402
import payload  # noqa: E402
from follow import Failed, Host  # noqa: E402

REQUIREMENTS = HERE / "packages-requirements.txt"
KUBERNETES = "1.33"
RELEASED = ROOT / "shared" / "runtime" / "replay" / "tests" / "replay" / "released" / "a22c233.data.tar.xz"
RELEASED_EXECUTIONS = 11
# The `systemd-analyze security` score, from 0 (fully restricted) to 10 (unrestricted).
EXPOSURE_MAX = 1.5

# Values that exercise different branches of the templates.
VALUES: dict[str, dict[str, Any]] = {
    "encrypted": {
        "tls": {"secret": "public"},
        "access": {"principalsSecret": "principals"},
        "broker": {"tlsSecret": "broker"},
        "networkPolicy": {"workers": [{"namespaceSelector": {}}]},
        "notices": {"secret": "notices", "consoleUrl": "https://control-plane.example.com"},
        "postgres": {"secret": "postgres", "port": 6432},
        "storage": {"location": "s3://backups/log?endpoint=https://s3:9000&region=a", "credentialsSecret": "bucket"},
        "mcp": {"enabled": True, "url": "https://control-plane.example.com",
                "identityProviders": ["https://id.example.com"]},
        "route": {"enabled": True, "hostnames": ["control-plane.example.com"], "parentRefs": [{"name": "public"}]},
    },
    "in a mesh, with another broker": {
        "tls": {"plaintext": "allow"},
        "access": {"identityProviders": {"providers": []}},
        "broker": {"enabled": False, "url": "tls://broker:4222"},
        "route": {"enabled": True, "hostnames": ["control-plane.example.com"], "parentRefs": [{"name": "public"}]},
        "storage": {"location": "s3://backups"},
        "keys": {"secret": "keys"},
        "gateway": {"url": "https://control-plane.example.com", "secret": "channels"},
        "project": {"image": "project:1", "secret": "tools"},
        "preStop": {"sleep": {"seconds": 3}},
        "settings": {"CONTROL_PLANE_LOG": "debug", "CONTROL_PLANE_LIVE_EVENTS": 1e6},
        "networkPolicy": {"callers": [{"namespaceSelector": {}}], "egress": [{"ports": [{"port": 4318}]}]},
    },
    "without a storage": {"tls": {"plaintext": "allow"}, "access": {"principalsSecret": "principals"}},
}
# Values that the chart must reject, to prevent accidental installation.
REFUSED: dict[str, dict[str, Any]] = {
    "unencrypted tokens": {"access": {"principalsSecret": "principals"}, "broker": {"tlsSecret": "broker"}},
    "unencrypted passwords": {"access": {"principalsSecret": "principals"}, "tls": {"secret": "public"}},
    "a directory as the storage": VALUES["encrypted"] | {"storage": {"location": "/srv/backup"}},
    "two MCP servers": VALUES["encrypted"] | {"gateway": {"url": "https://control-plane.example.com"}},
    "open to nobody": {"tls": {"secret": "public"}, "broker": {"tlsSecret": "broker"}},
}

ONE_HOST = """
controlplane broker-config --passwords /etc/control-plane/passwords --store /var/lib/nats |
  install --mode=640 --group=nats /dev/stdin /etc/nats-server.conf
systemctl enable --now nats-server
controlplane install --nats-url nats://127.0.0.1:4222 --storage /var/lib/control-plane-storage \\
  --nats-password-file /etc/control-plane/passwords/installer.password
controlplane user add ada --workspace demo --role submitter --principals /etc/control-plane/principals.json
install --mode=640 --group=control-plane /dev/stdin /etc/control-plane/notices/destinations.json <<'END'
{"destinations": {}}
END
echo MCP_OPTIONS=--url http://127.0.0.1:8081 > /etc/control-plane/mcp.env
systemctl enable --now control-plane.target
"""
CHECKPOINT_KEY = "/etc/control-plane/keys/checkpoints.pem"
HAS_KEY_AND_BACKUP = """
grep -q CHECKPOINT_KEY_FILE /proc/$(systemctl show --property=MainPID --value control-plane-projector)/environ
controlplane doctor --nats-url nats://127.0.0.1:4222 --nats-passwords /etc/control-plane/passwords | tee report
grep -q 'behind the log' report
"""
ONE_HOST_CLUSTER = """
controlplane cluster init localhost --storage /mnt/backup
controlplane cluster join cluster/localhost.bundle
controlplane cluster install
export CONTROL_PLANE_CONTEXT=cluster/context.json
controlplane policy default --write policy
controlplane policy activate policy
controlplane doctor | tee report
grep -q 'behind the log' report
"""
# For each port, a path that returns 200 when the service is healthy.
ANSWERS = dict.fromkeys(range(8081, 8087), "/readyz") | {8090: "/.well-known/oauth-protected-resource"}


def run(command: list[str | Path], **options: Any) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)
    if done.returncode != 0:
        raise Failed(f"`{' '.join(map(str, command))}` exited with code {done.returncode}:\n{done.stdout[-3000:]}")
    said: str = done.stdout
    return said


def environment(folder: Path) -> Path:
    """Creates a Python environment without pip and returns its interpreter."""
    run([sys.executable, "-m", "venv", "--without-pip", folder])
    return folder / "bin" / "python"


def install(python: Path, *words: str | Path) -> None:
    pip: list[str | Path] = [sys.executable, "-m", "pip", "--python", python, "--quiet", "--disable-pip-version-check"]
    run([*pip, "install", "--no-compile", *words])


def wheel(binary: Path, root: Path) -> str:
    built = run([DEPLOY / "packages" / "wheel" / "build.py", "--binary", binary, "--out", root]).strip()
    python = environment(root / "python")
    install(python, built)
    home = root / "home"
    home.mkdir()
    env = {name: value for name, value in os.environ.items() if not name.startswith("CONTROL_PLANE_")}
    # There is no nats-server on this path, so the one that came with the wheel is used.
    env |= {"HOME": str(home), "PATH": "/usr/bin:/bin"}
    command = python.with_name("controlplane")
    run([command, "demo", "--once"], cwd=home, env=env)
    released(command, root / "released", env)
    return f"{Path(built).name}, {size(Path(built))}"


def archive(binary: Path, root: Path) -> str:
    built = Path(run([DEPLOY / "packages" / "archive.py", "--binary", binary, "--out", root]).strip())
    run(["tar", "-xzf", built, "-C", root])
    reported = run([root / built.name.removesuffix(".tar.gz") / "controlplane", "--version"])
    if payload.version() not in reported:
        raise Failed(f"the binary in the archive reports another version: {reported}")
    return f"{built.name}, {size(built)}"


def released(command: Path, folder: Path, env: dict[str, str]) -> None:
    """Checks that data stored by the first release can be opened, and that its log replays."""
    shutil.unpack_archive(RELEASED, folder)
    data = folder / "data"
    up: list[str | Path] = [command, "up", "--data", data, "--listen", "127.0.0.1:0"]
    with subprocess.Popen(up, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout
        said = ""
        while "Press Ctrl-C to stop." not in said:
            line = process.stdout.readline()
            if not line:
                raise Failed(f"the data of the first release cannot be opened:\n{said}")
            said += line
        try:
            known: list[str | Path] = [command, "--context", data / "context.json"]
            total = json.loads(run([*known, "--json", "execution", "list"], env=env))["total"]
            if total != RELEASED_EXECUTIONS:
                raise Failed(f"{total} executions from the first release remain")
            run([*known, "replay", "--all"], env=env)
        finally:
            process.terminate()


def size(file: Path) -> str:
    return f"{file.stat().st_size / 1e6:.0f} MB"

RENDER = """
import json, sys
import helm_python, kubernetes_validate, yaml
chart, version, accepted, refused = sys.argv[1], sys.argv[2], json.loads(sys.argv[3]), json.loads(sys.argv[4])
found = helm_python.lint(chart, next(iter(accepted.values())), strict=True)
assert not found["errors"], found
count = 0
with helm_python.Chart.load(chart) as loaded:
    for name, values in accepted.items():
        for file in loaded.render(values, name="one", revision=1).values():
            assert "kind: Secret" in file or "e+0" not in file, f"a number is rendered with an exponent: {file}"
            assert "one-broker:" not in file, f"a wildcard certificate cannot cover a broker's name: {file}"
            for document in filter(None, yaml.safe_load_all(file)):
                count += 1
                if document["kind"] == "StatefulSet" and document["metadata"]["name"] == "one-projector":
                    assert "CONTROL_PLANE_CHECKPOINT_KEY_FILE" in str(document), document
                if document["metadata"]["name"] == "one-storage":
                    port = 9000 if name == "encrypted" else 443
                    assert document["spec"]["egress"] == [{"ports": [{"port": port}]}], document
                # The Gateway API is not part of Kubernetes' own schemas.
                if document["kind"] != "HTTPRoute":
                    kubernetes_validate.validate(document, version, strict=True)
    for name, values in refused.items():
        try:
            loaded.render(values, name="one")
        except helm_python.HelmError:
            continue
        sys.exit(f"invalid values were accepted: {name}")
print(count)
"""


def chart(_binary: Path, root: Path) -> str:
    built = run([DEPLOY / "packages" / "chart.py", "--out", root]).strip()
    python = virtual_environment(REQUIREMENTS) / "bin" / "python"
    count = run([python, "-c", RENDER, built, KUBERNETES, json.dumps(VALUES), json.dumps(REFUSED)]).split()[-1]
    return f"{Path(built).name}, {count} objects match the schemas"


def debian(binary: Path, root: Path) -> str:
    # These packages are discarded, so speed matters more than size.
    env = os.environ | {"DPKG_DEB_COMPRESSOR_LEVEL": "1"}
    output = run([DEPLOY / "packages" / "debian" / "build.py", "--binary", binary, "--out", root], env=env)
    packages = [Path(line) for line in output.split()]
    if shutil.which("lintian"):
        run(["lintian", "--allow-root", "--fail-on=error,warning", *packages])
    network = networks.Namespaces(["host"])
    host = None
    try:
        host = Host("host", network.places["host"], follow.debian(), root)
        host.write("etc/hosts", "127.0.0.1 localhost host\n")
        for package in packages:
            host.write(f"root/{package.name}", package.read_bytes())
        host.boot()
        host.booted()
        live(host)
    finally:
        if host:
            host.close()
        network.close()
    return ", ".join(f"{package.name}, {size(package)}" for package in packages)


def live(host: Host) -> None:
    """Tests the package lifecycle, from installation to purge."""

    def do(commands: str) -> str:
        done = host.run(commands)
        if done.returncode != 0:
            raise Failed(f"exit code {done.returncode}:\n{commands.strip()}\n{done.stdout[-3000:]}")
        return done.stdout

    def ready() -> None:
        deadline = time.monotonic() + follow.STEP_WITHIN_S
        while not all(host.answers(*answer) for answer in ANSWERS.items()):
            if time.monotonic() > deadline:
                raise Failed(f"not every service is ready:\n{do('journalctl --no-pager --lines=50')}")
            time.sleep(0.2)

    def services() -> set[str]:
        return set(do("systemctl show --property=MainPID --value 'control-plane-*.service'").split()) - {"0"}

    do("apt-get install --yes ./*.deb")
    units = "control-plane.target control-plane-{intake,projector,gateway,mcp}.service"
    units += " controlplane-runner.service nats-server.service"
    do(f"systemd-analyze --man=no verify {units}")
    do(ONE_HOST)
    ready()
    units = "control-plane-{intake,planner,verifier,executor,projector,notifier,mcp} nats-server"
    rated = do(f"systemd-analyze security --no-pager {units}")
    exposed = [float(number) for number in re.findall(r"Overall exposure level for \S+: ([\d.]+)", rated)]
    if len(exposed) != 8 or max(exposed) > EXPOSURE_MAX:
        raise Failed(f"services have more privileges than they need: {exposed}")
    do(HAS_KEY_AND_BACKUP)
    key = do(f"sha256sum {CHECKPOINT_KEY}")
    before = services()
    do("apt-get install --yes --reinstall ./control-plane_*.deb")
    ready()
    after = services()
    if len(after) != 7 or before & after:
        raise Failed(f"an upgrade did not restart every service: {before}, {after}")
    # A manually configured cluster starts without a key, because each host would generate a different one.
    do(f"mv {CHECKPOINT_KEY} saved.pem")
    do("echo CONTROL_PLANE_NATS_URL=nats://127.0.0.1:4222,nats://localhost:4222 > /etc/control-plane/projector.env")
    do(f"systemctl restart control-plane-projector; test ! -e {CHECKPOINT_KEY}; mv saved.pem {CHECKPOINT_KEY}")
    do("apt-get remove --yes control-plane")
    if services():
        raise Failed("services are still running after removal")
    do("apt-get purge --yes control-plane nats-server")
    if do(f"sha256sum {CHECKPOINT_KEY}") != key:
        raise Failed("the checkpoint key has changed")
    do(f"rm {CHECKPOINT_KEY}; rmdir /etc/control-plane/keys /etc/control-plane")
    left = do("ls -d /etc/control-plane /var/lib/control-plane /etc/nats-server.conf 2>/dev/null || true")
    if left:
        raise Failed(f"the purge left these files behind:\n{left}")
    # The log is evidence.
    do("test -d /var/lib/nats/jetstream")
    do("rm -r /var/lib/nats/jetstream; apt-get install --yes ./*.deb")
    do(ONE_HOST_CLUSTER)


PARTS: dict[str, Callable[[Path, Path], str]] = {"wheel": wheel, "archive": archive, "chart": chart, "debian": debian}


def folder(scratch: str, part: str) -> Path:
    made = Path(scratch) / part
    made.mkdir()
    return made


def main() -> int:
    first, _, rest = (__doc__ or "").partition("\n")
    parser = argparse.ArgumentParser(
        description=first, epilog=rest, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "parts", nargs="*", choices=[*PARTS, []], metavar="PART", help=f"{', '.join(PARTS)} (default: all)"
    )
    parser.add_argument("--binary", type=Path, default=payload.PROJECT / "target" / "debug" / "controlplane",
        metavar="FILE", help="default: target/debug/controlplane")  # fmt: skip
    given = parser.parse_args()
    parts = given.parts or list(PARTS)
    missing = [tool for tool in ("dh", *follow.TOOLS) if not shutil.which(tool)]
    if "debian" in parts:
        if os.geteuid() != 0 or missing:
            print(f"cannot run: `debian` needs root, and {', '.join(missing) or 'nothing else'}", file=sys.stderr)
            return 2
        follow.own_mounts()
    # SIGTERM must also stop the processes that this script started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="control-plane-packages-") as scratch:
        binary = Path(scratch) / "controlplane"
        try:
            # Debug symbols would make every package ten times larger.
            run(["strip", "-o", binary, payload.checked(given.binary)])
            with ThreadPoolExecutor() as pool:
                tries = {pool.submit(PARTS[part], binary, folder(scratch, part)): part for part in parts}
                for ended in as_completed(tries):
                    print(f"{time.monotonic() - began:5.1f} s  {tries[ended]}: {ended.result()}", flush=True)
        except (Failed, payload.Refused) as failed:
            print(f"failed: {failed}", file=sys.stderr)
            return 1
        except networks.Impossible as reason:
            print(f"cannot: {reason}", file=sys.stderr)
            return 2
    return 0


if __name__ == "__main__":
    sys.exit(main())
