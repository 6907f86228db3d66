"""A small HTTP API, described by `notes.yaml`. It stores notes as lines in a file."""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

NOTES = Path(sys.argv[1])


class Api(BaseHTTPRequestHandler):
    def answer(self, status: int, body: object) -> None:
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self) -> None:
        lines = NOTES.read_text().splitlines() if NOTES.exists() else []
        number = int(self.path.rsplit("/", 1)[1])
        if number < len(lines):
            self.answer(200, json.loads(lines[number]))
        else:
            self.answer(404, {"error": f"there is no note {number}"})

    def do_POST(self) -> None:
        note = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        note["key"] = self.headers["Idempotency-Key"]
        with NOTES.open("a") as notes:
            notes.write(json.dumps(note) + "\n")
        if note["text"] == "the power goes":
            # Store the note but never respond: the check kills this process during the sleep.
            time.sleep(600)
        self.answer(201, {"text": note["text"]})

    def log_message(self, format: str, *args: object) -> None:
        """Suppresses the access log, because the check reads this process's output."""


server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Api)
print(server.server_port, flush=True)
server.serve_forever()
