//! `events show`: prints stored events as text or JSON.

use std::{path::PathBuf, sync::Arc};

use audit::{
    event_json::{describe_unreadable, to_cloud_event},
    recording::Recording,
    remote::{ApiLog, Filter, is_api_only},
    secrets::LogSecrets,
};
use client::{failure::Failure, feed::CloudEvent};
use contracts::{
    event::EventName,
    ids::{EventId, ExecutionId, WorkspaceId},
    position::{Position, Positions, StreamId},
    record::RecordedEvent,
    time::Timestamp,
};
use domain::trace::Payloads;
use journal::{Journal, erased::Stub, stored::Entry};
use replay::export::{self, StreamReader, file::Message};
use serde_json::json;
use terminal::{
    screen::{Screen, count, is_closed, pretty_json, sanitize_text},
    session::GlobalArgs,
};

use crate::{arguments::parse_timestamp, commands::events::tail::parse_event_type, output::watch};

/// Event filters. An event must match all of them to be shown.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Read a file written by `events export` or `evidence get` instead of the live log; works offline
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Filter by execution
    #[arg(long, value_name = "EXECUTION")]
    execution: Option<ExecutionId>,
    /// Filter by event type, such as `execution.approved`, or by prefix, such as `execution.step.*`; may be
    /// repeated
    #[arg(long = "type", value_name = "EVENT", value_delimiter = ',', value_parser = parse_event_type)]
    types: Vec<String>,
    /// Filter by workspace
    #[arg(long, value_name = "WORKSPACE")]
    workspace: Option<WorkspaceId>,
    /// Only events at or after this time: a timestamp, or a relative time such as 90m, 24h or 7d
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    since: Option<Timestamp>,
    /// Only events before this time: a timestamp or a relative time
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    until: Option<Timestamp>,
    /// Show one event, by ID, by a position from a response, or by stream and sequence number, such as
    /// `CONTROL_PLANE_00:12`
    #[arg(long, value_name = "ID|POSITION", value_parser = parse_event_selector)]
    event: Option<EventSelector>,
    /// Include each event's full payload
    #[arg(long)]
    payloads: bool,
    /// Show secrets and the results of personal accounts, as `--json` does
    #[arg(long)]
    reveal: bool,
}

/// A single event, identified by ID or position.
#[derive(Debug, Clone)]
enum EventSelector {
    Id(EventId),
    Position(Positions),
}

/// Where events are read from: an exported file or the API, or else the broker.
enum Source {
    Recording(Recording),
    Log(Arc<dyn Journal>),
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let source = args.open(global).await?;
    let screen = global.screen();
    let mut shown = 0_u64;
    let mut modified = 0_u64;
    let mut secrets = args.is_masked(screen).then(LogSecrets::default);
    let mut show = |message: &Message| {
        if let Some((secrets, recorded)) =
            secrets.as_mut().zip(message.entry.recorded.as_ref().ok())
        {
            secrets.apply(recorded);
        }
        modified += u64::from(message.is_modified);
        if args.matches_entry(&message.entry) {
            shown += 1;
            args.show(screen, message, secrets.as_ref());
        }
        !is_closed()
    };
    match source {
        Source::Recording(mut recording) => {
            while let Some(message) = recording.next().await? {
                if !show(&message) {
                    return Ok(());
                }
            }
        }
        Source::Log(journal) => {
            let read = args.read(journal.as_ref(), &mut show).await;
            journal.close().await;
            read?;
        }
    }
    if shown == 0 {
        screen.line(&screen.faint("no matching events"));
    }
    // A modification can also hide an event from the filters.
    if modified > 0 {
        return Err(Failure::Unsuccessful(format!(
            "the file has {}: run `replay --from` to list the modifications",
            count(modified, "modified event")
        )));
    }
    Ok(())
}

impl Args {
    fn is_masked(&self, screen: Screen) -> bool {
        !self.reveal && !screen.is_json()
    }

    async fn open(&self, global: &GlobalArgs) -> Result<Source, Failure> {
        if let Some(file) = &self.from {
            return Ok(Source::Recording(Recording::open(file).await?));
        }
        let context = global.context()?;
        if !is_api_only(&context) {
            return Ok(Source::Log(
                ops::log::open_for_export(&context, "events show").await?,
            ));
        }
        let types = EventName::ALL
            .into_iter()
            .filter(|name| self.matches_type(*name));
        // Earlier events of other types determine what is a secret.
        let needs_all = self.payloads && self.is_masked(global.screen());
        let filter = Filter {
            execution: self.execution,
            types: (!self.types.is_empty() && !needs_all).then(|| types.collect()),
            since: self.since.filter(|_since| !needs_all),
            until: self.until,
            includes_omitted: false,
        };
        let log = ApiLog::open(global, self.workspace.as_ref(), filter).await?;
        Ok(Source::Recording(log.into()))
    }

