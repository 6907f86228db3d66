//! Runs a project's channels for a shared control plane, and follows `apply`.
//!
//! Only the applied version runs, because another one may link a sender who has been removed. Its secrets and addresses
//! come from this host's copy of the project.

use std::{
    collections::BTreeSet, convert::Infallible, mem, path::PathBuf, sync::Arc, time::Duration,
};

use auth::principals::channels::ChannelPass;
use channels::{Channel, Cursors, Endpoint, Running, Voters, settings};
use client::{
    api::Api,
    context::Context,
    failure::Failure,
    feed::Feed,
    retry::{Backoff, RetryLimits},
};
use contracts::{
    bundle::Bundle,
    event::EventName,
    ids::ChannelName,
    operations::policy::{GetInput, GetOutput},
    position::Positions,
    registry::OperationName,
};
use gateway::session_key::SessionKey;
use host::clock::{Ambient as _, System};
use project::{PRIVATE_DIRECTORY, loaded::Project};
use terminal::screen::Screen;
use tokio::{task::spawn_blocking, time::sleep};
use worker::Worker;

use crate::up::project::watch::Watch;

const TOKEN_LIFETIME_MS: u64 = 24 * 60 * 60 * 1000;

/// The channels restart with new tokens long before those expire.
const TOKEN_RENEWAL: Duration = Duration::from_millis(TOKEN_LIFETIME_MS / 2);

pub struct Settings {
    pub file: PathBuf,
    pub context: Context,
    /// The origin at which providers reach the channels.
    pub url: String,
    pub tokens: Tokens,
    pub cursors: Cursors,
}

/// The source of the channels' tokens.
pub enum Tokens {
    /// The files that `apply` has written.
    Files,
    SessionKey(Arc<SessionKey>),
}

pub struct AppliedChannels {
    settings: Settings,
    endpoint: Endpoint,
    worker: Worker,
    screen: Screen,
    watch: Watch,
    /// The last version of this host's copy that was the applied one.
    matching: Option<Project>,
    running: Running,
    /// The position of the last activation that was seen.
    position: Option<Positions>,
    /// Why the channels are paused, as it was last reported.
    problem: Option<String>,
}

impl Tokens {
    pub fn of(
        &self,
        name: &ChannelName,
        project: &Project,
        context: &Context,
    ) -> Result<String, Failure> {
        match self {
            Self::Files => outbound::secret::read(&token_file(project, name)).map_err(|error| {
                Failure::Usage(format!("{error}: copy it from the host that ran `apply`"))
            }),
            Self::SessionKey(key) => Ok(key.channel_token(&ChannelPass {
                workspace: context.workspace.clone(),
                principal: settings::principal(name),
                expires_at: System.now().plus_ms(TOKEN_LIFETIME_MS),
            })),
        }
    }
}

impl AppliedChannels {
    pub fn new(settings: Settings, endpoint: Endpoint, worker: Worker, screen: Screen) -> Self {
        Self {
            watch: Watch::new(&settings.file),
            settings,
            endpoint,
            worker,
            screen,
            matching: None,
            running: Running::default(),
            position: None,
            problem: None,
        }
    }

    /// Restarts the channels whenever a policy is activated, or one of their files changes.
    pub async fn follow(&mut self) -> Infallible {
        let mut backoff = Backoff::default();
        loop {
            match Box::pin(self.run_until_change()).await {
                Ok(()) => backoff = Backoff::default(),
                Err(failure) => {
                    self.pause(&failure).await;
                    backoff.wait().await;
                }
            }
        }
    }

    /// Waits for the replies that are being posted.
    pub async fn stop(&mut self) {
        mem::take(&mut self.running).stop().await;
    }

    async fn run_until_change(&mut self) -> Result<(), Failure> {
        self.watch.mark_seen();
        let copy = self.load().await;
        let Some(api) = self.client(copy.as_ref().ok()).await? else {
            match copy {
                Ok(_) => self.endpoint.clear(),
                Err(failure) => self.pause(&failure).await,
            }
            self.watch.changed().await;
            return Ok(());
        };
        let path = format!("/v1/events?type={}", EventName::PolicyActivated);
        let mut feed = Feed::endless(&api, path, false);
        feed.connect().await?;
        let input = GetInput {
            hash: None,
            at_least: self.position.take(),
        };
        let limits = RetryLimits::IN_PROGRESS;
        let active: GetOutput = api
            .query_with_retries(OperationName::PolicyGet, &input, limits, |_, _| {})
            .await?;
        if let Err(failure) = self.start(copy, &active.bundle).await {
            self.pause(&failure).await;
        }
        tokio::select! {
            activation = feed.next() => {
                activation?;
                self.position = feed.position();
            }
            () = self.watch.changed() => {}
            () = sleep(TOKEN_RENEWAL) => {}
        }
        Ok(())
    }

