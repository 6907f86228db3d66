//! `service gateway`: serves MCP clients and channels behind an ingress.

use std::{collections::BTreeMap, net::SocketAddr, path::PathBuf};

use clap::builder::BoolishValueParser;
use client::{
    context::{BrokerUrl, Context, NatsTls},
    failure::Failure,
};
use contracts::{ids::WorkspaceId, shared_state::CREDENTIALS_KEY_VARIABLE};
use edge::config::names;
use local::{
    gateway_service::{self, Settings},
    listener::{TlsArgs, parse_listen_address},
};
use ops::users::GATEWAY;
use terminal::{session::GlobalArgs, stop::Stop};

use super::broker::BrokerArgs;
use crate::workers;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// URL at which clients reach the control plane
    #[arg(long, value_name = "URL", env = names::CONSOLE_URL, hide_env_values = true)]
    url: String,
    /// URL at which the gateway reaches the API [default: `--url`]
    #[arg(
        long,
        value_name = "URL",
        env = "CONTROL_PLANE_API_URL",
        hide_env_values = true
    )]
    api_url: Option<String>,
    /// CA certificates used to verify the API; defaults to the system's trusted CAs
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_API_CA_FILE",
        hide_env_values = true
    )]
    api_ca: Option<PathBuf>,
    /// File with the session key of intake and the projector
    #[arg(long, value_name = "FILE", env = names::SESSION_KEY_FILE, hide_env_values = true)]
    session_key_file: PathBuf,
    /// This host's copy of the project file, whose channels to run
    #[arg(long, value_name = "FILE", requires = "workspace", env = names::PROJECT, hide_env_values = true)]
    project: Option<PathBuf>,
    /// File in which to remember the applied channels, so that they start again while the copy has other edits
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_GATEWAY_STATE",
        hide_env_values = true
    )]
    state: Option<PathBuf>,
    /// Workspace of that project
    #[arg(long, env = names::WORKSPACE, hide_env_values = true)]
    workspace: Option<WorkspaceId>,
    /// File with the credentials key of that workspace's runners, which lets administrators connect tools in the console
    #[arg(long, value_name = "FILE", env = CREDENTIALS_KEY_VARIABLE, hide_env_values = true)]
    credentials_key_file: Option<PathBuf>,
    /// Let administrators connect tools at private addresses in the console
    #[arg(
        long,
        env = "CONTROL_PLANE_ALLOW_PRIVATE_TOOLS",
        value_parser = BoolishValueParser::new(),
        hide_env_values = true
    )]
    allow_private_tools: bool,
    /// Address or port to listen on
    #[arg(
        long,
        value_name = "ADDRESS",
        default_value = "127.0.0.1:8090",
        value_parser = parse_listen_address,
        env = names::LISTEN,
        hide_env_values = true
    )]
    listen: SocketAddr,
    #[command(flatten)]
    encryption: TlsArgs,
    /// Write the listen address to this file once the gateway is running
    #[arg(long, value_name = "FILE", env = names::ADDRESS_FILE, hide_env_values = true)]
    address_file: Option<PathBuf>,
    /// Broker URL
    #[arg(long, value_name = "URL", env = names::NATS_URL, hide_env_values = true)]
    nats_url: BrokerUrl,
    /// Broker user
    #[arg(long, value_name = "NAME", default_value = GATEWAY, env = names::NATS_USER, hide_env_values = true)]
    nats_user: String,
    #[command(flatten)]
    broker: BrokerArgs,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let url = args.url.trim_end_matches('/').to_owned();
    // The variable may be set for all processes of a host.
    let credentials_key = args.workspace.as_ref().and(args.credentials_key_file);
    let workspace = args.workspace.unwrap_or_else(WorkspaceId::global);
    let context = Context {
        url: args.api_url.unwrap_or_else(|| url.clone()),
        queries_url: None,
        nats_url: BrokerUrl::default(),
        ca_file: args.api_ca,
        cert_file: None,
        key_file: None,
        nats_tls: NatsTls::default(),
        workspace: workspace.clone(),
        streams: 1,
        identities: BTreeMap::new(),
        reader: None,
        worker: None,
        checkpoint_key: None,
        keys: None,
    };
    let settings = Settings {
        listen: args.listen,
        tls: args.encryption.load(Some(args.listen))?,
        address_file: args.address_file,
        url,
        context,
        login: args.broker.login(args.nats_url, args.nats_user, workspace),
        session_key: args.session_key_file,
        project: args.project,
        state: args.state,
        credentials_key,
        allows_private_tools: args.allow_private_tools,
    };
    let stop = Stop::on_signals()?.graceful_token();
    workers::start_logging();
    Box::pin(gateway_service::run(settings, global.screen(), stop)).await
}
