"""The promises about rules."""

import contextlib
from functools import partial

from deployments import until
from harness import Failed
from office_project import RULES, TOOLS, Json, under
from table import ENDED, Case, Table


def same_verdict(table: Table) -> None:
    calls = table.check(
        Case("ann", "data/drafts", "autonomous", [("rule_allows", 3)]),
        Case("ann", "data/drafts/../PayRoll", "blocked", [("rule_denies", 1)]),
        Case("gus", "data/drafts", "blocked", [("rule_denies", 2)]),
        Case("tom", "data/drafts", "blocked", [("rule_denies", 2)]),
        Case("ann", "data/reports", "assist", [("rule_asks", 5), ("argument_mismatch", 3)]),
        Case("bob", "data/drafts", "assist", [("rule_asks", 5), ("other_caller", 3)]),
    )
    for call in calls:
        first = next(it for it in calls if it.case is call.case)
        table.compare(call, "the reason", call.step.get("causes"), first.step.get("causes"))


def stricter_at_once(table: Table) -> None:
    table.site.connect("outlet")
    table.check(
        Case("ann", "data/drafts/../PayRoll", "blocked", [("rule_denies", 1)]),
        Case("ann", "data/reports", "autonomous", []),
        server="outlet",
    )

    waiting = table.check(Case("ann", "data/frozen", "assist", [("rule_asks", 5), ("argument_mismatch", 3)]))
    rules = [{"deny": TOOLS, "when": under("./data/frozen")}, *RULES]
    is_applied = table.site.edit(rules)
    for call in waiting:
        table.compare(call, "whether one person applied a new denial", is_applied, True)
        # The new rule may already have ended the call.
        with contextlib.suppress(Failed):
            table.vote(call)
    for call in waiting if is_applied else []:
        until(partial(table.step, call, ENDED), f"{call} to end")
        table.compare(call, "whether a call that already waited ran", table.has_run(call), False)

    # This edit also loosens a rule, and adds a server that lacks its token.
    mixed: list[Json] = [{"deny": TOOLS, "when": under("./data/drafts/old")}, {"allow": TOOLS, "user": "bob"}, *rules]
    is_applied = table.site.edit(mixed, {"mail": {"command": "mail-server", "env": {"TOKEN": "${file:absent}"}}})
    for call in table.check(
        Case("ann", "data/frozen", "blocked", [("rule_denies", 1)]),
        Case("ann", "data/drafts/old", "blocked", [("rule_denies", 1)]),
        Case("bob", "data/payroll", "blocked", [("rule_denies", 2)]),
        Case("ann", "data/drafts", "autonomous", [("rule_allows", 4)]),
    ):
        table.compare(call, "whether the whole edit was applied", is_applied, False)
