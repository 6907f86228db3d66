//! The subject on which an event is stored: `controlPlane.<workspace>.<aggregate>.<shard>.<id>.<version>.<event>`.
//!
//! The event name comes last, to support filters and per-writer broker permissions. It is preceded by the version,
//! so that each subject is written only once.

use std::{
    cmp::Ordering,
    fmt::{self, Write as _},
    hash::{Hash, Hasher},
    str::FromStr,
    sync::Arc,
};

use crate::{
    canonical::Digest,
    event::EventName,
    hold::HoldScope,
    ids::{ExecutionId, InvalidId, PrincipalId, ScheduleId, SkillKey, TaskId, WorkspaceId},
};

/// The number of shards. The first six bits of an ID's SHA-256 digest select its shard.
pub const SHARDS: u8 = 64;

/// The root token of the log's subjects.
pub const ROOT: &str = "controlPlane";

/// The root token for republished events, if republishing is enabled. The subject is `events.<workspace>.…`,
/// followed by the rest of the original subject.
pub const REPUBLISHED_ROOT: &str = "events";

/// The prefix of request subjects, followed by the workspace, principal and operation.
pub const API_ROOT: &str = "cp.api";

/// The prefix of inbox subjects, followed by the workspace and the principal that publishes intents.
pub const INBOX_ROOT: &str = "cp.inbox";

/// The prefix of skill call subjects, followed by the workspace and the skill's entry point.
pub const SKILL_ROOT: &str = "cp.skill";

/// The entry point at which channels post their replies.
pub const CHANNEL_ENTRY_POINT: &str = "channel";

/// Returns the last token of a subject that reports a changed tool, below the subject of an entry point. A bridge
/// subscribes to the one for an action while its tool differs from the signed one, and to the one without an action
/// while any tool of that version does. Nothing is published to them.
pub fn changed_tool_token(skill: &str, version: &str, action: Option<&str>) -> String {
    let name = format!("{skill}@{version}/{}", action.unwrap_or_default());
    format!("changed-{}", crate::canonical::Digest::of(name.as_bytes()))
}

/// The prefix of progress subjects: `cp.progress.<workspace>.<entry point>`. Progress is not stored.
pub const PROGRESS_ROOT: &str = "cp.progress";

/// The ID of the aggregate returned by [`AggregateId::notices`].
const NOTICES: &str = "notices";

/// The ID of the aggregate returned by [`AggregateId::workspace_creation`].
const WORKSPACE_CREATION: &str = "workspace";

/// The ID of the aggregate returned by [`AggregateId::erasures`].
const ERASURES: &str = "erasures";

/// The ID of the aggregate returned by [`AggregateId::backup_wait`].
const BACKUP_WAIT: &str = "backup";

/// A kind of aggregate. Each ID of a kind has its own history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AggregateKind {
    Execution,
    Incident,
    Budget,
    Skill,
    Policy,
    Hold,
    Schedule,
    Principal,
    Task,
}

