//! The human-readable explanation fields of decisions.
//!
//! Replay compares codes and structured values. It ignores these fields, so that a release can reword a message
//! without creating differences in old logs. The hash chain protects them like all other bytes.

use std::sync::Arc;

use contracts::{event::Event, manifest::VerificationIssue, plan::Finding};

/// Returns the derived event with the recorded event's wording and rules version.
pub fn with_recorded_wording(derived: Event, recorded: &Event) -> Event {
    let mut derived = derived.by_rules(recorded.rules());
    if derived == *recorded {
        return derived;
    }
    match (&mut derived, recorded) {
        (Event::PlanRejected(ours), Event::PlanRejected(theirs)) => {
            let ours = Arc::make_mut(ours);
            ours.reasons.clone_from(&theirs.reasons);
            copy_finding_wording(&mut ours.findings, &theirs.findings);
        }
        (Event::PlanCompiled(ours), Event::PlanCompiled(theirs)) => {
            Arc::make_mut(ours).warnings.clone_from(&theirs.warnings);
        }
        (Event::PlanVerified(ours), Event::PlanVerified(theirs)) => {
            for (ours, theirs) in Arc::make_mut(ours)
                .steps
                .values_mut()
                .zip(theirs.steps.values())
            {
                ours.copy_explanation(theirs);
            }
        }
        (Event::StepJudged(ours), Event::StepJudged(theirs)) => {
            Arc::make_mut(ours)
                .verdict
                .copy_explanation(&theirs.verdict);
        }
        (Event::StepBlocked(ours), Event::StepBlocked(theirs)) => {
            Arc::make_mut(ours).reason.clone_from(&theirs.reason);
        }
        (Event::StepFailed(ours), Event::StepFailed(theirs)) => {
            Arc::make_mut(ours)
                .error_message
                .clone_from(&theirs.error_message);
        }
        (Event::StepSkipped(ours), Event::StepSkipped(theirs)) => {
            Arc::make_mut(ours).reason.clone_from(&theirs.reason);
        }
        (Event::StepCompensated(ours), Event::StepCompensated(theirs)) => {
            Arc::make_mut(ours).reason.clone_from(&theirs.reason);
        }
        (Event::ExecutionStopping(ours), Event::ExecutionStopping(theirs)) => {
            Arc::make_mut(ours).cause.clone_from(&theirs.cause);
        }
        (Event::ExecutionFailed(ours), Event::ExecutionFailed(theirs)) => {
            Arc::make_mut(ours)
                .error_message
                .clone_from(&theirs.error_message);
        }
        (Event::SkillRejected(ours), Event::SkillRejected(theirs)) => {
            let ours = Arc::make_mut(ours);
            ours.reason.clone_from(&theirs.reason);
            copy_issue_wording(&mut ours.report.issues, &theirs.report.issues);
            if let Some(ours) = &mut ours.issues
                && let Some(theirs) = &theirs.issues
            {
                copy_issue_wording(ours, theirs);
            }
        }
        (Event::PolicyRefused(ours), Event::PolicyRefused(theirs)) => {
            for (ours, theirs) in Arc::make_mut(ours)
                .findings
                .iter_mut()
                .zip(&theirs.findings)
            {
                ours.message.clone_from(&theirs.message);
            }
        }
        _ => {}
    }
    derived
}

fn copy_finding_wording(ours: &mut [Finding], theirs: &[Finding]) {
    for (ours, theirs) in ours.iter_mut().zip(theirs) {
        ours.message.clone_from(&theirs.message);
    }
}

fn copy_issue_wording(ours: &mut [VerificationIssue], theirs: &[VerificationIssue]) {
    for (ours, theirs) in ours.iter_mut().zip(theirs) {
        ours.message.clone_from(&theirs.message);
    }
}
