//! Reads part of a log without access to the broker: from an export, the evidence of an execution, or the API.

use std::path::Path;

use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, WorkspaceId},
    position::Position,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
};
use journal::stored::Entry;
use replay::export::{
    Item,
    file::{ExportReader, FileError, Message},
};

use crate::{account::Activations, evidence, remote::ApiLog, secrets::LogSecrets};

/// A source that is read one message at a time.
pub enum Recording {
    Export(Box<ExportReader>),
    /// The evidence of a single execution, which is small enough to hold in memory.
    Evidence(std::vec::IntoIter<Entry>),
    Api(Box<ApiLog>),
}

impl From<ApiLog> for Recording {
    fn from(log: ApiLog) -> Self {
        Self::Api(Box::new(log))
    }
}

/// An execution read from a file.
#[derive(Default)]
pub struct Execution {
    pub events: Vec<RecordedEvent>,
    /// The policy activations in the file. An export starts with the catalog, so they precede the execution's
    /// events.
    pub activations: Activations,
    pub secrets: LogSecrets,
    /// The position of the last event.
    pub last: Option<Position>,
}

impl Recording {
    pub async fn open(path: &Path) -> Result<Self, Failure> {
        match ExportReader::open(path).await {
            Ok(export) => Ok(Self::Export(Box::new(export))),
            Err(FileError::NotAnExport { .. }) => {
                let evidence = evidence::read(path).map_err(|_| unknown_format_error(path))?;
                let events = evidence::events(evidence.entries)?;
                let entries: Vec<_> = events.into_iter().map(|event| event.entry).collect();
                Ok(Self::Evidence(entries.into_iter()))
            }
            Err(error) => Err(unusable_file_error(error)),
        }
    }

    /// Returns the next message, and whether it is known to have been modified since the export.
    pub async fn next(&mut self) -> Result<Option<Message>, Failure> {
        match self {
            Self::Export(export) => export.next().await.map_err(unusable_file_error),
            Self::Evidence(entries) => Ok(entries.next().map(|entry| Message {
                entry,
                is_modified: false,
            })),
            Self::Api(log) => loop {
                match log.next_item().await? {
                    Some(Item::Omitted(_)) => {}
                    item => break Ok(item.and_then(Item::into_message)),
                }
            },
        }
    }

    /// Reads the full history of an execution. Fails if a version is missing or the hash chain is broken.
    pub async fn execution(
        mut self,
        execution: ExecutionId,
        workspace: Option<&WorkspaceId>,
    ) -> Result<Execution, Failure> {
        let mut found: Option<(AggregateId, Execution)> = None;
        let mut activations = Activations::default();
        let mut secrets = LogSecrets::default();
        let id = execution.to_string();
        let is_named = |subject: &str| {
            let mut tokens = subject.split('.').skip(2);
            let kind = tokens.next();
            kind == Some(AggregateKind::Execution.as_str()) && tokens.nth(1) == Some(id.as_str())
        };
        while let Some(Message { entry, is_modified }) = self.next().await? {
            if let Ok(recorded) = &entry.recorded
                && (is_named(&entry.raw.subject)
                    || recorded.event.name().aggregate().in_catalogue())
            {
                secrets.apply(recorded);
            }
            if !is_named(&entry.raw.subject) {
                if let Ok(recorded) = &entry.recorded {
                    activations.apply(entry.position.sequence, recorded);
                }
                continue;
            }
            if let Some(stub) = entry.stub() {
                if workspace.is_some_and(|it| it != stub.subject.aggregate.workspace()) {
                    continue;
                }
                return Err(Failure::Unsuccessful(format!(
                    "execution {execution} was erased: `report erasures` shows what remains"
                )));
            }
            let recorded = match entry.recorded {
                Ok(recorded) if !is_modified => recorded,
                Ok(_) | Err(_) => return Err(broken_history_error(&entry.raw.subject)),
            };
            let aggregate = &recorded.subject.aggregate;
            if workspace.is_some_and(|named| named != aggregate.workspace()) {
                continue;
            }
            let new_history = || (aggregate.clone(), Execution::default());
            let (known, history) = found.get_or_insert_with(new_history);
            if known != aggregate {
                return Err(Failure::Usage(format!(
                    "workspaces `{}` and `{}` both have an execution with this ID: specify one with `--workspace`",
                    known.workspace(),
                    aggregate.workspace()
                )));
            }
            let head = history.events.last().map(RecordedEvent::head);
            let is_next = recorded.version() == head.map_or(1, |head| head.version + 1)
                && recorded.attributes.prev_hash == head.map(|head| head.hash);
            if !is_next {
                return Err(broken_history_error(&entry.raw.subject));
            }
            history.last = Some(entry.position);
            history.events.push(recorded);
        }
        let Some((_, history)) = found else {
            let scope = workspace.map_or_else(String::new, |it| format!(" in workspace `{it}`"));
            return Err(Failure::Unsuccessful(match self {
                Self::Export(_) | Self::Evidence(_) => {
                    format!("the file does not contain execution {execution}{scope}")
                }
                Self::Api(_) => format!("execution {execution} not found{scope}"),
            }));
        };
        Ok(Execution {
            activations,
            secrets,
            ..history
        })
    }
}

fn broken_history_error(subject: &str) -> Failure {
    let subject = terminal::screen::sanitize_text(subject);
    Failure::Unsuccessful(format!(
        "the execution's history is broken at `{subject}`: run `replay --from` or `evidence verify` to see \
         what was modified"
    ))
}

fn unknown_format_error(path: &Path) -> Failure {
    Failure::Usage(format!(
        "`{}` is not the output of `events export` or `evidence get`",
        path.display()
    ))
}

fn unusable_file_error(error: FileError) -> Failure {
    Failure::Inconclusive(Box::new(error))
}
