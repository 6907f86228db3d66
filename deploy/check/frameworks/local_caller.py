"""Calls governed coroutines in a task, and prints each result. `local-caller.ts` does the same in TypeScript."""

import asyncio
import json
import os
import sys
from typing import Annotated

from control_plane.local import LocalTools
from pydantic import AfterValidator

tools = LocalTools("outbox", no_effect=(ValueError,))


@tools.govern
async def save(text: str) -> str:
    raise ValueError("invalid") if text == "invalid" else OSError("broken")


@tools.govern
async def send(text: str) -> str:
    if text == "bounced":
        raise OSError(text)
    return f"sent {text}"


@tools.govern
async def pay(text: str, amount: Annotated[int, AfterValidator(lambda it: it * 100)]) -> str:
    return f"paid {amount}. {text}"


async def main() -> None:
    with tools.task(os.environ["TASK_TOKEN"]):
        for name, text in (it.split("=") for it in sys.argv[1:]):
            try:
                call = pay(text, 1200) if name == "pay" else {"save": save, "send": send}[name](text)
                print(json.dumps(await call))
            except (ValueError, OSError) as error:
                print(f"raised {error}")


asyncio.run(main())
