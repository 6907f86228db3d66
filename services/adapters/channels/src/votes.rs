//! Passes clicks in Slack to intake, which decides whether they are votes.

use axum::http::header::CONTENT_TYPE;
use contracts::problem::{Code, Problem};
use url::form_urlencoded;

use crate::{
    channel::{Channel, REQUEST_TIMEOUT},
    providers::unix_seconds,
};

impl Channel {
    /// Signs clicks with a secret that only intake shares, instead of the app's own.
    #[must_use]
    pub fn with_vote_secret(mut self, secret: Option<String>) -> Self {
        self.vote_secret = secret;
        self
    }

    pub(crate) async fn relay_click(&self, payload: &str) -> Result<(), Problem> {
        let body = form_urlencoded::Serializer::new(String::new())
            .append_pair("payload", payload)
            .finish();
        let secret = self
            .vote_secret
            .as_deref()
            .or(self.settings.secrets().next());
        let mut request = self
            .plane_client
            .post(self.api.console_url(auth::slack::INTERACTIONS_PATH));
        for (name, value) in
            auth::slack::sign(secret.unwrap_or_default(), body.as_bytes(), unix_seconds())
        {
            request = request.header(name, value);
        }
        let request = request
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .timeout(REQUEST_TIMEOUT);
        let response = request.body(body).send().await;
        let Err(error) = response.and_then(reqwest::Response::error_for_status) else {
            return Ok(());
        };
        let advice = match error.status().map(|it| it.as_u16()) {
            Some(401 | 404) => {
                ": set `approvals`, or use the signing secret of the operator's Slack file as `secret`"
            }
            Some(_) | None => "",
        };
        let cause = outbound::cause(&error.without_url());
        Err(Problem::new(
            Code::ServiceUnavailable,
            format!("a vote failed ({cause}){advice}"),
        ))
    }
}
