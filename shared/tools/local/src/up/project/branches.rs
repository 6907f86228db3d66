//! The version of the project that was last confirmed on each git branch, so that switching back needs no second confirmation.

use std::{collections::BTreeMap, path::Path};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use contracts::{canonical::Digest, facts::facts_digest};
use project::{loaded::Project, plan::Plan};
use serde::{Deserialize, Serialize};

const FILE: &str = "project-branches.json";

/// Beyond this number, the branch that was used longest ago is forgotten.
const BRANCHES_MAX: usize = 100;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Branches {
    /// The one that was applied last comes last.
    confirmed: Vec<Confirmed>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Confirmed {
    branch: String,
    content: Digest,
    /// Whether an edit that was applied later may have restricted something.
    is_superseded: bool,
}

/// A project as it is checked out now.
pub(super) struct Version {
    /// The content of `HEAD`. Empty outside a repository.
    branch: String,
    content: Digest,
    may_restrict: bool,
}

impl Version {
    pub fn of(project: &Project, plan: &Plan) -> Self {
        let tools: BTreeMap<_, _> = plan
            .tools
            .iter()
            .map(|(name, it)| (name, &it.version))
            .collect();
        Self {
            branch: desktop::git::head(&project.root).unwrap_or_default(),
            content: facts_digest(&(&project.file, &project.cedar, tools)),
            may_restrict: plan.may_restrict,
        }
    }
}

impl Branches {
    pub fn read(data: &Path) -> Self {
        read_json(&data.join(FILE))
            .ok()
            .flatten()
            .unwrap_or_default()
    }

    pub fn allows(&self, version: &Version) -> bool {
        self.returned_to(version).any(|it| !it.is_superseded)
    }

    /// Records a version that has been applied.
    pub fn save(mut self, version: Version, data: &Path) -> anyhow::Result<()> {
        let is_unchanged = self
            .confirmed
            .last()
            .is_some_and(|it| it.content == version.content);
        let is_edit = !is_unchanged && self.returned_to(&version).next().is_none();
        self.confirmed.retain(|it| it.branch != version.branch);
        for earlier in &mut self.confirmed {
            earlier.is_superseded |= is_edit && version.may_restrict;
        }
        if self.confirmed.len() >= BRANCHES_MAX {
            self.confirmed.remove(0);
        }
        self.confirmed.push(Confirmed {
            branch: version.branch,
            content: version.content,
            is_superseded: false,
        });
        write_private_json(&data.join(FILE), &self).context("cannot save the confirmed versions")
    }

    /// On the same branch, an earlier version is an edit like any other: someone may have reverted on purpose.
    fn returned_to<'a>(&'a self, version: &'a Version) -> impl Iterator<Item = &'a Confirmed> {
        let has_switched = self
            .confirmed
            .last()
            .is_some_and(|it| it.branch != version.branch);
        self.confirmed
            .iter()
            .filter(move |it| has_switched && it.content == version.content)
    }
}
