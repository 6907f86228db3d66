//! Prompts in a terminal.

use std::io::{self, IsTerminal as _, Write as _};

use client::failure::Failure;

use crate::screen::{Screen, print_line};

pub fn is_possible(screen: Screen) -> bool {
    !screen.is_json() && io::stdin().is_terminal() && io::stdout().is_terminal()
}

/// Fails unless the user answers yes. The error reports `otherwise`, and the `action` that `--yes` would allow.
pub fn confirm(
    screen: Screen,
    question: &str,
    otherwise: &str,
    action: &str,
) -> Result<(), Failure> {
    if !is_possible(screen) {
        return Err(Failure::Usage(format!(
            "cannot prompt for confirmation, so {otherwise}: pass `--yes` to {action}"
        )));
    }
    match ask(&format!("{question}? [y/N]")).as_deref() {
        Some("y" | "Y" | "yes") => Ok(()),
        Some(_) | None => Err(Failure::Unsuccessful(otherwise.to_owned())),
    }
}

/// Lists numbered options, and returns the index for the number that the user types.
pub fn choose(question: &str, options: &[String]) -> Option<usize> {
    for (index, option) in options.iter().enumerate() {
        print_line(&format!("{:>2}  {option}", index + 1));
    }
    let number: usize = ask(&format!("{question}? [1-{}]", options.len()))?
        .parse()
        .ok()?;
    number.checked_sub(1)
}

/// Returns `None` if the answer is empty.
pub fn ask(question: &str) -> Option<String> {
    let mut out = io::stdout().lock();
    let mut answer = String::new();
    write!(out, "{question} ")
        .and_then(|()| out.flush())
        .and_then(|()| io::stdin().read_line(&mut answer))
        .ok()?;
    Some(answer.trim().to_owned()).filter(|it| !it.is_empty())
}
