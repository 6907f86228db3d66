//! Decides from a response, or its absence, whether the operation took effect.

use contracts::canonical::decimal;
use reqwest::{StatusCode, header::LOCATION};
use serde_json::{Value, json};
use worker::{Failure, Reply, Response, Unavailable};

use super::response::Received;
use crate::{
    OUTPUT_BYTES_MAX,
    file::HttpAction,
    in_doubt_permanently, milliseconds,
    remote::{self, Secrets},
};

/// The number of characters of an error body that a failure message quotes.
const QUOTED_CHARS_MAX: usize = 600;

/// The reason why a request got no response.
pub enum Unanswered {
    /// There was no connection, so the request can be sent later.
    Unreachable(Failure),
    Failed(Failure),
}

impl From<Failure> for Unanswered {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

pub fn of_timeout() -> Failure {
    Failure::in_doubt("TIMEOUT", "the API did not respond in time")
}

pub fn of_error(error: &reqwest::Error, secrets: &Secrets) -> Unanswered {
    let reason = secrets.mask(&remote::reason(error));
    if !error.is_connect() {
        return Failure::in_doubt("API_BROKE_OFF", reason).into();
    }
    let message = format!("cannot reach the API: {reason}");
    Unanswered::Unreachable(Failure::transient("API_UNREACHABLE", message))
}

pub fn of_response(received: &Received, action: &HttpAction, secrets: &Secrets) -> Response {
    let status = received.status;
    if status == StatusCode::ACCEPTED && action.reports_later {
        return Reply::Accepted(json!({})).into();
    }
    let output = received.output(action, secrets);
    if is_result(status, action) {
        let Some(output) = output else {
            let message = format!("the response is larger than {OUTPUT_BYTES_MAX} bytes");
            return Reply::Error(in_doubt_permanently("OUTPUT_TOO_LARGE", message)).into();
        };
        return Response::succeeded(output);
    }
    let message = summary(status, output.as_ref());
    let failure = match status {
        StatusCode::TOO_MANY_REQUESTS => {
            let failure = Failure::transient("API_BUSY", message);
            if let Some(pause) = outbound::retry_after(&received.headers) {
                let wait = Unavailable {
                    retry_after_ms: Some(milliseconds(pause)),
                    wait_ms: None,
                };
                return Response::unavailable(failure, wait);
            }
            failure
        }
        _ if status.is_server_error() => Failure::in_doubt("API_FAILED", message),
        _ if status.is_redirection() => {
            let target = secrets.mask(received.header(&LOCATION).unwrap_or_default());
            // The query of a download link may be a credential of its own.
            let target = target.split('?').next().unwrap_or_default();
            let message = format!(
                "the API responded with {status} to `{target}`, which the bridge does not follow: \
                 correct the URL in the bridge file, or add the status to `response.redirects`"
            );
            in_doubt_permanently("API_REDIRECTS", message)
        }
        _ => Failure::permanent("API_REFUSED", message),
    };
    Reply::Error(failure).into()
}

/// Whether a status completes the step. 303 after a write points to the result of that write.
pub fn is_result(status: StatusCode, action: &HttpAction) -> bool {
    status.is_success()
        || action.response.as_ref().is_some_and(|response| {
            response.redirects.contains(&status.as_u16())
                || status == StatusCode::NOT_MODIFIED
                || (status == StatusCode::SEE_OTHER && !action.is_safe())
        })
}

fn summary(status: StatusCode, output: Option<&Value>) -> String {
    let output = output.filter(|output| output.get("bodyEncoding").is_none());
    let body = match output.and_then(|output| output.get("body")) {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => format!(": {text}"),
        Some(body) => format!(": {}", decimal::untag(&body.to_string())),
    };
    let body: String = body.chars().take(QUOTED_CHARS_MAX).collect();
    format!("the API responded with {status}{body}")
}
