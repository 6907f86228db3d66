"""A SeaweedFS server on loopback, with authentication and one versioned bucket."""

import contextlib
import hashlib
import hmac
import http.client
import json
import secrets
import socket
import subprocess
import time
from pathlib import Path
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

BUCKET = "backups"
START_SECONDS_MAX = 120


class Seaweed:
    def __init__(self, program: str, directory: Path) -> None:
        self.key_id = secrets.token_hex(8)
        self.secret = secrets.token_hex(20)
        directory.mkdir(parents=True)
        credentials = [{"accessKey": self.key_id, "secretKey": self.secret}]
        identity = {"name": "drill", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        with contextlib.ExitStack() as stack:
            ports = {
                f"{part}.{kind}": stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                for part in ("master", "volume", "filer", "s3")
                for kind in ("port", "port.grpc")
            }
        self.port = ports["s3.port"]
        command = [
            program, "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false",
            "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0",
            "-filer.localSocket=filer.sock", "-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock",
            "-s3.port.iceberg=0", *(f"-{name}={port}" for name, port in ports.items()),
        ]  # fmt: skip
        self.log = directory / "log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)

    def create_bucket(self) -> None:
        """Waits for the server, and creates the bucket."""
        deadline = time.monotonic() + START_SECONDS_MAX
        while True:
            with contextlib.suppress(OSError):
                if self.request("PUT", BUCKET)[0] == 200:
                    break
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"SeaweedFS did not start:\n{self.log.read_text()[-2000:]}")
            time.sleep(0.2)
        enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        status, body = self.request("PUT", BUCKET, {"versioning": ""}, enabled)
        assert status == 200, body
        # The first write creates a volume, after which the server blocks writes until it has run for 15 s.
        for name in ("first", "second"):
            while self.request("PUT", f"{BUCKET}/{name}", body=b"ready")[0] != 200:
                assert time.monotonic() < deadline, self.log.read_text()[-2000:]
                time.sleep(0.2)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def versions(self, prefix: str) -> set[tuple[str, str]]:
        """Returns the keys and IDs of the first 1,000 object versions and delete markers under a prefix."""
        status, body = self.request("GET", BUCKET, {"versions": "", "prefix": prefix})
        assert status == 200, body
        entries = ElementTree.fromstring(body).findall("*[{*}Key]")
        return {(it.findtext("{*}Key", ""), it.findtext("{*}VersionId", "")) for it in entries}

    def request(
        self,
        method: str,
        path: str,
        query: dict[str, str] | None = None,
        body: bytes = b"",
    ) -> tuple[int, bytes]:
        """Sends a request with AWS Signature Version 4."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        digest = hashlib.sha256(body).hexdigest()
        signed = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": now}
        names = ";".join(signed)
        target = quote(f"/{path}")
        encoded = urlencode(sorted((query or {}).items()), quote_via=quote)
        lines = [method, target, encoded, *(f"{name}:{value}" for name, value in signed.items()), "", names, digest]
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        canonical = hashlib.sha256("\n".join(lines).encode()).hexdigest()
        signature = f"AWS4{self.secret}".encode()
        for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{canonical}"):
            signature = hmac.digest(signature, part.encode(), "sha256")
        signed["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={self.key_id}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
        )
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)) as connection:
            connection.request(method, f"{target}?{encoded}", body, signed)
            response = connection.getresponse()
            return response.status, response.read()
