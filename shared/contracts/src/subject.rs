//! The subject at which an event is stored:
//! `controlPlane.<workspace>.<aggregate>.<shard>.<id>.<version>.<event>`.
//!
//! The event's name comes last, for filters and for broker permissions per writer. The version
//! comes before it, so that each subject is written once.

use std::{
    cmp::Ordering,
    fmt::{self, Write as _},
    hash::{Hash, Hasher},
    str::FromStr,
    sync::Arc,
};

use sha2::{Digest as _, Sha256};

use crate::{
    canonical::Digest,
    event::EventName,
    hold::HoldScope,
    ids::{ExecutionId, InvalidId, ScheduleId, SkillKey, WorkspaceId},
};

/// The number of shards. The first six bits of an id's SHA-256 select its shard.
pub const SHARDS: u8 = 64;

/// The root token of the log's subjects.
pub const ROOT: &str = "controlPlane";

/// The root under which stored events are published again, if that is enabled: as
/// `events.<workspace>.…`, with the rest of the subject at which they are stored.
pub const REPUBLISHED_ROOT: &str = "events";

/// The prefix of requests. The workspace, the principal and the operation follow.
pub const API_ROOT: &str = "cp.api";

/// The prefix of inboxes. The workspace and the principal that publishes intents follow.
pub const INBOX_ROOT: &str = "cp.inbox";

/// The prefix of skill calls. The workspace and the entry point of the skill follow.
pub const SKILL_ROOT: &str = "cp.skill";

/// Workers publish progress at `cp.progress.<workspace>.<entry point>`. It is not stored.
pub const PROGRESS_ROOT: &str = "cp.progress";

/// The id of the aggregate of [`AggregateId::notices`].
const NOTICES: &str = "notices";

/// A kind of aggregate. Each id of a kind has its own history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AggregateKind {
    Execution,
    Incident,
    Budget,
    Skill,
    Policy,
    Hold,
    Schedule,
}

impl AggregateKind {
    pub const ALL: [Self; 7] = [
        Self::Execution,
        Self::Incident,
        Self::Budget,
        Self::Skill,
        Self::Policy,
        Self::Hold,
        Self::Schedule,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Execution => "execution",
            Self::Incident => "incident",
            Self::Budget => "budget",
            Self::Skill => "skill",
            Self::Policy => "policy",
            Self::Hold => "hold",
            Self::Schedule => "schedule",
        }
    }

    /// True if this kind is stored in the catalogue stream, which has one total order.
    pub const fn in_catalogue(self) -> bool {
        matches!(
            self,
            Self::Skill | Self::Policy | Self::Hold | Self::Schedule
        )
    }

    fn parse(token: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == token)
    }
}

/// A shard, written as two hexadecimal digits, `00` to `3f`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Shard(u8);

impl Shard {
    pub fn of(id: &str) -> Self {
        let [first, ..] = <[u8; 32]>::from(Sha256::digest(id.as_bytes()));
        Self(first >> 2)
    }

    pub fn all() -> impl Iterator<Item = Self> {
        (0..SHARDS).map(Self)
    }

    pub const fn index(self) -> u8 {
        self.0
    }

    fn digits(self) -> [char; 2] {
        let digits = [self.0 >> 4, self.0 & 15];
        digits.map(|digit| char::from_digit(digit.into(), 16).unwrap_or_default())
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.digits()
            .into_iter()
            .try_for_each(|digit| f.write_char(digit))
    }
}

/// An aggregate: a workspace, a kind and an id. It is cheap to clone. Its subjects are cheap to
/// write, because their common prefix is kept.
#[derive(Clone)]
pub struct AggregateId(Arc<Named>);

struct Named {
    workspace: WorkspaceId,
    kind: AggregateKind,
    /// The original id, not encoded.
    id: String,
    shard: Shard,
    prefix: String,
}

impl AggregateId {
    fn new(workspace: WorkspaceId, kind: AggregateKind, id: String) -> Self {
        let shard = Shard::of(&id);
        let prefix = [
            ROOT,
            workspace.as_str(),
            kind.as_str(),
            &shard.to_string(),
            &encode_token(&id),
        ];
        let prefix = prefix.join(".");
        Self(Arc::new(Named {
            workspace,
            kind,
            id,
            shard,
            prefix,
        }))
    }

