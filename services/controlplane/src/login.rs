//! `login` and `context`: several control planes, and the user's identity at each. A context is a
//! file that belongs to its user. The context in use is the named one, or that of a control plane
//! in this directory, or the one that was chosen last.

use std::{
    fs,
    io::{IsTerminal as _, Read as _, stdin},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use serde_json::json;

use contracts::ids::WorkspaceId;

use crate::{
    api::Api,
    context::{
        Context, Identity, absolute,
        kept::{Kept, is_name},
    },
    failure::Failure,
    screen::Screen,
    session::Global,
};

/// The only identity of a context that `login` made.
const ME: &str = "me";

#[derive(Debug, clap::Args)]
pub struct Login {
    /// How the context is called from now on
    name: String,
    /// Where the control plane answers
    #[arg(long, value_name = "URL")]
    url: String,
    /// A file that holds the token; it is read from standard input where this is left out
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Who vouches for its certificate (PEM); the machine's authorities where it is left out
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// A client certificate (PEM), for an ingress that requires one
    #[arg(long, value_name = "FILE")]
    cert_file: Option<PathBuf>,
    /// The private key of the client certificate, if it is in a separate file
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the contexts
    List,
    /// Choose the one that is used where none is named
    Use {
        /// As `login` called it
        name: String,
    },
    /// Forget one, and its token
    Remove {
        /// As `login` called it
        name: String,
    },
}

pub async fn login(args: Login, global: &Global) -> Result<(), Failure> {
    if !is_name(&args.name) {
        let what = "a name has up to 64 letters, digits, `-` and `_`";
        return Err(Failure::Usage(format!("`{}`: {what}", args.name)));
    }
    if !args.url.starts_with("http://") && !args.url.starts_with("https://") {
        let what = "an address begins with `https://`, or with `http://` on this machine";
        return Err(Failure::Usage(format!("`{}`: {what}", args.url)));
    }
    let token = token(args.token_file.as_deref())?;
    let mut context = Context {
        url: args.url.trim_end_matches('/').to_owned(),
        queries_url: None,
        nats_url: String::new(),
        ca_file: absolute(args.ca_file.as_deref())?,
        cert_file: absolute(args.cert_file.as_deref())?,
        key_file: absolute(args.key_file.as_deref())?,
        nats_tls: crate::context::NatsTls::default(),
        // The answer to the request below names the workspace.
        workspace: WorkspaceId::global(),
        streams: 1,
        identities: [].into(),
        reader: None,
        worker: None,
        checkpoint_key: None,
        keys: None,
    };
    let me = Api::bare(&context, &token)?.me().await?;
    context.workspace = me.workspace.clone();
    let identity = Identity {
        id: me.id.clone(),
        token,
        broker: None,
    };
    context.identities.insert(ME.to_owned(), identity);
    let kept = global.kept()?;
    let file = kept.file(&args.name);
    if let Some(directory) = file.parent() {
        fs::create_dir_all(directory)
            .with_context(|| format!("cannot make `{}`", directory.display()))?;
    }
    context
        .write(&file)
        .with_context(|| format!("cannot write `{}`", file.display()))?;
    kept.choose(&args.name)?;
    global.screen().answer(&me, || {
        format!(
            "logged in as {} of workspace {}, which may {}\ncontext {} is used from now on",
            me.id,
            me.workspace,
            if me.grants.is_empty() {
                "do nothing".to_owned()
            } else {
                me.grants.join(", ")
            },
            args.name,
        )
    });
    Ok(())
}

/// Reads the token from a file or from standard input. Everyone on the machine could see it in an
/// argument.
fn token(file: Option<&Path>) -> Result<String, Failure> {
    let text = if let Some(file) = file {
        fs::read_to_string(file)
            .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))?
    } else {
        if stdin().is_terminal() {
            eprintln!("the token, and then the end of the input (Ctrl-D):");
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

pub fn run(command: Command, global: &Global) -> Result<(), Failure> {
    let kept = global.kept()?;
    match command {
        Command::List => list(&kept, global.screen()),
        Command::Use { name } => {
            kept.existing(&name)?;
            kept.choose(&name)?;
            let screen = global.screen();
            screen.answer(&json!({ "chosen": name }), || {
                format!("{name} is used from now on")
            });
        }
        Command::Remove { name } => {
            let file = kept.existing(&name)?;
            fs::remove_file(&file)
                .with_context(|| format!("cannot remove `{}`", file.display()))?;
            if kept.chosen().as_deref() == Some(name.as_str()) {
                kept.choose_none()?;
            }
            let screen = global.screen();
            screen.answer(&json!({ "removed": name }), || {
                format!("{name} is forgotten")
            });
        }
    }
    Ok(())
}

fn list(kept: &Kept, screen: Screen) {
    let chosen = kept.chosen();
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
    screen.answer(&json!({ "items": items }), || {
        if all.is_empty() {
            return "there is no context: `controlplane login` makes one".to_owned();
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
        screen.table(&["", "name", "workspace", "who", "url"], &rows)
    });
}
