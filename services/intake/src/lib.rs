//! Intake converts external requests to events, or rejects them with an error code.
//!
//! Decisions are made in `domain::execution::intake`, `domain::skill` and `domain::policy`. This crate authorizes
//! requests, selects the state that they are decided against, and builds the responses. A response is sent only
//! after its events are stored, and a request is rejected only on confirmed state.
//!
//! By design, intake serves no queries (the projector does) and calls no other services. If another service
//! produces the result, intake appends the request and watches the aggregate until the outcome is stored.
//!
//! * [`api`]: converts HTTP requests to commands
//! * [`state`]: the state that all commands share; [`repetitions`]: its cache of repeated requests
//! * [`call`], [`command_response`]: the request context and the response of a command
//! * [`quota`]: backlog and rate quotas for workspaces and principals
//! * `size`: which parts of a request may be large
//! * [`commit`]: loads, decides and appends, retrying after a conflict
//! * [`history`]: the events of one aggregate and their folded state
//! * [`queue`]: serializes requests for the same aggregate
//! * [`outcome`]: waits for events that another service will append
//! * [`event`], [`cloud_event`]: intents sent as `CloudEvents`; [`inbox`]: those queued on the broker
//! * [`intent`], [`plan`], [`execution`], [`run`], [`resolve`], [`correct`], [`message`], [`many`], [`step`],
//!   [`skill`], [`policy`], [`incident`], [`notice`], [`hold`], [`schedule`], [`principal`], [`task`],
//!   [`connection`], [`workspace`]: the commands
//! * [`caller_step`]: authorizes the calls that run in their caller
//! * [`slack`]: votes from the buttons of Slack messages
//! * [`restriction`]: waits for the backup of revocations, holds and similar commands
//! * [`error_response`]: converts rejections and failures to responses

mod api;
mod backup;
mod call;
mod caller_step;
pub mod cloud_event;
mod command_response;
mod commit;
mod connection;
mod correct;
mod erasure;
mod error_response;
mod event;
mod execution;
mod history;
mod hold;
mod inbox;
mod incident;
mod intent;
mod many;
mod masked;
mod message;
mod notice;
mod outcome;
mod plan;
mod policy;
mod principal;
mod queue;
mod quota;
mod repeat;
mod repetitions;
mod resolve;
mod restriction;
mod retention;
mod run;
mod schedule;
mod size;
mod skill;
mod slack;
mod state;
mod step;
mod task;
mod workspace;

use std::{sync::Arc, time::Duration};

use axum::Router;
use contracts::{event::Service, registry::Kind};
use edge::{
    config::{self, Config},
    http::{
        admission::{Authenticator, Limits},
        instrumentation::instrument_routes,
    },
    micro,
    serve::Work,
};
use host::process::Host;

use crate::{quota::Quotas, slack::SlackFile, state::Intake};

pub use self::slack::check_file as check_slack_file;

/// How long a command waits for a result from another service before reporting it as pending.
pub const OUTCOME_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts intake.
pub async fn start(host: Arc<Host>, config: Config) -> anyhow::Result<Work> {
    let principals = config.principals()?.with_log(Arc::clone(&host)).await;
    let authenticator =
        Authenticator::new(principals, Limits::default(), Arc::clone(&host.ambient));
    let intake = Intake::new(
        Arc::clone(&host),
        Arc::clone(&authenticator),
        OUTCOME_TIMEOUT,
        Quotas::load(config.queued_max, config::quotas_file())?,
    );
    let slack_file = config::slack_file().map(SlackFile::load);
    let slack_file = slack_file.transpose()?.map(Arc::new);
    let slack = slack::routes(&intake, slack_file.clone());
    let reports = report(Arc::clone(&intake), slack_file);
    let others = slack.merge(principal::invitation::routes(&intake));
    let routes = instrument_routes(api::routes(Arc::clone(&intake)).merge(others), &host);
    let options = config.api_options(Service::Intake);
    let requests = micro::run(
        options.clone(),
        host,
        authenticator,
        routes.clone(),
        Kind::Command,
    );
    Ok(Work {
        routes,
        task: tokio::spawn(async move {
            let schedules = schedule::runs::submit_all(Arc::clone(&intake));
            let principals = principal::file::record_changes(Arc::clone(&intake));
            let inbox = inbox::run(options, Arc::clone(&intake));
            let usage = async {
                tokio::join!(quota::sharing::run(&intake.host, &intake.quotas), reports);
                Ok(())
            };
            tokio::try_join!(requests, inbox, schedules, principals, usage)?;
            Ok(())
        }),
    })
}

/// Reports this replica until it stops.
async fn report(intake: Arc<Intake>, slack_file: Option<Arc<SlackFile>>) {
    let principals = intake.authenticator.principals();
    let status = || {
        intake.quotas.check_file();
        if let Some(file) = &slack_file {
            file.settings();
        }
        let mut status = edge::replica::describe(Service::Intake.as_str(), principals.seal());
        status.principals_file = Some(principals.check_files());
        status.settings = Some(edge::replica::settings(&[
            config::names::IDENTITY_PROVIDERS_FILE,
            config::names::QUOTAS_FILE,
            config::names::SLACK_FILE,
            config::names::CONSOLE_URL,
        ]));
        status
    };
    edge::replica::report(Arc::clone(&intake.host), status).await;
}

/// Returns the HTTP routes for commands.
pub fn routes(
    host: Arc<Host>,
    authenticator: Arc<Authenticator>,
    outcome_timeout: Duration,
    waiting_max: u64,
) -> Router {
    with_schedules(host, authenticator, outcome_timeout, waiting_max).0
}

/// Returns the HTTP routes for commands, and the task that submits scheduled intents.
pub fn with_schedules(
    host: Arc<Host>,
    authenticator: Arc<Authenticator>,
    outcome_timeout: Duration,
    waiting_max: u64,
) -> (Router, impl Future<Output = anyhow::Result<()>> + Send) {
    let quotas = Quotas::new(waiting_max);
    let intake = Intake::new(host, authenticator, outcome_timeout, quotas);
    (
        instrument_routes(api::routes(Arc::clone(&intake)), &intake.host),
        schedule::runs::submit_all(intake),
    )
}
