"""Counts the messages on the path of a call, in the broker's protocol trace.

Traffic that depends on time is omitted: the projection, the backup, heartbeats, and requests that renew a cache.
"""

import re
import shlex
from collections import Counter

from harness import ROOT
from tools import Check

TRACE = "broker.trace"
# A message from or to a process on the path of a call. The line after a published message is usually its payload.
OPERATION = re.compile(
    r'user:(?P<user>intake|planner|verifier|executor|worker)" - (?:<<-|->>) '
    r"\[(?P<headers>H?)(?P<verb>PUB|MSG) (?P<arguments>[^]]+)\]\n(?P<payload>.*MSG_PAYLOAD.*)?"
)
PERIODIC = re.compile(r"\.CONSUMER\.(MSG\.NEXT|INFO)\.|^(intake|executor) \S+\.INFO\.\w+_CATALOGUE|_index\.erasures")
MEASURES = ("events", "event bytes", "published", "requests", "received")


def start_with_trace(check: Check) -> None:
    server = check.env.get("CONTROL_PLANE_NATS_SERVER") or check.run(str(ROOT / "deploy" / "get-nats-server")).strip()
    command = shlex.join([server, "--trace", "--log", str(check.root / TRACE)])
    wrapper = check.root / "nats-server"
    wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    wrapper.chmod(0o700)
    check.env["CONTROL_PLANE_NATS_SERVER"] = str(wrapper)
    check.start()


def count(trace: str) -> Counter[str]:
    counts = Counter[str]()
    periodic_replies: set[str] = set()
    for operation in OPERATION.finditer(trace):
        subject, *others, size = operation["arguments"].split()
        header_size = others.pop() if operation["headers"] else None
        if operation["verb"] == "MSG":
            # A heartbeat or a status has only headers.
            counts["received"] += size != header_size and subject not in periodic_replies
            continue
        # What remains of the arguments is the reply subject, if there is one.
        if PERIODIC.search(f"{operation['user']} {subject} {operation['payload']}"):
            periodic_replies.update(others)
            continue
        counts.update({"published": 1, "requests": len(others)})
        if subject.startswith("controlPlane."):
            counts.update({"events": 1, "event bytes": int(size)})
    return counts
