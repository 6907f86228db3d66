//! Server addresses and credentials in a bridge file.

use std::{collections::BTreeMap, env, fs, path::PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Unusable, is_false};

/// An address, and the headers that each request to it has.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Remote {
    pub url: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, Setting>,
    /// Whether the address may be a private one, such as `127.0.0.1` or `10.0.0.7`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub private: bool,
}

/// A text, or a reference to one that nobody should read here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Setting {
    Text(String),
    File(SecretFile),
    Variable(SecretVariable),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SecretFile {
    /// A file with the secret.
    pub file: PathBuf,
    /// What stands before the secret, such as `Bearer `.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SecretVariable {
    /// A variable of the bridge's environment with the secret.
    pub variable: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
}

impl Setting {
    /// The text, with a secret in its place.
    #[expect(
        clippy::disallowed_methods,
        reason = "the file says which variable holds the secret"
    )]
    pub fn resolved(&self) -> Result<String, Unusable> {
        match self {
            Self::Text(text) => Ok(text.clone()),
            Self::File(SecretFile { file, prefix }) => {
                let secret = fs::read_to_string(file).map_err(|source| Unusable::SecretFile {
                    file: file.clone(),
                    source,
                })?;
                Ok(format!("{prefix}{}", secret.trim_end_matches(['\r', '\n'])))
            }
            Self::Variable(SecretVariable { variable, prefix }) => {
                let secret = env::var(variable);
                let secret = secret.map_err(|_| Unusable::SecretVariable(variable.clone()))?;
                Ok(format!("{prefix}{secret}"))
            }
        }
    }
}
