//! Re-derives skill, policy, hold and schedule events from the preceding state.

use contracts::{event::Event, record::RecordedEvent, subject::AggregateId};
use domain::{
    hold::{self, Holds},
    policy::{self, Policy},
    schedule::{self, Schedule},
    skill::{self, InstallRequest, Skill},
};

use crate::{
    derived::{DecisionContext, Derivation, keep_first},
    report::DifferenceKind,
};

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a skill's subjects contain no other events"
)]
pub fn derive_skill(
    state: &Skill,
    recorded: &RecordedEvent,
    context: &mut DecisionContext<'_>,
) -> Derivation {
    let aggregate = &recorded.subject.aggregate;
    let workspace = aggregate.workspace();
    match &recorded.event {
        Event::SkillInstallRequested(event) => {
            if *aggregate != AggregateId::skill(workspace.clone(), &event.skill_key) {
                return skill_mismatch();
            }
            let install = InstallRequest {
                key: event.skill_key.clone(),
                version: event.version.clone(),
                artifact_digest: event.artifact_digest.clone(),
                manifest: event.manifest.clone(),
                lowering_reason: event.lowering_reason.clone(),
                by: event.by.clone(),
            };
            match skill::request_install(state, &install, event.requested_at) {
                Ok((events, _)) => Derivation::first(DifferenceKind::Request, events),
                Err(rejection) => rejected_request(rejection.code(), &rejection.to_string()),
            }
        }
        Event::SkillDisabled(event) => {
            if *aggregate != AggregateId::skill(workspace.clone(), &event.skill_key) {
                return skill_mismatch();
            }
            let disabled = skill::disable(
                state,
                &event.skill_key,
                event.version.as_ref(),
                &event.by,
                event.reason.as_deref(),
                event.disabled_at,
            );
            match disabled {
                Ok(events) => Derivation::first(DifferenceKind::Request, events),
                Err(rejection) => rejected_request(rejection.code(), &rejection.to_string()),
            }
        }
        Event::SkillInstalled(event) => {
            derive_verifier_decision(state, recorded, event.catalogue, context)
        }
        Event::SkillRejected(event) => {
            derive_verifier_decision(state, recorded, event.catalogue, context)
        }
        _ => Derivation::Unvalidated,
    }
}

/// Re-derives the verifier's decision on a skill installation. The signature, publisher and manifest are checked at
/// the recorded time, against the publishers and keys that were trusted at that time.
fn derive_verifier_decision(
    state: &Skill,
    recorded: &RecordedEvent,
    catalogue: u64,
    context: &mut DecisionContext<'_>,
) -> Derivation {
    let workspace = recorded.subject.aggregate.workspace();
    context.derive_decision(Some(catalogue), recorded, |evaluator, catalogue| {
        keep_first(evaluator.decide_installation(workspace, state, catalogue, recorded.time()))
    })
}

fn skill_mismatch() -> Derivation {
    let message = "the payload and the subject refer to different skills";
    Derivation::NoEvent(DifferenceKind::Request, message.to_owned())
}

fn rejected_request(code: &str, message: &str) -> Derivation {
    Derivation::NoEvent(
        DifferenceKind::Request,
        format!("the request is rejected with `{code}`: {message}"),
    )
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a hold's subjects contain no other events"
)]
pub fn derive_hold(state: &Holds, recorded: &RecordedEvent) -> Derivation {
    let aggregate = &recorded.subject.aggregate;
    let matches_subject =
        |scope| *aggregate == AggregateId::hold(aggregate.workspace().clone(), scope);
    match &recorded.event {
        Event::HoldPlaced(event) if matches_subject(&event.scope) => {
            let scope = &event.scope;
            let reason = event.reason.as_deref();
            let events = match &event.restore {
                Some(restore) => hold::place_for_restore(restore, &event.by),
                None => hold::place(state, scope, &event.by, reason, event.placed_at),
            };
            Derivation::first(DifferenceKind::Request, events)
        }
        Event::HoldLifted(event) if matches_subject(&event.scope) => {
            let scope = &event.scope;
            let reason = event.reason.as_deref();
            let per_second = event.per_second;
            let at = event.lifted_at;
            let decision = if event.go_on {
                hold::go_on(state, &event.by, reason, per_second, at)
            } else {
                hold::lift(
                    state,
                    (scope, event.revocation),
                    &event.by,
                    reason,
                    per_second,
                    at,
                )
            };
            match decision {
                Ok(events) => Derivation::first(DifferenceKind::Request, events),
                Err(error) => rejected_request("HOLD_NOT_FOUND", &error.to_string()),
            }
        }
        Event::HoldPlaced(_) | Event::HoldLifted(_) => {
            let message = "the payload and the subject refer to different holds";
            Derivation::NoEvent(DifferenceKind::Request, message.to_owned())
        }
        _ => Derivation::Unvalidated,
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a schedule's subjects contain no other events"
)]
pub fn derive_schedule(state: &Schedule, recorded: &RecordedEvent) -> Derivation {
    let aggregate = &recorded.subject.aggregate;
    let matches_subject =
        |id| *aggregate == AggregateId::schedule(aggregate.workspace().clone(), id);
    let decision = match &recorded.event {
        Event::ScheduleCreated(event) if matches_subject(&event.schedule_id) => {
            // The event does not record whether the request allowed replacing a schedule, so assume that it did.
            schedule::create(state, event.as_ref().clone(), true)
        }
        Event::ScheduleDisabled(event) if matches_subject(&event.schedule_id) => {
            let id = &event.schedule_id;
            let reason = event.reason.as_deref();
            schedule::disable(state, id, &event.by, reason, event.disabled_at)
        }
        Event::ScheduleCreated(_) | Event::ScheduleDisabled(_) => {
            let message = "the payload and the subject refer to different schedules";
            return Derivation::NoEvent(DifferenceKind::Request, message.to_owned());
        }
        _ => return Derivation::Unvalidated,
    };
    match decision {
        Ok(events) => Derivation::first(DifferenceKind::Request, events),
        Err(error) => Derivation::NoEvent(DifferenceKind::Request, error.to_string()),
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a policy's subjects contain no other events"
)]
pub fn derive_policy(
    state: &Policy,
    recorded: &RecordedEvent,
    context: &mut DecisionContext<'_>,
) -> Derivation {
    match &recorded.event {
        Event::PolicyActivationRequested(event) => {
            let bundle = &event.bundle;
            let by = &event.by;
            let message = event.message.as_deref();
            match policy::request_activation(state, bundle, message, by, event.requested_at) {
                Ok((events, _)) => Derivation::first(DifferenceKind::Request, events),
                Err(error) => Derivation::NoEvent(DifferenceKind::Request, error.to_string()),
            }
        }
        Event::PolicyActivated(_) | Event::PolicyRefused(_) => {
            let evaluator = context.evaluator;
            let now = recorded.time();
            let answers = evaluator.replay_activation(state, &recorded.event, now);
            match answers.into_iter().next() {
                Some(event) => Derivation::Decision(event),
                None => Derivation::no_decision(),
            }
        }
        _ => Derivation::Unvalidated,
    }
}
