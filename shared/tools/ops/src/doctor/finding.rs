//! The findings of `doctor` and their suggested fixes.

use std::fmt;

use serde::Serialize;

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub state: State,
    pub text: String,
    /// The suggested fix, unless `text` already includes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Well,
    Wrong,
    /// A risk that does not stop anything from working, and does not affect the exit code.
    Warning,
    /// The state cannot be determined from this machine.
    Unknown,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.advice {
            Some(advice) => write!(f, "{}: {advice}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

impl Finding {
    pub fn ok(text: impl Into<String>) -> Self {
        Self {
            state: State::Well,
            text: text.into(),
            advice: None,
        }
    }

    pub fn problem(text: impl Into<String>, advice: impl Into<String>) -> Self {
        Self {
            state: State::Wrong,
            text: text.into(),
            advice: Some(advice.into()),
        }
    }

    /// Returns a problem whose text already includes the fix.
    pub fn problem_without_advice(text: impl Into<String>) -> Self {
        Self {
            state: State::Wrong,
            text: text.into(),
            advice: None,
        }
    }

    pub fn warning(text: impl Into<String>, advice: impl Into<String>) -> Self {
        Self {
            state: State::Warning,
            ..Self::problem(text, advice)
        }
    }

    pub fn unknown(text: impl Into<String>) -> Self {
        Self {
            state: State::Unknown,
            text: text.into(),
            advice: None,
        }
    }
}
