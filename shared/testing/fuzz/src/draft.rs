//! Fuzz target for plan drafts, which are compiled with only the built-in skills.

use compiler::compile::{CompileError, CompiledPlan, Source, compile};
use contracts::{canonical, events::planner::PlanSource, plan::Plan};
use domain::catalogue::Catalogue;
use edge::http::body;
use serde_json::Value;

use crate::Reached;

pub const PROPERTIES: &[&str] = &["a plan"];

pub fn holds(bytes: &[u8]) -> Reached {
    let Ok(fields) = body::parse_object(bytes) else {
        return Reached::new();
    };
    let draft = Value::Object(fields);
    match compiled(&draft) {
        Ok(found) => {
            assert_eq!(found.plan.hash(), Ok(found.hash));
            let plan = serde_json::to_value(&found.plan).unwrap();
            assert_eq!(serde_json::from_value::<Plan>(plan).unwrap(), found.plan);
            let used_pins = found.plan.steps.iter().map(|step| &step.uses);
            assert!(used_pins.clone().all(|pin| found.pins.contains(pin)));
            assert!(found.plan.steps.is_sorted_by(|a, b| a.id < b.id));
            let canonical_bytes =
                canonical::to_bytes(&draft).expect("a draft that compiles has a canonical form");
            let reparsed = serde_json::from_slice(&canonical_bytes).unwrap();
            assert_eq!(compiled(&reparsed).unwrap().hash, found.hash);
            Reached::from(["a plan"])
        }
        Err(error) => {
            assert!(!error.findings.is_empty(), "rejected without a reason");
            assert!(error.findings.is_sorted(), "{:?}", error.findings);
            assert_eq!(compiled(&draft), Err(error));
            Reached::new()
        }
    }
}

fn compiled(draft: &Value) -> Result<CompiledPlan, CompileError> {
    let source = Source::Draft {
        draft,
        origin: PlanSource::Intent,
    };
    compile(source, &"acme".parse().unwrap(), &Catalogue::empty())
}
