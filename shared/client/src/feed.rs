//! Live feeds: server-sent events that carry complete `CloudEvents`. A disconnected feed reconnects and resumes
//! from its last position.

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
const SILENCE_MAX: Duration = Duration::from_mins(1);

/// The maximum number of consecutive reconnects without receiving an event. They take about 13 s in total, which
/// allows for a server restart.
const REOPENED_MAX: u32 = 7;
const REOPEN_AFTER_MIN: Duration = Duration::from_millis(100);

/// The maximum delay before an endless feed reconnects.
const REOPEN_AFTER_MAX: Duration = Duration::from_secs(5);

/// The maximum size of an event in a feed. A stored payload can grow when encoded as JSON.
const BLOCK_BYTES_MAX: usize = 2 * journal::object::OBJECT_BYTES_MAX;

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
    pub fn known(&self) -> Option<EventName> {
        EventName::parse(self.name())
    }

    pub fn text(&self, member: &str) -> Option<&str> {
        self.data.get(member)?.as_str()
    }

    /// Returns true if only a retry can follow this event.
    pub fn is_end(&self) -> bool {
        match self.known() {
            Some(EventName::ExecutionCompleted | EventName::ExecutionFailed) => true,
            Some(EventName::PlanRejected) => self.data.get("final") == Some(&Value::Bool(true)),
            Some(EventName::CallerReported) => self.text("state") == Some("collected"),
            Some(_) | None => false,
        }
    }
}

/// A message from a feed.
#[derive(Debug, Clone)]
pub enum Item {
    Event(CloudEvent),
    /// Sent only by feeds created with [`Feed::with_progress`].
    Progress(StepProgress),
}

/// Whether the last event ends the feed.
#[derive(PartialEq)]
enum End {
    No,
    /// The event finishes the execution unless it is retried.
    Perhaps,
    Yes,
}

/// A live feed, starting at its first event.
pub struct Feed<'a> {
    api: &'a Api,
    path: String,
    /// The maximum number of consecutive reconnects without an event. `None` for an endless feed, which always
    /// reconnects.
    reopened_max: Option<u32>,
    response: Option<reqwest::Response>,
    unread: Vec<u8>,
    ready: VecDeque<Item>,
    last: Option<String>,
    reopened: u32,
    /// True once the feed has connected. The server was recently reachable, so later failures may be transient.
    opened: bool,
    end: End,
    /// `tells` enables a message when the connection is lost. `told` is true once it has been printed.
    tells: bool,
    told: bool,
}

impl<'a> Feed<'a> {
    /// Returns a feed of an execution's events, until it finishes.
    pub fn of(api: &'a Api, execution: ExecutionId) -> Self {
        let path = format!("/v1/executions/{execution}/events");
        Self::at(api, path, Some(REOPENED_MAX))
    }

    /// Returns a feed of an execution's events and step progress, until it finishes.
    pub fn with_progress(api: &'a Api, execution: ExecutionId) -> Self {
        let path = format!("/v1/executions/{execution}/events?progress=true");
        Self::at(api, path, Some(REOPENED_MAX))
    }

    /// Returns an endless feed. If `tells` is set, it reports disconnects and reconnects on standard error.
    pub fn endless(api: &'a Api, path: String, tells: bool) -> Self {
        Self {
            tells,
            ..Self::at(api, path, None)
        }
    }

