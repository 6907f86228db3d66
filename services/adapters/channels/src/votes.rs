//! Passes clicks in Slack to intake, which decides whether they are votes.

use std::{collections::BTreeMap, sync::Arc};

use auth::{
    relayed_click::{INTERACTIONS_PATH, RELAYED, RelayedClick},
    seal::Seal,
};
use axum::http::header::CONTENT_TYPE;
use contracts::{
    ids::PrincipalId,
    problem::{Code, Problem},
};
use host::clock::{Ambient as _, System};
use serde_json::Value;
use url::form_urlencoded;

use crate::{
    channel::{Channel, REQUEST_TIMEOUT},
    providers::unix_seconds,
    settings::Settings,
};

/// Lets the users of a project's channels vote, without the operator's Slack file.
pub struct Voters {
    /// The session key.
    seal: Arc<Seal>,
    /// An app sends all its clicks to one channel, so each channel needs the links of all.
    users: BTreeMap<String, PrincipalId>,
}

impl Voters {
    pub fn new<'a>(seal: Arc<Seal>, channels: impl IntoIterator<Item = &'a Settings>) -> Arc<Self> {
        let with_approvals = channels.into_iter().filter(|it| it.approvals.is_some());
        let users = with_approvals.flat_map(|it| it.users.clone()).collect();
        Arc::new(Self { seal, users })
    }
}

impl Channel {
    #[must_use]
    pub fn with_voters(mut self, voters: Option<Arc<Voters>>) -> Self {
        self.voters = voters.filter(|_voters| self.settings.approvals.is_some());
        self
    }

    fn statement(&self, payload: &str, body: &str) -> Option<String> {
        let voters = self.voters.as_ref()?;
        let payload: Value = serde_json::from_str(payload).unwrap_or_default();
        let sender = slack::vote::user(&payload);
        let click = RelayedClick {
            workspace: self.api.workspace.clone(),
            voter: sender.and_then(|it| voters.users.get(it)).cloned(),
            response_origin: slack::api::response_origin(&self.settings.api_url),
        };
        click.seal(
            &voters.seal,
            body.as_bytes(),
            unix_seconds(),
            System.random_bytes(),
        )
    }

    pub(crate) async fn relay_click(&self, payload: &str) -> Result<(), Problem> {
        let body = form_urlencoded::Serializer::new(String::new())
            .append_pair("payload", payload)
            .finish();
        let secret = self.settings.secrets().next();
        let mut request = self
            .plane_client
            .post(self.api.console_url(INTERACTIONS_PATH));
        for (name, value) in
            slack::signature::sign(secret.unwrap_or_default(), body.as_bytes(), unix_seconds())
        {
            request = request.header(name, value);
        }
        if let Some(statement) = self.statement(payload, &body) {
            request = request.header(RELAYED, statement);
        }
        let request = request
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .timeout(REQUEST_TIMEOUT);
        let response = request.body(body).send().await;
        let Err(error) = response.and_then(reqwest::Response::error_for_status) else {
            return Ok(());
        };
        let advice = match error.status().map(|it| it.as_u16()) {
            Some(401 | 404) if self.voters.is_some() => {
                ": give intake and the gateway the same session key"
            }
            Some(401 | 404) => {
                ": set `approvals` and run the channel in the gateway, or use the signing secret of the operator's Slack \
                 file as `secret`"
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
