//! The demo files, embedded in the binary so that the demo runs anywhere.

use std::{fs, io, path::Path};

macro_rules! embed {
    ($($name:literal),+ $(,)?) => {
        [$(($name, include_str!(concat!("../../../../../deploy/demo/", $name)))),+]
    };
}

/// Paths relative to `deploy/demo` and the contents of those files.
const FILES: [(&str, &str); 15] = embed![
    "demo.json",
    "intents/1-order-status.json",
    "intents/2-refund.json",
    "intents/3-delete-account.json",
    "intents/4-injection.json",
    "intents/5-faulty-plan.json",
    "intents/6-replacements.json",
    "intents/7-summary.json",
    "intents/8-redirected-summary.json",
    "requirements.txt",
    "skills/support.accounts.json",
    "skills/support.mail.json",
    "skills/support.orders.json",
    "skills/support.refunds.json",
    "worker.py",
];

/// Writes the files to a directory, overwriting those of any other version.
pub fn extract(directory: &Path) -> io::Result<()> {
    for (name, text) in FILES {
        let file = directory.join(name);
        if let Some(parent) = file.parent() {
            fs::create_dir_all(parent)?;
        }
        fs::write(file, text)?;
    }
    Ok(())
}
