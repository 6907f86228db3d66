//! Corrections: an approver or operator replaces a step's inputs, and completed steps can be rerun.

use std::collections::{BTreeMap, BTreeSet};

use compiler::{
    binding::{self, Binding, LocatedBinding},
    compile,
    schema::{findings::INVALID_VALUE, misspelled, omitted_defaults},
};
use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        intake::{StepCorrected, StepReopened},
    },
    facts::{Actor, value_digest},
    ids::{RunId, StepId},
    plan::{Finding, PlanStep},
    pointer::join,
    time::Timestamp,
};
use serde_json::Value;

use super::{
    control::{self, Retry},
    rejection::{Decision, Rejection},
    votes::{Ballot, require_votable_block},
};
use crate::{
    catalogue::Catalogue,
    execution::{
        effective::all_sources,
        state::{ExecutionState, Run, Stage},
    },
};

/// Maximum number of findings reported for one correction. Large inputs may have many more errors.
const FINDINGS_MAX: usize = 200;

/// Replaces the inputs of a step that is awaiting approval. Policy re-evaluates the new inputs, and voting starts
/// over.
pub fn correct(
    known: &ExecutionState,
    ballot: &Ballot,
    inputs: &Value,
    reason: &str,
    catalogue: &Catalogue,
    now: Timestamp,
) -> Decision {
    let state = known.steps().and_then(|steps| steps.get(&ballot.step));
    let earlier = state.and_then(|state| state.corrected.as_deref());
    let is_repeated =
        |earlier: &StepCorrected| earlier.by.id == ballot.by.id && is_same(&earlier.inputs, inputs);
    if earlier.is_some_and(is_repeated) {
        return Ok(Vec::new());
    }
    let (run, _) = require_votable_block(known, ballot, now)?;
    // Reject the correction if an earlier attempt has an unknown outcome, because that attempt may still take
    // effect with its original inputs.
    if state.is_some_and(|state| !state.unknown_outcomes.is_empty()) {
        return Err(Rejection::NotCorrectable(ballot.step.clone()));
    }
    let step = find_plan_step(run, &ballot.step)?;
    validate_inputs(known, step, inputs, catalogue)?;
    let author_and_reason = (&ballot.by, reason);
    Ok(vec![corrected(
        known,
        run,
        &step.id,
        inputs,
        author_and_reason,
        now,
    )])
}

/// The changes to apply when a failed run is retried.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RetryChanges {
    /// The step to rerun, together with all finished steps that depend on it.
    pub from: Option<StepId>,
    /// Replacement inputs, by step.
    pub inputs: BTreeMap<StepId, Value>,
}

/// Like [`control::retry`], but applies changes first. A completed step with side effects is repeated only if the
/// caller confirms it.
pub fn retry_with_changes(
    known: &ExecutionState,
    request: &Retry<'_>,
    changes: &RetryChanges,
    catalogue: &Catalogue,
    now: Timestamp,
) -> Decision {
    let mut requested = control::retry_from(known, request, changes.from.as_ref(), now)?;
    let Stage::Failed { run: Some(run), .. } = &known.stage else {
        return Ok(requested);
    };
    if requested.is_empty() {
        return Ok(requested);
    }
    let compensations = control::retried_compensations(known, changes.from.as_ref());
    let rerun = match &changes.from {
        Some(from) if compensations.is_empty() => finished_steps_from(run, from)?,
        Some(_) | None => BTreeSet::new(),
    };
    super::batches::check_lists_unchanged(run, &rerun)?;
    if known.rules.keep_inputs_while_unknown() {
        check_inputs_stable(run, &rerun)?;
    }
    let facts = &run.evaluated.verdict.facts;
    let has_side_effect = |id: &&&StepId| {
        let is_done = run
            .steps
            .get(**id)
            .is_some_and(|step| step.output().is_some());
        is_done && !facts.is_read(id)
    };
    let unconfirmed = rerun.iter().filter(|id| !request.confirm.contains(id));
    let unconfirmed: Vec<StepId> = (unconfirmed.filter(has_side_effect))
        .map(|id| (*id).clone())
        .collect();
    if !unconfirmed.is_empty() {
        return Err(Rejection::AlreadyCompleted(unconfirmed));
    }
    let mut events: Vec<Event> = (rerun.iter())
        .map(|id| reopened(known, run, id, request.by, now))
        .collect();
    for (id, inputs) in &changes.inputs {
        let step = find_plan_step(run, id)?;
        let state = run.steps.get(id);
        let is_finished = if compensations.is_empty() {
            // Reopening a batch reopens its failed items.
            let has_continued = state.is_some_and(|it| it.continued.is_some());
            let reopened_with = match &step.item {
                Some(item) if has_continued => &item.batch,
                Some(_) | None => id,
            };
            state.is_some_and(|state| state.result().is_some()) && !rerun.contains(reopened_with)
        } else {
            !compensations.contains(id)
        };
        if is_finished || state.is_some_and(|state| !state.unknown_outcomes.is_empty()) {
            return Err(Rejection::NotCorrectable(id.clone()));
        }
        let earlier = state.and_then(|state| state.corrected.as_deref());
        if earlier.is_some_and(|earlier| is_same(&earlier.inputs, inputs)) {
            continue;
        }
        validate_inputs(known, step, inputs, catalogue)?;
        let author_and_reason = (
            request.by,
            request.reason.unwrap_or("retried with other inputs"),
        );
        events.push(corrected(known, run, id, inputs, author_and_reason, now));
    }
    events.append(&mut requested);
    Ok(events)
}

