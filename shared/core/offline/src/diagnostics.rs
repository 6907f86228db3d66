//! The errors and warnings of a bundle. The log stores an error's message, so its location and hint are added only for
//! display.

use contracts::{
    bundle::{Bundle, BundleFinding},
    operations::policy_check::LocatedFinding,
    pointer,
};
use policy::engine::Engine;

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

/// Loads a bundle, or returns the reasons why a control plane would reject it.
pub fn load(bundle: &Bundle) -> Result<Engine, Vec<BundleFinding>> {
    let oversized = policy::bounds::findings(bundle);
    if oversized.is_empty() {
        Engine::load(bundle)
    } else {
        Err(oversized)
    }
}

/// Returns warnings about omissions that are valid, but probably mistakes.
pub fn omissions(bundle: &Bundle, engine: Option<&Engine>) -> Vec<String> {
    let policies = bundle
        .policies
        .is_empty()
        .then_some("this bundle has no policies, so it denies everything");
    let trust = bundle.trust.publishers.is_empty().then_some("this bundle trusts no publishers, so no skills can be installed and installed skills are denied");
    let undeclared = engine.into_iter().flat_map(Engine::undeclared_names);
    policies
        .into_iter()
        .chain(trust)
        .map(str::to_owned)
        .chain(undeclared)
        .collect()
}

/// Returns an error with its location, and the text of its line.
pub fn locate<'a>(bundle: &'a Bundle, found: &BundleFinding) -> (LocatedFinding, Option<&'a str>) {
    let file = found.path.strip_prefix("/policies/").map(pointer::unescape);
    let line = found
        .message
        .strip_prefix("line ")
        .and_then(|it| it.split([':', ',']).next()?.parse::<u32>().ok());
    let source = file.as_ref().and_then(|it| {
        bundle
            .policies
            .get(it)?
            .lines()
            .nth(line?.checked_sub(1)? as usize)
    });
    let hint = if found.code == "POLICY_SYNTAX" {
        source.map(|it| hint(&found.message, it).to_owned())
    } else {
        None
    };
    let BundleFinding {
        path,
        code,
        message,
    } = found.clone();
    (
        LocatedFinding {
            code,
            message,
            path,
            file,
            line,
            hint,
        },
        source,
    )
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
