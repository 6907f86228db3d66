//! Lookups of skills and policy bundles. There are few skills, so they are loaded without pagination.

use contracts::{
    bundle::{Bundle, BundleFinding},
    canonical::Digest,
    ids::WorkspaceId,
    operations::{
        policy::{BundleState, BundleSummary},
        skill::{SkillStatus, SkillSummary},
    },
    position::Positions,
    time::Timestamp,
};
use sqlx::{QueryBuilder, Row, Sqlite, sqlite::SqliteRow};

use super::{Page, ReadError, Reader, parse_json_string, parse_optional};
use crate::database::write::{signed, unsigned};

/// A version of a skill that a workspace may use.
#[derive(Debug)]
pub struct ListedSkill {
    pub skill: SkillSummary,
    /// Whether the skill is shared by all workspaces. A workspace may have its own skill with the same key and
    /// version.
    pub is_shared: bool,
}

impl Reader {
    /// Lists all known versions of the skills available to a workspace, both its own and shared ones.
    pub async fn skills(
        &self,
        workspace: &WorkspaceId,
    ) -> Result<(Vec<ListedSkill>, Positions), ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let rows = sqlx::query("SELECT * FROM skills WHERE workspace IN (?, ?) ORDER BY key")
            .bind(workspace.as_str())
            .bind(WorkspaceId::global().as_str())
            .fetch_all(&mut *snapshot)
            .await?;
        let skills = rows
            .iter()
            .map(parse_listed_skill)
            .collect::<Result<_, _>>()?;
        Ok((skills, position))
    }

    /// Returns a bundle as JSON if its activation was ever requested in the workspace.
    pub async fn bundle(
        &self,
        workspace: &WorkspaceId,
        hash: &Digest,
    ) -> Result<Option<String>, ReadError> {
        let bundle = sqlx::query_scalar(
            "SELECT bundle FROM policies WHERE workspace = ? AND hash = ? LIMIT 1",
        )
        .bind(workspace.as_str())
        .bind(hash.to_string())
        .fetch_optional(&self.pool)
        .await?;
        Ok(bundle)
    }

    /// Lists a workspace's bundle activation requests, newest first, each with the version of its request event.
    pub async fn bundles(
        &self,
        workspace: &WorkspaceId,
        before: Option<u64>,
        limit: u32,
    ) -> Result<Page<(u64, BundleSummary)>, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let total: i64 = sqlx::query_scalar("SELECT COUNT(*) FROM policies WHERE workspace = ?")
            .bind(workspace.as_str())
            .fetch_one(&mut *snapshot)
            .await?;
        let rows = sqlx::query(
            "SELECT version, hash, status, requested_at, requested_by, answered_at, replaced_at, message \
             FROM policies WHERE workspace = ? AND version < ? ORDER BY version DESC LIMIT ?",
        )
        .bind(workspace.as_str())
        .bind(before.map_or(i64::MAX, signed))
        .bind(i64::from(limit) + 1)
        .fetch_all(&mut *snapshot)
        .await?;
        let numbered = |row| Ok((unsigned(SqliteRow::try_get(row, "version")?), bundle(row)?));
        let items = rows
            .iter()
            .map(numbered)
            .collect::<Result<_, ReadError>>()?;
        Ok(Page::truncate_to_limit(items, limit, total, position))
    }

    /// Returns the latest request for a bundle of a workspace, or for its active bundle if `hash` is `None`.
    pub async fn policy(
        &self,
        workspace: &WorkspaceId,
        hash: Option<&Digest>,
    ) -> Result<(Option<SubmittedBundle>, Positions), ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let (column, value) = match hash {
            Some(hash) => ("hash", hash.to_string()),
            None => ("status", BundleState::Active.as_str().to_owned()),
        };
        let mut query = QueryBuilder::<Sqlite>::new("SELECT * FROM policies WHERE workspace = ");
        query.push_bind(workspace.as_str());
        query.push(" AND ").push(column).push(" = ");
        query.push_bind(value);
        query.push(" ORDER BY version DESC LIMIT 1");
        let row = query.build().fetch_optional(&mut *snapshot).await?;
        let found = row.as_ref().map(parse_submitted_bundle).transpose()?;
        Ok((found, position))
    }
}

/// A submitted bundle, with the findings if it was rejected.
#[derive(Debug)]
pub struct SubmittedBundle {
    pub summary: BundleSummary,
    pub bundle: Bundle,
    pub findings: Vec<BundleFinding>,
}

fn parse_submitted_bundle(row: &SqliteRow) -> Result<SubmittedBundle, ReadError> {
    Ok(SubmittedBundle {
        summary: bundle(row)?,
        bundle: serde_json::from_str(row.try_get("bundle")?)?,
        findings: serde_json::from_str(row.try_get("findings")?)?,
    })
}

fn bundle(row: &SqliteRow) -> Result<BundleSummary, ReadError> {
    let timestamp = |column| {
        let ms: Option<i64> = row.try_get(column)?;
        Ok::<_, ReadError>(ms.map(Timestamp::from_millis))
    };
    Ok(BundleSummary {
        hash: parse_json_string(row.try_get("hash")?)?,
        status: parse_json_string(row.try_get("status")?)?,
        requested_at: Timestamp::from_millis(row.try_get("requested_at")?),
        requested_by: parse_json_string(row.try_get("requested_by")?)?,
        answered_at: timestamp("answered_at")?,
        replaced_at: timestamp("replaced_at")?,
        message: row.try_get("message")?,
    })
}

fn parse_listed_skill(row: &SqliteRow) -> Result<ListedSkill, ReadError> {
    let workspace: &str = row.try_get("workspace")?;
    Ok(ListedSkill {
        is_shared: workspace == WorkspaceId::global().as_str(),
        skill: skill(row)?,
    })
}

fn skill(row: &SqliteRow) -> Result<SkillSummary, ReadError> {
    let status: SkillStatus = parse_json_string(row.try_get("status")?)?;
    let installed_at: Option<i64> = row.try_get("installed_at")?;
    Ok(SkillSummary {
        shared: None,
        playbooks: None,
        skill_key: parse_json_string(row.try_get("key")?)?,
        version: parse_json_string(row.try_get("skill_version")?)?,
        status,
        verified: matches!(status, SkillStatus::Installed | SkillStatus::Disabled),
        publisher: row.try_get("publisher")?,
        provenance: row.try_get("provenance")?,
        installed_at: installed_at.map(Timestamp::from_millis),
        manifest_digest: parse_optional(row.try_get("manifest_digest")?)?,
    })
}
