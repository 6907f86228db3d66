//! Prompts for confirmation.

use std::io::{self, IsTerminal as _, Write as _};

use client::failure::Failure;

use crate::screen::Screen;

/// Fails unless the user answers yes. The error reports `otherwise`, and the `action` that `--yes` would allow.
pub fn confirm(
    screen: Screen,
    question: &str,
    otherwise: &str,
    action: &str,
) -> Result<(), Failure> {
    if screen.is_json() || !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        return Err(Failure::Usage(format!(
            "cannot prompt for confirmation, so {otherwise}: pass `--yes` to {action}"
        )));
    }
    let mut out = io::stdout().lock();
    let mut answer = String::new();
    let read = write!(out, "{question}? [y/N] ")
        .and_then(|()| out.flush())
        .and_then(|()| io::stdin().read_line(&mut answer));
    match (read, answer.trim()) {
        (Ok(_), "y" | "Y" | "yes") => Ok(()),
        (Ok(_) | Err(_), _) => Err(Failure::Unsuccessful(otherwise.to_owned())),
    }
}
