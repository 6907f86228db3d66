//! Credentials that are recognizable without a schema.

use std::{ops::Range, sync::LazyLock};

use regex::Regex;

use crate::cards;

/// The endings of the names of fields and variables that contain credentials. `token` alone is too often a cursor.
const NAMES: &str = "(?i-u:pass(?:word|wd|phrase)|secret|(?:api|private|secret|access|account)[_-]?key|\
                     (?:access|refresh|auth|api|bearer|session)[_-]?token)";

/// Formats whose capture group is the credential. None matches a command substitution, which an approver must see.
const FORMATS: [&str; 17] = [
    r"PRIVATE KEY(?: BLOCK)?-----((?:(?:\s|\\[rn])+[A-Za-z0-9+/=]{16,})+(?:(?:\s|\\[rn])+[A-Za-z0-9+/=]+)?)",
    r"\b(eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_.-]{16,}[A-Za-z0-9_-])",
    r"\b((?:AKIA|ASIA)[A-Z0-9]{16})\b",
    r"\b((?:gh[pousr]|github_pat|npm|hf)_[A-Za-z0-9_]{30,})",
    r"\b((?:glpat|xox[abeprs]|xapp|pypi|sk)-[A-Za-z0-9_-]{20,})",
    r"\b((?:[sr]k_(?:live|test)|whsec)_[A-Za-z0-9+/=]{16,})",
    r"\b((?:AIza|ya29\.|SG\.)[A-Za-z0-9_.-]{30,})",
    r"hooks\.slack\.com/services/[A-Z0-9]+/[A-Z0-9]+/([A-Za-z0-9]+)",
    r"\b[Bb]earer +([A-Za-z0-9._~+/-]{16,}=*)",
    r#"(?i-u:authorization)["']?: *["']?(?i-u:basic|bearer|token) +([A-Za-z0-9._~+/-]{4,}=*)"#,
    r#"://[^\s/:@"']*:([^\s/?#"'`(;|\\]+)@"#,
    r"[A-Z]_(?:TOKEN|PASS)=([A-Za-z0-9._~+/=-]{8,})",
    r"(?i-u:password|identified by) +'((?:[^'`(\n]|''){4,})'",
    r#"--password +([^\s"'$`(;|&<>\\-][^\s"'`();|&<>\\]{3,})"#,
    r#" (?:-u|--user) +["']?[A-Za-z][A-Za-z0-9._@+-]*:([^\s"'$`(;|&<>/\\]*[A-Z0-9][^\s"'`();|&<>\\]{2,})"#,
    r#"(?:\bPwd|;(?i-u:pwd))=([^\s"'$`(;|&<>/\\][^\s"'`();|&<>\\]{3,})"#,
    r"(?i-u:cookie): *[A-Za-z0-9_.-]+=([A-Za-z0-9%._~+/=-]{8,})",
];

/// A value that is assigned to a name, as in JSON, YAML, a query string or a shell. After a space, an unquoted value
/// must contain a digit, which tells it from prose and source code.
const ASSIGNED: &str = concat!(
    r#"(?:\\?["']? *[:=] *(?:\\?"([^"$`(\n\\][^"`(\n\\]{3,})\\?"|'((?:[^'`(\n]|''){4,})')"#,
    r#"| *[:=] +([^\s"'$`(){;|&<>=\[\\]*[0-9][^\s"'`();|&<>\\]*)|>([^\s<`(;|&]+)</"#,
    r#"|=([^\s"'$`(){;|&<>=\[\\][^\s"'`();|&<>\\]{3,}))"#
);

static CREDENTIAL: LazyLock<Regex> =
    LazyLock::new(|| compile(&format!("{}|{NAMES}{ASSIGNED}", FORMATS.join("|"))));
static NAME: LazyLock<Regex> = LazyLock::new(|| compile(&format!("{NAMES}$")));

#[expect(clippy::expect_used, reason = "the patterns are constants")]
pub(crate) fn compile(pattern: &str) -> Regex {
    // Unicode word boundaries would rule out the fast search engine.
    Regex::new(&pattern.replace(r"\b", r"(?-u:\b)")).expect("the pattern is valid")
}

pub(crate) fn find(text: &str) -> impl Iterator<Item = Range<usize>> {
    // Most texts have no match, and iterating over captures allocates.
    let matches = CREDENTIAL
        .is_match(text)
        .then(|| CREDENTIAL.captures_iter(text));
    matches
        .into_iter()
        .flatten()
        .filter_map(|it| it.iter().skip(1).flatten().next())
        .filter(|it| !is_setting(it.as_str()))
        .map(|it| it.range())
        .chain(cards::find(text))
}

/// Returns whether a value turns something on or off, as in `REQUIRE_PASSWORD=false`.
fn is_setting(value: &str) -> bool {
    ["0", "1", "true", "false", "null", "none"]
        .iter()
        .any(|it| value.eq_ignore_ascii_case(it))
}

/// Returns whether the name or the format of a setting's value suggests that it contains a credential.
pub fn is_credential(name: &str, value: &str) -> bool {
    !value.is_empty() && !is_setting(value) && (NAME.is_match(name) || find(value).next().is_some())
}

/// Returns whether a field contains a credential. A `$secret` binding contains only a name.
pub(crate) fn is_credential_field(name: &str, value: &str) -> bool {
    !name.starts_with('$') && (NAME.is_match(name) || cards::is_card_field(name, value))
}
