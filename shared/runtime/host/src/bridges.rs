//! Requests to the bridges that store users' credentials.

use std::time::Duration;

use compiler::skills::EntryPoint;
use contracts::{
    connection::{BridgeReply, BridgeRequest, SUBJECT_TOKEN},
    ids::WorkspaceId,
};
use domain::catalogue::Catalogue;
use journal::request::{Request, skill_subject};

use crate::process::Host;

/// A bridge may need several requests to an authorization server.
const TIMEOUT: Duration = Duration::from_secs(45);

/// Sends a request to a bridge of its skill. A missing or invalid reply is a transient failure.
pub async fn ask(
    host: &Host,
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
    request: &BridgeRequest,
) -> BridgeReply {
    let skill = &request.skill;
    let failed = |problem: &str, is_transient| BridgeReply::Failed {
        message: format!("`{skill}` {problem}"),
        is_transient,
    };
    let versions = catalogue.versions(workspace, skill);
    let personal = versions.filter(|it| it.metadata.personal_accounts);
    let Some(EntryPoint::Nats(name)) = personal
        .max_by_key(|it| it.sequence)
        .map(|it| &it.entry_point)
    else {
        return failed("has no bridge that could store an account", false);
    };
    let Ok(payload) = serde_json::to_vec(request) else {
        unreachable!("a request contains only strings");
    };
    let sent = host.journal.request(Request {
        subject: format!("{}.{SUBJECT_TOKEN}", skill_subject(workspace, name)),
        headers: Vec::new(),
        payload: payload.into(),
        timeout: TIMEOUT,
        dedicated_connection: false,
    });
    match sent.await {
        Ok(reply) => serde_json::from_slice(&reply.payload)
            .unwrap_or_else(|_| failed("sent an invalid reply: upgrade its bridge", true)),
        Err(_) => failed(
            "is not responding: check that its bridge is running, and try again",
            true,
        ),
    }
}
