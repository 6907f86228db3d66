//! Reads and stores the calls that guard an effect. See [`domain::repeats`] for the rules.

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    events::executor::GuardedCall,
    ids::{ExecutionId, StepId},
    record::Cause,
    subject::AggregateId,
    task::RepeatedCall,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState, Step},
    repeats::{self, Repeats, Role},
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
    rejections: usize,
    steps: BTreeSet<StepId>,
    has_restored_steps: bool,
}

impl Driver<'_> {
    /// INVARIANT: this precedes the append of `event`.
    pub(super) async fn guard_before(&self, event: &Event) -> Result<(), ProcessingError> {
        match self.execution.state.valid_state() {
            Some(known) => self.guard(known, repeats::steps_before(known, event)).await,
            None => Ok(()),
        }
    }

    /// Guards the steps that other services have made repeatable: those that were rejected, and those that may have run after a
    /// backup. The unknown outcomes of the latter are stored only once the restore's hold is lifted, when a repetition could
    /// already start.
    ///
    /// INVARIANT: this precedes each decision, so that a run does not end before these steps are guarded.
    pub(super) async fn guard_state(&mut self) -> Result<(), ProcessingError> {
        let Some(known) = self.execution.state.valid_state() else {
            return Ok(());
        };
        let rejections = repeats::rejections(known);
        let mut steps = BTreeSet::new();
        if rejections > self.guarded.rejections {
            steps = repeats::rejected_steps(known);
        }
        let is_restored = known.is_under_review && !self.guarded.has_restored_steps;
        if is_restored {
            let catalogue = self.facts().await?.catalogue;
            steps.extend(repeats::restored_steps(known, &catalogue));
        }
        let added = steps.difference(&self.guarded.steps);
        self.guard(known, added.map(|it| (it.clone(), Role::Guard)).collect())
            .await?;
        self.guarded.steps.extend(steps);
        self.guarded.rejections = rejections;
        self.guarded.has_restored_steps |= is_restored && known.run().is_some();
        Ok(())
    }

    async fn guard(
        &self,
        known: &ExecutionState,
        steps: Vec<(StepId, Role)>,
    ) -> Result<(), ProcessingError> {
        if steps.is_empty() {
            return Ok(());
        }
        let host = self.host;
        let catalogue = self.facts().await?.catalogue;
        stream::iter(steps)
            .map(|it| record(host, known, it, &catalogue))
            .buffer_unordered(GUARDS_MAX)
            .try_collect()
            .await
    }
}

/// Returns the call of another execution because of which a step needs approval. If there is none, records that the step
/// starts, in the same version of the aggregate. Of two concurrent retries, one therefore finds the other.
pub(super) async fn find_earlier_call(
    host: &Host,
    known: &ExecutionState,
    step: &StepId,
    effect: &AggregateId,
) -> Result<Option<RepeatedCall>, ProcessingError> {
    let is_reviewed = known.step(step).is_some_and(Step::is_reviewed);
    let is_retry = repeats::is_unreviewed_retry(known, step);
    for _ in 0..ATTEMPTS_MAX {
        let tracked = load(host, effect).await?;
        let now = host.now();
        let mut found = None;
        if !is_reviewed {
            found = find(
                host,
                known,
                tracked.state.calls(now).collect(),
                repeats::obstacle,
            )
            .await?;
        }
        if found.is_none() && is_retry {
            found = find(
                host,
                known,
                tracked.state.successors(now).collect(),
                repeats::successor_obstacle,
            )
            .await?
            .or_else(|| tracked.state.untracked_successor(now));
        }
        if found.is_some()
            || try_add(host, (effect, tracked), (known.id, step), Role::Successor).await?
        {
            return Ok(found);
        }
    }
    Err(conflicts(effect))
}

async fn find(
    host: &Host,
    known: &ExecutionState,
    calls: Vec<&GuardedCall>,
    obstacle: fn(&GuardedCall, &Execution) -> Option<RepeatedCall>,
) -> Result<Option<RepeatedCall>, ProcessingError> {
    for call in calls {
        if call.execution_id == known.id {
            continue;
        }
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
        if let Some(found) = obstacle(call, &execution) {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

async fn record(
    host: &Host,
    known: &ExecutionState,
    (step, role): (StepId, Role),
    catalogue: &Catalogue,
) -> Result<(), ProcessingError> {
    let Some(effect) = repeats::aggregate(known, &step, catalogue) else {
        return Ok(());
    };
    for _ in 0..ATTEMPTS_MAX {
        let tracked = load(host, &effect).await?;
        if try_add(host, (&effect, tracked), (known.id, &step), role).await? {
            return Ok(());
        }
    }
    Err(conflicts(&effect))
}

/// Returns `false` if another driver has written first.
async fn try_add(
    host: &Host,
    (effect, mut tracked): (&AggregateId, Tracked<Repeats>),
    step: (ExecutionId, &StepId),
    role: Role,
) -> Result<bool, ProcessingError> {
    let now = tracked.decision_timestamp(host.now(), None);
    let Some(event) = tracked.state.add(step, role, now) else {
        return Ok(true);
    };
    let writer = Writer {
        host,
        aggregate: effect,
        cause: &Cause::default(),
        parent: Parent::Trace,
        now,
    };
    match tracked.append(&writer, event).await {
        Ok(_) => Ok(true),
        Err(WriteError::Conflict { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

fn conflicts(effect: &AggregateId) -> ProcessingError {
    ProcessingError::Transient(format!(
        "repeated conflicts with other writers of `{effect}`"
    ))
}

async fn load(host: &Host, effect: &AggregateId) -> Result<Tracked<Repeats>, ProcessingError> {
    let mut tracked = Tracked::unloaded(host);
    let loaded = tracked.catch_up(host, effect).await;
    loaded.map_err(|it| {
        ProcessingError::from(it).of_other_aggregate("restore the log from a backup")
    })?;
    Ok(tracked)
}
