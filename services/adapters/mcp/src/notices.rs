//! The notifications that belong to no call: changed lists and updated resources.

use std::sync::Arc;

use client::{api::Api, failure::Failure, feed::Feed};
use rmcp::model::{
    PromptListChangedNotification, ResourceListChangedNotification, ResourceUpdatedNotification,
    ResourceUpdatedNotificationParam, ServerNotification, ToolListChangedNotification,
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::JoinSet,
};

use crate::{
    connection::{Connection, LIST_CHANGES},
    subscriptions::{self, Leases},
};

/// The number of notices that wait for a slow client before their feeds do.
const QUEUED_MAX: usize = 16;

pub enum Notice {
    ListsChanged,
    ResourceUpdated(String),
}

/// The notices for one client. Dropping it closes their feeds.
pub struct Notices {
    queue: mpsc::Receiver<Notice>,
    source: JoinSet<Result<(), Failure>>,
}

impl Notices {
    /// Follows a control plane that may start later, or move.
    pub fn of_connection(connection: Arc<Connection>, leases: watch::Receiver<Leases>) -> Self {
        let (sender, queue) = mpsc::channel(QUEUED_MAX);
        let mut source = JoinSet::new();
        source.spawn(async move {
            let lists = connection.follow_changes(|| announce_lists(&sender));
            tokio::join!(lists, subscriptions::follow(&connection, leases, &sender));
            Ok(())
        });
        Self { queue, source }
    }

    /// Follows the control plane for as long as a token is valid. No change is missed after this returns.
    pub async fn of_token(api: Api, leases: watch::Receiver<Leases>) -> Result<Self, Failure> {
        let (sender, queue) = mpsc::channel(QUEUED_MAX);
        let (report_open, opened) = oneshot::channel();
        let own = api.clone();
        let connection = Arc::new(Connection::new(move || Ok(own.clone())));
        let mut source = JoinSet::new();
        source.spawn(async move {
            let mut changes = Feed::endless(&api, LIST_CHANGES.to_owned(), false);
            let _ = report_open.send(changes.connect().await);
            let lists = async {
                while changes.next().await?.is_some() {
                    announce_lists(&sender).await;
                }
                Ok::<_, Failure>(())
            };
            tokio::select! {
                ended = lists => ended,
                () = subscriptions::follow(&connection, leases, &sender) => Ok(()),
            }
        });
        opened.await.map_err(anyhow::Error::new)??;
        Ok(Self { queue, source })
    }

    /// Waits for the next notice, and returns its notifications.
    pub async fn next(&mut self) -> Result<Vec<ServerNotification>, Failure> {
        match self.queue.recv().await {
            Some(Notice::ListsChanged) => Ok(vec![
                ToolListChangedNotification::default().into(),
                PromptListChangedNotification::default().into(),
                ResourceListChangedNotification::default().into(),
            ]),
            Some(Notice::ResourceUpdated(uri)) => Ok(vec![
                ResourceUpdatedNotification::new(ResourceUpdatedNotificationParam::new(uri)).into(),
            ]),
            None => {
                let cause = self.source.join_next().await.and_then(|it| it.ok()?.err());
                Err(cause.unwrap_or(Failure::Interrupted))
            }
        }
    }
}

async fn announce_lists(notices: &mpsc::Sender<Notice>) {
    // Sending fails only after the client has gone, which also ends this task.
    let _ = notices.send(Notice::ListsChanged).await;
}
