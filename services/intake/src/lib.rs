//! Intake turns requests from outside into events, or refuses them with a code.
//!
//! The decisions are made in `domain::execution::intake`, `domain::skill` and `domain::policy`.
//! This crate determines who may ask, on which fold a request is decided, and how it is answered.
//! Nothing is answered before it is stored, and nothing is refused on a fold that was not
//! confirmed.
//!
//! Deliberately absent: queries, which the projector serves, and calls to other services. If
//! another service gives the answer, intake appends the request and follows the aggregate until the
//! outcome is stored.
//!
//! * [`api`]: turns HTTP requests into commands
//! * [`call`], [`answer`]: what a command is given, and how it is answered
//! * [`backlog`]: limits how many executions may wait to be begun
//! * `size`: which parts of a request may be large
//! * [`commit`]: loads, decides and appends, and decides again after a conflict
//! * [`history`]: the events of one aggregate, with their fold
//! * [`queue`]: lets requests for one aggregate wait for each other
//! * [`outcome`]: waits for events that another service will append
//! * [`event`], [`cloud_event`]: intents that come as `CloudEvents`; [`inbox`]: those that wait
//!   on the broker until they are taken
//! * [`intent`], [`plan`], [`execution`], [`run`], [`resolve`], [`correct`], [`message`], [`many`],
//!   [`step`], [`skill`], [`policy`], [`incident`], [`notice`], [`hold`], [`schedule`]: the commands
//! * [`refusal`]: turns rejections and failures into answers

mod answer;
mod api;
mod backlog;
mod call;
pub mod cloud_event;
mod commit;
mod correct;
mod event;
mod execution;
mod history;
mod hold;
mod inbox;
mod incident;
mod intent;
mod many;
mod message;
mod notice;
mod outcome;
mod plan;
mod policy;
mod queue;
mod refusal;
mod repeat;
mod resolve;
mod run;
mod schedule;
mod size;
mod skill;
mod step;

use std::{sync::Arc, time::Duration};

use axum::Router;
use contracts::{event::Service, registry::Kind};
use edge::{
    config::Config,
    http::{
        door::{Door, Limits},
        seen::seen,
    },
    micro,
    principals::Principals,
    serve::Work,
};
use host::process::Host;
use tokio::sync::Semaphore;

use self::{backlog::Backlog, queue::Queue};

/// The longest time that a command waits for another service's outcome before it says that it is
/// pending.
pub const OUTCOME_WITHIN: Duration = Duration::from_secs(10);

/// Number of outcomes that are awaited at once, because each needs a consumer on the broker.
/// Further requests wait for a free place, but no longer than for an outcome.
const WAITS_MAX: usize = 256;

/// Starts intake.
#[expect(clippy::unused_async, reason = "the signature that every service has")]
pub async fn start(host: Arc<Host>, config: Config) -> anyhow::Result<Work> {
    let principals = Principals::configured(&config)?;
    let door = Door::new(principals, Limits::default(), Arc::clone(&host.ambient));
    let backlog = Backlog::new(config.waiting_max);
    let intake = Intake::new(
        Arc::clone(&host),
        Arc::clone(&door),
        OUTCOME_WITHIN,
        backlog,
    );
    let routes = served(&intake);
    let options = config.api_options(Service::Intake);
    let requests = micro::run(options.clone(), host, door, routes.clone(), Kind::Command);
    Ok(Work {
        routes,
        task: tokio::spawn(async move {
            let schedules = schedule::runs::submit_all(Arc::clone(&intake));
            tokio::try_join!(requests, inbox::run(options, intake), schedules)?;
            Ok(())
        }),
    })
}

/// The commands over HTTP.
pub fn routes(
    host: Arc<Host>,
    door: Arc<Door>,
    outcome_within: Duration,
    waiting_max: u64,
) -> Router {
    with_schedules(host, door, outcome_within, waiting_max).0
}

/// The commands over HTTP, and the work that submits what is scheduled.
pub fn with_schedules(
    host: Arc<Host>,
    door: Arc<Door>,
    outcome_within: Duration,
    waiting_max: u64,
) -> (Router, impl Future<Output = anyhow::Result<()>> + Send) {
    let backlog = Backlog::new(waiting_max);
    let intake = Intake::new(host, door, outcome_within, backlog);
    (served(&intake), schedule::runs::submit_all(intake))
}

fn served(intake: &Arc<Intake>) -> Router {
    seen(api::routes(Arc::clone(intake)), &intake.host)
}

/// The state that all commands share.
struct Intake {
    host: Arc<Host>,
    door: Arc<Door>,
    outcome_within: Duration,
    waits: Semaphore,
    backlog: Backlog,
    queue: Queue,
    repetitions: repeat::Repetitions,
}

impl Intake {
    fn new(
        host: Arc<Host>,
        door: Arc<Door>,
        outcome_within: Duration,
        backlog: Backlog,
    ) -> Arc<Self> {
        Arc::new(Self {
            backlog,
            queue: Queue::default(),
            repetitions: repeat::Repetitions::default(),
            host,
            door,
            outcome_within,
            waits: Semaphore::new(WAITS_MAX),
        })
    }
}
