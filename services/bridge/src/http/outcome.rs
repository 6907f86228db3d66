//! Decides from a response, or its absence, whether the operation took effect.

use std::time::Duration;

use contracts::canonical::decimal;
use reqwest::{StatusCode, header::LOCATION};
use serde_json::{Value, json};
use worker::{Failure, Reply, Response};

use super::response::Received;
use crate::{
    OUTPUT_BYTES_MAX,
    file::HttpAction,
    remote::{self, Secrets},
};

/// The number of characters of an error body that a failure message quotes.
const QUOTED_CHARS_MAX: usize = 600;

pub enum Outcome {
    Final(Response),
    /// The API did nothing, because it is overloaded or unreachable.
    Busy {
        failure: Failure,
        retry_after: Option<Duration>,
    },
}

impl From<Failure> for Outcome {
    fn from(failure: Failure) -> Self {
        Self::Final(Reply::Error(failure).into())
    }
}

pub fn of_timeout(action: &HttpAction) -> Outcome {
    let failure = Failure::transient("TIMEOUT", "the API did not respond in time");
    unknown(failure, action)
}

pub fn of_error(error: &reqwest::Error, action: &HttpAction, secrets: &Secrets) -> Outcome {
    let reason = secrets.mask(&remote::reason(error));
    if !error.is_connect() {
        return unknown(Failure::transient("API_BROKE_OFF", reason), action);
    }
    Outcome::Busy {
        failure: Failure::transient("API_UNREACHABLE", format!("cannot reach the API: {reason}")),
        retry_after: Some(Duration::ZERO),
    }
}

pub fn of_response(received: &Received, action: &HttpAction, secrets: &Secrets) -> Outcome {
    let status = received.status;
    if status == StatusCode::ACCEPTED && action.reports_later {
        return Outcome::Final(Reply::Accepted(json!({})).into());
    }
    let output = received.output(action, secrets);
    if is_result(status, action) {
        let Some(output) = output else {
            let message = format!("the response is larger than {OUTPUT_BYTES_MAX} bytes");
            return unknown(Failure::permanent("OUTPUT_TOO_LARGE", message), action);
        };
        return Outcome::Final(Response::succeeded(output));
    }
    let message = summary(status, output.as_ref());
    match status {
        // Only the executor may repeat a write, because a cancellation or a hold may have come in between.
        StatusCode::TOO_MANY_REQUESTS if action.response.is_some() && !action.is_safe() => {
            Failure::transient("API_BUSY", message).into()
        }
        StatusCode::TOO_MANY_REQUESTS => Outcome::Busy {
            failure: Failure::transient("API_BUSY", message),
            retry_after: outbound::retry_after(&received.headers),
        },
        _ if status.is_server_error() => unknown(Failure::transient("API_FAILED", message), action),
        _ if status.is_redirection() => {
            let target = secrets.mask(received.header(&LOCATION).unwrap_or_default());
            // The query of a download link may be a credential of its own.
            let target = target.split('?').next().unwrap_or_default();
            let message = format!(
                "the API responded with {status} to `{target}`, which the bridge does not follow: \
                 correct the URL in the bridge file, or add the status to `response.redirects`"
            );
            unknown(Failure::permanent("API_REDIRECTS", message), action)
        }
        _ => Failure::permanent("API_REFUSED", message).into(),
    }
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

/// A failure after the API has received the request, so that a write may have taken effect.
fn unknown(failure: Failure, action: &HttpAction) -> Outcome {
    Outcome::from(Failure {
        may_have_been_done: !action.is_safe(),
        ..failure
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
