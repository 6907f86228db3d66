#!/usr/bin/env python3
"""Runs the commands in shared/docs/operations/production.md, from empty hosts to an execution over HTTPS.

Each host is a separate Debian system with systemd, in a container with a network namespace. This script provides what
the page leaves to the reader: a public certificate, a bucket, an identity provider, a project, and the
network part of `scp` and `rsync`.
Requires root, debootstrap, systemd-container and iproute2. Exit code 0: the execution completed; 1: a step failed;
2: the check could not run.
"""

import argparse
import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
import tomllib
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
DEPLOY = HERE.parent
TESTING = DEPLOY.parent / "shared" / "testing"
sys.path[:0] = [str(TESTING / "chaos"), str(TESTING / "check"), str(HERE)]

import bucket  # noqa: E402
import fleet  # noqa: E402
import network as networks  # noqa: E402
import notes_project  # noqa: E402
import rolling  # noqa: E402
from dependencies import cache_directory  # noqa: E402
from provider import POSTS, Provider, openssl  # noqa: E402
from seaweed import Seaweed  # noqa: E402

OPERATIONS = DEPLOY.parent / "shared" / "docs" / "operations"
PAGE = OPERATIONS / "production.md"
DAY_TWO = OPERATIONS / "maintenance.md"
SERVERS = ("n1", "n2", "n3")
INGRESSES = SERVERS[:2]
# The pages call it "your machine".
OPERATOR = "operator"
HOSTS = (*SERVERS, OPERATOR)
PUBLIC = "control-plane.example.com"
PROVIDER = "id.example.com"
STORAGE = "s3.example.com"
COPY_BUNDLES = "for host in n1 n2 n3; do scp cluster/$host.bundle $host:; done"
COPY_PROJECT = re.compile(r"^for host in n1 n2; do rsync (.*) project/ \$host:(\S+); done$", re.MULTILINE)
HELLO = {"steps": [{"id": "hello", "uses": "core.echo/echo", "with": {"message": "hello"}}]}
# Packages preinstalled on each host, in addition to minimal Debian. They include those that the page installs from
# Debian, because the hosts cannot reach a mirror.
SYSTEM = "ca-certificates,dbus,nginx-light,openssl,python3,python3-venv,rsync,systemd,systemd-sysv"
RELEASE = "bookworm"
TOOLS = ("debootstrap", "systemd-nspawn", "ip", "nsenter", "openssl")
BOOT_WITHIN_S = 60
STEP_WITHIN_S = 120


class Failed(Exception):
    """A step did not work as documented."""


@dataclass(frozen=True)
class Step:
    place: str
    commands: str
    # The hosts listed on the block's first line.
    hosts: tuple[str, ...]


