//! `login` and `context`: manage the user's credentials for several control planes. Each context is a file owned by
//! the user. The CLI chooses a context in this order: the one specified explicitly, the one of a control plane in
//! the current directory, and the most recently selected one.

use std::{
    fs,
    io::{IsTerminal as _, Read as _, stdin},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    api::{Api, CurrentPrincipal},
    context::{
        Context, Identity, absolute,
        store::{ContextStore, is_valid_name},
    },
    failure::Failure,
};
use contracts::ids::WorkspaceId;
use serde_json::json;
use terminal::{screen::Screen, session::GlobalArgs};

/// The name of the only identity in a context created by `login`.
const IDENTITY_NAME: &str = "me";

#[derive(Debug, clap::Args)]
pub struct Login {
    /// Name to save the context under
    name: String,
    /// URL of the control plane
    #[arg(long, value_name = "URL")]
    url: String,
    #[command(flatten)]
    access: Access,
}

/// The token and the certificates for the control plane at `--url`.
#[derive(Debug, clap::Args)]
#[expect(
    clippy::struct_field_names,
    reason = "the fields are named after their flags"
)]
pub struct Access {
    /// File that contains the token; if omitted, the token is read from standard input
    #[arg(long, value_name = "FILE", requires = "url")]
    token_file: Option<PathBuf>,
    /// CA certificates (PEM) used to verify the server; defaults to the system's trusted CAs
    #[arg(long, value_name = "FILE", requires = "url")]
    ca_file: Option<PathBuf>,
    /// Client certificate (PEM), for an ingress that requires one
    #[arg(long, value_name = "FILE", requires = "url")]
    cert_file: Option<PathBuf>,
    /// Private key of the client certificate, if it is in a separate file
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List saved contexts
    List,
    /// Set the default context
    Use {
        /// Context name, as given to `login`
        name: String,
    },
    /// Remove a context and its token
    Remove {
        /// Context name, as given to `login`
        name: String,
    },
}

pub async fn login(args: Login, global: &GlobalArgs) -> Result<(), Failure> {
    if !is_valid_name(&args.name) {
        let problem = "a context name must be 1 to 64 letters, digits, `-` or `_`";
        return Err(Failure::Usage(format!("`{}`: {problem}", args.name)));
    }
    let (context, me) = args.access.log_in(&args.url).await?;
    let store = global.context_store()?;
    let file = store.file(&args.name);
    if let Some(directory) = file.parent() {
        fs::create_dir_all(directory)
            .with_context(|| format!("cannot create `{}`", directory.display()))?;
    }
    context
        .write(&file)
        .with_context(|| format!("cannot write `{}`", file.display()))?;
    store.select(&args.name)?;
    global.screen().print_result(&me, || {
        format!(
            "logged in as {} in workspace {}, with grants: {}\n{}",
            me.id,
            me.workspace,
            if me.grants.is_empty() {
                "none".to_owned()
            } else {
                me.grants.join(", ")
            },
            describe_selection(&args.name),
        )
    });
    Ok(())
}

impl Access {
    /// Returns a context with the token as its only identity, and the token's principal.
    pub async fn log_in(&self, url: &str) -> Result<(Context, CurrentPrincipal), Failure> {
        if !url.starts_with("http://") && !url.starts_with("https://") {
            let problem =
                "the URL must start with `https://`, or `http://` for a local control plane";
            return Err(Failure::Usage(format!("`{url}`: {problem}")));
        }
        let token = read_token(self.token_file.as_deref())?;
        let mut context = Context {
            url: url.trim_end_matches('/').to_owned(),
            queries_url: None,
            nats_url: String::new(),
            ca_file: absolute(self.ca_file.as_deref())?,
            cert_file: absolute(self.cert_file.as_deref())?,
            key_file: absolute(self.key_file.as_deref())?,
            nats_tls: client::context::NatsTls::default(),
            // A placeholder until the response below provides the workspace.
            workspace: WorkspaceId::global(),
            streams: 1,
            identities: [].into(),
            reader: None,
            worker: None,
            checkpoint_key: None,
            keys: None,
        };
        let me = Api::token_client(&context, &token)?
            .current_principal()
            .await?;
        context.workspace = me.workspace.clone();
        let identity = Identity {
            id: me.id.clone(),
            token,
            broker: None,
        };
        context
            .identities
            .insert(IDENTITY_NAME.to_owned(), identity);
        Ok((context, me))
    }
}

/// Reads the token from a file or standard input. The token is not accepted as an argument, because every user on
/// the machine can see command lines.
fn read_token(file: Option<&Path>) -> Result<String, Failure> {
    let text = if let Some(file) = file {
        fs::read_to_string(file)
            .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))?
    } else if stdin().is_terminal() {
        eprint!("paste the token, then press Enter: ");
        let mut line = String::new();
        stdin()
            .read_line(&mut line)
            .context("cannot read the token from the terminal")?;
        line
    } else {
        let mut text = String::new();
        stdin()
            .take(64 * 1024)
            .read_to_string(&mut text)
            .context("cannot read the token from standard input")?;
        text
    };
    let token = text.trim().to_owned();
    if token.is_empty() {
        return Err(Failure::Usage("the token is empty".to_owned()));
    }
    Ok(token)
}

/// Reports the new default context, and warns if a local control plane's context takes precedence in this directory.
fn describe_selection(name: &str) -> String {
    let selected = format!("context {name} is now the default");
    if !client::context::has_local_control_plane() {
        return selected;
    }
    format!(
        "{selected}\nwarning: in this directory, `{}` takes precedence: pass `--context {name}`, or commands use its identities",
        client::context::DEFAULT_FILE
    )
}

pub fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let store = global.context_store()?;
    match command {
        Command::List => list(&store, global.screen()),
        Command::Use { name } => {
            store.existing_file(&name)?;
            store.select(&name)?;
            let screen = global.screen();
            screen.print_result(&json!({ "chosen": name }), || describe_selection(&name));
        }
        Command::Remove { name } => {
            let file = store.existing_file(&name)?;
            fs::remove_file(&file)
                .with_context(|| format!("cannot remove `{}`", file.display()))?;
            if store.selected().as_deref() == Some(name.as_str()) {
                store.clear_selection()?;
            }
            let screen = global.screen();
            screen.print_result(&json!({ "removed": name }), || {
                format!("removed context {name}")
            });
        }
    }
    Ok(())
}

fn list(store: &ContextStore, screen: Screen) {
    let selected = store.selected();
    let all = store.all();
    let is_selected = |name: &str| selected.as_deref() == Some(name);
    let identity_ids = |context: &Context| {
        let ids = context.identities.values();
        ids.map(|it| it.id.to_string())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let items: Vec<_> = all
        .iter()
        .map(|(name, context)| {
            json!({
                "name": name, "url": context.url, "workspace": context.workspace,
                "identities": context.identities.values().map(|it| &it.id).collect::<Vec<_>>(),
                "chosen": is_selected(name),
            })
        })
        .collect();
    screen.print_result(&json!({ "items": items }), || {
        if all.is_empty() {
            return "no saved contexts: create one with `controlplane login`".to_owned();
        }
        let rows: Vec<Vec<String>> = all
            .iter()
            .map(|(name, context)| {
                vec![
                    if is_selected(name) { "*" } else { "" }.to_owned(),
                    name.clone(),
                    context.workspace.to_string(),
                    identity_ids(context),
                    context.url.clone(),
                ]
            })
            .collect();
        screen.table(&["", "name", "workspace", "identity", "url"], &rows)
    });
}
