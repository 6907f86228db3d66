//! Records the version that exported files are based on, so that submitting them cannot undo a later change.
//!
//! The record describes one working copy, so its directory tells Git to ignore it. In a clone, it would be outdated
//! after the first activation.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::{canonical::Digest, problem::Code};
use terminal::screen::Screen;

const DIRECTORY: &str = ".based-on";
const ORIGINAL: &str = "original";

/// Returns the recorded version of an exported file or directory.
pub fn read(export: &Path) -> Result<Option<Digest>, Failure> {
    let file = record_of(export);
    let text = match fs::read_to_string(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text.with_context(|| format!("cannot read `{}`", file.display()))?,
    };
    text.trim().parse().map(Some).map_err(|error| {
        Failure::Usage(format!(
            "`{}`: {error}; specify the version with `--based-on`",
            file.display()
        ))
    })
}

/// Records the version of an export. Without a version, removes the record of an earlier export.
pub fn write(export: &Path, version: Option<Digest>) -> Result<(), Failure> {
    let file = record_of(export);
    let written = match version {
        Some(version) => fs::create_dir_all(file.with_file_name(""))
            .and_then(|()| fs::write(file.with_file_name(".gitignore"), "*\n"))
            .and_then(|()| fs::write(&file, format!("{version}\n"))),
        None if file.exists() => fs::remove_file(&file),
        None => Ok(()),
    };
    Ok(written.with_context(|| format!("cannot write `{}`", file.display()))?)
}

/// Records the content with which a directory was exported.
pub fn write_original(directory: &Path, content: Digest) -> Result<(), Failure> {
    let records = directory.join(DIRECTORY);
    let written = fs::create_dir_all(&records)
        .and_then(|()| fs::write(records.join(ORIGINAL), content.to_string()));
    Ok(written.with_context(|| format!("cannot write to `{}`", records.display()))?)
}

/// Returns whether a directory still has the content with which it was exported.
pub fn is_original(directory: &Path, content: Digest) -> bool {
    fs::read_to_string(directory.join(DIRECTORY).join(ORIGINAL))
        .is_ok_and(|it| it == content.to_string())
}

/// Records that an export has become the current version. Files that were not exported get no record.
pub fn advance(screen: Screen, export: &Path, version: Digest) {
    if record_of(export).exists()
        && let Err(failure) = write(export, Some(version))
    {
        let warning = format!(
            "{}: next time, specify `--based-on {version}`",
            failure.chain()
        );
        screen.with_notes_to_stderr().note("warning", &warning);
    }
}

/// Adds the commands that resolve a conflict to its error. `export` is the command that writes the current version.
pub fn explain_conflict(mut failure: Failure, export: &str) -> Failure {
    if failure.has_code(Code::VersionConflict)
        && let Failure::Rejected(rejection) = &mut failure
    {
        rejection.detail = format!(
            "{}; export it with `{export}`, or overwrite it by passing its version to `--based-on`",
            rejection.detail
        );
    }
    failure
}

fn record_of(export: &Path) -> PathBuf {
    if export.is_dir() {
        return export.join(DIRECTORY).join("version");
    }
    let mut name = export.file_name().unwrap_or_default().to_owned();
    name.push(".version");
    export.with_file_name(DIRECTORY).join(name)
}
