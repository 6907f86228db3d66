//! Policy bundles. A bundle contains all of the verifier's configuration in one document with one hash.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    canonical::{Digest, NotCanonical, Version},
    facts::Eligible,
    limit::{InputType, Limit},
    plan::{Finding, RiskTier},
    task::TaskSettings,
    time::Timestamp,
    visible::VisibleInput,
};

/// A policy bundle. Its ID is the SHA-256 digest of its canonical JSON.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Bundle {
    /// A Cedar schema in Cedar syntax. If empty, the schema included in this build is used.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub schema: String,
    /// Cedar policies, keyed by file name.
    #[serde(default)]
    pub policies: BTreeMap<String, String>,
    /// Named numeric thresholds that policies can compare values against.
    #[serde(default)]
    pub thresholds: BTreeMap<String, i64>,
    #[serde(default)]
    pub trust: Trust,
    /// The inputs that policies can read as `context.inputs.<name>` and that budgets can count by. A skill's
    /// manifest maps the inputs of its actions to these names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inputs: BTreeMap<String, InputType>,
    /// Inputs that this bundle locates itself, by name. Policies and budgets use them like those in `inputs`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub visible: BTreeMap<String, VisibleInput>,
    /// Labels to add to those in the manifest, by `skill.key` or `skill.key/action`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, BTreeSet<String>>,
    /// Settings for the tasks that policies read as `context.task`.
    #[serde(default, skip_serializing_if = "TaskSettings::is_empty")]
    pub tasks: TaskSettings,
    /// Budgets: counts and sums over a time window. Policies read them as `context.limits.<name>`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, Limit>,
    /// The maximum number of simultaneous calls, by `skill.key` or `skill.key/action`. An action with its own entry
    /// does not count toward its skill's limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub concurrency: BTreeMap<String, u32>,
    /// The time zone for `context.time` and budgets, such as `Europe/Berlin`. Defaults to UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The highest risk tier that can be approved in Slack. Defaults to `medium`, so that high risk requires the console,
    /// the CLI or the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slack_max_risk: Option<SlackMaxRisk>,
    /// The tools in trial mode: `*`, `skill.key` or `skill.key/action`. Their calls below high risk run even if policy
    /// requires approval.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub trial: BTreeSet<String>,
    /// The members of each team that `@approvers` can name as `team:<name>`. A waiting step follows their changes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub teams: BTreeMap<String, BTreeSet<Eligible>>,
    /// The settings of `controlplane hook`. Policies cannot read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hook: Option<HookSettings>,
    /// What a project file manages in this workspace. Policies cannot read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<Map<String, Value>>,
    /// The rules that were written in the console, as `policy.prepare` records them. Policies cannot read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console: Option<Map<String, Value>>,
    /// Where the paths in rules are on the hosts that run the tools: `.` for the project, `~` for the home directory, and
    /// each folder that is behind a symbolic link. Like `trust`, they belong to a control plane, and not to a project file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub places: BTreeMap<String, BTreeSet<String>>,
    /// An edit that is not fully applied yet. A call gets the stricter of its verdict and this bundle's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<Box<PendingEdit>>,
}

/// The fields that an edit replaces in a bundle. An input or a budget that both have must have the same definition.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct PendingEdit {
    pub policies: BTreeMap<String, String>,
    pub visible: BTreeMap<String, VisibleInput>,
    pub limits: BTreeMap<String, Limit>,
    pub trial: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub teams: BTreeMap<String, BTreeSet<Eligible>>,
    /// The digest of the project file that contains the edit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Digest>,
}

/// The settings that an administrator distributes to the hooks of coding agents.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HookSettings {
    /// Whether a hook allows inspection while the control plane is unreachable, and records those calls later.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub offline_inspection: bool,
    /// Additional command definitions, as up to 64 KiB of YAML. Only the hook parses them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commands: Option<String>,
}

/// The maximum size of [`HookSettings::commands`]. Every response to a hook repeats them.
pub const HOOK_COMMANDS_BYTES_MAX: usize = 64 * 1024;

/// The entry of [`Bundle::trial`] that covers the whole workspace.
pub const ALL_TOOLS: &str = "*";

/// The provenance of skills that are signed with a development key.
pub const DEVELOPMENT: &str = "development";

