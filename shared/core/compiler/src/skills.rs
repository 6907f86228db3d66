//! The installed skills, as the compiler sees them.

pub mod builtins;

use std::{fmt, str::FromStr};

use contracts::{
    ids::{ActionName, Pin, SkillKey, SkillVersion, WorkspaceId},
    manifest::{ActionDefinition, CALLER_ENTRY_POINT, ManifestSignature, SkillMetadata},
    operations::action::{ActionSummary, MoneyInput},
    time::Timestamp,
    truncate,
};

#[derive(Debug, Clone, PartialEq)]
pub struct InstalledSkill {
    pub pin: Pin,
    pub entry_point: EntryPoint,
    pub publisher: String,
    pub provenance: String,
    /// The signature that was verified at installation, or `None` for a built-in skill.
    pub signature: Option<ManifestSignature>,
    pub metadata: SkillMetadata,
    pub enabled: bool,
    pub installed_at: Option<Timestamp>,
    /// The sequence of the catalog event that installed the skill, or 0 for a built-in skill.
    pub sequence: u64,
}

impl InstalledSkill {
    /// Describes one of the skill's actions, without stating whether a worker is connected.
    pub fn summarize(&self, name: &ActionName, action: &ActionDefinition) -> ActionSummary {
        ActionSummary {
            uses: format!("{}/{name}", self.pin.key),
            skill_key: self.pin.key.clone(),
            version: self.pin.version.clone(),
            action: name.clone(),
            input: action.input.clone(),
            output: action.output.clone(),
            effect: action.effect,
            risk: action.risk,
            labels: action.labels.clone(),
            description: action.description.clone(),
            mcp: action.mcp.clone(),
            money_inputs: action.amount.as_ref().map(MoneyInput::list),
            visible: (!action.visible.is_empty()).then(|| action.visible.keys().cloned().collect()),
            runs_in_caller: (self.entry_point == EntryPoint::Caller).then_some(true),
            targets: action.targets.clone(),
            is_served: None,
            is_tool_changed: None,
        }
    }
}

/// The lookups that compilation needs. The catalog in `domain` implements them.
pub trait Skills {
    /// Finds the requested version, or the newest enabled one if no version is given.
    fn resolve(
        &self,
        workspace: &WorkspaceId,
        key: &SkillKey,
        version: Option<&SkillVersion>,
    ) -> Option<&InstalledSkill>;

    /// Returns whether any version of the skill is installed, even a disabled one.
    fn has_version(&self, workspace: &WorkspaceId, key: &SkillKey) -> bool;

    /// Returns the skills available to a workspace, in order of precedence.
    fn available_skills<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
    ) -> Box<dyn Iterator<Item = &'a InstalledSkill> + 'a>;

    /// Finds the same action in the newest enabled version of the skill, if that is newer than the pin.
    fn successor(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        action: &ActionName,
    ) -> Option<&ActionDefinition>;
}

/// How a skill is invoked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryPoint {
    /// A NATS request under `cp.skill.<workspace>.`, with this relative name.
    Nats(String),
    /// A skill that runs inside the executor.
    Builtin(Builtin),
    /// A skill that runs in the process that requests it.
    Caller,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Builtin {
    /// Returns its input.
    Echo,
    /// Completes after a delay.
    Wait,
    /// Completes when an external signal arrives.
    Signal,
    /// Completes at a given time.
    Date,
    /// Fails with a given message.
    Fail,
}

impl EntryPoint {
    /// Returns whether a step of this skill only waits for a timer or a signal. Such a step needs no process to run
    /// it.
    pub fn is_wait_only(&self) -> bool {
        matches!(
            self,
            Self::Builtin(Builtin::Wait | Builtin::Signal | Builtin::Date)
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid entry point `{0}`: use `nats:<name>`")]
pub struct InvalidEntryPoint(String);

impl FromStr for EntryPoint {
    type Err = InvalidEntryPoint;

    fn from_str(text: &str) -> Result<Self, InvalidEntryPoint> {
        // The name must be a valid subject token without any encoding, so that a worker serves
        // exactly the name in the manifest.
        let name_ok = |name: &str| {
            !name.is_empty()
                && name
                    .bytes()
                    .all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
        };
        match text.split_once(':') {
            Some(("nats", name)) if name.len() <= 128 && name_ok(name) => {
                Ok(Self::Nats(name.to_owned()))
            }
            Some(("builtin", "echo")) => Ok(Self::Builtin(Builtin::Echo)),
            Some(("builtin", "wait")) => Ok(Self::Builtin(Builtin::Wait)),
            Some(("builtin", "signal")) => Ok(Self::Builtin(Builtin::Signal)),
            None if text == CALLER_ENTRY_POINT => Ok(Self::Caller),
            _ => Err(InvalidEntryPoint(truncate::chars(text, 64))),
        }
    }
}

impl fmt::Display for EntryPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nats(name) => write!(f, "nats:{name}"),
            Self::Caller => f.write_str(CALLER_ENTRY_POINT),
            Self::Builtin(Builtin::Echo) => f.write_str("builtin:echo"),
            Self::Builtin(Builtin::Wait) => f.write_str("builtin:wait"),
            Self::Builtin(Builtin::Signal) => f.write_str("builtin:signal"),
            Self::Builtin(Builtin::Date) => f.write_str("builtin:date"),
            Self::Builtin(Builtin::Fail) => f.write_str("builtin:fail"),
        }
    }
}
