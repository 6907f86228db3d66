//! `restore --at`: revokes what was granted after a time.
//!
//! History is never cut, so later outcomes, spending, revocations and erasures still apply. Each change is an ordinary
//! event, as if an administrator had requested it.
//!
//! * `timeline`: the catalog at that time and now
//! * `bundle`: the policy to activate; `users`: what each user keeps

mod bundle;
mod timeline;
mod users;

use std::sync::Arc;

use client::failure::Failure;
use contracts::{
    bundle::Bundle,
    event::{Event, Service},
    events::{RULES_VERSION, intake::ScheduleCreated, workspace::RetentionChanged},
    facts::Actor,
    hold::HoldScope,
    ids::WorkspaceId,
    retention::{LegalHold, RetentionChange},
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use domain::{
    hold::{self, Holds},
    policy::{Policy, request_activation},
    retention::Retention,
    schedule::{self, Schedule},
    skill::{self, Skill},
};
use host::{
    aggregate::{Aggregate, load_confirmed},
    clock::{Ambient as _, System},
};
use journal::Journal;
use policy::verifier::PolicyEvaluator;

use self::timeline::Timeline;
use super::append::{restore_actor, store};
use crate::broker::BrokerSettings;

struct Rollback<'a> {
    journal: &'a Arc<dyn Journal>,
    timeline: &'a Timeline,
    by: Actor,
    reason: String,
    now: Timestamp,
    changes: Vec<String>,
}

/// Returns a description of each change.
pub(super) async fn revoke_since(
    broker: &BrokerSettings,
    at: Timestamp,
) -> Result<Vec<String>, Failure> {
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let timeline = Timeline::read(journal.as_ref(), at).await?;
    if timeline.then.sequence() == 0 {
        return Err(Failure::Usage(format!(
            "the log begins after {at}: specify a later time with `--at`"
        )));
    }
    let mut rollback = Rollback {
        journal: &journal,
        timeline: &timeline,
        by: restore_actor()?,
        reason: format!("restored to {at}"),
        now: System.now(),
        changes: Vec::new(),
    };
    let result = rollback.run().await;
    journal.close().await;
    result?;
    Ok(rollback.changes)
}

