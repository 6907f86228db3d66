//! Short descriptions of events, so that a test reads as a sequence of what happened.

use contracts::{
    event::Event,
    events::{executor::CompletionOutcome, planner::RejectionCause},
};

pub fn describe(event: &Event) -> String {
    match event {
        Event::DraftRequested(event) => format!("draft requested #{}", event.attempt),
        Event::PlanDrafted(_) => "drafted".to_owned(),
        Event::PlanCompiled(_) => "compiled".to_owned(),
        Event::PlanRejected(event) => {
            let cause = match event.cause {
                RejectionCause::Compile => "compile",
                RejectionCause::DraftTimeout => "draft_timeout",
                RejectionCause::Policy => "policy",
            };
            let end = if event.is_final { " (final)" } else { "" };
            format!("rejected: {cause}{end}")
        }
        Event::PlanVerified(event) => format!("verified: {}", event.verdict.as_str()),
        Event::ExecutionStartRequested(event) => format!("start requested: {:?}", event.mode),
        Event::ExecutionStarted(event) => format!("run {} started", event.run_id.number),
        Event::ExecutionHeld(event) => {
            let held = event.held.iter().map(|it| {
                let steps: Vec<_> = it.steps.iter().map(ToString::to_string).collect();
                format!("{} by {}", steps.join(" "), it.hold.label())
            });
            format!("held: {}", held.collect::<Vec<_>>().join(", "))
        }
        Event::StepProposed(event) => format!("{} proposed: {:?}", event.step_id, event.reason),
        Event::StepJudged(event) => {
            format!(
                "{} evaluated: {}",
                event.step_id,
                event.verdict.verdict.as_str()
            )
        }
        Event::StepBlocked(event) => format!("{} blocked", event.step_id),
        Event::ExecutionApproved(event) => format!("{} approved by {}", event.step_id, event.by.id),
        Event::ConnectionRequested(event) => {
            format!(
                "{} waits for {} to {}",
                event.step_id,
                event.need.user,
                event.need.describe()
            )
        }
        Event::StepQueued(event) => format!("{} queued for {}", event.step_id, event.limit.of),
        Event::ApproversChanged(event) => {
            let [added, removed] = [&event.added, &event.removed]
                .map(|all| all.iter().map(ToString::to_string).collect::<Vec<_>>());
            format!("{} gains {added:?} and loses {removed:?}", event.step_id)
        }
        Event::VoteLapsed(event) => {
            format!(
                "{} loses the vote of {}: {:?}",
                event.step_id, event.voter, event.cause
            )
        }
        Event::StepAnswered(event) => format!("{} answered", event.step_id),
        Event::ExecutionRejected(event) => format!("{} rejected by {}", event.step_id, event.by.id),
        Event::StepStarted(event) => {
            let how = if event.takeover {
                "taken over"
            } else {
                "started"
            };
            format!("{} {how} #{}", event.step_id, event.attempt)
        }
        Event::StepCompleted(event) => format!("{} completed #{}", event.step_id, event.attempt),
        Event::StepFailed(event) => {
            let again = if event.next_attempt_at.is_some() {
                ", again"
            } else {
                ""
            };
            format!(
                "{} failed #{}: {}{again}",
                event.step_id, event.attempt, event.error_code
            )
        }
        Event::StepSkipped(event) => format!("{} skipped", event.step_id),
        Event::StepCompensated(event) => format!("{} compensated", event.step_id),
        Event::ExecutionStopping(event) => format!("stopping: {}", event.code.as_str()),
        Event::ExecutionFailed(event) => format!("failed: {}", event.error_code.as_str()),
        Event::ExecutionCompleted(event) => match event.outcome {
            Some(CompletionOutcome::Observed) => "completed: observed".to_owned(),
            Some(CompletionOutcome::Succeeded) | None => "completed".to_owned(),
        },
        other => other.name().to_string(),
    }
}
