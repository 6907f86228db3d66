//! Output formatting: text and tables, or JSON. Colors are used only on terminals.
//!
//! Tables do not use `tabwriter` or `comfy-table`, which would replace only the padding: cells would still have to be
//! escaped, truncated and colored here.

use std::{
    io::{self, IsTerminal as _, Write as _},
    sync::OnceLock,
};

use anstyle::{AnsiColor, Style};
use client::failure::Failure;
pub use contracts::wording::{count, sanitize_text};
use contracts::{canonical::decimal, truncate};
use serde::Serialize;
use serde_json::json;

/// The output format of a command.
#[derive(Debug, Clone, Copy)]
pub struct Screen {
    json: bool,
    color: bool,
    notes_to_stderr: bool,
    details: Details,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Details {
    Shown,
    Hidden,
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
            details: Details::Shown,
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

    /// Returns a screen whose text omits [details](Self::detail), if `is_brief` is set.
    #[must_use]
    pub fn briefly(self, is_brief: bool) -> Self {
        let details = if is_brief && !self.json {
            Details::Hidden
        } else {
            Details::Shown
        };
        Self { details, ..self }
    }

    pub fn is_json(self) -> bool {
        self.json
    }

    /// Prints a result, either as JSON or as the text returned by `render`.
    pub fn print_result<T: Serialize>(self, value: &T, render: impl FnOnce() -> String) {
        if self.json {
            self.print_json_page(value);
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
            let label = self.bold(&format!("{topic:<11}"));
            format!("{label} {}", sanitize_text(text))
        };
        if self.notes_to_stderr {
            let _ = writeln!(io::stderr().lock(), "{line}");
        } else {
            print_line(&line);
        }
    }

    /// Prints a progress message about internals, which needs no action.
    pub fn detail(self, topic: &str, text: &str) {
        if self.details == Details::Shown {
            self.note(topic, text);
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
        // Indent every line but the first, so that none of them looks like a separate message.
        let lines: Vec<String> = failure.chain().lines().map(sanitize_text).collect();
        eprintln!("{} {}", self.alert("error:"), lines.join("\n  "));
        if let Failure::Rejected(rejection) = failure {
            eprint!("{}", with_command_names(rejection.describe()));
        }
    }

    pub fn bold(self, text: &str) -> String {
        self.styled(Style::new().bold(), text)
    }

    pub fn faint(self, text: &str) -> String {
        self.styled(Style::new().dimmed(), text)
    }

    pub fn success(self, text: &str) -> String {
        self.styled(AnsiColor::Green.on_default(), text)
    }

    pub fn waiting(self, text: &str) -> String {
        self.styled(AnsiColor::Yellow.on_default(), text)
    }

    pub fn alert(self, text: &str) -> String {
        self.styled(AnsiColor::Red.on_default(), text)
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

    /// Formats an item of a list, wrapped to `COLUMNS`.
    pub fn item(self, name: &str, text: &str) -> String {
        let lines = wrap_text(&sanitize_text(&format!("{name}: {text}")), COLUMNS - 4);
        format!("  {}", lines.join("\n    ")).replacen(name, &self.bold(name), 1)
    }

    /// Formats a table, sizing each column to its contents.
    pub fn table(self, headings: &[&str], rows: &[Vec<String>]) -> String {
        let clean = |cell: &String| truncate_text(&sanitize_text(cell), CELL_CHARS_MAX);
        let rows = rows.iter().map(|row| row.iter().map(clean).collect());
        let rows: Vec<Vec<String>> = rows.collect();
        let mut widths: Vec<usize> = headings.iter().map(|heading| heading.len()).collect();
        for row in &rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell.chars().count().max(*width);
            }
        }
        let pad = |cell: &str, width: usize| format!("{cell:width$}");
        let heading = headings.iter().zip(&widths);
        let heading: Vec<String> = heading.map(|(cell, width)| pad(cell, *width)).collect();
        let mut lines = vec![self.faint(heading.join("  ").trim_end())];
        for row in &rows {
            let cells = row.iter().zip(&widths);
            let cells = cells.map(|(cell, width)| self.state(&pad(cell, *width)));
            lines.push(cells.collect::<Vec<_>>().join("  ").trim_end().to_owned());
        }
        lines.join("\n")
    }

    fn styled(self, style: Style, text: &str) -> String {
        if self.color {
            format!("{style}{text}{style:#}")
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

/// Replaces the API operations that an error's advice mentions with the equivalent commands.
fn with_command_names(text: String) -> String {
    let operations = [
        "execution.get",
        "hold.list",
        "incident.list",
        "policy.list",
        "schedule.list",
    ];
    operations.iter().fold(text, |text, name| {
        text.replace(
            &format!("`{name}`"),
            &format!("`controlplane {}`", name.replace('.', " ")),
        )
    })
}

/// Wraps text into lines of at most `width` characters. Breaks between words, or within a word that exceeds the
/// width.
fn wrap_text(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line: Vec<char> = Vec::new();
    for word in text.split(' ') {
        if !line.is_empty() && line.len() + 1 + word.chars().count() > width {
            lines.push(line.drain(..).collect());
        } else if !line.is_empty() {
            line.push(' ');
        }
        line.extend(word.chars());
        while line.len() > width {
            lines.push(line.drain(..width).collect());
        }
    }
    lines.push(line.into_iter().collect());
    lines
}

pub fn truncate_text(text: &str, chars_max: usize) -> String {
    if text.chars().count() <= chars_max {
        return text.to_owned();
    }
    // The ellipsis counts toward the limit.
    truncate::with_ellipsis(text, chars_max.saturating_sub(1))
}
