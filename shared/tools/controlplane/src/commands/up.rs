//! `up`: runs a complete control plane on this machine.
//!
//! * `announcements`: tells the user about each call that starts to wait
//! * `attachment`: follows a control plane that runs in the background

mod announcements;
mod attachment;

use std::{
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
};

use client::{
    context::{AGENT_HOST, DATA_DIRECTORY, DESKTOP_AGENT, HOOK_FILE, enclosing_project},
    failure::Failure,
};
use desktop::project_home::{ProjectHome, links};
use local::up::{
    LocalControlPlane,
    args::Args,
    background::{self, LocalProject},
    child::Children,
    connections,
    directory::{Directory, Holder},
    identities::MCP_CLIENT,
    project::{Reloader, Startup, ungoverned_servers},
    runner::LocalRunner,
    shut_down, start,
    storage::until_unusable,
};
use project::plan::Plan;
use serde_json::{Map, json};
use terminal::{
    screen::{Screen, shell_quote},
    session::GlobalArgs,
    stop::Stop,
};

use crate::output::rules;

pub async fn run(mut args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    // A script expects a control plane in its own directory.
    let is_plain = io::stdin().is_terminal() && args.change_nothing() && !args.data.exists();
    if let Some(root) = enclosing_project().filter(|_root| is_plain) {
        screen.note("project", &root.display().to_string());
        std::env::set_current_dir(root).map_err(anyhow::Error::new)?;
    }
    if let Some(data) = enrolled_directory(&args, global) {
        let text = "starting the control plane that your coding agents use; for another, pass `--data DIR`";
        screen.note("data", text);
        args.data = data;
    }
    if let Some(root) = links::project_of(&args.data).filter(|_root| args.project.is_none()) {
        screen.note("project", &root.display().to_string());
        std::env::set_current_dir(root).map_err(anyhow::Error::new)?;
        args.data = DATA_DIRECTORY.into();
    }
    let stop = Stop::on_signals()?;
    let project = LocalProject::with_data(&args.data, global);
    let home = project.as_ref().map(LocalProject::claim).transpose()?;
    if let Some(project) = &project
        && !args.background
        && Holder::of(project.data()).is_some_and(|it| it.is_in_background)
    {
        if args.change_nothing() {
            return attachment::follow(project, &stop, global).await;
        }
        screen.note(
            "restart",
            "the control plane was running in the background, without these options",
        );
        background::stop(project.data()).await?;
    }
    Box::pin(serve(&args, project.as_ref(), home.as_ref(), &stop, global)).await
}

async fn serve(
    args: &Args,
    project: Option<&LocalProject>,
    home: Option<&ProjectHome>,
    stop: &Stop,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let screen = global
        .screen()
        .briefly(args.project.is_some() || Path::new(project::FILE_NAME).exists());
    let startup = stop
        .run_until_stopped(Box::pin(Startup::check(args, screen)))
        .await?;
    home.map_or(Ok(()), ProjectHome::prepare_data)?;
    let directory = Directory::open(&args.data)?;
    let set_ready = |is_ready| {
        let holder = Holder {
            pid: std::process::id(),
            is_in_background: args.background,
            is_ready,
        };
        if let Err(error) = holder.record(&directory) {
            screen.note("warning", &format!("{error:#}"));
        }
    };
    set_ready(false);
    let mut children = Children::new(screen, stop.force_token());
    let result = async {
        // Intents that were queued meanwhile must meet the current rules and tools.
        let pause = directory.pause_inboxes()?;
        let plane = stop
            .run_until_stopped(Box::pin(start(&directory, args, screen, &mut children)))
            .await?;
        let runner = LocalRunner::new(&directory, args, &plane, &children);
        let mut reloader = Reloader::new(&startup, &directory, &plane, &runner, screen)?;
        let reader = ops::log::reader_options(&plane.context)?;
        let serving = async {
            let plan = Box::pin(reloader.start(startup)).await;
            drop(pause);
            if let Some(file) = reloader.file() {
                for line in ungoverned_servers(file, global) {
                    screen.note("ungoverned", &line);
                }
            }
            let has_project = reloader.file().is_some();
            // A script or a service manager decides itself when the control plane runs.
            if let Some(project) = project
                && io::stdin().is_terminal()
                && let Err(error) = project.confirm(args)
            {
                screen.note("warning", &format!("it will not start automatically: {error:#}"));
            }
            set_ready(true);
            if args.background {
                screen.note("running", &plane.context.url);
            } else {
                print_summary(&directory, &plane, has_project, plan.as_ref(), global);
            }
            tokio::select! {
                never = Box::pin(reloader.run()) => never,
                never = Box::pin(announcements::run(&plane.context, global, args.background)), if has_project || args.background => never,
            }
        };
        let result = tokio::select! {
            () = stop.wait() => Ok(()),
            failure = background::until_abandoned(&directory, project), if args.background => Err(failure),
            never = Box::pin(serving) => match never {},
            failure = Box::pin(until_unusable(&directory, &reader, &children)) => Err(failure),
            never = Box::pin(connections::follow(&directory, &plane, &runner, screen)) => match never {},
        };
        set_ready(false);
        reloader.stop();
        runner.stop().await;
        result
    }
    .await;
    shut_down(&directory, screen, children).await;
    result
}

