//! The check-ins of a project's runners and gateways.

use std::time::Duration;

use async_nats::Request;
use connection::access::ReportedPermissions;
use contracts::runner::{APPLIED_ROOT, Applied, CHECK_IN_INTERVAL, CheckIn};
use serde::Serialize;

use crate::Worker;

/// How much later than [`CHECK_IN_INTERVAL`] a response may arrive.
const RESPONSE_MARGIN: Duration = Duration::from_secs(3);

#[derive(Debug, thiserror::Error)]
pub enum CheckInError {
    #[error("no projector responded: {0}")]
    Unanswered(#[from] async_nats::RequestError),
    #[error("cannot read the projector's response: {0}")]
    Unreadable(#[from] serde_json::Error),
}

/// What the worker's broker user may do in one workspace.
pub struct Access {
    workspace: String,
    permissions: ReportedPermissions,
}

impl Access {
    pub fn may_check_in(&self, subject: &str) -> bool {
        let workspace = &self.workspace;
        let replies = format!("{APPLIED_ROOT}.{workspace}.*");
        self.permissions.may_publish(subject) && self.permissions.may_subscribe(&replies)
    }

    /// Returns whether the user can receive the calls of the entry point `nats:<name>`.
    pub fn may_serve(&self, name: &str) -> bool {
        let calls = format!("cp.skill.{}.{name}", self.workspace);
        self.permissions.may_subscribe(&calls)
    }
}

impl Worker {
    /// Assumes that everything is allowed if the broker does not report the permissions.
    pub async fn access(&self, workspace: &str) -> Access {
        let reported = self.link.permissions().await;
        Access {
            workspace: workspace.to_owned(),
            permissions: reported.ok().flatten().unwrap_or_default(),
        }
    }

    /// Returns the first response of any projector. Cancel-safe.
    pub async fn check_in(
        &self,
        subject: &str,
        check_in: &CheckIn<impl Serialize + Sync>,
    ) -> Result<Applied, CheckInError> {
        let client = &self.link.client;
        let inbox = client.new_inbox();
        let token = inbox.rsplit('.').next().unwrap_or_default();
        let workspace = subject.rsplit('.').next().unwrap_or_default();
        let request = Request::new()
            .payload(serde_json::to_vec(check_in)?.into())
            .inbox(format!("{APPLIED_ROOT}.{workspace}.{token}"))
            .timeout(Some(CHECK_IN_INTERVAL + RESPONSE_MARGIN));
        let response = client.send_request(subject.to_owned(), request).await?;
        Ok(serde_json::from_slice(&response.payload)?)
    }
}
