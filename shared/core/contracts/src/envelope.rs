//! The wire format of events: `CloudEvents` 1.0 in the binary mode of the NATS binding, with a `MessagePack`
//! payload. Each event is hashed and chained to its predecessor.
//!
//! Headers add overhead to every transfer, so there are few of them and none duplicates the subject. This module
//! always operates on the stored bytes, never on re-encoded ones.

use std::{borrow::Cow, collections::BTreeMap, fmt::Write as _, str::FromStr};

use bytes::Bytes;

use crate::{
    canonical::Digest,
    event::EventName,
    ids::EventId,
    subject::{ROOT, Subject},
    time::Timestamp,
};

pub const CONTENT_TYPE: &str = "application/msgpack";
const SPEC_VERSION: &str = "1.0";

/// The maximum number of headers in a stored event, and the maximum size in bytes of a header name and value.
pub const HEADERS_MAX: usize = 32;
pub const HEADER_NAME_BYTES_MAX: usize = 256;
pub const HEADER_VALUE_BYTES_MAX: usize = 4096;

/// The maximum size of an inline payload. Larger payloads are kept in the object store under their digest
/// (`ce-dataref`), so that streams remain fast to read and no message approaches the broker's 1 MiB limit.
pub const INLINE_PAYLOAD_BYTES_MAX: usize = 256 * 1024;

/// Header names and values in wire format, sorted by name, excluding `Nats-*`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Headers(Vec<(Cow<'static, str>, String)>);

/// The bytes of one event, and the subject at which they are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    pub subject: Subject,
    pub headers: Headers,
    /// The complete payload, even if the stored message only references it with `ce-dataref`.
    pub payload: Bytes,
}

/// The decoded headers of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attributes {
    pub id: EventId,
    pub event: EventName,
    /// The service that wrote the event, as `/control-plane/<service>`.
    pub source: String,
    pub time: Timestamp,
    /// W3C trace context, as it was received.
    pub traceparent: Option<String>,
    /// W3C trace state: vendor-specific trace data added by upstream systems.
    pub tracestate: Option<String>,
    /// The event or timer that caused this event.
    pub causation: Option<EventId>,
    /// The hash of the previous version. Absent for version 1.
    pub prev_hash: Option<Digest>,
    /// The digest of a payload that was too large to be stored in the event itself.
    pub data_ref: Option<Digest>,
    /// Headers added by a newer writer. They are preserved and hashed, but not interpreted.
    pub extensions: BTreeMap<String, String>,
}

/// The reason a set of headers is invalid for an event in the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHeaders {
    #[error("header `{0}` is missing")]
    Missing(&'static str),
    #[error("duplicate header `{0}`")]
    Duplicate(String),
    #[error("header name `{0}` must be printable lowercase ASCII")]
    NotLowerCase(String),
    #[error("invalid value `{value}` for header `{name}`")]
    Value { name: String, value: String },
    #[error("more than {HEADERS_MAX} headers")]
    TooMany,
    #[error(
        "header `{0}` is too long: the limits are {HEADER_NAME_BYTES_MAX} bytes for the name and \
         {HEADER_VALUE_BYTES_MAX} for the value"
    )]
    TooLong(String),
}

/// Received headers in borrowed form, with the same order and guarantees as [`Headers`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BorrowedHeaders<'a>(Vec<(&'a str, &'a str)>);

impl Headers {
    /// Parses headers as the broker delivers them, one pair per value. Drops the broker's own headers (`Nats-*`)
    /// and rejects headers that are invalid for a stored event.
    pub fn from_wire<N: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (N, V)>,
    ) -> Result<Self, InvalidHeaders> {
        let pairs: Vec<_> = pairs.into_iter().collect();
        let pairs = pairs.iter();
        let fields =
            BorrowedHeaders::from_wire(pairs.map(|(name, value)| (name.as_ref(), value.as_ref())))?;
        let owned = |(name, value): (&str, &str)| (name.to_owned().into(), value.to_owned());
        Ok(Self(fields.iter().map(owned).collect()))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_ref(), value.as_str()))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter()
            .find_map(|(known, value)| (known == name).then_some(value))
    }

    pub fn fields(&self) -> BorrowedHeaders<'_> {
        BorrowedHeaders(self.iter().collect())
    }
}

impl<'a> BorrowedHeaders<'a> {
    /// Like [`Headers::from_wire`], but borrows.
    pub fn from_wire(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, InvalidHeaders> {
        let mut fields: Vec<(&str, &str)> = Vec::with_capacity(HEADERS_MAX / 2);
        for (name, value) in pairs {
            if is_broker_header(name) {
                continue;
            }
            check(name, value)?;
            match search_sorted(&fields, name) {
                Ok(_) => return Err(InvalidHeaders::Duplicate(name.to_owned())),
                Err(index) => fields.insert(index, (name, value)),
            }
            if fields.len() > HEADERS_MAX {
                return Err(InvalidHeaders::TooMany);
            }
        }
        Ok(Self(fields))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.iter().copied()
    }

    pub fn get(&self, name: &str) -> Option<&'a str> {
        self.iter()
            .find_map(|(known, value)| (known == name).then_some(value))
    }