fn print_summary(
    directory: &Directory,
    plane: &LocalControlPlane,
    has_project: bool,
    plan: Option<&Plan>,
    global: &GlobalArgs,
) {
    let screen = global.screen();
    let context = &plane.context;
    let metrics = plane.metrics.iter();
    let report = json!({
        "topic": "up",
        "context": directory.context(),
        "url": context.url,
        "signIn": plane.sign_in,
        "natsUrl": context.nats_url.as_str(),
        "metrics": metrics
            .map(|(service, url)| (service.to_string(), json!(url)))
            .collect::<Map<_, _>>(),
        "workspace": context.workspace,
        "identities": context.identities.values().map(|identity| &identity.id).collect::<std::collections::BTreeSet<_>>(),
    });
    let command_prefix = global.command_prefix_for(&directory.context());
    screen.print_result(&report, || {
        if has_project {
            return project_summary(screen, plane, plan, &command_prefix);
        }
        let submit = format!(
            "{command_prefix} intent submit \"Say hello\" --draft {} --watch",
            shell_quote(&directory.example().to_string_lossy())
        );
        let optional = [
            (DESKTOP_AGENT, "is for MCP clients, and can reach only its own work"),
            (MCP_CLIENT, "is `submitter`, which `mcp` uses in this directory unless you pass `--as`"),
            (AGENT_HOST, "opens tasks for agents"),
        ];
        let present = optional.iter().filter(|(name, _)| context.identities.contains_key(*name));
        let agent = present.map(|(name, what)| format!("  {name:<14} {what}\n")).collect::<Vec<_>>().concat();
        format!(
            "\n{up}\n  {url}\n  {link}  (one-time link that signs your browser in as the approver)\n  \
             {url}/mcp  (Model Context Protocol endpoint for agents)\n  metrics of each service: see \
             {targets}\n\nWorkspace `{workspace}` has these identities (their tokens are in {context}):\n  \
             submitter      submits intents\n  approver       approves or rejects requests\n  \
             admin          manages skills, policies and users\n{agent}\nTo add tools, agents and rules in the console:\n  \
             {command_prefix} open --as admin\n\nTo try a request, in another terminal:\n  {submit}\n  \
             {command_prefix} execution list\n\nPress Ctrl-C to stop.",
            up = screen.success("The control plane is up."),
            url = context.url,
            link = plane.sign_in.as_deref().unwrap_or_default(),
            targets = directory.targets().display(),
            workspace = context.workspace,
            context = directory.context().display(),
        )
    });
}

/// `plan` is absent if the project file has not been applied.
fn project_summary(
    screen: Screen,
    plane: &LocalControlPlane,
    plan: Option<&Plan>,
    command_prefix: &str,
) -> String {
    let mut parts = Vec::new();
    if let Some(plan) = plan {
        parts.push(rules::render_counts(screen, &plan.rows));
        let trial = contracts::wording::trial_warning(&plan.bundle.trial);
        parts.extend(trial.map(|it| screen.waiting(&format!("warning: {it}"))));
    }
    parts.push(format!(
        "{up} Press Ctrl-C to stop.\n  {link}  (opens the console, once)\n  \
         {url}/mcp  (for MCP clients)\n  {command_prefix} status | approve | log  (what waits, decide it, what ran)\n  \
         {command_prefix} check  (the rule for each tool; edits apply when you save them)",
        up = screen.success("The control plane is up."),
        link = plane.sign_in.as_ref().unwrap_or(&plane.context.url),
        url = plane.context.url,
    ));
    format!("\n{}", parts.join("\n\n"))
}

/// Returns the data directory that the user has enrolled with, if `up` would otherwise create an empty control plane.
fn enrolled_directory(args: &Args, global: &GlobalArgs) -> Option<PathBuf> {
    let is_unspecified = args.data == Path::new(DATA_DIRECTORY)
        && !args.data.exists()
        && args.project.is_none()
        && args.nats_url.is_none()
        && !Path::new(project::FILE_NAME).exists();
    let file = global.context_store().ok()?.enrollment().read_link().ok()?;
    let data = file.parent()?;
    (is_unspecified && file.ends_with(HOOK_FILE) && data.is_dir()).then(|| data.to_owned())
}
