//! Writes a bundle to a directory for editing.

use std::path::Path;

use client::failure::Failure;
use contracts::{bundle::Bundle, canonical::Digest};
pub use project::bundle_directory::read;
use project::bundle_directory::{self, SETTINGS_FILE};
use serde_json::json;
use terminal::{
    screen::{count, shell_quote},
    session::GlobalArgs,
};

/// Writes a bundle, and prints the next steps. `based_on` is the bundle that it is meant to replace.
pub fn write(
    global: &GlobalArgs,
    directory: &Path,
    bundle: &Bundle,
    based_on: Option<Digest>,
) -> Result<(), Failure> {
    bundle_directory::write(directory, bundle)?;
    crate::base_version::write(directory, based_on)?;
    let report =
        json!({ "directory": directory, "policies": bundle.policies.keys().collect::<Vec<_>>() });
    global.screen().print_result(&report, || {
        let command_prefix = global.command_prefix();
        let shown = directory.to_string_lossy();
        let shown = shell_quote(&shown);
        format!(
            "wrote {} and {SETTINGS_FILE} to {}\nedit the files, then preview the effect and activate the \
             bundle:\n  {command_prefix} policy simulate {shown}\n  {command_prefix} policy activate {shown}",
            count(bundle.policies.len() as u64, "file"),
            directory.display(),
        )
    });
    Ok(())
}
