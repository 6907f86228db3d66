//! Serves the operations of an HTTP API as actions.
//!
//! * `request`: builds a request from the inputs of a call
//! * `routes`: rejects a path that belongs to another operation
//! * `response`: converts a response to an output
//! * `outcome`: decides whether the operation took effect
//! * [`import`]: imports actions from an OpenAPI document

pub mod import;
mod media;
mod outcome;
mod request;
mod response;
mod routes;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use contracts::{ids::ActionName, step_error::StepError};
use reqwest::{Request, StatusCode, Url, header::LOCATION};
use tokio::time::{Instant, timeout_at};
use worker::{Call, Failure, Reply, Response, Unavailable};

use self::{outcome::NoResponse, response::ReceivedResponse, routes::Routes};
use crate::{
    accounts::Account,
    file::{BridgeFileError, HttpAction, HttpApi},
    remote::{Connection, Credentials},
};

/// The maximum number of redirects that a read follows.
const REDIRECTS_MAX: usize = 5;

/// An HTTP API and the operations that the bridge serves.
pub struct Api {
    operations: BTreeMap<ActionName, Operation>,
    routes: Routes,
}

struct Operation {
    action: Arc<HttpAction>,
    connection: Connection,
}

impl Api {
    pub fn new(api: HttpApi) -> Result<Self, BridgeFileError> {
        let default = Connection::new(&api.server)?;
        let routes = Routes::of(&api);
        let mut others: BTreeMap<String, Connection> = BTreeMap::new();
        let mut operations = BTreeMap::new();
        for (name, action) in api.actions {
            request::method(&action)
                .ok_or_else(|| BridgeFileError::Method(action.method.clone()))?;
            if let Some(url) = action
                .server
                .as_ref()
                .filter(|it| !others.contains_key(*it))
            {
                others.insert(url.clone(), default.with_url(url)?);
            }
            let own = action.server.as_ref().and_then(|url| others.get(url));
            let connection = own.unwrap_or(&default).clone();
            let action = Arc::new(action);
            operations.insert(name, Operation { action, connection });
        }
        Ok(Self { operations, routes })
    }

    /// Calls an action's operation and reports the outcome within the given time. The bridge never waits for an
    /// unavailable API, because only the control plane knows whether a call was cancelled or held in the meantime.
    pub async fn call(&self, call: &Call, within: Duration, account: &Account) -> Response {
        let failed = |error, message| Reply::Error(Failure::of(error, message)).into();
        let Some(operation) = self.operation(&call.action) else {
            let message = format!("this bridge has no operation for `{}`", call.action);
            return failed(StepError::NotServed, message);
        };
        let operation = operation.with_account(account);
        let request = match request::build(
            operation.connection.url(),
            &self.routes,
            &operation.action,
            call,
        ) {
            Ok(request) => request,
            Err(reason) => return failed(StepError::InvalidInput, reason),
        };
        let secrets = operation.connection.secrets();
        let result = tokio::select! {
            result = operation.attempt(&request, Instant::now() + within) => result,
            // Closing the connection would not stop a write, and would only hide its outcome.
            () = worker::cancelled(), if operation.action.is_safe() => {
                return failed(StepError::ToolCancelled, "the request was aborted".to_owned());
            }
        };
        match result {
            Ok(received) => {
                outcome::classify_response(&received, &operation.action, &call.inputs, secrets)
            }
            Err(NoResponse::Failed(failure)) => Reply::Error(failure).into(),
            Err(NoResponse::Late(failure)) => {
                let wait = Unavailable {
                    retry_after_ms: None,
                    wait_ms: Some(crate::milliseconds(crate::BUSY_WAIT)),
                };
                Response::unavailable(failure, wait)
            }
            Err(NoResponse::Unreachable(failure)) => {
                Response::unavailable(failure, Unavailable::default())
            }
        }
    }

    /// Returns whether an action's HTTP method is safe, that is, read-only by definition.
    pub fn is_read(&self, action: &str) -> bool {
        self.operation(action).is_some_and(|it| it.action.is_safe())
    }

    fn operation(&self, action: &str) -> Option<&Operation> {
        self.operations.get(&action.parse::<ActionName>().ok()?)
    }
}

impl Operation {
    fn with_account(&self, account: &Account) -> Self {
        let connection = match account {
            Account::Shared => self.connection.clone(),
            Account::Remote(own) => self.connection.with_credentials_of(own),
            Account::Process(..) => unreachable!("an HTTP API has no process"),
        };
        Self {
            action: Arc::clone(&self.action),
            connection,
        }
    }

    /// Sends a request, resends it if its credentials have expired, and follows redirects for reads. Returns an
    /// error if no response arrives.
    async fn attempt(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<ReceivedResponse, NoResponse> {
        let mut credentials = self.credentials(deadline).await?;
        let mut url = request.url().clone();
        crate::check_start_window().map_err(NoResponse::Late)?;
        let mut received = self.send(request, &url, &credentials, deadline).await?;
        if received.status == StatusCode::UNAUTHORIZED {
            self.connection.invalidate(&credentials);
            let renewed = self.credentials(deadline).await?;
            if renewed != credentials {
                credentials = renewed;
                crate::check_start_window().map_err(NoResponse::Unreachable)?;
                received = self.send(request, &url, &credentials, deadline).await?;
            } else if let Some(failure) = self.connection.rejection() {
                return Err(failure.into());
            }
        }
        for _ in 0..REDIRECTS_MAX {
            let Some(target) = self.redirect_target(&url, &received) else {
                break;
            };
            url = target;
            received = self.send(request, &url, &credentials, deadline).await?;
        }
        Ok(received)
    }

    async fn credentials(&self, deadline: Instant) -> Result<Credentials, NoResponse> {
        match timeout_at(deadline, self.connection.credentials()).await {
            Ok(Ok(credentials)) => Ok(credentials),
            Ok(Err(error)) if error.is_transient() => Err(NoResponse::Unreachable(error.failure())),
            Ok(Err(error)) => Err(NoResponse::Failed(error.failure())),
            Err(_) => Err(NoResponse::Unreachable(Failure::of(
                StepError::CredentialsUnavailable,
                "the token endpoint did not respond within the step's `timeoutMs`",
            ))),
        }
    }

    async fn send(
        &self,
        request: &Request,
        url: &Url,
        credentials: &Credentials,
        deadline: Instant,
    ) -> Result<ReceivedResponse, NoResponse> {
        let request = request::with_credentials(request, url, credentials).ok_or_else(|| {
            Failure::of(
                StepError::InvalidInput,
                "cannot add credentials to the request",
            )
        })?;
        let client = self.connection.client();
        timeout_at(deadline, response::fetch(&client, request))
            .await
            .map_err(|_| outcome::timeout_failure())?
            .map_err(|error| outcome::classify_error(&error, self.connection.secrets()))
    }

    /// Returns the redirect to follow. Only reads follow redirects, and only within the server's origin, because
    /// the request carries credentials.
    fn redirect_target(&self, from: &Url, received: &ReceivedResponse) -> Option<Url> {
        let is_followed = self.action.response.is_some()
            && self.action.is_safe()
            && received.status.is_redirection()
            && !outcome::completes_step(received, &self.action);
        let target = from.join(received.header(&LOCATION)?).ok()?;
        (is_followed && target.origin() == from.origin()).then_some(target)
    }
}
