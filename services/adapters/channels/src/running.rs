//! Starts and stops the tasks of a set of channels.

use std::{path::Path, sync::Arc};

use terminal::screen::Screen;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use worker::{Request, Worker};

use crate::{
    channel::{Channel, describe},
    endpoint::Endpoint,
    reply, socket_mode,
    status::Reporter,
};

#[derive(Default)]
pub struct Running {
    tasks: JoinSet<()>,
    stop: CancellationToken,
}

impl Running {
    /// Replaces the endpoint's channels. One that cannot start is reported and omitted. `url` is the endpoint's origin, and
    /// `directory` keeps each channel's position in the log.
    pub async fn start(
        channels: Vec<Channel>,
        (endpoint, url): (&Endpoint, &str),
        worker: Worker,
        directory: &Path,
        screen: Screen,
    ) -> Self {
        let mut running = Self::default();
        let mut started = Vec::new();
        for channel in channels.into_iter().map(Arc::new) {
            match Reporter::open(Arc::clone(&channel), directory).await {
                Ok(reporter) => running.spawn(reporter.run()),
                Err(failure) => {
                    channel.note(&format!("not started: {}", describe(&failure)));
                    continue;
                }
            }
            started.push(channel);
        }
        endpoint.channels.send_replace(Some(started.clone()));
        for channel in &started {
            if channel.settings.app_token.is_empty() {
                channel.note(&format!(
                    "receives requests at {url}/channels/{}",
                    channel.name
                ));
            } else {
                running.spawn(socket_mode::run(Arc::clone(channel)));
            }
        }
        running.serve_replies(started, worker, screen);
        running
    }

    /// Waits for the replies that are being posted.
    pub async fn stop(self) {
        self.stop.cancel();
        self.tasks.join_all().await;
    }

    fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let task = self.stop.clone().run_until_cancelled_owned(Box::pin(task));
        self.tasks.spawn(async { task.await.unwrap_or_default() });
    }

    fn serve_replies(&mut self, channels: Vec<Arc<Channel>>, worker: Worker, screen: Screen) {
        let Some(workspace) = channels.first().map(|it| it.api.workspace.clone()) else {
            return;
        };
        let stopped = self.stop.clone().cancelled_owned();
        self.tasks.spawn(async move {
            let handler = move |request: Request| reply::serve(channels.clone(), request.call);
            let served = worker.serve_responses(workspace.as_str(), reply::SKILL, handler, stopped);
            if let Err(error) = served.await {
                screen.note("warning", &format!("channels cannot post results: {error}"));
            }
        });
    }
}
