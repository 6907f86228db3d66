//! `diff` and `apply`: compare a project file with a workspace, and make the workspace match it. Neither starts a
//! server.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use client::{calls, failure::Failure};
use contracts::{
    bundle::DEVELOPMENT, ids::PrincipalId, manifest::SkillManifest, problem::Code, time::Timestamp,
};
use host::clock::{Ambient as _, System};
use local::up::project::prepared::{self, Checked};
use ops::keys;
use policy::exemptions;
use project::{
    PRIVATE_DIRECTORY,
    apply::{Applier, Host, work::Work},
    loaded::Project,
    plan::Plan,
    record::Record,
    restrictions,
    workspace::{Location, Workspace},
};
use serde_json::json;
use skills::{
    publisher,
    signature::{self, Validity},
};
use terminal::{
    screen::{Screen, sanitize_text},
    session::{GlobalArgs, Session},
};

use crate::{
    arguments::{ProjectArgs, parse_timestamp},
    manifests::publisher_key,
    output::simulation,
};

/// The number of changed verdicts that `diff` describes.
const EXAMPLES_MAX: usize = 5;

/// The publisher of the keys that `--trust` adds.
const PUBLISHER: &str = "project";

#[derive(Debug, clap::Args)]
pub struct Diff {
    #[command(flatten)]
    project: ProjectArgs,
    /// Evaluate the calls since this time against the new rules
    #[arg(long, value_name = "WHEN", default_value = "7d", value_parser = parse_timestamp)]
    since: Timestamp,
}

#[derive(Debug, clap::Args)]
pub struct Apply {
    #[command(flatten)]
    project: ProjectArgs,
    /// Private key of a publisher that the workspace trusts, to sign new tools [default: the development key]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// First make the workspace trust that key, and generate the key if its file does not exist
    #[arg(long, requires = "key")]
    trust: bool,
    /// Absolute directory of the project on the hosts that run the tools [default: as the runners report it]; repeatable
    #[arg(long, value_name = "DIR", value_parser = parse_directory)]
    directory: Vec<String>,
    /// Skip the confirmation prompt; required with `--json` or without a terminal
    #[arg(long, short)]
    yes: bool,
}

fn parse_directory(text: &str) -> Result<String, &'static str> {
    paths::argument::normalize(text, None)
}

struct Comparison {
    session: Session,
    project: Project,
    workspace: Workspace,
    plan: Plan,
    has_runner: bool,
}

impl Comparison {
    /// Also prints the changes.
    async fn new(
        file: &Path,
        location: Location,
        directories: &[String],
        global: &GlobalArgs,
    ) -> Result<Self, Failure> {
        let project = Project::load(file)?;
        project.require_values()?;
        if location == Location::Remote {
            local::up::project::pinning::require_current_functions(&project)?;
        }
        prepared::check_destinations(&project, false, Checked::Fields)?;
        let session = global.session("admin")?;
        let workspace = Workspace::fetch(&session.api, location, None).await?;
        let mut placed = workspace.clone();
        if !directories.is_empty() {
            placed.bundle.places.insert(
                paths::PROJECT.to_owned(),
                directories.iter().cloned().collect(),
            );
        }
        let runners = ops::doctor::runners::list(&session.api)
            .await
            .unwrap_or_default();
        let reported = project::places::add_reported(&project, &runners, &mut placed.bundle);
        let mut plan = Plan::new(&project, &placed)?;
        let work =
            calls::if_permitted(Work::find(&session.api, &project, &plan, &workspace).await)?;
        let stopped = work.as_ref().map(Work::stopped);
        let unfinished = work.map(|it| it.unfinished());
        let exception = if stopped.as_ref().is_some_and(|it| !it.is_empty()) {
            ", except for what is disabled or revoked"
        } else {
            ""
        };
        plan.warnings.extend(stopped.into_iter().flatten());
        let denied = project::examples::denied_schedules(&project, &plan, System.now());
        plan.warnings.extend(denied);
        plan.warnings
            .extend(exemptions::forecast(&workspace.bundle, &plan.bundle));
        if unfinished.is_none() {
            let warning = "you may not read the notification rules, so only the recorded versions are compared";
            plan.warnings.push(warning.to_owned());
        }
        plan.changes
            .extend(reported.into_iter().chain(unfinished.into_iter().flatten()));
        let screen = session.screen;
        screen.print_json_page(&json!({ "changes": plan.changes, "warnings": plan.warnings }));
        if workspace.bundle.pending_source() == Some(project.source.digest()) {
            let note = format!("this edit is incomplete, but {}", restrictions::IN_EFFECT);
            screen.with_notes_to_stderr().note("note", &note);
        }
        for warning in &plan.warnings {
            screen.line(&screen.waiting(&format!("warning: {}", sanitize_text(warning))));
        }
        for change in &plan.changes {
            screen.line(&sanitize_text(&change.text));
        }
        if plan.changes.is_empty() {
            screen.line(&format!(
                "workspace `{}` matches {}{exception}",
                session.api.workspace,
                file.display()
            ));
        }
        Ok(Self {
            session,
            project,
            workspace,
            plan,
            has_runner: !runners.is_empty(),
        })
    }
}

