//! The executor runs the steps of verified plans. Each effect has its own idempotency key, and its start event is
//! stored in the log before the effect begins.
//!
//! Decisions are made in `domain::execution`. This crate determines which process drives an execution, which one
//! may dispatch an attempt, and when a delivered event or timer (a `Wake`) is acknowledged: see "Driving an
//! execution" in `shared/docs/internals/architecture.md`.
//!
//! * [`fleet`]: one driver per active execution, with a limit on their number
//! * [`driver`]: drives one execution until it is idle
//! * [`held`], [`calls`]: the driver's unacknowledged deliveries and its in-flight attempts
//! * [`lifting`]: resumes executions when a hold is lifted
//! * [`voters`]: wakes executions whose votes may have lapsed
//! * [`connections`]: wakes executions that wait for a user's account, and deletes revoked credentials
//! * [`slots`]: enforces concurrency limits
//! * [`turns`]: pauses that let other processes write
//! * [`dispatch`]: one attempt, from its stored start event to its outcome

mod call_attributes;
mod calls;
mod connections;
mod dispatch;
mod driver;
mod fleet;
mod held;
mod lifting;
mod slots;
mod turns;
mod voters;

use std::sync::Arc;

use contracts::event::Service;
use edge::{config::Config, serve::Work};
use host::process::Host;
use journal::delivery::{ConsumerSpec, Purpose};

/// Starts the executor.
#[expect(clippy::unused_async, reason = "all services share this signature")]
pub async fn start(host: Arc<Host>, _config: Config) -> anyhow::Result<Work> {
    let specs = [
        ConsumerSpec::of(Service::Executor, Purpose::Drive),
        ConsumerSpec::of(Service::Executor, Purpose::OnDemand),
        ConsumerSpec::of(Service::Executor, Purpose::Steps),
        ConsumerSpec::of(Service::Executor, Purpose::Control),
        ConsumerSpec::timers(Service::Executor),
    ];
    let task = tokio::spawn(async move {
        fleet::run(host, specs).await?;
        Ok(())
    });
    Ok(Work {
        routes: axum::Router::new(),
        task,
    })
}
