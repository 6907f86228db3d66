//! References in strings: `${NAME}`, `${NAME:-default}`, `${file:PATH}` and `${literal:TEXT}`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use bridge::file::{HeldSecret, SecretFile, SecretVariable, Setting};
use serde_json::Value;
use url::Url;

use crate::clients::secrets;

const HIDDEN: &str = "[secret]";

/// Begins the name of a reference that stands for its own text.
pub(crate) const LITERAL: &str = "literal:";

/// It is also a valid address, so that a whole `url` can be a variable.
const PLACEHOLDER: &str = "https://unset.invalid";
const TOKEN_BYTES_MIN: usize = 20;
const SECRET_BYTES_MIN: usize = 6;

/// The last words in the name of a variable or header that mark its value as a password, or as another secret.
pub(crate) const PASSWORD_WORDS: [&str; 7] = [
    "password",
    "passwd",
    "passphrase",
    "pass",
    "pwd",
    "pw",
    "pat",
];
const SECRET_WORDS: [&str; 9] = [
    "key",
    "apikey",
    "token",
    "secret",
    "auth",
    "authorization",
    "cookie",
    "credential",
    "credentials",
];

pub fn is_secret(name: &str, value: &str) -> bool {
    let lowercase = name.to_lowercase();
    let last_word = lowercase.rsplit(['_', '-']).next().unwrap_or_default();
    // A short value is a switch, and a path only says where the secret is.
    let may_be_secret = value.len() >= SECRET_BYTES_MIN && !value.starts_with(['/', '.']);
    (may_be_secret && (SECRET_WORDS.contains(&last_word) || PASSWORD_WORDS.contains(&last_word)))
        || masking::is_credential(name, value)
}

/// What references are resolved against.
#[derive(Debug, Clone, Copy)]
pub struct Scope<'a> {
    pub root: &'a Path,
    pub values: Values<'a>,
}

/// Where the values of variables come from.
#[derive(Clone, Copy)]
pub enum Values<'a> {
    Process,
    /// A client's environment. This process supplies a variable that it lacks, unless the reference has a default.
    Client(&'a BTreeMap<String, String>),
    /// This process's environment, as a server would inherit it.
    Inherited(&'a BTreeMap<String, String>),
    /// Like `Process`, but a missing variable gets a placeholder, because a client may supply it later.
    Deferred,
}

impl std::fmt::Debug for Values<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Values").finish_non_exhaustive()
    }
}

impl<'a> From<&'a Path> for Scope<'a> {
    fn from(root: &'a Path) -> Self {
        Self {
            root,
            values: Values::Process,
        }
    }
}

/// A string up to the end of its first reference.
pub(crate) struct Reference<'a> {
    pub prefix: &'a str,
    pub name: &'a str,
    pub rest: &'a str,
}

impl<'a> Reference<'a> {
    pub fn find(text: &'a str) -> Option<Self> {
        let (prefix, rest) = text.split_once("${")?;
        let (name, rest) = rest.split_once('}')?;
        Some(Self { prefix, name, rest })
    }

    /// Returns the prefix and the reference as one setting, after checking that it can be read.
    fn setting(&self, scope: Scope<'_>) -> Result<Setting, String> {
        let prefix = self.prefix.to_owned();
        if let Some(text) = self.name.strip_prefix(LITERAL) {
            return Ok(Setting::Text(prefix + text));
        }
        let (name, mut default) = match self.name.split_once(":-") {
            Some((name, default)) => (name, Some(default)),
            None => (self.name, None),
        };
        let with_prefix = |text: &str| Setting::Text(format!("{}{text}", self.prefix));
        let file = name.strip_prefix("file:");
        match scope.values {
            Values::Client(values) | Values::Inherited(values) if file.is_none() => {
                if let Some(value) = values.get(name).filter(|it| !it.is_empty()).cloned() {
                    return Ok(Setting::Held(HeldSecret { value, prefix }));
                }
                if let Some(default) = default {
                    return Ok(with_prefix(default));
                }
            }
            Values::Deferred if file.is_none() => default = default.or(Some(PLACEHOLDER)),
            Values::Process | Values::Client(_) | Values::Inherited(_) | Values::Deferred => {}
        }
        let setting = match file {
            Some(file) => Setting::File(SecretFile {
                file: secret_path(scope.root, file),
                prefix,
            }),
            None => Setting::Variable(SecretVariable {
                variable: name.to_owned(),
                prefix,
            }),
        };
        match (setting.read_value(), default) {
            (Ok(_), _) => Ok(setting),
            (Err(_), Some(default)) => Ok(with_prefix(default)),
            (Err(_), None) if file.is_none() && matches!(scope.values, Values::Client(_)) => {
                Err(format!(
                    "the environment variable `{name}` is not set, or is empty: set it for the MCP client, and restart that"
                ))
            }
            (Err(error), None) => Err(error.to_string()),
        }
    }
}

/// Follows the link to the project's secrets, which `git clean` can delete while a server is running.
fn secret_path(root: &Path, file: &str) -> PathBuf {
    let inner = Path::new(file).strip_prefix(crate::PRIVATE_DIRECTORY).ok();
    let directory = root.join(crate::PRIVATE_DIRECTORY).read_link().ok();
    match directory.zip(inner) {
        Some((directory, inner)) => root.join(directory).join(inner),
        None => root.join(file).components().collect(),
    }
}

