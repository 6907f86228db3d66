"""A test worker whose inputs select its behavior. It records each effect in a file."""

import asyncio
import logging
import os
import signal
import sys
from pathlib import Path

from control_plane.worker import Call, Failure, Output, Worker

DESK, MEMORY, EFFECTS = map(Path, sys.argv[1:])

worker = Worker(memory=MEMORY, manifests=[DESK], calls_max=2)
reports = set[asyncio.Task[None]]()


class Kill(logging.Handler):
    """Kills the process between an effect and its response, when the worker logs that the effect is done."""

    def emit(self, record: logging.LogRecord) -> None:
        if "done" in record.getMessage() and EFFECTS.read_text().endswith("killed\n"):
            os.kill(os.getpid(), signal.SIGKILL)


def effect(about: str) -> dict[str, object]:
    with EFFECTS.open("a") as file:
        file.write(f"{about}\n")
    return {"ticket": about, "closed": True}


async def later(call: Call) -> None:
    await asyncio.sleep(0.5)
    await worker.report(call.key, effect("later"))


@worker.action("support.desk/handle")
async def handle(call: Call) -> Output:
    about = call.inputs["about"]
    if about == "refused":
        raise Failure("NO_SUCH_TICKET", "there is no such ticket")
    if about == "later":
        reports.add(asyncio.create_task(later(call)))
        return call.accept(within_s=60)
    if about == "endless":
        effect("waiting")
        await asyncio.to_thread(call.cancelled.wait)
        raise Failure("STOPPED", "the handler stopped")
    done = effect(about)
    if about == "circular":
        done["self"] = done
    while about.startswith("busy") and "release" not in EFFECTS.read_text():
        await asyncio.sleep(0.05)
    if about == "slow":
        await asyncio.sleep(1.5)
    return done


@worker.action("support.desk/refund")
def refund(call: Call) -> Output:
    if len(call.inputs["ticket"]) > 1024 * 1024:
        return {"ticket": call.inputs["ticket"], "closed": True}
    return effect(f"refund {call.inputs['amountMinor']}")


logging.getLogger("control_plane.worker").addHandler(Kill())
worker.run()