    pub fn execution(workspace: WorkspaceId, id: ExecutionId) -> Self {
        Self::new(workspace, AggregateKind::Execution, id.to_string())
    }

    /// The incidents of an execution, kept beside it.
    pub fn incident(workspace: WorkspaceId, id: &str) -> Self {
        Self::new(workspace, AggregateKind::Incident, id.to_owned())
    }

    /// One total of a budget, such as that of one actor on one day.
    pub fn budget(workspace: WorkspaceId, id: &Digest) -> Self {
        Self::new(workspace, AggregateKind::Budget, id.to_string())
    }

    pub fn skill(workspace: WorkspaceId, key: &SkillKey) -> Self {
        Self::new(workspace, AggregateKind::Skill, key.as_str().to_owned())
    }

    /// The one policy aggregate of a workspace.
    pub fn policy(workspace: WorkspaceId) -> Self {
        Self::new(workspace, AggregateKind::Policy, "active".to_owned())
    }

    /// The rules by which a workspace has people told. They are kept beside its policy, in subjects that
    /// every log has.
    pub fn notices(workspace: WorkspaceId) -> Self {
        Self::new(workspace, AggregateKind::Policy, NOTICES.to_owned())
    }

    /// A hold. Placing it again after it was lifted continues the same history.
    pub fn hold(workspace: WorkspaceId, scope: &HoldScope) -> Self {
        Self::new(workspace, AggregateKind::Hold, scope.to_string())
    }

    /// A schedule. Creating it again after it was disabled continues the same history.
    pub fn schedule(workspace: WorkspaceId, id: &ScheduleId) -> Self {
        Self::new(workspace, AggregateKind::Schedule, id.to_string())
    }

    pub fn is_notices(&self) -> bool {
        self.kind() == AggregateKind::Policy && self.id() == NOTICES
    }

    pub fn workspace(&self) -> &WorkspaceId {
        &self.0.workspace
    }

    pub fn kind(&self) -> AggregateKind {
        self.0.kind
    }

    pub fn id(&self) -> &str {
        &self.0.id
    }

    pub fn shard(&self) -> Shard {
        self.0.shard
    }

    /// The id of an execution or of an incident about one. `None` for other kinds.
    pub fn execution_id(&self) -> Option<ExecutionId> {
        match self.kind() {
            AggregateKind::Execution | AggregateKind::Incident => self.id().parse().ok(),
            AggregateKind::Budget
            | AggregateKind::Skill
            | AggregateKind::Policy
            | AggregateKind::Hold
            | AggregateKind::Schedule => None,
        }
    }

    /// The common prefix of its subjects: `controlPlane.<workspace>.<aggregate>.<shard>.<id>`.
    pub fn prefix(&self) -> &str {
        &self.0.prefix
    }

    /// The aggregate whose [`Self::prefix`] is `text`.
    pub fn from_prefix(text: &str) -> Result<Self, InvalidSubject> {
        let shape = || InvalidSubject::Shape(text.to_owned());
        let mut tokens = text.split('.');
        let aggregate = Self::from_tokens(text, &mut tokens)?;
        // One aggregate has one spelling.
        if tokens.next().is_none() && aggregate.prefix() == text {
            Ok(aggregate)
        } else {
            Err(shape())
        }
    }

    /// Takes the tokens that every subject of an aggregate begins with. `text` is the whole
    /// subject, for error messages.
    fn from_tokens<'t>(
        text: &str,
        tokens: &mut impl Iterator<Item = &'t str>,
    ) -> Result<Self, InvalidSubject> {
        let shape = || InvalidSubject::Shape(text.to_owned());
        let mut next = || tokens.next().ok_or_else(shape);
        if next()? != ROOT {
            return Err(shape());
        }
        let workspace: WorkspaceId = next()?.parse().map_err(|_: InvalidId| shape())?;
        let kind = AggregateKind::parse(next()?)
            .ok_or_else(|| InvalidSubject::Aggregate(text.to_owned()))?;
        let shard = next()?;
        let id = decode_token(next()?).ok_or_else(shape)?;
        let aggregate = Self::new(workspace, kind, id);
        if shard.chars().eq(aggregate.shard().digits()) {
            Ok(aggregate)
        } else {
            Err(InvalidSubject::Shard(text.to_owned()))
        }
    }

    /// The parts that identify the aggregate. Everything else follows from them.
    fn parts(&self) -> (&WorkspaceId, AggregateKind, &str) {
        (&self.0.workspace, self.0.kind, &self.0.id)
    }

    /// A filter for every event of the aggregate.
    pub fn filter(&self) -> String {
        [self.prefix(), ".>"].concat()
    }

    /// A filter for one version, whatever its event. It is the guard of an append.
    pub fn version_filter(&self, version: u64) -> String {
        [self.prefix(), ".", &version.to_string(), ".>"].concat()
    }
}

