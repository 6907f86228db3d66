//! `hook enroll`: adds the hook to the settings of a user's coding agents, or removes it.

use std::path::{Path, PathBuf};

use clap::ValueEnum as _;
use client::{
    calls,
    context::{has_local_control_plane, store::ContextStore},
    failure::Failure,
};
use contracts::registry::OperationName;
use serde_json::{Value, json};
use terminal::{access::Access, prompt, screen::Screen, session::GlobalArgs};

use super::{
    binary,
    credential::{Credential, Enrollment},
    formats::{self, Invocation},
    locations::{Environment, Locations},
    settings_file::Edit,
    switches,
    verify::{own_principal, verify},
};
use crate::{Options, Program, preset::SKILL, projects};

#[derive(Debug, clap::Args)]
pub struct EnrollArgs {
    /// The coding agents [default: those that are installed]
    #[arg(value_name = "PROGRAM")]
    programs: Vec<Program>,
    /// URL of a shared control plane
    #[arg(long, value_name = "URL", conflicts_with = "remove")]
    url: Option<String>,
    #[command(flatten)]
    access: Access,
    /// Remove the hook from the settings
    #[arg(long)]
    remove: bool,
    /// Do not prompt for confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    environment: Environment,
}

impl EnrollArgs {
    /// Returns whether it needs the control plane that the global options select.
    pub const fn uses_context(&self) -> bool {
        !self.remove && self.url.is_none()
    }
}

/// What enrollment does for one agent.
struct Change {
    locations: Locations,
    edit: Edit,
    /// The machine-wide file that already runs the hook, and its settings.
    managed: Option<(PathBuf, Value)>,
}

pub async fn run(args: EnrollArgs, global: &GlobalArgs) -> Result<(), Failure> {
    if args.remove {
        return remove(&args, global);
    }
    let screen = global.screen().with_notes_to_stderr();
    let store = global.context_store()?;
    let agents = select_agents(&args, global)?;
    let previous = Enrollment::read(&store);
    let credential = select_credential(&args, &previous, global).await?;
    let api = credential.api()?;
    let url = credential.context.url.clone();
    check_installed(&credential, global).await?;
    let enrollment = Enrollment::of(credential, &store);
    let context = enrollment.context_file(&store)?;
    let mut changes = Vec::new();
    for locations in agents {
        let mut options = args.options.clone();
        if options.agent.is_none() {
            options.agent = own_principal(locations.program, &api).await?;
        }
        let invocation = Invocation {
            binary: &binary()?,
            context: &context,
            options: &options,
            enroll_command: None,
        };
        changes.push(Change::new(locations, Some(&invocation))?);
    }

    let file = context.display();
    screen.note(
        "credential",
        &format!("`{}` at {url}, in `{file}`", api.principal),
    );
    confirm(&changes, args.yes, screen)?;
    // Settings that do not work would block every call, so they are saved only after they have been verified.
    enrollment.write(&store)?;
    let mut reports = Vec::new();
    for change in &changes {
        let name = change.locations.program.name();
        let (file, settings) = change.active_settings();
        let verified = match verify(change.locations.program, settings, &api).await {
            Ok(verified) => verified,
            Err(failure) => {
                previous.write(&store)?;
                screen.note(&name, "the verification failed, so nothing was changed");
                return Err(failure);
            }
        };
        let task_id = verified.task_id;
        if !verified.was_allowed {
            let text = format!(
                "a hold or a policy stopped the test call `pwd`: see `task show {task_id}`"
            );
            screen.note(&name, &text);
        }
        reports.push(json!({ "program": name, "file": file, "changed": change.edit.is_change(), "taskId": task_id }));
    }
    for change in &changes {
        change.edit.save()?;
    }
    for enrolled in [&previous, &enrollment] {
        projects::add(&store, &enrolled.context_file(&store)?)?;
    }
    report_obstacles(&changes, screen)?;
    let report = json!({ "url": url, "principal": api.principal, "agents": reports });
    screen.print_result(&report, || {
        let names = changes.iter().map(|it| it.locations.program.name());
        format!(
            "Enrolled {}. The control plane recorded a test call from each.\nRestart the sessions that are running.",
            names.collect::<Vec<_>>().join(", ")
        )
    });
    Ok(())
}

