//! Reads the output of [`super::run`], one message at a time. Errors identify the line that is actually wrong, not
//! the line where the problem becomes visible.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use contracts::position::{Position, StreamId};
use journal::{layout::StreamCount, stored::Entry};

use super::{
    FORMAT, Header, InvalidLine, Item, Line, OmittedLine,
    lines::{LineReader, ReadLineError, TextLine},
};

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot read `{}`", path.display())]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("`{}` is not a log export: create one with `events export`", path.display())]
    NotAnExport { path: PathBuf },
    #[error("line {line} of `{}` is invalid: {reason}", path.display())]
    Line {
        path: PathBuf,
        line: u64,
        reason: LineError,
    },
    #[error(
        "`{}` is truncated: stream `{stream}` ends at sequence {reached}, but the header specifies {end}",
        path.display()
    )]
    Truncated {
        path: PathBuf,
        stream: String,
        reached: u64,
        end: u64,
    },
}

#[derive(Debug, thiserror::Error)]
pub enum LineError {
    #[error(transparent)]
    Unreadable(ReadLineError),
    #[error("the file is truncated in the middle of this line")]
    Truncated,
    #[error("the line is corrupt: {0}")]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Invalid(#[from] InvalidLine),
    #[error("the sequence number is {found}, expected {due}")]
    Sequence { found: u64, due: u64 },
    #[error("sequence number {found} is out of order: the line was moved or inserted")]
    Order { found: u64 },
    #[error("the stream is `{found}`, but the event belongs in `{due}`")]
    Stream { found: String, due: String },
    #[error("events are missing before this line: the sequence number is {found}, expected {due}")]
    Gap { found: u64, due: u64 },
    #[error("catalog events must come first: the line was moved")]
    CatalogueFirst,
    #[error(
        "the sequence number exceeds {end}, the last one that the header specifies for this stream: the header \
         was modified, or this line was modified or inserted"
    )]
    BeyondEnd { end: u64 },
}

/// A message from an export.
pub struct Message {
    pub entry: Entry,
    /// True if the message does not match its line's checksum. Older exports have no checksums.
    pub is_modified: bool,
}

/// A reader for an export file.
pub struct ExportReader {
    path: PathBuf,
    lines: LineReader,
    pub header: Header,
    streams: StreamCount,
    reached: BTreeMap<StreamId, u64>,
    /// One line of lookahead, used to determine which of two lines is out of order.
    lookahead: Option<Result<NumberedItem, FileError>>,
}

struct NumberedItem {
    line: u64,
    item: Item,
}

impl ExportReader {
    pub async fn open(path: &Path) -> Result<Self, FileError> {
        let io = |source| FileError::Io {
            path: path.to_owned(),
            source,
        };
        let not_an_export = || FileError::NotAnExport {
            path: path.to_owned(),
        };
        let mut lines = LineReader::open(path).await.map_err(io)?;
        let first = lines
            .next()
            .await
            .map_err(|error| read_error(path, 1, error))?;
        let first = first.ok_or_else(not_an_export)?;
        let header: Header = serde_json::from_slice(&first.bytes).map_err(|_| not_an_export())?;
        let streams = StreamCount::try_new(header.streams).map_err(|_| not_an_export())?;
        if header.format != FORMAT {
            return Err(not_an_export());
        }
        let mut export = Self {
            path: path.to_owned(),
            lines,
            header,
            streams,
            reached: BTreeMap::new(),
            lookahead: None,
        };
        export.lookahead = export.read().await.transpose();
        Ok(export)
    }

