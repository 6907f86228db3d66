//! This host's copy of the channels: the only source of their secrets, addresses and linked senders.

use std::{collections::BTreeMap, path::PathBuf};

use channels::settings::{self, Settings};
use client::secrets::{read_json, write_private_json};
use contracts::{canonical::Digest, facts::facts_digest, ids::ChannelName, runner::AppliedChannel};
use project::{PRIVATE_DIRECTORY, channels::Channels, loaded::Project};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use crate::up::project::watch::Watch;

pub(super) struct ChannelsCopy {
    file: PathBuf,
    watch: Watch,
    /// Absent if the file is missing or invalid.
    loaded: Option<Project>,
    state: Option<PathBuf>,
    matched: Matched,
}

/// Each channel as it was when it last matched the applied version. Its secrets are not resolved.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Matched {
    pub root: PathBuf,
    pub channels: Channels,
    /// The applied version of each channel that has lost senders since.
    #[serde(default)]
    narrowed: BTreeMap<ChannelName, Digest>,
}

impl ChannelsCopy {
    pub async fn open(file: PathBuf, state: Option<PathBuf>) -> Self {
        let matched = state.as_deref().and_then(|file| {
            read_json(file).unwrap_or_else(|error| {
                tracing::warn!("{error:#}");
                None
            })
        });
        let mut copy = Self {
            watch: Watch::new(&file),
            file,
            loaded: None,
            state,
            matched: matched.unwrap_or_default(),
        };
        copy.load().await;
        copy
    }

    /// Cancel-safe.
    pub async fn changed(&self) {
        self.watch.changed().await;
    }

    pub async fn refresh(&mut self) {
        if self.watch.has_changed() {
            self.load().await;
        }
    }

    async fn load(&mut self) {
        self.watch.mark_seen();
        let file = self.file.clone();
        // A large API takes seconds, during which requests must continue.
        let loaded = spawn_blocking(move || Project::load(&file).ok()).await;
        self.loaded = loaded.ok().flatten();
    }

    /// Follows the applied versions. Returns whether this copy has removed a sender or a command,
    /// which need not wait for `apply`.
    pub fn select(&mut self, applied: &BTreeMap<ChannelName, AppliedChannel>) -> bool {
        let before = self.matched.clone();
        let mut has_unlinked = false;
        self.matched.channels.clear();
        self.matched.narrowed.clear();
        for (name, version) in applied {
            let own = self.loaded.as_ref().map(|it| it.file.channels.get(name));
            if let Some(channel) = own.flatten().filter(|it| facts_digest(it) == version.entry) {
                self.matched.channels.insert(name.clone(), channel.clone());
            } else if let Some(earlier) = before.find(name, version.entry) {
                let channel = own.map_or_else(|| earlier.clone(), |it| narrow(earlier, it));
                has_unlinked |= channel != *earlier;
                if facts_digest(&channel) != version.entry {
                    self.matched.narrowed.insert(name.clone(), version.entry);
                }
                self.matched.channels.insert(name.clone(), channel);
            }
        }
        if let Some(project) = &self.loaded
            && !applied.is_empty()
        {
            self.matched.root.clone_from(&project.root);
        }
        self.watch.set_referenced(self.referenced_paths());
        if let Some(file) = &self.state
            && self.matched != before
            && let Err(error) = write_private_json(file, &self.matched)
        {
            tracing::warn!("cannot write `{}`: {error}", file.display());
        }
        has_unlinked
    }

    pub fn has(&self, name: &ChannelName, version: Digest) -> bool {
        let own = self
            .loaded
            .as_ref()
            .and_then(|it| it.file.channels.get(name));
        own.is_some_and(|it| facts_digest(it) == version)
    }

    pub fn has_channels(&self) -> bool {
        self.loaded
            .as_ref()
            .is_some_and(|it| !it.file.channels.is_empty())
    }

    /// Returns the channels that [`Self::select`] has found.
    pub const fn matched(&self) -> &Matched {
        &self.matched
    }

    /// Explains why a channel was not found.
    pub fn difference(&self, name: &ChannelName) -> String {
        let file = self.file.display();
        match self.loaded {
            Some(_) => format!(
                "`{file}` does not have the applied version of `{name}`: update this host's copy, or apply it"
            ),
            // The error can quote the file, which may contain a secret.
            None => format!(
                "`{file}` is missing or invalid: run `controlplane check --locked` in its directory"
            ),
        }
    }

    fn referenced_paths(&self) -> Vec<PathBuf> {
        let mut paths = self
            .loaded
            .as_ref()
            .map(Project::referenced_paths)
            .unwrap_or_default();
        for (name, channel) in &self.matched.channels {
            paths.extend(channel.secret_files().map(|it| self.matched.root.join(it)));
            paths.push(token_file(&self.matched.root, name));
        }
        paths
    }
}

impl Matched {
    fn find(&self, name: &ChannelName, version: Digest) -> Option<&Settings> {
        let channel = self.channels.get(name)?;
        let own = self.narrowed.get(name).copied();
        (own.unwrap_or_else(|| facts_digest(channel)) == version).then_some(channel)
    }
}

/// Keeps only the senders that `edited` still links in the same way, and suspends the commands that it lacks.
fn narrow(channel: &Settings, edited: Option<&Settings>) -> Settings {
    let mut channel = channel.clone();
    channel
        .users
        .retain(|id, user| edited.is_some_and(|it| it.users.get(id) == Some(user)));
    channel
        .guest
        .take_if(|guest| edited.is_none_or(|it| it.guest.as_ref() != Some(guest)));
    for command in &mut channel.commands {
        let mut remaining = edited.iter().flat_map(|it| &it.commands);
        let same = remaining.find(|it| it.pattern == command.pattern);
        command.is_suspended = same.is_none();
        command.guests &= same.is_none_or(|it| it.guests);
    }
    channel
}

pub(super) fn token_file(root: &std::path::Path, name: &ChannelName) -> PathBuf {
    let principal = settings::principal(name);
    root.join(format!("{PRIVATE_DIRECTORY}/{principal}.token"))
}
