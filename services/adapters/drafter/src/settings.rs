//! The drafter's settings file.

use std::path::Path;

use outbound::{Tls, secret::Setting};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Settings {
    #[serde(default)]
    pub api: ApiKind,
    /// The base URL, as the provider's SDK takes it.
    pub url: String,
    #[schemars(length(min = 1, max = 200))]
    pub model: String,
    pub api_key: Option<Setting>,
    #[serde(default)]
    pub tls: Tls,
    /// Text that is added to the system prompt, such as house rules.
    pub instructions: Option<String>,
    /// Fields that are added to each request. `null` removes a field.
    #[serde(default)]
    pub parameters: Map<String, Value>,
    /// How many replies the model may give for one intent. Of an execution's five drafts, the last is kept for declining.
    #[serde(default = "number::<3>")]
    #[schemars(range(min = 1, max = 4))]
    pub attempts: usize,
    #[serde(default = "number::<24>")]
    #[schemars(range(min = 1, max = 200))]
    pub max_actions: usize,
    #[serde(default = "number::<4>")]
    #[schemars(range(min = 1, max = 32))]
    pub concurrency: usize,
    /// The time limit for one request to the model.
    #[serde(default = "number::<120_000>")]
    #[schemars(range(min = 100, max = 900_000))]
    pub timeout_ms: usize,
    /// How often a request is repeated after a transient error.
    #[serde(default = "number::<4>")]
    #[schemars(range(max = 20))]
    pub retries: usize,
}

#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ApiKind {
    #[default]
    Openai,
    Anthropic,
}

const fn number<const N: usize>() -> usize {
    N
}

impl Settings {
    pub fn schema() -> Value {
        schemars::schema_for!(Self).to_value()
    }

    pub fn resolve_paths(&mut self, directory: &Path) {
        self.tls.resolve_paths(directory);
        if let Some(key) = &mut self.api_key {
            key.resolve_path(directory);
        }
    }
}
