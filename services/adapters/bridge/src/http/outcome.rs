//! Decides from a response, or its absence, whether the operation took effect.

use contracts::{canonical::decimal, step_error::StepError, truncate};
use reqwest::{StatusCode, header::LOCATION};
use serde_json::{Value, json};
use worker::{Failure, Reply, Response, Unavailable};

use super::response::ReceivedResponse;
use crate::{
    OUTPUT_BYTES_MAX,
    file::HttpAction,
    mcp::native,
    milliseconds,
    remote::{self, Secrets},
};

/// The number of characters of an error body that a failure message quotes.
const QUOTED_CHARS_MAX: usize = 600;

/// The reason why a request got no response.
pub enum NoResponse {
    /// No connection or credential was available, so the request can be retried later.
    Unreachable(Failure),
    /// The request was not sent, because the call has waited for too long in the bridge.
    Late(Failure),
    Failed(Failure),
}

impl From<Failure> for NoResponse {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

pub fn timeout_failure() -> Failure {
    Failure::of(
        StepError::Timeout,
        "the API did not respond within the step's `timeoutMs`",
    )
}

pub fn classify_error(error: &reqwest::Error, secrets: &Secrets) -> NoResponse {
    let reason = secrets.mask(&remote::reason(error));
    if !error.is_connect() {
        return Failure::of(StepError::ApiBrokeOff, reason).into();
    }
    let message = format!("cannot reach the API: {reason}");
    NoResponse::Unreachable(Failure::of(StepError::ApiUnreachable, message))
}

pub fn classify_response(
    received: &ReceivedResponse,
    action: &HttpAction,
    inputs: &Value,
    secrets: &Secrets,
) -> Response {
    let status = received.status;
    if status == StatusCode::ACCEPTED && action.reports_later {
        return Reply::Accepted(json!({})).into();
    }
    let is_result = completes_step(received, action);
    let is_raw = is_result && super::response::is_raw_requested(action, inputs);
    let output = received.output(action, is_raw, secrets);
    if is_result {
        let Some(output) = output else {
            let message = format!("the response is larger than {OUTPUT_BYTES_MAX} bytes");
            return Reply::Error(Failure::of(StepError::OutputTooLarge, message)).into();
        };
        return Response::succeeded(output);
    }
    let message = summary(status, output.as_ref());
    let failure = match status {
        StatusCode::TOO_MANY_REQUESTS => {
            let Some(pause) = outbound::retry_after(&received.headers) else {
                return rejection(Failure::of(StepError::ApiBusy, message), output.as_ref());
            };
            let message = format!("retry after {} s: {message}", pause.as_secs());
            let wait = Unavailable {
                retry_after_ms: Some(milliseconds(pause)),
                wait_ms: None,
            };
            return Response::unavailable(Failure::of(StepError::ApiBusy, message), wait);
        }
        // Some gateways respond with 408 when the service behind them is slow.
        _ if status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT => {
            Failure::of(StepError::ApiFailed, message)
        }
        _ if status.is_redirection() => {
            let target = secrets.mask(received.header(&LOCATION).unwrap_or_default());
            // The query string of a download link may itself be a credential.
            let target = target.split('?').next().unwrap_or_default();
            let remedy = if is_sign_in(target) {
                "it appears to be a sign-in page, so check the credentials"
            } else if !action.is_safe() && status != StatusCode::FOUND {
                "correct the path parameters, or the URL in the bridge file"
            } else {
                "correct the URL in the bridge file, or add the status to `response.redirects`"
            };
            let message = format!(
                "the API responded with {status} to `{target}`, which the bridge does not follow: {remedy}"
            );
            Failure::of(StepError::ApiRedirects, message)
        }
        _ => return rejection(Failure::of(StepError::ApiRefused, message), output.as_ref()),
    };
    Reply::Error(failure).into()
}

/// Returns whether a response completes the step. A 303 after a write points to the result of that write, unless an
/// authentication proxy sent it.
pub fn completes_step(received: &ReceivedResponse, action: &HttpAction) -> bool {
    let status = received.status;
    if status.is_redirection()
        && !action.is_safe()
        && received.header(&LOCATION).is_some_and(is_sign_in)
    {
        return false;
    }
    status.is_success()
        || action.response.as_ref().is_some_and(|response| {
            response.redirects.contains(&status.as_u16())
                || status == StatusCode::NOT_MODIFIED
                || (status == StatusCode::SEE_OTHER && !action.is_safe())
        })
}

/// Returns whether a redirect appears to lead to a sign-in page.
fn is_sign_in(location: &str) -> bool {
    const WORDS: [&str; 9] = [
        "login",
        "logon",
        "signin",
        "sso",
        "saml",
        "auth",
        "oauth",
        "oauth2",
        "authorize",
    ];
    let target = location
        .split('?')
        .next()
        .unwrap_or_default()
        .to_ascii_lowercase()
        .replace("_in", "in")
        .replace("-in", "in");
    target
        .split(|c: char| !c.is_ascii_alphanumeric())
        .any(|word| WORDS.contains(&word))
}

/// Builds the failure for a rejected request and attaches the full response, because the failure message quotes
/// only its start.
fn rejection(failure: Failure, output: Option<&Value>) -> Response {
    let response = Response::from(Reply::Error(failure));
    let Some(output) = output else {
        return response;
    };
    let text = format!(
        "The API rejected the request: {}",
        decimal::untag(&output.to_string())
    );
    let result = json!({ "content": [{ "type": "text", "text": text }], "isError": true });
    response.with_native(native::encode(result, None))
}

fn summary(status: StatusCode, output: Option<&Value>) -> String {
    let body = match output.and_then(|output| output.get("body")) {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => format!(": {text}"),
        Some(body) => format!(": {}", decimal::untag(&body.to_string())),
    };
    let quoted = truncate::with_ellipsis(&body, QUOTED_CHARS_MAX);
    format!("the API responded with {status}{quoted}")
}
