//! Requests signed according to Standard Webhooks (<https://www.standardwebhooks.com>).

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::time::Timestamp;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue, InvalidHeaderValue};
use ring::hmac;
use serde_json::json;

use super::{SendError, post};
use crate::{
    destinations::Webhook,
    notice::Notice,
    signing_keys::{InvalidSecret, keys},
};

pub async fn send(target: &Webhook, notice: &Notice, now: Timestamp) -> Result<(), SendError> {
    let settings_error = |error: InvalidSecret| SendError::Settings(error.into());
    let secrets = outbound::secret::read(&target.secret_file);
    let secrets = secrets.map_err(|error| SendError::Settings(error.into()))?;
    let keys = keys(&secrets).map_err(settings_error)?;
    let id = notice.id.to_string();
    let seconds = now.as_millis() / 1000;
    let body = json!({ "type": notice.kind(), "timestamp": notice.at, "data": notice }).to_string();
    let headers = headers(&id, seconds, &signatures(&keys, &id, seconds, &body));
    let headers = headers.map_err(|error| SendError::Settings(error.into()))?;
    post(&target.endpoint, headers, body).await
}

fn signatures(keys: &[hmac::Key], id: &str, seconds: i64, body: &str) -> String {
    let signed = format!("{id}.{seconds}.{body}");
    let signatures = keys.iter().map(|key| {
        let tag = hmac::sign(key, signed.as_bytes());
        format!("v1,{}", STANDARD.encode(tag))
    });
    signatures.collect::<Vec<_>>().join(" ")
}

fn headers(id: &str, seconds: i64, signatures: &str) -> Result<HeaderMap, InvalidHeaderValue> {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert("webhook-id", id.parse()?);
    headers.insert("webhook-timestamp", seconds.into());
    headers.insert("webhook-signature", signatures.parse()?);
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the example from the specification's reference libraries.
    #[test]
    fn a_signature_is_that_of_standard_webhooks() {
        let keys = keys("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").unwrap();
        let id = "msg_p5jXN8AQM9LWM0D4loKWxJek";
        let signed = signatures(&keys, id, 1_614_265_330, r#"{"test": 2432232314}"#);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn a_secret_that_is_none_is_refused() {
        for text in [
            "",
            "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
            "whsec_c2hvcnQ=",
            "whsec_%",
        ] {
            assert!(keys(text).is_err(), "{text}");
        }
    }
}
