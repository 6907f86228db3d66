//! Receives clicks on the buttons of Slack messages, and casts each as an ordinary vote of the mapped principal.
//!
//! * [`settings`]: the operator's file
//! * [`signature`]: request verification

mod settings;
mod signature;

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use auth::{principals::Principal, watched::Watched};
use axum::{
    Router,
    body::Body,
    extract::State,
    http::{HeaderMap, header::CONTENT_TYPE},
    routing::post,
};
use contracts::{
    problem::{Code, Problem},
    registry::OperationName,
    slack::{APPROVE_ACTION, NOTE_FIELD, REJECT_ACTION, VoteTarget},
};
use domain::{
    execution::{Block, ExecutionState},
    record::open_approvals,
};
use edge::{
    access,
    http::{
        HttpRejection,
        admission::{Caller, Preauthenticated},
        body,
    },
};
use reqwest::Url;
use serde_json::{Value, json};
use tokio::{sync::Semaphore, time::Instant};

use self::settings::{Settings, User};
use crate::{
    api::dispatch_command, call::Call, execution::commit_on_existing, quota, state::Intake,
};

const PATH: &str = "/v1/slack/interactions";

/// Slack includes the whole message, URL-encoded.
const BODY_BYTES_MAX: usize = 256 * 1024;

/// A body must be read before its sender is known, so this bounds the memory that strangers can use.
const UNVERIFIED_BODIES_MAX: usize = 128;

/// Slack waits three seconds for a response.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

struct Endpoint {
    intake: Arc<Intake>,
    file: PathBuf,
    settings: Watched<Settings>,
    unverified: Semaphore,
}

/// A verified `block_actions` payload.
struct Click(Value);

impl Click {
    fn text(&self, pointer: &str) -> &str {
        self.0
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }
}

/// Validates a Slack file without starting intake.
pub fn check_file(path: &Path) -> anyhow::Result<()> {
    Settings::read(path).map(drop)
}

/// Returns the endpoint, or no route if there is no Slack file.
pub(crate) fn routes(intake: &Arc<Intake>, file: Option<PathBuf>) -> anyhow::Result<Router> {
    let Some(file) = file else {
        return Ok(Router::new());
    };
    let endpoint = Endpoint {
        intake: Arc::clone(intake),
        settings: Watched::load("the Slack file", vec![file.clone()], || {
            Settings::read(&file)
        })?,
        file,
        unverified: Semaphore::new(UNVERIFIED_BODIES_MAX),
    };
    Ok(Router::new()
        .route(PATH, post(receive))
        .with_state(Arc::new(endpoint)))
}

async fn receive(
    State(endpoint): State<Arc<Endpoint>>,
    headers: HeaderMap,
    body: Body,
) -> Result<(), HttpRejection> {
    let settings = endpoint
        .settings
        .latest(|_| Settings::read(&endpoint.file).map_err(io::Error::other));
    let Some(click) = endpoint.read_click(&settings, &headers, body).await? else {
        return Ok(());
    };
    let operation = match click.text("/actions/0/action_id") {
        APPROVE_ACTION => OperationName::ExecutionApprove,
        REJECT_ACTION => OperationName::ExecutionReject,
        // Slack also reports clicks on links.
        _ => return Ok(()),
    };
    let target: VoteTarget =
        serde_json::from_str(click.text("/actions/0/value")).map_err(|_| {
            Problem::new(
                Code::InvalidInput,
                "the button does not identify an approval request",
            )
        })?;
    let outcome = match find_voter(&endpoint.intake, &settings, &click, &target).await {
        Ok(voter) => {
            let caller =
                Caller::preauthenticated(Preauthenticated(voter)).in_lane(quota::lane(operation));
            let admitted = endpoint.intake.authenticator.admit(&caller).await?;
            let call = Call {
                intake: &endpoint.intake,
                operation,
                principal: &admitted.principal,
                headers: &caller.headers,
                traceparent: None,
                tracestate: None,
                has_own_span: true,
                received: Instant::now(),
            };
            let command = vote(&call, &click, &target);
            call.contain(Some(target.execution_id), command).await
        }
        Err(problem) => Err(problem),
    };
    let Err(problem) = outcome else { return Ok(()) };
    access::note_denial(&problem);
    tracing::info!(user = click.text("/user/id"), code = %problem.code, "a vote from Slack failed");
    // Slack does not display the response's body. It does display a warning for an error status.
    reply(&settings, &click, &problem)
        .await
        .ok_or_else(|| problem.into())
}

