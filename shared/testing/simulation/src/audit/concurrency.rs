//! Checks for concurrency limits. They count running attempts, and ignore the executor's own record of slots.

use std::collections::BTreeMap;

use contracts::{
    canonical::Digest,
    concurrency::ConcurrencyLimit,
    event::Event,
    events::executor::{StepQueued, StepStarted},
};

use super::{
    auditor::Auditor,
    execution::{Execution, require_step},
    rule::{Check, Rule, ensure},
    shared_state::SharedState,
    step::{State, Step},
};

/// The `concurrency` field of a bundle.
type Maximums = BTreeMap<String, u32>;

/// The concurrency limits at each catalog position.
#[derive(Default)]
pub(super) struct Limits {
    requested: BTreeMap<Digest, Maximums>,
    /// The limits of each activated bundle, with the position of the activation.
    activated: Vec<(u64, Maximums)>,
}

impl Limits {
    pub fn apply(&mut self, sequence: u64, event: &Event) {
        if let Event::PolicyActivationRequested(event) = event {
            let maximums = event.bundle.concurrency.clone();
            self.requested.insert(event.hash, maximums);
        } else if let Event::PolicyActivated(event) = event {
            let maximums = self.requested.remove(&event.hash);
            self.activated
                .push((sequence, maximums.unwrap_or_default()));
        }
    }

    /// Returns the limit on a step at a position: its action's, or else its skill's.
    fn on(&self, step: &Step, sequence: u64) -> Option<ConcurrencyLimit> {
        let (_, maximums) = self.activated.iter().rfind(|(at, _)| *at <= sequence)?;
        let skill = &step.uses.key;
        let names = [format!("{skill}/{}", step.action), skill.to_string()];
        names.into_iter().find_map(|of| {
            let max = *maximums.get(&of)?;
            Some(ConcurrencyLimit { of, max })
        })
    }

    /// Returns the highest value that the limit on `of` has had since a position.
    fn highest_since(&self, of: &str, sequence: u64) -> u32 {
        let active = self.activated.iter().rposition(|(at, _)| *at <= sequence);
        let since = self.activated.iter().skip(active.unwrap_or(0));
        let values = since.filter_map(|(_, maximums)| maximums.get(of));
        values.max().copied().unwrap_or(0)
    }
}

impl Auditor {
    /// Checks that a new attempt stays within its limit. Must be called before the event is applied.
    ///
    /// A slot is claimed between an execution's previous event and the start event, and the limit may change
    /// meanwhile. Each attempt therefore records the highest value under which it can have been admitted. The last
    /// one to be admitted saw all the others, so their number cannot exceed the highest of those values.
    pub(super) fn check_slot(&mut self, event: &StepStarted) -> Check {
        let execution = self.executions.get_mut(&event.execution_id);
        let Some(execution) = execution.filter(|_| !event.takeover) else {
            return Ok(());
        };
        let (limits, since) = (&self.shared.limits, execution.latest_catalogue);
        let step = execution.step(&event.step_id)?;
        step.slot = limits.on(step, event.catalogue).map(|it| ConcurrencyLimit {
            max: limits.highest_since(&it.of, since),
            of: it.of,
        });
        let Some(ConcurrencyLimit { of, max }) = step.slot.clone() else {
            return Ok(());
        };
        let steps = self.executions.values().flat_map(|it| it.steps.values());
        let running = steps.filter(|it| matches!(it.state, State::Started(_)));
        let slots = running.filter_map(|it| it.slot.as_ref().filter(|slot| slot.of == of));
        let (count, max) = slots.fold((1, max), |(count, max), it| (count + 1, max.max(it.max)));
        ensure(count <= max, Rule::OverConcurrency, || {
            let id = &event.step_id;
            format!("step `{id}` is call number {count} to `{of}`, whose limit is {max}")
        })
    }
}

impl Execution {
    pub(super) fn on_step_queued(&mut self, event: &StepQueued, shared: &SharedState) -> Check {
        let id = &event.step_id;
        self.check_can_proceed(id, event.catalogue, shared)?;
        let step = require_step(self.steps.get_mut(id), id)?;
        let limit = shared.limits.on(step, event.catalogue);
        let is_limited = limit.as_ref() == Some(&event.limit) || event.limit.is_backup();
        ensure(is_limited, Rule::QueuedWithoutLimit, || {
            format!(
                "step `{id}` waits for {:?} while its limit is {limit:?}",
                event.limit
            )
        })?;
        step.queued_for = Some(event.limit.of.clone());
        Ok(())
    }
}
