#!/usr/bin/env python3
"""Builds two Debian packages: `control-plane`, and a sufficiently recent `nats-server`.

Requires debhelper. The packages work on the Debian release that they are built on, and on newer ones.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from email.utils import formatdate
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

import payload  # noqa: E402


def changelog(version: str, email: str) -> str:
    return (
        f"control-plane ({version}) stable; urgency=medium\n\n"
        f"  * Release {version}.\n\n"
        f" -- Control Plane Runtime <{email}>  {formatdate(payload.epoch())}\n"
    )


# The file name under which each shell looks up completions.
COMPLETIONS = {"bash": "controlplane", "fish": "controlplane.fish", "zsh": "_controlplane"}


def said(binary: Path, *words: str) -> str:
    return subprocess.run([binary, *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def manual(binary: Path) -> str:
    """Builds a man page from the `--help` output. Backslashes and leading dots are commands in that format."""
    text = said(binary, "--help").replace("\\", "\\e")
    lines = "\n".join(f"\\&{line}" if line.startswith((".", "'")) else line for line in text.splitlines())
    return (
        f'.TH CONTROLPLANE 1 "" "{payload.version()}" "Control Plane Runtime"\n'
        f".SH NAME\ncontrolplane \\- {payload.SUMMARY}\n.SH DESCRIPTION\n.nf\n{lines}\n.fi\n"
    )


def build(binary: Path, out: Path) -> list[Path]:
    if not shutil.which("dh"):
        raise payload.Refused("debhelper is missing: `apt-get install debhelper`")
    # The person who builds the packages is their maintainer.
    email = os.environ.get("DEBEMAIL", "nobody@control-plane.invalid")
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        source = Path(scratch) / "control-plane"
        debian = source / "debian"
        shutil.copytree(HERE, debian, ignore=shutil.ignore_patterns("*.py", "__pycache__"))
        for name in ("control", "rules"):
            text = (debian / name).read_text()
            text = text.replace("@EMAIL@", email).replace("@NATS_VERSION@", payload.nats_server_version())
            (debian / name).write_text(text)
        (debian / "changelog").write_text(changelog(payload.version(), email))
        shutil.copy(binary, source / "controlplane")
        shutil.copytree(payload.DEPLOY / "ingress", source / "ingress")
        (source / "controlplane.1").write_text(manual(binary))
        for shell, name in COMPLETIONS.items():
            file = source / "completion" / shell / name
            file.parent.mkdir(parents=True)
            file.write_text(said(binary, "completion", shell))
        shutil.copy(payload.nats_server(), source / "nats-server")
        run = subprocess.run(
            ["dpkg-buildpackage", "--build=binary", "--no-sign"],
            cwd=source, env={**os.environ, "SOURCE_DATE_EPOCH": str(payload.epoch())},
            capture_output=True, text=True, check=False,
        )  # fmt: skip
        if run.returncode != 0:
            raise payload.Refused(f"dpkg-buildpackage failed:\n{run.stdout}{run.stderr}")
        built = sorted(Path(scratch).glob("*.deb"))
        return [Path(shutil.copy(package, out / package.name)) for package in built]


def main() -> int:
    given = payload.options("Builds the Debian packages `control-plane` and `nats-server`.", "packages")
    try:
        print(*build(payload.checked(given.binary), given.out.resolve()), sep="\n")
    except payload.Refused as refused:
        print(f"debian: {refused}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
