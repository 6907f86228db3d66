//! `demo`: runs a control plane, a worker and eight intents in real processes, and reports what happens.
//!
//! * [`embedded`]: the files of `deploy/demo`, embedded in the binary
//! * [`script`]: the scenario that those files describe
//! * [`worker`]: runs the Python worker as a child process
//! * [`runner`]: runs and narrates one intent

pub mod embedded;
pub mod runner;
pub mod script;
pub mod worker;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use audit::verification::replay_silently;
use client::{
    api::{Api, ApiTransport},
    calls,
    context::Context,
    failure::Failure,
};
use contracts::{
    ids::{ExecutionId, StepId},
    operations::execution::StepStatus,
    problem::Code,
};
use ops::{keys, manifest};
use replay::{Selection, Source};
use serde_json::json;
use skills::signature::Validity;
use terminal::{
    screen::{Screen, count},
    session::GlobalArgs,
    stop::Stop,
};

use self::{
    runner::{DemoClients, IntentOutcome},
    script::Script,
};
use crate::up::{self, child::Children, directory::Directory};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Exit when the demo is done, and fail if any outcome is unexpected; uses a temporary directory unless
    /// `--data` is set
    #[arg(long)]
    once: bool,
    /// Run every example intent instead of only the refund; implied by `--json` and `--demo-dir`
    #[arg(long)]
    all: bool,
    /// Data directory [default: .control-plane]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Directory of the scenario to run instead of the built-in one
    #[arg(long, value_name = "DIR")]
    demo_dir: Option<PathBuf>,
    /// Path to nats-server [default: version 2.12 or newer from PATH, otherwise a downloaded copy]
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_NATS_SERVER",
        hide_env_values = true
    )]
    nats_server: Option<PathBuf>,
    /// Configure notifications: a file of the destinations that `notice set` can use, or `off`
    #[arg(long, value_name = "FILE")]
    notices: Option<up::FileOrOff>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let screen = global.screen();
    let named = args.demo_dir.as_deref().map(Script::read).transpose()?;
    let stop = Stop::on_signals()?;
    // The temporary directory is removed when this function returns.
    let temporary = match (&args.data, args.once) {
        (None, true) => Some(
            tempfile::Builder::new()
                .prefix("control-plane-demo-")
                .tempdir()
                .context("cannot create a temporary directory")?,
        ),
        (Some(_), _) | (None, false) => None,
    };
    let data = match (&args.data, &temporary) {
        (Some(data), _) => data.clone(),
        (None, Some(temporary)) => temporary.path().to_owned(),
        (None, None) => PathBuf::from(".control-plane"),
    };
    let directory = Directory::open(&data)?;
    let script = if let Some(script) = named {
        script
    } else {
        let files = directory.demo();
        embedded::extract(&files).with_context(|| format!("cannot write `{}`", files.display()))?;
        let mut script = Script::read(&files)?;
        if !args.all && !screen.is_json() {
            let mut intents = script.intents.into_iter();
            let first = intents.find(script::DemoCase::is_approved);
            script.intents = first.into_iter().collect();
        }
        script
    };
    let up_args = up_args(&args, &script, &data);
    let mut children = Children::new(screen, stop.force_token());
    let result = stop
        .run_until_stopped(Box::pin(async {
            let environment =
                DemoEnvironment::start(&script, &directory, &up_args, screen, &mut children)
                    .await?;
            let mismatches = environment.run_all().await?;
            let verification = report_result(screen, &script, &mismatches);
            if args.once {
                return verification;
            }
            let waiting = environment.submit_pending_intent().await?;
            print_next_steps(screen, &environment, global, waiting);
            Ok(())
        }))
        .await;
    if result.is_ok() && !args.once {
        stop.wait().await;
    }
    up::shut_down(&directory, screen, children).await;
    result
}

/// The running control plane that the demo intents are submitted to.
struct DemoEnvironment<'a> {
    script: &'a Script,
    directory: &'a Directory,
    context: Context,
    sign_in: Option<String>,
    clients: DemoClients,
    screen: Screen,
}

