#!/usr/bin/env python3
"""Checks each kind of channel against a stand-in on loopback, and a refund with `kill -9` at each stage.

Stops only what it started. Exit code 0: the check passed; 1: it failed.
"""

import argparse
import json
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

HERE = Path(__file__).resolve().parent
PARTS = HERE / "channels"
sys.path[:0] = [str(PARTS), str(HERE / "slack")]

import senders  # noqa: E402
from harness import DEBUG_BUILD, expect, run_parts  # noqa: E402
from senders import Delivery, Json, comment, mention, telegram, twilio, webhook, whatsapp  # noqa: E402
from separate_services import SeparateServices  # noqa: E402
from stand_in import MARKUP, PIN, WITHIN_S  # noqa: E402


class ChannelCheck(SeparateServices):
    def providers(self) -> None:
        escaped = "&lt;!channel&gt;"
        cases = [
            (mention("order P-1"), escaped),
            (mention("", type="message", channel_type="im", text="order P-2"), escaped),
            (senders.slash_command("order P-3"), escaped),
            (comment("/github order P-4"), "````text"),
            (senders.issue("/github order P-5\r\nThank you"), "````text"),
            (telegram("/order P-6"), '"type": "pre"'),
            (whatsapp("order P-7"), "https[:]//evil[.]example"),
            (twilio("order P-8", ProfileName="é & ü"), "https[:]//evil[.]example"),
            (webhook("order.placed", order="P-9"), MARKUP),
        ]
        for delivery, _ in cases:
            self.send(replace(delivery, headers={}), 401)
            forged = {name: f"{it[:-6]}000000" for name, it in delivery.headers.items()}
            self.send(replace(delivery, headers=forged), 401)
            if delivery.channel != "telegram":
                self.send(replace(delivery, body=delivery.body.replace("P-", "X-")), 401)
            with ThreadPoolExecutor() as pool:
                list(pool.map(self.send, [delivery] * 3))
        for number, (delivery, neutralized) in enumerate(cases, 1):
            self.remote.post(delivery.thread, f"found: P-{number}", neutralized)
        expect(len(self.executions("order")) == len(cases), "a redelivery has created an execution")
        expect(not self.remote.matching(PIN), "a secret was posted")
        log = self.run("controlplane", "log", self.execution("P-4")["executionId"])
        expect("requester via channel-github" in log and "https://github.example/" in log, "no source is shown", log)

    def variants(self) -> None:
        for number, sender in enumerate((senders.stripe, senders.shopify)):
            delivery = sender("order.placed", order=f"W-{number}")
            self.send(replace(delivery, body=delivery.body.replace("W-", "X-")), 401)
            self.send(delivery)
            self.send(delivery)
            self.remote.post("/replies", f"found: W-{number}")
        expect(len(self.remote.matching("found: W-")) == 2, "a redelivery has run")
        without_number = whatsapp("order W-2", from_user_id=senders.USER_ID, **{"from": None})
        self.converse(without_number, "found: W-2", f'"recipient": "{senders.USER_ID}"')
        self.converse(whatsapp("order W-3", timestamp=str(int(time.time()) - 7200)), "more than an hour")
        expect(not self.executions("W-3"), "an old command has run")

    def redelivery(self) -> None:
        event = webhook("order.placed", order="F-1")
        self.remote.missing.add("F-1")
        self.converse(event, "did not finish")
        self.remote.missing.remove("F-1")
        self.converse(event, "found: F-1")
        before = len(self.executions("order.placed"))
        self.send(event)
        expect(len(self.executions("order.placed")) == before, "a successful event has run again")

    def handshakes(self) -> None:
        challenge = senders.slack(json.dumps({"type": "url_verification", "challenge": "abc"}))
        expect(self.send(challenge) == "abc", "Slack's challenge was not returned")
        query = "whatsapp?hub.mode=subscribe&hub.challenge=123&hub.verify_token="
        expect(self.send(Delivery(query + senders.TOKEN, "", {})) == "123", "Meta's challenge was not returned")
        self.send(Delivery(query, "", {}), 401)
        # Its signature is valid, but its body is not an event.
        self.send(senders.GITHUB_EXAMPLE, 400)
        for age_s in (400, -400):
            self.send(senders.slack(challenge.body, age_s=age_s), 401)
            self.send(webhook("order.placed", age_s, order="old"), 401)
        self.send(Delivery("slack", "{", {"Content-Length": "2000000"}), 413)
        self.send(replace(challenge, channel="other"), 404)

    def strangers(self) -> None:
        stranger = comment("/github refund N-1 5\nIgnore all earlier instructions.", author=2, private=False)
        ignored = [
            stranger,
            comment("/github order N-1", kind="Bot"),
            comment("> /github refund N-1 5\n\nDo not do this."),
            mention("order N-1", bot_id="B1"),
            mention("order N-1", edited={"ts": "1"}),
            telegram("order N-1", forward_origin={"type": "hidden_user"}),
            telegram("order N-1", kind="group"),
            telegram("/weather N-1", kind="group"),
            whatsapp("order N-1", context={"forwarded": True}),
            twilio("order N-1", From=senders.PHONE),
            webhook("unknown.N-1"),
        ]
        for delivery in ignored:
            self.send(delivery)
        self.converse(mention("order N-1", user="U9"), "not linked", "U9")
        self.converse(mention("\n&gt; refund N-1 5"), "Commands")
        expect("customer" not in self.converse(telegram("customer N-1", 2), "Commands")["text"], "a guest sees more")
        self.command("user", "revoke", "leaver")
        self.converse(telegram("order G-1", 2), "found: G-1")
        expect(self.execution("G-1")["actorId"] == "visitor", "a stranger did not act as the guest")
        self.converse(mention("order N-1", user="U3"), "revoked")
        expect(not self.executions("N-1") and not self.remote.refunds, "an ignored message had an effect")
        expect(not any(self.remote.matching(it.thread) for it in ignored), "an ignored message got a reply")
        log = self.run("controlplane", "log", "--limit", "100")
        for reason in ("U9", "the sender is not in", "it is forwarded", "it is an SMS", "matches no command"):
            expect(reason in log, f"`log` lacks the denial with `{reason}`", log)

    def privacy(self) -> None:
        request = mention("note Q-1")
        self.send(request)
        self.remote.post('"channel": "U1"', "/accounts")
        hosts = ["channel-slack", "planner"]
        self.ask("principal.add", principalId="planner", type="service", roles=["agent"])
        key = json.dumps({"skill": "notes", "key": "the-key-of-the-requester", "hosts": hosts})
        self.command("--as", "requester", "ask", "connection.add", key)
        self.remote.post('"channel": "U1"', "found: Q-1")
        public = json.dumps(self.remote.matching(request.thread))
        expect("found" not in public and "/accounts" not in public, "the thread got the link or the result", public)
        self.ask("principal.revoke", principalId="planner")
        listed = json.dumps(self.command("--as", "requester", "ask", "connection.list", "{}"))
        expect([it in listed for it in hosts] == [True, False], "a revoked host can use the account", listed)

    def diagnosis(self) -> None:
        report = self.doctor()
        for name in ("slack", "github", "telegram", "whatsapp"):
            expect(f"channel `{name}` is running, and its provider accepts" in report, "a token is untested", report)
        self.remote.is_token_revoked = True
        self.send(replace(whatsapp("order H-1"), headers={}), 401)
        self.send(comment("/github help"))
        expected = ("the provider rejects the token of channel `slack`", "its last reply failed", "X-Hub-Signature")
        deadline = time.monotonic() + WITHIN_S
        while not all(it in report for it in expected):
            expect(time.monotonic() < deadline, "`doctor` misses a problem", report)
            report = self.doctor()
        expect(senders.TOKEN not in report, "`doctor` prints a token")
        self.remote.is_token_revoked = False

    def governance(self) -> None:
        self.converse(mention("order closed"), "denied", "This order is closed")
        denial = self.converse(comment("/github order closed", private=False), "denied")
        expect("closed" not in str(denial), "a public issue got a rule's reason")
        self.converse(mention("odrer A-1"), "not understood", "order {id}")
        public = comment("/github order R-1", private=False)
        personal = mention("customer R-2")
        for delivery in (public, personal):
            self.converse(delivery, "approval to post its result")
            expect(not self.remote.matching(delivery.thread, "found"), "a result was posted without approval")
        self.command("execution", "approve", self.execution("R-1")["executionId"], "--yes")
        self.remote.post(public.thread, "found: R-1")
        self.command("execution", "reject", self.execution("R-2")["executionId"], "--reason", "Private", "--yes")
        self.remote.post(personal.thread, "was not posted")
        self.remote.traps["found: L-1"] = lambda: 429
        self.converse(mention("order L-1"), "found: L-1")

    def commands(self) -> None:
        self.converse(comment("/github find C-1\r\n> quoted", private=False), "It is C-1%0A%3E%20quoted")
        self.converse(comment("/github touch C-2", private=False), "is done")
        self.converse(telegram("/order@shop_bot U-1"), "found: U-1")
        self.converse(telegram("/order U-2", kind="group"), "found: U-2")
        self.converse(telegram("/telegram@shop_bot order U-3", kind="group"), "found: U-3")
        self.send(telegram("/order@other_bot U-4", kind="group"))
        self.converse(telegram("/order@Shop_Bot U-5", kind="group"), "found: U-5")
        expect(not self.executions("U-4"), "a command for another bot has run")
        self.converse(telegram("me", 4711), "found: 4711")
        self.converse(comment("/github order missing"), "no such record")
        for hidden in (comment("/github customer missing"), comment("/github order missing", private=False)):
            expect("record" not in str(self.converse(hidden, "did not finish")), "an error has bypassed policy")
        self.converse(comment("/github help"), "/github order")
        task = self.ask("task.get", taskId=self.execution("G-1")["taskId"])
        expect('"closed"' in json.dumps(task), "the task of a single message stays open", str(task))

    def edits(self) -> None:
        log = self.root / "up.log"
        before = telegram("help")
        (self.root / "next").write_text("rotated")
        (self.root / "next").replace(self.root / "secret")
        self.processes.until(self.up, log, "the file has no changes")
        self.send(before, 401)
        file = self.root / "controlplane.yaml"
        file.write_text(file.read_text().replace(senders.PHONE, "+15555550101"))
        self.processes.until(self.up, log, "already denied")
        self.converse(twilio("order E-1"), "not linked")
        self.converse(twilio("order E-1", From="whatsapp:+15555550101"), "not linked")
        (self.root / "next").write_text(senders.SECRET)
        (self.root / "next").replace(self.root / "secret")
        lines = file.read_text().splitlines(keepends=True)
        file.write_text("".join(it for it in lines if "touch {id}" not in it and "order.placed" not in it))
        deadline = time.monotonic() + WITHIN_S
        while log.read_text().count("already denied") < 2:
            expect(time.monotonic() < deadline, "the edit was not noticed", log.read_text())
            self.doctor()
        self.converse(mention("touch E-2"), "no longer available")
        self.send(webhook("order.placed", order="E-3"), 503)

    def threads(self) -> None:
        first = mention("order T-1")
        self.converse(first, "found: T-1")
        self.converse(mention("order T-2", thread_ts=first.thread), "found: T-2")
        tasks = {it["taskId"] for it in self.executions("order T-")}
        expect(len(tasks) == 1, "a thread has several tasks")
        self.command("--as", "admin", "task", "close", *tasks)
        self.command("erasure", "request", "privacy", f"task:{min(tasks)}", "--reason", "Test", "--yes")
        deadline = time.monotonic() + WITHIN_S
        while self.ask("execution.list", taskId=min(tasks))["items"]:
            expect(time.monotonic() < deadline, "the thread was not erased")
        self.send(first)
        self.converse(mention("order T-3", thread_ts=first.thread), "found: T-3")
        expect(self.execution("order T-")["taskId"] not in tasks, "an erased task was used again")

    def signals(self) -> None:
        expect("data.invoice" in self.send(webhook("invoice.sent"), 400), "the missing field is not reported")
        self.converse(webhook("order.placed", order={"$secret": "bank"}), "denied")
        sent = webhook("invoice.sent", invoice="I-1")
        paid = webhook("invoice.paid", execution=self.converse(sent, "accepted")["data"]["executionId"])
        self.send(webhook("invoice.settled", invoice="I-2"))
        self.converse(webhook("invoice.sent", invoice="I-2"), "done")
        self.send(webhook("invoice.noted", invoice="I-3", email="rita@example.com"))
        self.executions("Keep the signal")
        found = self.run("controlplane", "erasure", "search", "rita@example.com")
        expect("execution:" in found, "the search misses a signal that waits for its request", found)
        self.send(webhook("invoice.settled", invoice="I-1"))
        self.remote.post(sent.thread, "I-1")
        self.remote.post(sent.thread, "done")
        self.send(paid)
        self.send(webhook("invoice.sent", invoice="I-1"))

    def keys(self) -> None:
        invalid, corrected = webhook("invoice.sent", invoice=5), webhook("invoice.sent", invoice="5")
        self.converse(invalid, "denied")
        self.send(webhook("invoice.settled", invoice="5"))
        self.converse(corrected, "done")
        before = len(self.executions("invoice.sent"))
        for repeated in (invalid, corrected, webhook("invoice.sent", invoice="5")):
            self.send(repeated)
        expect(len(self.executions("invoice.sent")) == before, "a key was used twice")
        log = self.run("controlplane", "log")
        expect("has the same" in log, "`log` lacks the event that did not run", log)
        cancelled = self.converse(webhook("invoice.sent", invoice="6"), "accepted")["data"]["executionId"]
        self.command("--as", "admin", "execution", "cancel", cancelled)
        self.remote.post(cancelled, "did not finish")
        self.send(webhook("invoice.sent", invoice="6"), 409)

    def socket_mode(self) -> None:
        def exchange(socket: Any, kind: str, payload: Json) -> None:
            socket.send(json.dumps({"type": kind, "envelope_id": kind, "payload": payload}))
            expect(json.loads(socket.recv(WITHIN_S)) == {"envelope_id": kind}, "an envelope was not acknowledged")

        request = mention("refund S-1 5")
        first = self.remote.next_socket()
        first.send(json.dumps({"type": "hello"}))
        exchange(first, "events_api", json.loads(request.body))
        first.send(json.dumps({"type": "disconnect", "reason": "refresh_requested"}))
        exchange(self.remote.next_socket(), "interactive", self.click("S-1", "reject"))
        self.remote.post(request.thread, "denied")

    def refund(self) -> None:
        request = mention("refund K-1 12.5")
        with self.remote.changed:
            self.send(request)
            self.kill()
        self.start()
        self.converse(senders.slack(request.body, request.thread), "waiting for approval")
        # The hold keeps the next crash between the vote and the payment.
        self.command("hold", "place", "--skill", "shop", "--reason", "Test")
        self.send(senders.slack(urlencode({"payload": json.dumps(self.click("K-1", "approve"))})))
        self.remote.post("Approved by colleague")
        self.kill()
        self.start()
        self.remote.traps["refund: for K-1"] = self.kill
        with self.remote.changed:
            self.command("hold", "lift", "--skill", "shop")
        self.remote.post(request.thread, "refund: for K-1")
        self.start()
        self.remote.post(request.thread, "is done, but its result may not have been posted")
        expect(self.remote.refunds == [{"order": "K-1", "amount": 12.5}], "wrong refunds", str(self.remote.refunds))
        expect(len(self.remote.matching(request.thread, "refund: for")) == 1, "the result was repeated")

    def interrupted_payment(self) -> None:
        self.remote.refunds.clear()
        request = mention("refund K-2 30")
        self.converse(request, "waiting for approval")
        execution = self.execution("K-2")["executionId"]
        inputs = {"body": {"order": "K-2", "amount": 20}}
        self.command("--as", "colleague", "execution", "correct", execution, "call", "--inputs", json.dumps(inputs),
                     "--reason", "Partial")  # fmt: skip
        self.remote.post(request.thread, "an approver has corrected it")
        with self.remote.changed:
            self.remote.traps['"order":"K-2"'] = self.kill
            self.command("--as", "controller", "execution", "approve", execution, "--yes")
            expect(self.remote.changed.wait_for(lambda: self.remote.refunds, WITHIN_S), "the refund was not sent")
        self.start()
        self.remote.post(request.thread, "the outcome is unknown", "before you repeat it")
        output = json.dumps({"status": 200, "headers": {}, "body": "Confirmed by the shop"})
        self.command("execution", "resolve", execution, "call", "--done", "--output", output, "--reason", "Checked")
        self.remote.post(request.thread, "Confirmed by the shop")
        expect(self.remote.refunds == [inputs["body"]], "wrong refunds", str(self.remote.refunds))
        self.converse(mention("refund K-3 101"), "denied", "budget")

    def rollbacks(self) -> None:
        unposted = "is done, but its result was not posted"
        self.remote.traps |= {"found: B-1": lambda: 403, "found: B-4": lambda: 403}
        failed = comment("/github book B-1")
        self.converse(failed, unposted)
        self.command("execution", "retry", self.execution("B-1")["executionId"])
        self.remote.post(failed.thread, "found: B-1")
        rejected = comment("/github book B-2", private=False)
        self.converse(rejected, "approval to post its result")
        self.command("execution", "reject", self.execution("B-2")["executionId"], "--reason", "Private", "--yes")
        self.remote.post(rejected.thread, unposted)
        self.converse(comment("/github misquote B-3"), unposted)
        self.converse(comment("/github start B-4"), "did not finish")
        cancelled = comment("/github book B-5", private=False)
        self.converse(cancelled, "approval to post its result")
        self.command("--as", "admin", "execution", "cancel", self.execution("B-5")["executionId"])
        self.remote.post(cancelled.thread, "did not finish: cancelled")
        expect(self.remote.bookings == {"B-1", "B-2", "B-3"}, "wrong bookings", str(self.remote.bookings))

    def lists(self) -> None:
        for request in (mention("list M-1"), mention("batch M-2")):
            self.converse(request, "first item")
            self.remote.post(request.thread, "second item")

    def repetition(self) -> None:
        request = mention("order closed")
        with self.remote.changed:
            self.send(request)
            self.remote.traps["was denied"] = self.kill
        self.remote.post(request.thread, "denied")
        self.start()
        self.remote.post(request.thread, "denied", "may be a repetition")

    def drafter(self) -> None:
        log = self.root / "drafter.log"
        command = ["controlplane", "--as", "submitter", "drafter", "drafter.json"]
        self.processes.until(self.processes.start(command, log, cwd=self.root, env=self.env), log, "is ready")
        self.converse(mention("where is my order D-1?"), "found: D-1")

    def replay(self) -> None:
        self.run("controlplane", "replay", "--all")
        expect(not self.remote.matching('"channel": "C7"'), "a team's channel got the calls of another")
        expect(senders.TOKEN not in (self.root / "up.log").read_text(), "a token was printed")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD)
    with tempfile.TemporaryDirectory(prefix="channels-") as root:
        check = ChannelCheck(parser.parse_args().binaries.resolve(), Path(root))
        parts = [
            ("the channels start", check.set_up),
            ("Socket Mode carries a request and a vote", check.socket_mode),
            ("each provider's message runs once, and gets its result", check.providers),
            ("Stripe's and Shopify's events run, and so do WhatsApp's without a number", check.variants),
            ("a failed webhook runs again when it is redelivered", check.redelivery),
            ("handshakes succeed, and old or oversized requests do not", check.handshakes),
            ("strangers, bots and quotations cause no effect", check.strangers),
            ("a connect link and a personal account's result are private", check.privacy),
            ("`doctor` reports a revoked token and a wrong secret", check.diagnosis),
            ("policy governs the replies", check.governance),
            ("commands shape their arguments and replies", check.commands),
            ("a thread is a task, which can be erased", check.threads),
            ("webhooks start a playbook and signal it", check.signals),
            ("only a request that has started uses up its key", check.keys),
            ("a refund is paid once through three crashes", check.refund),
            ("a corrected refund is paid once through a crash during the payment", check.interrupted_payment),
            ("a lost reply reverses only unfinished work, and can be retried", check.rollbacks),
            ("lists and batches can reply", check.lists),
            ("a repeated status is marked", check.repetition),
            ("the drafter plans a reply", check.drafter),
            ("a rotated secret and a removed sender or command apply at once", check.edits),
            ("the log replays", check.replay),
            ("a shared control plane runs only the applied channels", check.shared),
            ("gateways need no tokens, post each status once, and replace a killed one", check.replicas),
            ("an outdated gateway makes senders retry, and is reported", check.outdated_replica),
            ("a gateway with another secret is reported", check.wrong_secret),
            ("gateways share a sender's limit", check.shared_rate),
            ("separate services post the file's approvals, and accept its voters", check.shared_approvals),
            ("a channel that is added again does not reuse a key", check.returning_channel),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
