//! The quotas file. It is reloaded when it changes.

use std::{
    collections::BTreeMap,
    fs,
    num::NonZeroU32,
    path::{Path, PathBuf},
    sync::Arc,
};

use auth::watched::Watched;
use contracts::ids::{PrincipalId, WorkspaceId};
use serde::Deserialize;

use super::key::Key;

/// The default flood rate. It takes about a seventh of two cores, which leaves other workspaces nearly idle services.
const FLOOD_RATE_DEFAULT: u32 = 50;

pub(super) struct QuotaFile {
    path: PathBuf,
    document: Watched<Document>,
}

/// The quotas that apply to one principal and its workspace.
#[derive(Default)]
pub(super) struct Applicable {
    pub workspace: Quota,
    pub principal: Quota,
    pub flood_rate: u32,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object")]
pub(super) struct Quota {
    pub backlog: Option<NonZeroU32>,
    pub requests_per_second: Option<NonZeroU32>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "an object")]
struct Document {
    defaults: WorkspaceQuotas,
    workspaces: BTreeMap<WorkspaceId, WorkspaceQuotas>,
}

#[derive(Default, Deserialize)]
#[serde(
    default,
    rename_all = "camelCase",
    deny_unknown_fields,
    expecting = "an object"
)]
struct WorkspaceQuotas {
    backlog: Option<NonZeroU32>,
    requests_per_second: Option<NonZeroU32>,
    flood_rate: Option<NonZeroU32>,
    per_principal: Quota,
    principals: BTreeMap<PrincipalId, Quota>,
}

#[derive(Debug)]
pub(super) struct InvalidFile(String);

impl std::fmt::Display for InvalidFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for InvalidFile {}

impl QuotaFile {
    pub fn absent() -> Self {
        Self {
            path: PathBuf::new(),
            document: Watched::fixed(Document::default()),
        }
    }

    pub fn load(path: PathBuf) -> Result<Self, InvalidFile> {
        let document = Watched::load("the quotas", vec![path.clone()], || read(&path))?;
        Ok(Self { path, document })
    }

    pub fn check(&self) {
        self.current();
    }

    fn current(&self) -> Arc<Document> {
        self.document.current(|_| read(&self.path))
    }

    /// Resolves each quota separately. A workspace's entry takes precedence over the defaults, and within each, a
    /// named principal takes precedence over `perPrincipal`.
    pub fn applicable(&self, key: &Key) -> Applicable {
        let document = self.current();
        let own = document.workspaces.get(&key.workspace);
        let mut applicable = Applicable::default();
        let mut flood_rate = None;
        for level in own.into_iter().chain([&document.defaults]) {
            applicable.workspace.fill_from(Quota {
                backlog: level.backlog,
                requests_per_second: level.requests_per_second,
            });
            let named = level.principals.get(&key.principal).copied();
            applicable.principal.fill_from(named.unwrap_or_default());
            applicable.principal.fill_from(level.per_principal);
            flood_rate = flood_rate.or(level.flood_rate);
        }
        applicable.flood_rate = flood_rate.map_or(FLOOD_RATE_DEFAULT, NonZeroU32::get);
        applicable
    }
}

impl Quota {
    fn fill_from(&mut self, fallback: Self) {
        self.backlog = self.backlog.or(fallback.backlog);
        self.requests_per_second = self.requests_per_second.or(fallback.requests_per_second);
    }
}

fn read(path: &Path) -> Result<Document, InvalidFile> {
    let name = path.display();
    let bytes = fs::read(path)
        .map_err(|error| InvalidFile(format!("cannot read the quotas file `{name}`: {error}")))?;
    serde_json::from_slice(&bytes).map_err(|error| {
        let reason = error.to_string();
        let reason = reason.replace("a nonzero u32", "a whole number from 1 to 4294967295");
        InvalidFile(format!("invalid quotas file `{name}`: {reason}"))
    })
}
