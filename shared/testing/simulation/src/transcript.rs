//! Formats a history as a human-readable transcript.

use std::fmt::Display;

use contracts::{
    event::Event,
    events::{
        executor::{EffectOutcome, SlotsUpdated, StepFailed},
        intake::{ReportedOutcome, Resolution},
        planner::{PlanSource, RejectionCause},
    },
    facts::Actor,
    record::RecordedEvent,
};

use crate::script::{CrashSite, ExecutionName, Fault, Instance, RedeliveryScope};

/// Formats a line of a transcript, such as `1.250  something happened`.
pub fn format_line(at_ms: u64, message: &str) -> String {
    format!("{:>5}.{:03}  {message}", at_ms / 1000, at_ms % 1000)
}

pub fn describe_fault(fault: Fault) -> String {
    let seconds = |ms: u64| format!("{}.{:03} s", ms / 1000, ms % 1000);
    match fault {
        Fault::Crash { process, at } => format!("{process} will crash {}", describe_crash_site(at)),
        Fault::Pause { process, ms } => format!("{process} is paused for {}", seconds(ms)),
        Fault::Hesitate { process, ms } => {
            let duration = seconds(ms);
            format!("{process} will pause for {duration} before its next append")
        }
        Fault::Erase => "all processes stop for an erasure run".to_owned(),
        Fault::EraseOnline => "the data that is due is erased online".to_owned(),
        Fault::StorageOutage { ms } => format!("the backup fails for {}", seconds(ms)),
        Fault::Restore { ms } => format!("the machine is lost, and restored after {}", seconds(ms)),
        Fault::Restart { process } => format!("{process} is restarted"),
        Fault::StepClock { process, ms } => {
            let direction = if ms < 0 { "back" } else { "forward" };
            let offset = seconds(ms.unsigned_abs());
            format!("the clock of {process} is set {direction} by {offset}")
        }
        Fault::Outage { ms } => format!("the broker has no leader for {}", seconds(ms)),
        Fault::Full { ms } => format!("the broker's storage is full for {}", seconds(ms)),
        Fault::LoseResponses { process, count } => {
            format!("the responses to the next {count} appends of {process} will be lost")
        }
        Fault::LoseAcks { process, count } => {
            format!("the next {count} acknowledgments of {process} will be lost")
        }
        Fault::Redeliver(RedeliveryScope::Held) => {
            "the broker redelivers unacknowledged messages to any process".to_owned()
        }
        Fault::Redeliver(RedeliveryScope::Everything) => {
            "the broker loses all acknowledgments, and redelivers every message".to_owned()
        }
        Fault::Lag { events: 0 } => "replicas have caught up".to_owned(),
        Fault::Lag { events } => format!("replicas lag by {events} events"),
        Fault::Reconnect => "every connection is lost and restored".to_owned(),
        Fault::Jump { ms } => format!("the whole system is paused for {}", seconds(ms)),
    }
}

fn describe_crash_site(at: CrashSite) -> String {
    if at == CrashSite::AfterSlotsStored {
        return "after its next change to slots".to_owned();
    }
    if at == CrashSite::AfterCallRecorded {
        return "after it next records a call in a task".to_owned();
    }
    at.as_str().replace('-', " its next ")
}

pub fn describe_crash(process: Instance, at: CrashSite) -> String {
    if at == CrashSite::Now {
        return format!("{process} crashes");
    }
    format!("{process} crashes {}", describe_crash_site(at))
}

/// Describes an event. `name` is the execution's name in the script.
pub fn describe_event(name: Option<ExecutionName>, recorded: &RecordedEvent) -> String {
    let aggregate = &recorded.subject.aggregate;
    let label = name.map_or_else(
        || format!("{} {}", aggregate.kind().as_str(), aggregate.id()),
        |name| name.to_string(),
    );
    format!(
        "{label} v{}: {}",
        recorded.version(),
        describe_payload(&recorded.event)
    )
}

/// Describes what an actor does.
fn by(actor: &Actor, action: impl Display) -> String {
    match &actor.via {
        Some(via) => format!("{} (through {via}) {action}", actor.id),
        None => format!("{} {action}", actor.id),
    }
}

fn describe_failure(failure: &StepFailed) -> String {
    let effect = match failure.outcome {
        EffectOutcome::NotDone => "not performed",
        EffectOutcome::Unknown => "outcome unknown",
    };
    let next = if failure.next_attempt_at.is_some() {
        "will be retried"
    } else {
        "will not be retried"
    };
    format!(
        "`{}` fails, attempt {}, with {}: {effect}, {next}",
        failure.step_id, failure.attempt, failure.error_code
    )
}

fn describe_slots(event: &SlotsUpdated) -> String {
    let (taken, limit) = (event.holders.len(), &event.limit);
    format!("{taken} of {} slots of {} are taken", limit.max, limit.of)
}