impl Rollback<'_> {
    async fn run(&mut self) -> anyhow::Result<()> {
        let timeline = self.timeline;
        for aggregate in &timeline.changed {
            let kind = aggregate.kind();
            if kind == AggregateKind::Skill {
                self.skill(aggregate).await?;
            } else if kind == AggregateKind::Schedule {
                self.schedule(aggregate).await?;
            } else if kind == AggregateKind::Policy && !aggregate.is_workspace_setting() {
                self.policy(aggregate).await?;
            }
        }
        for workspace in timeline.latest.principals().workspaces() {
            self.users(workspace).await?;
        }
        for (workspace, scope) in &timeline.lifted_holds {
            self.hold(workspace, scope, "it was lifted").await?;
        }
        for (aggregate, hold) in &timeline.released_legal_holds {
            self.legal_hold(aggregate, hold).await?;
        }
        Ok(())
    }

    /// The verifier activates the bundle when it starts, while all work is still on hold.
    async fn policy(&mut self, aggregate: &AggregateId) -> anyhow::Result<()> {
        let workspace = aggregate.workspace();
        let Timeline { then, latest, .. } = self.timeline;
        let file = format!("restored-{}.cedar", latest.sequence());
        let bundle = match then
            .active_policy(workspace)
            .zip(latest.active_policy(workspace))
        {
            Some((old, new)) => {
                bundle::with_later_prohibitions(&old.bundle, &new.bundle, &file, latest.sequence())?
            }
            // Like no policy at all, an empty one denies everything.
            None => Bundle::default(),
        };
        let state: Policy = self.load(aggregate).await?;
        let (events, _) =
            request_activation(&state, &bundle, Some(&self.reason), &self.by, self.now)?;
        if events.is_empty() {
            return Ok(());
        }
        let state = store(self.journal, aggregate, state, events, self.now).await?;
        if let Some(Event::PolicyRefused(refused)) = PolicyEvaluator::default()
            .decide_activations(&state, self.now)
            .pop()
        {
            let findings: Vec<_> = refused
                .findings
                .iter()
                .map(|it| it.message.as_str())
                .collect();
            self.report(
                workspace,
                &format!("cannot set the policy back: {}", findings.join("; ")),
            );
            return self
                .hold(
                    workspace,
                    &HoldScope::All,
                    "you must correct the policy first",
                )
                .await;
        }
        self.report(workspace, "set the policy back");
        if bundle.policies.contains_key(&file) {
            self.report(
                workspace,
                &format!("kept the later prohibitions in `{file}`"),
            );
        }
        Ok(())
    }

    async fn skill(&mut self, aggregate: &AggregateId) -> anyhow::Result<()> {
        let workspace = aggregate.workspace();
        let Timeline { then, latest, .. } = self.timeline;
        let mut state: Skill = self.load(aggregate).await?;
        let versions = latest.skills(workspace).map(|it| &it.pin);
        for pin in versions.filter(|it| it.key.as_str() == aggregate.id()) {
            let earlier = then
                .skills(workspace)
                .find(|it| it.pin.key == pin.key && it.pin.version == pin.version);
            if earlier.is_some_and(|it| it.enabled) {
                continue;
            }
            let events = skill::disable(
                &state,
                &pin.key,
                Some(&pin.version),
                &self.by,
                Some(&self.reason),
                self.now,
            )?;
            let change = format!("disabled the skill `{}` {}", pin.key, pin.version);
            state = self.append(aggregate, state, events, &change).await?;
        }
        // A version cannot be disabled before the verifier has installed it.
        if let Some(request) = state.pending_requests().next() {
            let scope = HoldScope::Skill(request.skill_key.clone());
            self.hold(workspace, &scope, "a later version is being installed")
                .await?;
        }
        Ok(())
    }

    async fn schedule(&mut self, aggregate: &AggregateId) -> anyhow::Result<()> {
        let state: Schedule = self.load(aggregate).await?;
        let Some(active) = state.active() else {
            return Ok(());
        };
        let id = &active.created.schedule_id;
        let (events, change) = if let Some(earlier) = self.timeline.schedules.get(aggregate) {
            let recreated = ScheduleCreated {
                created_at: self.now,
                restored: true,
                ..earlier.as_ref().clone()
            };
            (
                schedule::create(&state, recreated, true)?,
                format!("set the schedule `{id}` back"),
            )
        } else {
            let events = schedule::disable(&state, id, &self.by, Some(&self.reason), self.now)?;
            (events, format!("disabled the schedule `{id}`"))
        };
        self.append(aggregate, state, events, &change)
            .await
            .map(drop)
    }

    async fn hold(
        &mut self,
        workspace: &WorkspaceId,
        scope: &HoldScope,
        cause: &str,
    ) -> anyhow::Result<()> {
        let aggregate = AggregateId::hold(workspace.clone(), scope);
        let state: Holds = self.load(&aggregate).await?;
        let reason = format!("{}: {cause}", self.reason);
        let events = hold::place(&state, scope, &self.by, Some(&reason), self.now);
        let change = format!("placed the hold `{}`, because {cause}", scope.label(None));
        self.append(&aggregate, state, events, &change)
            .await
            .map(drop)
    }

    async fn legal_hold(
        &mut self,
        aggregate: &AggregateId,
        hold: &LegalHold,
    ) -> anyhow::Result<()> {
        let state: Retention = self.load(aggregate).await?;
        let events = state.decide(RetentionChanged {
            change: RetentionChange::Held(hold.clone()),
            by: self.by.clone(),
            reason: Some(self.reason.clone()),
            changed_at: self.now,
            rules: RULES_VERSION,
        })?;
        let change = format!("placed the legal hold `{}` again", hold.name);
        self.append(aggregate, state, events, &change)
            .await
            .map(drop)
    }

    async fn load<A: Aggregate>(&self, aggregate: &AggregateId) -> anyhow::Result<A> {
        Ok(load_confirmed(self.journal.as_ref(), aggregate).await?)
    }

    /// Stores the events, and reports the change if there are any.
    async fn append<A: Aggregate>(
        &mut self,
        aggregate: &AggregateId,
        state: A,
        events: Vec<Event>,
        change: &str,
    ) -> anyhow::Result<A> {
        if !events.is_empty() {
            self.report(aggregate.workspace(), change);
        }
        Ok(store(self.journal, aggregate, state, events, self.now).await?)
    }

    fn report(&mut self, workspace: &WorkspaceId, change: &str) {
        self.changes.push(format!("{workspace}: {change}"));
    }
}
