//! The settings that `up` keeps in the storage, and their return after a restore.
//!
//! Any configuration file can contain a secret, for example in a URL or a command, so only an encrypted storage gets
//! the files' content. Keys and users' tokens are never saved, and broker passwords only in encrypted form.
//!
//! * `saver`: saves them whenever they change
//! * [`last_generation`]: where they were saved

pub mod last_generation;
pub(super) mod saver;

use std::{
    collections::BTreeMap,
    path::{Component, Path, PathBuf},
};

use anyhow::Context as _;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use client::{
    failure::Failure,
    secrets::{write_private, write_private_json},
};
use contracts::ids::WorkspaceId;
use edge::config::names::IDENTITY_PROVIDERS_FILE;
use ops::backup::passwords::SavedPasswords;
use project::loaded::lock_path;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use terminal::screen::shell_quote;

use super::{
    bridges,
    directory::{CONNECTIONS, Directory, PROJECT, Settings, make_private},
    drafter,
    joined::Joined,
    project::relocation::Original,
    setup::{check_destinations, check_slack_file},
    store_key::KeyRecord,
};

/// The subdirectories in which `up` itself writes configuration.
const GENERATED: [&str; 2] = [CONNECTIONS, PROJECT];

/// The subdirectory for the files that are missing from their original path. A restore writes nowhere else.
const RESTORED: &str = "restored";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedSettings {
    /// The original data directory.
    directory: PathBuf,
    settings: Settings,
    addresses: Value,
    /// The options that `up` does not remember, as typed in a shell.
    options: Vec<String>,
    project: Option<PathBuf>,
    identity_providers: Option<PathBuf>,
    /// The configuration files, with their content in base64 if it is saved.
    files: BTreeMap<PathBuf, Option<String>>,
    #[serde(default)]
    pub passwords: Option<SavedPasswords>,
}

struct Restoration<'a> {
    saved: &'a SavedSettings,
    directory: &'a Directory,
    /// The data directory's path once the restore is complete.
    destination: PathBuf,
    notes: Vec<String>,
}

impl SavedSettings {
    pub fn parse(bytes: &[u8]) -> Result<Self, Failure> {
        Ok(serde_json::from_slice(bytes).context("cannot read the settings in the storage")?)
    }

    pub fn workspace(&self) -> &WorkspaceId {
        &self.settings.workspace
    }

    pub fn joined(&self) -> Option<&Joined> {
        self.settings.joined.as_ref()
    }

    /// Applies the settings to a directory that will be moved to `destination`. Returns what is left to the operator.
    pub fn restore(
        &self,
        directory: &Directory,
        destination: &Path,
    ) -> Result<Vec<String>, Failure> {
        let destination = destination
            .canonicalize()
            .with_context(|| format!("cannot use `{}`", destination.display()))?;
        let mut restoration = Restoration {
            saved: self,
            directory,
            destination,
            notes: Vec::new(),
        };
        restoration.settings()?;
        restoration.generated_files()?;
        restoration.project()?;
        restoration.identity_providers()?;
        write_private_json(&directory.addresses(), &self.addresses)
            .context("cannot write the addresses")?;
        let mut notes = restoration.notes;
        if !self.options.is_empty() {
            notes.push(format!(
                "pass these options to `up` again: {}",
                self.options.join(" ")
            ));
        }
        Ok(notes)
    }

    fn content(&self, file: &Path) -> Option<Vec<u8>> {
        STANDARD.decode(self.files.get(file)?.as_ref()?).ok()
    }
}