/// Needs no control plane, so that a user can always get a blocked agent back.
fn remove(args: &EnrollArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen().with_notes_to_stderr();
    let store = global.context_store()?;
    let mut changes = Vec::new();
    let mut is_credential_needed = false;
    for program in Program::value_variants() {
        let locations = args.environment.locate(*program, global)?;
        if args.programs.is_empty() || args.programs.contains(program) {
            let change = Change::new(locations, None)?;
            is_credential_needed |= change.managed.is_some() && !args.programs.is_empty();
            if change.edit.is_change() || change.managed.is_some() {
                changes.push(change);
            }
        } else {
            let mut files = locations.managed_files();
            files.push(locations.user_file());
            is_credential_needed |= find_hook(*program, files).is_some();
        }
    }
    let removes_credential = !is_credential_needed && has_enrollment(&store);
    if removes_credential {
        let text = format!("remove `{}`", store.enrollment().display());
        screen.note("credential", &text);
    }
    for change in &changes {
        change.show(screen);
    }
    let files = changes.iter().filter(|it| it.edit.is_change());
    let files: Vec<_> = files.map(|it| &it.edit.path).collect();
    let is_change = removes_credential || !files.is_empty();
    if is_change && !args.yes {
        ask_consent(screen)?;
    }
    for change in &changes {
        change.edit.save()?;
    }
    if removes_credential {
        Enrollment::Absent.write(&store)?;
        projects::remove_all(&store);
        if changes.iter().any(|it| it.managed.is_some()) {
            let text = "managed settings block their agents' calls until you enroll again";
            screen.note("warning", text);
        }
    }
    let report = json!({ "files": files, "credentialRemoved": removes_credential });
    screen.print_result(&report, || {
        let text = if is_change {
            "Removed the enrollment. Restart any running agent, which still uses the hook."
        } else {
            "There is no enrollment to remove."
        };
        text.to_owned()
    });
    Ok(())
}

fn has_enrollment(store: &ContextStore) -> bool {
    store.enrollment().symlink_metadata().is_ok()
}

fn select_agents(args: &EnrollArgs, global: &GlobalArgs) -> Result<Vec<Locations>, Failure> {
    let mut agents = Vec::new();
    for program in Program::value_variants() {
        let locations = args.environment.locate(*program, global)?;
        let is_found = args.programs.is_empty() && args.environment.is_installed(&locations);
        if is_found || args.programs.contains(program) {
            agents.push(locations);
        }
    }
    if agents.is_empty() {
        let names = Program::value_variants().iter().copied().map(Program::name);
        return Err(Failure::Usage(format!(
            "found no coding agent: install one, or specify any of {}",
            names.collect::<Vec<_>>().join(", ")
        )));
    }
    Ok(agents)
}

/// Without options, an enrolled user stays with the same control plane. Only a local one follows the directory.
async fn select_credential(
    args: &EnrollArgs,
    previous: &Enrollment,
    global: &GlobalArgs,
) -> Result<Credential, Failure> {
    if let Some(url) = &args.url {
        let (context, _) = args.access.log_in(url).await?;
        return Credential::new(context).await;
    }
    let stays = match previous {
        Enrollment::Absent => false,
        Enrollment::Link(target) => target.exists() && !has_local_control_plane(),
        Enrollment::Own(_) => true,
    };
    if stays && !global.has_explicit_context() {
        return Credential::select(&global.enrolled()).await;
    }
    if !global.has_explicit_context() && !has_local_control_plane() && !global.is_logged_in() {
        return Err(Failure::Usage(
            "no control plane is specified: pass `--url` for a shared one, or `--context` with the file that \
             `controlplane up` prints"
                .to_owned(),
        ));
    }
    Credential::select(global).await
}

