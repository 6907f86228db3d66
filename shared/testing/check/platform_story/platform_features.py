"""The outcomes of executions that are corrected, retried, rolled back, limited, held or cancelled."""

import json

from harness import expect
from platform_joined import ECHO, Joined, refund
from platform_site import Json, Parts

BUDGET = "budgets:\n  refunds: { tools: bank/refund, limit: 3 per day }\n"


class Features(Joined):
    def parts(self) -> Parts:
        return [
            ("the control plane joins the server", self.join_with_budget),
            ("a corrected call waits again, and then completes", self.correction),
            ("a retry gives a further outcome", self.retry),
            ("a failed plan reports whether its effects remain", self.compensation),
            ("a plan is not done while it has calls that did not run", self.unfinished),
            ("a budget's limit reaches the publisher", self.budget),
            ("a held call waits, and then completes or is cancelled", self.hold),
        ]

    def join_with_budget(self) -> None:
        project = self.root / "controlplane.yaml"
        project.write_text(project.read_text().replace("[ann]", "[ann, ben]") + BUDGET)
        self.join()

    def outcome(self, name: str, kind: str, **expected: object) -> Json:
        [outcome] = self.expect_outcomes((name, kind))
        data: Json = outcome["data"]
        found = {key: data.get(key) for key in expected}
        expect(found == expected, f"the outcome of {name} lacks {expected}", json.dumps(data))
        return data

    def correction(self) -> None:
        self.shop.publish("typo", "bank/refund", refund("A-1"))
        execution = self.outcome("typo", "waiting", waitingFor=["approval"])["executionId"]
        inputs = ("--inputs", json.dumps(refund("A-1", 9000)), "--reason", "too much")
        self.run("controlplane", "execution", "correct", execution, "call", *inputs, "--as", "ben")
        self.outcome("typo", "waiting", waitingFor=["approval"])
        self.run("controlplane", "approve", execution, "--as", "ann", "--yes")
        self.outcome("typo", "done")

    def retry(self) -> None:
        self.shop.publish("early", "bank/book", {"account": "savings"})
        failed = self.outcome("early", "failed", hasEffects=None)
        (self.root / "bank/savings").touch()
        self.run("controlplane", "execution", "retry", failed["executionId"])
        done = self.outcome("early", "done", executionId=failed["executionId"], errorCode=None)
        expect(done["version"] > failed["version"], "the versions do not order the outcomes")

    def compensation(self) -> None:
        book = {"id": "book", "uses": "bank/book", "with": {"account": "savings"}}
        bounce = {"id": "bounce", "uses": "bank/bounce", "with": {}, "after": ["book"]}
        undo = {"compensate": {"uses": ECHO, "with": {"message": "undone"}}}
        self.shop.publish("kept", ECHO, {}, draft={"steps": [book, bounce]})
        self.outcome("kept", "failed", hasEffects=True)
        self.shop.publish("undone", ECHO, {}, draft={"steps": [book | undo, bounce]})
        self.outcome("undone", "failed", hasEffects=None)

    def unfinished(self) -> None:
        mail = {"id": "mail", "uses": "bank/mail", "with": {}}
        book = {"id": "book", "uses": "bank/book", "with": {"account": "savings"}, "needs": ["mail"]}
        self.shop.publish("half", ECHO, {}, draft={"steps": [mail, book]})
        execution = self.outcome("half", "unknown")["executionId"]
        self.run("controlplane", "execution", "resolve", execution, "mail", "--done", "--no-resume", "--reason", "seen")
        self.outcome("half", "failed", outcome="failed", text="Stopped, 1 call not run", hasEffects=True)

    def budget(self) -> None:
        for name, kind in (("second", "done"), ("third", "done"), ("fourth", "denied")):
            self.shop.publish(name, "bank/refund", refund(name, 100))
            self.outcome(name, kind)

    def hold(self) -> None:
        self.run("controlplane", "hold", "place", "--all", "--reason", "maintenance")
        self.shop.publish("cancelled", ECHO, {"message": "hello"})
        held = self.outcome("cancelled", "waiting", waitingFor=["hold"])
        self.run("controlplane", "execution", "cancel", held["executionId"])
        self.outcome("cancelled", "failed", outcome="cancelled")
        self.shop.publish("held", ECHO, {"message": "hello"})
        self.outcome("held", "waiting", waitingFor=["hold"])
        self.run("controlplane", "hold", "lift", "--all")
        self.outcome("held", "done")
