//! The holds at each catalog position, and the steps that wait for them.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    events::executor::ExecutionHeld,
    facts::Actor,
    hold::HoldScope,
    ids::{Pin, SkillKey, StepId, WorkspaceId},
    record::RecordedEvent,
};

use super::{
    execution::Execution,
    rule::{Check, Rule, ensure},
    shared_state::SharedState,
};

#[derive(Default)]
pub(super) struct Holds {
    placed: Vec<PlacedHold>,
    publishers: BTreeMap<SkillKey, String>,
}

struct PlacedHold {
    workspace: WorkspaceId,
    scope: HoldScope,
    /// Set if a revocation placed the hold.
    revocation: Option<Revocation>,
    /// The catalog positions at which the hold was placed (`from`) and lifted (`until`).
    from: u64,
    until: Option<u64>,
}

#[derive(Clone, Copy)]
struct Revocation {
    number: u32,
    /// The catalog position of the name's previous revocation.
    previous: Option<u64>,
}

impl PlacedHold {
    fn is(&self, workspace: &WorkspaceId, scope: &HoldScope) -> bool {
        self.workspace == *workspace && self.scope == *scope
    }

    fn number(&self) -> Option<u32> {
        self.revocation.map(|it| it.number)
    }
}

impl Holds {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only holds, revocations and the publishers of skills matter here"
    )]
    pub fn apply(&mut self, sequence: u64, recorded: &RecordedEvent) {
        let workspace = recorded.subject.aggregate.workspace();
        match &recorded.event {
            Event::HoldPlaced(event) => self.placed.push(PlacedHold {
                workspace: workspace.clone(),
                scope: event.scope.clone(),
                revocation: None,
                from: sequence,
                until: None,
            }),
            Event::HoldLifted(event) => {
                let placed = self.placed.iter_mut();
                let in_scope = placed.filter(|it| it.is(workspace, &event.scope));
                for hold in in_scope.filter(|it| it.number() == event.revocation) {
                    hold.until.get_or_insert(sequence);
                }
            }
            Event::PrincipalRevoked(event) => {
                let scope = HoldScope::Actor(event.principal_id.clone());
                let is_revocation =
                    |it: &&PlacedHold| it.is(workspace, &scope) && it.number().is_some();
                let previous = self.placed.iter().rfind(is_revocation);
                let revocation = Revocation {
                    number: previous.and_then(PlacedHold::number).unwrap_or(0) + 1,
                    previous: previous.map(|it| it.from),
                };
                self.placed.push(PlacedHold {
                    workspace: workspace.clone(),
                    scope,
                    revocation: Some(revocation),
                    from: sequence,
                    until: None,
                });
            }
            Event::SkillInstallRequested(event) => {
                let publisher = event.manifest.publisher.id.clone();
                self.publishers.insert(event.skill_key.clone(), publisher);
            }
            _ => {}
        }
    }

    pub fn was_placed(&self, workspace: &WorkspaceId, scope: &HoldScope) -> bool {
        self.placed.iter().any(|it| it.is(workspace, scope))
    }

    pub fn was_lifted(&self, workspace: &WorkspaceId, scope: &HoldScope) -> bool {
        let mut lifted = self.placed.iter().filter(|it| it.until.is_some());
        lifted.any(|it| it.is(workspace, scope))
    }

    /// Returns the labels of the holds that covered a step at a position.
    fn covering(
        &self,
        workspace: &WorkspaceId,
        requester: &Actor,
        uses: &Pin,
        sequence: u64,
    ) -> Vec<String> {
        let covers = |hold: &PlacedHold| match &hold.scope {
            HoldScope::Restore | HoldScope::All => true,
            HoldScope::Actor(id) => {
                // A revocation's hold covers neither earlier nor later principals with the name.
                let is_revoked =
                    |it: Revocation| (it.previous..Some(hold.from)).contains(&requester.name_since);
                [Some(&requester.id), requester.via.as_ref()].contains(&Some(id))
                    && hold.revocation.is_none_or(is_revoked)
            }
            HoldScope::Publisher(id) => self.publishers.get(&uses.key) == Some(id),
            HoldScope::Skill(key) => *key == uses.key,
        };
        let placed = self.placed.iter().filter(|it| {
            let is_lifted = it.until.is_some_and(|until| until <= sequence);
            (it.workspace == *workspace || it.workspace.is_global())
                && it.from <= sequence
                && !is_lifted
        });
        placed
            .filter(|it| covers(it))
            .map(|it| it.scope.label(it.number()))
            .collect()
    }
}

impl Execution {
    fn holds_on(&self, id: &StepId, sequence: u64, holds: &Holds) -> Vec<String> {
        let (workspace, step) = (self.aggregate.workspace(), self.steps.get(id));
        let covering =
            step.map(|it| holds.covering(workspace, &self.requester, &it.uses, sequence));
        covering.unwrap_or_default()
    }

    /// Checks that a step is not proposed, blocked, queued or started while a hold covers it. A running attempt may
    /// still be taken over, and the oracle checks that its call is not sent.
    pub(super) fn check_not_held(
        &mut self,
        recorded: &RecordedEvent,
        shared: &SharedState,
    ) -> Check {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "no other event advances a step"
        )]
        let (id, sequence) = match &recorded.event {
            Event::StepProposed(event) => (&event.step_id, event.catalogue),
            Event::StepBlocked(event) => (&event.step_id, event.catalogue),
            Event::BatchStarted(event) => (&event.step_id, event.catalogue),
            Event::StepQueued(event) => (&event.step_id, event.catalogue),
            Event::StepStarted(event) if !event.takeover => (&event.step_id, event.catalogue),
            _ => return Ok(()),
        };
        let holds = self.holds_on(id, sequence, &shared.holds);
        ensure(holds.is_empty(), Rule::WhileHeld, || {
            let (name, scope) = (recorded.event.name(), holds.first());
            format!(
                "`{name}` on step `{id}` was decided at position {sequence}, under the hold {scope:?}"
            )
        })?;
        let step = self.step(id)?;
        (step.is_held, step.queued_for) = (false, None);
        Ok(())
    }

    pub(super) fn on_held(&mut self, event: &ExecutionHeld, shared: &SharedState) -> Check {
        for step in self.steps.values_mut() {
            step.is_held = false;
        }
        for held in &event.held {
            for id in &held.steps {
                self.check_can_proceed(id, event.catalogue, shared)?;
                let (scope, sequence) = (held.hold.label(), event.catalogue);
                let holds = self.holds_on(id, sequence, &shared.holds);
                ensure(holds.contains(&scope), Rule::WhileHeld, || {
                    format!(
                        "step `{id}` waits for `{scope}`, which does not cover it at {sequence}"
                    )
                })?;
                let step = self.step(id)?;
                (step.is_held, step.queued_for) = (true, None);
            }
        }
        Ok(())
    }
}
