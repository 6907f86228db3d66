"""One server that simulates the APIs of all providers, a shop and a language model, and one for Socket Mode."""

import base64
import contextlib
import json
import queue
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl

from harness import expect
from senders import TOKEN, WEBHOOK_SECRET, Json

WITHIN_S = 120
MARKUP = "<!channel> @all ``` https://evil.example"
PIN = "a-marked-secret"
PLAN = [
    {"id": "find", "uses": "shop/order", "with": {"id": "D-1"}},
    {"id": "tell", "uses": "channel/reply", "with": {"result": {"$from": "/steps/find/output"}}},
]


class StandIn:
    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.posts: list[tuple[str, Json]] = []
        self.refunds: list[Json] = []
        self.bookings: set[str] = set()
        self.missing = {"missing"}
        self.is_token_revoked = False
        # The next post or refund that contains one of these texts gets the status that its function returns.
        self.traps: dict[str, Callable[[], int]] = {}
        self.sockets: queue.Queue[Any] = queue.Queue()
        self.url = self.serve_http()
        self.socket_url = self.serve_sockets()

    def serve_http(self) -> str:
        stand_in = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                headers = {name.lower(): value for name, value in self.headers.items()}
                with stand_in.changed:
                    status, result = stand_in.call(self.path, headers, body)
                    stand_in.changed.notify_all()
                # A trap may have killed the client.
                with contextlib.suppress(ConnectionError):
                    self.send_response_only(status)
                    self.send_header("Content-Type", "application/json")
                    self.end_headers()
                    self.wfile.write(json.dumps(result).encode())

            def do_GET(self) -> None:
                self.do_POST()

            def do_PUT(self) -> None:
                self.do_POST()

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return f"http://127.0.0.1:{server.server_port}"

    def serve_sockets(self) -> str:
        from websockets.sync.server import serve

        def keep_open(socket: Any) -> None:
            self.sockets.put(socket)
            socket.recv_events_thread.join()

        server = serve(keep_open, "127.0.0.1", 0)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return f"ws://127.0.0.1:{server.socket.getsockname()[1]}/link"

    def next_socket(self) -> Any:
        """Skips closed sockets. The channels restart each time that `apply` adds the principal of another one."""
        from websockets.exceptions import ConnectionClosed

        while True:
            socket = self.sockets.get(timeout=WITHIN_S)
            with contextlib.suppress(ConnectionClosed):
                socket.ping(ack_on_close=True).wait(WITHIN_S)
                # This fails if the connection was closed instead.
                socket.ping()
                return socket

    def call(self, path: str, headers: dict[str, str], text: str) -> tuple[int, Json]:
        body = json.loads(text) if "json" in headers.get("content-type", "") else dict(parse_qsl(text))
        if path == "/shop/refunds":
            self.refunds.append(body)
            return self.status(text), {"refund": f"for {body['order']}"}
        if path.startswith("/shop/bookings/"):
            # The second call releases a booking.
            self.bookings ^= {path.rsplit("/", 1)[1]}
        if path.rsplit("/", 1)[1] in self.missing:
            return 404, {"error": "no such record"}
        if path.startswith("/shop/"):
            return 200, {"found": path.rsplit("/", 1)[1], "note": MARKUP, "hint": PIN}
        if path == "/v1/chat/completions":
            return 200, {"choices": [{"message": {"content": json.dumps({"plan": {"steps": PLAN}})}}]}
        if path == f"/bot{TOKEN}/getMe":
            return 200, {"ok": True, "result": {"id": 1, "is_bot": True, "username": "shop_bot"}}
        if self.is_token_revoked and path == "/auth.test":
            return 200, {"ok": False, "error": "token_revoked"}
        if self.is_token_revoked or not is_authentic(path, headers, text):
            return 401, {"message": "wrong token"}
        if path in ("/auth.test", "/rate_limit", "/me"):
            return 200, {"ok": True}
        if path == "/apps.connections.open":
            return 200, {"ok": True, "url": self.socket_url}
        status = self.status(text)
        if status == 200:
            self.posts.append((path, body))
        return status, {"ok": status == 200, "channel": "C9", "ts": f"1800000000.{len(self.posts):06}"}

    def status(self, text: str) -> int:
        trap = next((it for it in self.traps if it in text), None)
        return self.traps.pop(trap)() if trap else 200

    def matching(self, *parts: str) -> list[Json]:
        return [body for path, body in self.posts if all(it in path + json.dumps(body) for it in parts)]

    def post(self, *parts: str) -> Json:
        """Waits for a post whose path and body contain all parts."""
        with self.changed:
            found = self.changed.wait_for(lambda: self.matching(*parts), WITHIN_S)
            expect(found, f"no post contains {parts}", str(self.matching(parts[0]) or self.posts[-3:]))
            return found[-1]


def is_authentic(path: str, headers: dict[str, str], body: str) -> bool:
    from standardwebhooks import Webhook

    if path == "/replies":
        return bool(Webhook(WEBHOOK_SECRET).verify(body, headers))
    if path.endswith("/Messages.json"):
        credentials = f"{path.split('/')[-2]}:{TOKEN}"
        return headers["authorization"] == f"Basic {base64.b64encode(credentials.encode()).decode()}"
    return path == f"/bot{TOKEN}/sendMessage" or headers.get("authorization") == f"Bearer {TOKEN}"
