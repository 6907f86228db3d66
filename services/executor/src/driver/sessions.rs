//! Learns the session in which a call waits, and has its bridge keep it for an approval.

use std::time::Duration;

use compiler::skills::EntryPoint;
use contracts::{
    canonical::Digest,
    events::executor::{StepBlocked, StepStarted},
    facts::facts_digest,
    ids::{Fingerprint, StepId},
    requester::{Requester, SESSION_TOKEN, SessionReply, SessionRequest},
    selection::{Reliance, Stage, is_selecting},
};
use domain::{
    catalogue::Catalogue,
    execution::{ExecutionState, Step},
};
use host::process::Host;
use journal::request::{Request, RequestError, skill_subject};
use serde_json::json;

/// A bridge responds from its memory.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How long a session outlasts the approval request, because a call that is approved at the last moment can still be queued.
const MARGIN_MS: u64 = 60 * 60 * 1000;

/// How long after a restore a requester may still rely on an earlier selection. An idle session is closed after the same time.
const RESTORE_MS: u64 = 24 * 60 * 60 * 1000;

/// Returns the requester of a started call, with what a bridge needs to recognize a lost selection.
pub(super) fn requester(
    known: &ExecutionState,
    started: &StepStarted,
    catalogue: &Catalogue,
) -> Requester {
    let mut requester = known.requester_of(started);
    if may_have_session(known, &started.step_id, catalogue) {
        let restored_at = catalogue.restores().epoch();
        requester.age_ms = Some(started.started_at.since_ms(known.intent.received_at));
        requester.is_after_restore =
            restored_at.is_some_and(|it| started.started_at.since_ms(it) < RESTORE_MS);
        requester.relies_on = reliance(known, &started.step_id);
    }
    requester
}

/// Returns `None` for the first attempt at a single call. Its agent may have sent it together with the call that selects.
fn reliance(known: &ExecutionState, id: &StepId) -> Option<Reliance> {
    let run = known.run()?;
    let step = known.effective(id)?.planned;
    if run.steps.len() == 1 && run.number == 1 && !run.was_paused {
        return None;
    }
    let reversed = step.undoes.as_ref().and_then(|it| known.step(it));
    let until = reversed.map_or(u64::MAX, |it| it.finished_version);
    let mut selecting: Vec<_> = run
        .steps_with_state()
        .filter(|(it, _)| {
            it.uses.key == step.uses.key
                && it.batch.is_none()
                && is_selecting(it.action.as_str(), false)
        })
        .collect();
    let has_selecting_step = !selecting.is_empty();
    selecting.retain(|(_, it)| it.output().is_some() && it.finished_version < until);
    selecting.sort_by_key(|it| it.1.finished_version);
    let stage = if reversed.is_some() {
        Stage::Compensation
    } else if has_selecting_step && selecting.is_empty() {
        Stage::BeforeSelection
    } else if run.number > 1 {
        Stage::Retry
    } else {
        Stage::FirstRun
    };
    let own = selecting.into_iter().filter_map(|(it, _)| {
        let inputs = known.effective_for(it).inputs().ok()?;
        Some((it.action.to_string(), facts_digest(&inputs)))
    });
    Some(Reliance {
        own: own.collect(),
        stage,
    })
}

pub(super) fn may_have_session(
    known: &ExecutionState,
    step: &StepId,
    catalogue: &Catalogue,
) -> bool {
    bridge_subject(known, step, catalogue, SESSION_TOKEN).is_some()
}

/// Returns the session that the votes on `blocked` cover.
pub(super) async fn keep(
    host: &Host,
    known: &ExecutionState,
    blocked: &StepBlocked,
    catalogue: &Catalogue,
) -> Option<Fingerprint> {
    let keep_ms = blocked.expires_at.since_ms(blocked.blocked_at) + MARGIN_MS;
    let request = request(known, blocked, keep_ms, catalogue)?;
    let reply = match host.journal.request(request).await {
        Ok(reply) => serde_json::from_slice::<SessionReply>(&reply.payload).ok(),
        // No bridge is running, or it is from a release that keeps no sessions.
        Err(RequestError::NoResponders { .. }) => return None,
        Err(_) => None,
    };
    // No session has this ID, so approvers are asked again once the bridge responds.
    let unknown = || Fingerprint::of(Digest::of(blocked.block_id.to_string().as_bytes()));
    reply.map_or_else(|| Some(unknown()), |it| it.session)
}

/// Returns the session of a step that is held or queued, if the step may rely on a selection in it.
pub(super) async fn with_selection(
    host: &Host,
    known: &ExecutionState,
    step: &StepId,
    catalogue: &Catalogue,
) -> Option<Fingerprint> {
    let body = SessionRequest {
        only_with_selection: true,
        ..body(known, step, known.requester_with(step, None))?
    };
    let reply = host
        .journal
        .request(to_bridge(known, step, &body, catalogue)?)
        .await;
    serde_json::from_slice::<SessionReply>(&reply.ok()?.payload)
        .ok()?
        .session
}

/// Lets the bridges close the sessions that they have kept for a finished execution. If this fails, they do so later.
pub(super) async fn release(host: &Host, known: &ExecutionState) {
    if !known.is_finished() {
        return;
    }
    let steps = known.steps().into_iter().flat_map(|it| it.values());
    let bound = steps
        .flat_map(Step::approval_requests)
        .filter(|it| it.opened.session.is_some());
    let requests =
        bound.filter_map(|it| request(known, &it.opened, 0, &host.catalogue.unconfirmed()));
    let requests: Vec<_> = requests.collect();
    futures::future::join_all(requests.into_iter().map(|it| host.journal.request(it))).await;
}

/// Returns the subject of a request to the bridge of a step, if the step calls an MCP server.
pub(super) fn bridge_subject(
    known: &ExecutionState,
    step: &StepId,
    catalogue: &Catalogue,
    token: &str,
) -> Option<String> {
    let step = known.effective(step)?.planned;
    let (skill, action) = catalogue.action(&known.workspace, &step.uses, &step.action)?;
    let EntryPoint::Nats(name) = &skill.entry_point else {
        return None;
    };
    let calls = skill_subject(&known.workspace, name);
    action.mcp.is_some().then(|| format!("{calls}.{token}"))
}

fn request(
    known: &ExecutionState,
    blocked: &StepBlocked,
    keep_ms: u64,
    catalogue: &Catalogue,
) -> Option<Request> {
    let id = &blocked.step_id;
    let step = blocked.item.as_ref().unwrap_or(id);
    let requester = known.requester_with(step, blocked.connection.as_ref());
    let body = SessionRequest {
        keep_ms,
        ..body(known, id, requester)?
    };
    to_bridge(known, id, &body, catalogue)
}

fn body(known: &ExecutionState, step: &StepId, requester: Requester) -> Option<SessionRequest> {
    let step = known.effective(step)?.planned;
    Some(SessionRequest {
        skill: step.uses.key.clone(),
        version: step.uses.version.clone(),
        action: step.action.clone(),
        requester,
        execution_id: known.id,
        keep_ms: 0,
        only_with_selection: false,
    })
}

fn to_bridge(
    known: &ExecutionState,
    id: &StepId,
    body: &SessionRequest,
    catalogue: &Catalogue,
) -> Option<Request> {
    Some(Request {
        subject: bridge_subject(known, id, catalogue, SESSION_TOKEN)?,
        headers: Vec::new(),
        payload: json!(body).to_string().into(),
        timeout: TIMEOUT,
        dedicated_connection: false,
    })
}
