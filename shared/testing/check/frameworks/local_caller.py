"""Calls governed functions in a task, and prints each result. `local-caller.ts` does the same in TypeScript."""

import asyncio
import json
import os
import sys
from typing import Annotated

from control_plane.local import LocalTools
from pydantic import AfterValidator

tools = LocalTools("outbox", no_effect=(ValueError,))


@tools.govern
def save(text: str) -> str:
    raise ValueError("invalid") if text == "invalid" else OSError("broken")


@tools.govern
async def send(text: str) -> str:
    if text == "bounced":
        raise OSError(text)
    return f"sent {text}"


@tools.govern
async def pay(text: str, amount: Annotated[int, AfterValidator(lambda it: it * 100)]) -> str:
    return f"paid {amount}. {text}"


async def call(name: str, text: str) -> str:
    if name == "save":
        return await asyncio.to_thread(save, text)
    return await (pay(text, 1200) if name == "pay" else send(text))


async def main() -> None:
    with tools.task(os.environ["TASK_TOKEN"]):
        for name, text in (it.split("=") for it in sys.argv[1:]):
            try:
                print(json.dumps(await call(name, text)))
            except (ValueError, OSError) as error:
                print(f"raised {error}")


asyncio.run(main())
