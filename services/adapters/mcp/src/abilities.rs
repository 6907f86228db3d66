//! The kinds of questions that a client can answer.
//!
//! Before protocol version 2026-07-28, a client states its capabilities only once. Over HTTP, the session ID carries them to
//! any replica. A client that edits its ID changes only what it is asked.

use axum::http::{HeaderMap, request::Parts};
use rmcp::{RoleServer, service::RequestContext};
use serde_json::{Value, json};

use crate::http::SESSION_ID;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ability {
    Links,
    Sampling,
    SamplingWithTools,
    Forms,
}

impl Ability {
    const ALL: [Self; 4] = [
        Self::Links,
        Self::Sampling,
        Self::SamplingWithTools,
        Self::Forms,
    ];

    pub fn is_available(self, context: &RequestContext<RoleServer>) -> bool {
        let request = context.extensions.get::<Parts>();
        request.is_some_and(|it| self.is_in_session(&it.headers))
            || self.is_declared(&json!(context.client_capabilities()))
    }

    fn is_declared(self, capabilities: &Value) -> bool {
        let has = |pointer| capabilities.pointer(pointer).is_some_and(Value::is_object);
        match self {
            Self::Links => has("/elicitation/url"),
            Self::Sampling => has("/sampling"),
            Self::SamplingWithTools => has("/sampling/tools"),
            // A client that lists no modes supports forms.
            Self::Forms => {
                has("/elicitation/form") || (has("/elicitation") && !has("/elicitation/url"))
            }
        }
    }

    fn is_in_session(self, headers: &HeaderMap) -> bool {
        let id = headers.get(SESSION_ID).and_then(|it| it.to_str().ok());
        id.is_some_and(|it| it.contains(self.suffix()))
    }

    const fn suffix(self) -> &'static str {
        match self {
            Self::Links => ".links",
            Self::Sampling => ".sampling",
            Self::SamplingWithTools => ".tools",
            Self::Forms => ".forms",
        }
    }
}

/// Returns the end of the session ID for a client that sent these `initialize` parameters.
pub fn session_suffix(params: &Value) -> String {
    let capabilities = params.get("capabilities").unwrap_or(&Value::Null);
    let declared = Ability::ALL
        .into_iter()
        .filter(|it| it.is_declared(capabilities));
    declared.map(Ability::suffix).collect()
}

pub fn session_has_any(headers: &HeaderMap) -> bool {
    Ability::ALL.iter().any(|it| it.is_in_session(headers))
}