def steps(page: Path) -> Iterator[Step]:
    """Yields the shell blocks of a page in order."""
    text = page.read_text()
    for fence in re.compile(r"^( *)```(?:sh|shell)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL).finditer(text):
        commands = textwrap.dedent(fence[2])
        first = commands.partition("\n")[0]
        hosts = tuple(re.findall(r"\bn\d\b", first)) if first.startswith("# on ") else ()
        if first == "# on your machine":
            hosts = (OPERATOR,)
        yield Step(f"{page.name}:{text[: fence.start()].count(chr(10)) + 1}", commands, hosts)


def deployment(from_up: bool) -> list[Step]:
    """Returns the numbered steps, or their variant that keeps the history of `up`."""
    secrets, join, install, project, copy, *restore = steps(PAGE)
    return [copy, secrets, join, *restore, project] if from_up else [secrets, join, install, project]


def providers() -> str:
    """Returns the manual's example of an identity providers file."""
    return (OPERATIONS / "identity-providers.md").read_text().partition("```json\n")[2].partition("```")[0]


def debian() -> Path:
    """Returns the hosts' base Debian system, which is created once and cached."""
    target: Path = cache_directory() / f"debian-{RELEASE}-{hashlib.sha256(SYSTEM.encode()).hexdigest()[:8]}"
    if not target.exists():
        print(f"creating {target} (first run only)", flush=True)
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
            root = Path(scratch) / "root"
            command: list[str | Path] = ["debootstrap", "--variant=minbase", f"--include={SYSTEM}", RELEASE, root]
            run = subprocess.run(command, capture_output=True, text=True, check=False)
            if run.returncode != 0:
                raise networks.Impossible(f"debootstrap failed: {run.stdout[-500:]}{run.stderr[-500:]}")
            root.rename(target)
    return target


def download_wheels(target: Path) -> None:
    """The hosts cannot reach an index, so they get the packages that the project's functions need."""
    project = tomllib.loads((DEPLOY.parent / "shared/sdk/python/pyproject.toml").read_text())
    wanted = [*project["build-system"]["requires"], *project["project"]["dependencies"],
              *project["project"]["optional-dependencies"]["skill"]]  # fmt: skip
    subprocess.run([sys.executable, "-m", "pip", "download", "--quiet", "--only-binary=:all:", "--python-version=3.11",
                    "--dest", target, *wanted], check=True)  # fmt: skip


def until(holds: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + STEP_WITHIN_S
    while not holds():
        if time.monotonic() > deadline:
            raise Failed(f"timed out waiting for {what}")
        time.sleep(0.5)


def own_cgroups() -> list[Path]:
    """Returns this process's group in each hierarchy in which systemd tracks its units."""
    root = Path("/sys/fs/cgroup")
    mounts = {"": root / "unified" if (root / "unified").exists() else root, "name=systemd": root / "systemd"}
    entries = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    groups = (mounts[kind] / path.lstrip("/") for _, kind, path in entries if kind in mounts)
    return [it for it in groups if it.exists()]


class Host:
    """A container with its own files, processes and address."""

    def __init__(self, name: str, place: networks.Place, base: Path, root: Path) -> None:
        self.name = name
        self.root = root / name / "files"
        for part in ("files", "changes", "work"):
            (root / name / part).mkdir(parents=True)
        parts = f"lowerdir={base},upperdir={root / name / 'changes'},workdir={root / name / 'work'}"
        subprocess.run(["mount", "-t", "overlay", "overlay", "-o", parts, self.root], check=True)
        # These hosts are disposable, so they need not survive a power failure.
        self.write("etc/dpkg/dpkg.cfg.d/fast", "force-unsafe-io\n")
        self.log = root / f"{name}.log"
        self.place = place
        self.process: subprocess.Popen[bytes] | None = None
        # In a shared group, one host's systemd would stop the units of the same name on another.
        self.cgroups = [it / f"{root.name}-{name}" for it in own_cgroups()]

    def write(self, name: str, text: str | bytes, mode: int = 0o644) -> None:
        file = self.root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(text if isinstance(text, bytes) else text.encode())
        file.chmod(mode)

    def enter_cgroups(self) -> None:
        fleet.die_with_parent()
        for group in self.cgroups:
            group.mkdir()
            (group / "cgroup.procs").write_text(str(os.getpid()))

    def boot(self) -> None:
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                ["systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit", "--console=pipe",
                 "--resolv-conf=off", f"--hostname={self.name}", f"--directory={self.root}",
                 f"--network-namespace-path={networks.SPACES / self.place.space}"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=self.enter_cgroups,
            )  # fmt: skip

    def booted(self) -> None:
        deadline = time.monotonic() + BOOT_WITHIN_S
        while self.init() is None or "running" not in self.say("systemctl is-system-running || true"):
            if time.monotonic() > deadline or (self.process and self.process.poll() is not None):
                raise networks.Impossible(f"{self.name} did not boot:\n{self.log.read_text(errors='replace')[-2000:]}")
            time.sleep(0.2)

    def init(self) -> int | None:
        """Returns the PID of the container's init process, as seen from outside the container."""
        found = self.process.pid if self.process else None
        while found is not None:
            with contextlib.suppress(OSError):
                if Path(f"/proc/{found}/comm").read_text() == "systemd\n":
                    return found
            children = subprocess.run(["pgrep", "--parent", str(found)], capture_output=True, text=True, check=False)
            found = int(children.stdout.split()[0]) if children.stdout.split() else None
        return None

    def run(self, commands: str) -> subprocess.CompletedProcess[str]:
        """Runs commands in a root shell, as if root had logged in."""
        init = self.init()
        if init is None:
            raise Failed(f"{self.name} is down")
        env = {
            "HOME": "/root",
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
            "LANG": "C.UTF-8",
            "DEBIAN_FRONTEND": "noninteractive",
        }
        return subprocess.run(
            ["nsenter", f"--target={init}", "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wdns=/root",
             "bash", "-euo", "pipefail", "-c", commands],
            env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            timeout=STEP_WITHIN_S, check=False,
        )  # fmt: skip

    def say(self, commands: str) -> str:
        return self.run(commands).stdout

    def answers(self, port: int, path: str) -> bool:
        """Returns True if a GET request to the host's loopback address returns 200."""
        asked = f"exec 3<>/dev/tcp/127.0.0.1/{port}; printf 'GET {path} HTTP/1.0\\r\\n\\r\\n' >&3; grep -q ' 200 ' <&3"
        return self.run(asked).returncode == 0

    def close(self) -> None:
        # Killing init kills the whole container. Init outlives `systemd-nspawn`, so it must be killed directly.
        if init := self.init():
            os.kill(init, signal.SIGKILL)
        if self.process:
            self.process.kill()
            self.process.wait()
        subprocess.run(["umount", "--lazy", self.root], check=False)
        for group in self.cgroups:
            for directory, _, _ in os.walk(group, topdown=False):
                # An empty group that remains is harmless.
                with contextlib.suppress(OSError):
                    os.rmdir(directory)


class Production:
    """Three hosts, the operator's machine, and the prerequisites that the page leaves to the reader."""

    def __init__(self, packages: list[Path], root: Path) -> None:
        self.root = root
        self.network = networks.Namespaces(HOSTS)
        self.provider_process: subprocess.Popen[bytes] | None = None
        self.hosts: dict[str, Host] = {}
        self.storage: Seaweed | None = None
        # The address of this process on the hosts' network.
        self.address = self.network.hub.address.rpartition(".")[0] + ".253"
        # The operator's shell keeps its variables between blocks.
        self.exports = ""
        try:
            self.provide()
            download_wheels(root / "wheels")
            base = debian()
            for name in HOSTS:
                self.hosts[name] = Host(name, self.network.places[name], base, root)
                self.prepare(self.hosts[name], packages)
            for host in self.hosts.values():
                host.boot()
            for host in self.hosts.values():
                host.booted()
                host.run("update-ca-certificates")
            self.prepare_operator()
        except BaseException:
            self.close()
            raise

    def provide(self) -> None:
        """Creates a public CA and a certificate for the public hostnames, and starts the provider and the storage."""
        at = self.root
        openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "90", "-subj", "/CN=Public authority",
                "-keyout", at / "public-ca.key", "-out", at / "public-ca.crt")  # fmt: skip
        names = f"subjectAltName=DNS:{PUBLIC},DNS:{PROVIDER},DNS:{STORAGE}"
        request = openssl("req", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={PUBLIC}", "-addext", names,
                          "-keyout", at / "public.key")  # fmt: skip
        certificate = subprocess.run(
            ["openssl", "x509", "-req", "-CA", at / "public-ca.crt", "-CAkey", at / "public-ca.key", "-days", "60",
             "-copy_extensions", "copy"], input=request, capture_output=True, check=True,
        ).stdout  # fmt: skip
        (at / "public.crt").write_bytes(certificate)
        self.storage = bucket.start(at / "storage", self.address, at / "public.crt", at / "public.key")
        self.provider = Provider(at, json.loads(providers())["providers"][0]["issuer"])
        self.provider_process = subprocess.Popen(
            self.network.hub.command([sys.executable, str(HERE / "provider.py"), str(self.provider.published),
                                      self.network.hub.address, str(at / "public.crt"), str(at / "public.key")]),
            preexec_fn=fleet.die_with_parent,
        )  # fmt: skip

    def prepare(self, host: Host, packages: list[Path]) -> None:
        names = {place.address: name for name, place in self.network.places.items()}
        names[self.network.hub.address] = PROVIDER
        names[self.address] = STORAGE
        for name in INGRESSES:
            names[self.network.places[name].address] = f"{name} {PUBLIC}"
        lines = [f"{address} {name}" for address, name in {"127.0.0.1": "localhost", **names}.items()]
        host.write("etc/hosts", "\n".join(lines) + "\n")
        host.write("etc/hostname", f"{host.name}\n")
        host.write("usr/local/share/ca-certificates/public.crt", (self.root / "public-ca.crt").read_bytes())
        host.write("etc/nginx/tls/tls.crt", (self.root / "public.crt").read_bytes())
        host.write("etc/nginx/tls/tls.key", (self.root / "public.key").read_bytes(), 0o600)
        shutil.copytree(self.root / "wheels", host.root / "opt/wheels")
        host.write("etc/pip.conf", "[global]\nno-index = true\nfind-links = /opt/wheels\n")
        for package in packages:
            host.write(f"root/{package.name}", package.read_bytes())

    def prepare_operator(self) -> None:
        assert self.storage
        host = self.hosts[OPERATOR]
        credentials = f"AWS_ACCESS_KEY_ID={self.storage.key_id}\nAWS_SECRET_ACCESS_KEY={self.storage.secret}\n"
        host.write("root/bucket.env", credentials, 0o600)
        host.write("root/hello.json", json.dumps(HELLO))
        host.write("root/cluster/etc/identity-providers.json", providers())
        for name, text in notes_project.FILES.items():
            host.write(f"root/{name}", text)
        self.operate("dpkg --install ./*.deb")
        self.operate("cd project; controlplane skill new greetings --language python")
        self.run_locally()
        self.storage.create_bucket()

    def run_locally(self) -> None:
        """Runs the project under `up`, as its author did."""
        self.hosts[OPERATOR].write("root/greet.json", json.dumps(notes_project.draft("ann")))
        self.operate(f"""cd project
            CHAT_SECRET={notes_project.CHAT_SECRET} controlplane up > ../up.log 2>&1 &
            until grep -q 'Press Ctrl-C' ../up.log; do kill -0 $! || {{ cat ../up.log; exit 1; }}; sleep 0.2; done
            controlplane intent submit Greet --draft ../greet.json --watch
            controlplane doctor
            kill $!; wait $!""")

    def token(self) -> str:
        roles = {"roles": ["cp-submitter"]}
        return self.provider.token(sub="7f1c", aud="control-plane", kind="person", workspace="demo", realm_access=roles)

    def follow(self, step: Step) -> str:
        """Runs a block and returns the output from its last host."""
        if not step.hosts:
            raise Failed(f"{step.place} specifies no host")
        commands = step.commands.replace(COPY_BUNDLES, "").replace("--go-on", "--go-on --yes")
        if copy := COPY_PROJECT.search(commands):
            commands = commands.replace(copy[0], "")
            for name in INGRESSES:
                host = self.hosts[name]
                shutil.copytree(self.hosts[OPERATOR].root / "root/project", host.root / "root/project")
                self.follow(Step(step.place, f"rsync {copy[1]} project/ {copy[2]}", (name,)))
        if step.hosts == (OPERATOR,):
            commands = self.exports + commands
            self.exports = "".join(re.findall(r"^export .*\n", commands, re.MULTILINE))
        is_sequential = step.commands.partition("\n")[0].endswith("in turn")
        with ThreadPoolExecutor(1 if is_sequential else None) as pool:
            ended = list(pool.map(lambda name: self.hosts[name].run(commands), step.hosts))
        for name, done in zip(step.hosts, ended, strict=True):
            if done.returncode != 0:
                raise Failed(f"{step.place} exited with code {done.returncode} on {name}:\n{commands}\n{done.stdout}")
        if COPY_BUNDLES in step.commands:
            for name in SERVERS:
                shutil.copy(self.hosts[OPERATOR].root / f"root/cluster/{name}.bundle", self.hosts[name].root / "root")
        return ended[-1].stdout

    def follow_all(self, page: Iterable[Step]) -> None:
        for step in page:
            began = time.monotonic()
            output = self.follow(step)
            print(f"{time.monotonic() - began:5.1f} s  {step.place} on {', '.join(step.hosts)}", flush=True)
            print(textwrap.indent("".join(output.splitlines(keepends=True)[-1:]), " " * 9), end="")

    def operate(self, commands: str) -> str:
        return self.follow(Step("a check", commands, (OPERATOR,)))

    def verify(self, executions: int) -> str:
        """Runs an execution with the provider's token, checks the total, and returns the report of `doctor`."""
        self.hosts[OPERATOR].write("root/token", self.token(), 0o600)
        self.operate(f"controlplane login submitter --url https://{PUBLIC} --token-file token")
        self.operate("controlplane --context submitter intent submit Hello --draft hello.json --watch")
        self.operate("controlplane evidence checkpoint --keep log.checkpoint")
        report = self.operate("controlplane doctor")
        total = sum(it["text"] == "Hello" for it in self.executions())
        if "does not report whether a worker" in report or "gateway on n1 and n2" not in report:
            raise Failed(f"`doctor` cannot tell what is running where:\n{report}")
        if total != executions or "behind the log" not in report:
            raise Failed(f"expected a backup and {executions} executions, and found {total}:\n{report}")
        return report

    def verify_move(self) -> None:
        if all(it["text"] != "Greet" for it in self.executions()):
            raise Failed("the history of `up` is missing")
        refusal = self.hosts[OPERATOR].say("cd project; timeout 60 controlplane up")
        if "a restore replaced this installation" not in refusal:
            raise Failed(f"`up` still runs the log that has moved:\n{refusal}")

    def executions(self, options: str = "") -> list[Any]:
        pages = self.operate(f"controlplane --json execution list --all {options}").splitlines()
        return [it for page in pages for it in json.loads(page)["items"]]

    def has_posted(self, text: str) -> bool:
        posts = self.provider.published / POSTS
        return posts.exists() and text in posts.read_text()

    def lose_host(self) -> None:
        """Uses the project through both ingresses, and then through one while the other's host is down."""
        trust = ssl.create_default_context(cafile=self.root / "public-ca.crt")
        first, second = (notes_project.Ingress(PUBLIC, self.network.places[it].address, trust) for it in INGRESSES)
        token = json.loads(self.operate("controlplane --json user add ann --role submitter"))["token"]
        tokens = first.sign_in(token, second)
        first.connect_account(token)
        link = json.loads(self.operate("controlplane --json open"))["url"]
        second.connect_directory(link, self.provider.issuer, first)
        for ingress in (first, second) * 4:
            ingress.use_tools(tokens)
        second.send_event("before")
        waiting = first.greet("stranger", token)
        until(lambda: self.has_posted(waiting), "the notification")
        invitation = self.operate("cat project/.control-plane-private/carol.token").strip()
        approver = json.loads(first.post("/v1/invitations", {"invitation": invitation}))["token"]
        runs = len(self.executions("--schedule minute"))

        self.hosts["n1"].close()
        began = time.monotonic()
        second.use_tools(second.refresh(tokens))
        second.send_event("after")
        print(f"{time.monotonic() - began:5.1f} s  a sign-in, its tools and a channel outlast n1", flush=True)
        # The public name still resolves to the lost host, as it would until a load balancer has noticed.
        self.operate(f"sed '/ n1 /d' /etc/hosts > hosts; cat hosts > /etc/hosts; echo {approver} > carol.token")
        self.operate(f"controlplane login carol --url https://{PUBLIC} --token-file carol.token")
        self.operate(f"controlplane --context carol approve {waiting} --yes")
        until(lambda: any(it["executionId"] == waiting for it in self.executions("--status completed")), "the call")
        until(lambda: len(self.executions("--schedule minute --status completed")) > runs, "a scheduled run")
        print(f"{time.monotonic() - began:5.1f} s  so do a waiting call, a function and a schedule", flush=True)

    def maintain(self) -> str:
        """Follows maintenance.md, with a rotated password and a host that has lost its files."""
        self.operate("rm cluster/passwords/executor.password")
        loss = "systemctl stop nats-server; rm -r /var/lib/nats/* /etc/nats* /etc/control-plane/joined.json"
        self.follow(Step("the loss of a host", loss, ("n3",)))
        self.follow_all(steps(DAY_TWO))
        self.operate("controlplane hold lift --restore --yes")
        return self.verify(2)

    def restart(self, rate: float) -> str:
        """Restarts every broker and every service, one at a time, under load."""
        load = Load(self, rate)
        running = threading.Thread(target=load.run)
        running.start()
        try:
            for host in (self.hosts[name] for name in SERVERS):
                units = ["nats-server"]
                if host.run("systemctl is-active control-plane.target").returncode == 0:
                    units += [f"control-plane-{service}" for service in (*fleet.SERVICES, "gateway")]
                for unit in units:
                    done = host.run(f"systemctl restart {unit}")
                    if done.returncode != 0:
                        raise Failed(f"{unit} did not restart on {host.name}: {done.stdout}")
                    deadline = time.monotonic() + STEP_WITHIN_S
                    while not host.answers(8222, "/healthz"):
                        if time.monotonic() > deadline:
                            raise Failed(f"the broker on {host.name} did not catch up")
        finally:
            load.over.set()
            running.join()
        ended = load.ended(self.hosts[OPERATOR])
        if load.wrong or ended != len(load.executions):
            lines = "\n".join(load.wrong[:20])
            raise Failed(f"{len(load.wrong)} requests and {len(load.executions) - ended} executions failed:\n{lines}")
        took = sorted(load.took)
        return (
            f"{len(load.executions)} intents and as many list queries during the restarts: none failed, p50 "
            f"{took[len(took) // 2] * 1000:.0f} ms, p99 {took[len(took) * 99 // 100] * 1000:.0f} ms"
        )

    def close(self) -> None:
        for host in self.hosts.values():
            host.close()
        if self.provider_process:
            self.provider_process.kill()
            self.provider_process.wait()
        if self.storage:
            self.storage.stop()
        self.network.close()


class Load(rolling.Load):
    """Sends requests to the ingress and records their latencies."""

    def __init__(self, production: Production, rate: float) -> None:
        token = production.token()
        trust = ssl.create_default_context(cafile=production.root / "public-ca.crt")
        # The certificate is for the public hostname, which resolves to this address only on the hosts.
        trust.check_hostname = False
        super().__init__(token, 443, trust, rate)
        self.address = production.network.places["n1"].address
        self.took: list[float] = []

    def ask(self, *request: Any) -> Any:
        began = time.monotonic()
        answer = super().ask(*request)
        self.took.append(time.monotonic() - began)
        return answer

    def ended(self, host: Host) -> int:
        """Returns the number of executions that complete before the timeout."""
        deadline = time.monotonic() + STEP_WITHIN_S
        while True:
            pages = host.say("controlplane --json execution list --all --status completed").splitlines()
            done = {item["executionId"] for page in pages for item in json.loads(page)["items"]}
            count = len(self.executions & done)
            if count == len(self.executions) or time.monotonic() > deadline:
                return count
            time.sleep(1)


def own_mounts() -> None:
    """Re-executes this script in a new mount namespace, so that no mount outlives this process."""
    if os.environ.get("CONTROL_PLANE_FOLLOWS") != "yes":
        os.environ["CONTROL_PLANE_FOLLOWS"] = "yes"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])


