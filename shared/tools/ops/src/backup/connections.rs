//! Ends all users' connections in a restored control plane, because any of them may have been revoked since the backup.

use client::failure::Failure;
use contracts::{event::Service, subject::AggregateId};
use domain::principal::connections::Change;
use host::clock::{Ambient as _, System};

use super::append::{restore_actor, store};
use crate::broker::BrokerSettings;

pub(super) async fn end(broker: &BrokerSettings) -> Result<(), Failure> {
    let options = broker.required_options(Service::Intake.as_str())?;
    let catalogue = crate::log::catalogue(&options).await?;
    let journal = crate::log::connect(&options).await?;
    let directory = catalogue.principals();
    let by = &restore_actor()?;
    let now = System.now();
    for workspace in directory.workspaces() {
        for (user, entry) in directory.in_workspace(workspace) {
            let history = &entry.history;
            let revoke = |skill| {
                Change {
                    user,
                    skill,
                    by,
                    now,
                }
                .revoke(history)
            };
            let events = history.connections.keys().flat_map(revoke).collect();
            let aggregate = AggregateId::principal(workspace.clone(), user);
            store(&journal, &aggregate, history.clone(), events, now).await?;
        }
    }
    journal.close().await;
    Ok(())
}