/// Checks that no reopened step supplies inputs to a write with an unknown outcome, or to that write's
/// compensation. Otherwise the write could be repeated with different inputs under the same idempotency key, and
/// the compensation might not match what happened.
fn check_inputs_stable(run: &Run, reopened: &BTreeSet<&StepId>) -> Result<(), Rejection> {
    let plan = &run.evaluated.compiled.plan;
    let facts = &run.evaluated.verdict.facts;
    for step in &plan.steps {
        let id = step.undoes.as_ref().unwrap_or(&step.id);
        let is_unknown = run
            .steps
            .get(id)
            .is_some_and(|it| !it.unknown_outcomes.is_empty());
        let is_write = !facts.is_read(id);
        let is_corrected = run
            .steps
            .get(&step.id)
            .is_some_and(|it| it.corrected.is_some());
        if !is_unknown || !is_write || is_corrected {
            continue;
        }
        if let Some(source) = all_sources(plan, step)
            .into_iter()
            .find(|it| reopened.contains(it))
        {
            return Err(Rejection::FeedsUnknownOutcome {
                input: source,
                step: id.clone(),
            });
        }
    }
    Ok(())
}

/// Re-derives, for replay, one of the `StepReopened` events that precede a retry.
pub fn reopen(
    known: &ExecutionState,
    run: RunId,
    step: &StepId,
    by: &Actor,
    now: Timestamp,
) -> Result<Event, Rejection> {
    // Confirmations are recorded only in the retry request that follows, so assume that all steps are confirmed.
    let confirm: Vec<StepId> = known
        .steps()
        .into_iter()
        .flatten()
        .map(|(id, _)| id.clone())
        .collect();
    let request = Retry {
        run,
        confirm: &confirm,
        by,
        reason: None,
    };
    control::retry_from(known, &request, None, now)?;
    let last = known.run().ok_or(Rejection::RunNotFound(run))?;
    find_plan_step(last, step)?;
    Ok(reopened(known, last, step, by, now))
}

fn find_plan_step<'a>(run: &'a Run, id: &StepId) -> Result<&'a PlanStep, Rejection> {
    let plan = &run.evaluated.compiled.plan;
    plan.step(id)
        .ok_or_else(|| super::batches::not_in_run(run, id))
}

/// Returns the finished steps among `from` and its transitive dependents.
fn finished_steps_from<'a>(run: &'a Run, from: &StepId) -> Result<BTreeSet<&'a StepId>, Rejection> {
    let steps = &run.evaluated.compiled.plan.steps;
    let first = find_plan_step(run, from)?;
    if first.undoes.is_some() {
        // `retried_compensations` handles unfinished compensations. No other compensation step is a valid starting
        // point.
        return Err(Rejection::StepNotFound(from.clone()));
    }
    let mut found = BTreeSet::from([&first.id]);
    loop {
        let before = found.len();
        for step in steps.iter().filter(|step| step.undoes.is_none()) {
            let mut earlier = step.needs.iter().chain(&step.after);
            if earlier.any(|id| found.contains(id)) {
                found.insert(&step.id);
            }
        }
        if found.len() == before {
            found.retain(|id| run.step_result(id).is_some());
            return Ok(found);
        }
    }
}