async fn check_installed(credential: &Credential, global: &GlobalArgs) -> Result<(), Failure> {
    let filter = json!({ "skillKey": SKILL });
    let actions: Vec<Value> =
        calls::all_items(&credential.api()?, OperationName::ActionList, filter).await?;
    if !actions.is_empty() {
        return Ok(());
    }
    let is_administrator = global
        .context()
        .is_ok_and(|it| it.url == credential.context.url && it.identities.contains_key("admin"));
    let fix = if is_administrator {
        format!("run `{} hook install`", global.command_prefix())
    } else {
        "have an administrator run `controlplane hook install`".to_owned()
    };
    Err(Failure::Unsuccessful(format!(
        "the control plane has no rules for coding agents yet: {fix}, and then enroll again"
    )))
}

fn confirm(changes: &[Change], is_confirmed: bool, screen: Screen) -> Result<(), Failure> {
    for change in changes {
        change.show(screen);
    }
    if is_confirmed || !changes.iter().any(|it| it.edit.is_change()) {
        return Ok(());
    }
    ask_consent(screen)
}

fn ask_consent(screen: Screen) -> Result<(), Failure> {
    let question = "Make these changes";
    prompt::confirm(screen, question, "nothing was changed", "make the changes")
}

/// Reports what can still keep the agents from running the hook. Fails if a setting certainly does.
fn report_obstacles(changes: &[Change], screen: Screen) -> Result<(), Failure> {
    let mut found = Vec::new();
    for change in changes {
        let is_managed = change.managed.is_some();
        if let Some(warning) = switches::trust_warning(change.locations.program, is_managed) {
            screen.note("warning", warning);
        }
        let name = change.locations.program.name();
        let switches = switches::find(&change.locations, is_managed);
        found.extend(switches.iter().map(|it| format!("{name}: {it}")));
    }
    if found.is_empty() {
        return Ok(());
    }
    Err(Failure::Unsuccessful(format!(
        "the hook is enrolled, but will not run until you remove these settings:\n{}",
        found.join("\n")
    )))
}

/// Returns the first of the files that runs the hook before a tool call, and its settings.
fn find_hook(program: Program, files: Vec<PathBuf>) -> Option<(PathBuf, Value)> {
    files.into_iter().find_map(|file| {
        let settings = desktop::configuration::read_settings(&file)?;
        formats::find_command(&settings, formats::events(program).before_tool)?;
        Some((file, settings))
    })
}

impl Change {
    /// Without an invocation, removes the hook from the user's settings.
    fn new(locations: Locations, invocation: Option<&Invocation>) -> Result<Self, Failure> {
        let program = locations.program;
        let managed = find_hook(program, locations.managed_files());
        // With both, the agent would run the hook twice for each call.
        let wanted = match managed {
            Some(_) => None,
            None => invocation.map(|it| formats::settings(program, it)),
        };
        Ok(Self {
            edit: Edit::new(program, locations.user_file(), wanted.as_ref())?,
            locations,
            managed,
        })
    }

    /// Returns the file from which the agent will load the hook, and its settings.
    fn active_settings(&self) -> (&Path, &Value) {
        match &self.managed {
            Some((file, settings)) => (file, settings),
            None => (&self.edit.path, &self.edit.settings),
        }
    }

    fn show(&self, screen: Screen) {
        let program = self.locations.program;
        let name = program.name();
        if let Some((file, _)) = &self.managed {
            screen.note(&name, &format!("`{}` runs the hook", file.display()));
        }
        let file = self.edit.path.display();
        let event = formats::events(program).prompt;
        let old = formats::find_command(&self.edit.old_settings, event);
        let new = formats::find_command(&self.edit.settings, event);
        let text = match (self.edit.is_change(), old, new) {
            (false, _, None) => return,
            (false, _, Some(_)) => format!("`{file}` is up to date"),
            (true, _, None) => format!("remove the hook from `{file}`"),
            (true, Some(_), Some(_)) => format!("update the hook in `{file}`"),
            (true, None, Some(_)) => format!("add the hook to `{file}`"),
        };
        screen.note(&name, &text);
        if old != new {
            for (sign, command) in [('-', old), ('+', new)] {
                if let Some(command) = command {
                    screen.note("", &format!("{sign} {command}"));
                }
            }
        }
    }
}
