//! Re-derives skill, policy, hold and schedule events from the preceding state.

use contracts::{event::Event, record::Recorded, subject::AggregateId};
use domain::{
    hold::{self, Holds},
    policy::{self, Policy},
    schedule::{self, Schedule},
    skill::{self, Install, Skill},
};

use crate::{
    derived::{Derived, Memory, first},
    report::What,
};

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a skill's subjects contain no other events"
)]
pub fn of_skill(state: &Skill, recorded: &Recorded, memory: &mut Memory<'_>) -> Derived {
    let aggregate = &recorded.subject.aggregate;
    let workspace = aggregate.workspace();
    match &recorded.event {
        Event::SkillInstallRequested(event) => {
            if *aggregate != AggregateId::skill(workspace.clone(), &event.skill_key) {
                return of_another_skill();
            }
            let install = Install {
                key: event.skill_key.clone(),
                version: event.version.clone(),
                artifact_digest: event.artifact_digest.clone(),
                manifest: event.manifest.clone(),
                lowering_reason: event.lowering_reason.clone(),
                by: event.by.clone(),
            };
            match skill::request_install(state, &install, event.requested_at) {
                Ok((events, _)) => Derived::first(What::Request, events),
                Err(rejection) => refused(rejection.code(), &rejection.to_string()),
            }
        }
        Event::SkillDisabled(event) => {
            if *aggregate != AggregateId::skill(workspace.clone(), &event.skill_key) {
                return of_another_skill();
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
                Ok(events) => Derived::first(What::Request, events),
                Err(rejection) => refused(rejection.code(), &rejection.to_string()),
            }
        }
        Event::SkillInstalled(event) => answered(state, recorded, event.catalogue, memory),
        Event::SkillRejected(event) => answered(state, recorded, event.catalogue, memory),
        _ => Derived::Taken,
    }
}

/// Re-derives the verifier's decision. The signature, publisher and manifest are checked at the recorded time,
/// against the trust that was active then.
fn answered(
    state: &Skill,
    recorded: &Recorded,
    catalogue: u64,
    memory: &mut Memory<'_>,
) -> Derived {
    let workspace = recorded.subject.aggregate.workspace();
    memory.decided(Some(catalogue), recorded, |judge, catalogue| {
        first(judge.skill(workspace, state, catalogue, recorded.time()))
    })
}

fn of_another_skill() -> Derived {
    let why = "the payload and the subject refer to different skills";
    Derived::Nothing(What::Request, why.to_owned())
}

fn refused(code: &str, why: &str) -> Derived {
    Derived::Nothing(
        What::Request,
        format!("the request is rejected with `{code}`: {why}"),
    )
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a hold's subjects contain no other events"
)]
pub fn of_hold(state: &Holds, recorded: &Recorded) -> Derived {
    let aggregate = &recorded.subject.aggregate;
    let is_its = |scope| *aggregate == AggregateId::hold(aggregate.workspace().clone(), scope);
    match &recorded.event {
        Event::HoldPlaced(event) if is_its(&event.scope) => {
            let (scope, reason) = (&event.scope, event.reason.as_deref());
            let events = hold::place(state, scope, &event.by, reason, event.placed_at);
            Derived::first(What::Request, events)
        }
        Event::HoldLifted(event) if is_its(&event.scope) => {
            let (scope, reason) = (&event.scope, event.reason.as_deref());
            let (pace, at) = (event.per_second, event.lifted_at);
            match hold::lift(state, scope, &event.by, reason, pace, at) {
                Ok(events) => Derived::first(What::Request, events),
                Err(error) => refused("HOLD_NOT_FOUND", &error.to_string()),
            }
        }
        Event::HoldPlaced(_) | Event::HoldLifted(_) => {
            let why = "the payload and the subject refer to different holds";
            Derived::Nothing(What::Request, why.to_owned())
        }
        _ => Derived::Taken,
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a schedule's subjects contain no other events"
)]
pub fn of_schedule(state: &Schedule, recorded: &Recorded) -> Derived {
    let aggregate = &recorded.subject.aggregate;
    let is_its = |id| *aggregate == AggregateId::schedule(aggregate.workspace().clone(), id);
    let decided = match &recorded.event {
        Event::ScheduleCreated(event) if is_its(&event.schedule_id) => {
            // The event does not record whether the request allowed replacing a schedule, so assume that it did.
            schedule::create(state, event.as_ref().clone(), true)
        }
        Event::ScheduleDisabled(event) if is_its(&event.schedule_id) => {
            let (id, reason) = (&event.schedule_id, event.reason.as_deref());
            schedule::disable(state, id, &event.by, reason, event.disabled_at)
        }
        Event::ScheduleCreated(_) | Event::ScheduleDisabled(_) => {
            let why = "the payload and the subject refer to different schedules";
            return Derived::Nothing(What::Request, why.to_owned());
        }
        _ => return Derived::Taken,
    };
    match decided {
        Ok(events) => Derived::first(What::Request, events),
        Err(error) => Derived::Nothing(What::Request, error.to_string()),
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a policy's subjects contain no other events"
)]
pub fn of_policy(state: &Policy, recorded: &Recorded, memory: &mut Memory<'_>) -> Derived {
    match &recorded.event {
        Event::PolicyActivationRequested(event) => {
            let (bundle, by) = (&event.bundle, &event.by);
            match policy::request_activation(state, bundle, by, event.requested_at) {
                Ok((events, _)) => Derived::first(What::Request, events),
                Err(error) => Derived::Nothing(What::Request, error.to_string()),
            }
        }
        Event::PolicyActivated(_) | Event::PolicyRefused(_) => {
            let (judge, now) = (memory.judge, recorded.time());
            let answers = judge.policy_on_record(state, &recorded.event, now);
            match answers.into_iter().next() {
                Some(event) => Derived::Decision(event),
                None => Derived::nothing_decided(),
            }
        }
        _ => Derived::Taken,
    }
}
