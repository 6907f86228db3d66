"""Outcomes and views, when processes crash and when data or principals go away."""

import json
import os
import signal
import subprocess
from functools import partial

from harness import expect
from platform_joined import ECHO, Joined, refund
from platform_site import TRACE_ID, Parts, until

SECRET = "hunter2-correct-horse"
# More than the broker stores for one publisher.
BACKLOG = 4096 + 8


class Failures(Joined):
    def parts(self) -> Parts:
        return [
            ("the control plane joins the server", self.join),
            ("each kind of outcome reaches its publisher, and only that one", self.each_kind),
            ("of two events with one ID, the first runs", self.conflicts),
            ("queued intents meet the rules and tools that were edited meanwhile", self.edits),
            ("no outcome is lost when the publisher or the projector is killed", self.crashes),
            ("views follow permissions, and mask secrets", self.permissions),
            ("a restart of the server and of `up` loses nothing", self.restarts),
            ("a new principal and a storage limit apply after a reload", self.reloads),
            ("refusals beyond the broker's limit wait in the inbox", self.backlog),
            ("an erasure removes an execution from the views, and its unread outcome", self.erasure),
            ("a revoked principal receives nothing more", self.revocation),
            ("a new principal does not inherit the queued events of its name", self.reused_name),
        ]

    def each_kind(self) -> None:
        shop = self.shop
        shop.publish("done", ECHO, {"message": "hello"})
        shop.publish("done", ECHO, {"message": "hello"})
        shop.publish("rule", "bank/close", {})
        shop.publish("fails", "bank/bounce", {})
        shop.publish("lost", "bank/mail", {})
        shop.publish("no-tool", "bank/rob", {})
        shop.publish("workspace", ECHO, {"message": "hello"}, workspaceId="other")
        shop.publish("vote", "bank/refund", refund("A-1"))
        shop.publish("parcel", ECHO, {"message": "hello"}, "shipping")
        shop.store("cp.inbox.demo.billing", b"not JSON")
        shop.store("cp.inbox.demo.billing", b"{}", {"ce-id": "caf%C3%A9", "ce-source": "/shop"})
        outcomes = self.expect_outcomes(
            ("done", "done"), ("rule", "denied"), ("fails", "failed"), ("no-tool", "refused"), ("workspace", "refused"),
            ("vote", "waiting"), ("lost", "unknown"), (None, "refused"), ("café", "refused"),
        )  # fmt: skip
        for outcome in (it for it in outcomes if it.get("subject") not in (None, "café")):
            expect(TRACE_ID in outcome["traceparent"], "the trace context is missing", json.dumps(outcome))
            expect(outcome["data"]["event"] == {"source": "/shop", "id": outcome["subject"]}, "the event is missing")
        self.expect_outcomes(("parcel", "done"), principal="shipping")
        expect(not self.ops.fetch(), "another account can fetch the outcomes")

        executions = {it.get("subject"): it["data"].get("executionId") for it in outcomes}
        resolve = ("execution", "resolve", executions["lost"], "call", "--done", "--reason", "it arrived")
        said = self.refusal("controlplane", *resolve, "--output", '"sent"')
        expect("WRONG_TYPE" in said, "a JSON string is read as the name of a file", said)
        self.run("controlplane", *resolve)
        self.expect_outcomes(("lost", "done"))
        shop.publish("kept", "bank/mail", {"subject": "another"})
        [kept] = self.expect_outcomes(("kept", "unknown"))
        keep = ("execution", "resolve", kept["data"]["executionId"], "call", "--done", "--no-resume")
        self.run("controlplane", *keep, "--reason", "it arrived")
        self.expect_outcomes(("kept", "done"))
        self.run("controlplane", "execution", "reject", executions["vote"], "--as", "ann", "--reason", SECRET, "--yes")
        shop.publish("done", ECHO, {"message": "another"})
        outcomes = self.expect_outcomes(("vote", "denied"), ("done", "refused"))
        expect(SECRET not in json.dumps(outcomes), "an outcome quotes an approver", json.dumps(outcomes))

    def conflicts(self) -> None:
        names = [f"twice-{it}" for it in range(20)]
        self.stop_up()
        for name in names:
            self.shop.publish(name, ECHO, {"message": "first"})
            self.shop.publish(name, "bank/close", {})
        self.start_up()
        self.expect_outcomes(*((it, kind) for it in names for kind in ("done", "refused")))

    def edits(self) -> None:
        self.stop_up()
        self.shop.publish("new-rule", "bank/bounce", {})
        self.shop.publish("new-code", "bank/refund", refund("A-2", 100))
        project = self.root / "controlplane.yaml"
        project.write_text(project.read_text().replace("deny: bank/close", "deny: [bank/close, bank/bounce]"))
        with (self.root / "bank/skill.py").open("a") as worker:
            worker.write("# Edited\n")
        self.start_up()
        self.expect_outcomes(("new-rule", "denied"), ("new-code", "done"))

    def kill(self, service: str) -> None:
        listed = subprocess.run(["ps", "-o", "pid=,args=", "--ppid", str(self.up.pid)], capture_output=True, text=True,
                                check=True)  # fmt: skip
        for pid, name, *_ in (it.split() for it in listed.stdout.splitlines()):
            if name == service:
                os.kill(int(pid), signal.SIGKILL)

    def crashes(self) -> None:
        names = [f"crash-{it}" for it in range(90)]
        for number, name in enumerate(names):
            self.shop.publish(name, ECHO, {"message": name})
            if number == 30:
                # The publisher dies between receiving and acknowledging.
                dying = self.connect("shop")
                until(partial(dying.fetch, ack=False), "an outcome")
                dying.close()
            if number in (31, 60):
                self.view("totals")
                self.kill("projector")
        self.expect_outcomes(*((it, "done") for it in names))

        def completed() -> set[str]:
            changes = [json.loads(it) for on, it in self.views if on.startswith("cp.view.demo.board.executions.")]
            return {it["text"] for it in changes if it["status"] == "completed"}

        until(lambda: completed() >= set(names), "the dashboard to see every execution complete")

    def permissions(self) -> None:
        self.shop.publish("secret", "bank/refund", refund("4111 1111 1111 1111"))
        self.shop.publish("plain", "bank/refund", refund("order-of-maria"))
        self.expect_outcomes(("secret", "waiting"), ("plain", "waiting"))
        until(lambda: self.view("approvals")["total"] == 2, "both approvals")
        expect(not any(b"order-of-maria" in it for _, it in self.views), "a view has inputs without the grant")
        self.run("controlplane", "user", "change", "board", "--role", "dashboard", "--grant", "trace.payloads")
        until(lambda: "order-of-maria" in json.dumps(self.view("approvals")), "the inputs")
        expect(not any(b"4111 1111 1111 1111" in it for _, it in self.views), "a view has a card number")
        until(lambda: "board" in self.run("controlplane", "access-log"), "the read in the access log")
        expect({on.split(".")[3] for on, _ in self.views} == {"board"}, "the dashboard receives others' views")

    def restarts(self) -> None:
        self.stop_up()
        self.shop.publish("while-down", ECHO, {"message": "hello"})
        self.server.kill()
        self.processes.wait(self.server, 60)
        self.start_server()
        self.start_up()
        self.expect_outcomes(("while-down", "done"))
        expect(self.view("approvals")["total"] == 2, "the dashboard has not recovered")
        expect("have changed" not in self.output("up"), "`up` requests a needless reload", self.output("up"))

        self.server.kill()
        self.processes.until(self.up, self.root / "up.log", "lost the connection")
        self.start_server()
        self.processes.until(self.up, self.root / "up.log", "reconnected")
        self.shop = self.connect("shop")
        self.shop.publish("after-outage", ECHO, {"message": "hello"})
        self.expect_outcomes(("after-outage", "done"))
        until(lambda: "after-outage" in json.dumps(self.view("executions")), "the views to resume")

    def reports(self, text: str) -> list[bool]:
        return [text in " ".join(self.run("controlplane", it).split()) for it in ("status", "doctor")]

    def reloads(self) -> None:
        expect("without a limit" in self.run("controlplane", "doctor"), "the missing limit is not reported")
        (self.root / "control-plane/limits.conf").write_text("max_file: 512MB\n")
        self.run("controlplane", "user", "add", "stock", "--type", "service", "--role", "agent")
        self.processes.until(self.up, self.root / "up.log", "have changed")
        expect(all(self.reports("has not loaded `demo.stock`")), "a pending reload is not reported")
        self.server.send_signal(signal.SIGHUP)
        until(lambda: all(self.reports("`demo.stock` gets no responses")), "the request for a second reload")
        self.server.send_signal(signal.SIGHUP)
        until(lambda: not any(self.reports("demo.stock")), "the second reload")
        expect("limit of 512 MiB" in self.run("controlplane", "doctor"), "the limit is not in effect")

    def backlog(self) -> None:
        import nats

        def publish(number: int) -> bool:
            try:
                return self.shop.store("cp.inbox.demo.billing", json.dumps({"id": str(number)}).encode()) > 0
            except nats.js.errors.ServiceUnavailableError:
                return False

        for number in range(BACKLOG):
            until(partial(publish, number), "room in the inbox")
        log = self.root / ".control-plane/logs/intake.log"
        until(lambda: "acknowledge earlier refusals" in log.read_text(), "the broker's limit")
        self.expect_outcomes(*((str(it), "refused") for it in range(BACKLOG)))

    def unread(self) -> int:
        api = self.shop.nats.jetstream(prefix="cp.js")
        return int(self.wait(api.consumer_info("CP_OUTCOMES_demo", "billing")).num_pending)

    def erasure(self) -> None:
        self.shop.publish("to-erase", ECHO, {"message": "hello"})
        until(lambda: self.unread() == 1, "the outcome")
        [item] = until(lambda: [it for it in self.view("executions")["items"] if it["text"] == "to-erase"], "the view")
        self.shop.publish("to-keep", ECHO, {"message": "hello"})
        until(lambda: self.unread() == 2, "the second outcome")
        self.run("controlplane", "erasure", "request", "case-1", item["executionId"], "--reason", "test", "--yes")
        until(lambda: "to-erase" not in json.dumps(self.view("executions")), "the erasure")
        until(lambda: self.unread() == 1, "the deletion of the outcome")
        self.expect_outcomes(("to-keep", "done"))

    def revocation(self) -> None:
        self.shop.publish("unread", ECHO, {"message": "hello"})
        until(lambda: self.unread() == 1, "the outcome")
        self.run("controlplane", "user", "revoke", "billing")
        until(lambda: self.unread() == 0, "the deletion of the outcome")
        self.run("controlplane", "user", "revoke", "board")
        until(lambda: self.views[-1][0] == "cp.view.demo.board.error", "the end of the views")
        seen = len(self.views)
        self.shop.publish("after", ECHO, {"message": "hello"}, "shipping")
        self.expect_outcomes(("after", "done"), principal="shipping")
        expect(not self.shop.fetch() and len(self.views) == seen, "a revoked principal receives messages")
        self.stop_up()
        self.run("nats-server", "-c", "nats.conf", "-t")
        # The server has not been reloaded, so it still accepts the name.
        self.shop.publish("stolen", ECHO, {"message": "hello"})
        file = ("--principals", ".control-plane/principals.json", "--workspace", "demo")
        self.run("controlplane", "user", "add", "billing", "--type", "service", "--role", "agent", *file)
        self.start_up("--dashboard", "board")
        refusals = ("controlplane", "--json", "inbox", "refused", "--after", str(BACKLOG))
        until(lambda: "revoked" in self.run(*refusals), "the refusal")
        expect(not self.command("execution", "list", "--search", "stolen")["items"], "a revoked name's event ran")
        principals = (self.root / ".control-plane/principals.json").read_text()
        expect('"board"' not in principals, "an option has undone a revocation")

    def reused_name(self) -> None:
        """The event waits in the inbox while its sender is revoked and replaced."""
        pause = self.root / ".control-plane/run/inboxes.pause"
        pause.touch()
        self.kill("intake")
        self.shop.publish("predecessor", ECHO, {"message": "hello"}, "shipping")
        until(lambda: "intake" not in json.dumps(self.command("status")["services"]), "intake to restart")
        self.run("controlplane", "user", "revoke", "shipping")
        self.run("controlplane", "user", "add", "shipping", "--type", "service", "--role", "agent")

        def is_reported() -> bool:
            self.server.send_signal(signal.SIGHUP)
            return "`demo.shipping` has no access" in self.run("controlplane", "status")

        until(is_reported, "the report of the reused name")
        self.kill("intake")
        pause.unlink()
        refusals = ("controlplane", "--json", "inbox", "refused", "--after", str(BACKLOG))
        until(lambda: "an earlier principal named `shipping`" in self.run(*refusals), "the refusal")
        expect(not self.command("execution", "list", "--search", "predecessor")["items"], "its event ran")
