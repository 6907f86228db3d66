//! Error responses for clients (RFC 6749, section 5.2), and their form in the console.

use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use client::failure::Failure;
use contracts::problem::{Code, Problem};
use edge::http::HttpRejection;
use serde::Serialize;
use serde_json::json;
use shared_state::StoreError;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    InvalidRequest,
    InvalidClient,
    InvalidClientMetadata,
    InvalidRedirectUri,
    InvalidGrant,
    InvalidTarget,
    UnsupportedGrantType,
    TemporarilyUnavailable,
}

pub struct OAuthError {
    code: ErrorCode,
    description: String,
}

impl ErrorCode {
    pub fn because(self, description: impl Into<String>) -> OAuthError {
        OAuthError {
            code: self,
            description: description.into(),
        }
    }
}

impl From<Failure> for OAuthError {
    fn from(failure: Failure) -> Self {
        ErrorCode::TemporarilyUnavailable.because(format!("{failure}: retry later"))
    }
}

impl From<StoreError> for OAuthError {
    fn from(error: StoreError) -> Self {
        ErrorCode::TemporarilyUnavailable.because(error.to_string())
    }
}

impl From<Problem> for OAuthError {
    fn from(problem: Problem) -> Self {
        ErrorCode::InvalidRequest.because(problem.detail)
    }
}

impl IntoResponse for OAuthError {
    fn into_response(self) -> Response {
        let status = if self.code == ErrorCode::TemporarilyUnavailable {
            StatusCode::SERVICE_UNAVAILABLE
        } else {
            StatusCode::BAD_REQUEST
        };
        let body = json!({ "error": self.code, "error_description": self.description });
        (status, Json(body)).into_response()
    }
}

impl From<OAuthError> for HttpRejection {
    fn from(error: OAuthError) -> Self {
        let code = if error.code == ErrorCode::TemporarilyUnavailable {
            Code::ServiceUnavailable
        } else {
            Code::InvalidInput
        };
        Problem::new(code, error.description).into()
    }
}
