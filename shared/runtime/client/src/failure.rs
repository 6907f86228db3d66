//! The ways a command can fail, and their exit codes.

use std::{error::Error, process::ExitCode, time::Duration};

use contracts::{
    operations::skill::LOWERING_REASON_PATH, plan::Finding, problem::Code, wording::sanitize_text,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The meaning of the exit codes, for `--help`.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  done
  1  refused: the request was rejected, the operation failed, or differences were found
  2  wrong usage (invalid arguments or input file), or the result is unknown
  3  the control plane is unreachable";

/// The code of an error response that does not come from a control plane.
pub(crate) const FOREIGN_CODE: &str = "UNKNOWN";

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{}", .0.title)]
    Rejected(Box<ApiRejection>),
    /// The command did not achieve the requested result. Any details have already been printed.
    #[error("{0}")]
    Unsuccessful(String),
    #[error("{0}")]
    Usage(String),
    #[error("{what}")]
    Unreachable {
        what: String,
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// The command could not determine a result.
    #[error("{0}")]
    Inconclusive(#[source] Box<dyn Error + Send + Sync>),
    #[error("interrupted")]
    Interrupted,
    #[error(transparent)]
    Other(#[from] anyhow::Error),
}

/// The source of [`Failure::Unreachable`] if the server accepted the connection, but closed it before its response ended.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct DroppedConnection(pub String);

/// An error response from the server. More lenient than `contracts::problem::Problem`, because a newer server may
/// send codes that this build does not recognize.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiRejection {
    pub title: String,
    pub status: u16,
    pub detail: String,
    pub code: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
    /// The delay in the response's `Retry-After` header.
    #[serde(skip)]
    pub retry_after: Option<Duration>,
}

impl Failure {
    /// Returns whether a request for one of the gateway's paths found no gateway, or one without that path.
    pub fn lacks_gateway(&self) -> bool {
        matches!(self.status(), Some(404 | 405 | 502))
    }

    pub fn unreachable(
        message: impl Into<String>,
        source: impl Into<Box<dyn Error + Send + Sync>>,
    ) -> Self {
        Self::Unreachable {
            what: message.into(),
            source: source.into(),
        }
    }

    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(match self {
            Self::Rejected(it) if it.code == FOREIGN_CODE && matches!(it.status, 502..=504) => 3,
            Self::Rejected(_) | Self::Unsuccessful(_) | Self::Interrupted | Self::Other(_) => 1,
            Self::Usage(_) | Self::Inconclusive(_) => 2,
            Self::Unreachable { .. } => 3,
        })
    }

    /// Returns true if the request may have taken effect despite the failure.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Self::Unreachable { .. }) || matches!(self.status(), Some(500..))
    }

    /// Returns true if the same request may succeed later: a lost connection, a rate limit, or an unavailable service,
    /// which an ingress reports as 502 or 504.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unreachable { .. }) || matches!(self.status(), Some(429 | 502..=504))
    }

    /// Returns the HTTP status if the server rejected the request.
    pub fn status(&self) -> Option<u16> {
        let Self::Rejected(rejection) = self else {
            return None;
        };
        Some(rejection.status)
    }

    /// Returns true if the server rejected the request with this error code.
    pub fn has_code(&self, code: Code) -> bool {
        matches!(self, Self::Rejected(rejection) if rejection.code == code.as_str())
    }

    /// Returns true if the server rejected an installation because it lowers an effect or a risk.
    pub fn is_lowering(&self) -> bool {
        matches!(self, Self::Rejected(rejection) if rejection.findings.iter().any(|it| it.path == LOWERING_REASON_PATH))
    }

    /// Returns the error message, followed by the messages of its causes.
    pub fn chain(&self) -> String {
        let mut text = self.to_string();
        let mut source = match self {
            // These variants already display their inner error's message, so start with that error's source.
            Self::Other(error) => error.source(),
            Self::Inconclusive(error) => error.source(),
            Self::Rejected(_)
            | Self::Unsuccessful(_)
            | Self::Usage(_)
            | Self::Unreachable { .. }
            | Self::Interrupted => self.source(),
        };
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            if !text.ends_with(&cause_text) {
                text.push_str(": ");
                text.push_str(&cause_text);
            }
            source = cause.source();
        }
        text
    }

    pub fn to_json(&self) -> serde_json::Value {
        if let Self::Rejected(rejection) = self {
            return json!({ "error": rejection.title, "problem": rejection });
        }
        json!({ "error": self.chain() })
    }
}

impl ApiRejection {
    /// Formats the detail, each finding and the advice on separate lines.
    pub fn describe(&self) -> String {
        let advice = self.code.parse::<Code>().ok().map(Code::advice);
        let repeats_finding = matches!(self.findings.as_slice(), [it] if self.detail == format!("`{}`: {}", it.path, it.message));
        let summary = match advice {
            Some(advice) if repeats_finding => advice,
            Some(_) | None => &self.detail,
        };
        let detail = sanitize_text(summary);
        let code = sanitize_text(&self.code);
        let mut lines = vec![format!("  {detail} ({code})")];
        // Skip a finding about the whole input, such as a missing signature, if `detail` already contains its
        // message.
        let is_in_detail = |finding: &Finding| {
            ["", LOWERING_REASON_PATH].contains(&finding.path.as_str())
                && self.detail.contains(finding.message.as_str())
        };
        let remaining = self.findings.iter().filter(|it| !is_in_detail(it));
        lines.extend(format_findings(remaining).map(|line| format!("  {line}")));
        // The advice for invalid input refers to the findings, so omit it when there are none.
        let lacks_findings = self.code == Code::InvalidInput.as_str() && self.findings.is_empty();
        if let Some(advice) = advice.filter(|advice| *advice != summary && !lacks_findings) {
            lines.push(format!("  {advice}"));
        }
        if let Some(trace) = &self.trace_id {
            lines.push(format!("  trace {}", sanitize_text(trace)));
        }
        lines.push(String::new());
        lines.join("\n")
    }
}

/// Formats one finding per line, with the paths aligned in a column.
pub fn format_findings<'a>(
    findings: impl Iterator<Item = &'a Finding> + Clone,
) -> impl Iterator<Item = String> {
    let width = findings.clone().map(|finding| finding.path.chars().count());
    let width = width.max().unwrap_or(0);
    findings.map(move |finding| {
        let path = &finding.path;
        let code = &finding.code;
        let message = &finding.message;
        let line = sanitize_text(&format!("{path:width$}  {code}: {message}"));
        line.trim_start().to_owned()
    })
}