impl<'a> DemoEnvironment<'a> {
    /// Starts a control plane and the worker, and installs the worker's skills.
    async fn start(
        script: &'a Script,
        directory: &'a Directory,
        up_args: &up::Args,
        screen: Screen,
        children: &mut Children,
    ) -> Result<Self, Failure> {
        let plane = up::start(directory, up_args, screen, children).await?;
        worker::start(script, directory, &plane, screen, children).await?;
        let environment = Self {
            script,
            directory,
            clients: DemoClients::new(&plane.context)?,
            context: plane.context,
            sign_in: plane.sign_in,
            screen,
        };
        environment.install_skills().await?;
        Ok(environment)
    }

    async fn install_skills(&self) -> Result<(), Failure> {
        let admin = Api::new(&self.context, "admin", ApiTransport::Http)?;
        let publisher = &self.script.publisher;
        let key = self.directory.keys().join(format!("{publisher}.pem"));
        let artifact = manifest::digest_of(&self.script.worker_program())?;
        for manifest in &self.script.manifests {
            let signed = keys::sign_manifest(manifest, &key, Validity::default())?;
            let output = calls::install_skill(&admin, signed, artifact.clone())
                .await
                .map_err(|failure| self.explain_version_conflict(failure))?;
            let text = format!(
                "{}@{}, signed by {publisher}: {}",
                output.skill_key,
                output.version,
                output.status.as_str()
            );
            self.screen.note("skill", &text);
        }
        Ok(())
    }

    /// Replaces a version conflict error with advice. The conflict means that another build of the demo installed
    /// different content under the same skill version.
    fn explain_version_conflict(&self, failure: Failure) -> Failure {
        if !failure.has_code(Code::SkillVersionConflict) {
            return failure;
        }
        Failure::Unsuccessful(format!(
            "`{}` was created by a different build with different skills: remove it, or specify \
             another directory with `--data`",
            self.directory.root().display()
        ))
    }

    /// Runs each intent in turn and then replays the log. Returns the unexpected outcomes.
    async fn run_all(&self) -> Result<Vec<String>, Failure> {
        let mut mismatches = Vec::new();
        let number = self.script.intents.len();
        for (index, case) in self.script.intents.iter().enumerate() {
            let heading = match number {
                1 => format!("Example: {}", case.title),
                _ => format!("{} of {number}: {}", index + 1, case.title),
            };
            self.screen
                .line(&format!("\n{}", self.screen.bold(&heading)));
            let outcome = runner::run_intent(self.script, case, &self.clients, self.screen).await?;
            mismatches.extend(differences(case, &outcome));
        }
        mismatches.extend(self.replay().await?);
        Ok(mismatches)
    }

    async fn replay(&self) -> Result<Option<String>, Failure> {
        let heading = "Replay: re-evaluating every decision from the log";
        self.screen
            .line(&format!("\n{}", self.screen.bold(heading)));
        let journal = ops::log::open(&self.context).await?;
        let report = replay_silently(Source::Journal(Arc::clone(&journal)), &Selection::All).await;
        journal.close().await;
        let report = report?;
        self.screen.print_result(&report, || {
            format!("  {}", report.to_string().trim_end().replace('\n', "\n  "))
        });
        Ok(match report.exit_code() {
            0 => None,
            _ => Some("replay: some decisions differ from the log".to_owned()),
        })
    }

    /// Submits an intent that requires approval, for the user to decide on.
    async fn submit_pending_intent(&self) -> Result<Option<ExecutionId>, Failure> {
        let waits = self.script.intents.iter().find(|case| case.is_approved());
        let Some(case) = waits else { return Ok(None) };
        let execution = runner::submit(self.script, case, &self.clients).await?;
        let waits = runner::wait_until_blocked(&self.clients, execution).await?;
        Ok(waits.then_some(execution))
    }
}

fn up_args(args: &Args, script: &Script, data: &Path) -> up::Args {
    // With `--once`, listen on any free port to avoid conflicts with other processes.
    up::Args {
        data: data.to_owned(),
        nats_server: args.nats_server.clone(),
        listen: args.once.then_some(up::ANY_ADDRESS),
        workspace: Some(script.workspace_id.clone()),
        serves: script.entry_points(),
        notices: args.notices.clone(),
        trust: vec![script.publisher.clone()],
        ..up::Args::default()
    }
}