    fn required(&self, name: &'static str) -> Result<&'a str, InvalidHeaders> {
        self.get(name).ok_or(InvalidHeaders::Missing(name))
    }

    fn parse_optional<T: FromStr>(&self, name: &'static str) -> Result<Option<T>, InvalidHeaders> {
        self.get(name)
            .map(|value| value.parse().map_err(|_| invalid_value(name, value)))
            .transpose()
    }
}

/// Returns the index of a name in a list sorted by name, or its insertion index. Checks the end of the list first,
/// because names almost always arrive in order.
fn search_sorted<N: AsRef<str>, V>(sorted: &[(N, V)], name: &str) -> Result<usize, usize> {
    match sorted.last() {
        Some((last, _)) if last.as_ref() >= name => {
            sorted.binary_search_by(|(known, _)| known.as_ref().cmp(name))
        }
        Some(_) | None => Err(sorted.len()),
    }
}

/// Rejects a header that is invalid for a stored event.
fn check(name: &str, value: &str) -> Result<(), InvalidHeaders> {
    if name.len() > HEADER_NAME_BYTES_MAX {
        return Err(InvalidHeaders::TooLong(printable(name)));
    }
    if name.is_empty()
        || !all_bytes(name, |b| {
            b.is_ascii_graphic() && !b.is_ascii_uppercase() && b != b':'
        })
    {
        return Err(InvalidHeaders::NotLowerCase(printable(name)));
    }
    if value.len() > HEADER_VALUE_BYTES_MAX {
        return Err(InvalidHeaders::TooLong(name.to_owned()));
    }
    if !all_bytes(value, |b| !b.is_ascii_control()) {
        return Err(invalid_value(name, value));
    }
    Ok(())
}

/// Returns whether `holds` is true for every byte. The loop does not short-circuit, so that it can be vectorized.
fn all_bytes(text: &str, predicate: impl Fn(u8) -> bool) -> bool {
    text.bytes().fold(true, |all, byte| all & predicate(byte))
}

/// Returns whether the header is added or read by the broker. Such headers are not part of the event.
pub fn is_broker_header(name: &str) -> bool {
    name.get(..5)
        .is_some_and(|prefix| prefix.eq_ignore_ascii_case("nats-"))
}

fn printable(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(64).collect()
}

fn invalid_value(name: &str, value: &str) -> InvalidHeaders {
    InvalidHeaders::Value {
        name: name.to_owned(),
        value: printable(value),
    }
}

impl Attributes {
    pub fn to_headers(&self) -> Headers {
        let event = [ROOT, self.event.as_str()].join(".");
        let causation = self.causation.map(|id| id.to_string());
        let data_ref = self.data_ref.map(|digest| format!("sha256:{digest}"));
        let prev_hash = self.prev_hash.map(|hash| hash.to_string());
        let traceparent = self.traceparent.as_deref().map(percent_encode);
        let tracestate = self.tracestate.as_deref().map(percent_encode);
        // Sorted by name.
        let known = [
            ("ce-causationid", causation),
            ("ce-datacontenttype", Some(CONTENT_TYPE.to_owned())),
            ("ce-dataref", data_ref),
            ("ce-id", Some(self.id.to_string())),
            ("ce-prevhash", prev_hash),
            ("ce-source", Some(percent_encode(&self.source))),
            ("ce-specversion", Some(SPEC_VERSION.to_owned())),
            ("ce-time", Some(self.time.to_string())),
            ("ce-type", Some(event)),
            ("traceparent", traceparent),
            ("tracestate", tracestate),
        ];
        let mut headers = Vec::with_capacity(known.len());
        headers.extend(
            known
                .into_iter()
                .filter_map(|(name, value)| Some((Cow::Borrowed(name), value?))),
        );
        for (name, value) in &self.extensions {
            let name = format!("ce-{name}");
            if let Err(index) = search_sorted(&headers, &name) {
                headers.insert(index, (name.into(), percent_encode(value)));
            }
        }
        Headers(headers)
    }

    pub fn from_headers(headers: &Headers) -> Result<Self, InvalidHeaders> {
        Self::from_borrowed_headers(&headers.fields())
    }

