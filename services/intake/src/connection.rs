//! `controlPlane.connection.start`, `.add`, `.revoke` and `.decline`
//!
//! The tool's bridge obtains and stores the credential. Intake only establishes who the user is, and records the result.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    connection::{ACCOUNT_CHARS_MAX, BridgeCommand, BridgeReply, BridgeRequest, HOSTS_MAX, Proof},
    ids::{ConnectionId, SkillKey},
    operations::connection::{
        AddInput, ChangeOutput, DeclineInput, DeclineOutput, RevokeInput, StartInput, StartOutput,
        VALUE_BYTES_MAX,
    },
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::{
    execution::{Execution, intake},
    principal::{
        PrincipalHistory,
        connections::{Change, NewCredential, Rejection},
    },
};
use host::bridges;
use reqwest::Url;

use crate::{call::Call, commit::Decision, error_response::IntoProblem, history::History};

pub(crate) async fn start(call: &Call<'_>, input: StartInput) -> Result<StartOutput, Problem> {
    let StartInput {
        skill,
        redirect_uri,
    } = input;
    check_request(call, &skill).await?;
    let redirect_uri = checked_value("/redirectUri", &redirect_uri)?;
    if !is_web_url(&redirect_uri) {
        let message = "must be an `https:` or `http:` URL".to_owned();
        return Err(one_finding("/redirectUri", INVALID_VALUE, message));
    }
    let reply = ask(call, &skill, BridgeCommand::Start { redirect_uri }).await?;
    if reply == BridgeReply::KeyRequired {
        return Ok(StartOutput { skill, url: None });
    }
    if let BridgeReply::SignIn { url } = reply
        && is_web_url(&url)
    {
        return Ok(StartOutput {
            skill,
            url: Some(url),
        });
    }
    Err(unexpected_reply(&skill))
}

pub(crate) async fn add(call: &Call<'_>, input: AddInput) -> Result<ChangeOutput, Problem> {
    let skill = &input.skill;
    check_request(call, skill).await?;
    let catalogue = call.catalogue().await?;
    let identify = |id| catalogue.principals().host(&call.principal.workspace, id);
    let hosts: Vec<_> = input.hosts.iter().flatten().map(identify).collect();
    if hosts.len() > HOSTS_MAX {
        return Err(one_finding(
            "/hosts",
            INVALID_VALUE,
            Rejection::TooManyHosts.to_string(),
        ));
    }
    let credential = match proof(&input)? {
        Some(proof) => Some(store_credential(call, skill, proof).await?),
        None => None,
    };
    let recorded = async {
        // The name may belong to someone else by the time that the bridge has replied.
        if !call.is_still_authenticated().await {
            let detail = "your permissions changed during the request: connect again";
            return Err(Problem::new(Code::Forbidden, detail));
        }
        commit(call, skill, |change, history| {
            let decision = change.add(history, credential.as_ref(), &hosts);
            decision.map_err(|it| Problem::new(Code::ConnectionFailed, it.to_string()))
        })
        .await
    };
    let recorded = recorded.await;
    if recorded.is_err()
        && let Some(unused) = &credential
    {
        let connection_id = unused.id;
        if ask(call, skill, BridgeCommand::Delete { connection_id })
            .await
            .is_err()
        {
            tracing::warn!(%skill, %connection_id, "cannot delete a credential whose connection was not recorded");
        }
    }
    recorded
}

/// Records the revocation, which stops all calls. The executor then has the credential deleted.
pub(crate) async fn revoke(call: &Call<'_>, input: RevokeInput) -> Result<ChangeOutput, Problem> {
    check_request(call, &input.skill).await?;
    commit(call, &input.skill, |change, history| {
        Ok(match &input.host {
            Some(host) => change.remove_host(history, host),
            None => change.revoke(history),
        })
    })
    .await
}

pub(crate) async fn decline(
    call: &Call<'_>,
    input: DeclineInput,
) -> Result<DeclineOutput, Problem> {
    check_request(call, &input.skill).await?;
    let catalogue = call.catalogue().await?;
    let by = call.actor();
    let decide = |history: &History<Execution>, now| {
        let Some(state) = history.state().valid_state() else {
            return Ok(Vec::new());
        };
        let need = state.connection_need(&input.skill, &catalogue);
        let Some(need) = need.filter(|it| it.user == by.id) else {
            return Ok(Vec::new());
        };
        if state.stop.is_some() {
            let detail = "this call undoes an earlier one, and cannot be declined: connect, or let it expire";
            return Err(Problem::new(Code::ConnectionFailed, detail));
        }
        let reason = format!("the user declined to {}", need.describe());
        intake::cancel(state, by, Some(&reason), now).map_err(IntoProblem::problem)
    };
    let committed = call
        .commit(&call.execution(input.execution_id), decide)
        .await?;
    Ok(DeclineOutput {
        changed: committed.appended,
        // The position of someone else's execution would reveal that it exists.
        position: committed.appended.then(|| committed.history.position()),
    })
}