/// Validates user-supplied inputs. Every value except secrets must be a literal.
fn validate_inputs(
    known: &ExecutionState,
    step: &PlanStep,
    inputs: &Value,
    catalogue: &Catalogue,
) -> Result<(), Rejection> {
    let target = step.undoes.as_ref().unwrap_or(&step.id);
    if known.batches.contains(target) {
        return Err(Rejection::BatchIsFixed(target.clone()));
    }
    let base = join("/inputs", step.id.as_str());
    let finding = |path: &str, message: String| Finding {
        path: format!("{base}{path}"),
        code: INVALID_VALUE.to_owned(),
        message,
    };
    let reject = |findings| Err(Rejection::InputsInvalid(findings));
    let limit = known.rules.sizes().bound_outputs;
    if binding::json_size(inputs) > limit {
        let message = format!("the inputs exceed {limit} bytes");
        return reject(vec![finding("", message)]);
    }
    let mut secrets = Vec::new();
    let mut findings = Vec::new();
    let current = known.effective_for(step).inputs().ok();
    for bound in binding::find(inputs) {
        if let Ok(Binding::Secret(_)) = bound.binding {
            secrets.push(bound.path);
        } else if !(known.rules.dollar_fields_are_data()
            && is_data(&bound, inputs, current.as_ref()))
        {
            let message = "bindings are not allowed in a correction: use a literal value";
            findings.push(finding(&bound.path, message.to_owned()));
        }
    }
    let skill = catalogue.skill(&known.workspace, &step.uses);
    match skill.and_then(|skill| skill.metadata.actions.get(&step.action)) {
        None => findings.push(finding(
            "",
            format!("skill `{}` is no longer in the catalog", step.uses),
        )),
        Some(action) => {
            let secrets: Vec<&str> = secrets.iter().map(String::as_str).collect();
            match compile::inputs::find_violations(&action.input, inputs, &secrets) {
                Ok(violations) => {
                    let violations = violations.into_iter();
                    findings.extend(violations.map(|it| finding(&it.path, it.message)));
                }
                Err(error) => findings.push(finding("", error.to_string())),
            }
            // The function would receive a value that neither policy nor the approvers have seen.
            let omitted = omitted_defaults(&action.input, inputs)
                .filter(|(_, default)| step.runs_in_caller && !default.is_null());
            findings.extend(omitted.map(|(name, default)| {
                finding(
                    &join("", name),
                    format!("is missing: specify it, even to use its default, {default}"),
                )
            }));
            if known.rules.reject_misspelled_corrections()
                && let Some(current) = current
            {
                let typos = misspelled::fields(&action.input, &current, inputs).into_iter();
                findings.extend(typos.map(|(path, name)| {
                    finding(&path, format!("unknown field: did you mean `{name}`?"))
                }));
            }
        }
    }
    if findings.is_empty() {
        Ok(())
    } else {
        findings.truncate(FINDINGS_MAX);
        reject(findings)
    }
}

/// Returns whether an object with a field starting with `$` is plain data. Bindings in a correction are never
/// resolved, so a valid binding is treated as a mistake, unless the step's `current` inputs have the same fields at
/// that path.
fn is_data(bound: &LocatedBinding, inputs: &Value, current: Option<&Value>) -> bool {
    let Some(object) = inputs.pointer(&bound.path) else {
        return false;
    };
    let existed_before = || {
        let before = current?.pointer(&bound.path)?.as_object()?;
        let mut names = object.as_object()?.keys();
        Some(names.all(|name| before.contains_key(name)))
    };
    !binding::contains_secret(object) && (bound.binding.is_err() || existed_before() == Some(true))
}

fn is_same(one: &Value, other: &Value) -> bool {
    value_digest(one) == value_digest(other)
}

fn corrected(
    known: &ExecutionState,
    run: &Run,
    step: &StepId,
    inputs: &Value,
    (by, reason): (&Actor, &str),
    now: Timestamp,
) -> Event {
    StepCorrected {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        inputs: inputs.clone(),
        by: by.clone(),
        reason: reason.to_owned(),
        corrected_at: now,
        rules: RULES_VERSION,
    }
    .into()
}

fn reopened(known: &ExecutionState, run: &Run, step: &StepId, by: &Actor, now: Timestamp) -> Event {
    StepReopened {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        by: by.clone(),
        reopened_at: now,
        rules: RULES_VERSION,
    }
    .into()
}
