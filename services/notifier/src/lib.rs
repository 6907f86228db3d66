//! The notifier, which sends notifications about pending approvals and failures.
//!
//! It consumes events and makes no decisions, so executions behave the same without it. It sets a separate timer
//! for each event and destination, and sends the message when the timer fires. A failing destination therefore
//! delays only its own messages, and no message is lost if a process crashes.
//!
//! * [`outbox`]: converts events to timers and responds to requests
//! * [`delivery`]: sends and retries due messages
//! * [`queued_message`]: the timer key of a message
//! * [`notice`]: message content; [`card`]: the approval details that only a Slack app receives
//! * [`sources`]: what a message is built from; [`text`]: truncation and escaping
//! * [`lists`]: one message for all steps of a `forEach` list
//! * [`send`]: webhook, Slack and email transports
//! * [`destinations`]: the operator's destinations file, with its [`signing_keys`]; [`health`]: destination health and backoff
//! * [`available`]: the destinations of that file and of a project together
//! * [`slack_updates`]: keeps Slack messages current
//! * [`report`]: records destination status as events

pub mod available;
mod card;
mod delivery;
pub mod destinations;
mod health;
mod lists;
pub mod notice;
mod outbox;
mod queued_message;
mod report;
mod secrets;
mod send;
mod signing_keys;
mod slack_updates;
mod sources;
mod text;

use std::sync::Arc;

use contracts::event::Service;
use contracts::operations::health::ReplicaStatus;
use edge::{
    config::{Config, names},
    serve::Work,
};
use host::{engine, process::Host};
use journal::delivery::{ConsumerSpec, Purpose};

use crate::{
    available::{Definitions, ProjectCopy},
    destinations::Destinations,
    notice::Console,
    outbox::Outbox,
};

/// Starts a notifier that has only the operator's destinations.
#[expect(clippy::unused_async, reason = "all services share this signature")]
pub async fn start(host: Arc<Host>, config: Config) -> anyhow::Result<Work> {
    if config.project.is_some() {
        tracing::warn!("this program ignores the project: run `controlplane service notifier`");
    }
    start_with(host, &config, None)
}

pub fn start_with(
    host: Arc<Host>,
    config: &Config,
    project: Option<Arc<dyn ProjectCopy>>,
) -> anyhow::Result<Work> {
    let path = config.notices_file.as_deref();
    let file = match project {
        Some(_) => Destinations::open_optional(path)?,
        None => Destinations::open(path)?,
    };
    if project.is_none() && file.current().is_empty() {
        tracing::warn!(
            "no notifications will be sent: set `{}` to a file with at least one destination, or set `{}` and `{}`",
            names::NOTICES_FILE,
            names::PROJECT,
            names::WORKSPACE
        );
    }
    let console = config
        .console_url
        .as_deref()
        .map(Console::parse)
        .transpose()?;
    let has_project = project.is_some();
    let outbox = Arc::new(Outbox::new(Definitions { file, project }, console));
    let reports = report(Arc::clone(&host), Arc::clone(&outbox), has_project);
    let specs = vec![
        ConsumerSpec::of(Service::Notifier, Purpose::Drive),
        ConsumerSpec::of(Service::Notifier, Purpose::OnDemand),
        ConsumerSpec::of(Service::Notifier, Purpose::Control),
        ConsumerSpec::timers(Service::Notifier),
    ];
    let task = tokio::spawn(async move {
        tokio::try_join!(
            async { Ok(engine::run(host, specs, outbox).await?) },
            reports
        )?;
        Ok(())
    });
    Ok(Work {
        routes: axum::Router::new(),
        task,
    })
}

/// Reloads the operator's file when it changes, and reports this replica unless its copy of a project does.
async fn report(host: Arc<Host>, outbox: Arc<Outbox>, has_project: bool) -> anyhow::Result<()> {
    let status = || {
        outbox.destinations.file.current();
        describe_replica()
    };
    if !has_project {
        edge::replica::report(host, status).await;
    }
    Ok(())
}

/// Returns what every notifier reports about itself.
pub fn describe_replica() -> ReplicaStatus {
    ReplicaStatus {
        settings: Some(edge::replica::settings(&[
            names::NOTICES_FILE,
            names::CONSOLE_URL,
        ])),
        ..edge::replica::describe(Service::Notifier.as_str(), None)
    }
}
