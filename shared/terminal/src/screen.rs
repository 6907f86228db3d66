//! Output formatting: text and tables, or JSON. Colors are used only on terminals.

use std::{
    io::{self, IsTerminal as _, Write as _},
    sync::OnceLock,
};

use client::failure::Failure;
use contracts::canonical::decimal;
pub use contracts::wording::{count, sanitize_text};
use serde::Serialize;
use serde_json::json;

/// The output format of a command.
#[derive(Debug, Clone, Copy)]
pub struct Screen {
    json: bool,
    color: bool,
    notes_to_stderr: bool,
}

/// The maximum width of a table cell, wide enough for a full digest.
const CELL_CHARS_MAX: usize = 64;

/// The width at which text is wrapped. It is fixed, because every terminal has at least this many columns and the
/// width is unknown when output is piped.
const COLUMNS: usize = 80;

/// The width of the label column.
const LABEL_COLUMNS: usize = 12;

impl Screen {
    pub fn new(json: bool, no_color: bool) -> Self {
        Self {
            json,
            color: !json && !no_color && io::stdout().is_terminal(),
            notes_to_stderr: false,
        }
    }

    /// Returns a screen that sends notes to standard error, leaving standard output for the result.
    #[must_use]
    pub fn with_notes_to_stderr(self) -> Self {
        Self {
            notes_to_stderr: true,
            ..self
        }
    }

    pub fn is_json(self) -> bool {
        self.json
    }

    /// Prints a result, either as JSON or as the text returned by `render`.
    pub fn print_result<T: Serialize>(self, value: &T, render: impl FnOnce() -> String) {
        if self.json {
            print_line(&serde_json::to_string(value).unwrap_or_default());
        } else {
            print_line(render().trim_end_matches('\n'));
        }
    }

    /// Prints one page of results in JSON mode only. Text mode prints a summary at the end instead.
    pub fn print_json_page<T: Serialize>(self, value: &T) {
        if self.json {
            print_line(&serde_json::to_string(value).unwrap_or_default());
        }
    }

    /// Prints a progress message.
    pub fn note(self, topic: &str, text: &str) {
        let line = if self.json {
            json!({ "topic": topic, "text": text }).to_string()
        } else {
            format!(
                "{} {}",
                self.bold(&format!("{topic:<11}")),
                sanitize_text(text)
            )
        };
        if self.notes_to_stderr {
            let _ = writeln!(io::stderr().lock(), "{line}");
        } else {
            print_line(&line);
        }
    }

    /// Prints a line in text mode only.
    pub fn line(self, text: &str) {
        if !self.json {
            print_line(text);
        }
    }

    /// Prints a failure to standard error.
    pub fn failure(self, failure: &Failure) {
        if self.json {
            eprintln!("{}", failure.to_json());
            return;
        }
        eprintln!(
            "{} {}",
            self.alert("error:"),
            indent_continuation(&failure.chain())
        );
        if let Failure::Rejected(rejection) = failure {
            eprint!("{}", rejection.describe());
        }
    }

    pub fn bold(self, text: &str) -> String {
        self.styled("1", text)
    }

    pub fn faint(self, text: &str) -> String {
        self.styled("2", text)
    }

    pub fn success(self, text: &str) -> String {
        self.styled("32", text)
    }

    pub fn waiting(self, text: &str) -> String {
        self.styled("33", text)
    }

    pub fn alert(self, text: &str) -> String {
        self.styled("31", text)
    }

    /// Colors a status according to its meaning.
    pub fn state(self, word: &str) -> String {
        match word.trim_end() {
            "completed" | "autonomous" | "low" | "installed" | "activated" => self.success(word),
            "failed" | "rejected" | "corrupt" | "high" | "refused" => self.alert(word),
            "blocked" | "assist" | "medium" | "paused" | "disabled" => self.waiting(word),
            _ => word.to_owned(),
        }
    }

    /// Formats a label and its text, wrapped to `COLUMNS`.
    pub fn labeled(self, topic: &str, text: &str) -> String {
        let lines = wrap_text(&sanitize_text(text), COLUMNS - LABEL_COLUMNS);
        let below = format!("\n{}", " ".repeat(LABEL_COLUMNS));
        let topic = self.bold(&format!("{topic:<width$}", width = LABEL_COLUMNS - 1));
        format!("{topic} {}", lines.join(&below))
    }

