//! Test results in the JUnit XML format, which CI systems display.

use contracts::wording::sanitize_text;

use crate::suite::CaseResult;

/// Returns a document with one test suite for each file.
pub fn document(results: &[CaseResult]) -> String {
    let counts = |cases: &[CaseResult]| {
        let failed = cases.iter().filter(|it| !it.failures.is_empty()).count();
        format!(r#"tests="{}" failures="{failed}" errors="0""#, cases.len())
    };
    let mut lines = vec![
        r#"<?xml version="1.0" encoding="UTF-8"?>"#.to_owned(),
        format!("<testsuites {}>", counts(results)),
    ];
    for cases in results.chunk_by(|one, other| one.file == other.file) {
        let file = escape(cases.first().map_or("", |it| &it.file));
        lines.push(format!(r#"  <testsuite name="{file}" {}>"#, counts(cases)));
        for case in cases {
            lines.push(format!(
                r#"    <testcase classname="{file}" name="{}">"#,
                escape(&case.name)
            ));
            if let Some(first) = case.failures.first() {
                let text: Vec<_> = case
                    .failures
                    .iter()
                    .chain(&case.details)
                    .map(|it| escape(it))
                    .collect();
                lines.push(format!(
                    r#"      <failure message="{}">{}</failure>"#,
                    escape(first),
                    text.join("\n")
                ));
            }
            lines.push("    </testcase>".to_owned());
        }
        lines.push("  </testsuite>".to_owned());
    }
    lines.push("</testsuites>\n".to_owned());
    lines.join("\n")
}

fn escape(text: &str) -> String {
    // XML cannot represent control characters or these two noncharacters.
    let text = sanitize_text(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}