    /// Returns the next message, or `None` at the end. Fails if any event up to the positions in the header is missing.
    pub async fn next(&mut self) -> Result<Option<Message>, FileError> {
        while let Some(item) = self.advance(false).await? {
            if let Some(message) = item.into_message() {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Like [`Self::next`], but also returns omitted events, and leaves it to the caller to report gaps.
    pub async fn next_item(&mut self) -> Result<Option<Item>, FileError> {
        self.advance(true).await
    }

    async fn advance(&mut self, allows_gaps: bool) -> Result<Option<Item>, FileError> {
        let Some(current) = self.lookahead.take() else {
            return self.check_complete().map(|()| None);
        };
        let NumberedItem { line, item } = current?;
        self.lookahead = self.read().await.transpose();
        if let Some(reason) = self.order_error(&item) {
            return Err(self.line_error(line, reason));
        }
        let Position { stream, sequence } = item.position();
        let previous = self
            .reached
            .insert(stream, sequence + (item.event_count() - 1));
        let found = sequence;
        let due = previous.unwrap_or(0) + 1;
        if found != due && !allows_gaps {
            return Err(self.line_error(line, LineError::Gap { found, due }));
        }
        Ok(Some(item))
    }

    async fn read(&mut self) -> Result<Option<NumberedItem>, FileError> {
        let next = self.lines.next().await;
        let number = self.lines.number;
        let next = next.map_err(|error| read_error(&self.path, number + 1, error))?;
        let Some(TextLine { bytes, is_last }) = next else {
            return Ok(None);
        };
        let line = serde_json::from_slice::<Line>(&bytes);
        if line.is_err()
            && let Ok(omitted) = serde_json::from_slice::<OmittedLine>(&bytes)
        {
            let item = omitted.item();
            let item = item.map_err(|error| self.line_error(number, error.into()))?;
            return Ok(Some(NumberedItem { line: number, item }));
        }
        let line = line.map_err(|error| {
            let is_truncated = is_last && error.is_eof();
            let reason = if is_truncated {
                LineError::Truncated
            } else {
                error.into()
            };
            self.line_error(number, reason)
        })?;
        let check = line.check;
        let entry = line.entry();
        let entry = entry.map_err(|error| self.line_error(number, error.into()))?;
        let is_changed = check.is_some_and(|check| check != super::compute_checksum(&entry));
        Ok(Some(NumberedItem {
            line: number,
            item: Item::Message(Box::new(Message {
                entry,
                is_modified: is_changed,
            })),
        }))
    }

    /// Returns an error if the message is out of order or in the wrong stream. Missing sequence numbers before the
    /// message are not an error here.
    fn order_error(&self, item: &Item) -> Option<LineError> {
        let Position { stream, sequence } = item.position();
        let count = item.event_count();
        let expected = match item {
            Item::Message(message) => self.streams.stream_of_subject(&message.entry.raw.subject),
            Item::Omitted(_) => None,
        };
        if let Some(expected) = expected.filter(|expected| *expected != stream) {
            return Some(LineError::Stream {
                found: stream.name(),
                due: expected.name(),
            });
        }
        if stream == StreamId::Catalogue && self.reached.keys().any(|other| *other != stream) {
            return Some(LineError::CatalogueFirst);
        }
        let expected = self.reached.get(&stream).map_or(1, |reached| reached + 1);
        let end = self.header.positions.get(stream);
        if sequence != expected {
            let next = self.peek_sequence(stream);
            let continues_in_order =
                next.map_or(expected + count - 1 == end, |next| next == expected + count);
            if continues_in_order {
                return Some(LineError::Sequence {
                    found: sequence,
                    due: expected,
                });
            }
            if sequence < expected || next.is_some_and(|next| next < sequence) {
                return Some(LineError::Order { found: sequence });
            }
        }
        (sequence + (count - 1) > end).then_some(LineError::BeyondEnd { end })
    }

    /// Returns the sequence of the next line, if it belongs to the same stream.
    fn peek_sequence(&self, stream: StreamId) -> Option<u64> {
        let next = self.lookahead.as_ref()?.as_ref().ok()?;
        let position = next.item.position();
        (position.stream == stream).then_some(position.sequence)
    }

    fn check_complete(&self) -> Result<(), FileError> {
        for end in self.header.positions.iter() {
            let reached = self.reached.get(&end.stream).copied().unwrap_or(0);
            if reached < end.sequence {
                return Err(FileError::Truncated {
                    path: self.path.clone(),
                    stream: end.stream.name(),
                    reached,
                    end: end.sequence,
                });
            }
        }
        Ok(())
    }

    fn line_error(&self, line: u64, reason: LineError) -> FileError {
        FileError::Line {
            path: self.path.clone(),
            line,
            reason,
        }
    }
}

fn read_error(path: &Path, line: u64, error: ReadLineError) -> FileError {
    match error {
        ReadLineError::Io(source) => FileError::Io {
            path: path.to_owned(),
            source,
        },
        other @ (ReadLineError::TooLong | ReadLineError::NotText(_)) => FileError::Line {
            path: path.to_owned(),
            line,
            reason: LineError::Unreadable(other),
        },
    }
}