impl AggregateKind {
    pub const ALL: [Self; 9] = [
        Self::Execution,
        Self::Incident,
        Self::Budget,
        Self::Skill,
        Self::Policy,
        Self::Hold,
        Self::Schedule,
        Self::Principal,
        Self::Task,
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
            Self::Principal => "principal",
            Self::Task => "task",
        }
    }

    /// Returns whether this kind is stored in the catalog stream, which is totally ordered.
    pub const fn in_catalogue(self) -> bool {
        matches!(
            self,
            Self::Skill | Self::Policy | Self::Hold | Self::Schedule | Self::Principal
        )
    }

    /// Returns whether histories of this kind can be erased. Later decisions depend on all other kinds.
    pub const fn is_erasable(self) -> bool {
        matches!(
            self,
            Self::Execution | Self::Incident | Self::Task | Self::Schedule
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
        let [first, ..] = *Digest::of(id.as_bytes()).bytes();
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

/// The identity of an aggregate: a workspace, a kind and an ID. It is cheap to clone, and caches the common prefix
/// of its subjects so that they are cheap to build.
#[derive(Clone)]
pub struct AggregateId(Arc<AggregateIdInner>);

struct AggregateIdInner {
    workspace: WorkspaceId,
    kind: AggregateKind,
    /// The unencoded ID.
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
        Self(Arc::new(AggregateIdInner {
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

    /// Returns the aggregate for an execution's incidents, which is stored alongside the execution.
    pub fn incident(workspace: WorkspaceId, id: &str) -> Self {
        Self::new(workspace, AggregateKind::Incident, id.to_owned())
    }

    /// Returns the aggregate for one budget total, such as one actor's total for one day.
    pub fn budget(workspace: WorkspaceId, id: &Digest) -> Self {
        Self::new(workspace, AggregateKind::Budget, id.to_string())
    }

    /// Returns the aggregate for the slots of the concurrency limit on the skill or action `of`.
    pub fn slots(workspace: WorkspaceId, of: &str) -> Self {
        Self::budget(
            workspace,
            &Digest::of_parts([b"slots".as_slice(), of.as_bytes()]),
        )
    }

    /// Returns the aggregate for the calls that the next one with this effect is checked against.
    pub fn repeats(workspace: WorkspaceId, effect: &Digest) -> Self {
        Self::budget(
            workspace,
            &Digest::of_parts([b"repeats".as_slice(), effect.bytes()]),
        )
    }

    pub fn task(workspace: WorkspaceId, id: TaskId) -> Self {
        Self::new(workspace, AggregateKind::Task, id.to_string())
    }

    pub fn skill(workspace: WorkspaceId, key: &SkillKey) -> Self {
        Self::new(workspace, AggregateKind::Skill, key.as_str().to_owned())
    }

    /// Returns the workspace's single policy aggregate.
    pub fn policy(workspace: WorkspaceId) -> Self {
        Self::new(workspace, AggregateKind::Policy, "active".to_owned())
    }

    /// Returns the aggregate for a workspace's notification rules. It uses the kind `Policy`, because the streams
    /// of every existing log already accept those subjects.
    pub fn notices(workspace: WorkspaceId) -> Self {
        Self::new(workspace, AggregateKind::Policy, NOTICES.to_owned())
    }

    /// Returns the aggregate that records a workspace's creation. It uses the kind `Policy` for the same reason as
    /// [`Self::notices`].
    pub fn workspace_creation(workspace: WorkspaceId) -> Self {
        Self::new(
            workspace,
            AggregateKind::Policy,
            WORKSPACE_CREATION.to_owned(),
        )
    }

    /// Returns the aggregate for a workspace's retention period, legal holds and erasures. It uses the kind `Policy`
    /// for the same reason as [`Self::notices`].
    pub fn erasures(workspace: WorkspaceId) -> Self {
        Self::new(workspace, AggregateKind::Policy, ERASURES.to_owned())
    }

    /// Returns the aggregate that records whether a workspace's calls wait for their backup.
    pub fn backup_wait(workspace: WorkspaceId) -> Self {
        Self::new(workspace, AggregateKind::Policy, BACKUP_WAIT.to_owned())
    }

    /// Returns the aggregate for a hold. Placing the hold again after it was lifted continues the same history.
    pub fn hold(workspace: WorkspaceId, scope: &HoldScope) -> Self {
        Self::new(workspace, AggregateKind::Hold, scope.to_string())
    }

    /// Returns the aggregate for a schedule. Creating the schedule again after it was disabled continues the same
    /// history.
    pub fn schedule(workspace: WorkspaceId, id: &ScheduleId) -> Self {
        Self::new(workspace, AggregateKind::Schedule, id.to_string())
    }

    /// Returns the aggregate for a principal ID. Reusing the ID after a revocation continues the same history.
    pub fn principal(workspace: WorkspaceId, id: &PrincipalId) -> Self {
        Self::new(workspace, AggregateKind::Principal, id.to_string())
    }

    /// Returns whether the aggregate has the kind `Policy` but contains no policy, so that no decision depends on it.
    pub fn is_workspace_setting(&self) -> bool {
        self.kind() == AggregateKind::Policy
            && matches!(
                self.id(),
                NOTICES | WORKSPACE_CREATION | ERASURES | BACKUP_WAIT
            )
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

    /// Returns the execution ID of an execution or of an incident about one, and `None` otherwise.
    pub fn execution_id(&self) -> Option<ExecutionId> {
        match self.kind() {
            AggregateKind::Execution | AggregateKind::Incident => self.id().parse().ok(),
            AggregateKind::Budget
            | AggregateKind::Skill
            | AggregateKind::Policy
            | AggregateKind::Hold
            | AggregateKind::Schedule
            | AggregateKind::Principal
            | AggregateKind::Task => None,
        }
    }

    /// Returns the common prefix of the aggregate's subjects: `controlPlane.<workspace>.<aggregate>.<shard>.<id>`.
    pub fn prefix(&self) -> &str {
        &self.0.prefix
    }

    /// Parses the aggregate whose [`Self::prefix`] is `text`.
    pub fn from_prefix(text: &str) -> Result<Self, InvalidSubject> {
        let malformed = || InvalidSubject::Shape(text.to_owned());
        let mut tokens = text.split('.');
        let aggregate = Self::from_tokens(text, &mut tokens)?;
        // Reject non-canonical encodings, so that each aggregate has exactly one prefix.
        if tokens.next().is_none() && aggregate.prefix() == text {
            Ok(aggregate)
        } else {
            Err(malformed())
        }
    }

    /// Parses the leading tokens that all subjects of an aggregate share. `text` is the whole subject, used in
    /// error messages.
    fn from_tokens<'t>(
        text: &str,
        tokens: &mut impl Iterator<Item = &'t str>,
    ) -> Result<Self, InvalidSubject> {
        let malformed = || InvalidSubject::Shape(text.to_owned());
        let mut next = || tokens.next().ok_or_else(malformed);
        if next()? != ROOT {
            return Err(malformed());
        }
        let workspace: WorkspaceId = next()?.parse().map_err(|_: InvalidId| malformed())?;
        let kind = AggregateKind::parse(next()?)
            .ok_or_else(|| InvalidSubject::Aggregate(text.to_owned()))?;
        let shard = next()?;
        let id = decode_token(next()?).ok_or_else(malformed)?;
        let aggregate = Self::new(workspace, kind, id);
        if shard.chars().eq(aggregate.shard().digits()) {
            Ok(aggregate)
        } else {
            Err(InvalidSubject::Shard(text.to_owned()))
        }
    }

    /// Returns the parts that identify the aggregate. All other fields are derived from them.
    fn parts(&self) -> (&WorkspaceId, AggregateKind, &str) {
        (&self.0.workspace, self.0.kind, &self.0.id)
    }

    /// Returns a subject filter that matches every event of the aggregate.
    pub fn filter(&self) -> String {
        [self.prefix(), ".>"].concat()
    }

    /// Returns a subject filter that matches any event at one version. Appends use it for the optimistic
    /// concurrency check.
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
    /// The event's position within the aggregate, starting at 1.
    pub version: u64,
    pub event: EventName,
}

/// The reason a string is not a valid log subject.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSubject {
    #[error("invalid log subject `{0}`")]
    Shape(String),
    #[error("unknown aggregate kind in `{0}`")]
    Aggregate(String),
    #[error("the shard in `{0}` does not match the aggregate ID")]
    Shard(String),
    /// The event name is unknown, but a newer binary may recognize it. The message must not be treated as a poison
    /// message.
    #[error("unknown event in `{0}`")]
    UnknownEvent(String),
}

impl Subject {
    /// Returns the subject as sent to the broker.
    pub fn text(&self) -> String {
        let prefix = self.aggregate.prefix();
        let version = self.version.to_string();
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
        let malformed = || InvalidSubject::Shape(text.to_owned());
        let mut tokens = text.splitn(7, '.');
        let aggregate = AggregateId::from_tokens(text, &mut tokens)?;
        let mut next = || tokens.next().ok_or_else(malformed);
        let version: u64 = next()?.parse().map_err(|_| malformed())?;
        let event = next()?;
        let kind = aggregate.kind();
        let event =
            EventName::parse(event).ok_or_else(|| InvalidSubject::UnknownEvent(text.to_owned()))?;
        let subject = Self {
            aggregate,
            version,
            event,
        };
        // Each event has exactly one representation, so reject `+1`, `01` and unnecessary escapes.
        if version > 0 && event.aggregate() == kind && subject.text() == text {
            Ok(subject)
        } else {
            Err(malformed())
        }
    }
}

/// Reversibly encodes a string as one subject token. Each byte other than a letter, digit, `_` or `-` becomes `=`
/// followed by two uppercase hexadecimal digits.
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

/// Decodes a token produced by [`encode_token`].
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
