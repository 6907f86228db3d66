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
    confirmation::Confirmation,
    execution::Execution,
    rule::{Check, Rule, ensure},
    shared_state::SharedState,
    step::Step,
};

#[derive(Default)]
pub(super) struct Holds {
    placed: Vec<PlacedHold>,
    publishers: BTreeMap<SkillKey, String>,
}

struct PlacedHold {
    workspace: WorkspaceId,
    scope: HoldScope,
    /// The catalog positions at which the hold was placed (`from`) and lifted (`until`).
    from: u64,
    until: Option<u64>,
}

impl Holds {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only holds and the publishers of skills matter here"
    )]
    pub fn apply(&mut self, sequence: u64, recorded: &RecordedEvent) {
        let workspace = recorded.subject.aggregate.workspace();
        match &recorded.event {
            Event::HoldPlaced(event) => self.placed.push(PlacedHold {
                workspace: workspace.clone(),
                scope: event.scope.clone(),
                from: sequence,
                until: None,
            }),
            Event::HoldLifted(event) => {
                let mut placed = self.placed.iter_mut();
                let last = placed.rfind(|it| it.workspace == *workspace && it.scope == event.scope);
                if let Some(last) = last {
                    last.until.get_or_insert(sequence);
                }
            }
            Event::SkillInstallRequested(event) => {
                let publisher = event.manifest.publisher.id.clone();
                self.publishers.insert(event.skill_key.clone(), publisher);
            }
            _ => {}
        }
    }

    /// Returns whether a hold was placed or lifted as confirmed to a caller.
    pub fn has_stored(&self, confirmation: &Confirmation) -> bool {
        let mut placed = self.placed.iter();
        match confirmation {
            Confirmation::Held { workspace, scope } => {
                placed.any(|it| it.workspace == *workspace && it.scope == *scope)
            }
            Confirmation::Lifted { workspace, scope } => {
                let is_match = |it: &PlacedHold| it.workspace == *workspace && it.scope == *scope;
                placed.any(|it| is_match(it) && it.until.is_some())
            }
            Confirmation::Submitted { .. }
            | Confirmation::Approved { .. }
            | Confirmation::Rejected { .. }
            | Confirmation::Cancelled { .. }
            | Confirmation::Signalled { .. }
            | Confirmation::Planned { .. }
            | Confirmation::Judged { .. }
            | Confirmation::Started { .. }
            | Confirmation::Paused { .. }
            | Confirmation::Resumed { .. }
            | Confirmation::Retried { .. }
            | Confirmation::Resolved { .. }
            | Confirmation::Reported { .. }
            | Confirmation::Activated { .. }
            | Confirmation::Installed { .. }
            | Confirmation::Disabled { .. } => false,
        }
    }

    /// Returns the scopes of the holds that covered a step at a position.
    fn covering(
        &self,
        workspace: &WorkspaceId,
        requester: &Actor,
        uses: &Pin,
        sequence: u64,
    ) -> Vec<&HoldScope> {
        let covers = |scope: &HoldScope| match scope {
            HoldScope::All => true,
            HoldScope::Actor(id) => {
                [Some(&requester.id), requester.via.as_ref()].contains(&Some(id))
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
        let scopes = placed.map(|it| &it.scope);
        scopes.filter(|scope| covers(scope)).collect()
    }
}

impl Execution {
    fn holds_on<'a>(
        &self,
        step: &Step,
        sequence: u64,
        shared: &'a SharedState,
    ) -> Vec<&'a HoldScope> {
        let workspace = self.aggregate.workspace();
        let holds = &shared.holds;
        holds.covering(workspace, &self.requester, &step.uses, sequence)
    }

    /// Checks that a step is not proposed, blocked or started while a hold covers it. A running attempt may still
    /// be taken over.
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
            Event::StepStarted(event) if !event.takeover => (&event.step_id, event.catalogue),
            _ => return Ok(()),
        };
        let holds = self
            .steps
            .get(id)
            .map(|step| self.holds_on(step, sequence, shared));
        let holds = holds.unwrap_or_default();
        ensure(holds.is_empty(), Rule::WhileHeld, || {
            let (name, scope) = (recorded.event.name(), holds.first());
            format!(
                "`{name}` on step `{id}` was decided at position {sequence}, under the hold {scope:?}"
            )
        })?;
        self.step(id)?.is_held = false;
        Ok(())
    }

    pub(super) fn on_held(&mut self, event: &ExecutionHeld, shared: &SharedState) -> Check {
        for step in self.steps.values_mut() {
            step.is_held = false;
        }
        for held in &event.held {
            for id in &held.steps {
                self.check_can_proceed(id, event.catalogue, shared)?;
                self.check_waits_for_hold(id, &held.hold.scope, event.catalogue, shared)?;
                self.step(id)?.is_held = true;
            }
        }
        Ok(())
    }

    fn check_waits_for_hold(
        &mut self,
        id: &StepId,
        scope: &HoldScope,
        sequence: u64,
        shared: &SharedState,
    ) -> Check {
        let holds = self
            .steps
            .get(id)
            .map(|step| self.holds_on(step, sequence, shared));
        let is_held = holds.is_some_and(|holds| holds.contains(&scope));
        ensure(is_held, Rule::WhileHeld, || {
            format!("step `{id}` waits for `{scope}`, which does not cover it at {sequence}")
        })
    }
}
