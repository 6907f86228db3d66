//! What the next event of a step depends on outside its execution. The decider first assumes that there is nothing. The
//! driver then looks, and decides again, before it stores the event.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    event::Event,
    events::executor::StepBlocked,
    ids::{Fingerprint, StepId},
    subject::AggregateId,
    task::RepeatedCall,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState},
};
use host::{process::Host, processing_error::ProcessingError};

use super::{
    Driver,
    backup::Backup,
    repeats,
    server_queue::{ServerQueue, ServerUsage},
    sessions,
};

/// The results since the driver's last wait.
pub(super) struct Lookups {
    earlier_calls: BTreeMap<StepId, Option<RepeatedCall>>,
    /// For approval requests.
    sessions: BTreeMap<StepId, Option<Fingerprint>>,
    /// For other waits.
    selections: BTreeMap<StepId, Option<Fingerprint>>,
    pub backup: Backup,
    pub server: ServerQueue,
}

enum Lookup<'e> {
    /// A step, and the aggregate of its effect.
    EarlierCall(&'e StepId, AggregateId),
    Session(&'e StepId, &'e StepBlocked),
    Selection(&'e StepId),
    Backup,
    Turn(&'e StepId),
}

impl Lookups {
    pub fn new(usage: Arc<ServerUsage>) -> Self {
        Self {
            earlier_calls: BTreeMap::new(),
            sessions: BTreeMap::new(),
            selections: BTreeMap::new(),
            backup: Backup::default(),
            server: ServerQueue::new(usage),
        }
    }

    pub async fn renew(&mut self, host: &Host) {
        self.earlier_calls.clear();
        self.sessions.clear();
        self.selections.clear();
        self.backup.renew(host).await;
    }

    pub fn earlier_call(&self, step: &StepId) -> Option<RepeatedCall> {
        *self.earlier_calls.get(step)?
    }

    pub fn session(&self, step: &StepId) -> Option<Fingerprint> {
        self.sessions.get(step).cloned().unwrap_or_else(|| {
            self.server
                .session(step)
                .or_else(|| self.selections.get(step)?.clone())
        })
    }

    /// Returns whether `event` was decided without a lookup that it depends on.
    pub fn needs(&self, state: &Execution, event: &Event, catalogue: &Catalogue) -> bool {
        let known = state.valid_state();
        known.is_some_and(|it| self.missing(it, event, catalogue).is_some())
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other events neither start a call nor make it wait"
    )]
    fn missing<'e>(
        &self,
        known: &ExecutionState,
        event: &'e Event,
        catalogue: &Catalogue,
    ) -> Option<Lookup<'e>> {
        let lacks_selection = |step: &&StepId| {
            !self.selections.contains_key(*step)
                && known
                    .step(step)
                    .is_some_and(|it| it.queued_session.is_none())
                && sessions::may_have_session(known, step, catalogue)
        };
        let step = match event {
            Event::ExecutionHeld(it) => {
                let mut steps = it.held.iter().flat_map(|it| &it.steps);
                return steps.find(lacks_selection).map(Lookup::Selection);
            }
            Event::StepQueued(it) if !it.limit.is_server() => {
                return Some(&it.step_id)
                    .filter(lacks_selection)
                    .map(Lookup::Selection);
            }
            Event::StepStarted(it) if !it.takeover => &it.step_id,
            Event::StepOffered(it) => &it.step_id,
            Event::StepBlocked(request) => {
                let step = request.item.as_ref().unwrap_or(&request.step_id);
                let is_missing = !self.sessions.contains_key(step)
                    && sessions::may_have_session(known, step, catalogue);
                return is_missing.then_some(Lookup::Session(step, request));
            }
            _ => return None,
        };
        if self.backup.is_needed_by(known, step) {
            return Some(Lookup::Backup);
        }
        if !self.earlier_calls.contains_key(step)
            && let Some(effect) = domain::repeats::aggregate(known, step, catalogue)
        {
            return Some(Lookup::EarlierCall(step, effect));
        }
        // This comes last, because a turn is kept only briefly.
        matches!(event, Event::StepStarted(it) if self.server.must_ask(known, it, catalogue))
            .then_some(Lookup::Turn(step))
    }
}

impl Driver<'_> {
    /// Returns whether the events depended on a lookup, and must therefore be decided again.
    pub(super) async fn look_up(
        &mut self,
        events: &[Event],
        catalogue: &Catalogue,
    ) -> Result<bool, ProcessingError> {
        let Some(known) = self.execution.state.valid_state() else {
            return Ok(false);
        };
        let mut was_missing = false;
        for event in events {
            match self.lookups.missing(known, event, catalogue) {
                Some(Lookup::EarlierCall(step, effect)) => {
                    let found = repeats::find_earlier_call(self.host, known, step, &effect).await?;
                    self.lookups.earlier_calls.insert(step.clone(), found);
                }
                Some(Lookup::Session(step, request)) => {
                    let found = sessions::keep(self.host, known, request, catalogue).await;
                    self.lookups.sessions.insert(step.clone(), found);
                }
                Some(Lookup::Selection(step)) => {
                    let found = sessions::with_selection(self.host, known, step, catalogue).await;
                    self.lookups.selections.insert(step.clone(), found);
                }
                Some(Lookup::Backup) => self.lookups.backup.wait(self.host, known, catalogue).await,
                Some(Lookup::Turn(step)) => self.lookups.server.ask(self.host, step).await,
                None => continue,
            }
            was_missing = true;
        }
        Ok(was_missing)
    }
}
