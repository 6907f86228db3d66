//! Runs the project's channels in this process. The data directory has their last confirmed version, without secrets.

use std::{collections::BTreeMap, mem, path::PathBuf};

use anyhow::Context as _;
use channels::{
    Channel, Cursors, Endpoint, Running, Voters,
    settings::{self, Settings},
};
use client::{
    context::Context,
    failure::Failure,
    secrets::{read_json, write_private_json},
};
use contracts::ids::ChannelName;
use gateway::session_key::SessionKey;
use project::{channels::Channels, loaded::Project};
use serde::{Deserialize, Serialize};
use terminal::screen::Screen;

use crate::{
    up::directory::{Directory, PROJECT, make_private},
    worker_login::WorkerLogin,
};

#[derive(Default, Serialize, Deserialize)]
struct Saved {
    root: PathBuf,
    channels: Channels,
}

/// The resolved settings of each channel, and the token of its principal.
type Wanted = BTreeMap<ChannelName, (Settings, String)>;

pub(super) struct LocalChannels<'a> {
    directory: &'a Directory,
    screen: Screen,
    endpoint: Endpoint,
    running: Running,
    started: Option<Wanted>,
}

impl<'a> LocalChannels<'a> {
    pub fn new(directory: &'a Directory, endpoint: Endpoint, screen: Screen) -> Self {
        Self {
            directory,
            screen,
            endpoint,
            running: Running::default(),
            started: None,
        }
    }

    pub fn save(&self, project: &Project) -> Result<(), Failure> {
        if project.file.channels.is_empty() && !self.file().exists() {
            return Ok(());
        }
        let saved = Saved {
            root: project.root.clone(),
            channels: project.file.channels.clone(),
        };
        self.write(&saved)
    }

    /// A sender who was removed from the file loses access before the edit is confirmed.
    pub async fn unlink_removed(&mut self, project: &Project) -> Result<(), Failure> {
        let mut saved: Saved = read_json(&self.file())?.unwrap_or_default();
        let before = saved.channels.clone();
        for (name, channel) in &mut saved.channels {
            let edited = project.file.channels.get(name);
            channel
                .users
                .retain(|id, user| edited.is_some_and(|it| it.users.get(id) == Some(user)));
            channel
                .guest
                .take_if(|guest| edited.is_none_or(|it| it.guest.as_ref() != Some(guest)));
        }
        if saved.channels != before {
            self.write(&saved)?;
            self.start_saved().await;
            self.screen
                .note("channel", "the removed senders are already denied");
        }
        Ok(())
    }

    fn write(&self, saved: &Saved) -> Result<(), Failure> {
        let file = self.file();
        self.directory.create_project()?;
        Ok(write_private_json(&file, saved)
            .with_context(|| format!("cannot write `{}`", file.display()))?)
    }

    /// Restarts the channels if their entries, secrets or tokens have changed.
    pub async fn start_saved(&mut self) {
        if let Err(failure) = Box::pin(self.restart()).await {
            // The earlier version may link a sender who has been removed.
            self.stop().await;
            self.screen.note(
                "warning",
                &format!("the channels are not running: {}", failure.chain()),
            );
        }
    }

    pub async fn stop(&mut self) {
        self.endpoint.suspend();
        self.started = None;
        mem::take(&mut self.running).stop().await;
    }

    async fn restart(&mut self) -> Result<(), Failure> {
        let saved: Saved = read_json(&self.file())?.unwrap_or_default();
        if saved.channels.is_empty() {
            self.stop().await;
            self.endpoint.clear();
            return Ok(());
        }
        let context = Context::read(&self.directory.context())?;
        let resolved = project::channels::resolve(&saved.channels, &saved.root)
            .map_err(|it| Failure::Usage(it.message))?;
        let key = SessionKey::read(&self.directory.session_key())?;
        let voters = Voters::new(key.shared(), resolved.values());
        let mut wanted = Wanted::new();
        for (name, settings) in resolved {
            match context.identities.get(settings::principal(&name).as_str()) {
                Some(identity) => drop(wanted.insert(name, (settings, identity.token.clone()))),
                None => self.screen.note("warning", &format!("the channel `{name}` is not running, because its principal has no token: rename it")),
            }
        }
        if self.started.as_ref() == Some(&wanted) {
            return Ok(());
        }
        let mut channels = Vec::new();
        for (name, (settings, token)) in wanted.clone() {
            let channel = Channel::new(name, settings, &context, &token, self.screen)?;
            channels.push(channel.with_voters(Some(voters.clone())));
        }
        let positions = self.directory.root().join("channels");
        make_private(&positions)?;
        let worker = WorkerLogin::of(&context).connect().await?;
        // The endpoint keeps receiving messages meanwhile.
        mem::take(&mut self.running).stop().await;
        self.running = Running::start(
            channels,
            (&self.endpoint, &context.url),
            worker,
            &Cursors::Directory(positions),
            self.screen,
        )
        .await;
        self.started = Some(wanted);
        Ok(())
    }

    fn file(&self) -> PathBuf {
        self.directory.root().join(PROJECT).join("channels.json")
    }
}