pub async fn diff(args: Diff, global: &GlobalArgs) -> Result<(), Failure> {
    let file = &args.project.existing();
    let location = super::location_of(global, file);
    let Comparison {
        session,
        plan,
        workspace,
        ..
    } = Comparison::new(file, location, &[], global).await?;
    if plan.changes.is_empty() {
        return require_trusted(&session, &plan).await;
    }
    session.screen.line("");
    let mut input = simulation::input(plan.bundle);
    input.created_from = Some(args.since);
    simulation::run(&session, input, Some(workspace.bundle), EXAMPLES_MAX).await?;
    Err(Failure::Unsuccessful(
        "the workspace differs from the file".to_owned(),
    ))
}

/// A tool is installed only once, but another policy can withdraw the trust in its publisher at any time.
async fn require_trusted(session: &Session, plan: &Plan) -> Result<(), Failure> {
    let untrusted = calls::untrusted_skills(&session.api).await?;
    let mut denied = untrusted.iter().flatten().filter(|it| it.is_denied);
    match denied.find(|it| plan.tools.contains_key(&it.skill_key)) {
        Some(skill) => Err(Failure::Unsuccessful(format!(
            "{}: {}",
            skill.describe(),
            skill.advice
        ))),
        None => Ok(()),
    }
}

/// How far a run has come.
struct Attempt {
    /// Absent until the user has answered.
    consent: Option<bool>,
    /// The applied version that the file was compared with.
    compared: Option<Record>,
    /// The version that this run activates.
    planned: Option<Record>,
}

pub async fn apply(args: Apply, global: &GlobalArgs) -> Result<(), Failure> {
    let file = &args.project.existing();
    if super::is_supervised(global, file) {
        let message = "`up` applies this file whenever you save it: see `controlplane status`, or select another control plane with `--context`";
        return Err(Failure::Usage(message.to_owned()));
    }
    let mut attempt = Attempt {
        consent: args.yes.then_some(true),
        compared: None,
        planned: None,
    };
    let result = Box::pin(apply_all(&args, &mut attempt, global)).await;
    if result.is_err()
        && attempt.consent != Some(false)
        && let Err(failure) = Box::pin(restrict(file, attempt, global)).await
    {
        global.screen().with_notes_to_stderr().note(
            "warning",
            &format!(
                "cannot apply all of the file's restrictions: {}",
                failure.chain()
            ),
        );
    }
    result
}

