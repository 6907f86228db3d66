//! The request to confirm the current edit. It is saved until the edit is applied, so that a stop does not lose an approval.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::Context as _;
use client::secrets::{read_json, write_private_json};
use contracts::{canonical::Digest, facts::facts_digest, ids::ExecutionId};
use project::{changes::Change, loaded::Project};
use serde::{Deserialize, Serialize};

/// The file's path in the data directory.
const FILE: &str = "run/project-request.json";

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    pub execution: ExecutionId,
    edit: Digest,
    /// What an approval permits.
    changes: BTreeSet<String>,
}

impl Request {
    pub fn new(execution: ExecutionId, project: &Project, changes: &[Change]) -> Self {
        Self {
            execution,
            edit: digest(project),
            changes: changes.iter().map(|it| it.text.clone()).collect(),
        }
    }

    pub fn read(data: &Path) -> Option<Self> {
        read_json(&data.join(FILE)).ok()?
    }

    pub fn save(&self, data: &Path) -> anyhow::Result<()> {
        write_private_json(&data.join(FILE), self).context("cannot save the edit's request")
    }

    pub fn remove(data: &Path) {
        // Usually there is none.
        let _ = fs::remove_file(data.join(FILE));
    }

    /// Fewer changes remain if the stop has interrupted their application.
    pub fn covers(&self, project: &Project, changes: &[Change]) -> bool {
        self.edit == digest(project) && changes.iter().all(|it| self.changes.contains(&it.text))
    }
}

fn digest(project: &Project) -> Digest {
    facts_digest(&(&project.file, &project.cedar, &project.lock))
}
