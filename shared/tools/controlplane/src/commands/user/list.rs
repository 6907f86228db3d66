//! `user list`, which shows one row for each token.

use std::collections::{BTreeMap, BTreeSet};

use auth::principals::Credential;
use client::{calls, failure::Failure};
use contracts::{
    canonical::Digest, facts::ActorType, ids::PrincipalId, operations::principal::PrincipalSummary,
    principal::PrincipalSource, time::Timestamp,
};
use domain::principal::version_of;
use ops::principals_file::permissions_of;
use serde::Serialize;
use serde_json::json;
use terminal::{screen::sanitize_text, session::GlobalArgs};

use super::target::{self, Target};

#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    id: PrincipalId,
    #[serde(rename = "type")]
    kind: Option<ActorType>,
    roles: Vec<String>,
    grants: BTreeSet<String>,
    not_after: Option<Timestamp>,
    source: PrincipalSource,
    #[serde(skip_serializing_if = "Option::is_none")]
    revoked_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Digest>,
}

pub async fn run(target: Target, with_revoked: bool, global: &GlobalArgs) -> Result<(), Failure> {
    let (workspace, mut rows): (_, Vec<Row>) = match target {
        Target::Remote(api) => {
            let recorded = calls::principals(&api, with_revoked).await?.into_iter();
            (
                global.context()?.workspace,
                recorded.flat_map(recorded_rows).collect(),
            )
        }
        Target::File(location, api) => {
            let mut recorded = target::recorded(api.as_ref()).await.unwrap_or_default();
            let revocations: BTreeMap<_, _> = recorded
                .iter()
                .filter_map(|it| Some((it.id.clone(), it.revocations?)))
                .collect();
            // The file is more recent than the log for its own users, unless the log overrides them.
            recorded.retain(|it| it.source != PrincipalSource::File || it.revoked_at.is_some());
            let mut declared = location.credentials()?;
            declared.retain(|credential| recorded.iter().all(|it| it.id != credential.id));
            let rows = declared.iter().map(|credential| {
                let permissions =
                    permissions_of(declared.iter().filter(|it| it.id == credential.id));
                let revocations = revocations.get(&credential.id).copied().unwrap_or(0);
                declared_row(credential.clone(), version_of(&permissions, revocations))
            });
            let rows = rows.chain(recorded.into_iter().flat_map(recorded_rows));
            (location.workspace, rows.collect())
        }
    };
    rows.retain(|row| with_revoked || row.revoked_at.is_none());
    let screen = global.screen();
    screen.print_result(&json!({ "workspace": workspace, "items": rows }), || {
        let cells: Vec<_> = rows.iter().map(cells).collect();
        let cells: Vec<_> = cells.chunk_by(PartialEq::eq).map(merge_tokens).collect();
        screen.table(&["id", "type", "permissions", "expires", "source"], &cells)
    });
    Ok(())
}

fn declared_row(credential: Credential, version: Digest) -> Row {
    Row {
        id: credential.id,
        kind: Some(credential.kind),
        roles: credential.roles.iter().map(ToString::to_string).collect(),
        grants: credential.grants,
        not_after: credential.not_after,
        source: PrincipalSource::File,
        revoked_at: None,
        version: Some(version),
    }
}

fn recorded_rows(principal: PrincipalSummary) -> Vec<Row> {
    let row = Row {
        id: principal.id,
        kind: principal.kind,
        roles: principal.roles.into_iter().collect(),
        grants: principal.grants,
        not_after: None,
        source: principal.source,
        revoked_at: principal.revoked_at,
        version: principal.version,
    };
    if principal.tokens.is_empty() {
        return vec![row];
    }
    let expiries = principal.tokens.iter().map(|token| token.not_after);
    expiries
        .map(|not_after| Row {
            not_after,
            ..row.clone()
        })
        .collect()
}

/// Tokens with the same expiry would otherwise look like duplicate users.
fn merge_tokens(identical: &[Vec<String>]) -> Vec<String> {
    let mut row = identical.first().cloned().unwrap_or_default();
    if identical.len() > 1
        && let Some(source) = row.last_mut()
    {
        *source = format!("{source}, {} tokens", identical.len());
    }
    row
}

fn cells(row: &Row) -> Vec<String> {
    let permissions: Vec<_> = row
        .roles
        .iter()
        .chain(&row.grants)
        .map(|it| sanitize_text(it))
        .collect();
    let kind = match row.kind {
        Some(ActorType::User) => "user",
        Some(ActorType::Service) => "service",
        Some(ActorType::Agent) => "agent",
        None => "",
    };
    let revoked = row.revoked_at.map(|at| format!("revoked {at}"));
    let expires = revoked.or_else(|| row.not_after.map(|at| at.to_string()));
    vec![
        row.id.to_string(),
        kind.to_owned(),
        permissions.join(", "),
        expires.unwrap_or_default(),
        row.source.as_str().to_owned(),
    ]
}