impl fmt::Display for AggregateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (workspace, kind, id) = self.parts();
        write!(f, "{workspace}/{}/{id}", kind.as_str())
    }
}

impl fmt::Debug for AggregateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (workspace, kind, id) = self.parts();
        f.debug_struct("AggregateId")
            .field("workspace", workspace)
            .field("kind", &kind)
            .field("id", &id)
            .finish()
    }
}

impl PartialEq for AggregateId {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.parts() == other.parts()
    }
}

impl Eq for AggregateId {}

impl PartialOrd for AggregateId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for AggregateId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.parts().cmp(&other.parts())
    }
}

impl Hash for AggregateId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.parts().hash(state);
    }
}

/// The subject of one stored event.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject {
    pub aggregate: AggregateId,
    /// Counts from 1 within the aggregate.
    pub version: u64,
    pub event: EventName,
}

/// The reason why a text is not a subject of the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSubject {
    #[error("not a subject of the log: `{0}`")]
    Shape(String),
    #[error("unknown aggregate kind in `{0}`")]
    Aggregate(String),
    #[error("the shard in `{0}` is not the shard of its id")]
    Shard(String),
    /// Not a poison message: a newer binary may know the event.
    #[error("unknown event in `{0}`")]
    UnknownEvent(String),
}

impl Subject {
    /// The subject as it is sent to the broker.
    pub fn text(&self) -> String {
        let (prefix, version) = (self.aggregate.prefix(), self.version.to_string());
        [prefix, ".", &version, ".", self.event.as_str()].concat()
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text())
    }
}

impl FromStr for Subject {
    type Err = InvalidSubject;

    fn from_str(text: &str) -> Result<Self, InvalidSubject> {
        let shape = || InvalidSubject::Shape(text.to_owned());
        let mut tokens = text.splitn(7, '.');
        let aggregate = AggregateId::from_tokens(text, &mut tokens)?;
        let mut next = || tokens.next().ok_or_else(shape);
        let version: u64 = next()?.parse().map_err(|_| shape())?;
        let event = next()?;
        let kind = aggregate.kind();
        let event =
            EventName::parse(event).ok_or_else(|| InvalidSubject::UnknownEvent(text.to_owned()))?;
        let subject = Self {
            aggregate,
            version,
            event,
        };
        // One event has one spelling: `+1`, `01` and needless escapes are refused.
        if version > 0 && event.aggregate() == kind && subject.text() == text {
            Ok(subject)
        } else {
            Err(shape())
        }
    }
}

/// Writes any text as one subject token, reversibly. Each byte other than a letter, a digit, `_` or
/// `-` becomes `=` and two upper-case hexadecimal digits.
pub fn encode_token(text: &str) -> String {
    if text.bytes().all(is_plain) {
        return text.to_owned();
    }
    let mut token = String::with_capacity(text.len());
    for byte in text.bytes() {
        if is_plain(byte) {
            token.push(char::from(byte));
        } else {
            // Writing to a `String` cannot fail.
            let _ = write!(token, "={byte:02X}");
        }
    }
    token
}

const fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')
}

/// The text that [`encode_token`] wrote as `token`.
pub fn decode_token(token: &str) -> Option<String> {
    if token.bytes().all(is_plain) {
        return (!token.is_empty()).then(|| token.to_owned());
    }
    let mut bytes = Vec::with_capacity(token.len());
    let mut rest = token.as_bytes();
    while let Some((&first, tail)) = rest.split_first() {
        if first == b'=' {
            let (hex, tail) = tail.split_at_checked(2)?;
            let hex = std::str::from_utf8(hex).ok()?;
            bytes.push(u8::from_str_radix(hex, 16).ok()?);
            rest = tail;
        } else {
            bytes.push(first);
            rest = tail;
        }
    }
    let text = String::from_utf8(bytes).ok()?;
    (encode_token(&text) == token).then_some(text)
}
