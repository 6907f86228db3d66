//! Runs the applied version of a project's channels. Another version may link a sender who has been removed.
//!
//! * `copy`: this host's copy of the channels

mod copy;

use std::{
    collections::BTreeMap,
    mem,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use auth::principals::channels::ChannelPass;
use channels::{Channel, Cursors, Endpoint, Running, Voters, settings};
use client::{context::Context, failure::Failure};
use contracts::{
    ids::ChannelName,
    operations::health::{ChannelProblem, ToolState, ToolStatus},
    runner::AppliedChannel,
};
use gateway::session_key::SessionKey;
use host::clock::{Ambient as _, System};
use project::channels::Channels;
use shared_state::Store;
use terminal::screen::Screen;
use tokio::time::Instant;
use worker::Worker;

use self::copy::{ChannelsCopy, token_file};
use crate::follower::{CHECK_IN_DENIED, Follower};

const TOKEN_LIFETIME_MS: u64 = 24 * 60 * 60 * 1000;

/// The channels restart with new tokens long before those expire.
const TOKEN_RENEWAL: Duration = Duration::from_millis(TOKEN_LIFETIME_MS / 2);

/// How long the channels run without news of what is applied. It covers a restart of the projectors.
const SILENCE_MAX: Duration = Duration::from_secs(30);

pub struct Settings {
    pub file: PathBuf,
    /// Whether other hosts may run the channels as long as the file does not exist.
    pub is_optional: bool,
    /// Where to remember the channels that last matched, so that they start again while the copy has other edits.
    pub state: Option<PathBuf>,
    pub context: Context,
    /// The origin at which providers reach the channels.
    pub url: String,
    pub tokens: Tokens,
    pub cursors: Cursors,
    /// Where replicas count each sender's messages.
    pub rates: Option<Store>,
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
    copy: ChannelsCopy,
    running: Running,
    /// What `running` was started with, and when.
    started: Option<(Inputs, Instant)>,
    /// Why no channel runs.
    obstacle: Option<ToolStatus>,
}

/// The channels restart if this changes.
#[derive(Clone, PartialEq)]
struct Inputs {
    /// With the values of their secrets.
    channels: Channels,
    /// Empty unless the tokens are files.
    tokens: BTreeMap<ChannelName, String>,
}

/// Reads the token that `apply` has written for a channel of the project at `root`.
pub fn read_token(root: &Path, name: &ChannelName) -> Result<String, Failure> {
    outbound::secret::read(&token_file(root, name))
        .map_err(|error| Failure::Usage(format!("{error}: copy it from the host that ran `apply`")))
}

impl AppliedChannels {
    pub async fn new(
        settings: Settings,
        endpoint: Endpoint,
        worker: Worker,
        screen: Screen,
    ) -> Self {
        Self {
            copy: ChannelsCopy::open(settings.file.clone(), settings.state.clone()).await,
            settings,
            endpoint,
            worker,
            screen,
            running: Running::default(),
            started: None,
            obstacle: None,
        }
    }

    /// Waits until one of the project's files has changed. Cancel-safe.
    pub async fn changed(&self) {
        self.copy.changed().await;
    }

    /// Starts, restarts or pauses the channels.
    pub async fn reconcile(&mut self, follower: &Follower) {
        self.copy.refresh().await;
        let result = match &follower.applied {
            _ if self.is_idle() => Box::pin(self.run(&BTreeMap::new())).await,
            _ if follower.is_denied && self.copy.has_channels() => Err(failed(CHECK_IN_DENIED)),
            None => return,
            Some(applied) => {
                let is_outdated = follower
                    .lost_at
                    .is_some_and(|it| it.elapsed() > SILENCE_MAX);
                if is_outdated && !applied.channels.is_empty() {
                    Err(failed(
                        "this host cannot learn which version is applied: check the projectors",
                    ))
                } else {
                    Box::pin(self.run(&applied.channels)).await
                }
            }
        };
        match result {
            Ok(()) => self.obstacle = None,
            Err(obstacle) => self.pause(obstacle).await,
        }
    }

    fn is_idle(&self) -> bool {
        self.settings.is_optional
            && !self.settings.file.exists()
            && self.copy.matched().channels.is_empty()
    }

    /// Returns `None` if this host is not meant to run channels.
    pub fn statuses(
        &self,
        applied: &BTreeMap<ChannelName, AppliedChannel>,
    ) -> Option<BTreeMap<ChannelName, ToolStatus>> {
        let status = |name: &ChannelName, channel: &AppliedChannel| match &self.obstacle {
            Some(obstacle) => obstacle.clone(),
            None if !channel.has_principal => ToolStatus::because(
                ToolState::NotInstalled,
                format!(
                    "`{}` is revoked, or `apply` has not added it yet",
                    settings::principal(name)
                ),
            ),
            None if self.endpoint.check(name.as_str()).is_ok() => ToolStatus {
                reason: (!self.copy.has(name, channel.entry)).then(|| self.copy.difference(name)),
                ..ToolStatus::new(ToolState::Running)
            },
            None => ToolStatus::because(
                ToolState::Starting,
                "it cannot reach the API or the shared state yet: see the gateway's log",
            ),
        };
        let statuses = applied
            .iter()
            .map(|(name, it)| (name.clone(), status(name, it)));
        (!self.is_idle()).then(|| statuses.collect())
    }

    pub fn problems(&self) -> Option<BTreeMap<ChannelName, Vec<ChannelProblem>>> {
        Some(self.endpoint.problems()).filter(|it| !it.is_empty())
    }

    pub fn secret_fingerprints(&self) -> Option<BTreeMap<ChannelName, String>> {
        let Tokens::SessionKey(key) = &self.settings.tokens else {
            return None;
        };
        let fingerprint = |it: &settings::Settings| {
            key.fingerprint(&[&it.secret, &it.token, &it.app_token, &it.verify_token])
        };
        let channels = self.started.as_ref()?.0.channels.iter();
        Some(
            channels
                .map(|(name, it)| (name.clone(), fingerprint(it)))
                .collect(),
        )
    }

    /// Makes senders retry, and waits for the replies that are being posted.
    pub async fn stop(&mut self) {
        self.endpoint.suspend();
        self.started = None;
        mem::take(&mut self.running).stop().await;
    }

    async fn run(
        &mut self,
        applied: &BTreeMap<ChannelName, AppliedChannel>,
    ) -> Result<(), ToolStatus> {
        self.endpoint.expect(applied.keys().cloned().collect());
        let has_unlinked = self.copy.select(applied);
        let inputs = self.inputs(applied)?;
        let is_current =
            |(started, at): &(Inputs, Instant)| *started == inputs && at.elapsed() < TOKEN_RENEWAL;
        if !self.started.as_ref().is_some_and(is_current) {
            self.start(inputs).await.map_err(|it| failed(it.chain()))?;
        }
        if has_unlinked {
            self.screen.note(
                "channel",
                "the removed senders and commands are already denied",
            );
        }
        Ok(())
    }

    /// Any replica may get the call that posts a channel's result, so it runs all channels or none.
    fn inputs(
        &self,
        applied: &BTreeMap<ChannelName, AppliedChannel>,
    ) -> Result<Inputs, ToolStatus> {
        let matched = self.copy.matched();
        let mut wanted = Channels::new();
        let mut tokens = BTreeMap::new();
        for (name, _) in applied.iter().filter(|it| it.1.has_principal) {
            let Some(channel) = matched.channels.get(name) else {
                return Err(ToolStatus::because(
                    ToolState::Differs,
                    self.copy.difference(name),
                ));
            };
            wanted.insert(name.clone(), channel.clone());
            if matches!(self.settings.tokens, Tokens::Files) {
                tokens.insert(
                    name.clone(),
                    read_token(&matched.root, name).map_err(failed)?,
                );
            }
        }
        let resolved = project::channels::resolve(&wanted, &matched.root);
        Ok(Inputs {
            channels: resolved.map_err(|it| failed(it.message))?,
            tokens,
        })
    }

    async fn start(&mut self, inputs: Inputs) -> Result<(), Failure> {
        let Settings {
            context,
            url,
            tokens,
            cursors,
            rates,
            ..
        } = &self.settings;
        let voters = match tokens {
            Tokens::SessionKey(key) => Some(Voters::new(key.shared(), inputs.channels.values())),
            Tokens::Files => None,
        };
        let mut channels = Vec::new();
        for (name, settings) in inputs.channels.clone() {
            let token = match tokens {
                Tokens::Files => inputs.tokens.get(&name).cloned().unwrap_or_default(),
                Tokens::SessionKey(key) => key.channel_token(&ChannelPass {
                    workspace: context.workspace.clone(),
                    principal: settings::principal(&name),
                    expires_at: System.now().plus_ms(TOKEN_LIFETIME_MS),
                }),
            };
            let channel = Channel::new(name, settings, context, &token, self.screen)?;
            channels.push(
                channel
                    .with_voters(voters.clone())
                    .with_rates(rates.clone()),
            );
        }
        // The endpoint keeps receiving messages meanwhile.
        mem::take(&mut self.running).stop().await;
        let endpoint = (&self.endpoint, url.as_str());
        let worker = self.worker.clone();
        self.running = Running::start(channels, endpoint, worker, cursors, self.screen).await;
        self.started = Some((inputs, Instant::now()));
        Ok(())
    }

    async fn pause(&mut self, obstacle: ToolStatus) {
        self.stop().await;
        if self.obstacle.as_ref() != Some(&obstacle) {
            let reason = obstacle.reason.as_deref().unwrap_or_default();
            self.screen
                .note("warning", &format!("the channels are paused: {reason}"));
            self.obstacle = Some(obstacle);
        }
    }
}

fn failed(reason: impl std::fmt::Display) -> ToolStatus {
    ToolStatus::because(ToolState::Failed, reason.to_string())
}
