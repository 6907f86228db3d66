//! What approvers must know about a step before they read the reasons of its policy.

use contracts::{
    facts::{ApprovalRule, Eligible},
    wording::plain,
};
use serde_json::Value;

use crate::{
    catalogue::InstalledSkill,
    execution::{effective::EffectiveStep, state::Run, step::Step},
    schema::misspelt,
};

/// The most misspelt inputs that are reported.
const MISSPELT_MAX: usize = 3;

/// Returns `reason`, preceded by unknown outcomes and repeated effects, by inputs that the tool may ignore, and by a quorum that
/// cannot be reached.
pub(super) fn before(
    reason: String,
    run: &Run,
    step: EffectiveStep<'_>,
    (rule, skill): (&ApprovalRule, &InstalledSkill),
    inputs: &Value,
) -> String {
    let own = step.state.and_then(Step::in_doubt_with_error);
    let reversed = step.planned.undoes.as_ref();
    let left = reversed.and_then(|id| run.steps.get(id)?.left_by_repetition(id));
    let action = skill.metadata.actions.get(&step.planned.action);
    let misspelt = action
        .into_iter()
        .flat_map(|it| misspelt::fields(&it.input, &Value::Null, inputs));
    let misspelt = misspelt.take(MISSPELT_MAX).map(|(path, name)| {
        let (path, name) = (plain(&path), plain(name));
        format!("the tool may ignore the unknown input `{path}`, which resembles `{name}`")
    });
    let warnings = [run.approval_cause(step.planned), own, left]
        .into_iter()
        .flatten()
        .chain(misspelt)
        .chain(too_few_approvers(step, rule));
    warnings.chain([reason]).collect::<Vec<_>>().join("; ")
}

/// Reports a rule that names too few approvers besides the authors of the inputs.
fn too_few_approvers(step: EffectiveStep<'_>, rule: &ApprovalRule) -> Option<String> {
    let authors = step.author_names();
    if authors.is_empty() || rule.edit_and_approve {
        return None;
    }
    let mut left = 0;
    for approver in rule
        .eligible
        .iter()
        .chain(rule.deputies.iter().map(|it| &it.who))
    {
        match approver {
            Eligible::Grant(_) => return None,
            Eligible::Principal(id) => left += u32::from(!authors.contains(id)),
        }
    }
    (left < rule.quorum).then(|| {
        format!(
            "the quorum of {} cannot be reached, because approvers changed the inputs: reject the step and request \
             it with the right inputs",
            rule.quorum
        )
    })
}
