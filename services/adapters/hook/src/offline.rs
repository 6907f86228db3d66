//! Inspection while the control plane is unreachable, if an administrator has allowed it. Each call is stored before it
//! runs, and recorded at the next contact.

use client::{failure::Failure, secrets::random_secret};
use contracts::bundle::HookSettings;
use host::clock::{Ambient as _, System};
use serde_json::json;
use shell::effect::Classification;

use super::{
    answer::{Answer, NO_WORKAROUND, TASK_ENDED},
    gate::Gate,
    outbox::Message,
    session::RunningCall,
    tools::Action,
};

/// The number of unrecorded calls at which offline inspection stops. Their results take at most 128 MiB.
const CALLS_MAX: usize = 500;

/// The size of the inputs of an offline call. The control plane could reject larger ones after the call has run.
const INPUT_BYTES_MAX: usize = 64 * 1024;

/// Returns whether this kind of call may run offline. A fetch never may, because its URL can carry data out.
pub fn is_eligible(
    settings: &HookSettings,
    action: &Action,
    classification: &Classification,
) -> bool {
    settings.offline_inspection
        && classification.is_inspection()
        && !["fetch", "edit"].contains(&action.name)
        && action.inputs.to_string().len() <= INPUT_BYTES_MAX
}

/// Stores an eligible call and lets it run, unless the last response or the backlog forbids it.
pub fn run(gate: &Gate<'_>, call_id: &str, action: &Action) -> anyhow::Result<Answer> {
    let Gate { files, plane, .. } = gate;
    if files.has_ended() {
        return Ok(Answer::Deny(TASK_ENDED.to_owned()));
    }
    if plane.is_suspended(action.name) {
        return Ok(denial("it last reported a hold or rejected this agent"));
    }
    let sessions = files.with_messages(&plane.id);
    let backlog: usize = sessions.map(|it| it.outbox().offline_calls()).sum();
    if backlog >= CALLS_MAX {
        return Ok(denial(&format!(
            "the limit of {CALLS_MAX} unrecorded calls has been reached"
        )));
    }
    let mut inputs = action.inputs.clone();
    if let Some(fields) = inputs.as_object_mut() {
        fields.insert("ranOffline".to_owned(), json!(System.now()));
    }
    let token = random_secret();
    files.outbox().store(&Message::OfflineCall {
        action: action.name.to_owned(),
        inputs,
        token: token.clone(),
    })?;
    let running = RunningCall {
        execution_id: None,
        token,
    };
    files.save_call(call_id, &running)?;
    Ok(Answer::Continue)
}

/// Explains why an outage blocks a call. The cause alone addresses the control plane's operator.
pub fn blocked(settings: &HookSettings, cause: &Failure) -> Failure {
    let what = if settings.offline_inspection {
        "the control plane is unreachable, so only inspection can run"
    } else {
        "the control plane is unreachable, so no call can run"
    };
    let advice = format!(
        "{}\nIf someone else operates the control plane, contact them. If you have stopped using it, run `controlplane hook enroll --remove`.",
        cause.chain()
    );
    Failure::unreachable(what, advice)
}

fn denial(cause: &str) -> Answer {
    Answer::Deny(format!(
        "The call was not run: the control plane is unreachable, and {cause}. Tell the user. {NO_WORKAROUND}"
    ))
}
