"""An S3-compatible bucket for the test hosts: SeaweedFS on loopback, behind a TLS relay on their network."""

import asyncio
import contextlib
import socket
import ssl
import subprocess
import threading
from pathlib import Path

from seaweed import Seaweed

DOWNLOAD = Path(__file__).resolve().parent.parent / "get-seaweedfs"


def start(directory: Path, address: str, certificate: Path, key: Path) -> Seaweed:
    """Starts the server. The relay runs until this process exits."""
    program = subprocess.run([DOWNLOAD], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    listener = socket.create_server((address, 443))
    server = Seaweed(program, directory)
    target = ("127.0.0.1", server.port)
    threading.Thread(target=lambda: asyncio.run(relay(listener, tls, target)), daemon=True).start()
    return server


async def relay(listener: socket.socket, tls: ssl.SSLContext | None, target: tuple[str, int]) -> None:
    async def connect(requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        with contextlib.closing(client), contextlib.suppress(OSError):
            responses, upstream = await asyncio.open_connection(*target)
            await asyncio.gather(copy(requests, upstream), copy(responses, client))

    server = await asyncio.start_server(connect, sock=listener, ssl=tls)
    await server.serve_forever()


async def copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    with contextlib.closing(target), contextlib.suppress(OSError):
        while data := await source.read(65536):
            target.write(data)
            await target.drain()
