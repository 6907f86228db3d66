//! Identifiers, with one type per kind. Input is parsed once, at the system boundary, so a value of these types is
//! always well formed.

use std::{
    borrow::{Borrow, Cow},
    fmt,
    str::FromStr,
};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha1::{Digest as _, Sha1};
use uuid::Uuid;

use crate::{canonical::Digest, truncate};

/// A string that is not a valid identifier of the expected kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not {expected}")]
pub struct InvalidId {
    text: String,
    expected: &'static str,
}

impl InvalidId {
    fn new(text: &str, expected: &'static str) -> Self {
        // Truncate the input and remove control characters, because it may be malicious and the message is shown
        // to users.
        let text = text.chars().filter(|c| !c.is_control()).take(64).collect();
        Self { text, expected }
    }
}

/// Computes a `UUIDv5`. Every event needs one, so this replaces the `uuid` crate's slower implementation, which
/// does not use the CPU's SHA-1 instructions.
pub fn uuid_v5(namespace: &Uuid, name: &[u8]) -> Uuid {
    let hash = Sha1::new().chain_update(namespace).chain_update(name);
    let mut bytes = [0; 16];
    for (byte, hashed) in bytes.iter_mut().zip(hash.finalize()) {
        *byte = hashed;
    }
    uuid::Builder::from_sha1_bytes(bytes).into_uuid()
}

/// Implements everything except validation for an identifier with a string representation.
macro_rules! text_form {
    ($name:ident, $format:expr) => {
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                crate::text::deserialize(deserializer)
            }
        }

        impl JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                $format
            }
        }
    };
}

/// Implements `Serialize` for identifiers whose string form is built on demand.
macro_rules! serialize_as_text {
    ($($name:ident)+) => {$(
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                crate::text::serialize(self, serializer)
            }
        }
    )+};
}

