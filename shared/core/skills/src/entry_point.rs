//! Validates a manifest's entry point and explains each rejection. An entry point is valid if the catalog's
//! `EntryPoint` parses it and it is not reserved for the control plane.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEntryPoint {
    #[error("the entry point `{0}` has no scheme: use `nats:<name>`")]
    NoScheme(String),
    #[error("the entry point scheme `{0}:` is not supported yet: use `nats:<name>`")]
    NotSupportedYet(String),
    #[error("unknown entry point scheme `{0}:`: use `nats:<name>`")]
    UnknownScheme(String),
    /// The name is not a valid NATS subject token. It is used without encoding, as a single token under the
    /// workspace's subjects.
    #[error(
        "invalid entry point name `{0}`: use 1 to 128 characters from `a-z`, `0-9`, `-` and `_`"
    )]
    Name(String),
    #[error(
        "`builtin:` is reserved for the control plane's own skills, whose keys start with `core.`"
    )]
    ReservedBuiltin,
}

/// The maximum name length. It keeps subjects readable and far below the server's 4 KiB limit for a protocol line.
const NAME_BYTES_MAX: usize = 128;

/// Checks the entry point of the skill `key`.
pub fn check(text: &str, key: &str) -> Result<(), InvalidEntryPoint> {
    if text == contracts::manifest::CALLER_ENTRY_POINT {
        return Ok(());
    }
    let (scheme, name) = text
        .split_once(':')
        .ok_or_else(|| InvalidEntryPoint::NoScheme(excerpt(text)))?;
    match scheme {
        "nats" => check_name(name),
        "builtin" if is_reserved(key) => check_name(name),
        "builtin" => Err(InvalidEntryPoint::ReservedBuiltin),
        "https" | "wasm" | "mcp" => Err(InvalidEntryPoint::NotSupportedYet(scheme.to_owned())),
        _ => Err(InvalidEntryPoint::UnknownScheme(excerpt(scheme))),
    }
}

pub use contracts::ids::is_reserved_key as is_reserved;

fn check_name(name: &str) -> Result<(), InvalidEntryPoint> {
    let allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(allowed) {
        Ok(())
    } else {
        Err(InvalidEntryPoint::Name(excerpt(name)))
    }
}

fn excerpt(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(64).collect()
}
