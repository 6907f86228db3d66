//! Reports to each publisher of `CloudEvents` what has become of them.
//!
//! The projection records the events after which an outcome is due. Once a publisher fetches from its consumer, those
//! outcomes are derived from the log and added to the [outbox](journal::outbox). Until then, they cost the broker nothing.
//! Every replica does this, and the broker drops the duplicates.
//!
//! * `due`: when an outcome is due; `event`: what it contains
//! * `consumers`: gives each principal a consumer; `writer`: adds the outcomes of one publisher

mod consumers;
mod due;
mod event;
mod writer;

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use contracts::principal::PrincipalSource;
use domain::principal::directory::Entry;
use journal::{
    format_error_chain,
    jetstream::{ConnectOptions, Outbox},
};
use tokio::{task::JoinSet, time::sleep};

pub use self::due::{Stage, due_to};
use crate::query_context::Api;

/// The delay after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Runs until shutdown. Without `options`, principals have no broker users, and this does nothing.
pub async fn run(api: &Arc<Api>, options: Option<ConnectOptions>) {
    if let Some(options) = options {
        let serving = Box::pin(serve(api, &options));
        api.host.shutdown.run_until_cancelled(serving).await;
    }
}

async fn serve(api: &Arc<Api>, options: &ConnectOptions) -> Infallible {
    let outbox = loop {
        match Outbox::connect(options).await {
            Ok(outbox) => break outbox,
            Err(error) => {
                let reason = format_error_chain(&error);
                tracing::warn!(reason, "cannot connect to the outbox, will retry");
                sleep(RETRY_AFTER).await;
            }
        }
    };
    let mut served = BTreeSet::new();
    let mut tasks = JoinSet::new();
    loop {
        let catalogue = api.host.catalogue.unconfirmed();
        let directory = catalogue.principals();
        for workspace in directory.workspaces() {
            let mut principals = directory.in_workspace(workspace);
            if !served.contains(workspace) && principals.any(|(_, it)| has_broker_user(it)) {
                served.insert(workspace.clone());
                let api = Arc::clone(api);
                tasks.spawn(consumers::serve(api, outbox.clone(), workspace.clone()));
            }
        }
        api.read_position.past_catalogue(catalogue.sequence()).await;
    }
}

/// The broker's users are generated from the principals file.
pub fn has_broker_user(entry: &Entry) -> bool {
    let account = entry.history.active();
    account.is_some_and(|it| it.source == PrincipalSource::File)
}