    /// Reads each stream that may contain matching events, up to its current end.
    async fn read(
        &self,
        journal: &dyn Journal,
        show: &mut impl FnMut(&Message) -> bool,
    ) -> Result<(), Failure> {
        let ends = export::last_sequences(journal).await.map_err(read_error)?;
        for (stream, end) in ends {
            if stream != StreamId::Catalogue && !self.may_match_stream(stream, journal) {
                continue;
            }
            let reader = StreamReader::open(journal, stream, end).await;
            let mut reader = reader.map_err(read_error)?;
            while let Some(entries) = reader.next().await.map_err(read_error)? {
                for entry in entries {
                    let message = Message {
                        entry,
                        is_modified: false,
                    };
                    if !show(&message) {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }

    fn may_match_stream(&self, stream: StreamId, journal: &dyn Journal) -> bool {
        let matches_position = match &self.event {
            Some(EventSelector::Position(positions)) => positions.get(stream) > 0,
            Some(EventSelector::Id(_)) | None => true,
        };
        // The shard depends only on the execution ID, so the other streams can be skipped.
        let of_execution = self.execution.map(|id| {
            let shard = contracts::subject::Shard::of(&id.to_string());
            let subject = format!("controlPlane.x.execution.{shard}.");
            journal.stream_count().stream_of_subject(&subject)
        });
        matches_position && of_execution.is_none_or(|wanted| wanted == Some(stream))
    }

    fn matches_entry(&self, entry: &Entry) -> bool {
        let Entry {
            position, recorded, ..
        } = entry;
        let matches_position = match &self.event {
            Some(EventSelector::Position(positions)) => {
                positions.get(position.stream) == position.sequence
            }
            Some(EventSelector::Id(id)) => recorded.as_ref().is_ok_and(|it| it.id() == *id),
            None => true,
        };
        if !matches_position || entry.stub().is_some_and(Stub::is_padding) {
            return false;
        }
        if let Ok(recorded) = recorded {
            return self.matches_event(recorded);
        }
        // Show an undecodable event if its subject suggests that it may match.
        let id = self.execution.map(|id| id.to_string());
        let workspace = self.workspace.as_ref().map(|it| format!(".{it}."));
        let has = |part: Option<String>| part.is_none_or(|part| entry.raw.subject.contains(&part));
        self.types.is_empty() && has(id) && has(workspace)
    }

    fn matches_event(&self, recorded: &RecordedEvent) -> bool {
        let aggregate = &recorded.subject.aggregate;
        let time = recorded.time();
        self.execution
            .is_none_or(|id| aggregate.execution_id() == Some(id))
            && self
                .workspace
                .as_ref()
                .is_none_or(|it| it == aggregate.workspace())
            && (self.types.is_empty() || self.matches_type(recorded.event.name()))
            && self.since.is_none_or(|since| time >= since)
            && self.until.is_none_or(|until| time < until)
    }

    fn matches_type(&self, event: EventName) -> bool {
        let name = event.as_str();
        self.types
            .iter()
            .any(|wanted| match wanted.strip_suffix('*') {
                Some(prefix) => name.starts_with(prefix),
                None => wanted == name,
            })
    }

    fn show(&self, screen: Screen, message: &Message, secrets: Option<&LogSecrets>) {
        let Message {
            entry,
            is_modified: is_changed,
        } = message;
        let location = format_position(entry.position);
        let mut event = match to_cloud_event(entry, Payloads::Full) {
            Ok(event) => event,
            Err(cause) => {
                let subject = &entry.raw.subject;
                let unreadable = describe_unreadable(entry, &cause);
                screen.print_result(&unreadable, || {
                    if entry.stub().is_some() {
                        return screen
                            .faint(&format!("{location}  {}: erased", sanitize_text(subject)));
                    }
                    let rendered = format!(
                        "{location}  {}: cannot decode the event: {}",
                        sanitize_text(subject),
                        sanitize_text(&cause)
                    );
                    screen.alert(&rendered)
                });
                return;
            }
        };
        let Ok(recorded) = &entry.recorded else {
            return;
        };
        let is_masked = secrets.is_some_and(|it| it.mask(recorded, &mut event));
        if *is_changed && let Some(fields) = event.as_object_mut() {
            fields.insert("changed".to_owned(), json!(true));
        }
        screen.print_result(&event, || {
            let rendered = serde_json::from_value::<CloudEvent>(event.clone());
            let rendered = rendered.map(|event| watch::render_event(screen, &event));
            let aggregate = &recorded.subject.aggregate;
            let mut text = format!(
                "{}  {}/{}  {}",
                screen.faint(&format!("{location}  {}", recorded.time())),
                aggregate.workspace(),
                sanitize_text(aggregate.id()),
                rendered.unwrap_or_default()
            );
            if *is_changed {
                text.push_str("\n  ");
                text.push_str(&screen.alert("modified after export"));
            }
            if self.payloads
                && let Some(data) = event.get("data")
            {
                text.push('\n');
                text.push_str(&pretty_json(data, "  "));
                if is_masked {
                    text.push_str("\n  ");
                    text.push_str(&screen.faint(crate::output::REVEAL_HINT));
                }
            }
            text
        });
    }
}

/// Formats a position as `--event` accepts it.
fn format_position(Position { stream, sequence }: Position) -> String {
    format!("{}:{sequence}", stream.name())
}

fn parse_event_selector(text: &str) -> Result<EventSelector, String> {
    if let Ok(id) = text.parse() {
        return Ok(EventSelector::Id(id));
    }
    if let Ok(positions) = text.parse() {
        return Ok(EventSelector::Position(positions));
    }
    let location = text.split_once(':').and_then(|(stream, sequence)| {
        let stream = StreamId::parse_name(stream)?;
        let sequence = sequence.parse().ok()?;
        Some(Position { stream, sequence })
    });
    location.map(|location| EventSelector::Position(location.into())).ok_or_else(|| {
        "use an event ID, a position from a response, or a stream and sequence number such as CONTROL_PLANE_00:12"
            .to_owned()
    })
}

fn read_error(error: impl Into<export::ExportError>) -> Failure {
    Failure::unreachable("cannot read the log", error.into())
}
