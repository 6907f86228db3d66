"""Verifies the output of `controlplane evidence get` independently, using only the Python standard library.

Checks that the checkpoint is signed with the given key, that it includes each event, and that each event is chained to
the previous one.

    python3 evidence.py evidence.json <key>

To check the decisions made from these events as well, use `controlplane evidence verify`.
"""

import base64
import hashlib
import json
import sys
from typing import Any

# The constants of Ed25519 (RFC 8032).
P, Q = 2**255 - 19, 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P
Point = tuple[int, int]


def add(a: Point, b: Point) -> Point:
    (x1, y1), (x2, y2) = a, b
    both = D * x1 * x2 * y1 * y2
    return (x1 * y2 + x2 * y1) * pow(1 + both, -1, P) % P, (y1 * y2 + x1 * x2) * pow(1 - both, -1, P) % P


def times(number: int, point: Point) -> Point:
    result = (0, 1)
    while number:
        if number & 1:
            result = add(result, point)
        point, number = add(point, point), number >> 1
    return result


def point(data: bytes) -> Point:
    bits = int.from_bytes(data, "little")
    y, is_odd = bits & (2**255 - 1), bits >> 255
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    if x * x % P != square:
        x = x * pow(2, (P - 1) // 4, P) % P
    if x * x % P != square or y >= P:
        raise SystemExit("a key or signature is not a point on the curve")
    return (P - x if x & 1 != is_odd else x), y


def is_signed(key: bytes, text: bytes, signature: bytes) -> bool:
    r, s = signature[:32], int.from_bytes(signature[32:], "little")
    digest = int.from_bytes(hashlib.sha512(r + key + text).digest(), "little") % Q
    base = point((4 * pow(5, -1, P) % P).to_bytes(32, "little"))
    return s < Q and times(s, base) == add(point(r), times(digest, point(key)))


def checkpoint(note: str, verifier: str) -> tuple[dict[str, tuple[int, bytes]], list[str]]:
    """Returns {stream: (number of events, root)} and the signed statement of which events form the evidence."""
    name, _id, encoded = verifier.split("+", 2)
    key = base64.b64decode(encoded)[1:]
    text, _, signatures = note.rpartition("\n\n")
    text += "\n"
    lines = text.splitlines()
    for line in signatures.splitlines():
        dash, who, signature = line.split(" ")
        is_ours = dash == "\u2014" and who == name == lines[0] and lines[1] == "control plane checkpoint v1"
        if is_ours and is_signed(key, text.encode(), base64.b64decode(signature)[4:]):
            *streams, shown = [line.split(" ") for line in lines[3:]]
            return {stream: (int(size), base64.b64decode(root)) for stream, size, root in streams}, shown
    raise SystemExit(f"the checkpoint is not signed by {verifier}")


def event_hash(event: dict[str, Any]) -> bytes:
    headers = "".join(f"{name}:{value}\n" for name, value in sorted(event["headers"]))
    payload = base64.b64decode(event["payload"])
    # A large payload is stored separately, and its event contains the digest.
    apart = dict(event["headers"]).get("ce-dataref")
    if apart:
        if apart != "sha256:" + hashlib.sha256(payload).hexdigest():
            raise SystemExit(f"the payload does not match its digest: {event['subject']}")
        payload = b""
    return hashlib.sha256(f"cp.event.v1\n{event['subject']}\n{headers}\n".encode() + payload).digest()


def is_in(event: dict[str, Any], size: int, signed: bytes) -> bool:
    """Verifies an inclusion proof by hashing from the leaf to the root (RFC 9162, section 2.1.3.2)."""
    node = hashlib.sha256(b"\0" + event_hash(event)).digest()
    index, last = event["sequence"] - 1, size - 1
    if not 0 <= index <= last:
        return False
    for other in map(bytes.fromhex, event["proof"]):
        if last == 0:
            return False
        if index & 1 or index == last:
            node = hashlib.sha256(b"\1" + other + node).digest()
            while index and not index & 1:
                index, last = index >> 1, last >> 1
        else:
            node = hashlib.sha256(b"\1" + node + other).digest()
        index, last = index >> 1, last >> 1
    return last == 0 and node == signed


evidence = json.load(open(sys.argv[1]))
trees, shown = checkpoint(evidence["checkpoint"], sys.argv[2])
hashes: dict[tuple[str | int, ...], bytes] = {}
for event in evidence["entries"]:
    if not is_in(event, *trees[event["stream"]]):
        raise SystemExit(f"the checkpoint does not include this event: {event['subject']}")
    # controlPlane.<workspace>.<aggregate>.<shard>.<id>.<version>.<event>
    aggregate, version = event["subject"].split(".")[:5], int(event["subject"].split(".")[5])
    before = hashes.get((*aggregate, version - 1), b"").hex() or None
    if dict(event["headers"]).get("ce-prevhash") != before:
        raise SystemExit(f"not chained to the previous event: {event['subject']}")
    hashes[(*aggregate, version)] = event_hash(event)
digest = base64.b64encode(hashlib.sha256(b"".join(hashes.values())).digest()).decode()
if shown != ["shown", evidence["workspaceId"], evidence["executionId"], str(len(hashes)), digest]:
    raise SystemExit("these events differ from those that were signed as the evidence of this execution")
print(f"{len(hashes)} events of {evidence['executionId']} are signed for, and chained")