    /// Formats a table, sizing each column to its contents.
    pub fn table(self, headings: &[&str], rows: &[Vec<String>]) -> String {
        let rows: Vec<Vec<String>> = rows
            .iter()
            .map(|row| {
                row.iter()
                    .map(|cell| truncate_text(&sanitize_text(cell), CELL_CHARS_MAX))
                    .collect()
            })
            .collect();
        let width = |column: usize| {
            let cells = rows.iter().filter_map(|row| row.get(column));
            let widest = cells.map(|cell| cell.chars().count()).max().unwrap_or(0);
            widest.max(headings.get(column).map_or(0, |heading| heading.len()))
        };
        let widths: Vec<usize> = (0..headings.len()).map(width).collect();
        let padded = |cell: &str, width: usize| format!("{cell:width$}");
        let heading: Vec<String> = headings
            .iter()
            .zip(&widths)
            .map(|(cell, width)| padded(cell, *width))
            .collect();
        let mut lines = vec![self.faint(heading.join("  ").trim_end())];
        for row in &rows {
            let cells: Vec<String> = row
                .iter()
                .zip(&widths)
                .map(|(cell, width)| self.state(&padded(cell, *width)))
                .collect();
            lines.push(cells.join("  ").trim_end().to_owned());
        }
        lines.join("\n")
    }

    fn styled(self, code: &str, text: &str) -> String {
        if self.color {
            format!("\u{1b}[{code}m{text}\u{1b}[0m")
        } else {
            text.to_owned()
        }
    }
}

/// The first error from writing to standard output.
static STDOUT_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Writes a line to standard output and records the first error.
pub fn print_line(text: &str) {
    if let Err(error) = writeln!(io::stdout().lock(), "{}", decimal::untag(text)) {
        let _ = STDOUT_ERROR.set(error);
    }
}

/// Returns true if standard output is closed or unwritable. A command that only prints can then stop.
pub fn is_closed() -> bool {
    STDOUT_ERROR.get().is_some()
}

/// Returns the error that prevented writing output. Ignores a broken pipe, which only means that the reading
/// process, such as `head`, has exited.
pub fn stdout_error() -> Option<&'static io::Error> {
    let error = STDOUT_ERROR.get()?;
    (error.kind() != io::ErrorKind::BrokenPipe).then_some(error)
}

/// Quotes a string as a single shell word.
pub fn shell_quote(word: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || "_@%+=:,./-".contains(c);
    if !word.is_empty() && word.chars().all(is_bare) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Formats a value as indented JSON.
pub fn pretty_json(value: &serde_json::Value, indent: &str) -> String {
    let text = serde_json::to_string_pretty(value).unwrap_or_default();
    let lines: Vec<String> = text
        .lines()
        .map(|line| format!("{indent}{}", sanitize_text(line)))
        .collect();
    lines.join("\n")
}

/// Formats a value as single-line JSON, with spaces so that it can be wrapped between fields.
pub fn single_line_json(value: &serde_json::Value) -> String {
    let text = serde_json::to_string_pretty(value).unwrap_or_default();
    let text = decimal::untag(&text);
    let lines: Vec<&str> = text.lines().map(str::trim_start).collect();
    lines.join(" ")
}

/// Wraps text into lines of at most `width` characters. Breaks between words, or within a word that exceeds the
/// width.
pub fn wrap_text(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    let mut used = 0;
    for word in text.split(' ') {
        let mut rest: Vec<char> = word.chars().collect();
        if used > 0 && used + 1 + rest.len() > width {
            lines.push(String::new());
            used = 0;
        } else if used > 0 {
            append_word(&mut lines, &[' ']);
            used += 1;
        }
        while rest.len() > width {
            let overflow = rest.split_off(width);
            append_word(&mut lines, &rest);
            lines.push(String::new());
            rest = overflow;
        }
        append_word(&mut lines, &rest);
        used += rest.len();
    }
    lines
}

fn append_word(lines: &mut [String], word: &[char]) {
    if let Some(line) = lines.last_mut() {
        line.extend(word);
    }
}

pub fn truncate_text(text: &str, chars_max: usize) -> String {
    if text.chars().count() <= chars_max {
        return text.to_owned();
    }
    let mut short: String = text.chars().take(chars_max.saturating_sub(1)).collect();
    short.push('…');
    short
}

/// Indents every line but the first, so that none of them looks like a separate message.
fn indent_continuation(text: &str) -> String {
    let lines: Vec<String> = text.lines().map(sanitize_text).collect();
    lines.join("\n  ")
}