macro_rules! uuid_id {
    ($($(#[$doc:meta])* $name:ident)+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Uuid);

        impl $name {
            pub const fn of(uuid: Uuid) -> Self {
                Self(uuid)
            }

            pub const fn uuid(self) -> Uuid {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;

            /// Accepts only the lowercase hyphenated form, so that each ID has exactly one representation.
            fn from_str(text: &str) -> Result<Self, InvalidId> {
                let mut buffer = Uuid::encode_buffer();
                match Uuid::try_parse(text) {
                    Ok(uuid) if uuid.hyphenated().encode_lower(&mut buffer) == text => Ok(Self(uuid)),
                    _ => Err(InvalidId::new(text, "a lowercase hyphenated UUID")),
                }
            }
        }

        serialize_as_text!($name);
        text_form!($name, json_schema!({ "type": "string", "format": "uuid" }));
    )+};
}

impl ExecutionId {
    /// The length of the shortest prefix that a search accepts.
    pub const SHORT_CHARS: usize = 8;

    /// Returns a prefix that is almost always unique. An ID that starts with its time needs all of its milliseconds.
    pub fn short(self) -> String {
        let length = if self.0.get_version_num() == 7 {
            13
        } else {
            Self::SHORT_CHARS
        };
        crate::truncate::chars(&self.to_string(), length)
    }
}

uuid_id! {
    /// The ID of an execution aggregate, which covers an intent and everything that results from it.
    ExecutionId
    /// The ID of an intent. Each execution has one.
    IntentId
    /// The ID of a compiled plan: a `UUIDv5` of the execution ID and the plan's hash.
    PlanId
    /// The ID of a round of voting on a blocked step.
    BlockId
    /// The ID of a draft submitted for an intent.
    DraftId
    /// The ID of an event, or of a timer, which is not stored in the log.
    EventId
    /// The ID of a process instance. It changes each time the process starts.
    Incarnation
    /// The ID of a request to install a skill.
    InstallationId
    /// The ID of a task, which groups the calls of an agent.
    TaskId
    /// The ID of a user's connection to their own account at a tool. Connecting again creates a new one.
    ConnectionId
}

macro_rules! text_id {
    ($($(#[$doc:meta])* $name:ident ( $expected:literal, $max:literal, $pattern:literal ) $check:expr;)+) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(String);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;

            fn from_str(text: &str) -> Result<Self, InvalidId> {
                let check: fn(&str) -> bool = $check;
                if !text.is_empty() && text.len() <= $max && check(text) {
                    Ok(Self(text.to_owned()))
                } else {
                    Err(InvalidId::new(text, $expected))
                }
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        text_form!($name, json_schema!({ "type": "string", "maxLength": $max, "pattern": $pattern }));
    )+};
}

text_id! {
    /// The ID of a tenant. `global` is reserved for shared skills and the baseline policy.
    WorkspaceId("a valid workspace ID: use 1 to 63 characters from `a-z`, `0-9` and `-`", 63, "^[a-z0-9-]+$")
        |text| text.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    /// The ID of a step, unique within its plan.
    StepId("a valid step ID: use 1 to 64 letters, digits, `_` or `-`", 64, "^[A-Za-z0-9_-]+$")
        |text| text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-'));
    /// The name of a signal that steps of an execution can wait for.
    SignalName("a valid signal name: use 1 to 64 letters, digits, `_`, `-` or `.`", 64, "^[A-Za-z0-9._-]+$")
        |text| text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.'));
    /// The ID of an authenticated user or program.
    PrincipalId("a valid principal ID: use 1 to 128 letters, digits or any of `._@:+-`", 128, "^[A-Za-z0-9._@:+-]+$")
        |text| text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'@' | b':' | b'+' | b'-'));
    /// A skill's name, without the version. It may not contain whitespace or the separators `/`, `@` and `#`.
    /// Invisible characters are also rejected, because approvers identify a skill by reading its name.
    SkillKey("a valid skill key: use 1 to 200 visible characters, excluding whitespace, `/`, `@` and `#`", 200, "^[^\\s/@#\\u0000-\\u001f\\u007f-\\u009f\\u00ad\\u061c\\u180e\\u200b-\\u200f\\u202a-\\u202e\\u2060-\\u206f\\ufeff\\ufff9-\\ufffb]+$")
        |text| text.chars().all(|c| !c.is_whitespace() && !c.is_control() && !matches!(c, '/' | '@' | '#') && !is_invisible(c));
    /// The name of a skill's action.
    ActionName("a valid action name: use 1 to 128 letters, digits, `_`, `-` or `.`", 128, "^[A-Za-z0-9._-]+$")
        |text| text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.'));
    /// The ID of a tool's question. The worker chooses it, and receives the answer on a subject that ends with it.
    QuestionId("a valid question ID: use 1 to 64 letters and digits", 64, "^[A-Za-z0-9]+$")
        |text| text.bytes().all(|b| b.is_ascii_alphanumeric());
    /// The name of a notification destination, chosen by the operator.
    DestinationName("a valid destination name: use 1 to 63 characters from `a-z`, `0-9` and `-`", 63, "^[a-z0-9-]+$")
        |text| text.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    /// The name of a channel in the project file.
    ChannelName("a valid channel name: use 1 to 32 characters from `a-z`, `0-9` and `-`", 32, "^[a-z0-9-]+$")
        |text| text.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    /// The name of a legal hold, such as a case number.
    LegalHoldName("a valid legal hold name: use 1 to 63 characters from `a-z`, `0-9` and `-`", 63, "^[a-z0-9-]+$")
        |text| text.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    /// The name of an erasure request, such as a ticket number.
    ErasureName("a valid request name: use 1 to 63 characters from `a-z`, `0-9` and `-`", 63, "^[a-z0-9-]+$")
        |text| text.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    /// The ID of a schedule, chosen by its creator.
    ScheduleId("a valid schedule ID: use 1 to 63 characters from `a-z`, `0-9` and `-`", 63, "^[a-z0-9-]+$")
        |text| text.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    /// The kind of a sensitive or trusted value. A qualifier, as in `id:file`, separates values of the same kind.
    ValueKind("a kind of value: use `recipient`, `account`, `url`, `path`, `id` or `links`, optionally with a qualifier as in `id:file`", 64, "^(recipient|account|url|path|id|links)(:[a-z0-9_-]+)?$")
        |text| {
            let (base, qualifier) = text.split_once(':').unwrap_or((text, "none"));
            let is_plain = |b: u8| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
            matches!(base, "recipient" | "account" | "url" | "path" | "id" | "links")
                && !qualifier.is_empty() && qualifier.bytes().all(is_plain)
        };
    /// A shortened SHA-256 digest.
    Fingerprint("a fingerprint of up to 32 lowercase hexadecimal digits", 32, "^[0-9a-f]+$")
        |text| text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    /// A semantic version, preserved as written.
    SkillVersion("a semantic version such as `1.4.0`", 64, "^[0-9]+\\.[0-9]+\\.[0-9]+")
        |text| semver::Version::parse(text).is_ok();
}

impl Fingerprint {
    /// Returns the first 128 bits of a digest, which is enough to resist a search for a second preimage.
    pub fn of(digest: Digest) -> Self {
        Self(truncate::chars(&digest.to_string(), 32))
    }

    /// Returns the first 64 bits of a digest. Use it only where a collision cannot make a value trusted.
    pub fn short(digest: Digest) -> Self {
        Self(truncate::chars(&digest.to_string(), 16))
    }
}

/// Returns whether `c` is a Unicode format character, which joins, splits or reorders adjacent characters.
fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{ad}'
            | '\u{61c}'
            | '\u{180e}'
            | '\u{200b}'..='\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{feff}'
            | '\u{fff9}'..='\u{fffb}'
            | '\u{e0000}'..='\u{e007f}'
    )
}

