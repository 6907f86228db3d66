//! The snapshot format of nats-server 2.15: an S2 stream that contains a sequence of records.
//!
//! The first record is the stream's state as JSON. The messages follow, and an empty record ends the snapshot.

use std::io::{self, Read, Write};

use bytes::Bytes;
use contracts::{envelope::is_broker_header, time::Timestamp};

use crate::stored::Raw;

const MAGIC: [u8; 8] = *b"NATSARC1";
const STATE: &str = "state.json";

/// The largest message that a broker can be configured to accept.
const FIELD_BYTES_MAX: usize = 64 * 1024 * 1024;

#[derive(Default)]
pub(super) struct Record {
    pub subject: String,
    /// Nanoseconds since 1970, in zigzag encoding.
    timestamp: u64,
    /// Zero if the record is not a message.
    pub sequence: u64,
    headers: Vec<u8>,
    pub payload: Bytes,
}

impl Record {
    pub fn state(json: String) -> Self {
        Self {
            subject: STATE.to_owned(),
            payload: json.into(),
            ..Self::default()
        }
    }

    pub fn message(sequence: u64, at: Timestamp, raw: Raw) -> Self {
        Self {
            sequence,
            timestamp: at.as_millis().unsigned_abs().saturating_mul(2_000_000),
            ..Self::default()
        }
        .with_content(raw)
    }

    pub fn with_content(self, raw: Raw) -> Self {
        let lines: String = raw
            .headers
            .iter()
            .flat_map(|(name, value)| [name.as_str(), ": ", value.as_str(), "\r\n"])
            .collect();
        Self {
            subject: raw.subject,
            headers: format!("NATS/1.0\r\n{lines}\r\n").into_bytes(),
            payload: raw.payload,
            ..self
        }
    }

    pub fn content(&self) -> Raw {
        let block = String::from_utf8_lossy(&self.headers);
        let headers = block
            .lines()
            .skip(1)
            .filter_map(|it| it.split_once(':'))
            .filter(|(name, _)| !is_broker_header(name));
        Raw {
            subject: self.subject.clone(),
            headers: headers
                .map(|(name, value)| (name.to_owned(), value.trim().to_owned()))
                .collect(),
            payload: self.payload.clone(),
        }
    }
}

pub(super) struct Reader<R: Read>(minlz::s2::Reader<R>);

impl<R: Read> Reader<R> {
    /// Also returns the state record.
    pub fn open(input: R) -> io::Result<(Self, Record)> {
        let mut reader = Self(minlz::s2::Reader::new(input));
        if reader.bytes(MAGIC.len() as u64)? != MAGIC {
            return Err(unsupported());
        }
        let state = reader.record()?;
        if state.subject != STATE {
            return Err(unsupported());
        }
        Ok((reader, state))
    }

    pub fn next_message(&mut self) -> io::Result<Option<Record>> {
        let record = self.record()?;
        if record.sequence > 0 {
            return Ok(Some(record));
        }
        if !record.subject.is_empty() || io::copy(&mut self.0, &mut io::sink())? > 0 {
            return Err(unsupported());
        }
        Ok(None)
    }

    fn record(&mut self) -> io::Result<Record> {
        let subject = self.number()?;
        let timestamp = self.number()?;
        let sequence = self.number()?;
        let headers = self.number()?;
        let payload = self.number()?;
        Ok(Record {
            subject: String::from_utf8(self.bytes(subject)?).map_err(io::Error::other)?,
            timestamp,
            sequence,
            headers: self.bytes(headers)?,
            payload: self.bytes(payload)?.into(),
        })
    }

    fn bytes(&mut self, length: u64) -> io::Result<Vec<u8>> {
        let length = usize::try_from(length)
            .ok()
            .filter(|it| *it <= FIELD_BYTES_MAX);
        let mut bytes = vec![0; length.ok_or_else(unsupported)?];
        self.0.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    /// Reads an unsigned LEB128 number.
    fn number(&mut self) -> io::Result<u64> {
        let mut number = 0;
        let mut byte = [0];
        for shift in (0..u64::BITS).step_by(7) {
            self.0.read_exact(&mut byte)?;
            number |= u64::from(byte[0] & 0x7f) << shift;
            if byte[0] < 0x80 {
                return Ok(number);
            }
        }
        Err(unsupported())
    }
}

pub(super) struct Writer<W: Write>(minlz::s2::Writer<W>);

impl<W: Write> Writer<W> {
    pub fn start(output: W, state: &Record) -> io::Result<Self> {
        let mut writer = Self(minlz::s2::Writer::new(output));
        writer.0.write_all(&MAGIC)?;
        writer.write(state)?;
        Ok(writer)
    }

    pub fn write(&mut self, record: &Record) -> io::Result<()> {
        let fields = [record.subject.as_bytes(), &record.headers, &record.payload];
        let [subject, headers, payload] = fields.map(|it| it.len() as u64);
        for mut number in [subject, record.timestamp, record.sequence, headers, payload] {
            while number >= 0x80 {
                self.0.write_all(&[number.to_le_bytes()[0] | 0x80])?;
                number >>= 7;
            }
            self.0.write_all(&[number.to_le_bytes()[0]])?;
        }
        fields.iter().try_for_each(|it| self.0.write_all(it))
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.write(&Record::default())?;
        self.0.flush()
    }
}

fn unsupported() -> io::Error {
    io::Error::other("the broker's snapshot format is not supported: use nats-server 2.15")
}
