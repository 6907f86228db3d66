//! Checks that the projector signs checkpoints, which evidence and erasure need.

use contracts::{operations::evidence::CheckpointOutput, problem::Code, registry::OperationName};
use edge::config::names::CHECKPOINT_KEY_FILE;
use serde_json::json;

use super::{finding::Finding, setup::Setup};

pub async fn check(setup: &Setup) -> Option<Finding> {
    let Some(api) = setup.api("admin") else {
        return Some(Finding::unknown(
            "the checkpoint key was not checked: specify a context with `--context`",
        ));
    };
    let expected = setup.context.as_ref()?.checkpoint_key.as_deref();
    let output: Result<CheckpointOutput, _> = api
        .call(OperationName::EvidenceCheckpoint, &json!({}))
        .await;
    match output {
        Ok(output) => Some(evaluate(Some(&output.verifier), expected)),
        Err(failure) if failure.has_code(Code::NotSigned) => Some(evaluate(None, expected)),
        Err(failure) => Some(Finding::unknown(format!(
            "the checkpoint key was not checked: {failure}"
        ))),
    }
}

/// Compares the projector's public key with the context's.
pub fn evaluate(reported: Option<&str>, expected: Option<&str>) -> Finding {
    let advice = format!("give every projector the same key in `{CHECKPOINT_KEY_FILE}`");
    match reported {
        None => Finding::problem(
            "the projector has no checkpoint key, so evidence and erasure are unavailable",
            format!("{advice}; create one with `openssl genpkey -algorithm ed25519`"),
        ),
        Some(key) if expected.is_some_and(|it| it != key) => Finding::warning(
            format!("the projector's checkpoint key `{key}` differs from the context's"),
            advice,
        ),
        Some(_) => Finding::ok("the projector signs checkpoints"),
    }
}
