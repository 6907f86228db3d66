//! `context.task`, as Cedar reads it.

use cedar_policy::{EntityUid, RestrictedExpression as Value};
use contracts::{
    facts::StepFacts,
    task::{DataLabel, InputOrigin, RepeatedOutcome, TargetFacts, TaskFacts},
};

use crate::cedar_values::{RequestBuildError, pair, record, string_value};

/// Returns whether a step repeats a payment of an opened task, or an in-process call with an unknown outcome.
fn may_duplicate(step: &StepFacts, task: &TaskFacts) -> bool {
    if task.id.is_implicit() {
        return false;
    }
    let runs_in_caller = task.expires_at.is_some();
    task.repeats.is_some_and(|it| {
        (step.moves_money() && it.outcome != RepeatedOutcome::Unresolved)
            || (runs_in_caller && it.outcome == RepeatedOutcome::Unknown)
    })
}

pub(crate) fn cedar_value(step: &StepFacts, task: &TaskFacts) -> Result<Value, RequestBuildError> {
    let origin = |it: &InputOrigin| {
        let uid = format!("Origin::\"{}\"", it.origin.as_str()).parse::<EntityUid>();
        uid.map(Value::new_entity_uid)
            .map_err(|error| RequestBuildError::new(&error))
    };
    let origins: Result<Vec<_>, _> = task.origins.iter().flatten().map(origin).collect();
    let flags = [
        ("implicit", task.id.is_implicit()),
        ("readUntrusted", task.has_read(DataLabel::Untrusted)),
        ("readPersonalData", task.has_read(DataLabel::Personal)),
        ("readSecrets", task.has_read(DataLabel::Secret)),
        ("hasDeclaration", task.has_declaration),
        (
            "declared",
            task.declared.is_some() || task.standing.as_ref().is_some_and(|it| it.was_declared),
        ),
        ("mayDuplicate", may_duplicate(step, task)),
        ("inputsMarked", task.origins.is_some()),
    ];
    let flags = flags.map(|(name, value)| pair(name, Value::new_bool(value)));
    let end_user = task
        .end_user
        .as_ref()
        .map(|it| pair("endUser", string_value(it)));
    let origins = pair("origins", Value::new_set(origins?));
    let targets = task.targets.as_ref().map(targets_value).transpose()?;
    let optional = [end_user, targets.map(|it| pair("targets", it))];
    record(
        flags
            .into_iter()
            .chain([origins])
            .chain(optional.into_iter().flatten()),
    )
}

fn targets_value(targets: &TargetFacts) -> Result<Value, RequestBuildError> {
    let flags = [
        ("trusted", targets.trusted),
        ("unlisted", targets.unlisted.is_some()),
        ("exceedsAmount", targets.exceeds_amount),
        ("mayPlant", targets.plants_in.is_some()),
    ];
    record(flags.map(|(name, value)| pair(name, Value::new_bool(value))))
}
