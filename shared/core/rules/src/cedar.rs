//! Writes Cedar. Every string from a rule passes through [`literal`].

use std::fmt::Write as _;

use policy::ordered::labels::ConditionLabel;

pub const ANY_ACTION: &str = "action in Action::\"run\"";
pub const AUTOMATICALLY: &str = "action == Action::\"runAutonomous\"";
pub const WITH_APPROVAL: &str = "action == Action::\"runAssisted\"";

pub fn literal(text: &str) -> String {
    format!("\"{}\"", escape(text))
}

fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        if c == '\'' || c.is_alphanumeric() {
            escaped.push(c);
        } else {
            escaped.extend(c.escape_default());
        }
    }
    escaped
}

/// Returns a `like` pattern for the strings that start with `prefix`.
pub fn prefix_pattern(prefix: &str) -> String {
    format!("\"{}*\"", escape(prefix).replace('*', "\\*"))
}

pub fn set(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let items: Vec<_> = items.into_iter().map(|it| literal(it.as_ref())).collect();
    format!("[{}]", items.join(", "))
}

pub fn any(tests: impl IntoIterator<Item = String>) -> String {
    format!("({})", tests.into_iter().collect::<Vec<_>>().join(" || "))
}

#[derive(Debug, Clone)]
pub struct Policy {
    pub id: String,
    pub annotations: Vec<(&'static str, String)>,
    /// What the clauses in `when` test, by their number.
    pub labels: Vec<(usize, ConditionLabel)>,
    pub is_permit: bool,
    pub action: &'static str,
    pub resource: String,
    /// All of these must hold.
    pub when: Vec<String>,
    /// None of these may hold.
    pub unless: Vec<String>,
}

impl Policy {
    pub fn text(&self) -> String {
        let mut text = format!("@id({})\n", literal(&self.id));
        for (name, value) in self.annotations.iter().filter(|it| !it.1.is_empty()) {
            let _ = writeln!(text, "@{name}({})", literal(value));
        }
        for (number, label) in &self.labels {
            let _ = writeln!(text, "@when{number}({})", literal(&label.to_string()));
        }
        let effect = if self.is_permit { "permit" } else { "forbid" };
        let _ = write!(
            text,
            "{effect} (principal, {}, {})",
            self.action, self.resource
        );
        for (keyword, tests) in [("when", &self.when), ("unless", &self.unless)] {
            for test in tests {
                let _ = write!(text, "\n{keyword} {{ {test} }}");
            }
        }
        text + ";"
    }
}
