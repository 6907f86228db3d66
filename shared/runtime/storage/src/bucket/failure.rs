//! Explains a failed request in one line. Only the code of a response is used, because the rest can quote credentials.

use std::{error::Error, fmt, io, iter::successors};

use object_store::RetryError;
use reqwest::StatusCode;
use serde::Deserialize;

const CODE_CHARS_MAX: usize = 64;

/// An error response.
#[derive(Debug)]
pub(super) struct Rejection {
    pub status: StatusCode,
    code: Option<String>,
}

impl Rejection {
    pub fn new(status: StatusCode, body: &str) -> Self {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Body {
            code: String,
        }
        let code = quick_xml::de::from_str(body)
            .ok()
            .map(|it: Body| it.code)
            .filter(|it| it.len() <= CODE_CHARS_MAX && it.chars().all(char::is_alphanumeric));
        Self { status, code }
    }

    pub fn within(error: &(dyn Error + 'static)) -> Option<Self> {
        let request: &RetryError =
            successors(Some(error), |&it| it.source()).find_map(|it| it.downcast_ref())?;
        Some(Self::new(
            request.status()?,
            request.body().unwrap_or_default(),
        ))
    }

    /// The status is not enough: a missing bucket and a misconfigured proxy also return 404.
    pub fn is_missing_file(&self) -> bool {
        matches!(self.code.as_deref(), Some("NoSuchKey" | "NoSuchVersion"))
    }

    fn advice(&self) -> &'static str {
        match (
            self.code.as_deref().unwrap_or_default(),
            self.status.as_u16(),
        ) {
            ("NoSuchBucket", _) => "the bucket does not exist: create it, or correct its name",
            ("InvalidAccessKeyId", _) => "the access key is unknown: check `AWS_ACCESS_KEY_ID`",
            ("SignatureDoesNotMatch", _) => {
                "the signature is invalid: check `AWS_SECRET_ACCESS_KEY`"
            }
            ("ExpiredToken" | "InvalidToken", _) => {
                "the token is invalid: renew `AWS_SESSION_TOKEN`"
            }
            ("RequestTimeTooSkewed", _) => "the server's time differs: synchronize the clocks",
            ("AuthorizationHeaderMalformed", _) | (_, 300..=399) => {
                "the bucket is elsewhere: check `region` and `endpoint` in the URL"
            }
            ("QuotaExceeded", _) | (_, 507) => {
                "the storage is full: free space, or raise its quota"
            }
            (_, 401 | 403) => {
                "access is denied: allow these credentials to list, read, write and delete objects and their versions"
            }
            ("NotImplemented", _) | (_, 501) => {
                "the server lacks a feature that the storage needs, such as conditional writes (`If-None-Match`): upgrade it, or use another"
            }
            (_, 409 | 429 | 500..) => {
                "the server is failing or overloaded: check its log and free space"
            }
            _ => {
                "the request was rejected: check the credentials, and that the endpoint is an S3 API"
            }
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.code {
            Some(code) => write!(f, "{} ({code})", self.advice()),
            None => write!(f, "{} (HTTP {})", self.advice(), self.status.as_u16()),
        }
    }
}

impl From<Rejection> for io::Error {
    fn from(rejection: Rejection) -> Self {
        let kind = match rejection.status {
            StatusCode::NOT_IMPLEMENTED => io::ErrorKind::Unsupported,
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, rejection.to_string())
    }
}

pub(super) fn explain(error: impl Error + 'static) -> io::Error {
    if let Some(rejection) = Rejection::within(&error) {
        return rejection.into();
    }
    let mut cause: &(dyn Error + 'static) = &error;
    while let Some(source) = cause.source() {
        if source.is::<quick_xml::DeError>() {
            return invalid_response();
        }
        cause = source;
    }
    io::Error::other(cause.to_string())
}

pub(super) fn invalid_response() -> io::Error {
    io::Error::other("invalid response: check that the endpoint is an S3 API")
}
