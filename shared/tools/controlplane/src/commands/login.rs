//! `login` and `context`: manage the user's credentials for several control planes. Each context is a file owned by
//! the user. The CLI chooses a context in this order: the one specified explicitly, the one of a control plane in
//! the current directory, and the most recently selected one.

use std::fs;

use anyhow::Context as _;
use client::{
    context::{
        Context,
        store::{ContextStore, is_valid_name},
    },
    failure::Failure,
};
use serde_json::json;
use terminal::{access::Access, screen::Screen, session::GlobalArgs};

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
