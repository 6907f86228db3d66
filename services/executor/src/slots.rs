//! Enforces concurrency limits across executions and executors. See [`domain::slots`] for the rules.
//!
//! An execution joins a limit's queue by setting a timer, so the queue is the order of those timers on the broker.
//! An executor that finds a free slot reserves it for the first queued execution, and fires its timer.
//!
//! While a limit has a queue, it also has one timer of its own. That timer applies changes to the limit, frees the slots
//! of calls that got no response, and repairs what a crash, or a corrupt or halted execution, has left behind.

use compiler::compile::TIMEOUT_MS_DEFAULT;
use contracts::{
    concurrency::{CALLS_MAX, ConcurrencyLimit, SlotCall, SlotHolder},
    event::Service,
    ids::{ExecutionId, WorkspaceId},
    record::Cause,
    subject::AggregateId,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState},
    slots::{self, Release, Slots},
};
use host::{
    aggregate,
    aggregate_cache::AggregateCache,
    failpoint, incident,
    process::Host,
    processing_error::{ProcessingError, poison_on_panic},
    write::{WriteError, Writer},
};
use journal::{history::LoadError, timer::Timer};
use telemetry::trace::event_span::Parent;
use tokio::time::Instant;

/// The maximum number of limits cached between uses.
const CACHED_MAX: usize = 1024;

/// The maximum number of write conflicts with other executors, before the message is retried later.
const ATTEMPTS_MAX: u32 = 50;

/// The prefix of the key of a limit's timers, which is followed by the limit's skill or action.
const TIMER_PREFIX: &str = "slot:";

/// The delay of a queued execution's timer. Every timer needs one, but this one is meant to be fired early.
const QUEUE_TIMER_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// The interval of a limit's own timer.
const INSPECTION_INTERVAL_MS: u64 = 15_000;

/// The interval of the timer of [`Limit::backup`], and the number of executions that it wakes at once.
const BACKUP_INTERVAL_MS: u64 = 1000;
const BACKUP_WAKES_MAX: usize = 256;

/// A limit in a workspace.
pub struct Limit<'a> {
    pub workspace: &'a WorkspaceId,
    pub limit: ConcurrencyLimit,
}

impl<'a> Limit<'a> {
    /// Looks up the limit on `of`. A limit that has been removed lets its queue drain at the highest rate.
    pub fn current(workspace: &'a WorkspaceId, of: &str, catalogue: &Catalogue) -> Self {
        let policy = catalogue.active_policy(workspace);
        let max = policy.and_then(|it| it.bundle.concurrency.get(of).copied());
        let limit = ConcurrencyLimit {
            of: of.to_owned(),
            max: max.unwrap_or(CALLS_MAX),
        };
        Self { workspace, limit }
    }

    /// Returns the limit whose queue waits for the backup. It has no slots.
    pub fn backup(workspace: &'a WorkspaceId) -> Self {
        Self {
            workspace,
            limit: ConcurrencyLimit::backup(),
        }
    }

    /// Waits for the backup on behalf of the whole queue, and wakes the queue if its calls may be sent.
    async fn await_backup(
        &self,
        host: &Host,
        catalogue: &Catalogue,
    ) -> Result<(), ProcessingError> {
        let queue = self.queue(host, BACKUP_WAKES_MAX).await?;
        if queue.is_empty() {
            return Ok(());
        }
        if host.may_send_unrepeatable(self.workspace, catalogue).await {
            self.wake(host, queue).await?;
        }
        Ok(host.journal.arm(&self.inspection(host)).await?)
    }

    /// Adds an execution to the end of the queue, unless it is already queued.
    pub async fn enqueue(
        &self,
        host: &Host,
        execution: ExecutionId,
    ) -> Result<(), ProcessingError> {
        let queued = self.timer(host, self.execution(execution), QUEUE_TIMER_MS);
        for timer in [queued, self.inspection(host)] {
            let keep_existing = true;
            host.journal
                .arm(&Timer {
                    keep_existing,
                    ..timer
                })
                .await?;
        }
        Ok(())
    }

    async fn queue(&self, host: &Host, count: usize) -> Result<Vec<ExecutionId>, ProcessingError> {
        let key = self.timer_key();
        let first = host
            .journal
            .first_armed(Service::Executor, self.workspace, &key, count);
        Ok(first
            .await?
            .iter()
            .filter_map(AggregateId::execution_id)
            .collect())
    }

