//! Finds the execution to vote on and the voter, if the command line does not name them.

use client::{api::Api, failure::Failure};
use contracts::{
    ids::ExecutionId,
    operations::approval::{ApprovalSummary, ListOutput},
    registry::OperationName,
};
use serde_json::json;
use terminal::{
    prompt,
    session::{GlobalArgs, Session},
};

use crate::output::approval::render_brief;

/// The number of pending calls to choose from.
const OFFERED_MAX: u32 = 30;

/// Returns the execution that the user chooses. With `--yes`, nothing is chosen for them, because they have not seen it.
pub async fn execution(session: &Session, verb: &str, yes: bool) -> Result<ExecutionId, Failure> {
    let input = json!({ "all": true, "limit": OFFERED_MAX });
    let pending: ListOutput = session
        .api
        .call(OperationName::ApprovalList, &input)
        .await?;
    let mut items = pending.items;
    items.dedup_by_key(|it| it.execution_id);
    let lines: Vec<_> = items.iter().map(render_brief).collect();
    match items.as_slice() {
        [] => Err(Failure::Unsuccessful(
            "nothing is waiting for approval".to_owned(),
        )),
        _ if yes || !prompt::is_possible(session.screen) => Err(Failure::Usage(format!(
            "specify the call, as in `controlplane {verb} ID`:\n{}",
            lines.join("\n")
        ))),
        [only] => Ok(only.execution_id),
        several => {
            let chosen = prompt::choose(&format!("{verb} which call"), &lines)
                .and_then(|it| several.get(it));
            Ok(chosen.ok_or_else(no_vote)?.execution_id)
        }
    }
}

/// Returns the session to vote with. A local context has the tokens of the project's people, and one of them may be
/// eligible where the default identity is not. Only a prompt that names the voter lets the vote be theirs.
pub async fn voter(
    global: &GlobalArgs,
    session: Session,
    execution: ExecutionId,
    yes: bool,
) -> Result<Session, Failure> {
    let context = global.context()?;
    let may_vote = |items: &[ApprovalSummary]| items.iter().any(|it| it.may_vote);
    let may_prompt = !yes && prompt::is_possible(session.screen);
    if (global.has_explicit_identity() && !may_prompt) || context.identities.len() == 1 {
        return Ok(session);
    }
    let pending = pending(&session.api, execution).await;
    if pending.is_empty() || may_vote(&pending) {
        return Ok(session);
    }
    let mut names = Vec::new();
    for name in context.identities.keys() {
        let is_named = |it: &ApprovalSummary| {
            it.approval
                .eligible
                .iter()
                .any(|it| it.to_string() == format!("principal:{name}"))
        };
        if pending.iter().any(is_named)
            && may_vote(
                &self::pending(&Api::new(&context, name, global.transport())?, execution).await,
            )
        {
            names.push(name.clone());
        }
    }
    match names.as_slice() {
        [] => Ok(session),
        _ if !may_prompt || global.has_explicit_identity() => Err(Failure::Unsuccessful(format!(
            "`{}` cannot decide this: use `--as {}`",
            session.api.principal,
            names.join("` or `--as ")
        ))),
        [only] => global.session(only),
        several => {
            let chosen = prompt::choose("vote as whom", several).and_then(|it| several.get(it));
            global.session(chosen.ok_or_else(no_vote)?)
        }
    }
}

/// An error is left for the vote to report.
async fn pending(api: &Api, execution: ExecutionId) -> Vec<ApprovalSummary> {
    let input = json!({ "all": true, "executionId": execution });
    let listed: Result<ListOutput, _> = api.call(OperationName::ApprovalList, &input).await;
    listed.map(|it| it.items).unwrap_or_default()
}

fn no_vote() -> Failure {
    Failure::Unsuccessful("no vote was cast".to_owned())
}
