//! `bridge project --channels`: runs a project's channels on one host, with the tokens that `apply` has written.

use std::net::SocketAddr;

use anyhow::Context as _;
use channels::{Cursors, Endpoint};
use client::failure::Failure;
use edge::http::server::{self, ConnectionLimits};
use gateway::channel_route;
use local::applied_channels::{AppliedChannels, Settings, Tokens};
use project::{PRIVATE_DIRECTORY, loaded::Project};
use terminal::{session::GlobalArgs, stop::Stop};
use tokio::net::TcpListener;
use worker::Worker;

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
    Tokens::Files.of(&name, project, &context)?;
    let stop = Stop::on_signals()?.graceful_token();
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let settings = Settings {
        file: project.source.path.clone(),
        context,
        url: format!("http://{}", listener.local_addr().unwrap_or(address)),
        tokens: Tokens::Files,
        cursors: Cursors::Directory(project.root.join(PRIVATE_DIRECTORY)),
    };
    let endpoint = Endpoint::default();
    let routes = channel_route::to(&endpoint);
    let mut channels = AppliedChannels::new(settings, endpoint, worker, global.screen());
    tokio::select! {
        () = server::serve(listener, None, routes, stop, ConnectionLimits::default()) => {}
        never = Box::pin(channels.follow()) => match never {},
    }
    channels.stop().await;
    Ok(())
}