/// Returns the name of each variable that a text refers to.
pub(crate) fn names(mut text: &str) -> Vec<&str> {
    let mut names = Vec::new();
    while let Some(reference) = Reference::find(text) {
        names.extend(
            reference
                .name
                .split(":-")
                .next()
                .filter(|it| !it.starts_with("file:") && !it.starts_with(LITERAL)),
        );
        text = reference.rest;
    }
    names
}

pub fn has_reference(text: &str) -> bool {
    Reference::find(text).is_some()
}

/// Returns the path in each `${file:PATH}`.
pub(crate) fn files(mut text: &str) -> Vec<&str> {
    let mut files = Vec::new();
    while let Some(reference) = Reference::find(text) {
        let name = reference.name.split(":-").next().unwrap_or_default();
        files.extend(name.strip_prefix("file:"));
        text = reference.rest;
    }
    files
}

/// Converts a string that is one reference, without its value.
pub fn reference(text: &str, root: &Path) -> Result<Setting, String> {
    let reference = Reference::find(text).filter(|it| it.rest.is_empty());
    reference
        .ok_or("write one `${NAME}` or `${file:PATH}`")?
        .setting(root.into())
}

/// Replaces every reference with its current value.
pub fn expand<'a>(mut text: &str, scope: impl Into<Scope<'a>>) -> Result<String, String> {
    let scope = scope.into();
    let mut expanded = String::new();
    while let Some(reference) = Reference::find(text) {
        let value = reference.setting(scope)?.read_value();
        expanded.push_str(&value.map_err(|error| error.to_string())?);
        text = reference.rest;
    }
    Ok(expanded + text)
}

/// Converts the value of the variable or header `name`. A secret stays a reference, so that the bridge reads it on each
/// use and masks it in results. Masking any other value would corrupt results.
pub fn setting(name: &str, text: &str, scope: Scope<'_>) -> Result<Setting, String> {
    let value = expand(text, scope)?;
    if let Some(reference) = Reference::find(text)
        && reference.rest.is_empty()
        && (reference.name.starts_with("file:")
            || is_secret(name, &value)
            || is_secret(reference.name, &value))
    {
        return reference.setting(scope);
    }
    Ok(Setting::Text(value))
}

/// Returns the secrets that the references in an argument or an address expand to. A server may echo only a part of one,
/// such as the password in a connection string.
pub fn embedded_secrets(mut text: &str, scope: Scope<'_>) -> Vec<HeldSecret> {
    let mut found = Vec::new();
    while let Some(reference) = Reference::find(text) {
        if let Ok(Ok((_, value))) = reference.setting(scope).as_ref().map(Setting::parts) {
            let is_file = reference.name.starts_with("file:");
            // A file can also contain a setting, such as an address, which masking would corrupt.
            let name = reference.name.rsplit(['/', '.']).next().unwrap_or_default();
            // `init` names the file after the option, such as `-p`.
            let is_password = value.len() >= SECRET_BYTES_MIN
                && secrets::contains_secret(&format!("-{name}"), &value);
            if is_secret(name, &value)
                || (is_file && (is_password || secrets::contains_secret("", &value)))
            {
                found.extend(secrets::inside(&value));
                found.push(value);
            }
        }
        text = reference.rest;
    }
    let hold = |value| HeldSecret {
        value,
        prefix: String::new(),
    };
    found.into_iter().map(hold).collect()
}

/// Hides the literal secrets in an entry, because the output of CI is often public.
pub fn without_secrets(name: &str, value: Value) -> Value {
    match value {
        Value::String(text) if has_reference(&text) => text.into(),
        Value::String(text) if text.contains("://") => url_without_secrets(&text).into(),
        // A value with several words could hide something else behind a secret.
        Value::String(text) if !text.contains(' ') && is_secret(name, &text) => HIDDEN.into(),
        Value::Object(fields) => {
            let hide = |(name, it): (String, Value)| (name.clone(), without_secrets(&name, it));
            Value::Object(fields.into_iter().map(hide).collect())
        }
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
            value
        }
    }
}

/// Hides the password, the query, and any segment of the path that is as long as a token. The host always stays visible.
pub fn url_without_secrets(text: &str) -> String {
    let Some(url) = Url::parse(text).ok().filter(|_url| !has_reference(text)) else {
        return text.to_owned();
    };
    let is_token = |segment: &str| segment.len() >= TOKEN_BYTES_MIN;
    let segments = || url.path().split('/');
    if url.password().is_none() && url.query().is_none() && !segments().any(is_token) {
        return text.to_owned();
    }
    let path: Vec<_> = segments()
        .map(|it| if is_token(it) { HIDDEN } else { it })
        .collect();
    let query = url
        .query()
        .map(|_| format!("?{HIDDEN}"))
        .unwrap_or_default();
    format!(
        "{}{}{query}",
        url.origin().ascii_serialization(),
        path.join("/")
    )
}

#[cfg(test)]
mod tests {
    use super::is_secret;

    #[test]
    fn an_abbreviated_password_is_a_secret_but_a_directory_is_not() {
        assert!(is_secret("MYSQL_PWD", "Winter2026"));
        assert!(!is_secret("PWD", "/srv/shop"));
    }
}
