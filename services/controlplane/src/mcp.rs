//! `mcp`: lets agents call installed actions over the Model Context Protocol. Every call is an intent with a
//! one-step plan, so policy evaluates it, approvers vote where required, and the log records it.
//!
//! * [`handler`]: handles MCP requests
//! * [`catalogue`]: installed actions and their names; [`tools`] and [`schema`]: how they are listed
//! * [`call`]: runs a call from intent to outcome; [`result`]: builds the response
//! * [`staleness`]: detects replayed results that later changes have made stale
//! * [`plans`]: the built-in tools
//! * [`resources`]: resources and prompts of attached servers
//! * [`requests`]: cancelled requests and closed sessions
//! * [`door`]: the HTTP endpoint, where each caller has its own token
//!
//! Results do not depend on in-memory state, so any replica can serve any request. By design, there is no tool for
//! voting: an agent never approves.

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
    /// Serve agents over HTTP at this address, each with its own token; defaults to standard input and output
    #[arg(long, value_name = "ADDRESS", value_parser = listen)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    encryption: Encryption,
    /// Write the listen address to this file once the server is ready
    #[arg(long, value_name = "FILE", env = names::ADDRESS_FILE, hide_env_values = true)]
    address_file: Option<PathBuf>,
    /// URL of the control plane, for running without a context [default: from the context]
    #[arg(long, value_name = "URL", requires = "listen")]
    url: Option<String>,
    /// CA certificates used to verify the control plane [default: the system's trusted CAs]
    #[arg(long, value_name = "FILE", requires = "url")]
    ca_file: Option<PathBuf>,
    /// URL that agents use to reach this server, if it differs from the control plane's
    #[arg(long, value_name = "URL", requires = "listen")]
    public_url: Option<String>,
    /// Identity provider whose tokens are accepted; may be repeated
    #[arg(long, value_name = "URL", requires = "listen")]
    identity_provider: Vec<String>,
    /// How long a call waits for approval before it is reported as pending; keep this below the client's timeout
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
        Failure::Unsuccessful(format!("the MCP handshake with the client failed: {error}"))
    })?;
    let ended = served.waiting().await;
    requests.close(&api, &SessionKey::new(&api, "")).await;
    // Ignore write errors: a disconnected client cannot read the last responses.
    let _ = writing.await;
    ended.map_err(anyhow::Error::new)?;
    Ok(())
}
