//! An export of the log that a test can modify and then reseal, as if it had been written that way.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    envelope::Envelope,
    event::{Event, EventName},
    position::{Position, StreamId},
    record::RecordedEvent,
    subject::{AggregateId, Subject},
};
use journal::{
    Journal,
    stored::{Entry, Raw},
};
use replay::{
    Options, ReplayError, Report, Selection, Source,
    export::{self, Header, Line, erasure_watch::ErasureWatch},
};
use serde_json::Value;
use tempfile::NamedTempFile;

#[derive(Clone)]
pub struct Copy {
    pub header: Header,
    pub lines: Vec<Line>,
}

impl Copy {
    pub async fn of(journal: &dyn Journal) -> Self {
        let mut written = Vec::new();
        export::run(journal, &mut written, &mut ErasureWatch::default())
            .await
            .unwrap();
        let text = String::from_utf8(written).unwrap();
        let mut lines = text.lines();
        Self {
            header: serde_json::from_str(lines.next().unwrap()).unwrap(),
            lines: lines
                .map(|line| serde_json::from_str(line).unwrap())
                .collect(),
        }
    }

    /// Modifies the payload of the aggregate's first event with this name, and returns the event's version.
    #[track_caller]
    pub fn change(
        &mut self,
        aggregate: &AggregateId,
        name: EventName,
        change: impl FnOnce(&mut Value),
    ) -> u64 {
        let line = self.line(aggregate, name);
        let mut json = decode(line).to_json().unwrap();
        let before = json.clone();
        change(&mut json);
        assert_ne!(json, before, "nothing was changed");
        encode(line, &Event::from_json(name, json).unwrap());
        subject(line).version
    }

    #[track_caller]
    pub fn line(&mut self, aggregate: &AggregateId, name: EventName) -> &mut Line {
        self.lines
            .iter_mut()
            .find(|line| {
                let subject = subject(line);
                subject.aggregate == *aggregate && subject.event == name
            })
            .unwrap_or_else(|| panic!("{aggregate} has no `{name}`"))
    }

    /// Replaces the aggregate's first event of the same name with a forged one, and reseals the copy.
    pub fn substitute(&mut self, forged: &Envelope) {
        let line = self.line(&forged.subject.aggregate, forged.subject.event);
        let position = line.clone().entry().unwrap().position;
        *line = Line::from(&Entry::new(position, Raw::from(forged)).stored_at(line.stored_at));
        self.reseal();
    }

    /// Recomputes the hash chain, linking each event to its current predecessor.
    pub fn reseal(&mut self) {
        let mut hashes = BTreeMap::new();
        for line in &mut self.lines {
            let aggregate = subject(line).aggregate;
            if let Some(hash) = hashes.get(&aggregate) {
                *header(line, "ce-prevhash").unwrap() = ToString::to_string(hash);
            }
            let entry = line.clone().entry().unwrap();
            hashes.insert(aggregate, entry.raw.envelope().unwrap().hash());
            *line = Line::from(&entry);
        }
    }

    /// Returns the copy in the older export format that has no broker timestamps.
    pub fn without_stored_times(&self) -> Self {
        let mut copy = self.without_checks();
        for line in &mut copy.lines {
            line.stored_at = None;
        }
        copy
    }

    /// Returns the copy in the older export format that has no per-line checks.
    pub fn without_checks(&self) -> Self {
        let mut copy = self.clone();
        for line in &mut copy.lines {
            line.check = None;
        }
        copy
    }

    /// Appends a line to its stream.
    pub fn push(&mut self, mut line: Line) {
        let stream = StreamId::parse_name(&line.stream).unwrap();
        line.sequence = self.header.positions.get(stream) + 1;
        self.header.positions.advance(Position {
            stream,
            sequence: line.sequence,
        });
        let entry = line.entry().unwrap();
        self.lines.push(Line::from(&entry));
    }

    pub fn text(&self) -> String {
        let mut text = serde_json::to_string(&self.header).unwrap() + "\n";
        for line in &self.lines {
            text += &serde_json::to_string(line).unwrap();
            text += "\n";
        }
        text
    }

    pub async fn replay(&self) -> Report {
        self.replay_with(&Options::default()).await
    }

    pub async fn replay_with(&self, options: &Options) -> Report {
        let file = written(self.text());
        let source = Source::File(file.path().into());
        let report = replay::run_with_options(source, &Selection::All, options, &mut |_| {}).await;
        report.unwrap()
    }

    /// Replays the copy and checks the exit code.
    pub async fn replay_with_exit_code(&self, code: u8) -> Report {
        let report = self.replay().await;
        assert_eq!(report.exit_code(), code, "{report}");
        report
    }
}

/// Writes a temporary file, which is deleted when the returned value is dropped.
pub fn written(content: impl AsRef<[u8]>) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    file
}

pub async fn replay_file(content: impl AsRef<[u8]>) -> Result<Report, ReplayError> {
    let file = written(content);
    replay::run(Source::File(file.path().into()), &Selection::All).await
}

pub fn subject(line: &Line) -> Subject {
    line.subject.parse().unwrap()
}

pub fn recorded(line: &Line) -> RecordedEvent {
    line.clone().entry().unwrap().recorded.unwrap()
}

pub fn header<'a>(line: &'a mut Line, name: &str) -> Option<&'a mut String> {
    let header = line.headers.iter_mut().find(|(found, _)| found == name);
    header.map(|(_, value)| value)
}

pub fn decode(line: &Line) -> Event {
    let payload = STANDARD.decode(&line.payload).unwrap();
    Event::decode(subject(line).event, &payload).unwrap()
}

pub fn encode(line: &mut Line, event: &Event) {
    line.payload = STANDARD.encode(event.encode().unwrap());
}
