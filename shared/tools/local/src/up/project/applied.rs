//! The version of the project file that `up` applied last. It shows whether `apply` has replaced that from another copy.

use std::path::Path;

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use contracts::{bundle::Bundle, canonical::Digest, facts::facts_digest};
use project::loaded::Project;
use serde::{Deserialize, Serialize};

const FILE: &str = "project-applied.json";

pub(super) const REPLACED: &str = "another version of the project has been applied since this copy: update this copy, unless you mean to undo that";

#[derive(Serialize, Deserialize)]
pub(super) struct Applied {
    text: Digest,
    /// The digests of the project's record in each policy that `up` may have left active.
    records: Vec<Digest>,
}

impl Applied {
    pub fn save(data: &Path, project: &Project, bundles: &[&Bundle]) -> anyhow::Result<()> {
        let applied = Self {
            text: project.source.digest(),
            records: bundles.iter().map(|it| facts_digest(&it.project)).collect(),
        };
        write_private_json(&data.join(FILE), &applied).context("cannot save the project's version")
    }

    /// Returns the last version only if the active policy comes from another one.
    pub fn if_replaced(data: &Path, active: &Bundle) -> Option<Self> {
        let applied: Self = read_json(&data.join(FILE)).ok()??;
        (!applied.records.contains(&facts_digest(&active.project))).then_some(applied)
    }

    pub fn has_text_of(&self, project: &Project) -> bool {
        self.text == project.source.digest()
    }
}
