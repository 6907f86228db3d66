//! Opens the event log as a read-only broker user.

use std::{error::Error, fs, sync::Arc};

use anyhow::Context as _;
use client::{context::Context, failure::Failure};
use contracts::operations::access::{Access, AccessKind, AccessRecord, AccessTransport};
use domain::catalogue::Catalogue;
use host::{
    catalogue::Follower,
    clock::{Ambient as _, System},
};
use journal::{
    Journal, format_error_chain,
    jetstream::{ConnectError, ConnectOptions, JetStreamJournal},
    layout::StreamCount,
};
use tokio::time::Instant;

/// Opens the context's log for reading.
pub async fn open(context: &Context) -> Result<Arc<dyn Journal>, Failure> {
    connect(&reader_options(context)?).await
}

/// Like [`open`], but first records in the access log that `command` exports events.
pub async fn open_for_export(
    context: &Context,
    command: &str,
) -> Result<Arc<dyn Journal>, Failure> {
    let journal = open(context).await?;
    if let Some(log) = journal.access_log() {
        let (id, record) = command_record(AccessKind::Export, command, None);
        warn_if_unrecorded(log.store(&id, &record).await);
    }
    Ok(journal)
}

/// Returns the access record of a command that connects to the broker, and an ID to store it under.
pub(crate) fn command_record(
    kind: AccessKind,
    command: &str,
    reason: Option<String>,
) -> (String, AccessRecord) {
    let access = Access {
        transport: Some(AccessTransport::Broker),
        operation: Some(command.to_owned()),
        reason,
        ..Access::of(kind)
    };
    (System.incarnation().to_string(), access.once(System.now()))
}

/// Reports a failure to record a command. The command continues, because it may be needed to recover from a full
/// disk, or run before an upgrade has created the access log.
pub(crate) fn warn_if_unrecorded(stored: Result<(), impl Error>) {
    if let Err(error) = stored {
        let reason = format_error_chain(&error);
        eprintln!("warning: this command is not recorded in the access log: {reason}");
    }
}

/// Returns the connection options of the read-only broker user.
pub fn reader_options(context: &Context) -> Result<ConnectOptions, Failure> {
    if context.nats_url.is_empty() {
        return Err(Failure::Usage(
            "this context has no broker URL: run the command on the control plane's host"
                .to_owned(),
        ));
    }
    let streams =
        StreamCount::try_new(context.streams).map_err(|error| Failure::Usage(error.to_string()))?;
    let name = context
        .reader
        .as_ref()
        .map_or(journal::permissions::OPERATOR, |reader| &reader.user);
    let mut options = ConnectOptions::new(&context.nats_url, name)
        .streams(streams)
        .tls(context.nats_tls.options()?);
    if let Some(reader) = &context.reader {
        let file = &reader.password_file;
        let password = fs::read_to_string(file)
            .with_context(|| format!("cannot read `{}`", file.display()))?;
        options = options.credentials(&reader.user, password.trim_end());
    }
    Ok(options)
}

pub async fn connect(options: &ConnectOptions) -> Result<Arc<dyn Journal>, Failure> {
    match JetStreamJournal::connect(options).await {
        Ok(journal) => Ok(Arc::new(journal)),
        Err(error) => Err(connection_error(error)),
    }
}

/// Converts a connection error to a failure, distinguishing an unreachable broker from a misconfigured one.
pub fn connection_error(error: ConnectError) -> Failure {
    match error {
        ConnectError::Connect { .. } => Failure::unreachable("cannot reach the log", error),
        ConnectError::TooOld { .. }
        | ConnectError::MessageLimit { .. }
        | ConnectError::Missing { .. }
        | ConnectError::StreamCount { .. }
        | ConnectError::Settings(_)
        | ConnectError::SingleAccount
        | ConnectError::UnreadableStore { .. }
        | ConnectError::SharedInbox { .. }
        | ConnectError::NewerBroker { .. }
        | ConnectError::InsufficientStorage { .. }
        | ConnectError::Stream { .. } => Failure::Other(anyhow::Error::new(error)),
    }
}

/// Reads the whole catalog.
pub async fn catalogue(reader: &ConnectOptions) -> Result<Arc<Catalogue>, Failure> {
    let journal = connect(reader).await?;
    let follower = Follower::new(Arc::clone(&journal));
    let catalogue = follower.catalogue_since(Instant::now()).await;
    journal.close().await;
    Ok(catalogue.map_err(anyhow::Error::new)?)
}
