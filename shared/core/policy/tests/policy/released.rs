//! Verdicts from a log written by release `a22c233`. This build reproduces them from the recorded facts, even
//! though it would derive different facts from the same text.

use contracts::{
    bundle::Bundle,
    events::verifier::{PlanVerified, StepJudged},
    plan::Plan,
};
use policy::{
    can_reproduce,
    evaluation::{evaluate_plan, evaluate_step},
};
use serde::Deserialize;

use crate::fixtures::engine;

#[derive(Deserialize)]
struct Released {
    bundle: Bundle,
    executions: Vec<Execution>,
}

#[derive(Deserialize)]
struct Execution {
    plan: Plan,
    verified: PlanVerified,
    #[serde(rename = "judged")]
    second_verdicts: Vec<StepJudged>,
}

#[test]
fn released_verdicts_are_reproduced_from_their_facts() {
    let released: Released = serde_json::from_str(include_str!("released.json")).unwrap();
    let engine = engine(&released.bundle);
    let mut count = 0;
    for execution in released.executions {
        let Execution { plan, verified, .. } = &execution;
        assert!(can_reproduce(&verified.engine_version));
        let again = evaluate_plan(Some(&engine), &verified.facts, plan);
        assert!(again.steps.keys().eq(verified.steps.keys()));
        for (again, recorded) in again.steps.values().zip(verified.steps.values()) {
            assert!(again.is_same_decision(recorded), "{again:?} {recorded:?}");
        }
        assert_eq!(again.verdict, verified.verdict);
        assert_eq!(again.risk_tier, verified.risk_tier);
        assert_eq!(again.requires_approval, verified.requires_approval);
        for second in &execution.second_verdicts {
            let id = &second.step_id;
            let first = &verified.steps[id];
            let again = evaluate_step(Some(&engine), &verified.facts, id, &second.facts, first);
            assert!(again.is_same_decision(&second.verdict), "{again:?}");
            count += 1;
        }
    }
    assert!(count > 1);
}
