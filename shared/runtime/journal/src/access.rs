//! Storage for the access log, which is a separate stream and not part of the event log.
//!
//! A record's subject is `cp.access.<workspace>.<kind>.<principal>`. Retention limits apply per subject and per
//! workspace, so a flood removes only the oldest records of its own source.

use async_trait::async_trait;
use contracts::{
    event::Service,
    ids::{PrincipalId, WorkspaceId},
    operations::access::{Access, AccessKind, AccessRecord},
    subject::encode_token,
    time::Timestamp,
};

use crate::{Unavailable, layout::ACCESS};

pub(crate) const ACCESS_ROOT: &str = "cp.access";

/// The subject token for a missing workspace or principal. No ID is encoded this way.
const NONE: &str = "~";

/// How long records are kept: a yearly audit period, plus time for the audit.
pub const RETENTION_DAYS: u64 = 400;

/// The number of records that are kept for one kind and principal.
pub const RECORDS_PER_SOURCE_MAX: u64 = 10_000;

/// The number of records that are kept for one workspace.
pub const RECORDS_PER_WORKSPACE_MAX: u64 = 250_000;

/// Selects the records of one workspace, or those that have no workspace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Selection {
    pub workspace: Option<WorkspaceId>,
    /// `None` selects all kinds.
    pub kind: Option<AccessKind>,
    pub principal: PrincipalFilter,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum PrincipalFilter {
    Any,
    /// `None` selects the records that have no principal.
    Exactly(Option<PrincipalId>),
}

impl Selection {
    pub const fn workspace(workspace: Option<WorkspaceId>) -> Self {
        Self {
            workspace,
            kind: None,
            principal: PrincipalFilter::Any,
        }
    }

    /// Selects the *source* of an access: the records with the same workspace, kind and principal.
    pub fn source(access: &Access) -> Self {
        Self {
            workspace: access.workspace_id.clone(),
            kind: Some(access.kind),
            principal: PrincipalFilter::Exactly(access.principal_id.clone()),
        }
    }

    pub(crate) fn subject(&self) -> String {
        let workspace = self.workspace.as_ref().map_or(NONE, WorkspaceId::as_str);
        let kind = self.kind.map_or("*", AccessKind::as_str);
        let principal = match &self.principal {
            PrincipalFilter::Any => "*".to_owned(),
            PrincipalFilter::Exactly(None) => NONE.to_owned(),
            PrincipalFilter::Exactly(Some(id)) => encode_token(id.as_str()),
        };
        format!("{ACCESS_ROOT}.{workspace}.{kind}.{principal}")
    }
}

/// Where a read starts.
#[derive(Debug, Clone, Copy)]
pub enum Start {
    After(u64),
    /// The first record stored at or after this time, according to the broker's clock.
    StoredAt(Timestamp),
}

#[async_trait]
pub trait AccessLog: Send + Sync {
    /// Makes one attempt to store a record. The broker ignores a recent repeat with the same `id`.
    async fn store(&self, id: &str, record: &AccessRecord) -> Result<(), Unavailable>;

    /// Deletes all but the newest `keep` selected records, and returns the number deleted.
    async fn trim(&self, selection: &Selection, keep: u64) -> Result<u64, Unavailable>;

    /// Returns the first `count` records that match any selection, each with its sequence. `count` must not exceed
    /// 1,000.
    async fn list(
        &self,
        selections: &[Selection],
        start: Start,
        count: usize,
    ) -> Result<Vec<(u64, AccessRecord)>, Unavailable>;
}

/// Returns the subjects that a service publishes to when it uses the access log.
pub fn service_subjects(service: Service) -> Vec<String> {
    let write = [
        format!("{ACCESS_ROOT}.>"),
        format!("$JS.API.STREAM.PURGE.{ACCESS}"),
    ];
    let read = [
        format!("$JS.API.STREAM.INFO.{ACCESS}"),
        format!("$JS.API.DIRECT.GET.{ACCESS}"),
    ];
    match service {
        Service::Intake => write.into(),
        Service::Projector => [write, read].concat(),
        Service::Planner | Service::Verifier | Service::Executor | Service::Notifier => Vec::new(),
    }
}

/// Returns the only subject on which a CLI command that connects to the broker may record its own use.
pub fn command_subject(kind: AccessKind) -> String {
    Selection::source(&Access::of(kind)).subject()
}
