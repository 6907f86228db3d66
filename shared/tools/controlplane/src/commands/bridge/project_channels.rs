//! `bridge project --channels`: runs a project's channels on one host, with the tokens that `apply` has written.

use std::net::SocketAddr;

use anyhow::Context as _;
use channels::{Cursors, Endpoint};
use client::failure::Failure;
use edge::http::server::{self, ConnectionLimits};
use gateway::channel_route;
use local::{
    applied_channels::{AppliedChannels, Settings, Tokens, read_token},
    follower::{Follower, User},
};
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
    read_token(&project.root, &name)?;
    let stop = Stop::on_signals()?.graceful_token();
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let mut follower = Follower::new(worker.clone(), context.workspace.clone(), User::Worker).await;
    let settings = Settings {
        is_optional: false,
        state: None,
        rates: None,
        file: project.source.path.clone(),
        context,
        url: format!("http://{}", listener.local_addr().unwrap_or(address)),
        tokens: Tokens::Files,
        cursors: Cursors::Directory(project.root.join(PRIVATE_DIRECTORY)),
    };
    let endpoint = Endpoint::default();
    let routes = channel_route::to(&endpoint);
    let mut channels = AppliedChannels::new(settings, endpoint, worker, global.screen()).await;
    let following = async {
        loop {
            channels.reconcile(&follower).await;
            tokio::select! {
                response = follower.check_in(None::<()>) => follower.receive(response).await,
                () = channels.changed() => {}
            }
        }
    };
    tokio::select! {
        () = server::serve(listener, None, routes, stop, ConnectionLimits::default()) => {}
        () = Box::pin(following) => {}
    }
    channels.stop().await;
    Ok(())
}
