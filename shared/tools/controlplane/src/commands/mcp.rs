//! `mcp`: serves installed actions to agents over the Model Context Protocol.
//!
//! * `own_plane`: the control plane on this machine

mod own_plane;

use std::{
    net::SocketAddr,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use auth::{identity::mcp::AuthorizationServers, watched::Stamp};
use client::{
    api::{Api, TokenClient, client_at},
    context::DESKTOP_AGENT,
    failure::Failure,
};
use contracts::ids::SkillKey;
use edge::{config::names, http::mcp::address::Address};
use gateway::oauth::consent;
use local::{
    listener::{TlsArgs, parse_listen_address},
    up::identities::MCP_CLIENT,
};
use mcp::{
    authorization::Authorization,
    call::{WAIT_S_DEFAULT, WAIT_S_MAX},
    connection::Connection,
    http::{self, ListenSettings},
    view::View,
};
use terminal::{session::GlobalArgs, stop::Stop};

use self::own_plane::OwnPlane;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Serve agents over HTTP, each with its own token [default: standard input and output]
    #[arg(long, value_name = "ADDRESS", value_parser = parse_listen_address)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    encryption: TlsArgs,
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
    /// Issuer at which clients sign in; may be repeated
    #[arg(long, value_name = "URL", requires = "listen")]
    identity_provider: Vec<String>,
    /// Scope that clients request; may be repeated
    #[arg(long, requires = "identity_provider", value_parser = parse_scope)]
    scope: Vec<String>,
    /// Allow the client whose sign-in page shows this code
    #[arg(long, value_name = "CODE", conflicts_with = "listen")]
    allow: Option<String>,
    /// Serve one skill's tools under their original names
    #[arg(long, value_name = "KEY", conflicts_with = "listen")]
    skill: Option<SkillKey>,
    /// Offer a tool search instead of listing every tool
    #[arg(long, conflicts_with = "listen")]
    search: bool,
    /// How long a call waits for approval before it is reported as pending; keep this below the client's timeout
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = WAIT_S_DEFAULT,
        value_parser = |text: &str| contracts::duration::parse_seconds(text, 0..=WAIT_S_MAX)
    )]
    wait: u64,
    /// Make all calls in the task that this token belongs to; prefer the environment variable, which other users cannot see
    #[arg(
        long,
        value_name = "TOKEN",
        env = "CONTROL_PLANE_TASK_TOKEN",
        hide_env_values = true,
        conflicts_with = "listen"
    )]
    task_token: Option<String>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    if let Some(code) = &args.allow {
        return allow(code, global).await;
    }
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
            (TokenClient::new(http, url.clone(), url.clone()), url)
        } else {
            let context = global.context()?;
            (Api::token_client(&context, "")?, context.url)
        };
        let stop = Stop::on_signals()?;
        let public = args.public_url.unwrap_or(url);
        let address = Address::new(&public, None)
            .and_then(Address::with_configured_origins)
            .map_err(|error| Failure::Usage(error.to_string()))?;
        let servers = AuthorizationServers {
            issuers: args.identity_provider,
            scopes: args.scope,
        };
        let authorization = Authorization::new(bare, address, Arc::new(servers));
        let endpoint = http::McpEndpoint::new(authorization).with_wait(wait);
        let settings = ListenSettings {
            listen,
            tls,
            address_file: args.address_file,
        };
        return http::serve(endpoint, settings, global.screen(), stop.graceful_token()).await;
    }
    let view = View {
        skill: args.skill,
        is_search: args.search,
    };
    if let Some(token) = args.task_token {
        let api = Api::token_client(&global.context()?, &token)?
            .identify()
            .await?;
        if !api.is_in_task() {
            return Err(Failure::Usage(
                "the token belongs to no task: use one from `task open`".to_owned(),
            ));
        }
        return mcp::stdio::serve(Connection::new(move || Ok(api.clone())), wait, view).await;
    }
    let connection = Connection::new(current_api(global.clone())).with_local(OwnPlane::new(global));
    connection.start().await;
    match connection.api() {
        Ok(_) => mcp::stdio::serve(connection, wait, view).await,
        Err(failure @ Failure::Unreachable { .. }) => {
            global.screen().with_notes_to_stderr().note(
                "waiting",
                &format!("{failure}: the tools appear once `controlplane up` runs"),
            );
            mcp::stdio::serve(connection, wait, view)
                .await
                .map_err(|_| failure)
        }
        Err(failure) => Err(failure),
    }
}

async fn allow(code: &str, global: &GlobalArgs) -> Result<(), Failure> {
    let context = global.context()?;
    let user = global.identity(&context, "submitter")?;
    let allowed = consent::allow(&context, &user.token, code).await?;
    global
        .screen()
        .print_result(&serde_json::json!(allowed), || {
            format!(
                "allowed {} ({}) to call tools for `{}`: the sign-in continues in your browser",
                allowed.client, allowed.destination, user.id
            )
        });
    Ok(())
}

/// Parses a scope (RFC 6749, section 3.3).
fn parse_scope(text: &str) -> Result<String, &'static str> {
    let is_allowed = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '\\');
    if text.is_empty() || !text.chars().all(is_allowed) {
        return Err("specify one scope, without spaces or quotes, and repeat the option for more");
    }
    Ok(text.to_owned())
}

/// Returns a function that reads the context again whenever it has changed, as it does at each start of `up`.
fn current_api(global: GlobalArgs) -> impl Fn() -> Result<Api, Failure> {
    let cached: Mutex<Option<(Stamp, Api)>> = Mutex::default();
    move || {
        let stamp = Stamp::of(&global.context_file());
        let mut cached = cached.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((known, api)) = &*cached
            && Some(*known) == stamp
        {
            return Ok(api.clone());
        }
        // A context from an earlier release has no agent identity.
        let identities = global.context()?.identities;
        let name = [MCP_CLIENT, DESKTOP_AGENT]
            .into_iter()
            .find(|name| identities.contains_key(*name));
        let api = global.session(name.unwrap_or("submitter"))?.api;
        *cached = stamp.map(|it| (it, api.clone()));
        Ok(api)
    }
}
