//! Configuration values that can refer to a secret in a file or an environment variable.

use std::{
    env, fmt, fs, io,
    path::{Path, PathBuf},
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) const BYTE_ORDER_MARK: char = '\u{feff}';

/// A string, or a reference to a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Setting {
    Text(String),
    File(SecretFile),
    Variable(SecretVariable),
    /// No file can specify this.
    #[serde(skip_deserializing)]
    #[schemars(skip)]
    Held(HeldSecret),
}

/// A secret in this process's memory. It is neither printed nor serialized.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct HeldSecret {
    #[serde(skip)]
    pub value: String,
    pub prefix: String,
}

impl fmt::Debug for HeldSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HeldSecret").finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SecretFile {
    /// The file that contains the secret. It is read on each use, so it can be rotated.
    pub file: PathBuf,
    /// A prefix for the secret, such as `Bearer `.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SecretVariable {
    /// The environment variable that contains the secret.
    pub variable: String,
    /// A prefix for the secret, such as `Bearer `.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
}

#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    #[error("cannot read the secret file `{file}`: {error}")]
    File { file: PathBuf, error: io::Error },
    #[error("the secret file `{0}` is empty")]
    Empty(PathBuf),
    #[error("the environment variable `{0}` is not set, or is empty: set it for this process")]
    Variable(String),
}

impl Setting {
    /// Reads the current value. `outbound_auth::Secrets::resolve` also registers it for masking.
    pub fn read_value(&self) -> Result<String, SecretError> {
        let (prefix, value) = self.parts()?;
        Ok(format!("{prefix}{value}"))
    }

    /// Resolves a relative path against `directory`.
    pub fn resolve_path(&mut self, directory: &Path) {
        if let Self::File(secret) = self {
            secret.file = directory.join(&secret.file);
        }
    }

    /// Returns the prefix and the current value.
    #[expect(
        clippy::disallowed_methods,
        reason = "the configuration specifies the variable"
    )]
    pub fn parts(&self) -> Result<(&str, String), SecretError> {
        match self {
            Self::Text(text) => Ok(("", text.clone())),
            Self::Held(HeldSecret { value, prefix }) => Ok((prefix, value.clone())),
            Self::File(SecretFile { file, prefix }) => Ok((prefix, read(file)?)),
            Self::Variable(SecretVariable { variable, prefix }) => {
                let secret = env::var(variable).unwrap_or_default();
                if secret.is_empty() {
                    return Err(SecretError::Variable(variable.clone()));
                }
                Ok((prefix, secret))
            }
        }
    }
}

/// Reads a secret from a UTF-8 file, without a byte order mark or trailing line breaks.
pub fn read(file: &Path) -> Result<String, SecretError> {
    let text = fs::read_to_string(file).map_err(|error| SecretError::File {
        file: file.to_owned(),
        error,
    })?;
    let text = text.trim_start_matches(BYTE_ORDER_MARK);
    match text.trim_end_matches(['\r', '\n']) {
        // Reject an empty secret, because a file can be briefly empty while it is being rewritten.
        "" => Err(SecretError::Empty(file.to_owned())),
        secret => Ok(secret.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_variable_is_not_a_secret() {
        // Cargo sets this variable to the empty string, because the manifest has no such field.
        let setting = Setting::Variable(SecretVariable {
            variable: "CARGO_PKG_LICENSE_FILE".to_owned(),
            prefix: "Bearer ".to_owned(),
        });
        assert!(matches!(
            setting.read_value(),
            Err(SecretError::Variable(_))
        ));
    }

    #[test]
    fn an_empty_file_is_not_a_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "\u{feff}\r\n").unwrap();
        assert!(matches!(read(file.path()), Err(SecretError::Empty(_))));
        fs::write(&file, "\u{feff}key\r\n").unwrap();
        assert_eq!(read(file.path()).unwrap(), "key");
    }
}
