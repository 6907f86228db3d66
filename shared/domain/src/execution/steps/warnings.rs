//! What approvers must know about a step before they read the reasons of its policy.

use contracts::{plan::PlanStep, wording::plain};
use serde_json::Value;

use crate::{
    catalogue::InstalledSkill,
    execution::{rules::Rules, state::Run, step::Step},
    schema::misspelt,
};

/// The most misspelt inputs that are reported.
const MISSPELT_MAX: usize = 3;

/// Returns `reason`, preceded by any unknown outcome and by inputs that the tool may ignore.
pub(super) fn before(
    reason: String,
    rules: Rules,
    run: &Run,
    (step, state): (&PlanStep, &Step),
    skill: &InstalledSkill,
    inputs: &Value,
) -> String {
    let doubt = run
        .doubt_about_undone(step)
        .or_else(|| state.in_doubt_with_error());
    let doubt = doubt.filter(|_| rules.ask_before_repeat());
    let action = skill.metadata.actions.get(&step.action);
    let action = action.filter(|_| rules.warn_of_misspelt_inputs());
    let misspelt = action
        .into_iter()
        .flat_map(|it| misspelt::fields(&it.input, &Value::Null, inputs));
    let misspelt = misspelt.take(MISSPELT_MAX).map(|(path, name)| {
        let (path, name) = (plain(&path), plain(name));
        format!("the tool may ignore the unknown input `{path}`, which resembles `{name}`")
    });
    let parts: Vec<String> = doubt.into_iter().chain(misspelt).chain([reason]).collect();
    parts.join("; ")
}
