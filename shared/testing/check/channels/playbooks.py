"""The playbooks that the channels' commands select."""

from senders import Json


def playbook(description: str, parameter: str, *steps: Json) -> Json:
    params = {"type": "object", "properties": {parameter: {"type": "string"}}, "required": [parameter]}
    return {"description": description, "params": params, "draft": {"steps": steps}}


def reply(result: Json, **fields: object) -> Json:
    return {"id": "tell", "uses": "channel/reply", "with": {"result": result}, **fields}


ID = {"id": {"$param": "/id"}}
WAIT = {"id": "wait", "uses": "core.signal/wait", "with": {"name": "paid"}}
BOOK = {"id": "book", "uses": "shop/book", "with": ID, "compensate": {"uses": "shop/release", "with": ID}}
BOOKING = reply({"$from": "/steps/book/output"})
CHECK = {"id": "check", "uses": "shop/order", "with": ID, "needs": ["tell"]}
SKIPPED = {"id": "skip", "uses": "shop/order", "with": ID, "when": "false"}
ITEM = {"$item": ""}

PLAYBOOKS = {
    "await-payment": playbook("Wait for a payment", "invoice", WAIT, reply({"$param": "/invoice"}, needs=["wait"])),
    "book": playbook("Book and reply", "id", SKIPPED, BOOK, BOOKING),
    "misquote": playbook("Reply with a missing field", "id", BOOK, reply({"$from": "/steps/book/output/body/none"})),
    "start": playbook("Reply before the last step", "id", BOOK, BOOKING, CHECK),
    "list": playbook("Reply in a list", "id", reply(ITEM, forEach=["first item", "second item"])),
    "batch": playbook("Reply in a batch", "id", reply(ITEM, forEach=["first item", "second item"], maxItems=2)),
}
