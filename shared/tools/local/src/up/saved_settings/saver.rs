//! Saves the settings in the storage at the start, and whenever one of their files changes.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use auth::watched::Stamp;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use client::{failure::Failure, secrets::read_json};
use edge::config::names::IDENTITY_PROVIDERS_FILE;
use journal::{generation::Generation, jetstream::ConnectOptions};
use ops::{backup::passwords::SavedPasswords, storage::failure, users::Passwords};
use project::{FILE_NAME, loaded::lock_path};
use terminal::screen::{Screen, shell_quote};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{GENERATED, SavedSettings, last_generation};
use crate::up::{
    Args, directory::Settings, project::absolute, setup::LocalSetup, storage::binding,
};

/// How often the files' timestamps are compared. Events reach the storage at the same interval.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);

/// How long a shutdown waits for the last change to be saved.
const LAST_SAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings are one file in the storage, and are held in memory. A restore reports a larger file as missing.
const FILE_BYTES_MAX: u64 = 16 << 20;

type Stamps = BTreeMap<PathBuf, Stamp>;

pub struct Saver {
    root: PathBuf,
    addresses: PathBuf,
    project: PathBuf,
    identity_providers: Option<PathBuf>,
    /// The files that the settings specify.
    named: Vec<PathBuf>,
    options: Vec<String>,
    passwords: Passwords,
    reader: ConnectOptions,
    screen: Screen,
    /// The files as they were when they were last saved.
    saved: Option<Stamps>,
    saved_passwords: Stamps,
}

impl Saver {
    pub fn new(setup: &LocalSetup<'_>, reader: ConnectOptions) -> Self {
        let settings = &setup.settings;
        let optional = [&settings.notices, &settings.slack, &settings.drafter];
        #[expect(
            clippy::disallowed_methods,
            reason = "the services inherit this setting"
        )]
        let providers = std::env::var_os(IDENTITY_PROVIDERS_FILE).filter(|it| !it.is_empty());
        Self {
            identity_providers: providers.map(|it| absolute(Path::new(&it))),
            root: setup.directory.root().to_owned(),
            addresses: setup.directory.addresses(),
            project: absolute(
                setup
                    .args
                    .project
                    .as_deref()
                    .unwrap_or(Path::new(FILE_NAME)),
            ),
            named: optional
                .into_iter()
                .flatten()
                .chain(&settings.bridges)
                .cloned()
                .collect(),
            options: unremembered_options(setup.args),
            reader,
            screen: setup.screen,
            saved: None,
            passwords: Passwords(setup.directory.secrets()),
            saved_passwords: Stamps::new(),
        }
    }

    pub async fn run(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(Box::pin(self.follow())).await;
        // If this fails, the next start saves them.
        let _ = timeout(LAST_SAVE_TIMEOUT, Box::pin(self.save_changes())).await;
    }

    async fn follow(&mut self) {
        let mut has_warned = false;
        loop {
            let saved = self.save_changes().await;
            if !has_warned && let Err(failure) = &saved {
                let text = format!("the settings are not backed up yet: {}", failure.chain());
                self.screen.note("warning", &text);
            }
            if has_warned && saved.is_ok() {
                self.screen.note("storage", "the settings are backed up");
            }
            has_warned = saved.is_err();
            sleep(SCAN_INTERVAL).await;
        }
    }

    async fn save_changes(&mut self) -> Result<(), Failure> {
        let stamps = self.scan();
        let passwords = stamp_all(SavedPasswords::files(&self.passwords));
        // A file that has disappeared is not a change, because its saved copy may be the only one.
        let is_current =
            |saved: &Stamps| stamps.iter().all(|(file, it)| saved.get(file) == Some(it));
        if self.saved.as_ref().is_some_and(is_current) && passwords == self.saved_passwords {
            return Ok(());
        }
        let current = binding(&self.reader)
            .await?
            .context("the log has no storage")?;
        last_generation::save(&self.root, &current)?;
        let settings = self.collect(&stamps, current.settings.key_file.is_some())?;
        let bytes = serde_json::to_vec(&settings).map_err(anyhow::Error::new)?;
        let generation = Generation::open(current).await.map_err(failure)?;
        generation
            .save_settings(&bytes.into())
            .await
            .map_err(failure)?;
        self.saved = Some(stamps);
        self.saved_passwords = passwords;
        Ok(())
    }

    fn scan(&self) -> Stamps {
        let mut files = self.named.clone();
        files.extend(self.identity_providers.clone());
        files.extend([self.project.clone(), lock_path(&self.project)]);
        for folder in GENERATED {
            let entries = fs::read_dir(self.root.join(folder)).into_iter().flatten();
            files.extend(entries.flatten().map(|it| it.path()));
        }
        stamp_all(files)
    }

    fn collect(&self, stamps: &Stamps, is_encrypted: bool) -> anyhow::Result<SavedSettings> {
        let mut files = BTreeMap::new();
        for file in stamps.keys() {
            let is_saved = is_encrypted
                && file
                    .metadata()
                    .is_ok_and(|it| it.is_file() && it.len() <= FILE_BYTES_MAX);
            let content = is_saved.then(|| fs::read(file)).transpose();
            let content = content.with_context(|| format!("cannot read `{}`", file.display()))?;
            files.insert(file.clone(), content.map(|it| STANDARD.encode(it)));
        }
        Ok(SavedSettings {
            directory: self.root.clone(),
            settings: Settings::read(&self.root)?,
            addresses: read_json(&self.addresses)?.unwrap_or_default(),
            options: self.options.clone(),
            identity_providers: self.identity_providers.clone(),
            project: Some(self.project.clone()).filter(|it| stamps.contains_key(it)),
            files,
            passwords: SavedPasswords::collect(&self.passwords, is_encrypted),
        })
    }
}

fn stamp_all(files: Vec<PathBuf>) -> Stamps {
    files
        .into_iter()
        .filter_map(|file| Stamp::of(&file).map(|it| (file, it)))
        .collect()
}

fn unremembered_options(args: &Args) -> Vec<String> {
    let path = |file: &PathBuf| absolute(file).display().to_string();
    let public = args.listen.filter(|it| !it.ip().is_loopback());
    let values = [
        ("--project", args.project.as_ref().map(path)),
        ("--listen", public.map(|it| it.to_string())),
        ("--tls-cert", args.encryption.tls_cert.as_ref().map(path)),
        ("--tls-key", args.encryption.tls_key.as_ref().map(path)),
        ("--tls-ca", args.tls_ca.as_ref().map(path)),
        ("--plaintext", args.encryption.plaintext.clone()),
        ("--console-url", args.console_url.clone()),
    ];
    let mut options = Vec::new();
    for (name, value) in values {
        options.extend(value.map(|it| format!("{name} {}", shell_quote(&it))));
    }
    if args.allow_private_tools {
        options.push("--allow-private-tools".to_owned());
    }
    options
}
