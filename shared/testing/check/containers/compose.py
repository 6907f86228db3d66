"""Starts the containers of the production Compose file, as Docker Compose itself resolves it."""

import json
import shutil
from functools import partial
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Any

import notes_project
from engine import Container, Engine, Mount, image
from harness import ROOT, expect
from site_under_test import PUBLIC, URL, Site

Json = dict[str, Any]
# setup.sh rejects root, which is the user in this check's namespace.
AS_USER = ("bwrap", "--dev-bind", "/", "/", "--unshare-user", "--uid", "1000", "--gid", "1000")


class Compose:
    def __init__(self, site: Site, program: str) -> None:
        self.site, self.program = site, program
        self.engine: Engine = site.engine
        self.root = site.scratch / "compose"
        self.containers: dict[str, Container] = {}

    def deploy(self) -> None:
        shutil.copytree(ROOT / "deploy/packages/compose", self.root)
        storage = self.engine.directory("backup")
        # A second run must keep what the first one has created.
        keys = []
        for _ in range(2):
            self.site.run(*AS_USER, self.root / "setup.sh", URL, storage)
            keys.append({it: it.read_bytes() for it in (self.root / "secrets").rglob("*") if it.is_file()})
        expect(keys[0] == keys[1], "setup.sh has replaced a secret")
        shutil.copytree(self.site.public_tls, self.root / "tls", dirs_exist_ok=True)
        shutil.copytree(self.site.project, self.root / "project", dirs_exist_ok=True)
        (self.root / "project/secrets").mkdir()
        for name, content in self.site.secret_files.items():
            (self.root / "project/secrets" / name).write_bytes(content)
        (self.root / "secrets/gateway.env").write_text(notes_project.FILES["cluster/etc/gateway.env"])
        model = json.loads(self.site.run(self.program, "--project-directory", self.root, "config", "--format=json"))
        self.services: Json = model["services"]
        self.containers = {name: self.container(name, model["secrets"]) for name in self.services}
        self.start()
        for name, service in self.services.items():
            for port in service.get("ports", []):
                target = (self.containers[name].place.address, port["target"])
                self.site.publish((port.get("host_ip", self.site.address), int(port["published"])), target)
        self.site.env["CONTROL_PLANE_CONTEXT"] = str(self.root / "secrets/context.json")

    def container(self, name: str, secrets: Json) -> Container:
        service = self.services[name]
        peers = [it for it, other in self.services.items() if other["networks"].keys() & service["networks"].keys()]
        mounts = [Mount(Path(it["source"]), it["target"], not it.get("read_only")) for it in service["volumes"]]
        mounts += [Mount(Path(secrets[it["source"]]["file"]), it["target"]) for it in service.get("secrets", [])]
        temporary = [Mount(self.engine.directory(f"{name}-tmp"), it.partition(":")[0], True) for it in service["tmpfs"]]
        return Container(
            name=name,
            image=service["image"],
            place=self.site.place(name),
            user=int(service["user"].partition(":")[0]),
            hosts=[(it, self.site.place(it).address) for it in peers] + [(PUBLIC, self.site.address)],
            is_read_only=service["read_only"],
            entry_point=service["entrypoint"],
            arguments=service["command"] or [],
            variables=service.get("environment", {}),
            mounts=temporary + mounts,
        )

    def start(self) -> None:
        order = TopologicalSorter({name: it.get("depends_on", {}) for name, it in self.services.items()})
        for name in order.static_order():
            service, container = self.services[name], self.containers[name]
            for dependency, wanted in service.get("depends_on", {}).items():
                if wanted["condition"] == "service_healthy":
                    self.await_health(dependency)
            if service["restart"] == "no":
                expect(self.engine.complete(container), f"{name} failed", self.engine.log(container).read_text())
            else:
                self.engine.start(container)
        for name in self.engine.running:
            self.await_health(name)

    def await_health(self, name: str) -> None:
        container = self.containers[name]
        test = self.services[name].get("healthcheck", {}).get("test", [])[1:] or image(container.image).health_check
        if test:
            self.engine.until(container, partial(self.engine.execute, container, test), "healthy")

    def disrupt(self) -> None:
        """Kills every container, and starts them again."""
        self.engine.kill(self.containers["executor"])
        self.site.await_problem("status", "no executor is connected")
        self.site.await_problem("doctor", "no executor is connected")
        self.engine.kill(self.containers["broker"])
        self.site.await_problem("doctor", "services     FAIL")
        for name in list(self.engine.running):
            self.engine.kill(self.containers[name])
        self.start()