fn describe_call(event: &contracts::events::task::TaskCallRecorded) -> String {
    let using = match (event.standing, event.declared) {
        (Some(_), _) => ", using a standing approval",
        (None, Some(_)) => ", using a declared step",
        (None, None) => "",
    };
    format!("{} is recorded{using}", event.call.describe())
}

#[expect(clippy::too_many_lines, reason = "one arm for each event")]
fn describe_payload(event: &Event) -> String {
    match event {
        Event::IntentReceived(e) => by(&e.actor, format!("submits: {}", e.text)),
        Event::DraftRequested(e) => format!("draft {} is requested from a planner", e.attempt),
        Event::PlanDrafted(e) => by(&e.by, "submits a draft"),
        Event::PlanCompiled(e) => {
            let source = match &e.source {
                PlanSource::Intent => "the intent's draft",
                PlanSource::Playbook { .. } => "a playbook",
                PlanSource::Draft { .. } => "the submitted draft",
            };
            format!("a plan of {} steps is compiled from {source}", e.step_count)
        }
        Event::PlanVerificationRequested(e) => by(&e.by, "requests a new plan verdict"),
        Event::PlanVerified(e) => format!("plan verdict: {:?}, risk {:?}", e.verdict, e.risk_tier),
        Event::PlanRejected(e) => {
            let cause = match e.cause {
                RejectionCause::Compile => "it does not compile",
                RejectionCause::DraftTimeout => "no draft was submitted in time",
                RejectionCause::Policy => "policy blocks it",
            };
            let rejected = if e.is_final { "plan" } else { "draft" };
            format!("the {rejected} is rejected: {cause}")
        }
        Event::ExecutionStartRequested(e) => by(&e.by, "starts the execution manually"),
        Event::ExecutionStarted(e) => format!("run {} starts", e.run_id.number),
        Event::ExecutionHeld(e) => {
            let scopes: Vec<_> = e.held.iter().map(|it| it.hold.label()).collect();
            format!("the run waits for the hold on {}", scopes.join(", "))
        }
        Event::StepProposed(e) => format!("`{}` needs a new verdict: {:?}", e.step_id, e.reason),
        Event::StepJudged(e) => format!("`{}` is evaluated: {:?}", e.step_id, e.verdict.verdict),
        Event::StepBlocked(e) => match e.approval.quorum {
            1 => format!("`{}` waits for approval", e.step_id),
            quorum => format!("`{}` waits for {quorum} approvals", e.step_id),
        },
        Event::ExecutionApproved(e) => by(&e.by, format!("approves `{}`", e.step_id)),
        Event::StepAnswered(e) => format!("`{}` is {}", e.step_id, e.describe()),
        Event::ExecutionRejected(e) => by(&e.by, format!("rejects `{}`", e.step_id)),
        Event::StepStarted(e) if e.takeover => {
            format!("`{}` is taken over, attempt {}", e.step_id, e.attempt)
        }
        Event::StepStarted(e) => format!("`{}` starts, attempt {}", e.step_id, e.attempt),
        Event::StepAccepted(e) => format!("`{}` will complete asynchronously", e.step_id),
        Event::StepReported(e) => match e.outcome {
            ReportedOutcome::Completed => format!("`{}` is reported as completed", e.step_id),
            ReportedOutcome::Failed => format!("`{}` is reported as failed", e.step_id),
        },
        Event::StepCompleted(e) => format!("`{}` completes, attempt {}", e.step_id, e.attempt),
        Event::StepFailed(e) => describe_failure(e),
        Event::ExecutionStopping(e) => format!("the run is stopping: {}", e.code.as_str()),
        Event::StepSkipped(e) => format!("`{}` is skipped: {}", e.step_id, e.reason),
        Event::StepCompensated(e) => format!("`{}` is compensated", e.step_id),
        Event::StepCorrected(e) => by(&e.by, format!("corrects `{}`", e.step_id)),
        Event::StepReopened(e) => by(&e.by, format!("reopens `{}`", e.step_id)),
        Event::ExecutionSignalled(e) => by(&e.by, format!("sends the signal `{}`", e.name)),
        Event::QuestionAsked(e) => format!("`{}` requests input", e.step_id),
        Event::QuestionAnswered(e) => by(&e.by, format!("answers `{}`", e.step_id)),
        Event::ExecutionCommented(e) => by(&e.by, format!("comments: {}", e.text)),
        Event::CallerReported(e) => by(&e.by, format!("reports: {:?}", e.state)),
        Event::StepCompared(e) => format!("`{}` is compared with other requests", e.step_id),
        Event::CancelRequested(e) => by(&e.by, "cancels the execution"),
        Event::Paused(e) => by(&e.by, "pauses the run"),
        Event::Resumed(e) => by(&e.by, "resumes the run"),
        Event::RetryRequested(e) => by(&e.by, "requests a retry"),
        Event::StepResolved(e) => {
            let resolution = match e.resolution {
                Resolution::Done => "as done",
                Resolution::NotDone => "as not done",
                Resolution::Retry => "for a retry",
            };
            by(&e.by, format!("resolves `{}` {resolution}", e.step_id))
        }
        Event::ExecutionCompleted(_) => "the execution completes".to_owned(),
        Event::ExecutionFailed(e) => format!("the execution fails: {}", e.error_code.as_str()),
        Event::SkillInstallRequested(e) => by(&e.by, format!("submits version {}", e.version)),
        Event::SkillInstalled(e) => format!("version {} is installed", e.version),
        Event::SkillRejected(e) => format!("the skill is rejected: {}", e.reason),
        Event::SkillDisabled(e) => by(&e.by, "disables the skill"),
        Event::PolicyActivationRequested(e) => by(&e.by, "submits a policy"),
        Event::PolicyActivated(_) => "the policy is activated".to_owned(),
        Event::PolicyRefused(_) => "the policy is rejected".to_owned(),
        Event::ErasureRecorded(e) => format!("{} erases {} executions", e.erased_by, e.executions),
        Event::ErasureCompleted(e) => format!("{} erasures are complete", e.records.len()),
        Event::ErasureRequested(e) => by(&e.by, "requests an erasure"),
        Event::ErasureCancelled(e) => by(&e.by, "cancels an erasure"),
        Event::RetentionChanged(e) => by(&e.by, "changes retention"),
        Event::BackupWaitSet(e) => by(&e.by, "sets the wait for the backup"),
        Event::WorkspaceCreated(e) => by(&e.by, "creates the workspace"),
        Event::NoticesSet(e) => by(&e.by, "configures notifications"),
        Event::NoticeTestRequested(e) => by(&e.by, format!("tests `{}`", e.destination)),
        Event::NoticesReported(_) => "the notifier reports its destinations".to_owned(),
        Event::HoldPlaced(e) => by(&e.by, format!("places a hold on {}", e.scope)),
        Event::HoldLifted(e) => by(
            &e.by,
            format!("lifts the hold on {}", e.scope.label(e.revocation)),
        ),
        Event::PrincipalAdded(e) => format!("{} is added", e.principal_id),
        Event::PrincipalChanged(e) => format!("the permissions of {} change", e.principal_id),
        Event::PrincipalTokensChanged(e) => format!("the tokens of {} change", e.principal_id),
        Event::PrincipalRevoked(e) => format!("{} is revoked", e.principal_id),
        Event::ApproversChanged(e) => format!("the approvers of `{}` change", e.step_id),
        Event::VoteLapsed(e) => format!("the vote of {} on `{}` lapses", e.voter, e.step_id),
        Event::BatchStarted(e) => format!("batch `{}` starts with {} items", e.step_id, e.items),
        Event::BatchFinished(e) => format!(
            "batch `{}` finishes with {} failed items",
            e.step_id, e.failed
        ),
        Event::ConnectionChanged(e) => format!("a connection of {} changes", e.principal_id),
        Event::ConnectionRequested(e) => format!("`{}` waits for a connection", e.step_id),
        Event::StepQueued(e) => format!("`{}` is queued for {}", e.step_id, e.limit.of),
        Event::StepOffered(e) => format!("`{}` is offered to its caller", e.step_id),
        Event::StepClaimed(e) => by(&e.by, format!("claims `{}`", e.step_id)),
        Event::SlotsUpdated(e) => describe_slots(e),
        Event::RepeatsUpdated(e) => format!("{} calls guard an effect", e.calls.len()),
        Event::TaskOpened(e) => by(&e.by, format!("opens the task for {}", e.agent_id)),
        Event::TaskContinued(e) => by(&e.by, "adds a request"),
        Event::SubtaskOpened(e) => by(&e.by, format!("opens subtask {}", e.number)),
        Event::TaskDeclared(e) => by(&e.by, "declares the steps"),
        Event::TaskApprovalRevoked(e) => by(&e.by, "revokes a standing approval"),
        Event::TaskClosed(e) => by(&e.by, "closes the task"),
        Event::TaskCallRecorded(e) => describe_call(e),
        Event::TaskValuesAttempted(_) => "an attempted call is recorded".to_owned(),
        Event::TaskResultRecorded(e) => format!("the result of call {} is recorded", e.call),
        Event::ScheduleCreated(e) => by(&e.by, format!("creates the schedule {}", e.schedule_id)),
        Event::ScheduleDisabled(e) => by(&e.by, format!("disables the schedule {}", e.schedule_id)),
        Event::BudgetUpdated(e) => format!("budget `{}`: {} reserved", e.name, e.reserved.count),
        Event::IncidentRaised(e) => format!("{} reports {}: {}", e.service, e.code, e.cause),
        Event::IncidentResolved(e) => by(&e.by, format!("resolves {}", e.code)),
    }
}