impl PrincipalId {
    /// What a tombstone has in place of a name whose erasure was requested.
    pub const OMITTED: &str = "erased:name";

    pub fn omitted() -> Self {
        Self(Self::OMITTED.to_owned())
    }

    pub fn is_omitted(&self) -> bool {
        self.0 == Self::OMITTED
    }
}

impl Borrow<str> for PrincipalId {
    fn borrow(&self) -> &str {
        self.as_str()
    }
}

impl Borrow<str> for WorkspaceId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl WorkspaceId {
    /// The workspace that holds shared skills and the baseline policy, which other workspaces cannot relax.
    pub const GLOBAL: &str = "global";

    pub fn global() -> Self {
        Self(Self::GLOBAL.to_owned())
    }

    pub fn is_global(&self) -> bool {
        self.0 == Self::GLOBAL
    }
}

/// The ID of a run of an execution: `<executionId>:<n>`, where `n` starts at 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId {
    pub execution: ExecutionId,
    pub number: u32,
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.execution, self.number)
    }
}

impl FromStr for RunId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let invalid = || InvalidId::new(text, "a valid run ID: expected `<executionId>:<n>`");
        let (execution, number) = text.split_once(':').ok_or_else(invalid)?;
        let run = Self {
            execution: execution.parse().map_err(|_| invalid())?,
            number: number.parse().map_err(|_| invalid())?,
        };
        // Reject leading zeros, so that each number has exactly one representation.
        if number.starts_with(|digit| matches!(digit, '1'..='9')) {
            Ok(run)
        } else {
            Err(invalid())
        }
    }
}

/// The ID of an incident: `<subject>:<n>`. The subject is the ID of the affected aggregate, and `n` is the version
/// of the event that raised the incident.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IncidentId {
    pub subject: String,
    pub version: u64,
}

impl fmt::Display for IncidentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.subject, self.version)
    }
}

impl FromStr for IncidentId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let invalid = || InvalidId::new(text, "a valid incident ID: expected `<subject>:<n>`");
        let (subject, version) = text.rsplit_once(':').ok_or_else(invalid)?;
        let is_number = version.starts_with(|digit| matches!(digit, '1'..='9'));
        let is_blank = |c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}';
        let is_valid_subject = (1..=INCIDENT_SUBJECT_CHARS_MAX).contains(&subject.chars().count())
            && !subject.contains(is_blank);
        if !is_number || !is_valid_subject {
            return Err(invalid());
        }
        Ok(Self {
            subject: subject.to_owned(),
            version: version.parse().map_err(|_| invalid())?,
        })
    }
}

/// The maximum length of an incident's subject. Skills have the longest aggregate IDs.
const INCIDENT_SUBJECT_CHARS_MAX: usize = 255;

serialize_as_text!(RunId Pin IncidentId);

text_form!(
    IncidentId,
    json_schema!({ "type": "string", "pattern": "^[^\\s\\u0000-\\u001f\\u007f-\\u009f\\ufeff]{1,255}:[1-9][0-9]*$" })
);

text_form!(
    RunId,
    json_schema!({ "type": "string", "pattern": "^[0-9a-f-]{36}:[1-9][0-9]*$" })
);

/// Returns whether a skill key is reserved for the control plane. Skills with such keys cannot be installed.
pub fn is_reserved_key(key: &str) -> bool {
    key == "core" || key.starts_with("core.")
}

/// A reference to an exact skill version and manifest: `key@version#digest`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pin {
    pub key: SkillKey,
    pub version: SkillVersion,
    /// The digest of the canonical manifest.
    pub digest: crate::canonical::Digest,
}

impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}#{}", self.key, self.version, self.digest)
    }
}

impl FromStr for Pin {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let invalid = || InvalidId::new(text, "a valid skill pin: expected `key@version#digest`");
        let (key, rest) = text.split_once('@').ok_or_else(invalid)?;
        let (version, digest) = rest.split_once('#').ok_or_else(invalid)?;
        Ok(Self {
            key: key.parse()?,
            version: version.parse()?,
            digest: digest.parse().map_err(|_| invalid())?,
        })
    }
}

text_form!(
    Pin,
    json_schema!({ "type": "string", "pattern": "^[^\\s/@#]+@[^\\s@#]+#[0-9a-f]{64}$" })
);