    fn at(api: &'a Api, path: String, reopened_max: Option<u32>) -> Self {
        Self {
            api,
            path,
            reopened_max,
            response: None,
            unread: Vec::new(),
            ready: VecDeque::new(),
            last: None,
            reopened: 0,
            opened: false,
            end: End::No,
            tells: false,
            told: false,
        }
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
            if let Some(item) = self.ready.pop_front() {
                let Item::Event(event) = &item else {
                    return Ok(Some(item));
                };
                self.end = if self.reopened_max.is_none() || !event.is_end() {
                    End::No
                } else if event.known() == Some(EventName::ExecutionCompleted) {
                    End::Yes
                } else {
                    End::Perhaps
                };
                self.reopened = 0;
                return Ok(Some(item));
            }
            match self.end {
                End::No => {}
                End::Perhaps => {
                    // Reconnect to find out whether more events follow.
                    self.end = End::No;
                    self.response = None;
                    self.unread.clear();
                }
                End::Yes => return Ok(None),
            }
            self.read().await?;
        }
    }

    /// Returns the log position of the last event.
    pub fn position(&self) -> Option<Positions> {
        self.last.as_deref()?.parse().ok()
    }

    async fn read(&mut self) -> Result<(), Failure> {
        let mut response = match self.response.take() {
            Some(response) => response,
            None => match self.api.open_feed(&self.path, self.last.as_deref()).await {
                Ok(response) => response,
                Err(failure) if self.opened && passes(&failure) => return self.broke().await,
                Err(failure) => return Err(failure),
            },
        };
        self.opened = true;
        if std::mem::take(&mut self.told) {
            eprintln!("reconnected");
        }
        // This status means that there are no more events.
        if response.status() == StatusCode::NO_CONTENT {
            self.end = End::Yes;
            return Ok(());
        }
        let silence = tokio::time::timeout(SILENCE_MAX, response.chunk()).await;
        if let Ok(Ok(Some(bytes))) = silence {
            self.unread.extend_from_slice(&bytes);
            self.response = Some(response);
            // Rescanning a large event for every chunk would take quadratic time.
            if !bytes.contains(&b'\n') && self.unread.len() <= BLOCK_BYTES_MAX {
                return Ok(());
            }
            return self.take_blocks();
        }
        self.broke().await
    }

    /// Backs off before the feed resumes after the last complete event.
    async fn broke(&mut self) -> Result<(), Failure> {
        self.unread.clear();
        self.reopened += 1;
        if self.tells && self.reopened > 2 && !self.told {
            eprintln!("the control plane is not responding: reconnecting from the last position");
            self.told = true;
        }
        if self.reopened_max.is_some_and(|max| self.reopened > max) {
            return Err(Failure::Unsuccessful(
                "the live feed keeps disconnecting: try again later".to_owned(),
            ));
        }
        let doubled = 2_u32.saturating_pow(self.reopened - 1);
        let mut pause = REOPEN_AFTER_MIN.saturating_mul(doubled);
        if self.reopened_max.is_none() {
            pause = pause.min(REOPEN_AFTER_MAX);
        }
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// Parses all complete events. Each is terminated by an empty line.
    fn take_blocks(&mut self) -> Result<(), Failure> {
        while let Some(end) = find(&self.unread, b"\n\n") {
            let block: Vec<u8> = self.unread.drain(..end + 2).collect();
            let (id, event) = parse(&String::from_utf8_lossy(&block))?;
            if id.is_some() {
                self.last = id;
            }
            self.ready.extend(event);
        }
        if self.unread.len() > BLOCK_BYTES_MAX {
            return Err(unreadable("an event exceeds the size limit"));
        }
        Ok(())
    }
}

/// Returns true if the failure is transient.
fn passes(failure: &Failure) -> bool {
    match failure {
        Failure::Unreachable { .. } => true,
        Failure::Refused(refusal) => matches!(refusal.status, 429 | 503),
        Failure::Unsuccessful(_)
        | Failure::Usage(_)
        | Failure::Undecided(_)
        | Failure::Interrupted
        | Failure::Other(_) => false,
    }
}

/// Parses a block into its ID and event. A block without an event can still have an ID, which is the reader's
/// position.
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
    let item = item.map_err(|error| unreadable(&error.to_string()))?;
    Ok((id, Some(item)))
}

fn find(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes
        .windows(wanted.len())
        .position(|window| window == wanted)
}

fn unreadable(why: &str) -> Failure {
    Failure::Other(anyhow::anyhow!("cannot read the live feed: {why}"))
}
