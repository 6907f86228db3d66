//! Erases requested targets as soon as they have no obstacle. Each workspace with pending targets has its own worker,
//! which waits neither for other workspaces nor for expired data.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    convert::Infallible,
    future::pending,
    time::Duration,
};

use contracts::{erasure::Target, ids::WorkspaceId, position::StreamId};
use erasure::assessment::has_lapsed;
use futures::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, sleep};

use super::{
    blocked::Wait,
    context::{Context, RETRY_AFTER},
    hiding::hide_next,
    report::Report,
    status::Delay,
};

/// After a pass that erased nothing, a worker rests for this multiple of the pass's duration, within the limits below.
/// That bounds the cost of blocked targets in a busy log, and still erases them within a minute.
const REST_FACTOR: u32 = 20;
const REST_MIN: Duration = Duration::from_secs(1);
const REST_MAX: Duration = Duration::from_secs(25);

struct Worker<'a> {
    context: &'a Context<'a>,
    workspace: WorkspaceId,
    /// The pending targets, each with whether a valid request for it includes unresolved outcomes.
    requested: BTreeMap<Target, bool>,
    /// The read model's catalog sequence before `requested` was loaded.
    loaded_after: u64,
    /// The catalog sequence of the last event of the workspace's erasures.
    sequence: u64,
    /// The pending targets that have been assessed, each with the time of that assessment.
    waits: BTreeMap<Target, (Wait, Instant)>,
    /// The last reported failure, which is not reported again.
    failure: Option<String>,
}

enum Pass {
    /// More may be erasable at once.
    Continue,
    Blocked,
}

pub(super) async fn serve(context: &Context<'_>) -> Infallible {
    if context.status.is_timing_explicit || context.signer.is_none() {
        return pending().await;
    }
    let mut states = context.workspaces.subscribe();
    let mut active = BTreeSet::new();
    let mut workers = FuturesUnordered::new();
    loop {
        for (workspace, state) in states.borrow_and_update().iter() {
            if state.retention.requests.pending().next().is_some()
                && active.insert(workspace.clone())
            {
                let worker = Worker {
                    context,
                    workspace: workspace.clone(),
                    requested: BTreeMap::new(),
                    loaded_after: 0,
                    sequence: 0,
                    waits: BTreeMap::new(),
                    failure: None,
                };
                workers.push(worker.run().boxed());
            }
        }
        tokio::select! {
            Some(workspace) = workers.next() => {
                active.remove(&workspace);
            }
            _ = states.changed() => {}
        }
    }
}

impl Worker<'_> {
    /// Returns the workspace once it has no pending targets.
    async fn run(mut self) -> WorkspaceId {
        let context = self.context;
        let mut has_changed = true;
        loop {
            let started = Instant::now();
            let seen = context.positions.borrow().clone();
            let is_stale = has_changed || seen.get(StreamId::Catalogue) > self.loaded_after;
            let report = Report::default();
            let pass = self.pass(is_stale, &report).await;
            self.publish(&report, pass.as_ref().err());
            has_changed = true;
            match pass {
                Err(_) => sleep(RETRY_AFTER).await,
                Ok(Pass::Continue) => {}
                Ok(Pass::Blocked) if self.requested.is_empty() => return self.workspace,
                Ok(Pass::Blocked) => {
                    let rest = (started.elapsed() * REST_FACTOR).clamp(REST_MIN, REST_MAX);
                    let until = self.waits.values().filter_map(|it| it.0.until).min();
                    let may_be_over = async {
                        sleep(rest).await;
                        tokio::select! {
                            () = context.until_read_model(|it| !seen.covers(it)) => {}
                            () = context.until(until) => {}
                        }
                    };
                    tokio::select! {
                        () = may_be_over => has_changed = false,
                        () = self.until_changed() => {}
                    }
                }
            }
        }
    }

    async fn pass(&mut self, is_stale: bool, report: &Report) -> anyhow::Result<Pass> {
        if is_stale {
            self.load().await?;
        }
        let mut queue = VecDeque::new();
        let mut repeated = Vec::new();
        for target in self.requested.keys() {
            match self.waits.get(target) {
                None => queue.push_back(*target),
                Some((wait, assessed_at)) => {
                    if wait.is_over(self.context, &self.workspace).await? {
                        repeated.push((*assessed_at, *target));
                    }
                }
            }
        }
        // New targets come first, and the others take turns, so that slow or failing ones cannot starve the rest.
        repeated.sort_unstable();
        queue.extend(repeated.into_iter().map(|it| it.1));
        if queue.is_empty() {
            return Ok(Pass::Blocked);
        }
        let remainder = hide_next(self.context, &self.workspace, &mut queue, report).await?;
        for (target, wait) in remainder.waits {
            self.waits.insert(target, (wait, Instant::now()));
        }
        if let Some(error) = &remainder.failure {
            self.add_failure(report, error);
        }
        if remainder.had_erasable || !queue.is_empty() {
            Ok(Pass::Continue)
        } else {
            Ok(Pass::Blocked)
        }
    }

    async fn load(&mut self) -> anyhow::Result<()> {
        let context = self.context;
        self.loaded_after = context.positions.borrow().get(StreamId::Catalogue);
        let state = context.workspaces.load(&self.workspace).await?;
        let catalogue = context
            .host
            .catalogue
            .catalogue_since(Instant::now())
            .await?;
        let mut requested = BTreeMap::new();
        for (target, request) in state.retention.requests.pending() {
            *requested.entry(target).or_insert(false) |=
                request.include_unresolved && !has_lapsed(&catalogue, &self.workspace, request);
        }
        self.waits
            .retain(|target, _| requested.get(target) == self.requested.get(target));
        self.requested = requested;
        self.sequence = state.sequence;
        Ok(())
    }

    /// Waits for a new event in the workspace's erasures.
    async fn until_changed(&self) {
        let mut states = self.context.workspaces.subscribe();
        // The sender outlives this function.
        let _ = states
            .wait_for(|all| {
                all.get(&self.workspace)
                    .is_some_and(|it| it.sequence > self.sequence)
            })
            .await;
    }

    fn publish(&mut self, report: &Report, error: Option<&anyhow::Error>) {
        let delay = if let Some(error) = error {
            self.add_failure(report, error);
            Some(Delay::of(error))
        } else {
            self.waits.values().find_map(|it| it.0.delay)
        };
        if delay.is_none() {
            self.failure = None;
        }
        self.context.status.requests.set(&self.workspace, delay);
        if report.has_erased() || report.has_failed() {
            report.publish(self.context.prints_reports);
        }
    }

    fn add_failure(&mut self, report: &Report, error: &anyhow::Error) {
        let reason = format!("in `{}`: {error:#}", self.workspace);
        if self.failure.as_ref() != Some(&reason) {
            self.failure = Some(reason.clone());
            report.add_failure(reason);
        }
    }
}