/// The publishers whose skills are trusted. A manifest is accepted only if its publisher is listed, its provenance
/// is accepted, and it is signed with one of the publisher's keys.
///
/// A manifest's signature does not cover its own `keyId`, `issuedAt` and `expiresAt` fields, so anyone who has the
/// manifest can change them. These fields therefore never make a signature more trusted. Configure any restriction
/// that must be enforced here.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Trust {
    #[serde(default)]
    pub publishers: Vec<TrustedPublisher>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TrustedPublisher {
    pub id: String,
    /// Accepted values of `publisher.provenance`, matched exactly. If both this list and the prefix list are empty,
    /// no provenance is accepted.
    pub provenances: BTreeSet<String>,
    /// Accepted prefixes of `publisher.provenance`, such as `ci:acme/`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub provenance_prefixes: BTreeSet<String>,
    pub keys: Vec<TrustedKey>,
    /// Whether to accept a signature whose `expiresAt` has passed. To limit how long a key is trusted, set the
    /// key's `notAfter`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_expired_signatures: bool,
}

/// A trusted public key. Keys are matched by their bytes, regardless of encoding, and never by name. The key type
/// determines the algorithm: `ed25519`, or `rsa-pss-sha256` for RSA.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TrustedKey {
    /// The public key: SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64.
    pub public_key: String,
    /// The key's name. A signature that specifies a different name for this key is rejected. A signature that
    /// specifies no name is accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_id: Option<String>,
    /// The time from which the key is trusted, according to the control plane's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Timestamp>,
    /// The time until which the key is trusted, according to the control plane's clock and regardless of the
    /// timestamps in a signature. Skills installed before this time remain installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Timestamp>,
}

/// A validation error in a bundle.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BundleFinding {
    /// A JSON pointer to the location in the bundle.
    pub path: String,
    pub code: String,
    pub message: String,
}

impl From<BundleFinding> for Finding {
    fn from(found: BundleFinding) -> Self {
        let BundleFinding {
            path,
            code,
            message,
        } = found;
        Self {
            path,
            code,
            message,
        }
    }
}

impl Bundle {
    /// Returns the JSON Schema of a bundle.
    pub fn schema() -> Value {
        schemars::schema_for!(Self).to_value()
    }

    /// Returns this bundle with its pending edit applied, if it has one.
    pub fn edited(&self) -> Option<Self> {
        let mut bundle = self.clone();
        let PendingEdit {
            policies,
            visible,
            limits,
            trial,
            teams,
            ..
        } = *bundle.pending.take()?;
        Some(Self {
            policies,
            visible,
            limits,
            trial,
            teams,
            ..bundle
        })
    }

    /// Returns the people and the guest that the project file links to a channel's principal. Returns `None` for any other
    /// principal, and if a release before 0.4.0 has applied the file.
    pub fn linked_to(&self, channel: &str) -> Option<impl Iterator<Item = &str>> {
        let linked = self.project.as_ref()?.get("linked")?.get(channel)?;
        Some(linked.as_array()?.iter().filter_map(Value::as_str))
    }

    /// Returns the members of a team who may vote. A pending edit can remove members, but not add any.
    pub fn voting_members(&self, team: &str) -> Option<BTreeSet<Eligible>> {
        let members = self.teams.get(team)?;
        let edited = self.pending.as_ref().and_then(|it| it.teams.get(team));
        Some(members & edited.unwrap_or(members))
    }

    /// See [`PendingEdit::source`].
    pub fn pending_source(&self) -> Option<Digest> {
        self.pending.as_ref()?.source
    }

    /// Returns the visible inputs, including those that only the pending edit has.
    pub fn all_visible(&self) -> impl Iterator<Item = (&String, &VisibleInput)> {
        let pending = self.pending.iter().flat_map(|it| &it.visible);
        self.visible
            .iter()
            .chain(pending.filter(|it| !self.visible.contains_key(it.0)))
    }

    pub fn hash(&self) -> Result<Digest, NotCanonical> {
        Version::SafeIntegers.digest(self)
    }
}

impl Trust {
    /// Returns whether only development skills can be installed.
    pub fn is_development(&self) -> bool {
        self.publishers
            .iter()
            .all(|it| it.provenances.iter().eq([DEVELOPMENT]) && it.provenance_prefixes.is_empty())
    }

    pub fn digest(&self) -> Digest {
        crate::facts::facts_digest(self)
    }
}

/// The highest risk tier that can be approved in Slack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SlackMaxRisk {
    None,
    Low,
    #[default]
    Medium,
    High,
}

impl Bundle {
    pub fn allows_slack_approval(&self, tier: RiskTier) -> bool {
        match self.slack_max_risk.unwrap_or_default() {
            SlackMaxRisk::None => false,
            SlackMaxRisk::Low => tier <= RiskTier::Low,
            SlackMaxRisk::Medium => tier <= RiskTier::Medium,
            SlackMaxRisk::High => tier <= RiskTier::High,
        }
    }
}
