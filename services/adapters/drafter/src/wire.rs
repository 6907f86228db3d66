//! The request and response formats of OpenAI's Chat Completions API and Anthropic's Messages API.

use contracts::canonical::decimal;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use crate::{
    prompt::Prompt,
    settings::{ApiKind, Settings},
};

/// The output limit of a first request. Endpoints reject a limit above their model's, and nearly all accept this one.
const OUTPUT_TOKENS_MAX: u32 = 8192;

/// How much a model may write. Its reasoning counts as output, and can use up the standard allowance before the plan begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Allowance {
    Standard,
    Extended,
}

impl Allowance {
    /// Returns the multiplier of the output limit and of the time limit.
    pub(crate) const fn factor(self) -> u32 {
        match self {
            Self::Standard => 1,
            Self::Extended => 4,
        }
    }
}

/// The name of the response schema, or of the tool that has it as its input.
const SCHEMA_NAME: &str = "submit_plan";

/// What the model returned.
pub enum Completion {
    Text(String),
    /// The model reached its token limit. What it wrote may be a valid plan that lacks its last steps.
    Truncated,
    Refused(String),
}

impl ApiKind {
    /// Returns the endpoint's path. `base` may already contain part or all of it.
    pub(crate) fn path(self, base: &str) -> String {
        let base = base.trim_end_matches('/');
        match self {
            Self::Openai if base.is_empty() => "/v1/chat/completions".to_owned(),
            Self::Openai => format!(
                "{}/chat/completions",
                base.trim_end_matches("/chat/completions")
            ),
            Self::Anthropic => format!(
                "{}/v1/messages",
                base.trim_end_matches("/messages").trim_end_matches("/v1")
            ),
        }
    }

    pub(crate) fn add_headers(
        self,
        mut request: RequestBuilder,
        key: Option<String>,
    ) -> RequestBuilder {
        if matches!(self, Self::Anthropic) {
            request = request.header("anthropic-version", "2023-06-01");
        }
        match (self, key) {
            (_, None) => request,
            (Self::Openai, Some(key)) => request.bearer_auth(key),
            (Self::Anthropic, Some(key)) => request.header("x-api-key", key),
        }
    }

    /// Returns `None` if the response is not in this API's format.
    pub(crate) fn completion(self, response: &Value) -> Option<Completion> {
        let string = |pointer| {
            response
                .pointer(pointer)
                .and_then(Value::as_str)
                .filter(|it| !it.is_empty())
        };
        let (stop_reason, content) = match self {
            Self::Openai => {
                if let Some(refusal) = string("/choices/0/message/refusal") {
                    return Some(Completion::Refused(refusal.to_owned()));
                }
                (
                    string("/choices/0/finish_reason"),
                    response.pointer("/choices/0/message")?.get("content"),
                )
            }
            Self::Anthropic => (string("/stop_reason"), Some(response.get("content")?)),
        };
        Some(match stop_reason {
            Some("length" | "max_tokens" | "model_context_window_exceeded") => {
                Completion::Truncated
            }
            Some("content_filter" | "refusal") => {
                Completion::Refused("its provider does not allow the request".to_owned())
            }
            Some(_) | None => Completion::Text(content.map(text_of).unwrap_or_default()),
        })
    }
}

/// Returns the tool inputs of a message, or else its text. Several inputs do not parse, so none is dropped silently.
fn text_of(content: &Value) -> String {
    let Value::Array(blocks) = content else {
        return content.as_str().unwrap_or_default().to_owned();
    };
    let inputs: String = blocks
        .iter()
        .filter_map(|it| Some(it.get("input")?.to_string()))
        .collect();
    if inputs.is_empty() {
        blocks
            .iter()
            .filter_map(|it| it.get("text")?.as_str())
            .collect()
    } else {
        decimal::untag(&inputs).into_owned()
    }
}

/// Returns whether the operator has set or removed the output limit.
pub fn has_own_output_limit(settings: &Settings) -> bool {
    ["max_tokens", "max_completion_tokens"]
        .iter()
        .any(|it| settings.parameters.contains_key(*it))
}

pub fn request_body(settings: &Settings, prompt: &Prompt, allowance: Allowance) -> Vec<u8> {
    let Prompt {
        system,
        turns,
        schema,
    } = prompt;
    let message = |(role, content)| json!({ "role": role, "content": content });
    let turns = ["user", "assistant"].into_iter().cycle().zip(turns);
    let tokens_max = OUTPUT_TOKENS_MAX * allowance.factor();
    let mut body = match settings.api {
        ApiKind::Openai => json!({
            "model": settings.model,
            "messages": std::iter::once(("system", system)).chain(turns).map(message).collect::<Value>(),
            "max_completion_tokens": tokens_max,
            // Strict mode cannot express optional inputs or free-form objects.
            "response_format": { "type": "json_schema", "json_schema": { "name": SCHEMA_NAME, "schema": schema } },
        }),
        ApiKind::Anthropic => json!({
            "model": settings.model,
            "system": system,
            "messages": turns.map(message).collect::<Value>(),
            "max_tokens": tokens_max,
            "tools": [{ "name": SCHEMA_NAME, "description": "Submits the whole plan, or declines. Always reply by calling this tool.", "input_schema": schema }],
            // A model that thinks rejects a forced choice. If it replies with text instead, that is parsed.
            "tool_choice": { "type": "auto", "disable_parallel_tool_use": true },
        }),
    };
    if let Value::Object(fields) = &mut body {
        fields.extend(settings.parameters.clone());
        fields.retain(|_, value| !value.is_null());
    }
    decimal::untag_bytes(body.to_string().into_bytes())
}
