//! Holds, which prevent new work from starting within a scope until they are lifted.

use std::{borrow::Cow, fmt, str::FromStr, time::Duration};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    ids::{PrincipalId, SkillKey, StepId},
    time::Timestamp,
    truncate,
    wording::sanitize_text,
};

/// The maximum length of a publisher ID in a hold's scope, in characters.
const PUBLISHER_CHARS_MAX: usize = 200;

/// The maximum length of a hold's reason, in characters. The reason is stored in the history of every held
/// execution.
pub const REASON_CHARS_MAX: usize = 1000;

/// The maximum number of executions resumed per second after a hold is lifted. This exceeds the throughput of one
/// machine, but is low enough that the timers that resume them do not starve other timers.
pub const RESUMES_PER_SECOND_MAX: u32 = 1000;

/// The maximum propagation delay of a new hold, policy or disabled skill. After it, no executor starts a step
/// without knowing about the change.
pub const PROPAGATION_DELAY_MAX: Duration = Duration::from_secs(1);

/// How long a worker or a bridge may keep a call before it starts the effect. After that, it returns the call unsent,
/// because only the control plane knows whether the call was held or cancelled in the meantime.
pub const START_WINDOW: Duration = Duration::from_secs(1);

/// The time after a hold, a revocation or a disabled skill within which a covered call can still reach its tool.
pub const STOP_DELAY_MAX: Duration = PROPAGATION_DELAY_MAX.saturating_add(START_WINDOW);

/// [`HoldScope::Restore`] is written as a hold on this reserved skill key, so that released clients can read and lift it.
const RESTORE_KEY: &str = "core.restore";

/// The scope of a hold: `all`, `actor:<id>`, `publisher:<id>` or `skill:<key>`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HoldScope {
    /// Everything in the workspace, until an operator has reviewed a restore. Only `restore` places this hold.
    Restore,
    /// Everything in the workspace.
    All,
    /// Everything that a principal requested.
    Actor(PrincipalId),
    /// Every step whose skill has this publisher.
    Publisher(String),
    /// Every step that uses this skill, in any version.
    Skill(SkillKey),
}

impl HoldScope {
    /// Returns the display name of a hold with this scope. See [`Hold::revocation`].
    pub fn label(&self, revocation: Option<u32>) -> String {
        if *self == Self::Restore {
            return "restore".to_owned();
        }
        revocation.map_or_else(
            || self.to_string(),
            |number| format!("{self} (revocation {number})"),
        )
    }
}

/// A string that is not a valid hold scope.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid hold scope `{0}`: use `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`")]
pub struct InvalidScope(String);

impl fmt::Display for HoldScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Restore => write!(f, "skill:{RESTORE_KEY}"),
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
            Some(("skill", RESTORE_KEY)) => Some(Self::Restore),
            None if text == "all" => Some(Self::All),
            Some(("actor", id)) => id.parse().ok().map(Self::Actor),
            Some(("publisher", id)) => {
                is_valid_publisher(id).then(|| Self::Publisher(id.to_owned()))
            }
            Some(("skill", key)) => key.parse().ok().map(Self::Skill),
            Some(_) | None => None,
        };
        scope.ok_or_else(|| InvalidScope(truncate::chars(&sanitize_text(text), 64)))
    }
}

/// Returns whether a publisher ID may be used in a hold's scope. Manifests can contain arbitrary IDs, so this
/// rejects those that would not display exactly, which would hide from operators what the hold covers.
fn is_valid_publisher(id: &str) -> bool {
    let length = id.chars().count();
    (1..=PUBLISHER_CHARS_MAX).contains(&length) && id.trim() == id && sanitize_text(id) == id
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

/// An active hold.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Hold {
    /// The scope of the hold: `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`.
    pub scope: HoldScope,
    /// Present if revoking the principal in `scope` placed the hold: 1 for the first revocation of that ID, 2 for the
    /// second, and so on. The hold covers only the principal that was revoked, and not others with the same ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocation: Option<u32>,
    pub placed_by: PrincipalId,
    pub placed_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Whether the hold was placed in the `global` workspace. Such a hold covers every workspace and can be lifted
    /// only in `global`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub everywhere: bool,
}

impl Hold {
    pub fn label(&self) -> String {
        self.scope.label(self.revocation)
    }

    /// Returns whether `restore --drill` has placed this hold.
    pub fn is_drill(&self) -> bool {
        let reason = self.reason.as_deref().unwrap_or_default();
        self.scope == HoldScope::Restore && reason.starts_with(DRILL_REASON)
    }
}

/// How the reason of a drill's hold begins.
pub const DRILL_REASON: &str = "this is a drill";

/// The steps of an execution that are waiting for a hold to be lifted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeldSteps {
    pub hold: Hold,
    pub steps: Vec<StepId>,
}
