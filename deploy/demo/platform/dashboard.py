"""A dashboard that prints the totals, the pending approvals and the latest executions whenever they change."""

import asyncio
import json
import os
from typing import Any

import nats


def render(views: dict[str, Any]) -> str:
    money = [it["amountText"] for it in views["totals"]["total"]["money"]]
    lines = [f"--- {views['executions']['total']} executions, paid: {' + '.join(money) or 'nothing'}"]
    lines += [f"to approve: {it['summary']['title']['text']}" for it in views["approvals"]["items"]]
    latest = [it for it in views["executions"]["items"] if "summary" in it]
    lines += [f"{it['text']}: {it['summary']['outcomeText']}" for it in latest[:10]]
    return "\n".join(lines)


async def main() -> None:
    ops = await nats.connect(os.environ.get("NATS_URL", "nats://127.0.0.1:4222"), user="ops", password="ops")
    subscription = await ops.subscribe("cp.view.demo.board.*")
    views: dict[str, Any] = {}
    shown = ""
    while True:
        try:
            message = await subscription.next_msg(timeout=10)
        except TimeoutError:
            print("out of date: no view has arrived for 10 seconds", flush=True)
            shown = ""
            continue
        views[message.subject.rpartition(".")[2]] = json.loads(message.data)
        if error := views.pop("error", None):
            print("out of date:", error["title"], error["detail"], flush=True)
            shown = ""
        elif len(views) == 3 and render(views) != shown:
            shown = render(views)
            print(shown, flush=True)


asyncio.run(main())
