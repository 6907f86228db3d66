//! `bridge project --channels`: runs a project's channels for a shared control plane.
//!
//! Only the applied version runs, because another one may link a sender who has been removed.

use std::{mem, net::SocketAddr, path::PathBuf, pin::pin};

use anyhow::Context as _;
use channels::{Channel, Endpoint, Running};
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
    registry::OperationName,
};
use edge::http::server::{self, ConnectionLimits};
use futures::{StreamExt as _, stream};
use gateway::channel_route;
use local::up::project::watch::Watch;
use project::{PRIVATE_DIRECTORY, loaded::Project};
use terminal::{screen::Screen, session::GlobalArgs, stop::Stop};
use tokio::net::TcpListener;
use worker::Worker;

struct SharedChannels {
    project: Project,
    context: Context,
    screen: Screen,
    worker: Worker,
    endpoint: Endpoint,
    url: String,
    running: Running,
}

pub(super) async fn serve(
    project: &Project,
    address: SocketAddr,
    worker: Worker,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let context = global.context()?;
    let Some(name) = project.channels()?.into_keys().next() else {
        return Err(Failure::Usage(format!(
            "`{}` has no channels",
            project.file_name()
        )));
    };
    let client = Api::token_client(&context, &token(project, &name)?)?;
    let stop = Stop::on_signals()?;
    let screen = global.screen();
    let warn = |failure: &Failure, _| screen.note("warning", &failure.chain());
    let identified = RetryLimits::FOREVER.retry(|| client.clone().identify(), warn);
    let api = stop.run_until_stopped(identified).await?;
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let mut channels = SharedChannels {
        project: project.clone(),
        context,
        screen,
        worker,
        endpoint: Endpoint::default(),
        url: format!("http://{}", listener.local_addr().unwrap_or(address)),
        running: Running::default(),
    };
    let routes = channel_route::to(&channels.endpoint);
    let serving = server::serve(
        listener,
        None,
        routes,
        stop.graceful_token(),
        ConnectionLimits::default(),
    );
    let result = tokio::select! {
        () = serving => Ok(()),
        result = Box::pin(channels.follow(&api)) => result,
    };
    channels.running.stop().await;
    result
}

impl SharedChannels {
    /// Restarts the channels whenever a policy is activated, or one of their files changes.
    async fn follow(&mut self, api: &Api) -> Result<(), Failure> {
        let mut feed = Feed::endless(
            api,
            format!("/v1/events?type={}", EventName::PolicyActivated),
            false,
        );
        let mut backoff = Backoff::default();
        while let Err(failure) = feed.connect().await {
            if !failure.is_transient() {
                return Err(failure);
            }
            backoff.wait().await;
        }
        // The stream keeps an unfinished read alive when a file changes.
        let mut activations = pin!(stream::unfold(feed, async |mut feed| {
            let position = feed.next().await.map(|_| feed.position());
            Some((position, feed))
        }));
        let mut watch = Watch::new(&self.project.source.path);
        let mut input = GetInput {
            hash: None,
            at_least: None,
        };
        loop {
            watch.mark_seen();
            let active: GetOutput = api
                .query_with_retries(
                    OperationName::PolicyGet,
                    &input,
                    RetryLimits::FOREVER,
                    |_, _| {},
                )
                .await?;
            mem::take(&mut self.running).stop().await;
            if let Err(failure) = self.start(&active.bundle, &mut watch).await {
                self.endpoint.suspend();
                self.screen.note(
                    "warning",
                    &format!("the channels are paused: {}", failure.chain()),
                );
            }
            tokio::select! {
                Some(position) = activations.next() => input.at_least = position?,
                () = watch.changed() => {}
            }
        }
    }

    async fn start(&mut self, active: &Bundle, watch: &mut Watch) -> Result<(), Failure> {
        if !self.project.has_channels_of(active) {
            self.project = Project::load(&self.project.source.path)?;
        }
        let project = &self.project;
        let tokens = project
            .file
            .channels
            .keys()
            .map(|it| token_file(project, it));
        watch.set_referenced(tokens.chain(project.referenced_paths()).collect());
        if !project.has_channels_of(active) {
            return Err(Failure::Unsuccessful(format!(
                "`{}` differs from the applied version: update it, or apply it",
                project.file_name()
            )));
        }
        let mut channels = Vec::new();
        for (name, settings) in project.channels()? {
            let token = token(project, &name)?;
            channels.push(Channel::new(
                name,
                settings,
                &self.context,
                &token,
                self.screen,
            )?);
        }
        let directory = project.root.join(PRIVATE_DIRECTORY);
        self.running = Running::start(
            channels,
            (&self.endpoint, &self.url),
            self.worker.clone(),
            &directory,
            self.screen,
        )
        .await;
        Ok(())
    }
}

fn token_file(project: &Project, name: &ChannelName) -> PathBuf {
    let principal = channels::settings::principal(name);
    project
        .root
        .join(format!("{PRIVATE_DIRECTORY}/{principal}.token"))
}

fn token(project: &Project, name: &ChannelName) -> Result<String, Failure> {
    outbound::secret::read(&token_file(project, name))
        .map_err(|error| Failure::Usage(format!("{error}: copy it from the host that ran `apply`")))
}
