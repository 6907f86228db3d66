//! `workspace create|list`
//!
//! * [`saved`]: where the first administrator's token is stored

mod saved;

use std::{path::PathBuf, time::Duration};

use client::{
    api::{Api, ApiTransport},
    calls,
    context::Context,
    failure::Failure,
};
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    operations::workspace::{CreateInput, CreateOutput, ListInput, ListOutput, WorkspaceSummary},
    registry::{OperationName, Role},
};
use journal::jetstream::{BrokerInspector, ConnectOptions};
use local::up::{bootstrap::initial_bundle, directory::PRINCIPALS, identities::workspace_admin};
use ops::users::worker_name;
use serde_json::json;
use terminal::session::GlobalArgs;
use tokio::time::{Instant, sleep};

use self::saved::SavedContext;

/// How long `create` waits for `up` to add the workers' broker user, and how often it checks.
const WORKER_TIMEOUT: Duration = Duration::from_secs(30);
const WORKER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a workspace with an administrator, the default policy and a saved context; repeat it if interrupted
    Create(CreateArgs),
    /// List workspaces
    List,
}

#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// Workspace name: 1 to 63 characters from `a-z`, `0-9` and `-`
    name: WorkspaceId,
    /// User ID of the first administrator
    #[arg(long, default_value = "admin", value_name = "ID")]
    admin: PrincipalId,
    /// Name of the saved context, for a remote control plane [default: the workspace name]
    #[arg(long, value_name = "NAME")]
    save_as: Option<String>,
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    match command {
        Command::Create(args) => create(args, global).await,
        Command::List => list(global).await,
    }
}

/// Returns the data directory if the context belongs to `up` on this machine.
fn data_directory(global: &GlobalArgs) -> Option<PathBuf> {
    let is_local = !global.is_logged_in() && global.context_sibling(PRINCIPALS).exists();
    is_local.then(|| global.context_sibling(""))
}

/// Returns the data directory if its owner's access replaces a credential of the workspace `global`.
fn as_owner(global: &GlobalArgs) -> Option<PathBuf> {
    if global.has_explicit_identity() {
        return None;
    }
    data_directory(global)
}

async fn create(args: CreateArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let name = &args.name;
    let current = global.context()?;
    let api = match as_owner(global) {
        Some(data) => Api::for_identity(&current, &workspace_admin(&data)?, ApiTransport::Http)?,
        None => global.session(Role::WorkspaceAdmin.as_str())?.api,
    };
    // Save the token first: the request may take effect even if this process never sees the response.
    let saved = SavedContext::load_or_create(&args, &current, global)?;
    let admin = saved.context.identity(Role::Admin.as_str())?;
    let input = CreateInput {
        name: name.clone(),
        admin_id: args.admin.clone(),
        admin_token: admin.token.clone(),
    };
    let created = api.call(OperationName::WorkspaceCreate, &input).await;
    let mut output: CreateOutput = created.inspect_err(|failure| {
        if !failure.is_outcome_unknown() {
            saved.discard_if_new();
        }
    })?;
    if !output.workspace.has_policy {
        let api = Api::for_identity(&saved.context, admin, ApiTransport::Http)?;
        calls::activate_policy(
            &api,
            initial_bundle(current.keys.as_deref())?,
            Some(domain::policy::NO_POLICY),
            Some("Start with the default policy"),
        )
        .await?;
        output.workspace.has_policy = true;
        output.changed = true;
    }
    wait_for_worker(&saved.context).await?;
    let worker = saved.context.worker.as_ref();
    let report = json!({
        "workspace": output.workspace, "changed": output.changed, "admin": admin.id,
        "context": saved.file, "worker": worker,
    });
    global.screen().print_result(&report, || {
        let outcome = if output.changed { "created" } else { "was already created" };
        let user = worker_name(name);
        let workers = match worker {
            Some(it) => format!("workers connect as `{user}`, with the password in {}", it.password_file.display()),
            None => format!(
                "to add the broker user `{user}` for its workers, repeat `broker-config` with an additional \
                 `--workspace {name}`, and reload the broker"
            ),
        };
        format!(
            "workspace `{name}` {outcome}, with an active policy\n\
             the token of its administrator `{}` is in {}\n{workers}\n\
             next, add a user: {} -w {name} user add ID --role submitter",
            admin.id,
            saved.file.display(),
            global.command_prefix(),
        )
    });
    Ok(())
}

/// Waits until the broker accepts the context's worker user, if it has one.
async fn wait_for_worker(context: &Context) -> Result<(), Failure> {
    let Some(worker) = &context.worker else {
        return Ok(());
    };
    let deadline = Instant::now() + WORKER_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(password) = std::fs::read_to_string(&worker.password_file) {
            let options = ConnectOptions::new(&context.nats_url, &worker.user);
            let options = options.credentials(&worker.user, password.trim_end());
            if let Ok(connection) = BrokerInspector::open(&options).await {
                connection.close().await;
                return Ok(());
            }
        }
        sleep(WORKER_CHECK_INTERVAL).await;
    }
    Err(Failure::Unsuccessful(format!(
        "the workspace exists, but the broker did not accept `{}` within {} s: check the output of `up`, and repeat \
         this command",
        worker.user,
        WORKER_TIMEOUT.as_secs()
    )))
}

async fn list(global: &GlobalArgs) -> Result<(), Failure> {
    let items = if as_owner(global).is_some() {
        let catalogue = ops::log::catalogue(&ops::log::reader_options(&global.context()?)?).await?;
        let names = catalogue.workspaces().keys();
        names
            .map(|name| domain::workspace::summary(&catalogue, name))
            .collect()
    } else {
        list_remote(&global.session(Role::WorkspaceAdmin.as_str())?.api).await?
    };
    let screen = global.screen();
    screen.print_result(&json!({ "items": items }), || {
        let row = |it: &WorkspaceSummary| {
            let created = it.created_at.zip(it.created_by.as_ref());
            vec![
                it.name.to_string(),
                it.principal_count.to_string(),
                if it.has_policy { "active" } else { "none" }.to_owned(),
                created
                    .map(|(at, by)| format!("{at} by {by}"))
                    .unwrap_or_default(),
            ]
        };
        let rows: Vec<_> = items.iter().map(row).collect();
        screen.table(&["name", "principals", "policy", "created"], &rows)
    });
    Ok(())
}

async fn list_remote(api: &Api) -> Result<Vec<WorkspaceSummary>, Failure> {
    let mut input = ListInput {
        limit: None,
        cursor: None,
    };
    let mut items = Vec::new();
    loop {
        let page: ListOutput = api.call(OperationName::WorkspaceList, &input).await?;
        items.extend(page.items);
        input.cursor = page.next_cursor;
        if input.cursor.is_none() {
            return Ok(items);
        }
    }
}
