//! Live feeds: server-sent events that carry complete `CloudEvents`. A disconnected feed reconnects and resumes
//! from its last position.
//!
//! The `sse-stream` crate is not used, because it buffers events of any size, hides the comments that keep an idle
//! feed alive, and fails on unknown fields instead of ignoring them.

use std::{collections::VecDeque, time::Duration};

use contracts::{
    canonical::decimal,
    event::EventName,
    ids::ExecutionId,
    position::Positions,
    progress::{SSE_EVENT, StepProgress},
    time::Timestamp,
};
use reqwest::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{api::Api, failure::Failure};

/// The idle time after which a feed is considered disconnected. The server sends at least a comment every 15 s.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// The maximum number of consecutive reconnects without receiving an event. They take about 13 s in total, which
/// allows for a server restart.
const RECONNECTS_MAX: u32 = 7;
const RECONNECT_DELAY_MIN: Duration = Duration::from_millis(100);

/// The maximum reconnect delay of a feed created with [`Feed::endless`].
const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(5);

/// The maximum size of an event in a feed. A stored payload can grow when encoded as JSON.
const BLOCK_BYTES_MAX: usize = 2 * contracts::object::OBJECT_BYTES_MAX;

/// A `CloudEvent` as sent by the API.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CloudEvent {
    pub id: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub source: String,
    pub time: Timestamp,
    #[serde(default)]
    pub data: Map<String, Value>,
    #[serde(flatten)]
    pub others: Map<String, Value>,
}

impl CloudEvent {
    /// Returns the event name, such as `plan.compiled`.
    pub fn name(&self) -> &str {
        self.kind.trim_start_matches("controlPlane.")
    }

    /// Returns the event type, or `None` if this build does not recognize it.
    pub fn event_name(&self) -> Option<EventName> {
        EventName::parse(self.name())
    }

    pub fn string_field(&self, field: &str) -> Option<&str> {
        self.data.get(field)?.as_str()
    }

    /// Returns true if the execution has finished as of this event. It can then resume only through a retry.
    pub fn is_terminal(&self) -> bool {
        match self.event_name() {
            Some(EventName::ExecutionCompleted | EventName::ExecutionFailed) => true,
            Some(EventName::PlanRejected) => self.data.get("final") == Some(&Value::Bool(true)),
            Some(EventName::CallerReported) => self.string_field("state") == Some("collected"),
            Some(_) | None => false,
        }
    }
}

/// A message from a feed.
#[derive(Debug, Clone)]
pub enum Item {
    Event(CloudEvent),
    /// Sent only by feeds created with [`Feed::with_progress`] or [`Feed::with_updates`].
    Progress(StepProgress),
}

/// Whether the last event ends the feed.
#[derive(PartialEq)]
enum EndState {
    No,
    /// The execution has finished, but more events follow if it was retried.
    UnlessRetried,
    Yes,
}

/// A live feed, starting at its first event.
pub struct Feed<'a> {
    api: &'a Api,
    path: String,
    /// The maximum number of consecutive reconnects without an event. `None` for an endless feed, which always
    /// reconnects.
    reconnects_max: Option<u32>,
    response: Option<reqwest::Response>,
    buffer: Vec<u8>,
    /// The items that have been read, each with the feed's position before it.
    ready: VecDeque<(Option<String>, Item)>,
    last_event_id: Option<String>,
    reconnects: u32,
    /// True once the feed has connected. After that, transient failures cause a reconnect instead of an error.
    has_connected: bool,
    end: EndState,
    /// Whether to print a message when the connection is lost. `disconnect_reported` is true once that message has
    /// been printed.
    reports_disconnects: bool,
    disconnect_reported: bool,
}

impl<'a> Feed<'a> {
    /// Returns a feed of an execution's events, until it finishes.
    pub fn for_execution(api: &'a Api, execution: ExecutionId) -> Self {
        let path = format!("/v1/executions/{execution}/events");
        Self::with_path(api, path, Some(RECONNECTS_MAX))
    }

    /// Returns a feed of an execution's events and step progress, until it finishes.
    pub fn with_progress(api: &'a Api, execution: ExecutionId) -> Self {
        let path = format!("/v1/executions/{execution}/events?progress=true");
        Self::with_path(api, path, Some(RECONNECTS_MAX))
    }

    /// Returns the feed of an execution that subscribed to a resource. It stays open after the execution has finished.
    pub fn with_updates(api: &'a Api, execution: ExecutionId) -> Self {
        let path = format!("/v1/executions/{execution}/events?progress=true&updates=true");
        Self::with_path(api, path, None)
    }

    /// Returns a feed that never ends and always reconnects. If `report_disconnects` is set, it reports disconnects
    /// and reconnects on standard error.
    pub fn endless(api: &'a Api, path: String, report_disconnects: bool) -> Self {
        Self {
            reports_disconnects: report_disconnects,
            ..Self::with_path(api, path, None)
        }
    }

    /// Returns a feed that fails soon after it is disconnected, so that its caller can look for another address.
    pub fn until_disconnected(api: &'a Api, path: String) -> Self {
        Self::with_path(api, path, Some(2))
    }

    fn with_path(api: &'a Api, path: String, reconnects_max: Option<u32>) -> Self {
        Self {
            api,
            path,
            reconnects_max,
            response: None,
            buffer: Vec::new(),
            ready: VecDeque::new(),
            last_event_id: None,
            reconnects: 0,
            has_connected: false,
            end: EndState::No,
            reports_disconnects: false,
            disconnect_reported: false,
        }
    }

