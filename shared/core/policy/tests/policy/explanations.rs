use expect_test::expect;
use policy::{evaluation::evaluate_plan, explain::explain};
use serde_json::json;

use crate::fixtures::{euros, facts, plan, shipped};

#[test]
fn verdict_is_explained_from_recorded_data() {
    let plan = plan(&[("pay", "refunds/refund", euros(90_000))]);
    let facts = facts("Please refund order A-1", &plan);
    let engine = shipped();
    let evaluation = evaluate_plan(Some(&engine), &facts, &plan);
    let explanation = explain(Some(&engine), &facts, &evaluation.steps);
    expect![[r#"
        {
          "actor": {
            "type": "user",
            "id": "sam",
            "grants": [
              "intent.submit"
            ]
          },
          "channel": "chat",
          "mode": "autonomous",
          "signals": [],
          "flow": {
            "readsSecrets": false,
            "readsPersonalData": false,
            "sendsOutside": false,
            "movesMoney": true,
            "sensitiveDataLeaves": false
          },
          "steps": {
            "pay": {
              "verdict": {
                "verdict": "assist",
                "tier": "high",
                "reasons": [
                  "the amount is over the 500.00 EUR limit",
                  "moving money requires approval"
                ],
                "policyIds": [
                  "large-amounts-are-high-risk",
                  "money-needs-a-human"
                ],
                "approval": {
                  "quorum": 1,
                  "eligible": [
                    {
                      "grant": "execution.approve"
                    }
                  ],
                  "expiresAfterMs": 86400000,
                  "planHashRequired": true
                },
                "dynamic": false
              },
              "facts": {
                "uses": "refunds@1.0.0#4fdc1db8ceef1064f9b8aa6f7c60cdc425279dfd79974613b473511d74c91f3d",
                "action": "refund",
                "publisher": "acme",
                "effect": "money",
                "declaredRisk": "medium",
                "labels": [],
                "usesSecrets": false,
                "inputsKnown": true,
                "amount": {
                  "minor": 90000,
                  "currency": "EUR"
                },
                "signals": []
              },
              "tier": [
                {
                  "tier": "high",
                  "because": "policy `large-amounts-are-high-risk` sets this risk"
                },
                {
                  "tier": "medium",
                  "because": "its effect is `money`"
                },
                {
                  "tier": "medium",
                  "because": "its publisher declares the risk `medium`"
                }
              ],
              "policies": [
                {
                  "id": "large-amounts-are-high-risk",
                  "policy": {
                    "file": "effects.cedar",
                    "effect": "forbid",
                    "annotations": {
                      "reason": "the amount exceeds `large_amount_minor` or is unknown",
                      "risk": "high"
                    },
                    "text": "@id(\"large-amounts-are-high-risk\")\n@reason(\"the amount exceeds `large_amount_minor` or is unknown\")\n@risk(\"high\")\nforbid (principal, action == Action::\"runAutonomous\", resource)\nwhen { resource.effect == Effect::\"money\" || resource.labels.contains(\"money\") }\nunless { context has amount && context.amount.minor <= context.thresholds.large_amount_minor };"
                  }
                },
                {
                  "id": "money-needs-a-human",
                  "policy": {
                    "file": "effects.cedar",
                    "effect": "permit",
                    "annotations": {
                      "reason": "moving money requires approval",
                      "confirm": "task"
                    },
                    "text": "@id(\"money-needs-a-human\")\n@reason(\"moving money requires approval\")\n@confirm(\"task\")\npermit (principal, action == Action::\"runAssisted\", resource)\nwhen { resource.effect == Effect::\"money\" || resource.labels.contains(\"money\") };"
                  }
                }
              ],
              "considered": [
                "assumed-fetches-need-a-human",
                "checked-fetches-run-automatically",
                "control-bypass-needs-a-human",
                "declared-steps-run-automatically",
                "hidden-text-needs-a-human",
                "high-risk-needs-another-human",
                "instruction-override-needs-a-human",
                "irreversible-effects-need-another-human",
                "labels-need-a-human",
                "large-amounts-are-high-risk",
                "large-sums-are-high-risk",
                "larger-amounts-need-approval",
                "low-risk-writes-run-by-themselves",
                "money-needs-a-human",
                "other-writes-need-a-human",
                "outside-effects-need-a-human",
                "planted-addresses-need-approval",
                "possible-duplicates-need-approval",
                "reads-run-by-themselves",
                "secret-request-needs-a-human",
                "sensitive-data-leaves-a-task-only-with-approval",
                "sensitive-data-leaves-only-by-a-human",
                "trusted-targets-run-automatically",
                "undeclared-steps-need-approval",
                "unlisted-inputs-need-approval",
                "untrusted-values-need-approval"
              ]
            }
          }
        }"#]].assert_eq(&serde_json::to_string_pretty(&explanation).unwrap());
}

#[test]
fn policy_from_another_bundle_is_listed_without_its_text() {
    let plan = plan(&[("look", "orders/lookup", json!({}))]);
    let facts = facts("look", &plan);
    let evaluation = evaluate_plan(Some(&shipped()), &facts, &plan);
    let explanation = explain(None, &facts, &evaluation.steps);
    let step = explanation.steps.into_values().next().unwrap();
    assert_eq!(step.policies[0].id, "reads-run-by-themselves");
    assert_eq!(step.policies[0].policy, None);
}
