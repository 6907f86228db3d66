//! The version of the project file that `up` applied last. It shows whether `apply` has replaced that from another copy.

use std::path::Path;

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use contracts::{bundle::Bundle, canonical::Digest, facts::facts_digest};
use project::{loaded::Project, record::Record};
use serde::{Deserialize, Serialize};

const FILE: &str = "project-applied.json";

pub(super) const REPLACED: &str = "another version of the project has been applied since this copy: update this copy, unless you mean to undo that";

#[derive(Serialize, Deserialize)]
pub(in crate::up) struct Applied {
    /// The digest of the file, without its comments and layout.
    content: Digest,
    pub record: Record,
    /// The digests of the project's record in each policy that `up` may have left active.
    records: Vec<Digest>,
}

impl Applied {
    /// `earlier` is the active policy, if `planned` has not replaced it yet.
    pub fn save(
        data: &Path,
        project: &Project,
        planned: &Bundle,
        earlier: Option<&Bundle>,
    ) -> anyhow::Result<()> {
        let bundles = earlier.into_iter().chain([planned]);
        let applied = Self {
            content: facts_digest(&project.file),
            record: Record::of(planned),
            records: bundles.map(|it| facts_digest(&it.project)).collect(),
        };
        write_private_json(&data.join(FILE), &applied).context("cannot save the project's version")
    }

    pub fn read(data: &Path) -> Option<Self> {
        read_json(&data.join(FILE)).ok()?
    }

    /// Returns the last version only if the active policy comes from another one.
    pub fn if_replaced(data: &Path, active: &Bundle) -> Option<Self> {
        let applied = Self::read(data)?;
        (!applied.records.contains(&facts_digest(&active.project))).then_some(applied)
    }

    pub fn has_content_of(&self, project: &Project) -> bool {
        self.content == facts_digest(&project.file)
    }
}
