//! A client that calls operations over NATS as a principal. It has no access to streams.

use std::time::Duration;

use bytes::Bytes;
use connection::{
    BrokerTls, Connection, Options,
    request::{self, Reply, RequestError},
    startup::{self, ConnectError},
};
use contracts::{
    caller::{CALLER_INBOX_PREFIX, caller_name, caller_subject},
    envelope::is_broker_header,
    ids::{PrincipalId, WorkspaceId},
};

/// The connection of one principal.
pub struct Caller {
    connection: Connection,
    workspace: WorkspaceId,
    principal: PrincipalId,
}

impl Caller {
    pub async fn connect(
        url: &str,
        workspace: &WorkspaceId,
        principal: &PrincipalId,
        password: &str,
    ) -> Result<Self, ConnectError> {
        Self::connect_with_tls(url, BrokerTls::default(), workspace, principal, password).await
    }

    /// Like [`Self::connect`], with the given TLS settings.
    pub async fn connect_with_tls(
        url: &str,
        tls: BrokerTls,
        workspace: &WorkspaceId,
        principal: &PrincipalId,
        password: &str,
    ) -> Result<Self, ConnectError> {
        let user = caller_name(workspace, principal);
        let options = Options {
            url: url.into(),
            user: Some(user.clone()),
            password: Some(password.to_owned()),
            tls,
            name: user,
            inbox_prefix: CALLER_INBOX_PREFIX.to_owned(),
        };
        Ok(Self {
            connection: startup::connect(&options).await?,
            workspace: workspace.clone(),
            principal: principal.clone(),
        })
    }

    /// Calls an operation, such as `intent.submit`.
    pub async fn call(
        &self,
        operation: &str,
        headers: Vec<(String, String)>,
        payload: Bytes,
        timeout: Duration,
    ) -> Result<Reply, RequestError> {
        let subject = caller_subject(&self.workspace, &self.principal, operation);
        let message = request::send(&self.connection, subject, &headers, payload, timeout).await?;
        Ok(Reply::from_message(message, is_broker_header))
    }
}
