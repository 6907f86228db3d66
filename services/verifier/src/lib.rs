//! The verifier, which issues verdicts on plans and steps, and decides skill installations and policy activations.
//!
//! Decisions are made in `policy::verifier`, which replay also uses. This crate determines which messages trigger
//! the verifier, and reads and stores budgets (`budgets`) and tasks (`tasks`).

mod budgets;
mod tasks;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use contracts::{
    event::{Event, Service},
    subject::AggregateKind,
    time::Timestamp,
};
use domain::{catalogue::Catalogue, execution::Execution, policy::Policy, skill::Skill};
use edge::{config::Config, serve::Work};
use host::{
    aggregate::Aggregate,
    aggregate_cache::AggregateCache,
    engine::{self, MessageHandler},
    process::Host,
    processing_error::ProcessingError,
    tracked::Tracked,
    wake::Wake,
};
use journal::delivery::{ConsumerSpec, Purpose};
use policy::verifier::PolicyEvaluator;
use tokio::time::Instant;

use crate::tasks::TaskEvaluator;

/// The version from which an execution's state is cached between messages, and the number of executions in that
/// cache. A `forEach` step proposes each of its items separately, so reloading the history for each item would take
/// quadratic time.
const CACHE_FROM_VERSION: u64 = 16;
const CACHED_EXECUTIONS_MAX: usize = 2;

/// Longer histories, such as those of batches, have a separate cache, so that short executions cannot evict them. They
/// can use tens of megabytes each, so they are dropped when idle.
const LONG_FROM_VERSION: u64 = 256;
const LONG_EXECUTIONS_MAX: usize = 32;
const LONG_IDLE_MAX: Duration = Duration::from_mins(1);

/// The number of skills, and of policies, whose state is cached. Each edit of a project extends their histories.
const EDITED_MAX: usize = 4;

/// Starts the verifier.
pub async fn start(host: Arc<Host>, _config: Config) -> anyhow::Result<Work> {
    let policy_evaluator = PolicyEvaluator::with_failure_callback(|hash| {
        tracing::error!(%hash, "failed to load the active policy bundle: denying everything");
    });
    start_with(host, Arc::new(policy_evaluator)).await
}

/// Starts the verifier with a `PolicyEvaluator` that may already have loaded bundles.
#[expect(clippy::unused_async, reason = "all services share this signature")]
pub async fn start_with(
    host: Arc<Host>,
    policy_evaluator: Arc<PolicyEvaluator>,
) -> anyhow::Result<Work> {
    let specs = vec![
        ConsumerSpec::of(Service::Verifier, Purpose::Drive),
        ConsumerSpec::of(Service::Verifier, Purpose::OnDemand),
        ConsumerSpec::of(Service::Verifier, Purpose::Steps),
        ConsumerSpec::of(Service::Verifier, Purpose::Control),
        // The verifier sets no timers for its own decisions. It consumes timers only because messages that need a
        // newer binary are postponed and redelivered as timers.
        ConsumerSpec::timers(Service::Verifier),
    ];
    anyhow::ensure!(
        host.journal.stores_budgets(),
        "the log was created by an earlier release and cannot store budgets and tasks: run `controlplane install`"
    );
    let verifier = Arc::new(Verifier {
        task_evaluator: TaskEvaluator::new(Arc::clone(&policy_evaluator)),
        evaluator: policy_evaluator,
        executions: AggregateCache::new(CACHED_EXECUTIONS_MAX),
        long_executions: AggregateCache::new(LONG_EXECUTIONS_MAX),
        skills: AggregateCache::new(EDITED_MAX),
        policies: AggregateCache::new(EDITED_MAX),
    });
    let task = tokio::spawn(async move {
        engine::run(host, specs, verifier).await?;
        Ok(())
    });
    Ok(Work {
        routes: axum::Router::new(),
        task,
    })
}

struct Verifier {
    evaluator: Arc<PolicyEvaluator>,
    task_evaluator: TaskEvaluator,
    executions: AggregateCache<Execution>,
    long_executions: AggregateCache<Execution>,
    skills: AggregateCache<Skill>,
    policies: AggregateCache<Policy>,
}

/// Like [`engine::settle`], without loading a long history again for each of its events.
async fn settle_cached<A: Aggregate + Sync>(
    host: &Host,
    wake: &Wake,
    received: Instant,
    cache: &AggregateCache<A>,
    decide: impl Fn(&A, &Catalogue, Timestamp) -> Vec<Event> + Send + Sync,
) -> Result<(), ProcessingError> {
    let timers = |_: &A| Vec::new();
    if wake.event.is_none() || wake.version < CACHE_FROM_VERSION {
        return engine::settle(host, wake, received, decide, timers).await;
    }
    let mut tracked = cache.lock(host, &wake.aggregate).await;
    engine::settle_with(
        host,
        wake,
        received,
        &mut tracked,
        &engine::PureDecider(decide),
        timers,
    )
    .await
}

#[async_trait]
impl MessageHandler for Verifier {
    async fn handle(
        &self,
        host: &Host,
        wake: Wake,
        received: Instant,
    ) -> Result<(), ProcessingError> {
        let policy_evaluator = &self.evaluator;
        let workspace = wake.aggregate.workspace();
        match wake.aggregate.kind() {
            AggregateKind::Execution => {
                let timers = |_: &Execution| Vec::new();
                self.long_executions.evict_idle(LONG_IDLE_MAX);
                let (mut own, mut shared);
                let tracked = if wake.event.is_some() && wake.version >= CACHE_FROM_VERSION {
                    let cache = if wake.version >= LONG_FROM_VERSION {
                        &self.long_executions
                    } else {
                        &self.executions
                    };
                    shared = cache.lock(host, &wake.aggregate).await;
                    &mut *shared
                } else {
                    own = Tracked::unloaded(host);
                    &mut own
                };
                engine::settle_with(host, &wake, received, tracked, &self.task_evaluator, timers)
                    .await
            }
            AggregateKind::Skill => {
                let decide = |state: &Skill, catalogue: &_, now| {
                    policy_evaluator.decide_installation(workspace, state, catalogue, now)
                };
                settle_cached(host, &wake, received, &self.skills, decide).await
            }
            AggregateKind::Policy => {
                let decide =
                    |state: &Policy, _: &_, now| policy_evaluator.decide_activations(state, now);
                settle_cached(host, &wake, received, &self.policies, decide).await
            }
            AggregateKind::Incident
            | AggregateKind::Budget
            | AggregateKind::Task
            | AggregateKind::Hold
            | AggregateKind::Schedule
            | AggregateKind::Principal => Err(ProcessingError::Poison {
                code: "POISON_MESSAGE",
                cause: format!(
                    "the verifier does not handle messages for `{}`",
                    wake.aggregate
                ),
            }),
        }
    }
}