/// Applies the restrictions of a file that cannot be applied as a whole. The caller reports why it cannot.
async fn restrict(file: &Path, attempt: Attempt, global: &GlobalArgs) -> Result<(), Failure> {
    let Ok(project) = Project::load(file) else {
        return Ok(());
    };
    let Ok(Session { api, screen, .. }) = global.session("admin") else {
        return Ok(());
    };
    let workspace = Workspace::fetch(&api, Location::Remote, None).await?;
    let active = Record::of(&workspace.bundle);
    // Nobody has seen how the file differs from that version.
    if attempt.compared.is_some_and(|it| it != active) {
        if attempt.planned.is_none_or(|it| it != active) {
            let note = "another `apply` has finished meanwhile, so this file's rules do not apply: update your copy, see `controlplane diff`, and repeat the command";
            screen.with_notes_to_stderr().note("note", note);
        }
        return Ok(());
    }
    if attempt.consent.is_none() {
        if restrictions::bundle(&project, &workspace).is_none_or(|it| it.pending.is_none()) {
            return Ok(());
        }
        let question = "the file cannot be applied as a whole: apply only its restrictions";
        terminal::prompt::confirm(screen, question, "nothing was changed", "apply them")?;
    }
    if restrictions::apply(&api, &project, &workspace, &mut None).await? {
        screen.with_notes_to_stderr().note(
            "note",
            &format!("the edit is incomplete, but {}", restrictions::IN_EFFECT),
        );
    }
    Ok(())
}

async fn apply_all(
    args: &Apply,
    attempt: &mut Attempt,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let file = &args.project.existing();
    if args.trust
        && let Some(key) = &args.key
    {
        let project = Project::load(file)?;
        project.require_values()?;
        trust(&global.session("admin")?, key, &project).await?;
    }
    let Comparison {
        session,
        project,
        workspace,
        plan,
        has_runner,
    } = Comparison::new(file, Location::Remote, &args.directory, global).await?;
    attempt.compared = Some(Record::of(&workspace.bundle));
    attempt.planned = Some(Record::of(&plan.bundle));
    project::examples::verify(&project, &plan, System.now())?;
    let screen = session.screen;
    if !plan.changes.is_empty() && !args.yes {
        let question = format!("apply this to workspace `{}`", session.api.workspace);
        let answer =
            terminal::prompt::confirm(screen, &question, "nothing was changed", "apply the file");
        attempt.consent = Some(answer.is_ok());
        answer?;
    }
    require_unchanged(&session, &workspace).await?;
    let host = RemoteHost {
        key: args
            .key
            .clone()
            .or_else(|| publisher_key(global, DEVELOPMENT).ok()),
        workspace: &workspace,
        root: &project.root,
        screen,
    };
    let scheduler = global
        .session("submitter")
        .map_or_else(|_| session.api.clone(), |it| it.api);
    let mut position = None;
    let applier = Applier {
        project: &project,
        plan: &plan,
        workspace: &workspace,
        admin: &session.api,
        scheduler: &scheduler,
        host: &host,
        position: &mut position,
    };
    // Even without changes, this finishes a run that was interrupted.
    applier.run().await?;
    // The next command must see the result.
    calls::policy(&session.api, None, position.clone()).await?;
    require_trusted(&session, &plan).await?;
    screen.print_result(&json!({ "applied": true, "position": position }), || {
        let mut lines = vec![format!("{}  {}", screen.success("applied"), file.display())];
        if !has_runner && project.entries().any(|it| it.has_server()) {
            lines.push(screen.labeled(
                "next",
                "on a host with a copy of the project, run `controlplane service runner`",
            ));
        }
        if !project.file.channels.is_empty() {
            lines.push(screen.labeled(
                "channels",
                "they run in each `controlplane service gateway` that has a copy of the project",
            ));
        }
        lines.join("\n")
    });
    Ok(())
}