    /// Opens the feed now, instead of at the first read.
    pub async fn connect(&mut self) -> Result<(), Failure> {
        self.response = Some(self.api.open_feed(&self.path, None).await?);
        self.has_connected = true;
        Ok(())
    }

    /// Waits for the next event. Returns `None` after the execution's final event.
    pub async fn next(&mut self) -> Result<Option<CloudEvent>, Failure> {
        loop {
            match self.next_item().await? {
                Some(Item::Event(event)) => return Ok(Some(event)),
                Some(Item::Progress(_)) => {}
                None => return Ok(None),
            }
        }
    }

    /// Waits for the next event or progress report.
    pub async fn next_item(&mut self) -> Result<Option<Item>, Failure> {
        loop {
            if let Some((_, item)) = self.ready.pop_front() {
                let Item::Event(event) = &item else {
                    return Ok(Some(item));
                };
                self.end = if self.reconnects_max.is_none() || !event.is_terminal() {
                    EndState::No
                } else if event.event_name() == Some(EventName::ExecutionCompleted) {
                    EndState::Yes
                } else {
                    EndState::UnlessRetried
                };
                self.reconnects = 0;
                return Ok(Some(item));
            }
            match self.end {
                EndState::No => {}
                EndState::UnlessRetried => {
                    // Reconnect to check whether the execution was retried and has more events.
                    self.end = EndState::No;
                    self.response = None;
                    self.buffer.clear();
                }
                EndState::Yes => return Ok(None),
            }
            self.read().await?;
        }
    }

    /// Returns the log position from which to resume after the last returned event.
    pub fn position(&self) -> Option<Positions> {
        let id = self.ready.front().map_or(&self.last_event_id, |it| &it.0);
        id.as_deref()?.parse().ok()
    }

    async fn read(&mut self) -> Result<(), Failure> {
        let last = self.last_event_id.as_deref();
        let opened = match self.response.take() {
            Some(response) => Ok(response),
            None => self.api.open_feed(&self.path, last).await,
        };
        let mut response = match opened {
            Err(failure) if self.has_connected && failure.is_transient() => {
                return self.back_off().await;
            }
            opened => opened?,
        };
        self.has_connected = true;
        if std::mem::take(&mut self.disconnect_reported) {
            eprintln!("reconnected");
        }
        // This status means that there are no more events.
        if response.status() == StatusCode::NO_CONTENT {
            self.end = EndState::Yes;
            return Ok(());
        }
        let chunk_result = tokio::time::timeout(IDLE_TIMEOUT, response.chunk()).await;
        if let Ok(Ok(Some(bytes))) = chunk_result {
            self.buffer.extend_from_slice(&bytes);
            self.response = Some(response);
            // Parse only if this chunk can complete an event. Rescanning a large event for every chunk would take
            // quadratic time.
            if !bytes.contains(&b'\n') && self.buffer.len() <= BLOCK_BYTES_MAX {
                return Ok(());
            }
            return self.parse_blocks();
        }
        self.back_off().await
    }

    /// Backs off before the feed resumes after the last complete event.
    async fn back_off(&mut self) -> Result<(), Failure> {
        self.buffer.clear();
        self.reconnects += 1;
        if self.reports_disconnects && self.reconnects > 2 && !self.disconnect_reported {
            eprintln!("the control plane is not responding: reconnecting from the last position");
            self.disconnect_reported = true;
        }
        if self.reconnects_max.is_some_and(|max| self.reconnects > max) {
            return Err(Failure::Unsuccessful(
                "the live feed keeps disconnecting: try again later".to_owned(),
            ));
        }
        let doubled = 2_u32.saturating_pow(self.reconnects - 1);
        let mut pause = RECONNECT_DELAY_MIN.saturating_mul(doubled);
        if self.reconnects_max.is_none() {
            pause = pause.min(RECONNECT_DELAY_MAX);
        }
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// Parses all complete events. Each is terminated by an empty line.
    fn parse_blocks(&mut self) -> Result<(), Failure> {
        while let Some(end) = self.buffer.windows(2).position(|pair| pair == b"\n\n") {
            let block: Vec<u8> = self.buffer.drain(..end + 2).collect();
            let (id, event) = parse(&String::from_utf8_lossy(&block))?;
            self.ready
                .extend(event.map(|it| (self.last_event_id.clone(), it)));
            if id.is_some() {
                self.last_event_id = id;
            }
        }
        if self.buffer.len() > BLOCK_BYTES_MAX {
            let cause = format!("an event exceeds the limit of {BLOCK_BYTES_MAX} bytes");
            return Err(read_error(&cause));
        }
        Ok(())
    }
}

/// Parses one server-sent event block into its ID and item. A block without data can still have an ID, which
/// advances the feed's position.
fn parse(block: &str) -> Result<(Option<String>, Option<Item>), Failure> {
    let mut id = None;
    let mut is_progress = false;
    let mut data = String::new();
    for line in block.lines() {
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "id" => id = Some(value.to_owned()),
            "event" => is_progress = value == SSE_EVENT,
            "data" => {
                if !data.is_empty() {
                    data.push('\n');
                }
                data.push_str(value);
            }
            // Ignore comments and other fields.
            _ => {}
        }
    }
    if data.is_empty() {
        return Ok((id, None));
    }
    let item = if is_progress {
        serde_json::from_str(&data).map(Item::Progress)
    } else {
        serde_json::from_slice(&decimal::tag(data.as_bytes())).map(Item::Event)
    };
    let item = item.map_err(|error| read_error(&error.to_string()))?;
    Ok((id, Some(item)))
}

fn read_error(cause: &str) -> Failure {
    Failure::Other(anyhow::anyhow!("cannot read the live feed: {cause}"))
}
