//! Checks for the steps that `forEach` expands to. Other rules ensure that each step has its effect only once.

use contracts::plan::PlanStep;
use serde_json::Value;

use super::rule::{Check, Rule, ensure};

/// Checks that each item of each short list in the draft has exactly one step, in list order. In the simulation, every
/// item is a string that appears in the inputs of its step.
pub(super) fn check(draft: &Value, planned: &[PlanStep]) -> Check {
    let steps = draft
        .get("steps")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let lists = steps
        .filter(|step| step.get("maxItems").is_none())
        .filter_map(|step| Some((step.get("id")?.as_str()?, step.get("forEach")?.as_array()?)));
    for (list, items) in lists {
        let prefix = format!("{list}-");
        let own = planned
            .iter()
            .filter(|step| step.undoes.is_none() && step.id.as_str().starts_with(&prefix));
        for (index, item) in items.iter().filter_map(Value::as_str).enumerate() {
            let matching = own
                .clone()
                .filter(|step| step.with.to_string().contains(item));
            let matching: Vec<_> = matching.map(|step| step.id.as_str()).collect();
            let has_one_step = matching == [format!("{prefix}{index}")];
            ensure(has_one_step, Rule::ItemOnce, || {
                format!("item `{item}` of `{list}` has the steps {matching:?}")
            })?;
        }
    }
    Ok(())
}
