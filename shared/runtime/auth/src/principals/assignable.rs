//! The grants that can be assigned to a principal. Operations require built-in grants from the registry. Policies
//! may also refer to custom grants, as in `@approvers("grant:team.finance")`.
//!
//! A custom grant does not authorize any operation. To avoid confusion, its name may not share a prefix with a
//! built-in grant, and a name that looks like a misspelled built-in grant is rejected.

use std::{collections::BTreeSet, fmt, path::Path, str::FromStr};

use contracts::{
    principal::TEAM_GRANT,
    registry::{Grant, OperationName, Role},
    wording::edit_distance,
};

/// The maximum length of a custom grant name.
const CHARS_MAX: usize = 64;

/// The maximum edit distance at which a name is treated as a typo.
const TYPO_DISTANCE_MAX: usize = 2;

/// A validated grant name that can be assigned to a principal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AssignableGrant(String);

/// Why a string is not a valid grant name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidGrantName {
    #[error(
        "a grant name must be 1 to {CHARS_MAX} letters, digits, `_`, `-` or `.`, such as `team.finance`"
    )]
    Malformed,
    #[error("`{0}` is a role, not a grant: use `--role {0}`")]
    Role(Role),
    #[error(
        "unknown grant `{given}`; did you mean `{nearest}`? For a custom grant, choose a less similar name"
    )]
    Misspelled {
        given: String,
        nearest: &'static str,
    },
    #[error(
        "`{given}` is not a built-in grant, and the prefix `{prefix}.` is reserved; give a custom grant \
         a different prefix, such as `team.finance`"
    )]
    Reserved { given: String, prefix: String },
}

impl AssignableGrant {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for AssignableGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for AssignableGrant {
    type Err = InvalidGrantName;

    fn from_str(text: &str) -> Result<Self, InvalidGrantName> {
        if text.parse::<Grant>().is_ok() {
            return Ok(Self(text.to_owned()));
        }
        let is_plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
        let parts_are_named = text.split('.').all(|part| !part.is_empty());
        if !parts_are_named || text.len() > CHARS_MAX || !text.bytes().all(is_plain) {
            return Err(InvalidGrantName::Malformed);
        }
        if let Ok(role) = text.parse() {
            return Err(InvalidGrantName::Role(role));
        }
        if text.starts_with(TEAM_GRANT) {
            return Ok(Self(text.to_owned()));
        }
        if let Some(nearest) = closest_name(text) {
            let given = text.to_owned();
            return Err(InvalidGrantName::Misspelled { given, nearest });
        }
        let prefix = first_segment(text);
        if is_reserved_prefix(prefix) {
            return Err(InvalidGrantName::Reserved {
                prefix: prefix.to_owned(),
                given: text.to_owned(),
            });
        }
        Ok(Self(text.to_owned()))
    }
}

/// Logs a warning for each grant that has no effect because of a typo, which can happen if `file` was edited by
/// hand. Does not modify the file.
pub(crate) fn warn_about_typos<'a>(file: &Path, grants: impl Iterator<Item = &'a String>) {
    for grant in grants.collect::<BTreeSet<_>>() {
        if let Err(error) = grant.parse::<AssignableGrant>() {
            tracing::warn!(file = %file.display(), %grant, "grant has no effect: {error}");
        }
    }
}

fn first_segment(name: &str) -> &str {
    name.split_once('.').map_or(name, |(first, _)| first)
}

fn is_reserved_prefix(prefix: &str) -> bool {
    let grants = Grant::ALL.into_iter().map(Grant::as_str);
    let operations = OperationName::ALL
        .into_iter()
        .map(OperationName::short_name);
    grants
        .chain(operations)
        .any(|name| first_segment(name).eq_ignore_ascii_case(prefix))
}

/// Returns the closest grant or role name, if `text` looks like a misspelling of it.
fn closest_name(text: &str) -> Option<&'static str> {
    let text = text.to_ascii_lowercase();
    let grants = Grant::ALL.map(Grant::as_str);
    let names = grants.into_iter().chain(Role::ALL.map(Role::as_str));
    let near = names.map(|name| (edit_distance(&text, name), name));
    let (distance, name) = near.min()?;
    (distance <= TYPO_DISTANCE_MAX).then_some(name)
}
