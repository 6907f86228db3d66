//! The projection's task. It retries after every error, and never affects the readiness of its process.

use std::{convert::Infallible, sync::Arc, time::Duration};

use contracts::position::{Position, Positions};
use host::process::Host;
use sqlx::postgres::PgConnectOptions;
use tokio::{sync::watch, time::sleep};

use crate::{
    database::Database,
    error::Error,
    url::{self, InvalidUrl},
    writer::{Writer, check_same_log},
};

/// The delay before a retry doubles from the first value to the second.
const RETRY_AFTER_MIN: Duration = Duration::from_millis(250);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

pub struct Projection {
    host: Arc<Host>,
    options: PgConnectOptions,
    /// The positions in PostgreSQL when they were last read or written.
    reached: watch::Sender<Positions>,
    /// The reason for the current series of failures.
    failure: Option<String>,
    retry_after: Duration,
}

impl Projection {
    /// Validates the URL without connecting.
    pub fn new(host: Arc<Host>, url: &str) -> Result<Self, InvalidUrl> {
        Ok(Self {
            host,
            options: url::parse(url)?,
            reached: watch::Sender::default(),
            failure: None,
            retry_after: RETRY_AFTER_MIN,
        })
    }

    /// Runs until shutdown. `log_end` provides the positions against which the lag is measured.
    pub async fn run(mut self, log_end: watch::Receiver<Positions>) {
        let host = Arc::clone(&self.host);
        let reached = self.reached.subscribe();
        tokio::select! {
            never = self.retry_forever() => match never {},
            never = report_lag(&host, log_end, reached) => match never {},
            () = host.shutdown.cancelled() => {}
        }
    }

    async fn retry_forever(&mut self) -> Infallible {
        let database = url::describe(&self.options);
        tracing::info!(database, "starting the PostgreSQL projection");
        loop {
            // A session owns its connection and folds, so nothing inconsistent outlives a panic.
            let session = host::invariant::contain_async(self.session());
            let Err(error) = session.await.unwrap_or(Err(Error::Panic));
            let error = self.attribute_to_restore(error);
            self.host.metrics.postgres.set_writer(false);
            self.host.metrics.postgres.set_failing(true);
            let reason = error.to_string();
            if self.failure.as_ref() != Some(&reason) {
                tracing::warn!(database, reason, "cannot update PostgreSQL, will retry");
            }
            self.failure = Some(reason);
            sleep(self.retry_after).await;
            self.retry_after = RETRY_AFTER_MAX.min(self.retry_after * 2);
        }
    }

    /// Connects, waits to become the writer, and writes. An error closes the connection, which lets another replica
    /// take over.
    async fn session(&mut self) -> Result<Infallible, Error> {
        let mut database = Database::connect(&self.options).await?;
        let journal = Arc::clone(&self.host.journal);
        let mut is_same_log = false;
        while !database.acquire_writer_lock().await? {
            let cursor = database.peek().await?;
            self.reached.send_replace(cursor.positions());
            // Without this check, a replica would wait silently behind the writer of another control plane.
            if !is_same_log && cursor.0.values().any(|(_, hash)| hash.is_some()) {
                check_same_log(journal.as_ref(), &cursor).await?;
                is_same_log = true;
            }
            self.record_success(cursor.positions());
        }
        database.prepare(&journal.streams()).await?;
        self.reached.send_replace(database.cursor().positions());
        let mut writer = Writer::resume(journal.as_ref(), database).await?;
        let position = writer.cursor().positions();
        if self.failure.is_none() {
            tracing::info!(%position, "this replica now writes to PostgreSQL");
        }
        self.host.metrics.postgres.set_writer(true);
        loop {
            writer.advance().await?;
            for incident in writer.take_incidents() {
                host::incident::raise_or_log(&self.host, &incident).await;
            }
            self.record_success(writer.cursor().positions());
        }
    }

    /// If the tables do not match the log and reach past the cut of a restore, reports which events were lost.
    fn attribute_to_restore(&self, error: Error) -> Error {
        if !matches!(error, Error::Ahead { .. } | Error::OtherLog(_)) {
            return error;
        }
        let reached = self.reached.borrow();
        let catalogue = self.host.catalogue.unconfirmed();
        let mut restores = catalogue.restores().all().iter();
        let Some(restore) = restores.rfind(|it| !it.cut.covers(&reached)) else {
            return error;
        };
        let mut lost = Vec::new();
        for Position { stream, sequence } in reached.iter() {
            let first = restore.cut.get(stream) + 1;
            if first <= sequence {
                lost.push(format!("{first} to {sequence} of `{}`", stream.name()));
            }
        }
        Error::Restored {
            lost: lost.join(", "),
            cut: restore.describe_cut(),
        }
    }

    fn record_success(&mut self, position: Positions) {
        if self.failure.take().is_some() {
            tracing::info!(%position, "the PostgreSQL projection has recovered");
        }
        self.retry_after = RETRY_AFTER_MIN;
        self.host.metrics.postgres.set_failing(false);
        self.reached.send_replace(position);
    }
}

async fn report_lag(
    host: &Host,
    mut log_end: watch::Receiver<Positions>,
    mut reached: watch::Receiver<Positions>,
) -> Infallible {
    loop {
        let end = log_end.borrow().clone();
        let stored = reached.borrow().clone();
        let behind = |end: Position| end.sequence.saturating_sub(stored.get(end.stream));
        host.metrics.postgres.set_lag(end.iter().map(behind).sum());
        tokio::select! {
            Ok(()) = log_end.changed() => {}
            Ok(()) = reached.changed() => {}
            else => return std::future::pending().await,
        }
    }
}
