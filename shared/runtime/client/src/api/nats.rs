//! Calls operations over NATS, authenticated as a principal's broker user.

use std::{fs, path::PathBuf, sync::Arc};

use connection::{BrokerTls, request::RequestError};
use contracts::{
    caller::STATUS,
    ids::{PrincipalId, WorkspaceId},
};
use tokio::sync::OnceCell;

use super::{REQUEST_TIMEOUT, rejection};
use crate::{
    caller::Caller,
    context::{Context, Identity},
    failure::Failure,
};

/// A client that connects on its first request.
#[derive(Clone)]
pub struct Nats {
    url: String,
    tls: BrokerTls,
    workspace: WorkspaceId,
    principal: PrincipalId,
    password_file: PathBuf,
    caller: Arc<OnceCell<Caller>>,
}

impl Nats {
    pub fn new(context: &Context, identity: &Identity) -> Result<Self, Failure> {
        let broker = identity.broker.as_ref().ok_or_else(|| {
            Failure::Usage(format!(
                "the context has no broker user for `{}`: omit `--over nats`",
                identity.id
            ))
        })?;
        Ok(Self {
            url: context.nats_url.to_string(),
            tls: context.nats_tls.options()?,
            workspace: context.workspace.clone(),
            principal: identity.id.clone(),
            password_file: broker.password_file.clone(),
            caller: Arc::default(),
        })
    }

    /// Calls an operation and returns the raw response payload. A rejection is returned as an error.
    pub async fn call(
        &self,
        operation: &str,
        input: Vec<u8>,
        headers: Vec<(&'static str, String)>,
    ) -> Result<Vec<u8>, Failure> {
        let headers = headers
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect();
        let caller = self.caller.get_or_try_init(|| self.connect()).await?;
        let request = caller.call(operation, headers, input.into(), REQUEST_TIMEOUT);
        let response = request.await.map_err(|error| self.request_error(error))?;
        let status = response.header(STATUS);
        match status.and_then(|status| status.parse().ok()).unwrap_or(500) {
            200..300 => Ok(response.payload.into()),
            status => Err(rejection(status, &self.url, &response.payload, None)),
        }
    }

    async fn connect(&self) -> Result<Caller, Failure> {
        let file = &self.password_file;
        let password = fs::read_to_string(file).map_err(|source| {
            Failure::unreachable(format!("cannot read `{}`", file.display()), source)
        })?;
        let url = &self.url;
        let tls = self.tls.clone();
        let password = password.trim_end();
        let caller = Caller::connect_with_tls(url, tls, &self.workspace, &self.principal, password);
        caller.await.map_err(|source| {
            let message = format!("cannot reach the broker at `{url}`");
            Failure::unreachable(message, format!("{:#}", anyhow::Error::new(source)))
        })
    }

    fn request_error(&self, error: RequestError) -> Failure {
        let advice = match &error {
            RequestError::NoResponders { .. } => {
                "\ncheck that `controlplane up` is running and that you are using its context"
            }
            RequestError::NotConnected { .. }
            | RequestError::Timeout { .. }
            | RequestError::ConnectionClosed { .. }
            | RequestError::Unavailable(_) => "",
        };
        Failure::unreachable(
            format!("no response over `{}`", self.url),
            format!("{:#}{advice}", anyhow::Error::new(error)),
        )
    }
}
