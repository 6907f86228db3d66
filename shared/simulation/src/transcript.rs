//! Formats a history as a human-readable transcript.

use contracts::{
    event::Event,
    events::{
        executor::{EffectOutcome, StepFailed},
        intake::ReportedOutcome,
        planner::{PlanSource, RejectionCause},
    },
    facts::Actor,
    record::RecordedEvent,
};

use crate::script::{Action, CrashSite, ExecutionName, Instance, RedeliveryScope};

/// Formats a line of a transcript, such as `1.250  something happened`.
pub fn format_line(at_ms: u64, message: &str) -> String {
    format!("{:>5}.{:03}  {message}", at_ms / 1000, at_ms % 1000)
}

/// Describes an injected fault.
pub fn describe_action(action: &Action) -> String {
    let seconds = |ms: u64| format!("{}.{:03} s", ms / 1000, ms % 1000);
    match action {
        Action::Crash { who: process, at } => {
            if *at == CrashSite::Now {
                return format!("{process} is to be killed now");
            }
            format!("{process} is to be killed {}", describe_crash_site(*at))
        }
        Action::Pause { who: process, ms } => {
            format!("{process} stands still for {}", seconds(*ms))
        }
        Action::Hesitate { who: process, ms } => {
            format!(
                "{process} is to stand still before its next append, for {}",
                seconds(*ms)
            )
        }
        Action::Restart { who: process } => format!("{process} is told to stop, and started again"),
        Action::StepClock { who: process, ms } => {
            let direction = if *ms < 0 { "back" } else { "forward" };
            format!(
                "the clock of {process} is set {direction} by {}",
                seconds(ms.unsigned_abs())
            )
        }
        Action::Outage { ms } => format!("the broker has no leader for {}", seconds(*ms)),
        Action::Full { ms } => format!("the broker has no room for {}", seconds(*ms)),
        Action::LoseAnswers {
            who: process,
            count,
        } => {
            format!("the answers to the next {count} appends of {process} will be lost")
        }
        Action::LoseAcks {
            who: process,
            count,
        } => {
            format!("the next {count} acknowledgements of {process} will be lost")
        }
        Action::DeliverAgain {
            what: RedeliveryScope::Held,
        } => "whatever is held is delivered once more, to anyone".to_owned(),
        Action::DeliverAgain {
            what: RedeliveryScope::Everything,
        } => "the broker forgets what was acknowledged, and delivers everything again".to_owned(),
        Action::Lag { events: 0 } => "replicas have caught up".to_owned(),
        Action::Lag { events } => format!("replicas lag behind by {events} events"),
        Action::Reconnect => "every connection is lost, and found again".to_owned(),
        Action::Jump { ms } => format!("everything stands still for {}", seconds(*ms)),
        Action::Submit(_)
        | Action::Repeat { .. }
        | Action::OfferDraft { .. }
        | Action::AskPlan { .. }
        | Action::Vote(_)
        | Action::Cancel { .. }
        | Action::Start { .. }
        | Action::Verify { .. }
        | Action::Control { .. }
        | Action::Resolve { .. }
        | Action::Tell { .. }
        | Action::Activate { .. }
        | Action::Install { .. }
        | Action::Disable { .. }
        | Action::Hold { .. }
        | Action::Lift { .. }
        | Action::Schedule { .. }
        | Action::Unschedule { .. } => action.to_string(),
    }
}

fn describe_crash_site(at: CrashSite) -> String {
    at.as_str().replace('-', " its next ")
}

