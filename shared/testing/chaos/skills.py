"""The policy and the two signed skills that the load needs."""

import json
import time
from typing import Any

from fleet import WORKERS, Fleet

PUBLISHER = "chaos"
# Even a short run requests more than this, and so exhausts the budget.
COUPONS_MAX = 40

# Added to the built-in policies. Approvals for some actions expire quickly, and coupons have a budget.
POLICY = """
@id("soon")
@reason("it is of no use later")
@expires("8s")
permit (principal, action == Action::"runAssisted", resource)
when { resource.labels.contains("soon") };

@id("few-coupons")
forbid (principal, action, resource == SkillAction::"chaos.work/coupon")
unless { context has limits.coupons && context.limits.coupons.count <= context.thresholds.coupons };
"""

ACTIONS = {
    "read": ("read", "low"),
    "note": ("write", "low"),
    "coupon": ("write", "low"),
    "pay": ("money", "medium"),
    "erase": ("irreversible", "high"),
    "hurry": ("external", "medium"),
}


def manifest(key: str, entry: str) -> dict[str, Any]:
    actions: dict[str, dict[str, Any]] = {
        name: {"input": {"type": "object"}, "output": {"type": "object", "properties": {
                   "key": {"type": "string"}}}, "effect": effect, "risk": risk}
        for name, (effect, risk) in ACTIONS.items()
    }  # fmt: skip
    actions["pay"]["amount"] = {"minor": "/minor", "currency": "/currency"}
    actions["hurry"]["labels"] = ["soon"]
    return {
        "schemaVersion": "1.0.0",
        "skill": {"key": key, "version": "1.0.0", "entryPoint": f"nats:{entry}"},
        "publisher": {"id": PUBLISHER, "provenance": "development"},
        "artifact": {"digest": "a" * 64},
        "compatibility": {
            "contractsSpec": {"minVersion": "1.0.0"},
            "controlPlaneFeature": {"minVersion": "1.0.0"},
        },
        "metadata": {"actions": actions},
    }


def install(fleet: Fleet) -> None:
    """Creates a key, activates a bundle that trusts it, and installs skills signed with it, as an operator would."""
    root = fleet.root
    fleet.controlplane("skill", "keygen", "--out", str(root / "keys" / f"{PUBLISHER}.pem"))
    bundle = root / "policy"
    fleet.controlplane("policy", "default", "--write", str(bundle))
    (bundle / "chaos.cedar").write_text(POLICY)
    settings = json.loads((bundle / "bundle.json").read_text())
    settings["thresholds"]["coupons"] = COUPONS_MAX
    settings["limits"] = {"coupons": {"of": ["chaos.work/coupon"], "per": "month"}}
    (bundle / "bundle.json").write_text(json.dumps(settings))
    patiently(fleet, "policy", "activate", str(bundle))
    for entry in sorted(set(WORKERS.values())):
        key = entry.replace("-", ".", 1)
        unsigned, signed = root / f"{key}.json", root / f"{key}.signed.json"
        unsigned.write_text(json.dumps(manifest(key, entry)))
        fleet.controlplane("skill", "sign", str(unsigned), "--out", str(signed))
        patiently(fleet, "skill", "install", str(signed))


def patiently(fleet: Fleet, *words: str) -> None:
    """Retries a command, because the three servers may still be electing leaders."""
    for _ in range(10):
        run = fleet.controlplane(*words, check=False)
        if run.returncode == 0:
            return
        time.sleep(1)
    fleet.controlplane(*words)
