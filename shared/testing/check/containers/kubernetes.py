"""Starts the pods of the Helm chart, as Helm itself renders it. nginx implements its HTTPRoute."""

import base64
import json
import re
import shutil
import ssl
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import notes_project
from engine import Container, Mount
from harness import ROOT, expect
from site_under_test import BROKERS, PUBLIC, STORAGE, URL, Site

Json = dict[str, Any]
RELEASE = "control-plane"
RENDER = """
import json, sys, helm_python, yaml
with helm_python.Chart.load(sys.argv[1]) as chart:
    files = chart.render(json.loads(sys.argv[2]), name=sys.argv[3], namespace="default", revision=1)
print(json.dumps([it for file in files.values() for it in yaml.safe_load_all(file) if it]))
"""
# The user's image is the runner's with a project.
PROJECT_IMAGE = "control-plane/runner:with-project"
VALUES = {
    "broker": {"tlsSecret": "tls"},
    "tls": {"secret": "tls"},
    "access": {"principalsSecret": "principals"},
    "storage": {"location": f"s3://backups/log?endpoint=https://{STORAGE}", "credentialsSecret": "bucket"},
    "gateway": {"url": URL, "secret": "channels"},
    "project": {"image": PROJECT_IMAGE},
    "notices": {"filesSecret": "files", "filesDirectory": "secrets"},
    "route": {"enabled": True, "hostnames": [PUBLIC], "parentRefs": [{"name": "public"}]},
}


@dataclass
class Pod:
    name: str
    labels: dict[str, str]
    spec: Json
    claims: list[str]
    is_job: bool