    async fn load(&mut self) -> Result<Project, Failure> {
        let file = self.settings.file.clone();
        // A large API takes seconds, during which requests must continue.
        let loaded = spawn_blocking(move || Project::load(&file)).await;
        let copy = loaded.map_err(anyhow::Error::new)?;
        let mut paths = Vec::new();
        for project in copy.iter().chain(&self.matching) {
            paths.extend(project.referenced_paths());
            let names = project.file.channels.keys();
            paths.extend(names.map(|it| token_file(project, it)));
        }
        self.watch.set_referenced(paths);
        copy
    }

    /// Returns the client of any channel that the control plane knows, or `None` if this host has no channels.
    async fn client(&mut self, copy: Option<&Project>) -> Result<Option<Api>, Failure> {
        let context = &self.settings.context;
        let mut tried = BTreeSet::new();
        let mut rejection = None;
        for project in copy.into_iter().chain(&self.matching) {
            for name in project.file.channels.keys().filter(|it| tried.insert(*it)) {
                let identify = async || {
                    let token = self.settings.tokens.of(name, project, context)?;
                    Api::token_client(context, &token)?.identify().await
                };
                match RetryLimits::IN_PROGRESS.retry(identify, |_, _| {}).await {
                    Ok(api) => return Ok(Some(api)),
                    Err(failure) if failure.is_transient() => return Err(failure),
                    Err(failure) => rejection = Some(failure),
                }
            }
        }
        self.matching = None;
        self.stop().await;
        match rejection {
            Some(_) if copy.is_some_and(|it| it.file.channels.is_empty()) => Ok(None),
            Some(failure) if failure.status() == Some(401) => Err(Failure::Unsuccessful(format!(
                "the control plane accepts none of them: apply `{}`, and check the workspace and the {}",
                self.settings.file.display(),
                match self.settings.tokens {
                    Tokens::Files => "tokens",
                    Tokens::SessionKey(_) => "session key",
                }
            ))),
            Some(failure) => Err(failure),
            None => Ok(None),
        }
    }

    async fn start(
        &mut self,
        copy: Result<Project, Failure>,
        active: &Bundle,
    ) -> Result<(), Failure> {
        self.stop().await;
        self.matching.take_if(|it| !it.has_channels_of(active));
        match copy {
            Ok(copy) if copy.has_channels_of(active) => self.matching = Some(copy),
            Err(failure) if self.matching.is_none() => return Err(failure),
            Ok(_) | Err(_) => {}
        }
        let Settings {
            file,
            context,
            url,
            tokens,
            cursors,
        } = &self.settings;
        let Some(project) = &self.matching else {
            return Err(Failure::Unsuccessful(format!(
                "`{}` differs from the applied version: update it, or apply it",
                file.display()
            )));
        };
        let mut channels = Vec::new();
        let resolved = project.channels()?;
        let voters = match tokens {
            Tokens::SessionKey(key) => Some(Voters::new(key.shared(), resolved.values())),
            Tokens::Files => None,
        };
        for (name, settings) in resolved {
            let token = tokens.of(&name, project, context)?;
            let channel = Channel::new(name, settings, context, &token, self.screen)?;
            channels.push(channel.with_voters(voters.clone()));
        }
        let endpoint = (&self.endpoint, url.as_str());
        let worker = self.worker.clone();
        self.running = Running::start(channels, endpoint, worker, cursors, self.screen).await;
        self.problem = None;
        Ok(())
    }

    /// Makes senders retry.
    async fn pause(&mut self, failure: &Failure) {
        self.endpoint.suspend();
        self.stop().await;
        let problem = format!("the channels are paused: {}", failure.chain());
        if self.problem.as_ref() != Some(&problem) {
            self.screen.note("warning", &problem);
            self.problem = Some(problem);
        }
    }
}

fn token_file(project: &Project, name: &ChannelName) -> PathBuf {
    let principal = settings::principal(name);
    project
        .root
        .join(format!("{PRIVATE_DIRECTORY}/{principal}.token"))
}
