"""Builds the requests of each provider. Its SDK signs them, if it has one for Python."""

import base64
import hashlib
import hmac
import itertools
import json
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import urlencode

Json = dict[str, Any]

# GitHub's documented example uses this secret.
SECRET = "It's a Secret to Everybody"
WEBHOOK_SECRET = "whsec_" + base64.b64encode(bytes(range(32))).decode()
TOKEN = "token-for-replies"
TWILIO_URL = "https://plane.example/channels/twilio"
PHONE = "+15555550100"
USER_ID = "US.1349120865"

numbers = itertools.count(100)


@dataclass(frozen=True)
class Delivery:
    channel: str
    body: str
    headers: dict[str, str]
    # A part of each reply's path or body.
    thread: str = ""


GITHUB_EXAMPLE = Delivery(
    "github",
    "Hello, World!",
    {"X-Hub-Signature-256": "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"},
)


def slack(body: str, thread: str = "", age_s: int = 0) -> Delivery:
    from slack_sdk.signature import SignatureVerifier

    timestamp = str(int(time.time()) - age_s)
    signature = SignatureVerifier(SECRET).generate_signature(timestamp=timestamp, body=body)
    return Delivery("slack", body, {"X-Slack-Request-Timestamp": timestamp, "X-Slack-Signature": signature}, thread)


def mention(words: str, **fields: Any) -> Delivery:
    ts = f"1700000000.{next(numbers):06}"
    event = {"type": "app_mention", "user": "U1", "channel": "C1", "ts": ts, "text": f"<@UBOT> {words}"} | fields
    return slack(json.dumps({"type": "event_callback", "event": event}), fields.get("thread_ts", ts))


def slash_command(text: str) -> Delivery:
    form = {"command": "/ops", "text": text, "user_id": "U1", "channel_id": "C1", "trigger_id": next(numbers)}
    return slack(urlencode(form), '"channel": "U1"')


def hub(channel: str, body: str, thread: str = "") -> Delivery:
    signature = hmac.new(SECRET.encode(), body.encode(), hashlib.sha256).hexdigest()
    return Delivery(channel, body, {"X-Hub-Signature-256": f"sha256={signature}"}, thread)


def comment(text: str, *, author: int = 1, kind: str = "User", private: bool = True) -> Delivery:
    number = next(numbers)
    user = {"id": author, "type": kind}
    payload = {
        "action": "created",
        "issue": {"number": number},
        "comment": {"id": number, "user": user, "body": text, "html_url": f"https://github.example/{number}"},
        "repository": {"full_name": "acme/shop", "private": private},
        "sender": user,
    }
    return hub("github", json.dumps(payload), f"/repos/acme/shop/issues/{number}/comments")


def issue(text: str) -> Delivery:
    """Uses GitHub's other content type, a form."""
    similar = comment(text)
    payload = json.loads(similar.body) | {"action": "opened"}
    payload["issue"] |= payload.pop("comment")
    return hub("github", urlencode({"payload": json.dumps(payload)}), similar.thread)


def telegram(text: str, sender: int = 1, kind: str = "private", **fields: Any) -> Delivery:
    number = next(numbers)
    chat = {"id": number, "type": kind}
    message = {"message_id": number, "from": {"id": sender, "is_bot": False}, "chat": chat, "text": text} | fields
    body = json.dumps({"update_id": number, "message": message})
    return Delivery("telegram", body, {"X-Telegram-Bot-Api-Secret-Token": SECRET}, f'"chat_id": {number}')


def whatsapp(text: str, **fields: Any) -> Delivery:
    number = next(numbers)
    message = {"id": f"wamid.{number}", "from": PHONE[1:], "type": "text", "text": {"body": text}} | fields
    change = {"field": "messages", "value": {"metadata": {"phone_number_id": str(number)}, "messages": [message]}}
    return hub("whatsapp", json.dumps({"entry": [{"changes": [change]}]}), f"/{number}/messages")


def twilio(text: str, **fields: str) -> Delivery:
    from twilio.request_validator import RequestValidator

    number = next(numbers)
    form = {"MessageSid": f"SM{number}", "AccountSid": f"AC{number}", "Body": text}
    form |= {"From": f"whatsapp:{PHONE}", "To": "whatsapp:+15555550199"} | fields
    headers = {"X-Twilio-Signature": RequestValidator(TOKEN).compute_signature(TWILIO_URL, form)}
    return Delivery("twilio", urlencode(form), headers, f"/2010-04-01/Accounts/AC{number}/Messages.json")


def webhook(kind: str, age_s: int = 0, **data: Any) -> Delivery:
    from standardwebhooks import Webhook

    name = f"msg_{next(numbers)}"
    body = json.dumps({"type": kind, "data": data})
    at = datetime.now(UTC) - timedelta(seconds=age_s)
    signature = Webhook(WEBHOOK_SECRET).sign(name, at, body)
    headers = {"webhook-id": name, "webhook-timestamp": str(int(at.timestamp())), "webhook-signature": signature}
    return Delivery("billing", body, headers, name)


def stripe(kind: str, **data: Any) -> Delivery:
    from stripe import WebhookSignature

    body = json.dumps({"id": f"evt_{next(numbers)}", "type": kind, "data": data})
    at = int(time.time())
    signature = hmac.new(WEBHOOK_SECRET.encode(), f"{at}.{body}".encode(), hashlib.sha256).hexdigest()
    header = f"t={at},v1={signature},v0=00"
    # The SDK only verifies signatures.
    WebhookSignature.verify_header(body, header, WEBHOOK_SECRET)
    return Delivery("billing", body, {"Stripe-Signature": header})


def shopify(kind: str, **data: Any) -> Delivery:
    body = json.dumps({"id": next(numbers), "data": data})
    signature = base64.b64encode(hmac.digest(WEBHOOK_SECRET.encode(), body.encode(), "sha256")).decode()
    return Delivery("billing", body, {"X-Shopify-Hmac-Sha256": signature, "X-Shopify-Topic": kind})
