//! `login` and `context`: manage the user's credentials for several control planes. Each context is a file owned by
//! the user. The CLI uses the context that was specified explicitly, then that of a control plane in the current
//! directory, then the most recently selected one.

use std::{
    fs,
    io::{IsTerminal as _, Read as _, stdin},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{
    api::Api,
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
    /// File that contains the token; if omitted, the token is read from standard input
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// CA certificates (PEM) used to verify the server; defaults to the system's trusted CAs
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Client certificate (PEM), for an ingress that requires one
    #[arg(long, value_name = "FILE")]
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
        let what = "a context name must be 1 to 64 letters, digits, `-` or `_`";
        return Err(Failure::Usage(format!("`{}`: {what}", args.name)));
    }
    if !args.url.starts_with("http://") && !args.url.starts_with("https://") {
        let what = "the URL must start with `https://`, or `http://` for a local control plane";
        return Err(Failure::Usage(format!("`{}`: {what}", args.url)));
    }
    let token = read_token(args.token_file.as_deref())?;
    let mut context = Context {
        url: args.url.trim_end_matches('/').to_owned(),
        queries_url: None,
        nats_url: String::new(),
        ca_file: absolute(args.ca_file.as_deref())?,
        cert_file: absolute(args.cert_file.as_deref())?,
        key_file: absolute(args.key_file.as_deref())?,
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
    let kept = global.context_store()?;
    let file = kept.file(&args.name);
    if let Some(directory) = file.parent() {
        fs::create_dir_all(directory)
            .with_context(|| format!("cannot create `{}`", directory.display()))?;
    }
    context
        .write(&file)
        .with_context(|| format!("cannot write `{}`", file.display()))?;
    kept.select(&args.name)?;
    global.screen().print_result(&me, || {
        format!(
            "logged in as {} in workspace {}, with grants: {}\ncontext {} is now the default",
            me.id,
            me.workspace,
            if me.grants.is_empty() {
                "none".to_owned()
            } else {
                me.grants.join(", ")
            },
            args.name,
        )
    });
    Ok(())
}

/// Reads the token from a file or standard input. A command-line argument would be visible to every user on the
/// machine.
fn read_token(file: Option<&Path>) -> Result<String, Failure> {
    let text = if let Some(file) = file {
        fs::read_to_string(file)
            .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))?
    } else {
        if stdin().is_terminal() {
            eprintln!("enter the token, then press Ctrl-D:");
        }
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

pub fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let kept = global.context_store()?;
    match command {
        Command::List => list(&kept, global.screen()),
        Command::Use { name } => {
            kept.existing_file(&name)?;
            kept.select(&name)?;
            let screen = global.screen();
            screen.print_result(&json!({ "chosen": name }), || {
                format!("context {name} is now the default")
            });
        }
        Command::Remove { name } => {
            let file = kept.existing_file(&name)?;
            fs::remove_file(&file)
                .with_context(|| format!("cannot remove `{}`", file.display()))?;
            if kept.selected().as_deref() == Some(name.as_str()) {
                kept.clear_selection()?;
            }
            let screen = global.screen();
            screen.print_result(&json!({ "removed": name }), || {
                format!("removed context {name}")
            });
        }
    }
    Ok(())
}

fn list(kept: &ContextStore, screen: Screen) {
    let chosen = kept.selected();
    let all = kept.all();
    let is_chosen = |name: &str| chosen.as_deref() == Some(name);
    let who = |context: &Context| {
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
                "chosen": is_chosen(name),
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
                    if is_chosen(name) { "*" } else { "" }.to_owned(),
                    name.clone(),
                    context.workspace.to_string(),
                    who(context),
                    context.url.clone(),
                ]
            })
            .collect();
        screen.table(&["", "name", "workspace", "identity", "url"], &rows)
    });
}
