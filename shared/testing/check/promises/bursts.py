"""Many calls at once, to the server that the promises use."""

import asyncio
import contextlib
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from deployments import Deployment
from harness import expect
from routes import Mcp, McpOverStdio, McpWithToken, Request, execution_of, numbers

PERSON = "flo"
CALLS = 1000
# The size of the bursts that follow each other while the promises are checked.
BACKGROUND_CALLS = 200
HTTP_CLIENT_CALLS = 50
WAIT_S = 30


async def result_of(client: Any, request: Request) -> str:
    result = await request.call_tool(client)
    while execution_of(result).get("status") == "pending":
        result = await client.call_tool("wait_for_result", {"executionId": execution_of(result)["id"]})
    return str(result.content[0].text)


def send_burst(route: Mcp, count: int) -> dict[Request, str]:
    """Returns the text of each call's result or error."""
    requests = [Request(PERSON, f"{route.site.root}/data/burst/file-{next(numbers)}.txt", "tag") for _ in range(count)]

    # The time that an HTTP client's pool needs grows with the cube of its size, so the person uses several clients.
    size = HTTP_CLIENT_CALLS if isinstance(route, McpWithToken) else count

    async def send() -> list[str]:
        async with contextlib.AsyncExitStack() as stack:
            clients = [await stack.enter_async_context(route.connect(PERSON, WAIT_S)) for _ in range(0, count, size)]
            calls = (result_of(clients[index // size], it) for index, it in enumerate(requests))
            results = await asyncio.gather(*calls, return_exceptions=True)
            return [it if isinstance(it, str) else repr(it) for it in results]

    return dict(zip(requests, asyncio.run(send()), strict=True))


def each_call_runs_once(site: Deployment) -> None:
    for route in (McpOverStdio(site), McpWithToken(site)):
        results = send_burst(route, CALLS)
        texts = Counter(results.values())
        expect(texts == {"done": CALLS}, f"{type(route).__name__}: some calls failed", str(texts.most_common(5)))
        runs = Counter(site.record.read_text().splitlines())
        expect(all(runs[it.path] == 1 for it in results), "a call did not run exactly once")


@contextlib.contextmanager
def in_background(site: Deployment) -> Iterator[None]:
    """A promise can kill the server, so these calls may fail. None may run twice."""
    has_ended = threading.Event()

    def repeat() -> None:
        while not has_ended.is_set():
            results = send_burst(McpWithToken(site), BACKGROUND_CALLS)
            runs = Counter(site.record.read_text().splitlines())
            expect(all(runs[it.path] <= 1 for it in results), "a call of a burst ran twice")

    with ThreadPoolExecutor(1) as pool:
        bursts = pool.submit(repeat)
        try:
            yield
        finally:
            has_ended.set()
        bursts.result()