fn differences(case: &script::DemoCase, outcome: &IntentOutcome) -> Vec<String> {
    let expect = &case.expect;
    let record = &outcome.record;
    let title = &case.title;
    let mut differences = Vec::new();
    let mut compare = |label: &str, wanted: &str, found: &str| {
        if wanted != found {
            differences.push(format!(
                "{title}: the {label} is {found}, expected {wanted}"
            ));
        }
    };
    compare(
        "status",
        &expect.status.to_string(),
        &record.status.to_string(),
    );
    if let Some(wanted) = expect.verdict {
        let found = record.verdict.map_or("none", |verdict| verdict.as_str());
        compare("verdict", wanted.as_str(), found);
    }
    if let Some(wanted) = &expect.error_code {
        let found = record.failure.as_ref().map_or("none", |it| &it.code);
        compare("error", wanted, found);
    }
    if let Some(wanted) = &expect.findings {
        let mut wanted = wanted.clone();
        let findings = record.findings.iter().flatten();
        let mut found: Vec<_> = findings.map(|finding| finding.code.clone()).collect();
        wanted.sort();
        found.sort();
        compare("list of findings", &wanted.join(", "), &found.join(", "));
    }
    if let Some(wanted) = &expect.undone {
        let steps = record.steps.iter().flatten();
        let found = steps.filter(|step| step.status == StepStatus::Compensated);
        let found: Vec<&str> = found.map(|step| step.id.as_str()).collect();
        let wanted: Vec<&str> = wanted.iter().map(StepId::as_str).collect();
        let wanted = wanted.join(", ");
        let found = found.join(", ");
        compare("list of compensated steps", &wanted, &found);
    }
    let wanted = case.votes.len().to_string();
    let found = outcome.votes.to_string();
    compare("number of votes", &wanted, &found);
    differences
}

fn report_result(screen: Screen, script: &Script, mismatches: &[String]) -> Result<(), Failure> {
    for difference in mismatches {
        screen.note("differs", difference);
    }
    if mismatches.is_empty() {
        let text = match script.intents.len() as u64 {
            1 => "the intent finished as expected".to_owned(),
            number => format!("all {} finished as expected", count(number, "intent")),
        };
        screen.note("demo", &text);
        Ok(())
    } else {
        Err(Failure::Unsuccessful(match mismatches.len() {
            1 => "1 outcome was not as expected".to_owned(),
            number => format!("{number} outcomes were not as expected"),
        }))
    }
}

fn print_next_steps(
    screen: Screen,
    environment: &DemoEnvironment<'_>,
    global: &GlobalArgs,
    waiting: Option<ExecutionId>,
) {
    let command_prefix = global.command_prefix_for(&environment.directory.context());
    let report = json!({
        "topic": "up",
        "context": environment.directory.context(),
        "signIn": environment.sign_in,
        "waiting": waiting,
    });
    screen.print_result(&report, || {
        let mut lines = vec![
            String::new(),
            screen
                .success("The demo keeps running until Ctrl-C. Sign in as the approver with this one-time link:"),
            format!("  {}", environment.sign_in.as_deref().unwrap_or_default()),
            screen.success("In another terminal:"),
        ];
        let mut add_command = |label: &str, command: String| {
            lines.push(format!("  {}\n    {command_prefix} {command}", screen.faint(label)));
        };
        if let Some(id) = waiting {
            add_command(
                "approve one more refund that is waiting for you",
                format!("execution approve {id}"),
            );
            add_command(
                "then approve the email to the customer",
                format!("execution approve {id}"),
            );
            add_command("watch the execution resume", format!("execution watch {id}"));
            add_command("see why it required approval", format!("policy explain {id} refund"));
        }
        add_command("list all executions", "execution list".to_owned());
        add_command(
            "submit your own intent",
            "intent submit \"Please refund order 1002\" --param orderId=1002 --param \
             amountMinor:=500 --param currency=EUR --param reason=late --watch"
                .to_owned(),
        );
        lines.join("\n")
    });
}
