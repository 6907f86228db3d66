//! `events show`: prints stored events as text or JSON.

use std::{path::PathBuf, sync::Arc};

use audit::recording::Recording;
use client::{failure::Failure, feed::CloudEvent};
use contracts::{
    event::EventName,
    ids::{EventId, ExecutionId, WorkspaceId},
    position::{Position, Positions, StreamId},
    record::Recorded,
    time::Timestamp,
};
use domain::trace::{Payloads, cloud_event_json};
use journal::{Journal, chain, stored::Entry};
use replay::export::{self, Reading, file::Message};
use serde_json::json;
use terminal::{
    screen::{Screen, is_closed, plain, pretty},
    session::Global,
};

use crate::{arguments::instant, commands::events::tail::kind, output::watch};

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
    #[arg(long = "type", value_name = "EVENT", value_delimiter = ',', value_parser = kind)]
    types: Vec<String>,
    /// Filter by workspace
    #[arg(long, value_name = "WORKSPACE")]
    workspace: Option<WorkspaceId>,
    /// Only events at or after this time: a timestamp, or a relative time such as 90m, 24h or 7d
    #[arg(long, value_name = "WHEN", value_parser = instant)]
    since: Option<Timestamp>,
    /// Only events before this time: a timestamp or a relative time
    #[arg(long, value_name = "WHEN", value_parser = instant)]
    until: Option<Timestamp>,
    /// Show one event, by ID, by a position from a response, or by stream and sequence number, such as
    /// `CONTROL_PLANE_00:12`
    #[arg(long, value_name = "ID|POSITION", value_parser = which)]
    event: Option<Which>,
    /// Include each event's full payload
    #[arg(long)]
    payloads: bool,
}

/// A single event, identified by ID or position.
#[derive(Debug, Clone)]
enum Which {
    Id(EventId),
    At(Positions),
}

/// The source of messages.
enum Source {
    File(Recording),
    Log(Arc<dyn Journal>),
}

pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let source = match &args.from {
        Some(file) => Source::File(Recording::open(file).await?),
        None => Source::Log(ops::log::open(&global.context()?).await?),
    };
    let screen = global.screen();
    let mut shown = 0_u64;
    let mut show = |message: &Message| {
        if args.takes(&message.entry) {
            shown += 1;
            args.show(screen, message);
        }
        !is_closed()
    };
    match source {
        Source::File(mut recording) => {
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
    Ok(())
}

impl Args {
    /// Reads each stream that may contain matching events, up to its current end.
    async fn read(
        &self,
        journal: &dyn Journal,
        show: &mut impl FnMut(&Message) -> bool,
    ) -> Result<(), Failure> {
        let ends = export::ends(journal).await.map_err(unreadable)?;
        for (stream, end) in ends {
            if !self.may_be_in(stream, journal) {
                continue;
            }
            let reading = Reading::begin(journal, stream, end).await;
            let mut reading = reading.map_err(unreadable)?;
            while let Some(entries) = reading.next().await.map_err(unreadable)? {
                for entry in entries {
                    let message = Message {
                        entry,
                        is_changed: false,
                    };
                    if !show(&message) {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }

    fn may_be_in(&self, stream: StreamId, journal: &dyn Journal) -> bool {
        let is_at = match &self.event {
            Some(Which::At(positions)) => positions.get(stream) > 0,
            Some(Which::Id(_)) | None => true,
        };
        // An execution's shard depends only on its ID.
        let of_execution = self.execution.map(|id| {
            let shard = contracts::subject::Shard::of(&id.to_string());
            let subject = format!("controlPlane.x.execution.{shard}.");
            journal.stream_count().stream_of_subject(&subject)
        });
        is_at && of_execution.is_none_or(|wanted| wanted == Some(stream))
    }

    fn takes(&self, entry: &Entry) -> bool {
        let Entry {
            position, recorded, ..
        } = entry;
        let is_at = match &self.event {
            Some(Which::At(positions)) => positions.get(position.stream) == position.sequence,
            Some(Which::Id(id)) => recorded.as_ref().is_ok_and(|it| it.id() == *id),
            None => true,
        };
        if !is_at {
            return false;
        }
        if let Ok(recorded) = recorded {
            return self.fits(recorded);
        }
        // Show an undecodable event if its subject suggests that it may match.
        let id = self.execution.map(|id| id.to_string());
        let workspace = self.workspace.as_ref().map(|it| format!(".{it}."));
        let has = |part: Option<String>| part.is_none_or(|part| entry.raw.subject.contains(&part));
        self.types.is_empty() && has(id) && has(workspace)
    }

    fn fits(&self, recorded: &Recorded) -> bool {
        let aggregate = &recorded.subject.aggregate;
        let time = recorded.time();
        self.execution
            .is_none_or(|id| aggregate.execution_id() == Some(id))
            && self
                .workspace
                .as_ref()
                .is_none_or(|it| it == aggregate.workspace())
            && (self.types.is_empty() || self.is_named(recorded.event.name()))
            && self.since.is_none_or(|since| time >= since)
            && self.until.is_none_or(|until| time < until)
    }

    fn is_named(&self, event: EventName) -> bool {
        let name = event.as_str();
        self.types
            .iter()
            .any(|wanted| match wanted.strip_suffix('*') {
                Some(beginning) => name.starts_with(beginning),
                None => wanted == name,
            })
    }

    fn show(&self, screen: Screen, message: &Message) {
        let Message { entry, is_changed } = message;
        let place = place(entry.position);
        let told = entry.recorded.as_ref().map_err(|error| chain(error));
        let told = told.and_then(|recorded| {
            let event = cloud_event_json(entry.position, recorded, Payloads::Whole);
            Ok((recorded, event.map_err(|error| chain(&error))?))
        });
        let (recorded, mut event) = match told {
            Ok(told) => told,
            Err(why) => {
                let Position { stream, sequence } = entry.position;
                let subject = &entry.raw.subject;
                let unreadable = json!({
                    "stream": stream.name(), "sequence": sequence.to_string(), "subject": subject,
                    "unreadable": why,
                });
                screen.answer(&unreadable, || {
                    let told = format!(
                        "{place}  {}: cannot decode the event: {}",
                        plain(subject),
                        plain(&why)
                    );
                    screen.alert(&told)
                });
                return;
            }
        };
        if *is_changed && let Some(members) = event.as_object_mut() {
            members.insert("changed".to_owned(), json!(true));
        }
        screen.answer(&event, || {
            let told = serde_json::from_value::<CloudEvent>(event.clone());
            let told = told.map(|event| watch::named(screen, &event));
            let aggregate = &recorded.subject.aggregate;
            let mut text = format!(
                "{}  {}/{}  {}",
                screen.faint(&format!("{place}  {}", recorded.time())),
                aggregate.workspace(),
                plain(aggregate.id()),
                told.unwrap_or_default()
            );
            if *is_changed {
                text.push_str("\n  ");
                text.push_str(&screen.alert("modified after export"));
            }
            if self.payloads
                && let Some(data) = event.get("data")
            {
                text.push('\n');
                text.push_str(&pretty(data, "  "));
            }
            text
        });
    }
}

/// Formats a position as `--event` accepts it.
fn place(Position { stream, sequence }: Position) -> String {
    format!("{}:{sequence}", stream.name())
}

fn which(text: &str) -> Result<Which, String> {
    if let Ok(id) = text.parse() {
        return Ok(Which::Id(id));
    }
    if let Ok(positions) = text.parse() {
        return Ok(Which::At(positions));
    }
    let place = text.split_once(':').and_then(|(stream, sequence)| {
        let (stream, sequence) = (StreamId::named(stream)?, sequence.parse().ok()?);
        Some(Position { stream, sequence })
    });
    place.map(|place| Which::At(place.into())).ok_or_else(|| {
        "use an event ID, a position from a response, or a stream and sequence number such as CONTROL_PLANE_00:12"
            .to_owned()
    })
}

fn unreadable(error: impl Into<export::ExportError>) -> Failure {
    Failure::unreachable("cannot read the log", error.into())
}
