//! A client that calls operations over NATS as a principal. It has no access to streams.

use std::time::Duration;

use bytes::Bytes;
use contracts::ids::{PrincipalId, WorkspaceId};

use super::{
    connect::{ConnectError, open},
    link::Link,
    serve,
    {BrokerTls, options::ConnectOptions},
};
use crate::{
    permissions::{CALLER_INBOX_PREFIX, caller_name, caller_subject},
    request::{Reply, Request, RequestError},
};

/// The connection of one principal.
pub struct Caller {
    link: Link,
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
        let options = ConnectOptions {
            inbox_prefix: CALLER_INBOX_PREFIX.to_owned(),
            ..ConnectOptions::new(url, &user)
                .credentials(&user, password)
                .tls(tls)
        };
        Ok(Self {
            link: open(&options).await?,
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
        let request = Request {
            subject: caller_subject(&self.workspace, &self.principal, operation),
            headers,
            payload,
            timeout,
            dedicated_connection: false,
        };
        serve::request(&self.link, request).await
    }
}
