//! Calls the API with the credentials of a request, so that the services authorize each change, and the log records
//! who made it.

use auth::principals::CREDENTIAL_HEADERS;
use axum::{
    http::{HeaderMap, Method},
    response::{IntoResponse, Response},
};
use client::{
    api::{Api, CurrentPrincipal, TokenClient},
    failure::Failure,
};
use contracts::{
    position::Positions,
    problem::{Code, Problem},
    registry::{Grant, OperationName},
};
use edge::{http::HttpRejection, session::csrf};
use serde::Deserialize;
use serde_json::{Value, json};
use shared_state::StoreError;

pub struct Rejection {
    problem: Box<Problem>,
}

pub struct Caller {
    pub principal: CurrentPrincipal,
    pub api: Api,
}

impl Caller {
    pub async fn authenticate(
        api: &TokenClient,
        method: &Method,
        headers: &HeaderMap,
    ) -> Result<Self, Rejection> {
        csrf::check(method, headers)?;
        let credentials = headers
            .iter()
            .filter(|(name, _)| CREDENTIAL_HEADERS.contains(name) || *name == csrf::CONSOLE_HEADER)
            .map(|(name, value)| (name.clone(), value.clone()));
        let client = api.with_credentials(credentials.collect());
        let principal = client.current_principal().await?;
        Ok(Self {
            api: client.assume(principal.id.clone(), principal.workspace.clone()),
            principal,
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
    ) -> Result<Option<Positions>, Failure> {
        #[derive(Deserialize)]
        struct Output {
            position: Option<Positions>,
        }
        let output: Output = self.api.call(operation, input).await?;
        Ok(output.position)
    }
}

impl From<Problem> for Rejection {
    fn from(problem: Problem) -> Self {
        Self {
            problem: Box::new(problem),
        }
    }
}

impl From<Failure> for Rejection {
    /// Forwards the rejection of a service.
    fn from(failure: Failure) -> Self {
        if let Failure::Rejected(rejection) = &failure
            && let Ok(code) = Code::deserialize(json!(rejection.code))
        {
            let problem = Problem {
                findings: rejection.findings.clone(),
                ..Problem::new(code, rejection.detail.clone())
            };
            return problem.into();
        }
        if failure.is_outcome_unknown() {
            return Problem::of(Code::ServiceUnavailable).into();
        }
        Problem::new(Code::Internal, failure.chain()).into()
    }
}

impl From<StoreError> for Rejection {
    fn from(error: StoreError) -> Self {
        let detail = format!("the gateway cannot use its connections: {error}");
        Problem::new(Code::ServiceUnavailable, detail).into()
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        HttpRejection::from(*self.problem).into_response()
    }
}
