//! Prints the errors of a bundle, each with its source line and a hint.

use contracts::bundle::{Bundle, BundleFinding};
use offline::diagnostics;
use terminal::screen::{sanitize_text, truncate_text};

const LINE_CHARS_MAX: usize = 200;

/// Returns the reasons why a control plane would reject the bundle.
pub fn find(bundle: &Bundle) -> Vec<BundleFinding> {
    diagnostics::load(bundle).err().unwrap_or_default()
}

pub fn render(bundle: &Bundle, found: &BundleFinding) -> String {
    let (found, source) = diagnostics::locate(bundle, found);
    let mut lines = vec![format!("{}  {}  {}", found.path, found.code, found.message)];
    if let Some((number, line)) = found.line.zip(source) {
        lines.push(format!(
            "  {number} | {}",
            truncate_text(line.trim(), LINE_CHARS_MAX)
        ));
    }
    lines.extend(found.hint.map(|it| format!("  hint: {it}")));
    lines
        .iter()
        .map(|it| sanitize_text(it))
        .collect::<Vec<_>>()
        .join("\n")
}
