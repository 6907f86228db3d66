//! Starts and stops the tasks of a set of channels.

use std::sync::Arc;

use client::retry::Backoff;
use terminal::screen::Screen;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use worker::{Request, Worker};

use crate::{
    channel::{Channel, describe},
    cursors::Cursors,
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
    /// Replaces the endpoint's channels. One that cannot start yet is reported, and added once it can. `url` is the
    /// endpoint's origin.
    pub async fn start(
        channels: Vec<Channel>,
        (endpoint, url): (&Endpoint, &str),
        worker: Worker,
        cursors: &Cursors,
        screen: Screen,
    ) -> Self {
        let mut running = Self::default();
        let channels: Vec<_> = channels.into_iter().map(Arc::new).collect();
        let mut started = Vec::new();
        let mut delayed = Vec::new();
        for channel in channels.iter().cloned() {
            match Reporter::open(Arc::clone(&channel), cursors).await {
                Ok(reporter) => started.push((channel, reporter)),
                Err(failure) => {
                    channel.note(&format!("not started: {}", describe(&failure)));
                    delayed.push(channel);
                }
            }
        }
        let receiving = started.iter().map(|it| Arc::clone(&it.0));
        endpoint.running.send_replace(receiving.collect());
        for (channel, reporter) in started {
            announce(&channel, url);
            running.spawn(run(channel, reporter));
        }
        for channel in delayed {
            let later = start_later(channel, endpoint.clone(), url.to_owned(), cursors.clone());
            running.spawn(later);
        }
        running.serve_replies(channels, worker, screen);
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

/// Waits for the API or the shared state.
async fn start_later(channel: Arc<Channel>, endpoint: Endpoint, url: String, cursors: Cursors) {
    let mut backoff = Backoff::default();
    let reporter = loop {
        backoff.wait().await;
        if let Ok(reporter) = Reporter::open(Arc::clone(&channel), &cursors).await {
            break reporter;
        }
    };
    endpoint
        .running
        .send_modify(|it| it.push(Arc::clone(&channel)));
    announce(&channel, &url);
    run(channel, reporter).await;
}

fn announce(channel: &Channel, url: &str) {
    if channel.settings.app_token.is_empty() {
        let name = &channel.name;
        channel.note(&format!("receives requests at {url}/channels/{name}"));
    }
}

async fn run(channel: Arc<Channel>, reporter: Reporter) {
    if channel.settings.app_token.is_empty() {
        Box::pin(reporter.run()).await;
    } else {
        tokio::join!(
            Box::pin(reporter.run()),
            Box::pin(socket_mode::run(channel))
        );
    }
}