impl Endpoint {
    /// Returns `None` for a genuine request that is not a click.
    async fn read_click(
        &self,
        settings: &Settings,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<Option<Click>, Problem> {
        let _permit = self
            .unverified
            .try_acquire()
            .map_err(|_| Problem::of(Code::RateLimited))?;
        let body = body::bytes(headers, body, BODY_BYTES_MAX).await?;
        let field = |name| {
            form_urlencoded::parse(&body)
                .find(|it| it.0 == name)
                .map(|it| it.1)
        };
        // Slack checks the server's certificate with an unsigned request.
        if field("ssl_check").is_some() {
            return Ok(None);
        }
        let secrets = outbound::secret::read(&settings.signing_secret_file).map_err(|error| {
            tracing::error!(%error, "cannot verify requests from Slack");
            Problem::of(Code::Internal)
        })?;
        signature::verify(
            &secrets,
            headers,
            &body,
            self.intake.authenticator.unix_seconds(),
        )
        .map_err(|reason| Problem::new(Code::Unauthenticated, reason))?;
        let click = field("payload")
            .and_then(|it| serde_json::from_str(&it).ok())
            .map(Click);
        let click = click.ok_or_else(|| {
            Problem::new(
                Code::InvalidJson,
                "the form field `payload` must contain JSON",
            )
        })?;
        Ok((click.text("/type") == "block_actions").then_some(click))
    }
}

async fn find_voter(
    intake: &Intake,
    settings: &Settings,
    click: &Click,
    target: &VoteTarget,
) -> Result<Principal, Problem> {
    let user = click.text("/user/id");
    let workspace = &target.workspace;
    let denied = |reason: String| Problem::new(Code::Forbidden, reason);
    if click.text("/team/id") != settings.team_id {
        return Err(denied(
            "this Slack workspace is not the one in `teamId` of the Slack file".to_owned(),
        ));
    }
    let (id, name_since) = match settings.users.get(workspace).and_then(|it| it.get(user)) {
        Some(User::Name(id)) => (id, None),
        Some(User::ReusedName {
            principal,
            name_since,
        }) => (principal, Some(*name_since)),
        None => {
            return Err(denied(format!(
                "your Slack account `{user}` is not linked to a user in workspace `{workspace}`: contact an operator, or vote in the console"
            )));
        }
    };
    let found = intake
        .authenticator
        .principals()
        .find_local_confirmed(workspace, id, intake.host.now())
        .await?;
    let voter = found.ok_or_else(|| {
        denied(format!(
            "the user `{id}` does not exist, was revoked, or has no valid token"
        ))
    })?;
    if voter.actor.name_since != name_since {
        let expected = voter.actor.name_since.map_or_else(
            || json!(id),
            |it| json!({ "principal": id, "nameSince": it }),
        );
        return Err(denied(format!(
            "the name `{id}` has been reassigned: if it is yours, an operator must link `{user}` to {expected}"
        )));
    }
    Ok(voter)
}

async fn vote(call: &Call<'_>, click: &Click, target: &VoteTarget) -> Result<(), Problem> {
    let source = format!("via Slack user {}", click.text("/user/id"));
    let note = match click
        .text(&format!("/state/values/{NOTE_FIELD}/{NOTE_FIELD}/value"))
        .trim()
    {
        "" => source,
        note => format!("{note} ({source})"),
    };
    let is_approval = call.operation == OperationName::ExecutionApprove;
    let note_field = if is_approval { "note" } else { "reason" };
    let input = compiler::input::object(json!({
        "executionId": target.execution_id, "stepId": target.step_id, "blockId": target.block_id,
        "planHash": target.plan_hash, "inputsDigest": target.inputs_digest, note_field: note,
    }))?;
    call.principal.authorize(call.operation.entry(), &input)?;
    // The tier of an approval request never changes, and the vote counts only for this request.
    let history = commit_on_existing(call, target.execution_id, |_, _| Ok(Vec::new())).await?;
    let open = history
        .state()
        .valid_state()
        .and_then(|it| Some((it, open_approvals(it).remove(&target.step_id)?)));
    let (execution, block) = open
        .filter(|it| it.1.opened.block_id == target.block_id)
        .ok_or_else(|| {
            Problem::new(
                Code::NoOpenBlock,
                "this request has already been decided or replaced",
            )
        })?;
    if is_approval {
        check_approval(call, execution, block).await?;
    }
    dispatch_command(call, call.operation, input)
        .await
        .map(drop)
}

/// Checks what may have changed since the message was last updated.
async fn check_approval(
    call: &Call<'_>,
    execution: &ExecutionState,
    block: &Block,
) -> Result<(), Problem> {
    let catalogue = call.catalogue().await?;
    let workspace = &execution.workspace;
    if !catalogue
        .active_policy(workspace)
        .is_some_and(|it| it.bundle.allows_slack_approval(block.tier))
    {
        return Err(Problem::new(
            Code::Forbidden,
            format!(
                "policy requires the console to approve a step with {} risk",
                block.tier.as_str()
            ),
        ));
    }
    if catalogue
        .principals()
        .is_revoked(workspace, execution.requester())
    {
        return Err(Problem::new(
            Code::Forbidden,
            "the requester has been revoked: review the request in the console",
        ));
    }
    if block.votes.values().any(|it| it.by == *call.actor()) {
        return Err(Problem::new(
            Code::NoOpenBlock,
            "you have already approved this step",
        ));
    }
    Ok(())
}

/// Shows the problem to the user who clicked. Returns `None` if Slack did not accept the message.
async fn reply(settings: &Settings, click: &Click, problem: &Problem) -> Option<()> {
    let url = Url::parse(click.text("/response_url"))
        .ok()
        .filter(|it| it.origin() == settings.response_origin.origin())?;
    let summary = if problem.status >= 500 {
        "Your vote may not have been recorded"
    } else {
        "This click was not recorded as a vote"
    };
    let text = json!({ "type": "plain_text", "text": format!("{summary}: {}", problem.detail), "emoji": false });
    let message = json!({ "response_type": "ephemeral", "replace_original": false, "text": summary, "blocks": [{ "type": "section", "text": text }] });
    let request = settings
        .client
        .post(url)
        .header(CONTENT_TYPE, body::JSON)
        .body(message.to_string());
    request
        .timeout(REPLY_TIMEOUT)
        .send()
        .await
        .ok()?
        .status()
        .is_success()
        .then_some(())
}
