//! Errors and warnings about rules.

use std::fmt;

use contracts::wording::edit_distance;

/// The number of alternatives that an error lists.
const LISTED_MAX: usize = 8;

/// An error or a warning about one value in a project file or a request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The JSON pointer to the value.
    pub at: String,
    pub message: String,
}

impl Problem {
    /// Returns the index of the rule that has the problem.
    pub fn rule(&self) -> Option<usize> {
        self.at
            .strip_prefix("/rules/")?
            .split('/')
            .next()?
            .parse()
            .ok()
    }

    pub fn new(at: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            at: at.into(),
            message: message.into(),
        }
    }
}

/// Suggests the name that was probably meant, or else lists the closest ones.
pub fn alternatives(unknown: &str, known: impl IntoIterator<Item = impl fmt::Display>) -> String {
    let known = known.into_iter().map(|it| it.to_string());
    let mut known: Vec<_> = known.map(|it| (edit_distance(&it, unknown), it)).collect();
    known.sort();
    known.dedup();
    match known.first() {
        None => "there are none".to_owned(),
        Some((..=2, closest)) => format!("did you mean `{closest}`?"),
        Some(_) => {
            let names: Vec<_> = known
                .iter()
                .take(LISTED_MAX)
                .map(|it| format!("`{}`", it.1))
                .collect();
            let more = if known.len() > LISTED_MAX {
                ", …"
            } else {
                ""
            };
            format!("use one of {}{more}", names.join(", "))
        }
    }
}