def arguments() -> argparse.Namespace:
    first, _, rest = (__doc__ or "").partition("\n")
    parser = argparse.ArgumentParser(
        description=first, epilog=rest, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("packages", type=Path, nargs="+", metavar="DEB",
        help="the packages `control-plane` and `nats-server`, which `just deb` builds")  # fmt: skip
    parser.add_argument("--day-two", action="store_true", help="also run the commands in maintenance.md")
    parser.add_argument("--restart", type=float, metavar="R",
        help="then restart everything, one at a time, under a load of R submissions per second")  # fmt: skip
    # The people of a restored log get no invitation, which the loss of a host starts with.
    either = parser.add_mutually_exclusive_group()
    either.add_argument("--from-up", action="store_true", help="restore the history of `up` instead of creating a log")
    either.add_argument("--lose-host", action="store_true", help="finally use the project, and kill n1 meanwhile")
    parser.add_argument("--keep", action="store_true", help="wait for Ctrl-C before cleaning up")
    return parser.parse_args()


def main() -> int:
    given = arguments()
    missing = [tool for tool in TOOLS if not shutil.which(tool)]
    if os.geteuid() != 0 or missing:
        print(f"cannot run: this script needs root, and {', '.join(missing) or 'nothing else'}", file=sys.stderr)
        return 2
    own_mounts()
    # SIGTERM must also stop the processes that this script started.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    root = Path(tempfile.mkdtemp(prefix="control-plane-production-"))
    production = None
    try:
        began = time.monotonic()
        production = Production([package.resolve() for package in given.packages], root)
        print(f"{time.monotonic() - began:5.1f} s  the hosts are running", flush=True)
        production.follow_all(deployment(given.from_up))
        if given.from_up:
            production.verify_move()
        report = production.verify(1)
        if given.day_two:
            report = production.maintain()
        print(textwrap.indent(report, "  "))
        if given.restart:
            print(f"{production.restart(given.restart)}\n{time.monotonic() - began:5.1f} s", flush=True)
        if given.lose_host:
            production.lose_host()
        if given.keep:
            inits = ", ".join(f"{name}: nsenter -a -t {host.init()}" for name, host in production.hosts.items())
            print(f"the hosts keep running until Ctrl-C; {inits}", flush=True)
            with contextlib.suppress(KeyboardInterrupt):
                signal.pause()
    except (Failed, notes_project.Failed) as failed:
        print(f"failed: {failed}", file=sys.stderr)
        return 1
    except networks.Impossible as reason:
        print(f"cannot run: {reason}", file=sys.stderr)
        return 2
    finally:
        if production:
            production.close()
        shutil.rmtree(root, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
