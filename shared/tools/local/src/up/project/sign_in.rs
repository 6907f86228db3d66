//! Signs in to a tool's server from the command line: prints a link, and receives the browser's redirect on loopback.

use std::{fmt::Display, future::IntoFuture as _, net::Ipv4Addr};

use axum::{Router, extract::RawQuery, routing::get};
use bridge::{
    file::Remote,
    sign_in::{
        LINK_LIFETIME, ServerKind,
        shared::{PendingSignIn, SharedSignIn},
    },
    store::Store,
};
use client::failure::Failure;
use reqwest::Url;
use terminal::screen::Screen;
use tokio::{
    net::TcpListener,
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::answer;

const TOPIC: &str = "sign-in";
const CALLBACK_PATH: &str = "/callback";
const OTHER_SIGN_IN: &str =
    "This address does not belong to the current sign-in. Use the latest link in the terminal.";

/// A redirect's query string, and where to report whether it belongs to the sign-in.
type Redirect = (String, oneshot::Sender<bool>);

/// A server, and the name under which its shared credential is stored.
pub struct Target {
    pub name: String,
    pub remote: Remote,
    pub kind: ServerKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    IfNeeded,
    Always,
}

impl Target {
    /// Stores a valid grant, and reports which calls will use it.
    pub async fn sign_in(&self, when: When, screen: Screen) -> Result<(), Failure> {
        let shared = self.shared()?;
        let state = if when == When::Always || !self.is_signed_in().await? {
            Box::pin(self.use_browser(&shared, screen)).await?;
            "signed in"
        } else {
            "already signed in"
        };
        let account = shared
            .account()
            .await
            .map(|it| format!(" as {it}"))
            .unwrap_or_default();
        let purpose = if self.remote.personal.is_off() {
            "all users and agents share this account; to let each user connect their own, set `personal: true` or import with `--personal`"
        } else {
            "this account only lists the tools, and each user connects their own"
        };
        screen.note(
            TOPIC,
            &format!("{state} to `{}`{account}: {purpose}", self.name),
        );
        Ok(())
    }

    pub async fn is_signed_in(&self) -> Result<bool, Failure> {
        let shared = self.shared()?;
        shared.is_valid().await.map_err(|it| self.failure(it))
    }

    fn shared(&self) -> Result<SharedSignIn, Failure> {
        SharedSignIn::new(&self.name, &self.remote, &Store::from_environment())
            .map_err(|it| self.failure(it))
    }

    async fn use_browser(&self, shared: &SharedSignIn, screen: Screen) -> Result<(), Failure> {
        let port = self
            .remote
            .sign_in
            .as_ref()
            .and_then(|it| it.port)
            .unwrap_or(0);
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
        let listener = listener.map_err(|it| {
            self.failure(format!(
                "cannot listen on port {port} for the redirect: {it}"
            ))
        })?;
        let address = listener.local_addr().map_err(|it| self.failure(it))?;
        let redirect_uri = format!("http://{address}{CALLBACK_PATH}");
        let pending = shared
            .begin(self.kind, &redirect_uri)
            .await
            .map_err(|it| self.failure(it))?;

        let (sender, redirects) = mpsc::channel(1);
        let stop = CancellationToken::new();
        let server = axum::serve(listener, routes(sender))
            .with_graceful_shutdown(stop.clone().cancelled_owned());
        tokio::spawn(server.into_future());
        let _stop = stop.drop_guard();

        screen.note(
            TOPIC,
            &format!("to sign in to `{}`, open this link:", self.name),
        );
        screen.note("link", &pending.link);
        let remedy = if answer::is_possible() {
            "paste its address here; to skip this server, type `skip`"
        } else {
            "request its address with `curl` on this machine"
        };
        screen.note(
            TOPIC,
            &format!("if the browser is on another machine, the last page does not load: {remedy}"),
        );
        let query = timeout(LINK_LIFETIME, receive(&pending, redirects, screen)).await;
        let query = query.map_err(|_| self.failure("the link has expired: try again"))?;
        let query = query.ok_or_else(|| self.failure("it was skipped"))?;
        shared
            .finish(pending, &query)
            .await
            .map_err(|it| self.failure(it))
    }

    fn failure(&self, cause: impl Display) -> Failure {
        Failure::Unsuccessful(format!("cannot sign in to `{}`: {cause}", self.name))
    }
}

fn routes(redirects: mpsc::Sender<Redirect>) -> Router {
    let callback = move |RawQuery(query): RawQuery| async move {
        let (reply, is_match) = oneshot::channel();
        let is_received = redirects
            .send((query.unwrap_or_default(), reply))
            .await
            .is_ok();
        if is_received && is_match.await == Ok(true) {
            "You can close this page and return to the terminal."
        } else {
            OTHER_SIGN_IN
        }
    };
    Router::new().route(CALLBACK_PATH, get(callback))
}

/// Returns the query string of the sign-in's redirect, or `None` if the user skips it. Other requests do not end the wait,
/// because any web page can send one.
async fn receive(
    pending: &PendingSignIn,
    mut redirects: mpsc::Receiver<Redirect>,
    screen: Screen,
) -> Option<String> {
    loop {
        tokio::select! {
            Some((query, reply)) = redirects.recv() => {
                let is_match = pending.matches(&query);
                // Sending fails only if the browser has disconnected.
                let _ = reply.send(is_match);
                if is_match {
                    return Some(query);
                }
            }
            line = answer::read_line() => {
                let url = Url::parse(line.trim()).ok();
                // The link has the same state as its redirect.
                let url = url.filter(|it| it.path() == CALLBACK_PATH);
                match url.as_ref().and_then(Url::query) {
                    Some(query) if pending.matches(query) => return Some(query.to_owned()),
                    None if line.trim() == "skip" => return None,
                    Some(_) | None => screen.note(TOPIC, "paste the whole address of the browser's last page"),
                }
            }
        }
    }
}