impl Restoration<'_> {
    fn settings(&mut self) -> Result<(), Failure> {
        let saved = &self.saved.settings;
        let mut settings = saved.clone();
        settings.notices = self.option("--notices", saved.notices.as_deref(), |it| {
            check_destinations(Some(it))
        })?;
        settings.slack = self.option("--slack", saved.slack.as_deref(), |it| {
            check_slack_file(Some(it))
        })?;
        settings.drafter = self.option("--drafter", saved.drafter.as_deref(), drafter::load)?;
        settings.bridges.clear();
        for file in &saved.bridges {
            settings
                .bridges
                .extend(self.option("--bridge", Some(file), bridges::read)?);
        }
        // The restore has chosen these.
        let restored = Settings::read(self.directory.root())?;
        settings.workspace = restored.workspace;
        settings.streams = restored.streams;
        settings.joined = restored.joined;
        let is_encrypted = KeyRecord::of(self.directory.root())?.is_some();
        Ok(settings.save_format(self.directory, is_encrypted)?)
    }

    /// Returns the file for an option. Disables an option whose file is unusable, so that `up` starts.
    fn option<T>(
        &mut self,
        name: &str,
        file: Option<&Path>,
        check: impl Fn(&Path) -> Result<T, Failure>,
    ) -> Result<Option<PathBuf>, Failure> {
        let Some(file) = file else {
            return Ok(None);
        };
        let problem = match self.recover(file)? {
            None => format!("`{}` is missing", file.display()),
            Some(found) => match check(&self.directory.root().join(&found)) {
                Ok(_) => return Ok(Some(self.destination.join(found))),
                Err(failure) => failure.chain().lines().next().unwrap_or_default().replace(
                    &*self.directory.root().to_string_lossy(),
                    &self.destination.to_string_lossy(),
                ),
            },
        };
        self.notes.push(format!(
            "`{name}` is off until you pass it to `up` again: {problem}"
        ));
        Ok(None)
    }

    fn project(&mut self) -> Result<(), Failure> {
        let Some(file) = &self.saved.project else {
            return Ok(());
        };
        let found = self.recover(file)?;
        let copy = found.as_ref().filter(|it| *it != file);
        let original = Original {
            root: file.parent().unwrap_or(file).to_owned(),
            file: copy.map(|it| self.destination.join(it)),
        };
        original.save(self.directory)?;
        if found.is_none() {
            self.notes.push(format!(
                "the project file `{}` is missing: put it back",
                file.display()
            ));
        }
        self.recover(&lock_path(file)).map(drop)
    }

    fn identity_providers(&mut self) -> Result<(), Failure> {
        let Some(file) = &self.saved.identity_providers else {
            return Ok(());
        };
        let note = match self.recover(file)? {
            Some(found) => format!(
                "start `up` with {IDENTITY_PROVIDERS_FILE}={}",
                shell_quote(&self.destination.join(found).to_string_lossy())
            ),
            None => format!(
                "the identity providers file `{}` is missing: put it back, and set {IDENTITY_PROVIDERS_FILE}",
                file.display()
            ),
        };
        self.notes.push(note);
        Ok(())
    }

    /// Returns the original path if the file exists, or else that of its saved copy, relative to the data directory.
    fn recover(&mut self, file: &Path) -> Result<Option<PathBuf>, Failure> {
        if file.exists() {
            return Ok(Some(file.to_owned()));
        }
        let Some(content) = self.saved.content(file) else {
            return Ok(None);
        };
        let mut copy = PathBuf::from(RESTORED);
        copy.extend(
            file.components()
                .filter(|it| matches!(it, Component::Normal(_))),
        );
        self.write(&copy, &content)?;
        self.notes.push(format!(
            "`{}` was restored as `{}`, without any files that it refers to",
            file.display(),
            self.destination.join(&copy).display()
        ));
        Ok(Some(copy))
    }

    fn generated_files(&mut self) -> Result<(), Failure> {
        let saved = self.saved;
        for folder in GENERATED {
            let original = saved.directory.join(folder);
            let mut is_complete = true;
            for file in saved
                .files
                .keys()
                .filter(|it| it.parent() == Some(&original))
            {
                let content = saved.content(file);
                let Some((name, mut content)) = file.file_name().zip(content) else {
                    is_complete = false;
                    continue;
                };
                if file.extension().is_some_and(|it| it == "json")
                    && let Ok(mut document) = serde_json::from_slice(&content)
                {
                    move_paths(&mut document, &original, &self.destination.join(folder));
                    content = document.to_string().into_bytes();
                }
                self.write(&Path::new(folder).join(name), &content)?;
            }
            // `up` generates the project's files again.
            if !is_complete && folder == CONNECTIONS {
                let text = "the tools that were connected in the console are missing: disable their skills, and connect them again";
                self.notes.push(text.to_owned());
            }
        }
        Ok(())
    }

    fn write(&self, relative: &Path, content: &[u8]) -> Result<(), Failure> {
        let file = self.directory.root().join(relative);
        make_private(&file.with_file_name(""))?;
        Ok(write_private(&file, content)
            .with_context(|| format!("cannot write `{}`", file.display()))?)
    }
}

/// A connection refers to its credential by an absolute path.
fn move_paths(value: &mut Value, from: &Path, to: &Path) {
    match value {
        Value::String(text) => {
            if let Ok(rest) = Path::new(text).strip_prefix(from) {
                *text = to.join(rest).display().to_string();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|it| move_paths(it, from, to)),
        Value::Object(fields) => fields.values_mut().for_each(|it| move_paths(it, from, to)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
