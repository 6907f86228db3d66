//! Opens a link in the user's browser.

use std::process::{Command, Stdio};

const BROWSER: &str = if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};

/// Does nothing without a browser, so print the link too.
pub fn open(link: &str) {
    let mut command = Command::new(BROWSER);
    let command = command
        .arg(link)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    if let Ok(mut browser) = command.spawn() {
        std::thread::spawn(move || browser.wait());
    }
}
