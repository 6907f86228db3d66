//! The safe next action. An execution's explanations determine which operation is safe; this words it for one call.

use contracts::{
    manifest::Effect,
    operations::{
        execution::StepSummary,
        explanation::{Explained, Standing},
        summary::{Action, NextAction, Outcome},
    },
    registry::OperationName,
    step_error::StepError,
};

use crate::{Sources, reason::plain};

const OPERATIONS: [(OperationName, Action); 8] = [
    (OperationName::ExecutionApprove, Action::Vote),
    (OperationName::ExecutionResolve, Action::Resolve),
    (OperationName::ExecutionRetry, Action::Retry),
    (OperationName::ExecutionResume, Action::Resume),
    (OperationName::HoldLift, Action::LiftHold),
    (OperationName::ExecutionStart, Action::Start),
    (OperationName::ExecutionSignal, Action::Signal),
    (OperationName::IntentSubmit, Action::Resubmit),
];

/// Explanations use the nouns of the API and of the CLI's commands.
const NOUNS: [(&str, &str); 3] = [
    (" execution", " request"),
    (" intent", " request"),
    (" step", " call"),
];

const CHECK_UNREACHED: &str = "Check in the tool's own system whether the call took effect before the restore. Sending it \
                               again first could do it twice.";

pub fn for_call(
    sources: Sources<'_>,
    (step, outcome): (&StepSummary, Outcome),
    is_payment: bool,
    explanations: &[Explained],
) -> Option<NextAction> {
    let mut own = explanations
        .iter()
        .filter(|it| it.step_id.as_ref() == Some(&step.id));
    let of_kind = |kinds: &[Standing]| explanations.iter().find(|it| kinds.contains(&it.kind));
    let explained = match outcome {
        Outcome::Held => of_kind(&[Standing::Held, Standing::Paused]),
        // Such a step has no failure that an operator could resolve.
        Outcome::Unknown if sources.is_unchecked(step) && step.may_have_been_done.is_none() => {
            return Some(NextAction {
                action: Action::Investigate,
                text: CHECK_UNREACHED.to_owned(),
            });
        }
        Outcome::Unknown => own.find(|it| it.kind == Standing::InDoubt),
        // While a rollback is incomplete, only the explanation of its compensation has an operation.
        Outcome::Failed | Outcome::Expired => {
            let failures = explanations.iter().filter(|it| it.kind == Standing::Failed);
            let mut candidates = own.chain(failures);
            let actionable = candidates.find(|it| !it.operations.is_empty());
            actionable.or(of_kind(&[Standing::Failed]))
        }
        Outcome::Waiting | Outcome::Running => own.find(|it| it.next.is_some()),
        Outcome::Denied
        | Outcome::Rejected
        | Outcome::Cancelled
        | Outcome::Undone
        | Outcome::Done
        | Outcome::Previewed
        | Outcome::NotRun => None,
    };
    let next = of_explanation(sources, explained?)?;
    // With several calls, the explanation also covers what happens to the others.
    let is_alone = sources.steps().count() == 1;
    let was_collected = sources.record.collected_at.is_some();
    let error = step.error_code.as_deref().and_then(StepError::parse);
    let is_own_error = error.is_some_and(StepError::is_reported_by_tool)
        && sources
            .state
            .run()
            .and_then(|it| it.step_facts(&step.id))
            .is_some_and(|it| it.effect != Effect::Read);
    let (action, text) = match (outcome, next.action) {
        (Outcome::Waiting, _) => (Action::Vote, "Review the call, and approve or reject it."),
        (Outcome::Unknown, _) if step.approval.is_some() => (
            Action::Vote,
            "Check whether the call took effect before you approve repeating it. If it did, cancel the request, and then resolve the call.",
        ),
        (Outcome::Unknown, Action::Resolve) if is_alone && is_payment => (
            Action::Resolve,
            "Check with the bank or payment provider whether the money moved, and record the result. Sending it again first could pay twice.",
        ),
        (Outcome::Unknown, Action::Resolve) if is_alone => (
            Action::Resolve,
            "Check in the tool's own system whether the call took effect, and record the result. Sending it again first could do it twice.",
        ),
        (Outcome::Failed, Action::Resolve | Action::Retry) if is_alone && is_own_error => (
            if was_collected {
                Action::Investigate
            } else {
                next.action
            },
            "The tool reported an error. Before you retry, check whether it had changed anything, and whether the agent has repeated the call.",
        ),
        (Outcome::Failed, _) if is_alone && error == Some(StepError::ClientExpired) => (
            Action::Investigate,
            "A retry would fail in the same way. If the call is still needed, repeat it from the client.",
        ),
        (Outcome::Failed | Outcome::Expired, Action::Resolve) if is_alone && was_collected => (
            Action::Investigate,
            "The call had no effect. The agent has received the failure and may have repeated the call, so check its later calls before you retry.",
        ),
        (Outcome::Expired, Action::Retry) if is_alone => (
            Action::Retry,
            "The call did not run. If it is still needed, retry it to request approval again.",
        ),
        (Outcome::Failed, Action::Retry) if is_alone && !step.has_lasting_effect() => (
            Action::Retry,
            "The call had no effect, so it is safe to retry once the cause is fixed.",
        ),
        _ => return Some(next),
    };
    Some(NextAction {
        action,
        text: text.to_owned(),
    })
}

pub fn of_explanation(sources: Sources<'_>, explained: &Explained) -> Option<NextAction> {
    let action = explained.operations.iter().find_map(|operation| {
        let mut known = OPERATIONS.into_iter();
        known
            .find(|it| it.0.entry().key == operation)
            .map(|it| it.1)
    });
    let mut text = sources.masked(explained.next.as_ref()?);
    for (ours, theirs) in NOUNS {
        text = text.replace(ours, theirs);
    }
    Some(NextAction {
        action: action.unwrap_or(Action::Investigate),
        text: plain(&text),
    })
}
