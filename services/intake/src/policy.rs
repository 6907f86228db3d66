//! `controlPlane.policy.activate`: the only way to change a policy.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    bundle::BundleFinding,
    canonical::Digest,
    operations::policy::{ActivateInput, ActivateOutput, BundleStatus, MESSAGE_CHARS_MAX},
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::policy::{self, ActivationOutcome, Policy};

use crate::{call::Call, error_response::IntoProblem, history::History, outcome::Outcome};

pub(crate) async fn activate(
    call: &Call<'_>,
    input: ActivateInput,
) -> Result<ActivateOutput, Problem> {
    let by = call.resolve_actor(input.activated_by.as_ref())?;
    let message = input.message.as_deref().map(validate_message).transpose()?;
    let hash = input.bundle.hash().map_err(|error| {
        let path = format!("/bundle{}", error.path);
        one_finding(&path, INVALID_VALUE, error.to_string())
    })?;
    let limit_findings = ::policy::bounds::findings(&input.bundle);
    if !limit_findings.is_empty() {
        // Never store a bundle that exceeds the limits. The verifier reads every stored bundle, so one that
        // crashes it would cause a crash loop.
        return Err(invalid_bundle_error(limit_findings));
    }
    let aggregate = AggregateId::policy(call.principal.workspace.clone());
    let committed = call
        .commit::<Policy, _>(&aggregate, |history, now| {
            history
                .state()
                .check_replacement(input.based_on, hash)
                .map_err(IntoProblem::problem)?;
            let request =
                policy::request_activation(history.state(), &input.bundle, message, &by, now);
            request
                .map(|(events, _)| events)
                .map_err(|error| one_finding("/bundle", INVALID_VALUE, error.to_string()))
        })
        .await?;
    let mut history = committed.history.without_events();
    call.outcome(&mut history, &aggregate, |history| {
        activation_outcome(history, hash)
    })
    .await
}

fn validate_message(message: &str) -> Result<&str, Problem> {
    let message = message.trim();
    let length = message.chars().count();
    if (1..=MESSAGE_CHARS_MAX).contains(&length) && !message.contains(char::is_control) {
        return Ok(message);
    }
    let expected = format!("must be one line of 1 to {MESSAGE_CHARS_MAX} characters");
    Err(one_finding("/message", INVALID_VALUE, expected))
}

fn activation_outcome(history: &History<Policy>, hash: Digest) -> Outcome<ActivateOutput> {
    let request = history.state().requests.get(&hash)?;
    match request.outcome.as_ref()? {
        ActivationOutcome::Activated(activated) => Some(Ok(ActivateOutput {
            hash,
            status: BundleStatus::Activated,
            findings: activated.findings.clone(),
            activated_at: activated.activated_at,
            position: Some(history.position()),
        })),
        ActivationOutcome::Rejected(it) => Some(Err(
            invalid_bundle_error(it.findings.clone()).with_position(history.position())
        )),
    }
}

fn invalid_bundle_error(findings: Vec<BundleFinding>) -> Problem {
    let findings = findings.into_iter().map(Into::into);
    Problem::of(Code::PolicyRefused).with_findings(findings.collect())
}
