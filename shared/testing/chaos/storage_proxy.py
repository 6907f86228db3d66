"""An HTTP proxy on loopback that makes an S3 server slow, full or unavailable."""

import contextlib
import http.client
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Literal

Fault = Literal["slow", "full", "unavailable"]
DELAY_S = 1.0


class StorageProxy(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, target_port: int) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        self.target_port = target_port
        self.fault: Fault | None = None
        self.written: list[str] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Request(BaseHTTPRequestHandler):
    server: StorageProxy

    def handle(self) -> None:
        # Clients time out and are killed.
        with contextlib.suppress(OSError):
            super().handle()

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        match self.server.fault:
            case "slow":
                time.sleep(DELAY_S)
            case "full" if self.command == "PUT":
                self.send_error(507)
                return
            case "unavailable":
                # Silence is harder on a client than a refused connection. This returns when the client gives up.
                self.rfile.read()
                return
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.target_port)) as target:
            target.request(self.command, self.path, body, dict(self.headers))
            response = target.getresponse()
            content = response.read()
        if self.command == "PUT" and response.status == 200:
            self.server.written.append(self.path)
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("connection", "transfer-encoding"):
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    def do_GET(self) -> None:
        self.forward()

    def do_PUT(self) -> None:
        self.forward()

    def do_DELETE(self) -> None:
        self.forward()

    def log_message(self, *_: object, **__: object) -> None:
        """Logs nothing, because failures are expected."""
