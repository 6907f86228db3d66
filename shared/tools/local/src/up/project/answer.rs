//! Reads an answer from the terminal, without blocking the supervision of the children.

use std::{
    future::pending,
    io::{self, IsTerminal as _},
};

use tokio::io::{Interest, unix::AsyncFd};

/// Returns whether reading from the terminal is possible. A background job would be stopped for trying.
#[expect(
    unsafe_code,
    reason = "the standard library does not expose process groups"
)]
pub fn is_possible() -> bool {
    // SAFETY: both functions only read the state of this process.
    io::stdin().is_terminal() && unsafe { libc::tcgetpgrp(libc::STDIN_FILENO) == libc::getpgrp() }
}

/// Discards what was typed before the question, which must not answer it.
#[expect(unsafe_code, reason = "the standard library cannot flush a terminal")]
pub fn discard_typed() {
    if is_possible() {
        // SAFETY: the function accesses no memory of this process.
        unsafe { libc::tcflush(libc::STDIN_FILENO, libc::TCIFLUSH) };
    }
}

#[expect(unsafe_code, reason = "the registration of a descriptor is unsafe")]
fn register() -> Option<AsyncFd<io::Stdin>> {
    // SAFETY: this process never closes or replaces its standard input.
    unsafe { AsyncFd::register_with_interest(io::stdin(), Interest::READABLE) }.ok()
}

/// Waits for a yes or a no. Cancel-safe.
pub async fn read() -> bool {
    loop {
        match read_line().await.trim().to_lowercase().as_str() {
            "y" | "yes" => return true,
            "n" | "no" => return false,
            _ => {}
        }
    }
}

/// Never finishes without a terminal. Cancel-safe.
pub async fn read_line() -> String {
    let input = is_possible().then(register);
    while let Some(Some(input)) = &input
        && let Ok(mut readiness) = input.readable().await
    {
        readiness.clear_ready();
        if !is_possible() {
            continue;
        }
        // A terminal becomes readable only when a whole line is available.
        let mut line = String::new();
        if !matches!(io::stdin().read_line(&mut line), Ok(1..)) {
            break;
        }
        return line;
    }
    pending().await
}
