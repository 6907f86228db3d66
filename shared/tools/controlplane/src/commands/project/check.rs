//! `check`: shows what happens to the calls of each tool, and fails on a rule that cannot work.

use std::time::Duration;

use client::{calls, failure::Failure};
use contracts::{ids::SkillKey, operations::action::ActionSummary, registry::OperationName};
use host::clock::{Ambient as _, System};
use local::up::project::{
    new_workspace,
    pinning::{self, Which, pin},
    prepared::{self, Checked},
};
use project::{
    examples,
    loaded::Project,
    plan::Plan,
    record::Record,
    workspace::{Location, Workspace},
};
use serde_json::json;
use terminal::{screen::count, session::GlobalArgs};
use tokio::time::timeout;

use crate::{
    arguments::ProjectArgs,
    output::{protection, rules},
};

/// How long an unreachable control plane can delay the report of an error.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    project: ProjectArgs,
    #[command(flatten)]
    call: super::one_call::Args,
    /// Ask all servers for their tools again, and update the lock file
    #[arg(long)]
    update: bool,
    /// Start no server, and fail if the lock file is out of date
    #[arg(long, conflicts_with = "update")]
    locked: bool,
    /// Sign in to this tool again
    #[arg(long, value_name = "TOOL", conflicts_with = "locked")]
    sign_in: Option<SkillKey>,
}

/// Reads the project, and lists the tools that are not known yet.
async fn load(args: &Args, global: &GlobalArgs) -> Result<Project, Failure> {
    let notes = global.screen().with_notes_to_stderr();
    let file = &args.project.existing();
    let mut project = Project::load(file)?;
    project.protect_secrets();
    project.require_values()?;
    if let Some(name) = &args.sign_in {
        Box::pin(pinning::sign_in_again(&mut project, name, notes)).await?;
    }
    if !args.locked {
        pin(
            &mut project,
            if args.update {
                Which::All
            } else {
                Which::Unpinned
            },
            notes,
        )
        .await?;
    }
    let is_supervised = super::is_supervised(global, file);
    // `up` keeps the manifest current.
    if args.locked && !is_supervised {
        pinning::require_current_functions(&project)?;
    } else if !is_supervised {
        for directory in pinning::changed_functions(&project).into_values() {
            pinning::describe_functions(&directory, notes).await?;
        }
    }
    Ok(project)
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    let file = &args.project.existing();
    let project = Box::pin(load(&args, global)).await?;
    let live = if super::is_supervised(global, file) {
        fetch(global).await?
    } else {
        None
    };
    let is_live = live.is_some();
    let plan = match live {
        Some(workspace) => Plan::new(&project, &workspace)?,
        None => Box::pin(plan_elsewhere(&project, global)).await?,
    };
    if args.call.is_present() {
        return args.call.run(&project, &plan, is_live, screen);
    }
    if !plan.ineffective.is_empty() {
        return Err(project.source.failure(&plan.ineffective));
    }
    examples::verify(&project, &plan, System.now())?;
    prepared::check_destinations(&project, false, Checked::Fields)?;
    let mut warnings = plan.warnings.clone();
    warnings.extend(examples::denied_schedules(&project, &plan, System.now()));
    if project.source.is_blank() {
        warnings.push(format!(
            "{} is empty: applying it removes everything that an earlier version has set up",
            file.display()
        ));
    }
    if !args.locked {
        warnings.extend(pinning::sign_in_warnings(&project).await);
    }
    // Rules can be checked on a machine that lacks the secrets.
    let local = [
        prepared::servers(&project, &plan).err(),
        prepared::check_destinations(&project, false, Checked::Everything).err(),
    ];
    let is_runnable = local.iter().all(Option::is_none);
    for failure in local.into_iter().flatten() {
        warnings.extend(failure.chain().lines().map(str::to_owned));
    }
    let unapplied = if is_live {
        plan.changes.as_slice()
    } else {
        &[]
    };
    let protected = plan.protection();
    let report = json!({
        "file": file, "tools": plan.rows, "protection": protected, "warnings": warnings, "changes": unapplied,
    });
    screen.print_result(&report, || {
        let mut lines = vec![rules::render(screen, &plan.rows)];
        lines.extend(protection::render(screen, &protected));
        lines.push(String::new());
        lines.extend(protection::render_warnings(screen, &warnings));
        let state = if !is_runnable {
            "; it cannot run on this machine, because of the last warnings"
        } else if unapplied.is_empty() {
            ""
        } else {
            "; it differs from the running control plane: see `controlplane diff`"
        };
        let mut rules = count(project.file.rules.len() as u64, "rule");
        if !project.file.examples.is_empty() {
            rules = format!(
                "{rules}, {} as expected",
                count(project.file.examples.len() as u64, "example")
            );
        }
        lines.push(format!(
            "{}  {}, {rules}{state}",
            screen.success("valid"),
            file.display()
        ));
        lines.join("\n")
    });
    Ok(())
}

/// Needs no control plane. If there is one, rules can name the tools from its console, as they can for `apply`.
async fn plan_elsewhere(project: &Project, global: &GlobalArgs) -> Result<Plan, Failure> {
    let alone = Plan::new(project, &new_workspace());
    let has_only_patterns = |plan: &Plan| plan.names_any_server && plan.tools.is_empty();
    if alone.as_ref().is_ok_and(|it| !has_only_patterns(it)) {
        return alone;
    }
    let fetch = async {
        let api = global.session("admin").ok()?.api;
        let mut actions: Vec<ActionSummary> =
            calls::all_items(&api, OperationName::ActionList, json!({}))
                .await
                .ok()?;
        // `apply` removes the tools that only an earlier version of the file has.
        if let Ok(active) = calls::policy(&api, None, None).await {
            let record = Record::of(&active.bundle);
            actions.retain(|action| record.skills().all(|it| *it != action.skill_key));
        }
        Some((actions, api.workspace))
    };
    let Ok(Some((actions, id))) = timeout(FETCH_TIMEOUT, fetch).await else {
        return alone;
    };
    let workspace = Workspace {
        actions,
        ..new_workspace()
    };
    let mut plan = Plan::new(project, &workspace)?;
    plan.warnings.push(format!(
        "the file depends on tools that workspace `{id}` has, but that it does not list: `controlplane export` writes their entries"
    ));
    Ok(plan)
}

/// Returns `None` if the control plane is not running.
async fn fetch(global: &GlobalArgs) -> Result<Option<Workspace>, Failure> {
    let fetched =
        async { Workspace::fetch(&global.session("admin")?.api, Location::Local, None).await };
    match fetched.await {
        Err(Failure::Unreachable { .. }) => Ok(None),
        fetched => fetched.map(Some),
    }
}