async fn check_request(call: &Call<'_>, skill: &SkillKey) -> Result<(), Problem> {
    call.principal.require_user()?;
    let catalogue = call.catalogue().await?;
    let mut versions = catalogue.versions(&call.principal.workspace, skill);
    if versions.any(|it| it.metadata.personal_accounts) {
        return Ok(());
    }
    let detail = format!(
        "`{skill}` is not a tool with personal accounts: check the name against `connection.list`"
    );
    Err(Problem::new(Code::SkillNotFound, detail))
}

fn proof(input: &AddInput) -> Result<Option<Proof>, Problem> {
    match (&input.callback, &input.key) {
        (None, None) => Ok(None),
        (Some(query), None) => Ok(Some(Proof::Callback(checked_value("/callback", query)?))),
        (None, Some(key)) => Ok(Some(Proof::Key(checked_value("/key", key)?))),
        (Some(_), Some(_)) => {
            let message = "cannot be combined with `callback`".to_owned();
            Err(one_finding("/key", INVALID_VALUE, message))
        }
    }
}

/// Trims a pasted value. The error does not repeat it, because it may be a secret.
fn checked_value(path: &str, value: &str) -> Result<String, Problem> {
    let value = value.trim();
    if value.is_empty() || value.len() > VALUE_BYTES_MAX || value.contains(char::is_control) {
        let message = format!("must be one line of 1 to {VALUE_BYTES_MAX} bytes");
        return Err(one_finding(path, INVALID_VALUE, message));
    }
    Ok(value.to_owned())
}

fn is_web_url(text: &str) -> bool {
    Url::parse(text).is_ok_and(|it| matches!(it.scheme(), "https" | "http"))
}

async fn store_credential(
    call: &Call<'_>,
    skill: &SkillKey,
    proof: Proof,
) -> Result<NewCredential, Problem> {
    let id = ConnectionId::of(call.intake.host.ambient.ordered_uuid());
    let command = BridgeCommand::Finish {
        connection_id: id,
        proof,
    };
    let BridgeReply::Connected { account } = ask(call, skill, command).await? else {
        return Err(unexpected_reply(skill));
    };
    // A shortened name could equal that of another account.
    let is_usable = |name: &String| {
        (1..=ACCOUNT_CHARS_MAX).contains(&name.chars().count()) && !name.contains(char::is_control)
    };
    let account = account.filter(is_usable);
    Ok(NewCredential { id, account })
}

async fn ask(
    call: &Call<'_>,
    skill: &SkillKey,
    command: BridgeCommand,
) -> Result<BridgeReply, Problem> {
    let request = BridgeRequest {
        skill: skill.clone(),
        user: call.actor().id.clone(),
        command,
    };
    let catalogue = call.catalogue().await?;
    let reply = bridges::ask(
        &call.intake.host,
        &catalogue,
        &call.principal.workspace,
        &request,
    )
    .await;
    let BridgeReply::Failed {
        message,
        is_transient,
    } = reply
    else {
        return Ok(reply);
    };
    let code = if is_transient {
        Code::ServiceUnavailable
    } else {
        Code::ConnectionFailed
    };
    Err(Problem::new(code, message))
}

fn unexpected_reply(skill: &SkillKey) -> Problem {
    let detail = format!("the bridge of `{skill}` sent an unexpected reply: upgrade it");
    Problem::new(Code::ConnectionFailed, detail)
}

async fn commit(
    call: &Call<'_>,
    skill: &SkillKey,
    decide: impl Fn(Change<'_>, &PrincipalHistory) -> Decision,
) -> Result<ChangeOutput, Problem> {
    let by = call.actor();
    let user = &by.id;
    let aggregate = AggregateId::principal(call.principal.workspace.clone(), user);
    let committed = call
        .commit(&aggregate, |history: &History<PrincipalHistory>, now| {
            decide(
                Change {
                    user,
                    skill,
                    by,
                    now,
                },
                history.state(),
            )
        })
        .await?;
    Ok(ChangeOutput {
        changed: committed.appended,
        connection: committed.history.state().connections.get(skill).cloned(),
        position: Some(committed.history.position()),
    })
}
