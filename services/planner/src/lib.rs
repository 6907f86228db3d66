//! The planner, which compiles an intent or a submitted draft into a plan.
//!
//! Decisions are made in `domain::execution::planning`. This crate determines which messages the planner consumes
//! and which timers it sets.

use std::sync::Arc;

use async_trait::async_trait;
use contracts::event::Service;
use domain::execution::{Execution, planning, waits};
use edge::{config::Config, serve::Work};
use host::{
    engine::{self, MessageHandler},
    process::Host,
    processing_error::ProcessingError,
    wake::Wake,
};
use journal::{
    delivery::{ConsumerSpec, Purpose},
    timer::Timer,
};
use tokio::time::Instant;

/// Starts the planner.
#[expect(clippy::unused_async, reason = "all services share this signature")]
pub async fn start(host: Arc<Host>, _config: Config) -> anyhow::Result<Work> {
    let specs = vec![
        ConsumerSpec::of(Service::Planner, Purpose::Drive),
        ConsumerSpec::of(Service::Planner, Purpose::OnDemand),
        ConsumerSpec::timers(Service::Planner),
    ];
    let task = tokio::spawn(async move {
        engine::run(host, specs, Arc::new(Planner)).await?;
        Ok(())
    });
    Ok(Work {
        routes: axum::Router::new(),
        task,
    })
}

struct Planner;

#[async_trait]
impl MessageHandler for Planner {
    async fn handle(
        &self,
        host: &Host,
        wake: Wake,
        received: Instant,
    ) -> Result<(), ProcessingError> {
        let timers = |state: &Execution| timers(&wake, state);
        engine::settle::<Execution, _, _>(host, &wake, received, planning::decide, timers).await
    }
}

/// Returns the planner's own timers and the executor's timer for the intent's deadline. The planner sets that one
/// because it is the first service to see the intent.
fn timers(wake: &Wake, state: &Execution) -> Vec<Timer> {
    let timer = |service, wait: waits::Wait| Timer {
        service,
        aggregate: wake.aggregate.clone(),
        key: wait.kind.key(),
        version: state.version(),
        due: wait.due,
        after_ms: 0,
        wake: None,
        keep_existing: false,
    };
    let own = waits::planner_timers(state)
        .into_iter()
        .map(|wait| timer(Service::Planner, wait));
    let deadline = waits::deadline(state).map(|wait| timer(Service::Executor, wait));
    own.chain(deadline).collect()
}