    /// Wakes executions, which also removes them from the queue.
    async fn wake(&self, host: &Host, executions: Vec<ExecutionId>) -> Result<(), ProcessingError> {
        for id in executions {
            host.journal
                .arm(&self.timer(host, self.execution(id), 0))
                .await?;
        }
        Ok(())
    }

    fn inspection(&self, host: &Host) -> Timer {
        let after_ms = if self.limit.is_backup() {
            BACKUP_INTERVAL_MS
        } else {
            INSPECTION_INTERVAL_MS
        };
        self.timer(host, self.aggregate(), after_ms)
    }

    fn aggregate(&self) -> AggregateId {
        AggregateId::slots(self.workspace.clone(), &self.limit.of)
    }

    fn execution(&self, id: ExecutionId) -> AggregateId {
        AggregateId::execution(self.workspace.clone(), id)
    }

    fn timer_key(&self) -> String {
        format!("{TIMER_PREFIX}{}", self.limit.of)
    }

    fn timer(&self, host: &Host, aggregate: AggregateId, after_ms: u64) -> Timer {
        Timer {
            service: Service::Executor,
            aggregate,
            key: self.timer_key(),
            version: 0,
            due: host.now().plus_ms(after_ms),
            after_ms,
            wake: None,
            keep_existing: false,
        }
    }
}

/// Returns the skill or action whose limit a timer belongs to.
pub fn limit_of_timer(key: &str) -> Option<&str> {
    key.strip_prefix(TIMER_PREFIX)
}

/// What to do with a limit's slots in one append.
pub struct Change<'a> {
    /// Selects the slots to release.
    pub release: &'a (dyn Fn(&SlotHolder) -> Option<Release> + Sync),
    /// The call that needs a slot.
    pub claim: Option<(ExecutionId, SlotCall)>,
    /// Whether to offer free slots to the queue even if this change releases none.
    pub serves_queue: bool,
}

/// This process's access to the slots of all limits.
pub struct SlotStore(AggregateCache<Slots>);

impl SlotStore {
    pub const fn new() -> Self {
        Self(AggregateCache::new(CACHED_MAX))
    }

    /// Applies a change. Queued executions get free slots before the claim does. Returns whether the claim succeeded.
    pub async fn apply(
        &self,
        host: &Host,
        of: &Limit<'_>,
        change: Change<'_>,
    ) -> Result<bool, ProcessingError> {
        let aggregate = of.aggregate();
        let limit = &of.limit;
        let mut tracked = self.0.lock(host, &aggregate).await;
        for _ in 0..ATTEMPTS_MAX {
            tracked
                .catch_up(host, &aggregate)
                .await
                .map_err(unreadable)?;
            let mut slots = tracked.state.clone();
            let now = tracked.decision_timestamp(host.now(), None);
            slots.release(change.release, now);
            let free = slots.free(limit);
            let queue = if free > 0 && (change.serves_queue || slots != tracked.state) {
                of.queue(host, free + slots.reserved().count()).await?
            } else {
                Vec::new()
            };
            let reserved = slots.reserve(limit, &queue, now);
            let claim = change.claim.as_ref();
            let is_claimed = claim.is_some_and(|(id, call)| slots.claim(limit, *id, call, now));
            if slots != tracked.state {
                let writer = Writer {
                    host,
                    aggregate: &aggregate,
                    cause: &Cause::default(),
                    parent: Parent::Trace,
                    now,
                };
                match tracked.append(&writer, slots.to_event(limit, now)).await {
                    Ok(_) => failpoint::reach("after-slots-stored"),
                    Err(WriteError::Conflict { .. }) => continue,
                    Err(error) => return Err(error.into()),
                }
            }
            of.wake(host, reserved).await?;
            return Ok(is_claimed);
        }
        let reason = format!(
            "repeated conflicts with other executors over the slots of `{}`",
            limit.of
        );
        Err(ProcessingError::Transient(reason))
    }

    /// Handles the timer of the limit on the skill or action `name`.
    pub async fn inspect(
        &self,
        host: &Host,
        workspace: &WorkspaceId,
        name: &str,
    ) -> Result<(), ProcessingError> {
        let repaired = poison_on_panic(self.repair(host, workspace, name)).await;
        if repaired.is_err() {
            // A postponed delivery loses its key, so it would not continue the inspection.
            let of = Limit::current(workspace, name, &Catalogue::empty());
            host.journal.arm(&of.inspection(host)).await?;
        }
        repaired
    }

