//! Holds: while one is placed, nothing new begins of what it covers.

use std::{borrow::Cow, fmt, str::FromStr, time::Duration};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    ids::{PrincipalId, SkillKey, StepId},
    time::Timestamp,
    wording::plain,
};

/// The longest id of a publisher that a hold can name, in characters.
const PUBLISHER_CHARS_MAX: usize = 200;

/// The longest reason of a hold, in characters. It stands in the history of every execution that waits.
pub const REASON_CHARS_MAX: usize = 1000;

/// The most executions that go on each second after a hold is lifted. That is more than one machine
/// runs, and few enough that their wake-ups do not push all others aside.
pub const PER_SECOND_MAX: u32 = 1000;

/// The time after which no executor starts a step without knowing of a new hold, policy or disabled skill.
pub const EFFECTIVE_WITHIN: Duration = Duration::from_secs(1);

/// What a hold covers. Written as `all`, `actor:<id>`, `publisher:<id>` or `skill:<key>`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HoldScope {
    /// Everything in the workspace.
    All,
    /// Everything that a principal asked for.
    Actor(PrincipalId),
    /// Every step whose skill has this publisher.
    Publisher(String),
    /// Every step that uses this skill, in any version.
    Skill(SkillKey),
}

/// A text that does not say what a hold covers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is no scope of a hold: use `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`")]
pub struct InvalidScope(String);

impl fmt::Display for HoldScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Actor(id) => write!(f, "actor:{id}"),
            Self::Publisher(id) => write!(f, "publisher:{id}"),
            Self::Skill(key) => write!(f, "skill:{key}"),
        }
    }
}

impl FromStr for HoldScope {
    type Err = InvalidScope;

    fn from_str(text: &str) -> Result<Self, InvalidScope> {
        let scope = match text.split_once(':') {
            None if text == "all" => Some(Self::All),
            Some(("actor", id)) => id.parse().ok().map(Self::Actor),
            Some(("publisher", id)) => is_publisher(id).then(|| Self::Publisher(id.to_owned())),
            Some(("skill", key)) => key.parse().ok().map(Self::Skill),
            Some(_) | None => None,
        };
        scope.ok_or_else(|| InvalidScope(plain(text).chars().take(64).collect()))
    }
}

/// Returns whether a publisher can be named. Manifests may say anything, and people must see what
/// they hold back.
fn is_publisher(id: &str) -> bool {
    let length = id.chars().count();
    (1..=PUBLISHER_CHARS_MAX).contains(&length) && id.trim() == id && plain(id) == id
}

impl Serialize for HoldScope {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        crate::text::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for HoldScope {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::text::deserialize(deserializer)
    }
}

impl JsonSchema for HoldScope {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "HoldScope".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "maxLength": "publisher:".len() + PUBLISHER_CHARS_MAX,
            "pattern": "^(all|(actor|publisher|skill):.+)$",
        })
    }
}

/// A hold that was placed and not lifted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Hold {
    /// What it covers: `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`.
    pub scope: HoldScope,
    pub placed_by: PrincipalId,
    pub placed_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// True if it was placed in the workspace `global`. It covers every workspace, and is lifted only there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub everywhere: bool,
}

/// The steps of an execution that wait until a hold is lifted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeldSteps {
    pub hold: Hold,
    pub steps: Vec<StepId>,
}
