//! `events`. `events tail` follows the live feed. The other subcommands read the log directly, as a read-only
//! broker user.

use std::{fs, os::fd::AsFd as _, path::PathBuf, sync::Arc};

use anyhow::Context as _;
use journal::{
    Journal,
    jetstream::{ConnectError, ConnectOptions, JetStreamJournal},
    layout::StreamCount,
};
use replay::export;

use crate::{context::Context, failure::Failure, screen::count, session::Global, show, tail, tell};

#[derive(Debug, clap::Subcommand)]
pub enum Events {
    /// Export the entire log as JSON lines, byte for byte as stored
    Export {
        /// File to write to; defaults to standard output
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Show events from the log or an exported file: who did what, when, and with which inputs
    Show(Box<show::Args>),
    /// Print the audit report of an execution: the request, the policies applied, the votes with their inputs, and
    /// the results
    Account(tell::Args),
    /// Follow new events in the workspace until Ctrl-C
    Tail(tail::Args),
}

pub async fn events(command: Events, global: &Global) -> Result<(), Failure> {
    let output = match command {
        Events::Export { output } => output,
        Events::Show(args) => return show::run(*args, global).await,
        Events::Account(args) => return tell::run(args, global).await,
        Events::Tail(args) => return tail::run(args, global).await,
    };
    let journal = open(&global.context()?).await?;
    let exported = match &output {
        None => {
            let stdout = std::io::stdout().as_fd().try_clone_to_owned();
            let stdout = stdout.context("cannot write to standard output")?;
            let mut stdout = tokio::fs::File::from_std(stdout.into());
            export::run(journal.as_ref(), &mut stdout).await
        }
        Some(path) => {
            let mut file = tokio::fs::File::create(path)
                .await
                .with_context(|| format!("cannot write `{}`", path.display()))?;
            export::run(journal.as_ref(), &mut file).await
        }
    };
    journal.close().await;
    let exported = exported.map_err(anyhow::Error::new)?;
    if let Some(path) = output {
        global.screen().answer(&exported, || {
            let messages = count(exported.messages, "message");
            format!(
                "wrote {messages} to {}\nsha256 {}",
                path.display(),
                exported.sha256
            )
        });
    }
    Ok(())
}

/// Opens the context's log for reading.
pub async fn open(context: &Context) -> Result<Arc<dyn Journal>, Failure> {
    connect(&reader(context)?).await
}

/// Returns the connection options of the read-only broker user.
pub fn reader(context: &Context) -> Result<ConnectOptions, Failure> {
    if context.nats_url.is_empty() {
        return Err(Failure::Usage(
            "this context has no broker URL: run the command on the control plane's host, or export the log \
             there and use `replay --from`"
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
        Err(error) => Err(refused(error)),
    }
}

/// Converts a connection error to a failure, distinguishing an unreachable broker from a misconfigured one.
pub fn refused(error: ConnectError) -> Failure {
    match error {
        ConnectError::Connect { .. } => Failure::unreachable("cannot reach the log", error),
        ConnectError::TooOld { .. }
        | ConnectError::MessageLimit { .. }
        | ConnectError::Missing { .. }
        | ConnectError::StreamCount { .. }
        | ConnectError::Settings(_)
        | ConnectError::OneAccount
        | ConnectError::SharedInbox { .. }
        | ConnectError::NewerBroker { .. }
        | ConnectError::NoRoom { .. }
        | ConnectError::Stream { .. } => Failure::Other(anyhow::Error::new(error)),
    }
}
