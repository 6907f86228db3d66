//! Calls the API with the credentials of a request, so that the services authorize each change, and the log records
//! who made it.

use std::net::SocketAddr;

use auth::principals::CREDENTIAL_HEADERS;
use axum::{
    body::Bytes,
    http::{HeaderMap, Method, StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use client::{
    api::{self, CurrentPrincipal},
    failure::Failure,
};
use contracts::{
    position::Positions,
    problem::{Code, Problem},
    registry::{Grant, OperationName},
};
use edge::{http::HttpRejection, session::csrf};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use crate::upstreams::{RESPONSE_TIMEOUT, Upstreams};

pub enum Rejection {
    Problem(Box<Problem>),
    /// The response of a service, which is forwarded unchanged.
    Upstream(StatusCode, Bytes),
}

pub struct Caller {
    pub principal: CurrentPrincipal,
    session: Session,
}

struct Session {
    upstreams: Upstreams,
    headers: HeaderMap,
}

impl Caller {
    pub async fn authenticate(
        upstreams: &Upstreams,
        method: &Method,
        headers: &HeaderMap,
    ) -> Result<Self, Rejection> {
        csrf::check(method, headers)?;
        let credentials = headers
            .iter()
            .filter(|(name, _)| CREDENTIAL_HEADERS.contains(name) || *name == csrf::CONSOLE_HEADER);
        let session = Session {
            upstreams: upstreams.clone(),
            headers: credentials
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
        };
        Ok(Self {
            principal: session.send(upstreams.projector, "me", None).await?,
            session,
        })
    }

    pub fn require(&self, grant: Grant) -> Result<(), Problem> {
        if self.principal.has(grant) {
            return Ok(());
        }
        let detail = format!("this requires the grant `{grant}`");
        Err(Problem::new(Code::Forbidden, detail))
    }

    /// Sends a command, and returns the log position of its result.
    pub async fn command(
        &self,
        operation: OperationName,
        input: &Value,
    ) -> Result<Option<Positions>, Rejection> {
        #[derive(Deserialize)]
        struct Output {
            position: Option<Positions>,
        }
        let intake = self.session.upstreams.intake;
        let sent = self
            .session
            .send(intake, operation.short_name(), Some(input));
        sent.await.map(|it: Output| it.position)
    }
}

impl Session {
    async fn send<T: DeserializeOwned>(
        &self,
        service: SocketAddr,
        name: &str,
        input: Option<&Value>,
    ) -> Result<T, Rejection> {
        let unavailable = |_| Problem::of(Code::ServiceUnavailable);
        let url = format!("http://{service}/v1/{name}");
        let client = api::client()?;
        let request = match input {
            Some(input) => client.post(url).json(input),
            None => client.get(url),
        };
        let request = request.headers(self.headers.clone());
        let response = request.timeout(RESPONSE_TIMEOUT).send().await;
        let response = response.map_err(unavailable)?;
        let status = response.status();
        if !status.is_success() {
            let body = response.bytes().await.map_err(unavailable)?;
            return Err(Rejection::Upstream(status, body));
        }
        Ok(response.json().await.map_err(unavailable)?)
    }
}

impl From<Problem> for Rejection {
    fn from(problem: Problem) -> Self {
        Self::Problem(Box::new(problem))
    }
}

impl From<Failure> for Rejection {
    fn from(failure: Failure) -> Self {
        Problem::new(Code::Internal, failure.chain()).into()
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        match self {
            Self::Problem(problem) => HttpRejection::from(*problem).into_response(),
            Self::Upstream(status, body) => {
                (status, [(CONTENT_TYPE, "application/problem+json")], body).into_response()
            }
        }
    }
}
