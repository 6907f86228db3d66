//! The `controlPlane.skill.*` operations, which install, verify, disable and list skills.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::bounds::LIMIT_MAX;
use crate::{
    canonical::Digest,
    ids::{InstallationId, PrincipalId, SkillKey, SkillVersion},
    manifest::{SkillManifest, VerificationIssue},
    position::Positions,
    time::Timestamp,
};

/// The path of a finding about an installation that lowers an effect or a risk.
pub const LOWERING_REASON_PATH: &str = "/loweringReason";

message! {
    /// `controlPlane.skill.install`: Verifies a signed manifest and installs the skill if it is trusted.
    input InstallInput {
        skill_key: SkillKey,
        version: SkillVersion,
        artifact_digest: String,
        manifest: SkillManifest,
    }, optional {
        metadata: Map<String, Value>,
        /// The reason for lowering an effect or risk, or removing a protective label, compared with an
        /// installed version. Outside development, two administrators must each send the same manifest with
        /// a reason within seven days.
        #[schemars(length(min = 1, max = 2000))]
        lowering_reason: String,
    }

    output InstallOutput {
        installation_id: InstallationId,
        skill_key: SkillKey,
        version: SkillVersion,
        verified: bool,
        status: SkillStatus,
        installed_at: Timestamp,
    }, optional {
        signature_verified: bool,
        publisher_trusted: bool,
        compatibility_verified: bool,
        manifest_digest: Digest,
        provenance: String,
        issues: Vec<VerificationIssue>,
        position: Positions,
    }

    /// `controlPlane.skill.disable`: Disables a skill so that no new work starts with it.
    input DisableInput {
        skill_key: SkillKey,
        /// The acting principal. Specifying anyone other than the caller requires the `act-as` grant.
        disabled_by: PrincipalId,
    }, optional {
        /// The version to disable. If omitted, all versions are disabled.
        version: SkillVersion,
        reason: String,
    }

    output DisableOutput {
        skill_key: SkillKey,
        status: SkillStatus,
        disabled_at: Timestamp,
    }, optional {
        version: SkillVersion,
        position: Positions,
    }

    /// `controlPlane.skill.list`: Lists skills, ordered by key and then by newest version.
    input ListInput {
    }, optional {
        include_disabled: bool,
        #[schemars(extend("minimum" = 1, "maximum" = LIMIT_MAX))]
        limit: u32,
        /// The number of items to skip. Cannot be combined with `cursor`.
        #[schemars(extend("maximum" = u32::MAX))]
        offset: u32,
        /// The `nextCursor` from the previous response. Use the same filters.
        cursor: String,
        /// The minimum log position that the response must reflect.
        at_least: Positions,
    }

    output ListOutput {
        items: Vec<SkillSummary>,
        /// The total number of matching items, regardless of `limit`.
        total: u64,
    }, optional {
        /// The cursor for the next page. Omitted on the last page.
        next_cursor: String,
        /// The installed skills on this page that the active policy no longer trusts. Omitted if trust could not be
        /// checked, because the event log is unavailable.
        untrusted: Vec<UntrustedSkill>,
        position: Positions,
    }

    /// An installed skill whose publisher, signing key or provenance is not trusted.
    output UntrustedSkill {
        skill_key: SkillKey,
        version: SkillVersion,
        manifest_digest: Digest,
        /// Whether the skill was installed in the workspace `global`, for all workspaces.
        is_shared: bool,
        /// Whether the skill's steps are denied in the caller's workspace. Steps are denied only if the workspace's
        /// bundle does not list the publisher. Keys and provenance are enforced only at installation.
        is_denied: bool,
        /// `PUBLISHER_UNTRUSTED`, `KEY_UNTRUSTED` or `PROVENANCE_UNTRUSTED`.
        code: String,
        /// The cause, and its effect on the skill's steps.
        message: String,
        /// The suggested fix.
        advice: String,
    }

    output SkillSummary {
        skill_key: SkillKey,
        version: SkillVersion,
        status: SkillStatus,
        verified: bool,
    }, optional {
        /// True if the skill is installed in the workspace `global`, and can be disabled only there.
        shared: bool,
        /// The playbooks of the version that new plans use.
        playbooks: Vec<PlaybookSummary>,
        publisher: String,
        provenance: String,
        installed_at: Timestamp,
        manifest_digest: Digest,
    }

    output PlaybookSummary {
        name: String,
        /// The JSON Schema of the playbook's parameters.
        params: serde_json::Value,
    }, optional {
        description: String,
    }

    /// `controlPlane.skill.verify`: Runs the checks of `controlPlane.skill.install` without installing or recording
    /// anything.
    input VerifyInput {
        skill_key: SkillKey,
        version: SkillVersion,
        artifact_digest: String,
        manifest: SkillManifest,
    }

    output VerifyOutput {
        verified: bool,
        verified_at: Timestamp,
    }, optional {
        signature_verified: bool,
        publisher_trusted: bool,
        compatibility_verified: bool,
        manifest_digest: Digest,
        issues: Vec<VerificationIssue>,
        reason: String,
        position: Positions,
    }
}

impl UntrustedSkill {
    /// Returns a sentence that names the skill and explains why it is not trusted.
    pub fn describe(&self) -> String {
        let kind = if self.is_shared {
            "shared skill"
        } else {
            "skill"
        };
        let key = &self.skill_key;
        let version = &self.version;
        let message = &self.message;
        format!("{kind} `{key}@{version}` is not trusted: {message}")
    }
}

/// The status of a skill version.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum SkillStatus {
    /// Installation was requested, and the manifest has not been verified yet.
    Requested,
    Installed,
    Rejected,
    Disabled,
}

impl SkillStatus {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Requested => "requested",
            Self::Installed => "installed",
            Self::Rejected => "rejected",
            Self::Disabled => "disabled",
        }
    }
}
