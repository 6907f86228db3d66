//! Reads and stores the calls that guard an effect. See [`domain::repeats`] for the rules.

use std::collections::BTreeSet;

use contracts::{
    event::Event, ids::StepId, record::Cause, subject::AggregateId, task::RepeatedCall,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState, steps},
    repeats::{self, Repeats},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use host::{
    aggregate,
    process::Host,
    processing_error::ProcessingError,
    tracked::Tracked,
    write::{WriteError, Writer},
};
use journal::history::LoadError;
use telemetry::trace::event_span::Parent;

use super::Driver;

/// The maximum number of write conflicts with other drivers, before the message is retried later.
const ATTEMPTS_MAX: u32 = 50;

/// The number of effects that are guarded concurrently, such as those of a rejected batch.
const GUARDS_MAX: usize = 16;

/// The calls whose effects a driver has guarded.
#[derive(Default)]
pub(super) struct Guarded {
    count: usize,
    steps: BTreeSet<StepId>,
    has_restored_steps: bool,
}

impl Driver<'_> {
    /// INVARIANT: this precedes the append of `event`, so that nobody learns of an unknown outcome that is not guarded.
    pub(super) async fn guard_failure(&self, event: &Event) -> Result<(), ProcessingError> {
        if let Event::StepFailed(failure) = event
            && let Some(known) = self.execution.state.valid_state()
            && repeats::leaves_unknown(known, failure)
        {
            let catalogue = self.facts().await?.catalogue;
            guard(self.host, known, &failure.step_id, &catalogue).await?;
        }
        Ok(())
    }

    /// Guards the steps that may have run after a backup. Their unknown outcomes are stored only once the restore's hold is
    /// lifted, when a repetition could already start.
    pub(super) async fn guard_restored(&mut self) -> Result<(), ProcessingError> {
        let known = self.execution.state.valid_state();
        let Some(known) = known.filter(|it| it.is_under_review && !self.guarded.has_restored_steps)
        else {
            return Ok(());
        };
        let catalogue = self.facts().await?.catalogue;
        for step in steps::possibly_run_steps(known, &catalogue) {
            guard(self.host, known, step, &catalogue).await?;
        }
        self.guarded.has_restored_steps = known.run().is_some();
        Ok(())
    }

    /// INVARIANT: this precedes each decision, so that a run does not end before its rejected steps are guarded.
    pub(super) async fn guard_rejections(&mut self) -> Result<(), ProcessingError> {
        let Some(known) = self.execution.state.valid_state() else {
            return Ok(());
        };
        let count = repeats::rejections(known);
        if count > self.guarded.count {
            let catalogue = self.facts().await?.catalogue;
            let rejected = repeats::rejected_steps(known);
            let guards: Vec<_> = rejected
                .difference(&self.guarded.steps)
                .map(|step| guard(self.host, known, step, &catalogue))
                .collect();
            stream::iter(guards)
                .buffer_unordered(GUARDS_MAX)
                .try_collect::<()>()
                .await?;
            self.guarded.steps = rejected;
        }
        self.guarded.count = count;
        Ok(())
    }
}

/// Returns the call of another execution because of which `effect` needs approval.
pub(super) async fn find_earlier_call(
    host: &Host,
    known: &ExecutionState,
    effect: &AggregateId,
) -> Result<Option<RepeatedCall>, ProcessingError> {
    let guarded = load(host, effect).await?.state;
    let others: Vec<_> = guarded
        .calls(host.now())
        .filter(|it| it.execution_id != known.id)
        .collect();
    for call in others {
        let id = AggregateId::execution(known.workspace.clone(), call.execution_id);
        let execution = match aggregate::load_confirmed(host.journal.as_ref(), &id).await {
            Ok(execution) => execution,
            Err(
                LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_),
            ) => Execution::NeverReceived,
            Err(error @ (LoadError::Newer { .. } | LoadError::Unavailable(_))) => {
                return Err(error.into());
            }
        };
        if let Some(found) = repeats::obstacle(call, &execution) {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

async fn guard(
    host: &Host,
    known: &ExecutionState,
    step: &StepId,
    catalogue: &Catalogue,
) -> Result<(), ProcessingError> {
    let Some(effect) = repeats::aggregate(known, step, catalogue) else {
        return Ok(());
    };
    for _ in 0..ATTEMPTS_MAX {
        let mut tracked = load(host, &effect).await?;
        let now = tracked.decision_timestamp(host.now(), None);
        let Some(event) = tracked.state.add(known.id, step, now) else {
            return Ok(());
        };
        let writer = Writer {
            host,
            aggregate: &effect,
            cause: &Cause::default(),
            parent: Parent::Trace,
            now,
        };
        match tracked.append(&writer, event).await {
            Ok(_) => return Ok(()),
            Err(WriteError::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(ProcessingError::Transient(format!(
        "repeated conflicts with other writers of `{effect}`"
    )))
}

async fn load(host: &Host, effect: &AggregateId) -> Result<Tracked<Repeats>, ProcessingError> {
    let mut tracked = Tracked::unloaded(host);
    let loaded = tracked.catch_up(host, effect).await;
    loaded.map_err(|it| {
        ProcessingError::from(it).of_other_aggregate("restore the log from a backup")
    })?;
    Ok(tracked)
}