/// Activating the policy detects the same, but only after the file's removals have taken effect.
async fn require_unchanged(session: &Session, compared: &Workspace) -> Result<(), Failure> {
    match calls::policy(&session.api, None, None).await {
        Ok(active) if active.summary.hash != compared.version => Err(Failure::Unsuccessful(
            "the policy has changed since it was compared with the file: repeat the command"
                .to_owned(),
        )),
        Err(failure) if !failure.has_code(Code::PolicyNotFound) => Err(failure),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Adds a key to the trusted publishers, and lets it continue the tools that `up` or the console has installed.
async fn trust(session: &Session, key: &Path, project: &Project) -> Result<(), Failure> {
    if !key.exists() {
        keys::generate_key(key)?;
        session.screen.note(
            "created",
            &format!("{}: keep it secret, and out of git", key.display()),
        );
    }
    // A new workspace has no policy yet, and starts from the default one.
    let active = Workspace::fetch(&session.api, Location::Remote, None).await?;
    let mut bundle = active.bundle;
    let private = keys::read_key(key)?;
    let trust = &mut bundle.trust;
    let mut added = Vec::new();
    if publisher::of_key(trust, &private).is_none() {
        publisher::add_key(trust, PUBLISHER, &private);
        added.push(PUBLISHER);
    }
    for entry in project.entries() {
        if let Some(owner) = publisher::owner(&active.skills, entry.name.as_str())
            && publisher::is_adoptable(trust, owner)
            && publisher::trusted_key(trust, &private, Some(owner)).is_none()
        {
            publisher::add_key(trust, owner, &publisher::derive_key(&private, owner));
            added.push(owner);
        }
    }
    if added.is_empty() {
        return Ok(());
    }
    let output = calls::activate_policy(
        &session.api,
        bundle,
        Some(active.version),
        Some("Trust a publisher's key"),
    )
    .await?;
    calls::policy(&session.api, None, output.position).await?;
    session.screen.note(
        "trust",
        &format!(
            "the workspace now trusts {} as the publisher `{}`",
            key.display(),
            added.join("` and `")
        ),
    );
    Ok(())
}

struct RemoteHost<'a> {
    key: Option<PathBuf>,
    workspace: &'a Workspace,
    root: &'a Path,
    screen: Screen,
}

impl Host for RemoteHost<'_> {
    /// Signs as the tool's earlier publisher, if it has one.
    fn sign(&self, manifest: &SkillManifest) -> Result<SkillManifest, Failure> {
        let Some(file) = &self.key else {
            return Err(Failure::Usage(format!(
                "`{}` must be signed: pass `--key FILE`, and `--trust` to create and trust a new key",
                manifest.skill.key
            )));
        };
        let trust = &self.workspace.bundle.trust;
        let key = keys::read_key(file)?;
        if publisher::of_key(trust, &key).is_none() {
            return Err(Failure::Usage(format!(
                "the workspace does not trust the key `{}`: to change that, add `--trust`",
                file.display()
            )));
        }
        let name = &manifest.skill.key;
        let owner = publisher::owner(&self.workspace.skills, name);
        let Some((key, trusted)) = publisher::trusted_key(trust, &key, owner) else {
            let owner = owner.unwrap_or_default();
            let advice = if publisher::is_adoptable(trust, owner) {
                "to take it over, add `--trust`"
            } else {
                "pass that publisher's `--key`, or rename the tool"
            };
            return Err(Failure::Usage(format!(
                "the tool `{name}` belongs to the publisher `{owner}`, who installed it: {advice}"
            )));
        };
        let manifest = publisher::attribute(manifest, trusted);
        Ok(signature::sign(&manifest, &key, Validity::default()).map_err(anyhow::Error::new)?)
    }

    /// A token is not printed, because the output of CI is often public.
    fn save_token(&self, id: &PrincipalId, token: Option<&str>) -> Result<(), Failure> {
        if let Some(token) = token {
            let file = Path::new(PRIVATE_DIRECTORY)
                .join(format!("{}.token", id.as_str().replace('/', "_")));
            super::write_private_files(self.root, &BTreeMap::from([(file.clone(), token)]))?;
            let file = file.display();
            let note = if token.starts_with(contracts::principal::INVITATION_PREFIX) {
                format!(
                    "the one-time invitation of `{id}` is in {file}; `user rotate {id} --invite` replaces it"
                )
            } else {
                format!("the token of `{id}` is in {file}")
            };
            self.screen.note("token", &note);
        }
        Ok(())
    }

    fn invites_people(&self) -> bool {
        true
    }

    fn set_roles(
        &self,
        id: &PrincipalId,
        roles: &std::collections::BTreeSet<contracts::registry::Role>,
    ) -> Result<(), Failure> {
        self.warn(&format!(
            "`apply` cannot edit the principals file: give `{id}` the roles {} there",
            json!(roles)
        ));
        Ok(())
    }

    fn warn(&self, text: &str) {
        self.screen.note("warning", text);
    }
}
