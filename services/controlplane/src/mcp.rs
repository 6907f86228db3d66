//! `mcp`: lets agents call installed actions over the Model Context Protocol. Every call is an intent with
//! a one-step plan, so policy evaluates it, approvers vote where required, and the log records it.
//!
//! * [`handler`]: the requests of the protocol
//! * [`catalogue`]: installed actions and their names; [`tools`] and [`schema`]: how they are listed
//! * [`call`]: a call, from the intent to its outcome; [`result`]: the response to it
//! * [`staleness`]: replayed results that later changes have overtaken
//! * [`plans`]: the built-in tools
//! * [`resources`]: resources and prompts of attached servers
//! * [`requests`]: cancelled requests and closed sessions
//! * [`door`]: the server over HTTP, where each caller has a token
//!
//! Results do not depend on the server's memory, so any replica can serve any request. Deliberately absent:
//! a tool that votes. An agent never approves.

pub mod call;
pub mod catalogue;
pub mod door;
pub mod handler;
pub mod numbers;
mod plans;
pub mod requests;
pub mod resources;
pub mod result;
pub mod schema;
pub mod staleness;
mod tools;

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use edge::config::names;
use rmcp::ServiceExt as _;

use self::{
    call::{WAIT_S_DEFAULT, WAIT_S_MAX},
    door::Place,
    handler::{Agents, Transport},
    requests::{Requests, SessionKey},
};
use crate::{
    api::{Api, Bare, client_at},
    failure::Failure,
    session::Global,
    up::{Encryption, Stop, args::listen},
};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Serve agents over HTTP here, each with a token of its own; standard input and output where it is
    /// left out
    #[arg(long, value_name = "ADDRESS", value_parser = listen)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    encryption: Encryption,
    /// Write the address into this file as soon as agents are served there
    #[arg(long, value_name = "FILE", env = names::ADDRESS_FILE, hide_env_values = true)]
    address_file: Option<PathBuf>,
    /// The control plane, for a server without a context [default: the context's]
    #[arg(long, value_name = "URL", requires = "listen")]
    url: Option<String>,
    /// The authorities that vouch for it [default: those of this machine]
    #[arg(long, value_name = "FILE", requires = "url")]
    ca_file: Option<PathBuf>,
    /// The address that agents use, if it is not the one of the control plane
    #[arg(long, value_name = "URL", requires = "listen")]
    public_url: Option<String>,
    /// An identity provider whose tokens are taken; may be repeated
    #[arg(long, value_name = "URL", requires = "listen")]
    identity_provider: Vec<String>,
    /// How long a call waits for an approval before it responds that it is pending; keep it below the
    /// client's timeout
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = WAIT_S_DEFAULT,
        value_parser = clap::value_parser!(u64).range(..=WAIT_S_MAX)
    )]
    wait: u64,
}

pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let wait = Duration::from_secs(args.wait);
    if let Some(listen) = args.listen {
        let tls = args.encryption.load(Some(listen))?;
        let (bare, url) = if let Some(url) = args.url {
            let url = url.trim_end_matches('/').to_owned();
            let tls = outbound::Tls {
                ca_file: args.ca_file,
                ..outbound::Tls::default()
            };
            let http = client_at(&url, tls)?;
            (Bare::new(http, url.clone(), url.clone()), url)
        } else {
            let context = global.context()?;
            (Api::bare(&context, "")?, context.url)
        };
        let stop = Stop::on_signals()?;
        let public = args.public_url.unwrap_or(url);
        let door = door::Door::new(bare, &public, args.identity_provider)?.with_wait(wait);
        let place = Place {
            listen,
            tls,
            address_file: args.address_file,
        };
        return door::serve(door, place, global.screen(), stop.asked()).await;
    }
    let session = global.session("submitter")?;
    let (api, requests) = (session.api, Arc::new(Requests::default()));
    let agents = Agents {
        transport: Transport::Stdio(Arc::new(api.clone())),
        console_url: api.page(""),
        wait,
        requests: Arc::clone(&requests),
    };
    let (transport, writing) = numbers::stdio();
    let served = Box::pin(agents.serve(transport)).await;
    let served = served.map_err(|error| {
        Failure::Unsuccessful(format!("the client does not speak MCP: {error}"))
    })?;
    let ended = served.waiting().await;
    requests.close(&api, &SessionKey::new(&api, "")).await;
    // A client that has gone cannot read the last responses.
    let _ = writing.await;
    ended.map_err(anyhow::Error::new)?;
    Ok(())
}