pub fn describe_crash(process: Instance, at: CrashSite) -> String {
    if at == CrashSite::Now {
        return format!("{process} dies");
    }
    format!("{process} dies {}", describe_crash_site(at))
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

fn describe_actor(actor: &Actor) -> String {
    match &actor.via {
        Some(via) => format!("{} (through {via})", actor.id),
        None => actor.id.to_string(),
    }
}

fn describe_failure(failure: &StepFailed) -> String {
    let effect = match failure.outcome {
        EffectOutcome::NotDone => "it was not done",
        EffectOutcome::Unknown => "nobody knows whether it was done",
    };
    let next = if failure.next_attempt_at.is_some() {
        "it is tried again"
    } else {
        "it is not tried again"
    };
    format!(
        "`{}` fails, attempt {}, with {}: {effect}, {next}",
        failure.step_id, failure.attempt, failure.error_code
    )
}

#[expect(clippy::too_many_lines, reason = "one table, a row per event")]
fn describe_payload(event: &Event) -> String {
    match event {
        Event::IntentReceived(e) => format!("{} asks: {}", describe_actor(&e.actor), e.text),
        Event::DraftRequested(e) => format!("an outside planner is asked, draft {}", e.attempt),
        Event::PlanDrafted(e) => format!("{} offers a draft", describe_actor(&e.by)),
        Event::PlanCompiled(e) => {
            let source = match &e.source {
                PlanSource::Intent => "the intent's draft",
                PlanSource::Playbook { .. } => "a playbook",
                PlanSource::Draft { .. } => "the offered draft",
            };
            format!("a plan of {} steps is compiled from {source}", e.step_count)
        }
        Event::PlanVerificationRequested(e) => {
            format!("{} wants the plan judged again", describe_actor(&e.by))
        }
        Event::PlanVerified(e) => format!(
            "the plan is judged: {:?}, risk {:?}",
            e.verdict, e.risk_tier
        ),
        Event::PlanRejected(e) => {
            let cause = match e.cause {
                RejectionCause::Compile => "it does not compile",
                RejectionCause::DraftTimeout => "no draft came",
                RejectionCause::Policy => "policy blocks it",
            };
            let end = if e.is_final { "for good" } else { "for now" };
            format!("the plan is rejected {end}: {cause}")
        }
        Event::ExecutionStartRequested(e) => format!("{} starts it by hand", describe_actor(&e.by)),
        Event::ExecutionStarted(e) => format!("run {} begins", e.run_id.number),
        Event::ExecutionHeld(e) => {
            let scopes: Vec<_> = e.held.iter().map(|it| it.hold.scope.to_string()).collect();
            format!("it waits until {} is lifted", scopes.join(", "))
        }
        Event::StepProposed(e) => format!("`{}` is to be judged again: {:?}", e.step_id, e.reason),
        Event::StepJudged(e) => format!("`{}` is judged: {:?}", e.step_id, e.verdict.verdict),
        Event::StepBlocked(e) => format!(
            "`{}` waits for {} to approve it",
            e.step_id,
            if e.approval.quorum == 1 {
                "someone".to_owned()
            } else {
                format!("{} people", e.approval.quorum)
            }
        ),
        Event::ExecutionApproved(e) => {
            format!("{} approves `{}`", describe_actor(&e.by), e.step_id)
        }
        Event::ExecutionRejected(e) => format!("{} rejects `{}`", describe_actor(&e.by), e.step_id),
        Event::StepStarted(e) if e.takeover => {
            format!("`{}` is taken over, attempt {}", e.step_id, e.attempt)
        }
        Event::StepStarted(e) => format!("`{}` starts, attempt {}", e.step_id, e.attempt),
        Event::StepAccepted(e) => format!("`{}` will be completed later", e.step_id),
        Event::StepReported(e) => match e.outcome {
            ReportedOutcome::Completed => format!("`{}` is reported as done", e.step_id),
            ReportedOutcome::Failed => format!("`{}` is reported as failed", e.step_id),
        },
        Event::StepCompleted(e) => format!("`{}` is done, attempt {}", e.step_id, e.attempt),
        Event::StepFailed(e) => describe_failure(e),
        Event::ExecutionStopping(e) => format!("it stops: {}", e.code.as_str()),
        Event::StepSkipped(e) => format!("`{}` is left out: {}", e.step_id, e.reason),
        Event::StepCompensated(e) => format!("`{}` is undone", e.step_id),
        Event::StepCorrected(e) => format!("{} corrects `{}`", describe_actor(&e.by), e.step_id),
        Event::StepReopened(e) => {
            format!("{} wants `{}` done again", describe_actor(&e.by), e.step_id)
        }
        Event::ExecutionSignalled(e) => format!("{} sends `{}`", describe_actor(&e.by), e.name),
        Event::ExecutionCommented(e) => format!("{} says: {}", describe_actor(&e.by), e.text),
        Event::CallerReported(e) => format!("{} reports: {:?}", describe_actor(&e.by), e.state),
        Event::CancelRequested(e) => format!("{} cancels it", describe_actor(&e.by)),
        Event::Paused(e) => format!("{} pauses it", describe_actor(&e.by)),
        Event::Resumed(e) => format!("{} lets it go on", describe_actor(&e.by)),
        Event::RetryRequested(e) => format!("{} wants it tried again", describe_actor(&e.by)),
        Event::StepResolved(e) => {
            let outcome = e.resolution.told();
            format!(
                "{} says that `{}` {outcome}",
                describe_actor(&e.by),
                e.step_id
            )
        }
        Event::ExecutionCompleted(_) => "it is completed".to_owned(),
        Event::ExecutionFailed(e) => format!("it has failed: {}", e.error_code.as_str()),
        Event::SkillInstallRequested(e) => {
            format!(
                "{} wants version {} installed",
                describe_actor(&e.by),
                e.version
            )
        }
        Event::SkillInstalled(e) => format!("version {} is installed", e.version),
        Event::SkillRejected(e) => format!("it is refused: {}", e.reason),
        Event::SkillDisabled(e) => format!("{} disables it", describe_actor(&e.by)),
        Event::PolicyActivationRequested(e) => {
            format!("{} wants another policy", describe_actor(&e.by))
        }
        Event::PolicyActivated(_) => "the policy is active".to_owned(),
        Event::PolicyRefused(_) => "the policy is refused".to_owned(),
        Event::NoticesSet(e) => format!("{} sets who is told", describe_actor(&e.by)),
        Event::NoticeTestRequested(e) => {
            format!("{} tests `{}`", describe_actor(&e.by), e.destination)
        }
        Event::NoticesReported(_) => "the notifier reports its destinations".to_owned(),
        Event::HoldPlaced(e) => format!("{} holds {}", describe_actor(&e.by), e.scope),
        Event::HoldLifted(e) => format!("{} lifts the hold on {}", describe_actor(&e.by), e.scope),
        Event::ScheduleCreated(e) => {
            format!(
                "{} creates the schedule {}",
                describe_actor(&e.by),
                e.schedule_id
            )
        }
        Event::ScheduleDisabled(e) => {
            format!(
                "{} disables the schedule {}",
                describe_actor(&e.by),
                e.schedule_id
            )
        }
        Event::BudgetUpdated(it) => format!("`{}` counts {}", it.name, it.reserved.count),
        Event::IncidentRaised(e) => format!("{} reports {}: {}", e.service, e.code, e.cause),
        Event::IncidentResolved(e) => format!("{} has resolved {}", describe_actor(&e.by), e.code),
    }
}