    pub fn from_borrowed_headers(headers: &BorrowedHeaders<'_>) -> Result<Self, InvalidHeaders> {
        let version = headers.required("ce-specversion")?;
        if version != SPEC_VERSION {
            return Err(invalid_value("ce-specversion", version));
        }
        // Accept both header names, because drafts of the CloudEvents NATS binding use both.
        let spellings = ["ce-datacontenttype", "content-type"];
        let mut present = spellings
            .into_iter()
            .filter_map(|name| Some((name, headers.get(name)?)));
        if let Some((name, value)) = present.clone().find(|(_, value)| *value != CONTENT_TYPE) {
            return Err(invalid_value(name, value));
        }
        present
            .next()
            .ok_or(InvalidHeaders::Missing("ce-datacontenttype"))?;
        let text = |name: &'static str| {
            let value = headers.required(name)?;
            percent_decode(value).ok_or_else(|| invalid_value(name, value))
        };
        let event_type = headers.required("ce-type")?;
        let event = event_type
            .strip_prefix(ROOT)
            .and_then(|rest| EventName::parse(rest.strip_prefix('.')?))
            .ok_or_else(|| invalid_value("ce-type", event_type))?;
        let data_ref = headers
            .get("ce-dataref")
            .map(|value| {
                value
                    .strip_prefix("sha256:")
                    .and_then(|digest| digest.parse().ok())
                    .ok_or_else(|| invalid_value("ce-dataref", value))
            })
            .transpose()?;
        let known = [
            "ce-specversion",
            "ce-id",
            "ce-source",
            "ce-type",
            "ce-time",
            "ce-datacontenttype",
            "ce-causationid",
            "ce-prevhash",
            "ce-dataref",
        ];
        let extensions = headers
            .iter()
            .filter(|(name, _)| !known.contains(name))
            .filter_map(|(name, value)| Some((name.strip_prefix("ce-")?, value)))
            .map(|(name, value)| {
                let value = percent_decode(value).ok_or_else(|| invalid_value(name, value))?;
                Ok((name.to_owned(), value))
            })
            .collect::<Result<_, InvalidHeaders>>()?;
        Ok(Self {
            id: headers
                .parse_optional("ce-id")?
                .ok_or(InvalidHeaders::Missing("ce-id"))?,
            event,
            source: text("ce-source")?,
            time: headers
                .parse_optional("ce-time")?
                .ok_or(InvalidHeaders::Missing("ce-time"))?,
            traceparent: headers
                .get("traceparent")
                .map(|_| text("traceparent"))
                .transpose()?,
            tracestate: headers
                .get("tracestate")
                .map(|_| text("tracestate"))
                .transpose()?,
            causation: headers.parse_optional("ce-causationid")?,
            prev_hash: headers.parse_optional("ce-prevhash")?,
            data_ref,
            extensions,
        })
    }
}

impl Envelope {
    /// Returns the SHA-256 digest of `cp.event.v1`, the subject, all headers sorted by name, and the payload,
    /// computed over the stored bytes. `shared/docs/internals/event-log.md` (Envelope and hash) documents the layout, and committed
    /// test vectors verify it.
    pub fn hash(&self) -> Digest {
        let subject = self.subject.text();
        hash_message(&subject, self.headers.iter(), &self.stored_payload())
    }

    /// Returns the payload as stored in the stream. It is empty if `ce-dataref` references the payload, in which
    /// case the hash covers that header.
    pub fn stored_payload(&self) -> Bytes {
        if self.headers.get("ce-dataref").is_some() {
            Bytes::new()
        } else {
            self.payload.clone()
        }
    }
}

/// Like [`Envelope::hash`], for a message whose subject and headers this version may not know. The
/// headers must be sorted by name, and the payload must be as it is stored.
pub fn hash_message<'a>(
    subject: &str,
    headers: impl IntoIterator<Item = (&'a str, &'a str)>,
    stored_payload: &[u8],
) -> Digest {
    // Hash everything in one call: hashing forty short strings individually takes twice as long.
    let mut head = String::with_capacity(1024);
    for part in ["cp.event.v1\n", subject, "\n"] {
        head.push_str(part);
    }
    for (name, value) in headers {
        for part in [name, ":", value, "\n"] {
            head.push_str(part);
        }
    }
    head.push('\n');
    Digest::of_joined([head.as_bytes(), stored_payload])
}

/// Percent-encodes space, `"`, `%` and everything outside U+0021 to U+007E, as the `CloudEvents`
/// bindings require.
pub fn percent_encode(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_graphic() && byte != b'"' && byte != b'%';
    if all_bytes(text, is_plain) {
        return text.to_owned();
    }
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if is_plain(byte) {
            encoded.push(char::from(byte));
        } else {
            // Writing to a `String` cannot fail.
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded
}

/// Decodes a percent-encoded string. Returns `None` for a malformed escape or invalid UTF-8.
pub fn percent_decode(text: &str) -> Option<String> {
    if all_bytes(text, |byte| byte != b'%') {
        return Some(text.to_owned());
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&first, tail)) = rest.split_first() {
        if first == b'%' {
            let (hex, tail) = tail.split_at_checked(2)?;
            if !hex.iter().all(u8::is_ascii_hexdigit) {
                return None;
            }
            bytes.push(u8::from_str_radix(std::str::from_utf8(hex).ok()?, 16).ok()?);
            rest = tail;
        } else {
            bytes.push(first);
            rest = tail;
        }
    }
    String::from_utf8(bytes).ok()
}
