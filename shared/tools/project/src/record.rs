//! What a project file manages in a workspace. The record is part of the policy bundle, so the log has every version of
//! it, and any machine can tell what an edit removes. It contains digests instead of commands and addresses.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    facts::facts_digest,
    ids::{ChannelName, DestinationName, PrincipalId, ScheduleId, SkillKey},
    runner::RecordedTool,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::file::{ProjectFile, Rule};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Record {
    /// The name of the file, unless it is the usual one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The file, without its tools, notifications, schedules and channels.
    pub declared: ProjectFile,
    pub tools: BTreeMap<SkillKey, RecordedTool>,
    pub principals: BTreeSet<PrincipalId>,
    pub notifications: BTreeMap<DestinationName, Digest>,
    pub schedules: BTreeMap<ScheduleId, Digest>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub channels: BTreeMap<ChannelName, Digest>,
    /// Whom each channel's principal may act for. Intake reads it with [`Bundle::linked_to`].
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub linked: BTreeMap<PrincipalId, BTreeSet<PrincipalId>>,
    /// The JSON pointers to the parts of the bundle that come from rules, budgets and trial mode.
    pub generated: BTreeSet<String>,
    /// The JSON pointers to the parts that come from the Cedar directory.
    pub written: BTreeSet<String>,
    /// Identifies the values of both kinds of parts. Releases before 0.4.0 did not record it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
    /// See [`People::added_roles`](crate::people::People::added_roles).
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub added_roles: BTreeMap<PrincipalId, BTreeSet<contracts::registry::Role>>,
    /// False if a release before 0.4.0 compiled the rules, with the paths of its machine.
    pub is_portable: bool,
}

impl Record {
    /// A bundle without a readable record has no managed parts.
    pub fn of(bundle: &Bundle) -> Self {
        let record = bundle.project.clone().map(Value::Object);
        record
            .and_then(|it| serde_json::from_value(it).ok())
            .unwrap_or_default()
    }

    pub(crate) fn is_outdated(&self) -> bool {
        !self.is_portable && !self.generated.is_empty()
    }

    /// Returns whether the sections that compile to policies are unchanged. Earlier releases ignored an empty value.
    pub(crate) fn has_rules_of(&self, file: &ProjectFile) -> bool {
        let old = &self.declared;
        let is_same = |(old, new): (&Rule, &Rule)| {
            old == new
                || (self.is_outdated()
                    && new.is_unfinished()
                    && old.allow == new.allow
                    && old.limit.is_none())
        };
        old.rules.len() == file.rules.len()
            && old.rules.iter().zip(&file.rules).all(is_same)
            && (&old.budgets, &old.trial, &old.teams) == (&file.budgets, &file.trial, &file.teams)
    }

    /// Returns the schedules that the file removes or changes.
    pub fn outdated_schedules(&self, file: &ProjectFile) -> impl Iterator<Item = &ScheduleId> {
        let all = self.schedules.iter();
        all.filter(|(id, digest)| file.schedules.get(*id).map(facts_digest) != Some(**digest))
            .map(|it| it.0)
    }

    pub fn to_fields(&self) -> Option<Map<String, Value>> {
        json!(self).as_object().cloned()
    }

    pub fn skills(&self) -> impl Iterator<Item = &SkillKey> {
        self.tools.values().flat_map(|it| &it.skills)
    }
}