class Kubernetes:
    def __init__(self, site: Site, python: Path) -> None:
        self.site, self.engine, self.python = site, site.engine, python
        self.objects: list[Json] = []
        self.files: dict[str, dict[str, bytes]] = {}
        self.pods: list[Pod] = []

    def deploy(self) -> None:
        chart = self.site.run(ROOT / "deploy/packages/chart.py", "--out", self.site.scratch).strip()
        self.objects = json.loads(self.site.run(self.python, "-c", RENDER, chart, json.dumps(VALUES), RELEASE))
        self.create_secrets()
        self.pods = [pod for it in self.of_kind("StatefulSet", "Deployment", "Job") for pod in pods_of(it)]
        brokers = [it for it in self.pods if it.labels["app.kubernetes.io/component"] == "broker"]
        self.start(brokers)
        for job in (it for it in self.pods if it.is_job):
            container = self.container(job, job.spec["containers"][0])
            self.engine.until(container, partial(self.engine.complete, container), "complete")
        # A gateway reaches the API through the ingress, and is not ready without it.
        self.start_ingress()
        self.start([it for it in self.pods if not it.is_job and it not in brokers])
        self.equip_operator()
        self.check_presence(brokers)

    def check_presence(self, brokers: list[Pod]) -> None:
        """The sidecars reload the brokers once at the start. All three must still report their connections."""
        for pod in brokers:
            server = self.container(pod, pod.spec["containers"][0])
            self.engine.until(server, partial(self.has_reloaded, server), "reloaded")
        health = json.loads(self.site.run("controlplane", "--json", "ask", "health.get", "{}"))
        counts = {it["service"]: it["connections"] for it in health["services"]}
        expect(min(counts[it] for it in ("planner", "verifier")) >= 2, "a replica is reported as absent", str(counts))

    def has_reloaded(self, server: Container) -> bool:
        return "Reloaded server configuration" in self.engine.log(server).read_text()

    def equip_operator(self) -> None:
        """Lets `doctor` reach the brokers and the storage."""
        with (self.site.scratch / "hosts").open("a") as hosts:
            hosts.writelines(f"{address} {name}\n" for name, address in self.hosts())
        storage = self.engine.directory(f"{RELEASE}-projector-0-storage")
        self.site.env["CONTROL_PLANE_STORAGE_KEY_FILE"] = str(storage / "key")
        self.site.env["CONTROL_PLANE_STORAGE_CREDENTIALS_FILE"] = str(storage / "credentials")

    def hosts(self) -> list[tuple[str, str]]:
        brokers = [(BROKERS.replace("*", it.name), self.site.place(it.name).address) for it in self.selected("broker")]
        return [*brokers, (PUBLIC, self.site.address), (STORAGE, self.site.storage_address)]

    def of_kind(self, *kinds: str) -> list[Json]:
        return [it for it in self.objects if it["kind"] in kinds]

    def create_secrets(self) -> None:
        """Follows the chart's instructions."""
        broker, users = self.engine.directory("broker"), self.engine.directory("users")
        (broker / "nats-server.conf").write_text(self.site.run(
            "controlplane", "broker-config", "--passwords", broker, "--listen", "0.0.0.0:4222",
            "--store", "/var/lib/nats", "--tls-cert", "/run/tls/tls.crt", "--tls-key", "/run/tls/tls.key",
        ))  # fmt: skip
        admin = json.loads(self.site.run(
            "controlplane", "--json", "user", "add", "admin", "--role", "admin", "--role", "user-admin",
            "--workspace", "demo", "--principals", users / "principals.json",
        ))  # fmt: skip
        reader = {"user": "operator", "passwordFile": str(broker / "operator.password")}
        context = self.site.scratch / "context.json"
        context.write_text(json.dumps({
            "url": URL, "workspace": "demo", "streams": 1, "identities": {"admin": admin}, "reader": reader,
            "natsUrl": f"tls://{BROKERS.replace('*', f'{RELEASE}-broker-1')}:4222",
        }))  # fmt: skip
        self.site.env["CONTROL_PLANE_CONTEXT"] = str(context)
        for name, directory in {f"{RELEASE}-broker": broker, "principals": users, "tls": self.site.public_tls}.items():
            self.files[f"Secret/{name}"] = {it.name: it.read_bytes() for it in directory.iterdir()}
        self.files["Secret/bucket"] = {"credentials": self.site.start_bucket().encode()}
        self.files["Secret/channels"] = {name: it.encode() for name, it in notes_project.GATEWAY_VARIABLES.items()}
        self.files["Secret/files"] = self.site.secret_files
        for found in self.of_kind("Secret", "ConfigMap"):
            decode = base64.b64decode if found["kind"] == "Secret" else str.encode
            name = f"{found['kind']}/{found['metadata']['name']}"
            self.files[name] = {key: decode(it) for key, it in found["data"].items()}

    def volume(self, pod: Pod, name: str) -> Path:
        directory = self.engine.directory(f"{pod.name}-{name}")
        if name in pod.claims:
            return directory
        volume = next(it for it in pod.spec["volumes"] if it["name"] == name)
        for source in volume["projected"]["sources"] if "projected" in volume else [volume]:
            for field, kind in (("secret", "Secret"), ("configMap", "ConfigMap")):
                if found := source.get(field):
                    files = self.files[f"{kind}/{found.get('secretName') or found['name']}"]
                    for item in found.get("items") or [{"key": it, "path": it} for it in files]:
                        (directory / item["path"]).write_bytes(files[item["key"]])
        return directory

    def container(self, pod: Pod, spec: Json) -> Container:
        variables: dict[str, str] = {}
        for source in spec.get("envFrom", []):
            variables |= {key: it.decode() for key, it in self.files[f"Secret/{source['secretRef']['name']}"].items()}
        # The chart's only `valueFrom` is the pod's name.
        variables |= {it["name"]: it.get("value", pod.name) for it in spec.get("env", [])}
        mounts = [
            Mount(self.volume(pod, it["name"]), it["mountPath"], not it.get("readOnly")) for it in spec["volumeMounts"]
        ]
        name = f"{pod.name}-{spec['name']}"
        if spec["image"] == PROJECT_IMAGE:
            copy = shutil.copytree(self.site.project, self.engine.directory(f"{name}-image"), dirs_exist_ok=True)
            mounts.append(Mount(copy, "/project", True))
        return Container(
            name=name,
            image=spec["image"],
            place=self.site.place(pod.name),
            user=pod.spec["securityContext"]["runAsUser"],
            hosts=self.hosts(),
            is_read_only=spec["securityContext"].get("readOnlyRootFilesystem", False),
            entry_point=spec.get("command"),
            arguments=spec.get("args", []),
            variables=variables,
            mounts=mounts,
        )

    def selected(self, service: str) -> list[Pod]:
        name = f"{RELEASE}-{service.removeprefix(f'{RELEASE}-')}"
        [found] = (it for it in self.of_kind("Service") if it["metadata"]["name"] == name)
        return [it for it in self.pods if found["spec"]["selector"].items() <= it.labels.items()]

    def start(self, pods: list[Pod]) -> None:
        probes = []
        for pod in pods:
            for container in (self.container(pod, it) for it in pod.spec.get("initContainers", [])):
                succeeded = self.engine.complete(container)
                expect(succeeded, f"{container.name} failed", self.engine.log(container).read_text())
            for spec in pod.spec["containers"]:
                container = self.container(pod, spec)
                self.engine.start(container)
                kinds = ("startupProbe", "readinessProbe", "livenessProbe")
                probes += [(container, probe_url(container, spec, spec[it]["httpGet"])) for it in kinds if it in spec]
        for container, url in probes:
            self.engine.until(container, partial(responds, url), f"responding at {url}")

    def start_ingress(self) -> None:
        [route] = self.of_kind("HTTPRoute")
        matches = [(match, rule["backendRefs"][0]) for rule in route["spec"]["rules"] for match in rule["matches"]]
        lines = ["pid /tmp/pid; events {} http { access_log off;"]
        lines += [f"{it}_temp_path /tmp/{it};" for it in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")]
        for name, port in {backend["name"]: backend["port"] for _, backend in matches}.items():
            servers = [f"server {self.site.place(it.name).address}:{port} max_fails=0;" for it in self.selected(name)]
            lines += [f"upstream {name} {{", *servers, "}"]
        lines.append('map "$request_method $uri" $backend {')
        for match, backend in sorted(matches, key=lambda it: precedence(it[0]), reverse=True):
            end = "$" if match["path"]["type"] == "Exact" else "(/|$)"
            path = re.escape(match["path"]["value"])
            lines.append(f'"~^{match.get("method", "[A-Z]+")} {path}{end}" {backend["name"]};')
        lines.append("""}
            server {
                listen 8443 ssl; ssl_certificate /tls/tls.crt; ssl_certificate_key /tls/tls.key;
                if ($backend = "") { return 404; }
                proxy_http_version 1.1; proxy_set_header Host $http_host; proxy_buffering off;
                location / { proxy_pass https://$backend; }
            } }""")
        directory = self.engine.directory("ingress-files")
        (directory / "nginx.conf").write_text("\n".join(lines))
        place = self.site.place("ingress")
        self.engine.start(Container(
            "ingress", "nginx:", place, 1000, hosts=[], is_read_only=False,
            entry_point=["nginx", "-e", "stderr", "-c", "/tmp/nginx.conf", "-g", "daemon off;"],
            mounts=[Mount(directory, "/tmp", True), Mount(self.site.public_tls, "/tls")],
        ))  # fmt: skip
        self.site.publish((self.site.address, 443), (place.address, 8443))

    def disrupt(self) -> None:
        """Kills the first pod of every kind, as the loss of a node would."""
        for pod in (it for it in self.pods if it.name.endswith("-0") and not it.is_job):
            for spec in pod.spec["containers"]:
                self.engine.kill(self.container(pod, spec))


def pods_of(workload: Json) -> list[Pod]:
    spec = workload["spec"]
    claims = [it["metadata"]["name"] for it in spec.get("volumeClaimTemplates", [])]
    labels = spec["template"]["metadata"]["labels"]
    names = [f"{workload['metadata']['name']}-{number}" for number in range(spec.get("replicas", 1))]
    return [Pod(it, labels, spec["template"]["spec"], claims, workload["kind"] == "Job") for it in names]


def precedence(match: Json) -> tuple[bool, int, bool]:
    """Returns the rank of a match in the Gateway API. The highest one wins."""
    return match["path"]["type"] == "Exact", len(match["path"]["value"]), "method" in match


def probe_url(container: Container, spec: Json, probe: Json) -> str:
    [port] = (it["containerPort"] for it in spec["ports"] if it["name"] == probe["port"])
    return f"{probe.get('scheme', 'HTTP').lower()}://{container.place.address}:{port}{probe['path']}"


def responds(url: str) -> bool:
    # The kubelet does not verify certificates either.
    tls = ssl.create_default_context()
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    try:
        with urlopen(url, timeout=5, context=tls):
            return True
    except OSError:
        return False
