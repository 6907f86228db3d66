//! Keeps a consumer for each principal of a workspace that has a broker user, and starts a writer for those that are used.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use contracts::ids::WorkspaceId;
use domain::{catalogue::Catalogue, principal::directory::Entry};
use journal::{Unavailable, format_error_chain, jetstream::Outbox, outbox::Publisher};
use tokio::{sync::Notify, task::JoinSet, time::sleep};

use super::{RETRY_AFTER, has_broker_user, writer::Writer};
use crate::query_context::Api;

/// The interval at which a missing outbox is looked for. Nothing announces its creation.
const MISSING_RETRY_AFTER: Duration = Duration::from_secs(5);

pub async fn serve(api: Arc<Api>, outbox: Outbox, workspace: WorkspaceId) {
    let mut consumers = Consumers {
        api,
        outbox,
        workspace,
        known: BTreeMap::new(),
        writers: JoinSet::new(),
    };
    consumers.await_outbox().await;
    loop {
        let Err(error) = consumers.follow().await;
        let workspace = &consumers.workspace;
        let reason = format_error_chain(&error);
        tracing::warn!(%workspace, reason, "cannot prepare the consumers of outcomes, will retry");
        sleep(RETRY_AFTER).await;
    }
}

struct Consumers {
    api: Arc<Api>,
    outbox: Outbox,
    workspace: WorkspaceId,
    /// By the name of the consumer.
    known: BTreeMap<String, Consumer>,
    writers: JoinSet<Infallible>,
}

struct Consumer {
    publisher: Publisher,
    /// The tenure that the broker is known to have.
    tenure: Option<u64>,
    /// Wakes the writer, once there is one.
    fetched: Option<Arc<Notify>>,
}

impl Consumers {
    async fn await_outbox(&self) {
        let workspace = &self.workspace;
        let mut attempts = 0_u64;
        while !self.outbox.exists(workspace).await.is_ok_and(|it| it) {
            attempts += 1;
            // `up` creates the outbox of a new workspace by the second attempt.
            if attempts == 2 {
                tracing::warn!(
                    %workspace,
                    "publishers get no outcomes, because the workspace has no outbox: repeat `controlplane broker-config` \
                     and `controlplane install` with `--principals`"
                );
            }
            sleep(MISSING_RETRY_AFTER).await;
        }
    }

    async fn follow(&mut self) -> Result<Infallible, Unavailable> {
        let mut fetches = self.outbox.fetches(&self.workspace).await?;
        let api = Arc::clone(&self.api);
        let outbox = self.outbox.clone();
        let mut reconnected = Box::pin(outbox.reconnected());
        loop {
            let catalogue = api.host.catalogue.unconfirmed();
            self.update(&catalogue).await?;
            loop {
                tokio::select! {
                    name = fetches.next() => self.wake(&name),
                    () = api.read_position.past_catalogue(catalogue.sequence()) => break,
                    () = &mut reconnected => {
                        reconnected = Box::pin(outbox.reconnected());
                        self.known.values_mut().for_each(|it| it.tenure = None);
                        break;
                    }
                }
            }
        }
    }

    async fn update(&mut self, catalogue: &Catalogue) -> Result<(), Unavailable> {
        let workspace = self.workspace.clone();
        for (id, entry) in catalogue.principals().in_workspace(&workspace) {
            // A principal from the API needs a check only if it has taken over a name.
            if entry.is_active() && !has_broker_user(entry) && entry.name_since.is_none() {
                continue;
            }
            let publisher = Publisher {
                workspace: workspace.clone(),
                id: id.clone(),
            };
            let name = publisher.consumer();
            let consumer = self.known.entry(name.clone()).or_insert(Consumer {
                publisher,
                tenure: None,
                fetched: None,
            });
            if consumer.tenure == Some(tenure(entry)) {
                continue;
            }
            let is_used = prepare(&self.outbox, &consumer.publisher, entry).await?;
            consumer.tenure = Some(tenure(entry));
            if is_used {
                self.wake(&name);
            }
        }
        Ok(())
    }

    fn wake(&mut self, name: &str) {
        let Some(consumer) = self.known.get_mut(name) else {
            return;
        };
        let fetched = consumer.fetched.get_or_insert_with(|| {
            let writer = Writer {
                api: Arc::clone(&self.api),
                outbox: self.outbox.clone(),
                publisher: consumer.publisher.clone(),
                fetched: Arc::default(),
            };
            let fetched = Arc::clone(&writer.fetched);
            self.writers.spawn(writer.run());
            fetched
        });
        fetched.notify_one();
    }
}

/// Creates a missing consumer, and discards the outcomes of a principal that was revoked. Returns whether it is used.
async fn prepare(
    outbox: &Outbox,
    publisher: &Publisher,
    entry: &Entry,
) -> Result<bool, Unavailable> {
    let tenure = tenure(entry);
    let Some(consumer) = outbox.consumer(publisher).await? else {
        if has_broker_user(entry) {
            outbox.set_consumer(publisher, tenure).await?;
        }
        return Ok(false);
    };
    // Another replica may know of a later change.
    if consumer.tenure < tenure {
        outbox.discard(publisher).await?;
        outbox.set_consumer(publisher, tenure).await?;
    }
    Ok(consumer.is_used)
}

fn tenure(entry: &Entry) -> u64 {
    2 * entry.name_since.unwrap_or(0) + u64::from(!entry.is_active())
}
