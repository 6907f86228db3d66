"""Checks that the recorded outcome of a governed Python function is its real one, however it is wrapped or awaited."""

import asyncio
import functools
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx
from control_plane.local import LocalTools
from local_workspace import install, outcome_of

pool = ThreadPoolExecutor()


def traced(function: Callable[..., Any]) -> Callable[..., Any]:
    """A decorator that hides what kind of function it wraps."""

    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return function(*args, **kwargs)

    return wrapper


def work(text: str) -> str:
    if text == "broken":
        raise OSError("broken")
    return text


async def work_async(text: str) -> str:
    return work(text)


def work_stream(text: str) -> Iterator[str]:
    yield work(text)


async def work_async_stream(text: str) -> AsyncIterator[str]:
    yield work(text)


async def returns_coroutine(text: str) -> Any:
    return work_async(text)


async def returns_stream(text: str) -> Any:
    return work_async_stream(text)


class Callback:
    async def __call__(self, text: str) -> str:
        return work(text)


SHAPES: dict[str, Callable[..., Any]] = {
    "decorated": traced(work_async),
    "partial": functools.partial(work_async),
    "object": Callback(),
    "nested": returns_coroutine,
    "task": lambda text: asyncio.create_task(work_async(text)),
    "future": lambda text: pool.submit(work, text),
    "generator": traced(work_stream),
    "map": lambda text: map(work, [text]),
    "async_generator": traced(work_async_stream),
    "returned_stream": returns_stream,
}


async def consume(result: Any) -> Any:
    """Uses a result as the caller of the ungoverned function would."""
    while hasattr(result, "__await__") or hasattr(result, "add_done_callback"):
        result = await (result if hasattr(result, "__await__") else asyncio.wrap_future(result))
    if isinstance(result, AsyncIterator):
        return [it async for it in result]
    return list(result) if isinstance(result, Iterator) else result


async def records_real_outcomes() -> None:
    tools = LocalTools("shapes")
    governed = {
        f"{name}_{text}": (tools.govern(function, name=f"{name}_{text}"), text)
        for name, function in SHAPES.items()
        for text in ("fine", "broken")
    }
    # The caller of a decorated coroutine function also awaits the message.
    install(await governed["decorated_fine"][0]("first"), "write", governed)
    for action, (function, text) in governed.items():
        try:
            result = await consume(function(text))
        except OSError:
            status, message = outcome_of(f"shapes/{action}")
            assert (text, status) == ("broken", "failed") and "broken" in message, (action, status, message)
        else:
            assert result in ("fine", ["fine"]), (action, result)
            assert outcome_of(f"shapes/{action}") == ("completed", result), action


async def records_unfinished_work() -> None:
    tools = LocalTools("unfinished")
    started = asyncio.Event()

    @tools.govern
    def several() -> Any:
        return {"sent": [work_async("one")]}

    @tools.govern
    async def endless() -> None:
        started.set()
        await asyncio.Event().wait()

    @tools.govern
    async def never() -> None:
        raise AssertionError("a cancelled call ran")

    install(several(), "write", ["several", "endless", "never"])
    assert await several()["sent"][0] == "one"
    assert outcome_of("unfinished/several")[0] == "unknown"

    running = asyncio.create_task(endless())
    await started.wait()
    running.cancel()
    await asyncio.wait([running])
    assert running.cancelled()
    status, message = outcome_of("unfinished/endless")
    assert status == "unknown" and "CancelledError" in message, (status, message)

    await cancel_on_response(never)
    status, message = outcome_of("unfinished/never")
    assert status == "failed" and "cancelled just before" in message, (status, message)


async def cancel_on_response(function: Callable[[], Any]) -> None:
    """Cancels a call after the control plane has allowed it, and before the SDK has read that response."""
    read = httpx.Response.aread

    async def cancel(response: httpx.Response) -> None:
        running.cancel()
        await asyncio.Event().wait()

    httpx.Response.aread = cancel
    running = asyncio.create_task(function())
    await asyncio.wait([running])
    httpx.Response.aread = read


asyncio.run(records_real_outcomes())
asyncio.run(records_unfinished_work())