    async fn repair(
        &self,
        host: &Host,
        workspace: &WorkspaceId,
        name: &str,
    ) -> Result<(), ProcessingError> {
        let catalogue = host.catalogue.catalogue_since(Instant::now()).await?;
        let of = Limit::current(workspace, name, &catalogue);
        if of.limit.is_backup() {
            return of.await_backup(host, &catalogue).await;
        }
        let mut abandoned = Vec::new();
        for holder in self.read(host, &of).await?.holders {
            // One holder's violated invariant must not stop the inspection, on which the whole queue depends.
            let execution = of.execution(holder.execution_id);
            let checking = overdue_release(host, &of, &holder, &catalogue);
            let release = match incident::guard(host, &execution, checking).await {
                Ok(release) => release?,
                Err(_) => Some(halted_release(host, &holder, None)),
            };
            if let Some(release) = release {
                abandoned.push((holder, release));
            }
        }
        let change = Change {
            release: &|holder| Some(abandoned.iter().find(|(it, _)| it == holder)?.1),
            claim: None,
            serves_queue: true,
        };
        self.apply(host, &of, change).await?;
        // The process that reserved a slot may have crashed before it woke the execution.
        let reserved: Vec<_> = self.read(host, &of).await?.reserved().collect();
        if !reserved.is_empty() || !of.queue(host, 1).await?.is_empty() {
            of.wake(host, reserved).await?;
            host.journal.arm(&of.inspection(host)).await?;
        }
        Ok(())
    }

    async fn read(&self, host: &Host, of: &Limit<'_>) -> Result<Slots, ProcessingError> {
        let aggregate = of.aggregate();
        let mut tracked = self.0.lock(host, &aggregate).await;
        tracked
            .catch_up(host, &aggregate)
            .await
            .map_err(unreadable)?;
        Ok(tracked.state.clone())
    }
}

/// Returns the release of a slot that its own execution should have released.
async fn overdue_release(
    host: &Host,
    of: &Limit<'_>,
    holder: &SlotHolder,
    catalogue: &Catalogue,
) -> Result<Option<Release>, ProcessingError> {
    let aggregate = of.execution(holder.execution_id);
    let execution = match aggregate::load_confirmed::<Execution>(host.journal.as_ref(), &aggregate)
        .await
    {
        Ok(execution) => execution,
        // A corrupt execution causes no further effects.
        Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_)) => {
            return Ok(Some(Release::Now));
        }
        Err(error @ (LoadError::Newer { .. } | LoadError::Unavailable(_))) => {
            return Err(error.into());
        }
    };
    let Some(state) = execution.valid_state() else {
        return Ok(Some(Release::Now));
    };
    if let Some(call) = &holder.call {
        if let Some(release) = slots::release_of(call, state, catalogue) {
            return Ok(Some(release));
        }
        // After a power failure, an execution can finish without ever reaching the version of its claim.
        if state.is_finished() {
            return Ok(Some(Release::Now));
        }
    }
    // Most slots are released within one interval, so only older ones are worth another read.
    let is_old = host.now().since_ms(holder.since) > INSPECTION_INTERVAL_MS;
    if is_old && holder.until.is_none() && incident::is_halted(host, &aggregate).await? {
        return Ok(Some(halted_release(host, holder, Some(state))));
    }
    Ok(None)
}

/// Returns the release of a slot whose execution has violated an invariant, and so may never release it. The tool may
/// still be working on a call, which therefore keeps its slot for one more timeout.
fn halted_release(host: &Host, holder: &SlotHolder, state: Option<&ExecutionState>) -> Release {
    let Some(call) = &holder.call else {
        return Release::Now;
    };
    let step = state.and_then(|state| state.compiled()?.plan.step(&call.step_id));
    let timeout_ms = step.map_or(0, |step| step.timeout_ms);
    Release::At(host.now().plus_ms(timeout_ms.max(TIMEOUT_MS_DEFAULT)))
}

fn unreadable(error: LoadError) -> ProcessingError {
    let remedy = "restore the log from a backup, or remove the concurrency limit";
    ProcessingError::from(error).of_other_aggregate(remedy)
}
