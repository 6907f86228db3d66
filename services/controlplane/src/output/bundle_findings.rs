//! The errors of a bundle, each with its source line and a hint. The log stores the messages, so these are added only
//! for display.

use contracts::bundle::{Bundle, BundleFinding};
use terminal::screen::{sanitize_text, truncate_text};

const LINE_CHARS_MAX: usize = 200;

/// Hints for habits from other languages, by the token that Cedar did not expect.
const TOKEN_HINTS: [(&[&str], &str); 4] = [
    (
        &["`and`", "`or`", "`AND`", "`OR`"],
        "combine conditions with `&&` and `||`",
    ),
    (&["'='", "`=`"], "compare values with `==`"),
    (
        &["effect: allow", "effect: deny"],
        "a rule starts with `permit` or `forbid`",
    ),
    (
        &["token `@`", "end of input"],
        "close all brackets, and end each rule with `;`",
    ),
];

/// Returns the reasons why a control plane would reject the bundle.
pub fn find(bundle: &Bundle) -> Vec<BundleFinding> {
    let oversized = policy::bounds::findings(bundle);
    if oversized.is_empty() {
        policy::engine::Engine::load(bundle)
            .err()
            .unwrap_or_default()
    } else {
        oversized
    }
}

pub fn render(bundle: &Bundle, found: &BundleFinding) -> String {
    let mut lines = vec![format!("{}  {}  {}", found.path, found.code, found.message)];
    if let Some((number, line)) = source_line(bundle, found) {
        lines.push(format!(
            "  {number} | {}",
            truncate_text(line.trim(), LINE_CHARS_MAX)
        ));
        if found.code == "POLICY_SYNTAX" {
            lines.push(format!("  hint: {}", hint(&found.message, line)));
        }
    }
    lines
        .iter()
        .map(|it| sanitize_text(it))
        .collect::<Vec<_>>()
        .join("\n")
}

fn source_line<'a>(bundle: &'a Bundle, found: &BundleFinding) -> Option<(usize, &'a str)> {
    let file = found
        .path
        .strip_prefix("/policies/")?
        .replace("~1", "/")
        .replace("~0", "~");
    let number: usize = found
        .message
        .strip_prefix("line ")?
        .split([':', ','])
        .next()?
        .parse()
        .ok()?;
    Some((
        number,
        bundle
            .policies
            .get(&file)?
            .lines()
            .nth(number.checked_sub(1)?)?,
    ))
}

fn hint(message: &str, line: &str) -> &'static str {
    let outside_strings: String = line.split('"').step_by(2).collect();
    let code = outside_strings.split("//").next().unwrap_or_default();
    if code.contains('#') || code.contains("/*") {
        "a comment starts with `//`"
    } else if code.contains(['\'', '“', '”', '‘', '’']) {
        "enclose strings in straight double quotes"
    } else if code
        .as_bytes()
        .windows(3)
        .any(|it| matches!(it, [b'0'..=b'9', b'.', b'0'..=b'9']))
    {
        "numbers are integers: write an amount in minor units, such as 1050 for 10.50"
    } else {
        let known = TOKEN_HINTS
            .iter()
            .find(|(tokens, _)| tokens.iter().any(|it| message.contains(it)));
        known.map_or(
            r#"a rule has the form `@id("name") permit (principal, action, resource) when { … };`"#,
            |it| it.1,
        )
    }
}
