#!/usr/bin/env python3
"""Runs a project with the processes that the Helm chart or the production Compose file describes.

There is no container engine: each process gets its container's arguments, variables, files and names in Linux
namespaces, which nothing else on this machine can reach. Images are not built, and network policies are not enforced.
Requires user namespaces, bubblewrap, iproute2 and, for Compose, micromamba.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from debian import program
from dependencies import conda_tool, has_isolation, virtual_environment
from harness import DEBUG_BUILD, ROOT, Failed, Processes, run_parts

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "containers"), str(HERE.parent / "chaos"), str(ROOT / "deploy/production")]

import notes_project  # noqa: E402
from compose import Compose  # noqa: E402
from kubernetes import Kubernetes  # noqa: E402
from site_under_test import Site  # noqa: E402

ISOLATE = ("unshare", "--user", "--map-root-user", "--net", "--mount")
# Holds the paths of the programs, which must be downloaded before the network is isolated.
PROGRAMS = "CONTAINERS_PROGRAMS"


def download(package: str) -> dict[str, str | None]:
    def get(name: str) -> str:
        return subprocess.run([ROOT / "deploy" / name], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()

    programs: dict[str, str | None] = {
        "controlplane": str(DEBUG_BUILD / "controlplane"),
        "nats-server": get("get-nats-server"),
        "nginx": program("nginx", "nginx"),
        "tini": program("tini", "tini"),
        "wget": program("busybox", "busybox-static"),
    }
    if package == "compose":
        return programs | {"renderer": shutil.which("docker-compose") or conda_tool("docker-compose")}
    get("get-seaweedfs")
    return programs | {"renderer": str(virtual_environment(HERE / "packages-requirements.txt") / "bin/python")}


def check(package: str, scratch: Path) -> bool:
    programs = {name: Path(it) for name, it in json.loads(os.environ[PROGRAMS]).items()}
    renderer = programs.pop("renderer")
    # `ip` keeps its namespaces there.
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)
    processes = Processes()
    site = Site(scratch, programs, processes)
    deployment = Compose(site, str(renderer)) if package == "compose" else Kubernetes(site, renderer)
    parts = [
        ("every container is ready", deployment.deploy),
        ("the project is applied", site.apply),
        ("a sign-in, a personal account, a connection, a channel and a notification work", site.use),
        ("the log has checkpoints and a backup", site.await_evidence),
        ("containers are killed", deployment.disrupt),
        ("the sign-in, the account, the connection and the channel still work", site.use_again),
    ]
    try:
        has_passed = run_parts(parts, processes)
    except notes_project.Failed as failed:
        print(f"failed: {failed}", file=sys.stderr)
        has_passed = False
    finally:
        site.close()
    for log in [] if has_passed else sorted(scratch.glob("*.log")):
        print(f"--- {log.name}", *log.read_text().splitlines()[-5:], sep="\n", file=sys.stderr)
    return has_passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("package", choices=["chart", "compose"])
    package = parser.parse_args().package
    if PROGRAMS in os.environ:
        with tempfile.TemporaryDirectory(prefix="control-plane-containers-") as scratch:
            try:
                return 0 if check(package, Path(scratch)) else 1
            except Failed as failed:
                print(f"failed: {failed}", file=sys.stderr)
                return 1
    if not has_isolation() or subprocess.run([*ISOLATE, "true"], check=False).returncode != 0:
        print("skipped: install bubblewrap and iproute2, and allow user namespaces")
        return 0
    programs = download(package)
    if not programs["renderer"]:
        print("skipped: install docker-compose or micromamba")
        return 0
    os.execvpe(ISOLATE[0], [*ISOLATE, sys.executable, *sys.argv], os.environ | {PROGRAMS: json.dumps(programs)})


if __name__ == "__main__":
    sys.exit(main())
